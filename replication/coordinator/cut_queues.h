#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <utility>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/placing.h"
#include "replication/coordinator/requests.h"

namespace kindred {

/// Where owners are missing a write reads, stores and sends its key as a whole. So writes of a
/// large key take turns, and those that have waited share the next one.
class CutQueues {
 public:
  /// Runs a request whose turn has come. The turn lasts until it is answered.
  using Start = std::function<void(CoordinatedOp& op, Now now)>;
  CutQueues(Requests& requests, Placing& placing, Start start)
      : requests_(requests), placing_(placing), start_(std::move(start)) {}

  bool has(const CoordinatedOp& op) const { return queues_.contains(op.key.hash()); }
  /// `op` is kept. It may start within the call.
  void add(CoordinatedOp& op, Now now);
  /// The first request of its key that was waiting when the turn of `op` began; null: none.
  CoordinatedOp* behind(const CoordinatedOp& op);

  void tick(Now now);
  /// Owners may be back: what comes from now on must not overtake those that wait.
  void place_again(Now now);
  bool idle() const { return queues_.empty(); }

 private:
  struct Queue {
    std::weak_ptr<CutTurn> turn;
    std::deque<uint64_t> waiting;
    size_t before_turn = 0;  // so many of them came before it began
    bool is_being_placed = false;
  };

  void place_again(Queue& queue, Now now);
  void start_next(Queue& queue, Now now);

  Requests& requests_;
  Placing& placing_;
  const Start start_;
  std::map<uint64_t, Queue> queues_;  // by key hash: a collision only waits
};

}  // namespace kindred
