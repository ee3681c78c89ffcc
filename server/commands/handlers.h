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

// CLIENT subcommands.
void run_client_caching(Call& call);
void run_client_getname(Call& call);
void run_client_getredir(Call& call);
void run_client_id(Call& call);
void run_client_noevict(Call& call);
void run_client_notouch(Call& call);
void run_client_pause(Call& call);
void run_client_reply(Call& call);
void run_client_setinfo(Call& call);
void run_client_setname(Call& call);
void run_client_tracking(Call& call);
void run_client_trackinginfo(Call& call);
void run_client_unblock(Call& call);
void run_client_unpause(Call& call);

// FUNCTION subcommands.
void run_function_kill(Call& call);
void run_function_stats(Call& call);

// RING subcommands.
void run_ring_backup(Call& call);
void run_ring_bigkeys(Call& call);
void run_ring_hotkeys(Call& call);
void run_ring_hotpartitions(Call& call);
void run_ring_report(Call& call);
void run_ring_history(Call& call);
void run_ring_slowlog(Call& call);

// SCRIPT subcommands.
void run_script_kill(Call& call);

}  // namespace kindred::commands
