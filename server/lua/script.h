#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace kindred {

/// The flags from a script's shebang line, "#!lua flags=...".
struct ScriptFlags {
  bool are_given = false;  // Whether the script has a shebang line.
  bool no_writes = false;
  bool allow_oom = false;
  bool allow_stale = false;
  bool no_cluster = false;
  bool allow_cross_slot_keys = false;
};
/// Sets the named flag. Returns false if the name is unknown.
[[nodiscard]] bool set_flag(std::string_view name, ScriptFlags* flags);
/// Returns the names of the flags that are set, in Redis's order.
[[nodiscard]] std::vector<std::string_view> names_of(const ScriptFlags& flags);

/// A script's source and metadata. It is immutable and shared between threads.
struct Script {
  std::string sha;  // The SHA-1 digest as 40 lowercase hexadecimal digits.
  std::string body;
  /// The length of the shebang line. Its newline stays in code() to preserve line numbers.
  size_t header_bytes = 0;
  ScriptFlags flags;

  std::string_view code() const { return std::string_view(body).substr(header_bytes); }
};

/// Returns the SHA-1 digest of `bytes` in hexadecimal.
[[nodiscard]] std::string sha1_hex(std::string_view bytes);

/// Creates a script from its source. Returns null and sets `error` if the shebang line is invalid.
[[nodiscard]] std::shared_ptr<const Script> make_script(std::string_view body, std::string* error);

}  // namespace kindred
