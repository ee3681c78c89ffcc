#pragma once

#include <array>
#include <cstdint>
#include <deque>

#include "replication/coordinator/coordinated_op.h"

namespace kindred {

/// Keeps the order of a pipeline (docs/design/leader.md). A connection's unanswered requests on one
/// partition form a queue. Requests for the leader overlap, because the leader keeps their order,
/// and so do reads. Most others are held until their predecessors are answered. Requests without a
/// connection are never held.
class KeyLines {
 public:
  enum class Turn : uint8_t {
    kNow,
    kLater,  // take_woken() tells when to ask again
    kNever,  // one behind it may have taken effect
  };

  /// At the end of its line. It has to leave() before it is freed.
  void enter(CoordinatedOp& op, uint16_t partition) {
    const ConnectionId connection = op.origin.connection;
    if (connection == kNoConnection) {
      return;
    }
    op.line = {.connection = connection, .partition = partition};
    CoordinatedOp*& last = last_of(op);
    if (last != nullptr) [[unlikely]] {
      op.line.before = last;
      op.line.next_line = last->line.next_line;
      last->line.behind = &op;
    }
    last = &op;
  }

  /// Whether it may be run by `node`, which may be this one. After kNow it counts as under way.
  /// With `may_overlap`, a write may follow a like one that left for the same node in this turn.
  [[nodiscard]] Turn take_turn(CoordinatedOp& op, NodeId node, bool may_overlap, Now now) {
    const Turn turn =
        op.line.is_alone() ? Turn::kNow : turn_among_others(op, node, may_overlap, now);
    if (turn == Turn::kNow) [[likely]] {
      op.line.runs_at = node;
      op.line.left_us = now.mono_us;
    }
    return turn;
  }
  /// It is not under way any more, and nothing of it was done.
  void take_back(CoordinatedOp& op);

  /// It is answered. Does nothing the second time.
  void leave(CoordinatedOp& op) {
    if (op.line.connection == kNoConnection) {
      return;
    }
    if (op.line.is_alone()) [[likely]] {
      last_of(op) = op.line.next_line;
    } else {
      leave_others(op);
    }
    op.line.connection = kNoConnection;
  }

  bool has_woken() const { return !woken_.empty(); }
  /// The id of a request that was held, and whose turn may have come. Only where has_woken().
  uint64_t take_woken();

 private:
  static constexpr size_t kBuckets = 2048;

  static size_t bucket_of(uint16_t partition, ConnectionId connection) {
    constexpr uint64_t kSpread = 0x9e3779b97f4a7c15;  // Fibonacci hashing
    return (partition + (connection * kSpread >> 48)) % kBuckets;
  }
  /// Where the last of the request's line is noted; null is there if it has no line.
  CoordinatedOp*& last_of(const CoordinatedOp& op) {
    const uint16_t partition = op.line.partition;
    const ConnectionId connection = op.line.connection;
    CoordinatedOp** last = &buckets_[bucket_of(partition, connection)];
    while (*last != nullptr &&
           ((*last)->line.connection != connection || (*last)->line.partition != partition)) {
      last = &(*last)->line.next_line;
    }
    return *last;
  }
  Turn turn_among_others(CoordinatedOp& op, NodeId node, bool may_overlap, Now now);
  void leave_others(CoordinatedOp& op);
  void wake(const CoordinatedOp* op);
  void wake_first_of(const CoordinatedOp* op);

  std::array<CoordinatedOp*, kBuckets> buckets_{};  // every request passes here: none allocates
  std::deque<uint64_t> woken_;
};

}  // namespace kindred
