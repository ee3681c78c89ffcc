#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "protocol/command/command_spec.h"
#include "server/scripting/shared_catalog.h"

namespace kindred::session {

class WorkerScripts;

/// The position of the first key among the arguments of EVAL and FCALL.
inline constexpr size_t kFirstScriptKey = 3;

/// Identifies the code that an EVAL or FCALL runs. The source may be omitted when this is sent to
/// the partition leader, which then finds the code by its SHA-1. The string views point into
/// `script`, `library` or the received message.
struct ScriptRequest {
  std::string_view sha;       // The SHA-1 digest of the script or library.
  std::string_view body;      // The source code, or empty if it was not sent.
  std::string_view function;  // The function name, or empty for a script.
  size_t key_count = 0;
  bool reads_only = false;
  std::shared_ptr<const catalog::Script> script = {};
  std::shared_ptr<const catalog::Library> library = {};
  /// Whether the code's flags forbid starting it above `maxmemory`. This is not sent to the leader.
  bool needs_memory = false;

  /// Returns false for a script without a shebang line. Requires `script` or `library`.
  bool declares_flags() const { return script == nullptr || script->flags.are_given; }
};

/// Compiles a script and adds it to the node's cache. Returns null and sets `error` on failure.
[[nodiscard]] std::shared_ptr<const catalog::Script> cache_script(WorkerScripts& scripts,
                                                                  std::string_view body,
                                                                  std::string* error);
/// Checks the arguments of an EVAL or FCALL and finds its code. Sets `error` on failure.
[[nodiscard]] std::optional<ScriptRequest> parse_script_request(
    WorkerScripts& scripts, const commands::CommandSpec& spec,
    std::span<const std::string_view> args, std::string* error);
/// Sets `script` or `library` in a request received from another node. Returns false if this node
/// does not have the code, in which case the request must be sent again with the source.
[[nodiscard]] bool find_script_code(WorkerScripts& scripts, ScriptRequest* request);

}  // namespace kindred::session
