#pragma once

#include <cstdint>
#include <deque>

#include "replication/ports/leader_messages.h"

namespace kindred::atomic {

/// The direct writes that a follower has stored and that its leader has not acknowledged yet. A
/// direct write, such as DPUT, reaches the replicas by a quorum instead of the log, so the leader
/// may lack it (docs/design/leader.md).
///
/// A list lives in memory for one term. If it overflows, it starts again under a new id. A leader
/// that meets an unknown id assumes that the follower may hold any direct write.
class DirectWriteList {
 public:
  /// A leader acknowledges a report of this many writes at once, and not only with the next entry.
  static constexpr size_t kUrgentWrites = 256;
  static constexpr size_t kWritesMax = 16'384;

  /// Returns true if the leader should be told without waiting for its next message.
  [[nodiscard]] bool add(const DirectWrite& write);
  /// Takes the acknowledgements from a leader's message.
  void acknowledge(const AppendRequest& request);
  /// Returns true if the leader may have executed the request's entries without knowing of a direct
  /// write that this replica has stored.
  bool objects_to(const AppendRequest& request) const;
  /// Adds the list to a reply. `random` is called if the list needs an id.
  void report(AppendReply* reply, const auto& random) {
    end_.list = end_.list != 0 ? end_.list : random() | 1;
    reply->direct_end = end_;
    reply->direct_writes.assign(writes_.begin(), writes_.end());
  }

 private:
  DirectWriteMark end_;
  std::deque<DirectWrite> writes_;  // The last writes before `end_`.
  bool is_known_ = false;           // True once the leader has acknowledged the list's id.
  bool is_leader_checking_ = false;
};

}  // namespace kindred::atomic
