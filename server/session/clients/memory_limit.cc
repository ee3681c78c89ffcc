#include "server/session/clients/memory_limit.h"

#include "server/session/command_traits.h"
#include "server/session/hub.h"
#include "server/session/scripting/script_request.h"

namespace kindred::session {
namespace {

/// The time within which all members notice and report that a deletion has made room.
constexpr uint64_t kMemorySettleMs = 100;

/// Returns whether `test` holds for the request or, if it is EXEC, for any queued command.
bool holds_for_any_command(Session& session, const commands::CommandSpec& spec,
                           std::span<const std::string_view> args, const auto& test) {
  bool holds = test(spec, args);
  if (spec.id == commands::CommandId::kExec) {
    session.transaction().for_each([&](const auto& queued, const auto& queued_args) {
      holds = holds || test(queued, queued_args);
    });
  }
  return holds;
}

bool may_add_data(const commands::CommandSpec& spec, std::span<const std::string_view>) {
  return spec.has(commands::CommandFlag::kDenyoom) || runs_script(spec);
}

bool may_make_room(const commands::CommandSpec& spec) {
  return spec.has(commands::CommandFlag::kWrite) || spec.has(commands::CommandFlag::kAdmin);
}

/// Returns how long a command waits for eviction before it runs anyway. The limit keeps clients
/// from timing out. It grows with the command's size, so that little data gets through in this way.
uint64_t eviction_wait_ms(Session& session, std::span<const std::string_view> args) {
  constexpr uint64_t kBytesPerMs = 16;
  constexpr uint64_t kTimeoutsMax = 10;
  const uint64_t timeout_ms = session.hub().settings().request_timeout_ms;
  const uint64_t bytes = Transaction::bytes_of(args) + session.transaction().queued_bytes();
  return std::clamp(bytes / kBytesPerMs, timeout_ms / 2, timeout_ms * kTimeoutsMax);
}

}  // namespace

bool waits_for_memory(Session& session, const commands::CommandSpec& spec,
                      std::span<const std::string_view> args, health::MemoryPressure pressure) {
  MemoryWait& wait = session.flow_share().memory;
  if (!holds_for_any_command(session, spec, args, may_add_data)) {
    wait.found_full_ms = may_make_room(spec) ? 0 : wait.found_full_ms;
    return false;
  }
  const uint64_t now_ms = session.hub().service().mono_ms();
  if (wait.since_ms == 0 || session.replies().in_flight() != 0) {
    wait.since_ms = now_ms;
  }
  if (pressure == health::MemoryPressure::kEvictionLags) {
    const bool is_queued =
        session.transaction().queueing() && spec.id != commands::CommandId::kExec;
    return !is_queued && now_ms < wait.since_ms + eviction_wait_ms(session, args);
  }
  // The client may just have made room. Only the first of a series of refusals waits to find out.
  if (now_ms >= wait.found_full_ms + kMemorySettleMs && now_ms < wait.since_ms + kMemorySettleMs) {
    return true;
  }
  wait.found_full_ms = now_ms;
  return false;
}

bool is_denied_when_full(Session& session, const commands::CommandSpec& spec,
                         std::span<const std::string_view> args) {
  const auto is_denied = [&session](const commands::CommandSpec& command,
                                    std::span<const std::string_view> words) {
    if (!runs_script(command)) {
      return command.has(commands::CommandFlag::kDenyoom);
    }
    std::string error;  // The command's handler reports it.
    const auto script = parse_script_request(session.hub().scripts(), command, words, &error);
    return script && script->needs_memory;
  };
  return holds_for_any_command(session, spec, args, is_denied);
}

}  // namespace kindred::session
