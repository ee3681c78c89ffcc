#include "protocol/command/introspection.h"

#include <span>

#include "server/commands/common/options.h"
#include "server/commands/handlers.h"

namespace kindred::commands {

namespace {

void run_command(Call& call) {
  write_command_table(call.reply(), call.hub().settings().renames);
}

void run_command_count(Call& call) {
  write_command_count(call.reply(), call.hub().settings().renames);
}

void run_command_docs(Call& call) {
  if (has_too_many_names(call)) {
    return;
  }
  write_command_docs(call.args().subspan(2), call.reply(), call.hub().settings().renames);
}

void run_command_info(Call& call) {
  if (has_too_many_names(call)) {
    return;
  }
  write_command_info(call.args().subspan(2), call.reply(), call.hub().settings().renames);
}

void run_command_list(Call& call) {
  if (has_too_many_names(call)) {
    return;
  }
  write_command_list(call.args().subspan(2), call.reply(), call.hub().settings().renames);
}

void run_command_getkeys(Call& call) {
  write_command_getkeys(call.args().subspan(2), call.reply(), call.hub().settings().renames);
}

void run_command_getkeysandflags(Call& call) {
  write_command_getkeysandflags(call.args().subspan(2), call.reply(),
                                call.hub().settings().renames);
}

constexpr CommandSpec kCommandSubcommands[] = {
    {.name = "command|count",
     .run = run_command_count,
     .arity = 2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(1)",
     .summary = "Returns how many commands there are."},
    {.name = "command|docs",
     .run = run_command_docs,
     .arity = -2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "7.0.0",
     .complexity = "O(N) in the number of names",
     .summary = "Returns the summary, syntax and complexity of commands.",
     .syntax = "[command-name ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "command|getkeys",
     .run = run_command_getkeys,
     .arity = -3,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(N) in the number of arguments",
     .summary = "Extracts the key names from a full command.",
     .syntax = "command [arg ...]"},
    {.name = "command|getkeysandflags",
     .run = run_command_getkeysandflags,
     .arity = -3,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "7.0.0",
     .complexity = "O(N) in the number of arguments",
     .summary = "Extracts the key names and their access flags from a full command.",
     .syntax = "command [arg ...]"},
    help_subcommand("command|help", "5.0.0", {AclCategory::kConnection}),
    {.name = "command|info",
     .run = run_command_info,
     .arity = -2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(N) in the number of names",
     .summary = "Describes commands: arity, flags, key positions, categories.",
     .syntax = "[command-name ...]",
     .tips = "nondeterministic_output_order"},
    {.name = "command|list",
     .run = run_command_list,
     .arity = -2,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "7.0.0",
     .complexity = "O(N) in the number of commands",
     .summary = "Lists the names of commands.",
     .syntax = "[FILTERBY <MODULE module-name | ACLCAT category | PATTERN pattern>]",
     .tips = "nondeterministic_output_order"},
};

constexpr CommandSpec kIntrospectionCommands[] = {
    {.name = "command",
     .run = run_command,
     .arity = -1,
     .flags = {CommandFlag::kLoading, CommandFlag::kStale},
     .categories = {AclCategory::kConnection},
     .since = "2.8.13",
     .complexity = "O(N) in the number of commands",
     .summary = "Describes every command.",
     .tips = "nondeterministic_output_order",
     .subcommands = kCommandSubcommands},
};

}  // namespace

std::span<const CommandSpec> introspection_commands() {
  return kIntrospectionCommands;
}

}  // namespace kindred::commands
