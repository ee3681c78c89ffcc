#include "server/commands/handlers.h"

namespace kindred::commands {

namespace {

void run_monitor(Call& call) {
  call.session().subscriber().start_monitoring();
  call.reply().ok();
}

constexpr CommandSpec kMonitorCommands[] = {
    {.name = "monitor",
     .run = run_monitor,
     .waits_for_all = true,
     .arity = 1,
     .flags = kAdminFlags,
     .since = "1.0.0",
     .complexity = "O(1)",
     .summary = "Streams the commands that this node receives, in real time."},
};

}  // namespace

std::span<const CommandSpec> monitor_commands() {
  return kMonitorCommands;
}

}  // namespace kindred::commands
