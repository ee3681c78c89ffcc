#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "protocol/scripts/script.h"

namespace kindred::scripts {

inline constexpr const char* kBadLibraryName =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one "
    "character long";
/// Returns the error message for an invalid library or function name, or null if the name is valid.
[[nodiscard]] const char* library_name_error(std::string_view name);

/// Creates a library from its source. Its functions are unknown until the code has run. Returns
/// null and sets `error` unless the first line is a valid "#!lua name=...".
[[nodiscard]] std::shared_ptr<catalog::Library> make_library(std::string_view body,
                                                             std::string* error);

}  // namespace kindred::scripts
