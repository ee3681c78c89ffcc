#pragma once

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "server/session/session.h"

namespace kindred::session {

/// The time of a timer that is not set.
inline constexpr uint64_t kNever = UINT64_MAX;

/// Owns the sessions of one worker, finds them by id, and lists those that need attention. A closed
/// session stays in the table until its last response has arrived, so that a late response cannot
/// reach another session.
class SessionTable {
 public:
  explicit SessionTable(SessionHub& hub) : hub_(hub) {}

  /// Creates a session. Returns null if kSessionsMax sessions exist already.
  [[nodiscard]] Session* add(ClientInfo info);
  /// Returns the session, or null if it has been closed.
  [[nodiscard]] Session* find(SessionId id);
  /// Returns a session, open or closed, that has an outstanding request.
  Session& requester(SessionId id);
  /// Calls visit(Session&) for every open session, and optionally for closed ones with work left.
  template <typename Visit>
  void for_each(Visit visit, bool with_closed = false) {
    for (auto& cell : sessions_) {
      if (cell.session != nullptr && (with_closed || !cell.session->lifecycle().is_closed()) &&
          !cell.session->is_internal()) {
        visit(*cell.session);
      }
    }
  }
  /// Returns whether any transaction or multi-stage write is still running.
  bool any_unfinished();

  /// Destroys the session if it is closed and has no work left.
  void release_if_finished(Session& session);
  /// Destroys the client sessions at shutdown, but not the sessions that run commands for scripts.
  void destroy_clients();

  void note_changed(Session& session);
  /// Replaces `ids` with the sessions that have new output, or whose wants_read() or wants_close()
  /// may have changed, since the last call.
  void take_changed(std::vector<SessionId>* ids);

  /// Makes the next resume() continue the session.
  void note_stall_ended(Session& session);
  void resume();

  /// Schedules Session::on_timer() for the monotonic time `at_ms`, or cancels it if that is 0.
  void set_timer(Session& session, uint64_t at_ms);
  /// Passes the event to all clients that are blocked on keys, in the order of their timers.
  void notify_waiters(const Waiter::Event& event);
  /// Schedules Session::run_maintenance() once a second, for as long as it returns true.
  void schedule_maintenance(Session& session);
  /// Returns the monotonic time at which fire_timers() is due, or kNever.
  uint64_t next_timer_ms() const;
  void fire_timers(uint64_t now_ms);

 private:
  struct SessionCell {
    std::unique_ptr<Session> session;
    uint16_t generation = 0;
  };

  /// Unlike find(), this also returns a closed session that still has work to finish.
  Session* find_running(SessionId id);

  SessionHub& hub_;
  std::vector<SessionCell> sessions_;
  std::deque<uint32_t> free_indexes_;  // Unused session indexes, reused oldest first.
  std::vector<SessionId> changed_;
  std::vector<SessionId> to_resume_;
  std::vector<SessionId> resuming_;
  std::set<std::pair<uint64_t, SessionId>> timers_;
  std::vector<SessionId> maintained_;
  uint64_t maintenance_ms_ = 0;  // When `maintained_` is due, unless it is empty.
};

}  // namespace kindred::session
