#pragma once

#include <cstddef>
#include <string_view>
#include <vector>

namespace kindred::resp {

// Splits an inline command into arguments, following Redis's quoting rules:
// - Double quotes support the escapes \n, \r, \t, \b, \a and \xHH. Any other escaped character
//   stands for itself.
// - Single quotes support only the escape \'.
// - A closing quote must end its argument, and a NUL ends the line.
// The arguments are decoded in place and appended to `args` as views of `line`. Returns false if
// the quotes are unbalanced.
[[nodiscard]] bool split_inline_request(char* line, size_t size,
                                        std::vector<std::string_view>& args);

}  // namespace kindred::resp
