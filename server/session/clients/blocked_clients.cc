#include "server/session/clients/blocked_clients.h"

#include <vector>

#include "replication/base/assert.h"

namespace kindred::session {

namespace {
// The delay until a blocked client's timer fires again, unless Waiter::on_timer() sets another.
constexpr uint64_t kNextTimeMs = 1000;
}  // namespace

void BlockedClients::set_timer(SessionId id, uint64_t at_ms) {
  const uint64_t client = pack(id);
  if (const auto found = timer_of_.find(client); found != timer_of_.end()) {
    timers_.erase({found->second, client});
    timer_of_.erase(found);
  }
  if (at_ms != 0) {
    timers_.emplace(at_ms, client);
    timer_of_.emplace(client, at_ms);
  }
}

std::optional<uint64_t> BlockedClients::next_timer_ms() const {
  return timers_.empty() ? std::nullopt : std::optional(timers_.begin()->first);
}

void BlockedClients::fire_timers(uint64_t now_ms) {
  while (!timers_.empty() && timers_.begin()->first <= now_ms) {
    const SessionId id = unpack(timers_.begin()->second);
    set_timer(id, now_ms + kNextTimeMs);
    const bool is_open = notify_(id, [](Waiter& waiter, Call& call) { waiter.on_timer(call); });
    KINDRED_ASSERT(is_open, "A closed session must not be blocked on keys.");
  }
}

void BlockedClients::notify_all(const Event& event) {
  // Iterate over a copy, because the event may change timers.
  const std::vector<Timer> all(timers_.begin(), timers_.end());
  for (const Timer& timer : all) {
    notify_(unpack(timer.second), event);
  }
}

}  // namespace kindred::session
