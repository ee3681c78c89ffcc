#pragma once

#include <array>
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

  void count_request(Session& session) {
    ++session.schedule().requests;
    ++outstanding_[session.schedule().lane];
  }
  void count_response(Session& session);
  /// Returns the number of responses received from the service, so that callers can detect a lack
  /// of progress.
  uint64_t answers() const { return answers_; }
  /// Returns whether the session may start a command in the lane. If the lane is full or other
  /// sessions wait for it, the session is queued. That time does not count towards its timeout.
  [[nodiscard]] bool admit(Session& session, Lane lane) {
    if (outstanding_[lane] >= settings_.operations_max ||
        (!waiting_[lane].empty() && admitted_[lane] != &session)) {
      wait_for_capacity(session, lane);
      return false;
    }
    if (ScheduleFlags& flags = session.schedule(); flags.lane != lane) [[unlikely]] {
      outstanding_[std::exchange(flags.lane, lane)] -= flags.requests;
      outstanding_[lane] += flags.requests;
    }
    return true;
  }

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
  void wait_for_capacity(Session& session, Lane lane);
  void admit_waiting(Lane lane);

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
  std::array<size_t, kLaneCount> outstanding_{};  // The service requests of all sessions.
  uint64_t answers_ = 0;
  /// The FIFO queues of sessions that wait for the number of operations in flight to drop.
  std::array<std::deque<SessionId>, kLaneCount> waiting_;
  /// The session from `waiting_` that is currently being resumed.
  std::array<const Session*, kLaneCount> admitted_{};
};

}  // namespace kindred::session
