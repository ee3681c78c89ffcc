// Implements WATCH, which records a fingerprint of each key for EXEC to compare.
#include <memory>
#include <string>
#include <vector>

#include "replication/types/execution/fingerprint.h"
#include "server/commands/common/async.h"

namespace kindred::commands {

namespace {

Async<> watch_keys(Call& call) {
  std::vector<Operation> reads;
  for (size_t i = 1; i < call.arg_count(); ++i) {
    reads.push_back(call.operation(OpKind::kRead, i));
    reads.back().flags = op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;
  }
  const std::vector<Outcome> outcomes = co_await execute_all(call, reads);
  if (any_failed(call, outcomes)) {
    co_return;
  }
  for (size_t i = 0; i < outcomes.size(); ++i) {
    call.session().watches().add(call.key(i + 1),
                                 types::version_fingerprint(outcomes[i], call.now_ms()));
  }
  call.reply().ok();
}

void run_watch(Call& call) {
  if (call.session().transaction().queueing()) {
    return call.error("ERR WATCH inside MULTI is not allowed");
  }
  if (call.arg_count() - 1 > session::kPartsMax) {
    return call.error("ERR WATCH takes at most " + std::to_string(session::kPartsMax) + " keys");
  }
  run_async<watch_keys>(call);
}

void run_unwatch(Call& call) {
  call.session().watches().clear();
  call.reply().ok();
}

constexpr CommandSpec kWatchCommands[] = {
    {.name = "unwatch",
     .run = run_unwatch,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Stops watching all keys."},
    {.name = "watch",
     .id = CommandId::kWatch,
     .run = run_watch,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .keys = key_range(1, -1, {KeyFlag::kRo}),
     .since = "2.2.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Makes the next EXEC abort if any of the keys is modified first.",
     .syntax = "key [key ...]"},
};

}  // namespace

std::span<const CommandSpec> watch_commands() {
  return kWatchCommands;
}

}  // namespace kindred::commands
