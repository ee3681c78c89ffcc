#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "server/lua/library_store.h"
#include "server/lua/script_store.h"
#include "server/session/call.h"

namespace kindred {

/// What EVAL or FCALL runs.
struct RunnableScript {
  ScriptStore::Known script;  // that the worker's engine has compiled; null: the function
  LibraryTable::Function function;

  /// Names it among all.
  std::string id() const;
  const ScriptFlags& flags() const;
};

/// What a call of EVAL or FCALL asks for. The views are of its arguments.
struct ScriptRequest {
  RunnableScript script;
  std::span<const std::string_view> command;  // all of it
  std::span<const std::string_view> keys;
  std::span<const std::string_view> args;
  bool reads_only = false;  // no command may write
};

/// Checks how many keys EVAL or FCALL was given. False where the error is written.
[[nodiscard]] bool check_key_count(Call& call, int64_t count);
/// Of EVAL, FCALL or one of their like. These give nothing where the error is written.
[[nodiscard]] std::optional<ScriptRequest> script_request(Call& call);
[[nodiscard]] std::optional<ScriptRequest> eval_request(Call& call);
[[nodiscard]] std::optional<ScriptRequest> fcall_request(Call& call);
[[nodiscard]] std::optional<ScriptRequest> request_to_run(Call& call, RunnableScript script,
                                                          int64_t key_count);
}  // namespace kindred
