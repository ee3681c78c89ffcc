#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>

#include "server/session/clients/waiter.h"
#include "server/session/service/token.h"

namespace kindred::session {

/// The clients of one worker that are blocked on keys, and their timers.
class BlockedClients {
 public:
  using Event = std::function<void(Waiter&, Call&)>;
  /// Passes an event to a session's waiter. Returns false if the session is closed.
  using Notify = std::function<bool(SessionId, const Event&)>;

  explicit BlockedClients(Notify notify) : notify_(std::move(notify)) {}

  /// Sets a blocked session's timer to the monotonic time `at_ms`. A value of 0 marks the session
  /// as no longer blocked.
  void set_timer(SessionId id, uint64_t at_ms);
  bool contains(SessionId id) const { return timer_of_.contains(pack(id)); }
  size_t size() const { return timers_.size(); }
  std::optional<uint64_t> next_timer_ms() const;
  /// Calls Waiter::on_timer() for each client whose timer is due.
  void fire_timers(uint64_t now_ms);
  /// Passes the event to all blocked clients, in the order of their timers.
  void notify_all(const Event& event);

 private:
  using Timer = std::pair<uint64_t, uint64_t>;  // The due time and the packed session id.

  static uint64_t pack(SessionId id) { return uint64_t{id.index} << 16 | id.generation; }
  static SessionId unpack(uint64_t id) {
    return {static_cast<uint32_t>(id >> 16), static_cast<uint16_t>(id)};
  }

  Notify notify_;
  std::set<Timer> timers_;
  std::unordered_map<uint64_t, uint64_t> timer_of_;  // The due time for each packed session id.
};

}  // namespace kindred::session
