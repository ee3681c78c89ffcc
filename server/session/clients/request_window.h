#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include "server/session/service/token.h"

namespace kindred::session {

class Session;
class SessionHub;

/// One session's use of the RequestWindow.
struct WindowShare {
  size_t next_bytes = 0;     // The reservation for the command that has not started yet, or 0.
  size_t running_bytes = 0;  // The reservations of the commands in flight.
  size_t held_bytes = 0;     // The session's part of the window, if `round` is the window's round.
  uint64_t round = 0;
  size_t counted_running_bytes = 0;  // The value of `running_bytes` at the last settle().
  /// The predicted size of a reply with stored data. It starts high and follows the real sizes.
  size_t reply_bytes = size_t{1} << 20;
  bool waits_for_room = false;
};

/// Limits the memory of one worker's requests in progress by making sessions wait their turn. A
/// request reserves its size before it is received, and its predicted reply size before it runs.
/// See docs/design/runtime.md. Only the worker's thread may use it.
class RequestWindow {
 public:
  /// Smaller requests need no reservation, because the limit on their number bounds them.
  static constexpr size_t kReservedBytesMin = 2048;
  /// While needs_polling() is true, resume() must be called at least this often.
  static constexpr uint64_t kPollMs = 5;
  /// If no waiting session gets a turn for this long, the current reservations stop counting. A
  /// client that stops sending or reading therefore cannot block the others.
  static constexpr uint64_t kPatienceMs = 250;

  explicit RequestWindow(SessionHub& hub) : hub_(hub) {}

  /// Reserves memory for the session's next command, or enlarges its reservation without waiting
  /// again. If this returns false, the session must stall until resume() continues it.
  [[nodiscard]] bool reserve(Session& session, size_t bytes);
  /// Releases the part of the session's reservations that it no longer uses.
  void settle(Session& session, size_t output_bytes);

  bool needs_polling() const { return !waiting_.empty(); }
  /// Continues waiting sessions in arrival order, as far as there is room.
  void resume();

 private:
  void grant(WindowShare& share, size_t bytes);
  bool is_patience_over(uint64_t now_ms) const;

  SessionHub& hub_;
  size_t held_bytes_ = 0;
  size_t running_bytes_ = 0;
  uint64_t round_ = 0;
  uint64_t last_turn_ms_ = 0;
  std::deque<SessionId> waiting_;
};

}  // namespace kindred::session
