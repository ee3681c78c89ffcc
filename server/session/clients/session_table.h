#pragma once

#include <deque>
#include <memory>
#include <vector>

#include "server/session/session.h"

namespace kindred::session {

/// Owns the sessions of one worker and finds them by id. A closed session stays in the table until
/// its last response has arrived, so that a late response cannot reach another session.
class SessionTable {
 public:
  /// Creates a session of `hub`. Returns null if kSessionsMax sessions exist already.
  [[nodiscard]] Session* add(SessionHub& hub, ClientInfo info);
  /// Returns the session, or null if it has been closed.
  [[nodiscard]] Session* find(SessionId id);
  /// Unlike find(), this also returns a closed session that still has work to finish.
  Session* find_running(SessionId id);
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

 private:
  struct SessionCell {
    std::unique_ptr<Session> session;
    uint16_t generation = 0;
  };

  std::vector<SessionCell> sessions_;
  std::deque<uint32_t> free_indexes_;  // Unused session indexes, reused oldest first.
};

}  // namespace kindred::session
