#pragma once

#include <cstdint>
#include <vector>

#include "replication/atomic/log/group_log.h"
#include "replication/atomic/log/log_context.h"

namespace kindred::atomic {

/// Replicates a leader's log to its followers and tracks each follower's progress. It lives for one
/// leader term. It sends nothing once all reachable followers have applied and dropped every entry.
class FollowerProgress {
 public:
  /// Construct this before the new leader appends its first entry to `log`.
  FollowerProgress(LogContext& context, GroupLog& log);

  /// The index of the first entry of this term.
  LogIndex term_start() const { return inherited_.index + 1; }
  /// Unless `is_trusted`, the reply does not confirm that this node leads.
  void on_reply(NodeId from, const AppendReply& reply, bool is_trusted, Now now);
  /// Returns how much of the follower's list of direct writes this leader has acknowledged.
  DirectWriteMark direct_mark(NodeId node) const;
  void acknowledge(NodeId node, const DirectWriteMark& mark);
  /// Sets AppendRequest::is_checked.
  void set_checking(bool is_checking) { is_checking_ = is_checking; }
  /// Makes the next send() request a reply from the follower, which may have missed earlier
  /// messages.
  void contact(NodeId node);
  /// Asks all followers to confirm that this node is still their leader. Returns a probe number to
  /// pass to is_confirmed().
  uint64_t request_confirmation() { return confirmation_ = ++last_probe_; }
  /// Sends new entries and the commit index to the followers, and asks for progress reports if they
  /// are due.
  void send(Now now);

  // Each of these returns true if its condition holds for a majority of the replicas, including the
  // leader.
  bool is_stored(LogIndex index, uint8_t at_least = 0, bool is_synced = false) const;
  bool is_durably_applied(LogIndex index) const;
  bool is_confirmed(uint64_t probe) const;
  bool is_reachable() const;

  size_t count_stored(LogIndex index) const;
  /// Returns true if the follower has durably accepted this leader's term and has lost no data.
  bool has_promised(NodeId node) const;
  /// Returns true if a large log entry is still being sent to a follower or written to disk.
  bool is_transferring(Now now) const;
  /// Returns a follower to which this node should hand over leadership, or 0 if there is none.
  /// After returning a follower, it returns 0 for a while, to give the handover time to finish.
  NodeId take_successor(Now now);
  /// Returns true if a reachable follower owes an acknowledgement, or is owed the commit index.
  bool awaits_any() const;
  bool is_idle() const;

 private:
  /// A message with so many bytes of entries that later messages may overtake it.
  struct LargeMessage {
    MessageId id = 0;
    LogIndex previous = 0;
    LogIndex last = 0;
  };
  struct Follower {
    NodeId node = 0;
    /// True if the follower precedes this node in the group's replica list, and so should lead.
    bool is_preferred = false;
    AppendReply known = {};
    DirectWriteMark direct_mark = {};
    bool is_trusted = true;  // As passed to the last on_reply().
    LogIndex sent = 0;
    LogIndex announced = 0;  // The last commit index sent to the follower.
    uint64_t probed = 0;     // The last AppendRequest::probe number sent to the follower.
    /// The sequence number of the last retransmission. Older reports of missing entries are
    /// ignored.
    uint64_t resent_at = 0;
    uint64_t required_probe = 0;
    uint64_t sent_us = 0;
    uint64_t suitable_since_us = 0;
    uint64_t proposed_us = 0;
    /// The large messages that may still be on their way to the follower, oldest first.
    std::vector<LargeMessage> large_messages = {};
  };

  const Follower* find(NodeId node) const;
  Follower* find(NodeId node);
  template <typename Predicate>
  bool majority(bool holds_here, Predicate holds, uint8_t at_least = 0) const;
  bool awaits_large_message(const Follower& follower, Now now) const;
  bool is_lagging(const Follower& follower) const;
  bool is_settled(const Follower& follower) const;
  bool may_succeed(const Follower& follower) const;
  bool may_defer_notice(const Follower& follower, Now now) const;
  void send_to(Follower& follower, bool is_probe, Now now);

  LogContext& context_;
  GroupLog& log_;
  const LogPosition inherited_;
  MessageId transfer_;  // The id of the latest large message, which small ones carry too.
  std::vector<Follower> followers_;  // The other replicas, most preferred leader first.
  uint64_t last_probe_ = 0;
  uint64_t confirmation_ = 0;
  bool is_checking_ = false;
  LogIndex committed_ = 0;  // The commit index as of the last send(), and when it was reached.
  uint64_t committed_us_ = 0;
};

}  // namespace kindred::atomic
