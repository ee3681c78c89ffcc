#include "server/worker/reports.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

namespace kindred::worker {
namespace {

void add_keys(core::LiveCount& count, uint8_t number, uint64_t now_ms,
              metrics::WorkerMetrics* metrics) {
  metrics->databases[number].add(
      {count.live(now_ms), count.expiring(now_ms), count.time_left_ms(now_ms)});
  for (size_t i = 0; i < metrics->by_siblings.size(); ++i) {
    metrics->by_siblings[i] += count.by_siblings()[i];
    metrics->by_clock[i] += count.by_clock()[i];
  }
}

std::string_view state_name(core::ReplicaState state) {
  switch (state) {
    case core::ReplicaState::kBootstrapping:
      return "filling";
    case core::ReplicaState::kArriving:
      return "arriving";
    case core::ReplicaState::kHandingOff:
      return "departing";
    default:
      return "whole";
  }
}

/// Returns a callback that adds up the workers' answers and passes the sum to `done`.
auto add_up_for(const MetricsAnswer& done) {
  return [done](const std::vector<session::RingMetrics>& parts) {
    session::RingMetrics sum;
    for (const session::RingMetrics& part : parts) {
      sum.add(part);
    }
    done(std::move(sum));
  };
}

metrics::WorkerMetrics metrics_of(Worker& worker) {
  metrics::WorkerMetrics metrics;
  worker.hub().metrics().sample_rates(worker.hub().service().mono_ms());
  metrics.sessions = worker.hub().stats();
  for (size_t kind = 0; kind < metrics.subscriptions.size(); ++kind) {
    for (const auto& [name, sessions] :
         worker.hub().pubsub().listeners(static_cast<session::SubscriptionKind>(kind))) {
      metrics.subscriptions[kind].push_back(std::hash<std::string>()(name));
    }
  }
  metrics.clients = worker.clients().count();
  metrics.waiting_clients = worker.hub().blocked_clients().size();
  metrics.tracking = worker.hub().tracking().metrics_snapshot();
  metrics.lua_bytes = worker.hub().scripts().engine().memory_bytes();
  worker.hub().sessions().for_each([&metrics](const session::Session& session) {
    metrics.pubsub_clients += session.subscriber().has_subscriptions() ? 1 : 0;
    metrics.watching_clients += session.watches().empty() ? 0 : 1;
    metrics.input_bytes_max = std::max(metrics.input_bytes_max, session.reader().buffered_bytes());
    metrics.output_bytes_max =
        std::max(metrics.output_bytes_max, session.replies().pending_bytes());
  });
  metrics.failed_writes = worker.store().failed_writes();
  metrics.pages = worker.store().page_cache().metrics();
  metrics.reclaimed_collections = worker.store().collector().erased_files();
  if (worker.engine().capabilities().thread_bound || worker.index() == 0) {
    metrics.engine = worker.engine().stats();
  }
  if (!worker.driver()) {
    return metrics;
  }
  shard::Shard& shard = worker.driver()->shard();
  metrics.shard = shard.metrics();
  metrics.shard.log_entries = shard.log_entries();
  metrics.live_bytes = shard.live_bytes(worker.state().now);
  metrics.background = shard.background();
  metrics.scrub = shard.scrub_status(worker.state().now);
  metrics.hint_counts = shard.hints().counts();
  metrics.hints_pending = shard.hints().pending_count();
  metrics.site_backlogs = shard.site_backlogs();
  metrics.operations_in_flight = shard.operations_in_flight();
  core::LocalReplicas& replicas = shard.replicas();
  metrics.filling_copies = replicas.count(core::ReplicaState::kBootstrapping);
  metrics.uncounted_replicas = replicas.uncounted();
  metrics.whole_copies = replicas.count(core::ReplicaState::kBootstrapped);
  for (uint32_t partition = 0; partition < replicas.size(); ++partition) {
    core::LocalReplica& replica = replicas.at(static_cast<uint16_t>(partition));
    // Count expired keys even for partitions that this node no longer stores, because
    // `expired_keys` must never decrease.
    replica.count.for_each([&](DatabaseId, core::LiveCount& count) {
      metrics.expired_keys += count.expired(worker.state().now.cluster_ms);
    });
    if (replica.state != core::ReplicaState::kNone) {
      replica.count.for_each([&](DatabaseId id, core::LiveCount& count) {
        add_keys(count, worker.state().view->cluster_config->database(id).number,
                 worker.state().now.cluster_ms, &metrics);
      });
      metrics.tree_bytes += replica.tree.bytes();
      metrics.actor = metrics.actor != 0 ? metrics.actor : replica.actor;
    }
  }
  return metrics;
}

session::RingMetrics ring_metrics_of(Worker& worker) {
  session::RingMetrics metrics;
  if (worker.engine().capabilities().thread_bound || worker.index() == 0) {
    // Some engines report a data size of 0 until they first flush to disk. Use their memory usage
    // in that case.
    const plugins::EngineStats stats = worker.engine().stats();
    metrics.data_bytes = stats.data_bytes != 0 ? stats.data_bytes : stats.memory_bytes;
  }
  if (!worker.driver()) {
    return metrics;
  }
  shard::Shard& shard = worker.driver()->shard();
  metrics.copies = shard.replicas().count(core::ReplicaState::kBootstrapped);
  for (const shard::Transfer& transfer : shard.transfers()) {
    metrics.copies += 1;
    metrics.transfers.push_back({transfer.partition, state_name(transfer.state), transfer.source,
                                 transfer.keys, transfer.bytes});
  }
  for (const core::HintsOfTarget& one : shard.hints().pending()) {
    const uint64_t age_ms =
        worker.state().now.cluster_ms - std::min(worker.state().now.cluster_ms, one.oldest_ms);
    metrics.hints.push_back({one.target, one.count, one.bytes, age_ms});
  }
  return metrics;
}

// The answer is empty if this worker stores none of the requested partitions.
void repair_on(Worker& worker, std::optional<PartitionIndex> wanted, const MetricsAnswer& answer) {
  std::vector<uint16_t> partitions;
  if (worker.driver()) {
    const core::LocalReplicas& replicas = worker.driver()->shard().replicas();
    for (uint32_t p = 0; p < replicas.size(); ++p) {
      const auto partition = static_cast<uint16_t>(p);
      const core::ReplicaState state = replicas.at(partition).state;
      const bool is_held =
          state != core::ReplicaState::kNone && state != core::ReplicaState::kHandingOff;
      if (is_held && (!wanted || *wanted == partition)) {
        partitions.push_back(partition);
      }
    }
  }
  if (partitions.empty()) {
    return answer({});
  }
  worker.state().refresh_now();
  struct Sum {
    size_t missing;
    session::RingMetrics metrics;
  };
  const auto sum = std::make_shared<Sum>(Sum{partitions.size(), {}});
  for (const uint16_t partition : partitions) {
    worker.driver()->repair(partition, [sum, partition, answer](const RepairReport& report) {
      sum->metrics.repairs.push_back({partition, report.ok, report.exchanges, report.keys_compared,
                                      report.keys_repaired, report.bytes, report.keys_damaged});
      if (--sum->missing == 0) {
        answer(std::move(sum->metrics));
      }
    });
  }
}

}  // namespace

void collect_worker_metrics(WorkerPool& workers,
                            std::function<void(std::vector<metrics::WorkerMetrics>)> done) {
  workers.gather<metrics::WorkerMetrics>(
      [](Worker& worker, const auto& answer) { answer(metrics_of(worker)); }, std::move(done));
}

void sum_ring_metrics(WorkerPool& workers, const MetricsAnswer& done) {
  workers.gather<session::RingMetrics>(
      [](Worker& worker, const auto& answer) { answer(ring_metrics_of(worker)); },
      add_up_for(done));
}

void repair_partitions(WorkerPool& workers, std::optional<PartitionIndex> partition,
                       const MetricsAnswer& done) {
  workers.gather<session::RingMetrics>(
      [partition](Worker& worker, const auto& answer) { repair_on(worker, partition, answer); },
      add_up_for(done));
}

}  // namespace kindred::worker
