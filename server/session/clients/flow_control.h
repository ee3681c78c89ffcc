#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <vector>
#include "server/session/clients/memory_limit.h"
#include "server/session/service/token.h"

namespace kindred::session {

class Session;
class SessionHub;

/// One session's use of FlowControl.
struct FlowShare {
  size_t wanted_bytes = 0;      // The size of the command that waits for its turn, or 0.
  size_t granted_bytes = 0;     // The size of the command that may start but has not yet, or 0.
  size_t running_bytes = 0;     // The size of the commands in flight.
  size_t last_reply_bytes = 0;  // The size of the last reply, which predicts that of the next.
  bool is_write_held = false;
  MemoryWait memory;
};

/// Keeps one worker from starting more work than the cluster finishes promptly. A session that has
/// to wait is not read from, and its timeout has not started. See docs/design/runtime.md. Only the
/// worker's thread may use this class.
class FlowControl {
 public:
  explicit FlowControl(SessionHub& hub) : hub_(hub) {}

  /// Returns true if the session may start a command with arguments of this size. Otherwise the
  /// session must stall until it is continued.
  [[nodiscard]] bool admit(Session& session, size_t argument_bytes);
  /// Counts the admitted command as in flight, and returns the size to pass to finish().
  [[nodiscard]] static uint32_t start(FlowShare& share);
  void finish(FlowShare& share, size_t bytes);
  /// Takes back an admission that start() has not used.
  void revoke(FlowShare& share);
  /// Releases everything that a closed session holds.
  void close(FlowShare& share);

  enum class Write : uint8_t { kRuns, kWaits, kFails };
  /// Decides whether a write may start. It waits while the storage queue is full, and fails if the
  /// storage engine then makes no progress for the request timeout.
  [[nodiscard]] Write admit_write(Session& session);
  /// Makes resume() continue a session whose write has to wait.
  void hold_write(Session& session);

  /// While this is true, resume() must be called every few milliseconds.
  bool is_holding_back() const { return !waiting_.empty() || !writers_.empty(); }
  /// Continues waiting sessions in arrival order, as far as there is room.
  void resume();

 private:
  bool has_room() const;
  void grant(FlowShare& share);
  Write check_storage();
  bool is_memory_check_due();

  SessionHub& hub_;
  size_t bytes_ = 0;            // The granted and running bytes of all sessions.
  uint64_t full_since_ms_ = 0;  // 0 unless the storage queue was full at the last check.
  std::deque<SessionId> waiting_;
  std::vector<SessionId> writers_;  // The sessions that wait for the storage queue or for memory.
  uint64_t memory_checked_ms_ = 0;
};

}  // namespace kindred::session
