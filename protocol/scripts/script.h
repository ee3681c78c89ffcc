#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>
#include "replication/catalog/source.h"

namespace kindred::scripts {

/// Sets the named flag. Returns false if the name is unknown.
[[nodiscard]] bool set_flag(std::string_view name, catalog::ScriptFlags* flags);
/// Returns the names of the flags that are set, in Redis's order.
[[nodiscard]] std::vector<std::string_view> names_of(const catalog::ScriptFlags& flags);

/// Returns the SHA-1 digest of `bytes` in hexadecimal.
[[nodiscard]] std::string sha1_hex(std::string_view bytes);

/// Creates a script from its source. Returns null and sets `error` if the shebang line is invalid.
[[nodiscard]] std::shared_ptr<const catalog::Script> make_script(std::string_view body,
                                                                 std::string* error);

}  // namespace kindred::scripts
