#include "protocol/command/errors.h"
#include "server/session/call.h"

namespace kindred::commands {

namespace {

void run_multi(Call& call) {
  session::Transaction& transaction = call.session().transaction();
  if (transaction.queueing()) {
    return call.error(error_text::kNestedMulti);
  }
  transaction.begin();
  call.reply().ok();
}

void run_discard(Call& call) {
  session::Transaction& transaction = call.session().transaction();
  if (!transaction.queueing()) {
    return call.error(error_text::kDiscardWithoutMulti);
  }
  transaction.clear();
  call.session().watches().clear();
  call.reply().ok();
}

constexpr CommandSpec kTransactionsCommands[] = {
    {.name = "discard",
     .id = CommandId::kDiscard,
     .run = run_discard,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .since = "2.0.0",
     .complexity = "O(N) in the number of queued commands",
     .summary = "Discards the queued commands and ends the transaction."},
    {.name = "multi",
     .id = CommandId::kMulti,
     .run = run_multi,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Starts a transaction. Later commands are queued until EXEC."},
};

}  // namespace

std::span<const CommandSpec> transactions_commands() {
  return kTransactionsCommands;
}

}  // namespace kindred::commands
