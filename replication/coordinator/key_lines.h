#pragma once

#include <array>
#include <cstdint>
#include <deque>

#include "replication/coordinator/coordinated_op.h"

namespace kindred {

/// Keeps the order of a pipeline (docs/design/requests.md). One connection's unanswered requests on
/// one key stand in a line. Like requests that leave for one node in one turn travel in one frame,
/// and that node keeps their order. Any other is held until those before it are answered.
/// One shard's, on its thread. Requests without a connection stand in no line, and are never held.
class KeyLines {
 public:
  enum class Turn : uint8_t {
    kNow,
    kLater,  // take_woken() tells when to ask again
    kNever,  // one behind it may have taken effect
  };

  /// Brings near what enter() will look at.
  void prefetch(uint64_t hash, ConnectionId connection) const {
    __builtin_prefetch(&buckets_[bucket_of(hash, connection)], 1);
  }
  /// At the end of its line. It has to leave() before it is freed.
  void enter(CoordinatedOp& op) {
    const ConnectionId connection = op.origin.connection;
    if (connection == kNoConnection) {
      return;
    }
    op.line = {.connection = connection};
    CoordinatedOp*& last = last_of(op);
    if (last != nullptr) [[unlikely]] {
      op.line.before = last;
      op.line.next_line = last->line.next_line;
      last->line.behind = &op;
    }
    last = &op;
  }

  /// Whether it may be run by `node`, which may be this one. After kNow it counts as under way.
  [[nodiscard]] Turn take_turn(CoordinatedOp& op, NodeId node, Now now) {
    const Turn turn = op.line.is_alone() ? Turn::kNow : turn_among_others(op, node, now);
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

  static size_t bucket_of(uint64_t hash, ConnectionId connection) {
    constexpr uint64_t kSpread = 0x9e3779b97f4a7c15;  // Fibonacci hashing
    return (hash + (connection * kSpread >> 48)) % kBuckets;
  }
  /// Where the last of the request's line is noted; null is there if it has no line. Keys with one
  /// hash share a line, which costs a wait.
  CoordinatedOp*& last_of(const CoordinatedOp& op) {
    const uint64_t hash = op.key.hash();
    const ConnectionId connection = op.line.connection;
    CoordinatedOp** last = &buckets_[bucket_of(hash, connection)];
    while (*last != nullptr &&
           ((*last)->line.connection != connection || (*last)->key.hash() != hash)) {
      last = &(*last)->line.next_line;
    }
    return *last;
  }
  Turn turn_among_others(CoordinatedOp& op, NodeId node, Now now);
  void leave_others(CoordinatedOp& op);
  void wake(const CoordinatedOp* op);
  void wake_first_of(const CoordinatedOp* op);

  std::array<CoordinatedOp*, kBuckets> buckets_{};  // every request passes here: none allocates
  std::deque<uint64_t> woken_;
};

}  // namespace kindred
