#pragma once

#include <span>
#include <string_view>

#include "server/session/session.h"

namespace kindred::session {

/// Decides how to run a command. Returns run_as_procedure to have a partition leader run it
/// atomically, the command's own handler to run it directly, or null if it must wait for earlier
/// commands of the connection.
commands::CommandHandler route_command(Session& session, const commands::CommandSpec& spec,
                                       std::span<const std::string_view> args);

/// Returns whether the command is a read or a mergeable write whose keys all have the local scope.
/// It must then not go to a leader, which would have to wait for other sites.
bool stays_in_site(Session& session, uint8_t database, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args);

/// Returns the lane that admits the command in a cluster with several sites. A connection stays in
/// the WAN lane until its operations have finished, because later replies must wait for them
/// anyway.
Need choose_lane(Session& session, const commands::CommandSpec& spec,
                 std::span<const std::string_view> args);

/// Returns whether a command of a strictly ordered pipeline may share a transaction with its
/// neighbours, without any difference to its reply.
[[nodiscard]] bool may_share_transaction(Session& session, const commands::CommandSpec* spec,
                                         std::span<const std::string_view> args);

}  // namespace kindred::session
