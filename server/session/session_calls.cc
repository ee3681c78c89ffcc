// Records command latencies and slow log entries.
#include <algorithm>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/session/call.h"
#include "server/session/hub.h"
#include "server/session/session.h"

namespace kindred {

/// Records a finished command's latency, and adds it to SLOWLOG if it was slow. `args` is empty if
/// the command completed asynchronously, in which case the copy saved in `slot` is logged.
void Session::note_latency(const ReplySlot& slot, std::span<const std::string_view> args) {
  const uint64_t now_us = hub_.service().mono_us();
  const uint64_t took_us = now_us - std::min(slot.started_us, now_us);
  hub_.stats().of(slot.spec->id).latency.note(took_us);
  const int64_t slow_us = hub_.settings().slow_log_us;
  if (slow_us < 0 || took_us < static_cast<uint64_t>(slow_us) ||
      slot.spec->has(CommandFlag::kSkipSlowlog)) {
    return;
  }
  note_slow(slot, args, took_us);
}

[[gnu::noinline]] void Session::note_slow(const ReplySlot& slot,
                                          std::span<const std::string_view> args,
                                          uint64_t took_us) {
  std::string packed;
  if (slot.shown.empty()) {
    pack_slow_args(*slot.spec, args, &packed);
  }
  SlowCommand command;
  command.at_ms = hub_.service().cluster_now_ms();
  command.took_us = took_us;
  command.args = unpack_slow_args(slot.shown.empty() ? packed : slot.shown);
  command.client_address = info_.peer_address;
  command.client_name = info_.name;
  hub_.note_slow(std::move(command));
}

}  // namespace kindred
