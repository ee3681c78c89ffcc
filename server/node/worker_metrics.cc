// Collects a worker's metrics for INFO and /metrics.
#include <algorithm>

#include "server/node/worker.h"

namespace kindred {

namespace {

void add_keys(LiveCount& count, uint8_t number, uint64_t now_ms, WorkerMetrics* metrics_snapshot) {
  metrics_snapshot->databases[number].add(
      {count.live(now_ms), count.expiring(now_ms), count.time_left_ms(now_ms)});
  for (size_t i = 0; i < metrics_snapshot->by_siblings.size(); ++i) {
    metrics_snapshot->by_siblings[i] += count.by_siblings()[i];
    metrics_snapshot->by_clock[i] += count.by_clock()[i];
  }
}

}  // namespace

WorkerMetrics Worker::metrics_snapshot() {
  WorkerMetrics metrics_snapshot;
  hub_.sample_rates();
  metrics_snapshot.sessions = hub_.stats();
  for (size_t kind = 0; kind < metrics_snapshot.subscriptions.size(); ++kind) {
    metrics_snapshot.subscriptions[kind] =
        hub_.channels().name_hashes(static_cast<SubscriptionKind>(kind));
  }
  metrics_snapshot.clients = clients_.count();
  metrics_snapshot.waiting_clients = hub_.waiting_clients();
  metrics_snapshot.tracking = hub_.tracking().metrics_snapshot();
  metrics_snapshot.lua_bytes = hub_.scripts().engine().memory_bytes();
  hub_.for_each([&metrics_snapshot](const Session& session) {
    metrics_snapshot.input_bytes_max =
        std::max(metrics_snapshot.input_bytes_max, session.buffered_input_bytes());
    metrics_snapshot.output_bytes_max =
        std::max(metrics_snapshot.output_bytes_max, session.pending_output_bytes());
  });
  metrics_snapshot.failed_writes = store_->failed_writes();
  if (engine_capabilities_.thread_bound || setup_.index == 0) {
    metrics_snapshot.engine = engine_.stats();
    store_->add_own_metrics(&metrics_snapshot.engine);
  }
  if (!driver_) {
    return metrics_snapshot;
  }
  Shard& shard = driver_->shard();
  metrics_snapshot.shard = shard.metrics();
  metrics_snapshot.background = shard.background();
  metrics_snapshot.hint_counts = shard.hints().counts();
  metrics_snapshot.hints_pending = shard.hints().pending_count();
  metrics_snapshot.operations_in_flight = shard.operations_in_flight();
  metrics_snapshot.dropped_messages = driver_->dropped_messages();
  LocalReplicas& copies = shard.copies();
  metrics_snapshot.filling_copies = copies.count(ReplicaState::kBootstrapping);
  metrics_snapshot.whole_copies = copies.count(ReplicaState::kBootstrapped);
  for (uint32_t partition = 0; partition < copies.size(); ++partition) {
    LocalReplica& copy = copies.at(static_cast<uint16_t>(partition));
    // Count expired keys even for partitions that this node no longer stores, because
    // `expired_keys` must never decrease.
    copy.count.for_each([&](DatabaseId, LiveCount& count) {
      metrics_snapshot.expired_keys += count.expired(now_.cluster_ms);
    });
    if (copy.state != ReplicaState::kNone) {
      copy.count.for_each([&](DatabaseId id, LiveCount& count) {
        add_keys(count, view_->document->database(id).number, now_.cluster_ms, &metrics_snapshot);
      });
      metrics_snapshot.tree_bytes += copy.tree.bytes();
      metrics_snapshot.actor = metrics_snapshot.actor != 0 ? metrics_snapshot.actor : copy.actor;
    }
  }
  return metrics_snapshot;
}

}  // namespace kindred
