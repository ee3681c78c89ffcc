#include "tests/sim/world/busy_disks.h"

#include <algorithm>

#include "tests/sim/world/cluster.h"

namespace kindred::sim {

void BusyDisks::schedule() {
  if (cluster_.plan().busy_disks) {
    cluster_.queue().after(2'000'000, [this] { start_compactions(); });
    sample();
  }
}

uint64_t BusyDisks::delay_store(const SimNode& node, uint64_t delay_us) {
  if (!cluster_.plan().busy_disks) {
    return delay_us;
  }
  Queue& queue = queues_[node.number()];
  delay_us +=
      queue.compacts_until_us - std::min(queue.compacts_until_us, cluster_.queue().now_us());
  ++queue.counts.started;
  cluster_.queue().after(delay_us, [&queue] { ++queue.counts.finished; });
  return delay_us;
}

void BusyDisks::start_compactions() {
  Prng& prng = cluster_.prng(RandomPurpose::kEngine);
  const uint64_t length_us = cluster_.plan().request_timeout_ms * prng.between(500, 5'000);
  const uint64_t until_us = cluster_.queue().now_us() + length_us;
  if (until_us >= cluster_.end_us()) {
    return;
  }
  for (const SimNode* node : cluster_.members()) {
    queues_[node->number()].compacts_until_us = prng.one_in(3) ? 0 : until_us;
  }
  cluster_.note_pause(length_us);
  cluster_.probes().add("compaction");
  cluster_.queue().after(length_us + prng.below(2'000'000), [this] { start_compactions(); });
}

void BusyDisks::sample() {
  for (auto& [number, queue] : queues_) {
    if (queue.detector.sample(queue.counts, cluster_.queue().now_us() < queue.compacts_until_us)) {
      report(cluster_.node(number).id());
    }
  }
  const uint64_t interval_ms =
      core::BacklogDetector::interval_ms(cluster_.plan().request_timeout_ms);
  cluster_.queue().after(interval_ms * 1000, [this] { sample(); });
}

void BusyDisks::report(NodeId busy) {
  for (SimNode* node : cluster_.members()) {
    node->later(cluster_.plan().delay_us, [node, busy] {
      for (SimShardDriver* driver : node->shards()) {
        driver->shard().note_busy(busy, node->now());
      }
    });
  }
}

}  // namespace kindred::sim
