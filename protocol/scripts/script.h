#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "replication/catalog/source.h"

namespace kindred::scripts {

/// Sets the named flag. Returns false if the name is unknown.
[[nodiscard]] bool set_flag(std::string_view name, catalog::ScriptFlags* flags);
/// Returns the names of the flags that are set, in Redis's order.
[[nodiscard]] std::vector<std::string_view> names_of(const catalog::ScriptFlags& flags);

/// Returns the SHA-1 digest of `bytes` in hexadecimal.
[[nodiscard]] std::string sha1_hex(std::string_view bytes);

/// Creates a script from its source. Fails if the shebang line is invalid.
Result<std::shared_ptr<const catalog::Script>> make_script(std::string_view body);

inline constexpr const char* kBadLibraryName =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one "
    "character long";
/// Returns the error message for an invalid library or function name, or null if the name is valid.
[[nodiscard]] const char* library_name_error(std::string_view name);

/// Creates a library from its source. Its functions are unknown until the code has run. Fails
/// unless the first line is a valid "#!lua name=...".
Result<std::shared_ptr<catalog::Library>> make_library(std::string_view body);

}  // namespace kindred::scripts
