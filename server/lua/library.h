#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/lua/script.h"

namespace kindred {

/// The metadata that redis.register_function() received for a function.
struct LibraryFunction {
  std::string name;
  std::optional<std::string> description;
  ScriptFlags flags;
};

/// A function library from FUNCTION LOAD. Once loaded, it is immutable and shared between threads.
struct Library {
  std::string name;
  std::string sha;          // The SHA-1 digest of `body`.
  std::string body;         // The full source, including the shebang line.
  size_t header_bytes = 0;  // The length of the shebang line, without its newline.
  std::vector<LibraryFunction> functions;

  std::string_view code() const { return std::string_view(body).substr(header_bytes); }
  /// Estimates the library's size in memory and on the network.
  size_t bytes() const;
};

inline constexpr const char* kBadLibraryName =
    "Library names can only contain letters, numbers, or underscores(_) and must be at least one "
    "character long";
/// Returns the error message for an invalid library or function name, or null if the name is valid.
[[nodiscard]] const char* library_name_error(std::string_view name);

/// Creates a library from its source. Its functions are unknown until the code has run. Returns
/// null and sets `error` unless the first line is a valid "#!lua name=...".
[[nodiscard]] std::shared_ptr<Library> make_library(std::string_view body, std::string* error);

}  // namespace kindred
