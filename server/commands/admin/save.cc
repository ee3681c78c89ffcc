// Implements SAVE, BGSAVE, BGREWRITEAOF and LASTSAVE.

#include "protocol/command/errors.h"
#include "server/commands/common/node_requests.h"
#include "server/commands/common/options.h"
#include "server/session/task.h"

namespace kindred::commands {

namespace {

void start_save(Call& call, bool in_background) {
  const auto request = [in_background](session::NodeService& service, ClientToken token) {
    service.save(token, in_background);
  };
  request_status(call, request, in_background ? "Background saving started" : "OK");
}

void run_save(Call& call) {
  start_save(call, /*in_background=*/false);
}

/// SCHEDULE is ignored. In Redis it defers the save during an AOF rewrite, which Kindred never
/// does.
void run_bgsave(Call& call) {
  const bool valid =
      call.arg_count() == 1 || (call.arg_count() == 2 && is_word(call.arg(1), "schedule"));
  if (!valid) {
    return call.error(error_text::kSyntax);
  }
  start_save(call, /*in_background=*/true);
}

/// Does nothing, because there is no append-only file. Storage engines compact their own logs.
void run_bgrewriteaof(Call& call) {
  call.reply().simple_string("Background append only file rewriting started");
}

void run_lastsave(Call& call) {
  call.reply().integer(static_cast<int64_t>(call.service().last_save_s()));
}

constexpr CommandSpec kSaveCommands[] = {
    {.name = "bgrewriteaof",
     .run = run_bgrewriteaof,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Has no effect, because the storage engine compacts its own log."},
    {.name = "bgsave",
     .run = run_bgsave,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading},
     .since = "1.0.0",
     .complexity = "Up to O(N) in the size of the node's data, depending on the storage engine",
     .summary = "Starts a checkpoint of this node's data in the background.",
     .syntax = "[SCHEDULE]"},
    {.name = "lastsave",
     .run = run_lastsave,
     .arity = 1,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale, CommandFlag::kFast},
     .categories = {AclCategory::kAdmin, AclCategory::kDangerous},
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Returns the Unix time of this node's last checkpoint, or of its start if there "
                "has been none.",
     .tips = "nondeterministic_output"},
    {.name = "save",
     .run = run_save,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 1,
     .flags = {CommandFlag::kAdmin, CommandFlag::kNoscript, CommandFlag::kNoAsyncLoading,
               CommandFlag::kNoMulti},
     .since = "1.0.0",
     .complexity = "Up to O(N) in the size of the node's data, depending on the storage engine",
     .summary = "Creates a checkpoint of this node's data and waits for it to complete."},
};

}  // namespace

std::span<const CommandSpec> save_commands() {
  return kSaveCommands;
}

}  // namespace kindred::commands
