#include "replication/coordinator/leaderless_queues.h"

#include <iterator>

namespace kindred {

void LeaderlessQueues::add(CoordinatedOp& op, Now now) {
  Queue& queue = queues_[op.key.hash()];
  op.stage = CoordinatedOp::Stage::kQueued;
  queue.waiting.push_back(op.id);
  if (queue.waiting.size() == 1 && !queue.is_being_placed) {
    start_next(queue, now);
  }
}

CoordinatedOp* LeaderlessQueues::behind(const CoordinatedOp& op) {
  if (op.turn == nullptr) {
    return nullptr;
  }
  Queue& queue = queues_.at(op.key.hash());
  for (; queue.before_turn > 0; --queue.before_turn, queue.waiting.pop_front()) {
    if (CoordinatedOp* next = requests_.find(queue.waiting.front()); next != nullptr) {
      return next->key.ref().key == op.key.ref().key ? next : nullptr;
    }
  }
  return nullptr;
}

void LeaderlessQueues::start_next(Queue& queue, Now now) {
  while (queue.turn.expired() && !queue.waiting.empty()) {
    CoordinatedOp* op = requests_.find(queue.waiting.front());
    queue.waiting.pop_front();
    queue.before_turn = queue.waiting.size();
    if (op != nullptr) {
      op->turn = std::make_shared<LeaderlessBatch>();
      queue.turn = op->turn;
      return start_(*op, now);
    }
  }
}

/// Requests that still have no leader rejoin the queue in their original order.
void LeaderlessQueues::route_again(Queue& queue, Now now) {
  queue.is_being_placed = true;
  queue.before_turn = 0;
  for (const uint64_t id : std::exchange(queue.waiting, {})) {
    if (CoordinatedOp* op = requests_.find(id); op != nullptr) {
      request_router_.route_again(*op, now);
    }
  }
  queue.is_being_placed = false;
}

void LeaderlessQueues::route_again(Now now) {
  for (auto& [hash, queue] : queues_) {
    route_again(queue, now);
  }
}

void LeaderlessQueues::tick(Now now) {
  for (auto place = queues_.begin(); place != queues_.end();) {
    Queue& queue = place->second;
    start_next(queue, now);
    place = queue.turn.expired() && queue.waiting.empty() ? queues_.erase(place) : std::next(place);
  }
}

}  // namespace kindred
