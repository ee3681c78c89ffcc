#pragma once

#include <string_view>

namespace kindred::scripting {

/// Returns whether a script ignores the result of a redis.call(), because the call is a statement
/// of its own. The call runs `command` and is on line `line` of `source`, counting from 1. The
/// check is textual and conservative: it returns true only if the line starts with the call and
/// contains no other call.
[[nodiscard]] bool is_call_statement(std::string_view source, int line, std::string_view command);

}  // namespace kindred::scripting
