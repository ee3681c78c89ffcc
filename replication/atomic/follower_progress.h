#pragma once

#include <cstdint>
#include <vector>

#include "replication/atomic/log_context.h"
#include "replication/atomic/partition_log.h"

namespace kindred {

/// Replicates a leader's log to its followers and tracks how far each has come. It lives for one
/// term. It sends nothing once all reachable followers have truncated the entire log.
class FollowerProgress {
 public:
  /// The log must not have an entry of the new term yet.
  FollowerProgress(LogContext& context, PartitionLog& log);

  /// The index of the first entry of this term.
  LogIndex term_start() const { return inherited_.index + 1; }
  void on_reply(NodeId from, const AppendReply& reply, Now now);
  /// Makes sure that the follower hears from the leader, because it may have missed something.
  void contact(NodeId node);
  /// Asks all followers to confirm the term. Returns the number for is_confirmed().
  uint64_t request_confirmation() { return confirmation_ = ++last_probe_; }
  /// Sends new entries, the commit index and due probes.
  void send(Now now);

  // Each of these is true if it holds for a majority, counting the leader.
  bool is_stored(LogIndex index, uint8_t at_least = 0, bool is_synced = false) const;
  bool is_durably_applied(LogIndex index) const;
  bool is_confirmed(uint64_t probe) const;
  bool is_reachable() const;

  size_t count_stored(LogIndex index) const;
  /// Whether the follower has durably promised this term and has lost no data.
  bool has_promised(NodeId node) const;
  /// Whether a large entry is still on its way to a follower or to a disk.
  bool is_transferring(Now now) const;
  /// A follower that should lead instead of this node, or 0. Each is proposed only now and then.
  NodeId take_successor(Now now);
  /// Whether a reachable follower has yet to acknowledge something.
  bool awaits_any() const;
  bool is_idle() const;

 private:
  struct Follower {
    NodeId node = 0;
    bool is_preferred = false;  // it comes before this node in the preference list
    AppendReply known = {};
    LogIndex sent = 0;
    LogIndex announced = 0;  // the commit index that was sent
    uint64_t probed = 0;     // the last probe that was sent
    uint64_t resent_at = 0;  // the probe with which entries were last sent again
    uint64_t required_probe = 0;
    uint64_t sent_us = 0;
    uint64_t suitable_since_us = 0;
    uint64_t proposed_us = 0;
  };

  const Follower* find(NodeId node) const;
  Follower* find(NodeId node);
  template <typename Predicate>
  bool majority(bool holds_here, Predicate holds, uint8_t at_least = 0) const;
  bool is_lagging(const Follower& follower) const;
  bool is_settled(const Follower& follower) const;
  void send_to(Follower& follower, bool is_probe, Now now);

  LogContext& context_;
  PartitionLog& log_;
  const LogPosition inherited_;
  const MessageId transfer_;
  std::vector<Follower> followers_;  // in the order of the preference list
  uint64_t last_probe_ = 0;
  uint64_t confirmation_ = 0;
};

}  // namespace kindred
