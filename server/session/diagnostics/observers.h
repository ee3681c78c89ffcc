#pragma once

#include <span>
#include <string_view>

#include "server/session/session.h"

namespace kindred::session {

// Reports a session's commands to MONITOR, CLIENT TRACKING, SLOWLOG and the latency statistics.

/// Returns whether MONITOR or CLIENT TRACKING needs to see each command of this session.
bool is_observed(Session& session);
/// Reports a command that one of this client's scripts called. A denied command goes to ACL LOG,
/// and any other to MONITOR and CLIENT TRACKING.
void note_script_call(Session& session, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args, uint8_t database, bool is_denied);
void show_to_monitors(Session& session, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args);
/// Returns the time at which a command starts or ends. Commands that take constant time can be slow
/// only by waiting, so they use the event loop's cached time.
uint64_t latency_clock_us(SessionHub& hub, const commands::CommandSpec& spec);
/// Logs a command whose row is marked as `audited`. The arguments are truncated and redacted as in
/// SLOWLOG.
void audit_command(Session& client, const commands::CommandSpec& spec,
                   std::span<const std::string_view> args, uint8_t database);
/// Records a finished command's latency, and adds it to SLOWLOG if it was slow. `args` is empty if
/// the command completed asynchronously, in which case the copy saved in `slot` is logged.
void note_latency(Session& session, const ReplySlot& slot, std::span<const std::string_view> args);

}  // namespace kindred::session
