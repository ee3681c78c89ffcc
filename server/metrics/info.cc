#include <fmt/core.h>
#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cinttypes>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <iterator>
#include <numeric>
#include <system_error>

#include "protocol/resp/ascii.h"
#include "replication/membership/protocol_version.h"
#include "server/io/allocator.h"
#include "server/metrics/metrics.h"
#include "server/metrics/process_metrics.h"
#include "server/session/diagnostics/cluster_text.h"
#include "server/session/version.h"

namespace kindred::metrics {

namespace {

void line(std::string* out, std::string_view name, std::string_view value) {
  out->append(name).append(":").append(value).append("\r\n");
}
void line(std::string* out, std::string_view name, uint64_t value) {
  line(out, name, std::to_string(value));
}

std::string human_bytes(uint64_t bytes) {
  static constexpr const char* kUnits[] = {"B", "K", "M", "G", "T"};
  double value = static_cast<double>(bytes);
  size_t unit = 0;
  while (value >= 1024 && unit + 1 < std::size(kUnits)) {
    value /= 1024;
    ++unit;
  }
  char text[32];
  std::snprintf(text, sizeof text, unit == 0 ? "%.0f%s" : "%.2f%s", value, kUnits[unit]);
  return text;
}

std::string ratio(uint64_t part, uint64_t total) {
  char text[32];
  std::snprintf(text, sizeof text, "%.2f",
                static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(total, 1)));
  return text;
}

std::string kilobytes(uint64_t bytes) {
  return ratio(bytes, 1024);
}

/// Writes two INFO fields: the ratio and the difference between `outer` and `inner`.
void overhead_lines(std::string* out, const std::string& name, uint64_t outer, uint64_t inner) {
  line(out, name + "_ratio", ratio(outer, inner));
  line(out, name + "_bytes", std::to_string(static_cast<int64_t>(outer - inner)));
}

const char* service_manager_name() {
  if (::getenv("NOTIFY_SOCKET") != nullptr) {
    return "systemd";
  }
  return ::getenv("UPSTART_JOB") != nullptr ? "upstart" : "no";
}

void server_section(const NodeMetrics& metrics, std::string* out) {
  utsname system{};
  ::uname(&system);
  line(out, "redis_version", session::kRedisVersion);
  line(out, "redis_git_sha1", "00000000");
  line(out, "redis_git_dirty", uint64_t{0});
  line(out, "kindred_version", metrics.version);
  line(out, "redis_mode", metrics.cluster_enabled ? "cluster" : "standalone");
  line(out, "os", std::string(system.sysname) + " " + system.release + " " + system.machine);
  line(out, "arch_bits", uint64_t{64});
  line(out, "monotonic_clock", "POSIX clock_gettime");
  line(out, "multiplexing_api", "epoll");
  line(out, "gcc_version",
       std::to_string(__GNUC__) + "." + std::to_string(__GNUC_MINOR__) + "." +
           std::to_string(__GNUC_PATCHLEVEL__));
  line(out, "process_id", static_cast<uint64_t>(::getpid()));
  line(out, "process_supervised", service_manager_name());
  line(out, "run_id", session::hex(metrics.node_id) + session::hex(metrics.node_id) + "00000000");
  line(out, "tcp_port", metrics.port);
  line(out, "server_time_usec", metrics.unix_ms * 1000);
  line(out, "uptime_in_seconds", metrics.uptime_s);
  line(out, "uptime_in_days", metrics.uptime_s / 86400);
  line(out, "workers", uint64_t{metrics.workers});
  line(out, "io_threads_active", uint64_t{metrics.workers > 1});
  std::error_code unknown;
  line(out, "executable", std::filesystem::read_symlink("/proc/self/exe", unknown).string());
  line(out, "config_file", metrics.config_file);
}

void clients_section(const NodeMetrics& metrics, std::string* out) {
  line(out, "connected_clients", metrics.sum.clients);
  line(out, "cluster_connections", uint64_t{0});
  line(out, "maxclients", metrics.maxclients);
  line(out, "client_recent_max_input_buffer", metrics.sum.input_bytes_max);
  line(out, "client_recent_max_output_buffer", metrics.sum.output_bytes_max);
  line(out, "blocked_clients", metrics.sum.waiting_clients);
  line(out, "tracking_clients", metrics.sum.tracking.clients);
  line(out, "pubsub_clients", metrics.sum.pubsub_clients);
  line(out, "watching_clients", metrics.sum.watching_clients);
  line(out, "clients_in_timeout_table", uint64_t{0});
}

void memory_section(const NodeMetrics& metrics, std::string* out) {
  const ProcessMetrics process = process_metrics();
  const uint64_t overhead_bytes = metrics.startup_bytes + metrics.client_bytes;
  // Monitoring tools compare used_memory with maxmemory, so it must be what that limit applies to.
  const uint64_t used_bytes =
      metrics.cache.maxmemory != 0 ? metrics.sum.live_bytes : process.used_bytes;
  line(out, "used_memory", used_bytes);
  line(out, "used_memory_human", human_bytes(used_bytes));
  line(out, "used_memory_rss", process.resident_bytes);
  line(out, "used_memory_rss_human", human_bytes(process.resident_bytes));
  line(out, "used_memory_peak", process.resident_peak_bytes);
  line(out, "used_memory_peak_human", human_bytes(process.resident_peak_bytes));
  line(out, "used_memory_peak_perc",
       ratio(100 * process.resident_bytes, process.resident_peak_bytes) + "%");
  line(out, "used_memory_overhead", overhead_bytes);
  line(out, "used_memory_startup", metrics.startup_bytes);
  line(out, "used_memory_dataset", metrics.sum.engine.data_bytes);
  line(
      out, "used_memory_dataset_perc",
      ratio(100 * std::min(metrics.sum.engine.data_bytes, process.used_bytes), process.used_bytes) +
          "%");
  line(out, "allocator_allocated", process.used_bytes);
  line(out, "allocator_active", process.active_bytes);
  line(out, "allocator_resident", process.held_bytes);
  overhead_lines(out, "allocator_frag", process.active_bytes, process.used_bytes);
  line(out, "used_memory_lua", metrics.sum.lua_bytes);
  line(out, "used_memory_lua_human", human_bytes(metrics.sum.lua_bytes));
  line(out, "used_memory_vm_total", metrics.sum.lua_bytes);
  line(out, "used_memory_vm_total_human", human_bytes(metrics.sum.lua_bytes));
  line(out, "number_of_cached_scripts", metrics.scripts);
  line(out, "number_of_functions", metrics.functions);
  line(out, "number_of_libraries", metrics.libraries);
  line(out, "total_system_memory", process.machine_bytes);
  line(out, "total_system_memory_human", human_bytes(process.machine_bytes));
  line(out, "live_data_bytes", metrics.sum.live_bytes);
  line(out, "maxmemory", metrics.cache.maxmemory);
  line(out, "maxmemory_human", human_bytes(metrics.cache.maxmemory));
  line(out, "maxmemory_policy", policy_name(metrics.cache.policy));
  line(out, "maxmemory_clients", metrics.memory_plan.clients);
  line(out, "memory_budget", metrics.memory_plan.budget);
  line(out, "memory_budget_human", human_bytes(metrics.memory_plan.budget));
  for (const auto& [name, bytes] : metrics.memory_plan.parts()) {
    line(out, "memory_budget_" + std::string(name), bytes);
  }
  line(out, "mem_storage_queue", metrics.storage_queue_bytes);
  line(out, "mem_clients_slaves", uint64_t{0});
  line(out, "mem_clients_normal", metrics.client_bytes);
  overhead_lines(out, "mem_fragmentation", process.resident_bytes, process.used_bytes);
  line(out, "mem_allocator", io::allocator_name());
}

std::string_view storage_word(StorageFault storage_fault) {
  switch (storage_fault) {
    case StorageFault::kNone:
      return "ok";
    case StorageFault::kFull:
      return "full";
    case StorageFault::kReadOnly:
      return "read-only";
    case StorageFault::kFailing:
      break;
  }
  return "failing";
}

void persistence_section(const NodeMetrics& metrics, std::string* out) {
  line(out, "loading", uint64_t{metrics.loading});
  line(out, "async_loading", uint64_t{0});
  const SaveMetrics& saves = metrics.saves;
  const bool any_saved = saves.count > 0 || saves.last_failed;
  // This is always 0 because durability does not depend on snapshots.
  line(out, "rdb_changes_since_last_save", uint64_t{0});
  line(out, "rdb_bgsave_in_progress", uint64_t{saves.begun_us != 0});
  line(out, "rdb_last_save_time", saves.last_save_s);
  line(out, "rdb_last_bgsave_status", saves.last_failed ? "err" : "ok");
  line(out, "rdb_last_bgsave_time_sec", any_saved ? std::to_string(saves.last_duration_s) : "-1");
  line(out, "rdb_current_bgsave_time_sec",
       saves.begun_us != 0 ? std::to_string(metrics.save_elapsed_s) : "-1");
  line(out, "rdb_saves", saves.count);
  const BackupMetrics& backups = metrics.backups;
  line(out, "backup_in_progress", uint64_t{backups.is_running});
  line(out, "backup_last_success_time", backups.last_success_s);
  line(out, "backup_last_success_age_seconds", std::to_string(backups.last_success_age_s));
  line(out, "backup_failures", backups.failures);
  line(out, "backup_last_pause_ms", backups.last_pause_ms);
  line(out, "backup_last_added_bytes", backups.last_added_bytes);
  line(out, "aof_enabled", uint64_t{0});
  line(out, "aof_rewrite_in_progress", uint64_t{0});
  line(out, "aof_rewrite_scheduled", uint64_t{0});
  line(out, "aof_last_rewrite_time_sec", "-1");
  line(out, "aof_current_rewrite_time_sec", "-1");
  line(out, "aof_last_bgrewrite_status", "ok");
  line(out, "aof_last_write_status", "ok");
  line(out, "storage_engine", metrics.engine);
  line(out, "storage_durability", metrics.durability);
  line(out, "storage_disk_bytes", metrics.sum.engine.disk_bytes);
  line(out, "disk_free_bytes", metrics.disk_free_bytes);
  line(out, "disk_total_bytes", metrics.disk_total_bytes);
  line(out, "storage_failed_writes", metrics.sum.failed_writes);
  line(out, "page_cache_hits", metrics.sum.pages.hits);
  line(out, "page_cache_misses", metrics.sum.pages.misses);
  line(out, "page_cache_bytes", metrics.sum.pages.cached_bytes);
  line(out, "data_read_elements",
       metrics.sum.shard.loaded_elements + metrics.sum.pages.used_elements);
  line(out, "data_read_bytes", metrics.sum.shard.loaded_bytes + metrics.sum.pages.used_bytes);
  line(out, "data_written_elements",
       metrics.sum.shard.stored_elements + metrics.sum.pages.written_elements);
  line(out, "data_written_bytes", metrics.sum.shard.stored_bytes + metrics.sum.pages.written_bytes);
  line(out, "pages_written", metrics.sum.pages.written);
  line(out, "reclaimed_collections", metrics.sum.reclaimed_collections);
  line(out, "storage_status", storage_word(metrics.storage_fault));
  line(out, "storage_error", metrics.storage_error);
}

void stats_section(const NodeMetrics& metrics, std::string* out) {
  const session::SessionStats& sessions = metrics.sum.sessions;
  line(out, "total_connections_received", sessions.connections_received);
  line(out, "total_commands_processed", sessions.commands_processed);
  line(out, "instantaneous_ops_per_sec", sessions.commands_per_s);
  line(out, "total_net_input_bytes", sessions.bytes_received);
  line(out, "total_net_output_bytes", sessions.bytes_sent);
  line(out, "total_net_repl_input_bytes", metrics.links.bytes_received);
  line(out, "total_net_repl_output_bytes", metrics.links.bytes_sent);
  line(out, "instantaneous_input_kbps", kilobytes(sessions.received_bytes_per_s));
  line(out, "instantaneous_output_kbps", kilobytes(sessions.sent_bytes_per_s));
  line(out, "rejected_connections", metrics.rejected_connections);
  line(out, "expired_keys", metrics.sum.expired_keys);
  line(out, "evicted_keys", metrics.sum.shard.evicted_keys);
  line(out, "evicted_clients", sessions.evicted_clients);
  line(out, "exec_not_isolated", sessions.exec_not_isolated);
  line(out, "whole_store_not_isolated", sessions.whole_store_not_isolated);
  line(out, "keyspace_hits", sessions.keyspace_hits);
  line(out, "keyspace_misses", sessions.keyspace_misses);
  line(out, "pubsub_channels", metrics.sum.subscription_count(session::SubscriptionKind::kChannel));
  line(out, "pubsub_patterns", metrics.sum.subscription_count(session::SubscriptionKind::kPattern));
  line(out, "pubsubshard_channels",
       metrics.sum.subscription_count(session::SubscriptionKind::kShardChannel));
  line(out, "tracking_total_keys", metrics.sum.tracking.keys);
  line(out, "tracking_total_items", metrics.sum.tracking.items);
  line(out, "tracking_total_prefixes", metrics.sum.tracking.prefixes);
  line(out, "total_error_replies", sessions.error_replies);
  line(out, "acl_access_denied_auth", sessions.denied_logins);
  line(out, "acl_access_denied_cmd", sessions.denied_commands);
  line(out, "acl_access_denied_key", sessions.denied_keys);
  line(out, "acl_access_denied_channel", sessions.denied_channels);
  line(out, "total_reads_processed", sessions.reads);
  line(out, "total_writes_processed", sessions.writes);
  line(out, "peer_input_bytes", metrics.links.bytes_received);
  line(out, "peer_output_bytes", metrics.links.bytes_sent);
  line(out, "peer_frames_received", metrics.links.frames_received);
  line(out, "peer_frames_sent", metrics.links.frames_sent);
  line(out, "replica_writes_shed", metrics.shed_writes);
  line(out, "peer_frames_dropped", metrics.links.frames_dropped);
  line(out, "operations_in_flight", metrics.sum.operations_in_flight);
}

void replication_section(const NodeMetrics& metrics, std::string* out) {
  const core::ShardMetrics& shard = metrics.sum.shard;
  line(out, "role", "master");
  line(out, "connected_slaves", uint64_t{0});
  line(out, "master_failover_state", "no-failover");
  line(out, "master_repl_offset", uint64_t{0});
  line(out, "coordinated_reads", shard.coordinated_reads);
  line(out, "coordinated_writes", shard.coordinated_writes);
  line(out, "passed_on_requests", shard.forwarded_requests);
  line(out, "log_entries", shard.log_entries);
  line(out, "led_partitions", shard.led_partitions);
  line(out, "leader_elections", shard.leader_elections);
  line(out, "leader_requests", shard.leader_requests);
  line(out, "leader_entries", shard.leader_entries);
  line(out, "leader_retries", shard.leader_retries);
  line(out, "leader_reexecutions", shard.leader_reexecutions);
  line(out, "leaderless_requests", shard.leaderless_requests);
  line(out, "cross_partition_commits", shard.cross_partition_commits);
  line(out, "transaction_restarts", shard.transaction_restarts);
  line(out, "prepared_transactions", shard.prepared_transactions);
  line(out, "in_doubt_transactions", shard.in_doubt_transactions);
  line(out, "catch_ups", shard.catch_ups);
  line(out, "catch_up_bytes", shard.catch_up_bytes);
  line(out, "read_repairs", shard.read_repairs);
  line(out, "read_repairs_left", shard.read_repairs_skipped);
  line(out, "quorum_failures", shard.quorum_failures);
  line(out, "hedged_reads", shard.hedged_reads);
  line(out, "overload_refusals", shard.overload_refusals);
  line(out, "hints_stored", metrics.sum.hint_counts.stored);
  line(out, "hints_delivered", metrics.sum.hint_counts.delivered);
  line(out, "hints_superseded", metrics.sum.hint_counts.superseded);
  line(out, "hints_expired", metrics.sum.hint_counts.expired);
  line(out, "hints_pending", metrics.sum.hints_pending);
  line(out, "hints_refused", shard.hints_refused);
  line(out, "fallback_coordinated", shard.fallback_coordinated);
  line(out, "restamped_writes", shard.restamped_writes);
  line(out, "whole_copies", metrics.sum.whole_copies);
  line(out, "copies_counting", metrics.sum.uncounted_replicas);
  line(out, "filling_copies", metrics.sum.filling_copies);
}

void cpu_section(const NodeMetrics&, std::string* out) {
  const auto seconds = [](uint64_t us) {
    char text[32];
    std::snprintf(text, sizeof text, "%" PRIu64 ".%06" PRIu64, us / 1'000'000, us % 1'000'000);
    return std::string(text);
  };
  const ProcessMetrics process = process_metrics();
  line(out, "used_cpu_sys", seconds(process.system_cpu_us));
  line(out, "used_cpu_user", seconds(process.user_cpu_us));
  line(out, "used_cpu_sys_main_thread", seconds(process.thread_system_cpu_us));
  line(out, "used_cpu_user_main_thread", seconds(process.thread_user_cpu_us));
}

void command_line(const commands::CommandSpec& spec, const session::SessionStats& stats,
                  std::string* out) {
  const session::SessionStats::Command& command = stats.commands[static_cast<size_t>(spec.id)];
  if (command.calls == 0 && command.rejected == 0) {
    return;
  }
  const uint64_t usec = command.nanoseconds / 1000;
  char text[192];
  std::snprintf(text, sizeof text,
                "calls=%" PRIu64 ",usec=%" PRIu64 ",usec_per_call=%.2f,rejected_calls=%" PRIu64
                ",failed_calls=%" PRIu64,
                command.calls, usec,
                command.calls == 0 ? 0.0
                                   : static_cast<double>(command.nanoseconds) / 1000 /
                                         static_cast<double>(command.calls),
                command.rejected, command.failed);
  line(out, "cmdstat_" + std::string(spec.name), text);
}

void latency_line(const commands::CommandSpec& spec, const session::SessionStats& stats,
                  std::string* out) {
  const session::LatencyHistogram& latency = stats.commands[static_cast<size_t>(spec.id)].latency;
  if (latency.count() == 0) {
    return;
  }
  char text[96];
  std::snprintf(text, sizeof text, "p50=%" PRIu64 ".000,p99=%" PRIu64 ".000,p99.9=%" PRIu64 ".000",
                latency.bound_of(500), latency.bound_of(990), latency.bound_of(999));
  line(out, "latency_percentiles_usec_" + std::string(spec.name), text);
}

template <auto WriteLine>
void per_command_section(const NodeMetrics& metrics, std::string* out) {
  for_each_command([&](const auto& spec) { WriteLine(spec, metrics.sum.sessions, out); });
}

void errorstats_section(const NodeMetrics& metrics, std::string* out) {
  for (const session::SessionStats::Error& error : metrics.sum.sessions.errors) {
    line(out, "errorstat_" + error.prefix, "count=" + std::to_string(error.count));
  }
}

void cluster_section(const NodeMetrics& metrics, std::string* out) {
  line(out, "cluster_enabled", uint64_t{metrics.cluster_enabled});
}

void keyspace_section(const NodeMetrics& metrics, std::string* out) {
  if (metrics.sum.uncounted_replicas != 0) {
    return;  // The counts would be too low.
  }
  for (size_t number = 0; number < kDatabases; ++number) {
    if (const KeyMetrics& own = metrics.sum.databases[number]; own.keys > 0) {
      line(out, "db" + std::to_string(number),
           "keys=" + std::to_string(own.keys) + ",expires=" + std::to_string(own.expiring) +
               ",avg_ttl=" +
               std::to_string(own.expiring == 0 ? 0 : own.time_left_ms / own.expiring));
    }
  }
}

void kindred_section(const NodeMetrics& metrics, std::string* out) {
  line(out, "kindred_version", metrics.version);
  line(out, "node_name", metrics.node_name);
  line(out, "node_id", session::hex(metrics.node_id));
  line(out, "actor", session::hex(metrics.sum.actor));
  line(out, "cluster_id", session::hex(metrics.cluster_id));
  line(out, "protocol_version", metrics.protocol_version);
  line(out, "protocol_version_min", uint64_t{membership::kSupportedProtocols.oldest});
  line(out, "protocol_version_max", uint64_t{membership::kSupportedProtocols.newest});
  line(out, "ring_epoch", metrics.ring_epoch);
  line(out, "ring_hash", session::hex(metrics.ring_hash));
  line(out, "members_up", metrics.members_up);
  line(out, "members_down", metrics.members_down);
  line(out, "partitions_unavailable", metrics.partitions_unavailable);
  line(out, "ready", metrics.why_not_ready.empty() ? "1" : "0");
  line(out, "not_ready_reason", metrics.why_not_ready.substr(0, metrics.why_not_ready.find(':')));
  line(out, "clock_offset_ms", std::to_string(metrics.clock_offset_ms));
  line(out, "clock_error_ms", std::to_string(metrics.clock_error_ms));
  line(out, "gossip_messages_sent", metrics.gossip.all_sent().messages);
  line(out, "gossip_messages_received", metrics.gossip.all_received().messages);
  line(out, "gossip_bytes_sent", metrics.gossip.all_sent().bytes);
  line(out, "gossip_bytes_received", metrics.gossip.all_received().bytes);
  line(out, "gossip_messages_sent_per_sec", metrics.gossip.sent_per_second().messages);
  line(out, "gossip_bytes_sent_per_sec", metrics.gossip.sent_per_second().bytes);
  line(out, "gossip_suspicions", metrics.swim.suspicions);
  line(out, "gossip_refutations", metrics.swim.refutations);
  line(out, "gossip_rejected", metrics.swim.rejected);
}

void datacenters_section(const NodeMetrics& metrics, std::string* out) {
  line(out, "datacenter", metrics.sites.empty() ? "" : metrics.sites.front().name);
  line(out, "datacenters", metrics.sites.size());
  for (size_t i = 0; i < metrics.sites.size(); ++i) {
    const report::SiteStatus& site = metrics.sites[i];
    line(
        out, "datacenter" + std::to_string(i),
        fmt::format("name={},local={:d},nodes={},nodes_up={},round_trip_ms={},lag_ms={},"
                    "backlog_writes={},backlog_bytes={},repair_pending={},bytes_sent={},"
                    "bytes_received={}",
                    site.name, site.is_local, site.nodes, site.nodes_up,
                    ratio(site.round_trip_us, 1000), site.lag_ms, site.backlog_writes,
                    site.backlog_bytes, site.repair_pending, site.bytes_sent, site.bytes_received));
  }
}

std::string histogram_text(const core::LiveCount::SiblingHistogram& histogram) {
  std::string text;
  for (size_t i = 0; i < std::size(kSizeBucketNames); ++i) {
    text += (i == 0 ? "" : ",") + std::string(kSizeBucketNames[i]) + "=" +
            std::to_string(histogram[i + 1]);
  }
  return text;
}

void versions_section(const NodeMetrics& metrics, std::string* out) {
  const core::LiveCount::SiblingHistogram& keys = metrics.sum.by_siblings;
  line(out, "keys_with_siblings", std::accumulate(keys.begin() + 2, keys.end(), uint64_t{0}));
  line(out, "siblings_histogram", histogram_text(keys));
  line(out, "clock_sizes_histogram", histogram_text(metrics.sum.by_clock));
  line(out, "conflicts_hidden", metrics.sum.shard.conflicts_hidden);
  line(out, "stale_reads", metrics.sum.shard.stale_reads);
  line(out, "tombstones", keys[0]);
  const core::ShardMetrics& shard_counts = metrics.sum.shard;
  line(out, "reap_rounds", shard_counts.reap_rounds);
  line(out, "reaped_keys", shard_counts.reaped_keys);
  line(out, "pruned_keys", shard_counts.pruned_keys);
  line(out, "reap_waiting_partitions", shard_counts.reap_waiting);
  line(out, "reap_held_up_by", metrics.reap_held_up_by);
  line(out, "emptied_copies", shard_counts.emptied_replicas);
  line(out, "reap_rounds_disbelieved", shard_counts.future_rounds_ignored);
}

void anti_entropy_section(const NodeMetrics& metrics, std::string* out) {
  const core::ShardMetrics& shard = metrics.sum.shard;
  line(out, "exchanges", shard.exchanges);
  line(out, "exchanges_failed", shard.failed_exchanges);
  line(out, "keys_compared", shard.exchanged_keys);
  line(out, "keys_repaired", shard.exchange_repairs);
  line(out, "bytes", shard.exchanged_bytes);
  line(out, "last_full_cycle_ms", shard.last_full_cycle_ms);
  line(out, "tree_bytes", metrics.sum.tree_bytes);
  line(out, "copies_restored", shard.restored_replicas);
  line(out, "copies_checked", shard.verified_replicas);
  line(out, "copies_mended", shard.corrected_replicas);
}

void background_section(const NodeMetrics& metrics, std::string* out) {
  const entropy::BudgetMetrics& budget = metrics.sum.background;
  line(out, "background_rate", budget.bytes_per_s);
  line(out, "background_rate_max", budget.bytes_per_s_max);
  line(out, "background_p99_us", budget.p99_us);
  line(out, "background_p99_target_us", budget.target_us);
  line(out, "background_slowdowns", budget.slowdowns);
  line(out, "background_speedups", budget.speedups);
  for (size_t work = 0; work < entropy::kBackgroundWorks; ++work) {
    line(out, "background_bytes_" + std::string(kBackgroundWorkNames[work]),
         budget.spent_bytes[work]);
  }
}

void integrity_section(const NodeMetrics& metrics, std::string* out) {
  line(out, "checksum_failures_disk",
       metrics.inventory_damaged + metrics.sum.shard.quarantined_records +
           metrics.sum.shard.damaged_pages);
  line(out, "checksum_failures_wire",
       metrics.links.checksum_failures + metrics.sum.shard.damaged_records_received);
  line(out, "unproven_links", metrics.links.unproven_links);
  line(out, "rejected_frames", metrics.links.rejected_frames + metrics.membership_rejected);
  line(out, "rejected_contexts", metrics.sum.sessions.rejected_contexts);
  line(out, "quarantined_records", metrics.sum.shard.quarantined_records);
  line(out, "damaged_pages", metrics.sum.shard.damaged_pages);
  line(out, "damage_repairs", metrics.sum.shard.damage_repairs);
  line(out, "damaged_keys", metrics.sum.scrub.damaged_keys);
  line(out, "lost_keys", metrics.sum.scrub.lost_keys);
  line(out, "scrubs", metrics.sum.shard.scrubbed_replicas);
  line(out, "scrubs_failed", metrics.sum.shard.failed_scrubs);
  line(out, "scrubbed_percent", metrics.sum.scrub.percent());
}

struct Section {
  std::string_view title;
  bool by_default;
  void (*write)(const NodeMetrics&, std::string*);
};

constexpr Section kSections[] = {
    {"Server", true, server_section},
    {"Clients", true, clients_section},
    {"Memory", true, memory_section},
    {"Persistence", true, persistence_section},
    {"Stats", true, stats_section},
    {"Replication", true, replication_section},
    {"CPU", true, cpu_section},
    {"Modules", true, [](const NodeMetrics&, std::string*) {}},
    {"Commandstats", false, per_command_section<command_line>},
    {"Errorstats", true, errorstats_section},
    {"Latencystats", false, per_command_section<latency_line>},
    {"Cluster", true, cluster_section},
    {"Keyspace", true, keyspace_section},
    {"Kindred", true, kindred_section},
    {"Datacenters", true, datacenters_section},
    {"Versions", true, versions_section},
    {"AntiEntropy", true, anti_entropy_section},
    {"Background", true, background_section},
    {"Integrity", true, integrity_section},
};

bool is_wanted(const Section& section, const std::vector<std::string>& names) {
  if (names.empty()) {
    return section.by_default;
  }
  return std::any_of(names.begin(), names.end(), [&](const std::string& name) {
    const std::string word = resp::lower_case(name);
    return word == "all" || word == "everything" || word == resp::lower_case(section.title) ||
           (word == "default" && section.by_default);
  });
}

}  // namespace

std::string info_text(const NodeMetrics& metrics, const std::vector<std::string>& sections) {
  std::string out;
  for (const Section& section : kSections) {
    if (is_wanted(section, sections)) {
      if (!out.empty()) {
        out += "\r\n";
      }
      out.append("# ").append(section.title).append("\r\n");
      section.write(metrics, &out);
    }
  }
  return out;
}

}  // namespace kindred::metrics
