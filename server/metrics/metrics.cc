#include "server/metrics/metrics.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace kindred::metrics {

void WorkerMetrics::add(const WorkerMetrics& other) {
  sessions.add(other.sessions);
  background.add(other.background);
  shard.coordinated_reads += other.shard.coordinated_reads;
  shard.coordinated_writes += other.shard.coordinated_writes;
  shard.forwarded_requests += other.shard.forwarded_requests;
  shard.log_entries += other.shard.log_entries;
  shard.led_partitions += other.shard.led_partitions;
  shard.leader_elections += other.shard.leader_elections;
  shard.leader_requests += other.shard.leader_requests;
  shard.leader_entries += other.shard.leader_entries;
  shard.leader_retries += other.shard.leader_retries;
  shard.leader_reexecutions += other.shard.leader_reexecutions;
  shard.leaderless_requests += other.shard.leaderless_requests;
  shard.cross_partition_commits += other.shard.cross_partition_commits;
  shard.transaction_restarts += other.shard.transaction_restarts;
  shard.prepared_transactions += other.shard.prepared_transactions;
  shard.in_doubt_transactions += other.shard.in_doubt_transactions;
  shard.loaded_elements += other.shard.loaded_elements;
  shard.loaded_bytes += other.shard.loaded_bytes;
  shard.stored_elements += other.shard.stored_elements;
  shard.stored_bytes += other.shard.stored_bytes;
  shard.catch_ups += other.shard.catch_ups;
  shard.catch_up_bytes += other.shard.catch_up_bytes;
  shard.read_repairs += other.shard.read_repairs;
  shard.read_repairs_skipped += other.shard.read_repairs_skipped;
  shard.quorum_failures += other.shard.quorum_failures;
  shard.restamped_writes += other.shard.restamped_writes;
  shard.hedged_reads += other.shard.hedged_reads;
  shard.overload_refusals += other.shard.overload_refusals;
  shard.conflicts_hidden += other.shard.conflicts_hidden;
  shard.stale_reads += other.shard.stale_reads;
  shard.quarantined_records += other.shard.quarantined_records;
  shard.damaged_pages += other.shard.damaged_pages;
  shard.damage_repairs += other.shard.damage_repairs;
  shard.scrubbed_replicas += other.shard.scrubbed_replicas;
  shard.failed_scrubs += other.shard.failed_scrubs;
  scrub.add(other.scrub);
  shard.damaged_records_received += other.shard.damaged_records_received;
  shard.exchanges += other.shard.exchanges;
  shard.failed_exchanges += other.shard.failed_exchanges;
  shard.exchanged_keys += other.shard.exchanged_keys;
  shard.exchange_repairs += other.shard.exchange_repairs;
  shard.exchanged_bytes += other.shard.exchanged_bytes;
  shard.last_full_cycle_ms = std::max(shard.last_full_cycle_ms, other.shard.last_full_cycle_ms);
  shard.reap_rounds += other.shard.reap_rounds;
  shard.reaped_keys += other.shard.reaped_keys;
  shard.pruned_keys += other.shard.pruned_keys;
  shard.emptied_replicas += other.shard.emptied_replicas;
  shard.restored_replicas += other.shard.restored_replicas;
  shard.verified_replicas += other.shard.verified_replicas;
  shard.corrected_replicas += other.shard.corrected_replicas;
  shard.future_rounds_ignored += other.shard.future_rounds_ignored;
  shard.evicted_keys += other.shard.evicted_keys;
  shard.reap_waiting += other.shard.reap_waiting;
  shard.reap_held_up_by =
      shard.reap_held_up_by != 0 ? shard.reap_held_up_by : other.shard.reap_held_up_by;
  live_bytes += other.live_bytes;
  tree_bytes += other.tree_bytes;
  shard.hints_refused += other.shard.hints_refused;
  shard.fallback_coordinated += other.shard.fallback_coordinated;
  hint_counts.add(other.hint_counts);
  hints_pending += other.hints_pending;
  core::add_backlogs(other.site_backlogs, &site_backlogs);
  clients += other.clients;
  waiting_clients += other.waiting_clients;
  pubsub_clients += other.pubsub_clients;
  watching_clients += other.watching_clients;
  operations_in_flight += other.operations_in_flight;
  for (size_t number = 0; number < databases.size(); ++number) {
    databases[number].add(other.databases[number]);
  }
  lua_bytes += other.lua_bytes;
  input_bytes_max = std::max(input_bytes_max, other.input_bytes_max);
  output_bytes_max = std::max(output_bytes_max, other.output_bytes_max);
  expired_keys += other.expired_keys;
  tracking.clients += other.tracking.clients;
  tracking.keys += other.tracking.keys;
  tracking.items += other.tracking.items;
  tracking.prefixes += other.tracking.prefixes;
  for (size_t i = 0; i < by_siblings.size(); ++i) {
    by_siblings[i] += other.by_siblings[i];
    by_clock[i] += other.by_clock[i];
  }
  actor = actor != 0 ? actor : other.actor;
  filling_copies += other.filling_copies;
  whole_copies += other.whole_copies;
  uncounted_replicas += other.uncounted_replicas;
  failed_writes += other.failed_writes;
  pages.hits += other.pages.hits;
  pages.misses += other.pages.misses;
  pages.cached_bytes += other.pages.cached_bytes;
  pages.used_elements += other.pages.used_elements;
  pages.used_bytes += other.pages.used_bytes;
  pages.written_elements += other.pages.written_elements;
  pages.written_bytes += other.pages.written_bytes;
  pages.written += other.pages.written;
  reclaimed_collections += other.reclaimed_collections;
  engine.records += other.engine.records;
  engine.data_bytes += other.engine.data_bytes;
  engine.memory_bytes += other.engine.memory_bytes;
  engine.disk_bytes += other.engine.disk_bytes;
  for (size_t kind = 0; kind < subscriptions.size(); ++kind) {
    std::vector<uint64_t> all;
    std::ranges::set_union(subscriptions[kind], other.subscriptions[kind], std::back_inserter(all));
    subscriptions[kind] = std::move(all);
  }
}

}  // namespace kindred::metrics
