#pragma once

#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "server/session/clients/session_table.h"
#include "server/session/settings.h"

namespace kindred::session {

/// Decides when the stalled sessions of one worker continue, and lists the sessions whose sockets
/// need attention. Each session's ScheduleFlags keep it from being listed twice.
class SessionScheduler {
 public:
  /// `sessions` and `settings` must outlive the scheduler. `mono_ms` returns the monotonic time.
  SessionScheduler(SessionTable& sessions, const SessionSettings& settings,
                   std::function<uint64_t()> mono_ms)
      : sessions_(sessions), settings_(settings), mono_ms_(std::move(mono_ms)) {}

  void note_changed(Session& session);
  /// Replaces `ids` with the sessions that have new output, or whose wants_read() or wants_close()
  /// may have changed, since the last call.
  void take_changed(std::vector<SessionId>* ids);

  /// Makes the next resume() continue the session.
  void note_stall_ended(Session& session);
  void resume();

  /// Suspends the session until end_yields(), so that other clients can run.
  void yield(Session& session);
  bool any_yields() const { return !yielding_.empty(); }
  void end_yields();

  void count_request() { ++outstanding_; }
  void count_response();
  /// Returns the number of responses received from the service, so that callers can detect a lack
  /// of progress.
  uint64_t answers() const { return answers_; }
  /// Returns whether the session must queue with wait_for_capacity(), because the limit on
  /// operations in flight is reached or other sessions are queued already. Time in this queue does
  /// not count towards the request timeout.
  bool is_full_for(const Session& session) const {
    return outstanding_ >= settings_.operations_max || (!waiting_.empty() && admitted_ != &session);
  }
  void wait_for_capacity(Session& session);

  void schedule_login_delay(Session& session, uint64_t delay_ms);
  /// Returns the milliseconds until the next failed-login delay expires, or 0 if no session is
  /// delayed. Call end_login_delays() at that time to resume the sessions that are due.
  uint64_t next_login_delay_ms();
  void end_login_delays();

  /// Schedules Session::run_maintenance() once a second, for as long as it returns true.
  void schedule_maintenance(Session& session);
  /// Returns whether any session has a time limit to check or memory to release. If so, call
  /// maintain_sessions() once a second.
  bool needs_maintenance() const { return !maintained_.empty(); }
  void maintain_sessions();

 private:
  void admit_waiting();

  SessionTable& sessions_;
  const SessionSettings& settings_;
  std::function<uint64_t()> mono_ms_;
  std::vector<SessionId> changed_;
  std::vector<SessionId> to_resume_;
  std::vector<SessionId> resuming_;
  std::vector<SessionId> yielding_;
  std::vector<SessionId> maintained_;
  /// Sessions delayed after a failed login, ordered by the end of the delay.
  std::multimap<uint64_t, SessionId> login_delays_;
  size_t outstanding_ = 0;  // The number of outstanding service requests of all sessions.
  uint64_t answers_ = 0;
  /// The FIFO queue of sessions that wait for the number of operations in flight to drop.
  std::deque<SessionId> waiting_;
  /// The session from `waiting_` that is currently being resumed.
  const Session* admitted_ = nullptr;
};

}  // namespace kindred::session
