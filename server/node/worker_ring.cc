// A worker's part of the RING statistics and of RING REPAIR.
#include <algorithm>
#include <memory>
#include <utility>
#include <vector>

#include "server/node/worker.h"

namespace kindred {

namespace {

std::string_view copy_name(ReplicaState state) {
  switch (state) {
    case ReplicaState::kBootstrapping:
      return "filling";
    case ReplicaState::kArriving:
      return "arriving";
    case ReplicaState::kHandingOff:
      return "departing";
    default:
      return "whole";
  }
}

}  // namespace

RingMetrics Worker::ring_metrics() {
  RingMetrics metrics_snapshot;
  if (engine_capabilities_.thread_bound || setup_.index == 0) {
    // Some engines report a data size of 0 until they first flush to disk. Use their memory usage
    // in that case.
    plugins::EngineStats stats = engine_.stats();
    store_->add_own_metrics(&stats);
    metrics_snapshot.data_bytes = stats.data_bytes != 0 ? stats.data_bytes : stats.memory_bytes;
  }
  if (!driver_) {
    return metrics_snapshot;
  }
  Shard& shard = driver_->shard();
  metrics_snapshot.copies = shard.copies().count(ReplicaState::kBootstrapped);
  for (const Transfer& transfer : shard.transfers()) {
    metrics_snapshot.copies += 1;
    metrics_snapshot.transfers.push_back({transfer.partition, copy_name(transfer.state),
                                          transfer.source, transfer.keys, transfer.bytes});
  }
  for (const HintsOfTarget& one : shard.hints().pending()) {
    const uint64_t age_ms = now_.cluster_ms - std::min(now_.cluster_ms, one.oldest_ms);
    metrics_snapshot.hints.push_back({one.target, one.count, one.bytes, age_ms});
  }
  return metrics_snapshot;
}

// The answer is empty if this worker stores none of the requested partitions.
void Worker::repair(std::optional<PartitionIndex> wanted, const MetricsAnswer& answer) {
  std::vector<uint16_t> partitions;
  if (driver_) {
    const LocalReplicas& copies = driver_->shard().copies();
    for (uint32_t p = 0; p < copies.size(); ++p) {
      const auto partition = static_cast<uint16_t>(p);
      const ReplicaState state = copies.at(partition).state;
      const bool is_held = state != ReplicaState::kNone && state != ReplicaState::kHandingOff;
      if (is_held && (!wanted || *wanted == partition)) {
        partitions.push_back(partition);
      }
    }
  }
  if (partitions.empty()) {
    return answer({});
  }
  refresh_now();
  struct Sum {
    size_t missing;
    RingMetrics metrics_snapshot;
  };
  const auto sum = std::make_shared<Sum>(Sum{partitions.size(), {}});
  for (const uint16_t partition : partitions) {
    driver_->repair(partition, [sum, partition, answer](const RepairReport& report) {
      sum->metrics_snapshot.repairs.push_back({partition, report.ok, report.exchanges,
                                               report.keys_compared, report.keys_repaired,
                                               report.bytes});
      if (--sum->missing == 0) {
        answer(std::move(sum->metrics_snapshot));
      }
    });
  }
}

}  // namespace kindred
