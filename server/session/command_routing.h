#pragma once

#include <span>
#include <string_view>

#include "server/session/session.h"

namespace kindred {

/// Decides how to run a command. Returns run_as_procedure to have a partition leader run it
/// atomically, the command's own handler to run it directly, or null if it must wait for earlier
/// commands of the connection.
CommandHandler route_command(Session& session, const CommandSpec& spec,
                             std::span<const std::string_view> args);

}  // namespace kindred
