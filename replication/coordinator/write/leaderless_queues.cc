#include "replication/coordinator/write/leaderless_queues.h"

#include <algorithm>

#include "replication/base/assert.h"

namespace kindred::coordinator {

void LeaderlessQueues::add(CoordinatedOp& op) {
  const auto [found, is_new] = queues_.try_emplace(op.key.hash());
  op.stage = CoordinatedOp::Stage::kQueued;
  found->second.waiting.push_back(op.id);
  if (is_new) {
    ready_->push_back(op.key.hash());
  }
}

std::vector<CoordinatedOp*> LeaderlessQueues::behind(const CoordinatedOp& op, size_t limit) {
  std::vector<CoordinatedOp*> found;
  const Queue& queue = queues_.at(op.key.hash());
  auto id = queue.waiting.begin();
  for (size_t left = std::min(queue.batchable_count, limit); left > 0; --left, ++id) {
    if (CoordinatedOp* next = requests_.find(*id); next != nullptr) {
      if (next->key.ref().key != op.key.ref().key) {
        break;
      }
      found.push_back(next);
    }
  }
  return found;
}

void LeaderlessQueues::start_ready(Now now) {
  for (const uint64_t key_hash : std::exchange(*ready_, {})) {
    start_next(key_hash, now);
  }
}

void LeaderlessQueues::start_next(uint64_t key_hash, Now now) {
  Queue& queue = queues_.at(key_hash);
  while (!queue.waiting.empty()) {
    CoordinatedOp* op = requests_.find(queue.waiting.front());
    queue.waiting.pop_front();
    if (op != nullptr) {
      KINDRED_ASSERT(!op->written, "A batch answers its requests before the next one starts.");
      queue.batchable_count = queue.waiting.size();
      op->batch = std::make_shared<LeaderlessBatch>(
          [ready = ready_, key_hash] { ready->push_back(key_hash); });
      return start_(*op, now);
    }
  }
  queues_.erase(key_hash);
}

/// Requests that still have no leader rejoin the queue in their original order.
void LeaderlessQueues::route_again(Now now) {
  for (auto& [hash, queue] : queues_) {
    queue.batchable_count = 0;
    for (const uint64_t id : std::exchange(queue.waiting, {})) {
      CoordinatedOp* op = requests_.find(id);
      if (op == nullptr || op->written) {
        continue;
      }
      if (op->is_local() && op->fallback_for == 0) {
        queue.waiting.push_back(id);
      } else {
        request_router_.route_again(*op, now);
      }
    }
  }
}

}  // namespace kindred::coordinator
