#include "replication/coordinator/write/leaderless_queues.h"

#include <iterator>

namespace kindred::coordinator {

void LeaderlessQueues::add(CoordinatedOp& op, Now now) {
  Queue& queue = queues_[op.key.hash()];
  op.stage = CoordinatedOp::Stage::kQueued;
  queue.waiting.push_back(op.id);
  if (queue.waiting.size() == 1 && !queue.is_rerouting) {
    start_next(queue, now);
  }
}

std::vector<CoordinatedOp*> LeaderlessQueues::behind(const CoordinatedOp& op) {
  std::vector<CoordinatedOp*> found;
  if (op.batch == nullptr) {
    return found;
  }
  const Queue& queue = queues_.at(op.key.hash());
  for (size_t i = 0; i < queue.batchable_count; ++i) {
    if (CoordinatedOp* next = requests_.find(queue.waiting[i]); next != nullptr) {
      if (next->key.ref().key != op.key.ref().key) {
        break;
      }
      found.push_back(next);
    }
  }
  return found;
}

void LeaderlessQueues::start_next(Queue& queue, Now now) {
  while (queue.batch.expired() && !queue.waiting.empty()) {
    CoordinatedOp* op = requests_.find(queue.waiting.front());
    queue.waiting.pop_front();
    queue.batchable_count = queue.waiting.size();
    if (op != nullptr) {
      op->batch = std::make_shared<LeaderlessBatch>();
      queue.batch = op->batch;
      return start_(*op, now);
    }
  }
}

/// Requests that still have no leader rejoin the queue in their original order.
void LeaderlessQueues::route_again(Now now) {
  for (auto& [hash, queue] : queues_) {
    queue.is_rerouting = true;
    queue.batchable_count = 0;
    for (const uint64_t id : std::exchange(queue.waiting, {})) {
      if (CoordinatedOp* op = requests_.find(id); op != nullptr) {
        request_router_.route_again(*op, now);
      }
    }
    queue.is_rerouting = false;
  }
}

void LeaderlessQueues::tick(Now now) {
  for (auto found = queues_.begin(); found != queues_.end();) {
    Queue& queue = found->second;
    start_next(queue, now);
    found =
        queue.batch.expired() && queue.waiting.empty() ? queues_.erase(found) : std::next(found);
  }
}

}  // namespace kindred::coordinator
