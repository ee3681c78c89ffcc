#include "server/worker/reports.h"

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/base/fields.h"
#include "server/load/hot_keys.h"
#include "server/session/procedures/worker_scripts.h"

namespace kindred::worker {

namespace {

void add_keys(core::LiveCount& count, uint8_t number, uint64_t now_ms,
              metrics::WorkerMetrics* metrics) {
  metrics->databases[number].add(
      {count.live(now_ms), count.expiring(now_ms), count.time_left_ms(now_ms)});
  metrics->stored_bytes += count.stored_bytes();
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

void add_ring_metrics(const session::RingMetrics& other, session::RingMetrics* sum) {
  sum->transfers.insert(sum->transfers.end(), other.transfers.begin(), other.transfers.end());
  sum->repairs.insert(other.repairs.begin(), other.repairs.end());
  sum->replica_bytes.insert(other.replica_bytes.begin(), other.replica_bytes.end());
  sum->data_bytes += other.data_bytes;
  for (const report::HeldHints& theirs : other.hints) {
    const auto ours = std::ranges::find(sum->hints, theirs.target, &report::HeldHints::target);
    if (ours == sum->hints.end()) {
      sum->hints.push_back(theirs);
      continue;
    }
    ours->count += theirs.count;
    ours->bytes += theirs.bytes;
    ours->oldest_ms = std::max(ours->oldest_ms, theirs.oldest_ms);
  }
}

/// Returns a callback that adds up the workers' answers and passes the sum to `done`.
auto add_up_for(const MetricsAnswer& done) {
  return [done](const std::vector<session::RingMetrics>& parts) {
    session::RingMetrics sum;
    for (const session::RingMetrics& part : parts) {
      add_ring_metrics(part, &sum);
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
  metrics.tracking = worker.hub().tracking().metrics_snapshot();
  metrics.lua_bytes = worker.hub().scripts().engine().memory_bytes();
  worker.hub().sessions().for_each([&metrics](const session::Session& session) {
    metrics.pubsub_clients += session.subscriber().has_subscriptions() ? 1 : 0;
    metrics.waiting_clients += session.is_waiting() ? 1 : 0;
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
  if (!worker.driver()) {
    return metrics;
  }
  shard::Shard& shard = worker.driver()->shard();
  for (uint32_t p = 0; p < shard.replicas().size(); ++p) {
    const auto partition = static_cast<PartitionIndex>(p);
    core::LocalReplica& replica = shard.replicas().at(partition);
    uint64_t bytes = 0;
    replica.count.for_each(
        [&](DatabaseId, core::LiveCount& count) { bytes += count.stored_bytes(); });
    metrics.data_bytes += replica.state != core::ReplicaState::kNone ? bytes : 0;
    if (replica.state == core::ReplicaState::kBootstrapped && replica.is_counted) {
      metrics.replica_bytes[partition] = bytes;
    }
  }
  for (const shard::Transfer& transfer : shard.transfers()) {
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
  const auto sum = std::make_shared<session::RingMetrics>();
  const size_t count = partitions.size();
  for (const uint16_t partition : partitions) {
    worker.driver()->repair(partition, [sum, count, partition, answer](const RepairReport& report) {
      sum->repairs[partition] = report;
      if (sum->repairs.size() == count) {
        answer(std::move(*sum));
      }
    });
  }
}

load::Ranking big_keys_of(Worker& worker, size_t count) {
  load::Ranking ranking;
  if (worker.driver() == nullptr) {
    return ranking;
  }
  shard::Shard& shard = worker.driver()->shard();
  const KeyPartitions& partitions = worker.hub().gateway().layout().partitions();
  for (const auto& [hash, entry] : shard.largest_keys(count, worker.state().now).entries()) {
    const auto partition = static_cast<uint16_t>(partitions.of(entry.key, entry.slot));
    if (shard.replicas().serves(partition)) {
      ranking.rows.push_back({.id = hash,
                              .load = {.bytes = entry.size.bytes},
                              .partition = partition,
                              .database = shard.cluster().database(database_of(entry.key)).number,
                              .name = std::string(key_name(entry.key)),
                              .name_length = entry.name_length,
                              .type = entry.size.type,
                              .elements = entry.size.elements});
    }
  }
  return ranking;
}

/// Removes the keys that the user may not read. A name that was cut cannot be matched against key
/// patterns, so it is shown only to users who may read every key.
void hide_unreadable_keys(const access::User* user, load::Ranking* ranking) {
  std::erase_if(ranking->rows, [&](const load::Row& row) {
    const bool is_cut = row.name.size() != row.name_length;
    return user == nullptr || !(is_cut ? user->may_use_all_keys() : user->may_read_key(row.name));
  });
}

load::Ranking ranking_of(Worker& worker, const load::Query& query) {
  session::SessionHub& hub = worker.hub();
  hub.refresh();
  load::Ranking ranking;
  if (query.subject == load::Subject::kHotPartitions) {
    ranking = hub.hot_keys().partitions();
  } else {
    ranking = query.subject == load::Subject::kHotKeys ? hub.hot_keys().keys()
                                                       : big_keys_of(worker, query.count);
    hide_unreadable_keys(hub.scripts().user_with(query.user_rules).get(), &ranking);
  }
  ranking.keep_top(query.partial_count(), query.by_bytes);
  return ranking;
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

void answer_load_query(WorkerPool& workers, std::string_view request,
                       const std::function<void(std::string)>& respond) {
  if (const std::optional<load::Query> query = codec::decode<load::Query>(request)) {
    workers.gather<load::Ranking>(
        [query](Worker& worker, const auto& answer) { answer(ranking_of(worker, *query)); },
        [query, respond](const std::vector<load::Ranking>& parts) {
          respond(codec::encode(load::merge_rankings(parts, *query, query->partial_count())));
        });
  }
}

}  // namespace kindred::worker
