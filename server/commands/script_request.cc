#include "server/commands/script_request.h"

#include <utility>

namespace kindred {

namespace {

/// Of EVAL and FCALL.
constexpr size_t kFirstKey = 3;

}  // namespace

std::string RunnableScript::id() const {
  return script != nullptr ? script->sha : function.library->sha + function.function->name;
}

const ScriptFlags& RunnableScript::flags() const {
  return script != nullptr ? script->flags : function.function->flags;
}

bool check_key_count(Call& call, int64_t count) {
  if (count > static_cast<int64_t>(call.arg_count() - kFirstKey)) {
    call.error("ERR Number of keys can't be greater than number of args");
    return false;
  }
  if (count < 0) {
    call.error("ERR Number of keys can't be negative");
    return false;
  }
  return true;
}

std::optional<ScriptRequest> request_to_run(Call& call, RunnableScript script, int64_t key_count) {
  const bool is_ro_command = call.spec().has(CommandFlag::kReadonly);
  const ScriptFlags flags = script.flags();
  if (is_ro_command && flags.are_given && !flags.no_writes) {
    call.error("ERR Can not execute a script with write flag using *_ro command.");
    return std::nullopt;
  }
  const auto keys = call.args().subspan(kFirstKey, static_cast<size_t>(key_count));
  return ScriptRequest{.script = std::move(script),
                       .command = call.args(),
                       .keys = keys,
                       .args = call.args().subspan(kFirstKey + keys.size()),
                       .reads_only = is_ro_command || flags.no_writes};
}

std::optional<ScriptRequest> script_request(Call& call) {
  const CommandId id = call.spec().id;
  return id == CommandId::kFcall || id == CommandId::kFcallRo ? fcall_request(call)
                                                              : eval_request(call);
}

}  // namespace kindred
