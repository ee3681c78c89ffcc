#pragma once

#include <cstdint>
#include <vector>

#include "server/session/clients/scheduler.h"

namespace kindred::session {

/// The CLIENT PAUSE state of one worker, and the sessions that wait for the pause to end.
class ClientPause {
 public:
  bool is_active() const { return ends_ms_ != 0; }
  /// Starts or extends the pause, and returns the monotonic time at which it will end.
  uint64_t extend(uint64_t until_ms, bool only_writes);
  /// Returns whether the session's next command must wait. If so, end() resumes the session.
  /// `spec` is null for an unknown command.
  [[nodiscard]] bool hold(Session& session, const commands::CommandSpec* spec);
  void end(SessionTable& sessions, SessionScheduler& scheduler);

 private:
  uint64_t ends_ms_ = 0;
  bool only_writes_ = false;
  std::vector<SessionId> held_;
};

}  // namespace kindred::session
