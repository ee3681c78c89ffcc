#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::catalog {

/// The flags from a script's shebang line, "#!lua flags=...".
struct ScriptFlags {
  bool are_given = false;  // Whether the script has a shebang line.
  bool no_writes = false;
  bool allow_oom = false;
  bool allow_stale = false;
  bool no_cluster = false;
  bool allow_cross_slot_keys = false;
};
/// A script's source and metadata. It is immutable and shared between threads.
struct Script {
  std::string sha;  // The SHA-1 digest as 40 lowercase hexadecimal digits.
  std::string body;
  /// The length of the shebang line. Its newline stays in code() to preserve line numbers.
  size_t header_bytes = 0;
  ScriptFlags flags;

  std::string_view code() const { return std::string_view(body).substr(header_bytes); }
};

/// The metadata that redis.register_function() received for a function.
struct LibraryFunction {
  std::string name;
  std::optional<std::string> description;
  ScriptFlags flags;
};

/// A function library from FUNCTION LOAD: a named script that registers functions when it runs.
struct Library : Script {
  std::string name;
  std::vector<LibraryFunction> functions;
};

}  // namespace kindred::catalog
