#pragma once

#include "server/session/call.h"

namespace kindred::commands {

/// Implements the HELP subcommand of every command that has one.
void run_help(Call& call);

/// Builds the table row of a HELP subcommand.
constexpr CommandSpec help_subcommand(std::string_view name, std::string_view since,
                                      AclCategories categories = {}) {
  return {.name = name,
          .run = run_help,
          .arity = 2,
          .flags = {CommandFlag::kLoading, CommandFlag::kStale},
          .categories = categories,
          .since = since,
          .complexity = "O(1)",
          .summary = "Lists the subcommands."};
}

/// The flags of most administrative commands.
inline constexpr CommandFlags kAdminFlags = {CommandFlag::kAdmin, CommandFlag::kNoscript,
                                             CommandFlag::kLoading, CommandFlag::kStale};

// The following handlers are defined in a different file from their table rows.

// INFO and ROLE on the Sentinel port.
void run_sentinel_port_info(Call& call);
void run_sentinel_port_role(Call& call);

// RING subcommands.
void run_ring_backup(Call& call);
void run_ring_bigkeys(Call& call);
void run_ring_events(Call& call);
void run_ring_log(Call& call);
void run_ring_hotkeys(Call& call);
void run_ring_hotpartitions(Call& call);
void run_ring_report(Call& call);
void run_ring_history(Call& call);
void run_ring_slowlog(Call& call);

}  // namespace kindred::commands
