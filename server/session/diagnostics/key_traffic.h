#pragma once

#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"
#include "server/session/connection/reply_slot.h"

// Attributes commands and their bytes to keys, for RING HOTKEYS. A client's command is counted in
// its own session, wherever it then runs. The commands inside a script or transaction are counted
// where they run.
namespace kindred::session {

class Session;

/// Counts a client's command on keys after its handler has returned, with its reply if that is
/// ready. `first_key` may be null, and `times` is the result of HotKeys::sample().
void count_key_request(Session& session, ReplySlot& slot, std::span<const std::string_view> args,
                       const KeyRef* first_key, uint32_t times);
/// Counts a reply that became ready after count_key_request().
void count_late_reply(load::HotKeys& hot_keys, ReplySlot& slot);
/// Counts a finished command of a script or transaction. `session` is the internal session that ran
/// it.
void count_inner_command(Session& session, const commands::CommandSpec& spec,
                         std::span<const std::string_view> args, size_t reply_bytes);

}  // namespace kindred::session
