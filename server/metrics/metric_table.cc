// Declares every value of INFO and /metrics, in the order of INFO. See Writer for the kinds of
// rows.

#include <sys/utsname.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <format>
#include <iterator>
#include <numeric>
#include <string>
#include <system_error>
#include <unordered_set>
#include <utility>
#include <vector>

#include "protocol/command/command_table.h"
#include "replication/membership/protocol_version.h"
#include "server/config/resources.h"
#include "server/io/allocator.h"
#include "server/io/loop.h"
#include "server/metrics/writer.h"
#include "server/session/settings.h"

namespace kindred::metrics {

namespace {

using core::HintCounts;
using core::ShardMetrics;
using entropy::BudgetMetrics;
using kindred::pages::PageMetrics;
using plugins::EngineStats;
using session::SessionStats;
using TrackingMetrics = session::Tracking::Metrics;

/// The names used in INFO and metric labels, indexed by BackgroundWork.
constexpr std::string_view kBackgroundWorkNames[entropy::kBackgroundWorks] = {
    "transfers",     "hints",  "anti_entropy", "read_repair",
    "tree_rebuilds", "sweeps", "reaping",      "scrubs"};

/// The names of the buckets of a LiveCount::SiblingHistogram, starting with bucket 1.
constexpr std::string_view kSizeBucketNames[] = {"1", "2", "3-4", "5-8", "9-16", "17+"};

std::string human_bytes(uint64_t bytes) {
  static constexpr const char* kUnits[] = {"B", "K", "M", "G", "T"};
  double value = static_cast<double>(bytes);
  size_t unit = 0;
  while (value >= 1024 && unit + 1 < std::size(kUnits)) {
    value /= 1024;
    ++unit;
  }
  return std::format("{:.{}f}{}", value, unit == 0 ? 0 : 2, kUnits[unit]);
}

std::string ratio(uint64_t part, uint64_t total) {
  return std::format("{:.2f}",
                     static_cast<double>(part) / static_cast<double>(std::max<uint64_t>(total, 1)));
}

/// Writes two INFO fields: the ratio and the difference between `outer` and `inner`.
void overhead_lines(Writer& out, const std::string& name, uint64_t outer, uint64_t inner) {
  out.field(name + "_ratio", ratio(outer, inner));
  out.field(name + "_bytes", static_cast<int64_t>(outer - inner));
}

const char* service_manager_name() {
  if (::getenv("NOTIFY_SOCKET") != nullptr) {
    return "systemd";
  }
  return ::getenv("UPSTART_JOB") != nullptr ? "upstart" : "no";
}

void server_section(const NodeMetrics& node, Writer& out) {
  utsname system{};
  ::uname(&system);
  out.field("redis_version", session::kRedisVersion);
  out.field("redis_git_sha1", "00000000");
  out.field("redis_git_dirty", 0);
  out.field("kindred_version", node.version);
  out.field("redis_mode", node.config->cluster_enabled ? "cluster" : "standalone");
  out.field("os", std::string(system.sysname) + " " + system.release + " " + system.machine);
  out.field("arch_bits", 64);
  out.field("monotonic_clock", "POSIX clock_gettime");
  out.field("multiplexing_api", "epoll");
  out.field("gcc_version", std::format("{}.{}.{}", __GNUC__, __GNUC_MINOR__, __GNUC_PATCHLEVEL__));
  out.field("process_id", ::getpid());
  out.field("process_supervised", service_manager_name());
  out.field("run_id",
            membership::id_text(node.node_id) + membership::id_text(node.node_id) + "00000000");
  out.field("tcp_port", node.config->client_port());
  out.field("server_time_usec", io::Loop::unix_ms() * 1000);
  out.gauge("uptime_in_seconds", node.uptime_s, "Time since the node started.",
            "kindred_uptime_seconds");
  out.field("uptime_in_days", node.uptime_s / 86400);
  out.field("workers", node.workers.size());
  out.field("io_threads_active", node.workers.size() > 1);
  std::error_code unknown;
  out.field("executable", std::filesystem::read_symlink("/proc/self/exe", unknown).string());
  out.field("config_file", node.config->config_file);
  out.gauge("tls_certificate_expiry_time", node.tls.expires_s,
            "Unix time at which the node's certificate or its chain expires, or 0 without TLS.",
            "kindred_tls_certificate_expiry_timestamp_seconds");
  out.gauge("tls_certificate_lifetime_seconds", node.tls.lifetime_s,
            "Whole period of validity of the certificate that expires first, or 0 without TLS.");
  out.gauge("tls_files_unusable", node.tls.file_problem.empty() ? 0 : 1,
            "1 if the TLS files have changed and cannot be used, and otherwise 0.");
}

void clients_section(const NodeMetrics& node, Writer& out) {
  out.gauge("connected_clients", &WorkerMetrics::clients, "Open client connections.",
            "kindred_clients_connected");
  out.field("cluster_connections", 0);
  out.gauge("maxclients", node.config->maxclients, "Maximum number of client connections.",
            "kindred_clients_max");
  out.field("client_recent_max_input_buffer", node.highest(&WorkerMetrics::input_bytes_max));
  out.field("client_recent_max_output_buffer", node.highest(&WorkerMetrics::output_bytes_max));
  out.field("blocked_clients", &WorkerMetrics::waiting_clients);
  out.gauge("tracking_clients", &TrackingMetrics::clients, "Clients with CLIENT TRACKING enabled.");
  out.gauge("pubsub_clients", &WorkerMetrics::pubsub_clients, "Clients that have subscriptions.");
  out.gauge("watching_clients", &WorkerMetrics::watching_clients,
            "Clients that are watching keys.");
  out.field("clients_in_timeout_table", 0);
}

void memory_section(const NodeMetrics& node, Writer& out) {
  const ProcessMetrics process = process_metrics();
  const CacheSettings cache = node.config->cache;
  const config::MemoryPlan plan = config::memory_plan(*node.config);
  const uint64_t data_bytes = node.sum(&WorkerMetrics::stored_bytes);
  const uint64_t lua_bytes = node.sum(&WorkerMetrics::lua_bytes);
  const uint64_t overhead_bytes = node.startup_bytes + node.client_bytes;
  // Monitoring tools compare used_memory with maxmemory, so it must be what that limit applies to.
  const uint64_t used_bytes =
      cache.maxmemory != 0 ? node.sum(&WorkerMetrics::live_bytes) : process.used_bytes;
  out.field("used_memory", used_bytes);
  out.metric("kindred_memory_used_bytes", process.used_bytes,
             "Memory in use, as reported by the allocator.");
  out.field("used_memory_human", human_bytes(used_bytes));
  out.gauge("used_memory_rss", process.resident_bytes, "Resident set size of the process.",
            "kindred_memory_resident_bytes");
  out.field("used_memory_rss_human", human_bytes(process.resident_bytes));
  out.gauge("used_memory_peak", process.resident_peak_bytes,
            "Peak resident set size of the process.", "kindred_memory_resident_peak_bytes");
  out.field("used_memory_peak_human", human_bytes(process.resident_peak_bytes));
  out.field("used_memory_peak_perc",
            ratio(100 * process.resident_bytes, process.resident_peak_bytes) + "%");
  out.field("used_memory_overhead", overhead_bytes);
  out.field("used_memory_startup", node.startup_bytes);
  out.gauge("used_memory_dataset", data_bytes,
            "Estimated size of the stored keys and values, before compression.",
            "kindred_data_bytes");
  out.field("used_memory_dataset_perc",
            ratio(100 * std::min(data_bytes, process.used_bytes), process.used_bytes) + "%");
  out.field("allocator_allocated", process.used_bytes);
  out.field("allocator_active", process.active_bytes);
  out.field("allocator_resident", process.held_bytes);
  overhead_lines(out, "allocator_frag", process.active_bytes, process.used_bytes);
  out.gauge("used_memory_lua", lua_bytes, "Memory used by Lua scripts and functions.",
            "kindred_lua_bytes");
  out.field("used_memory_lua_human", human_bytes(lua_bytes));
  out.field("used_memory_vm_total", lua_bytes);
  out.field("used_memory_vm_total_human", human_bytes(lua_bytes));
  out.gauge("number_of_cached_scripts", node.scripts, "Lua scripts cached on this node.",
            "kindred_scripts");
  out.gauge("number_of_functions", node.functions, "Loaded Lua functions.", "kindred_functions");
  out.gauge("number_of_libraries", node.libraries, "Loaded function libraries.",
            "kindred_function_libraries");
  out.gauge("total_system_memory", process.machine_bytes, "Total RAM of the machine.",
            "kindred_machine_memory_bytes");
  out.field("total_system_memory_human", human_bytes(process.machine_bytes));
  out.gauge("live_data_bytes", &WorkerMetrics::live_bytes,
            "Size of the live keys on this node, which maxmemory limits.");
  out.gauge("maxmemory", cache.maxmemory, "Limit on the live data of this node, or 0 for none.",
            "kindred_maxmemory_bytes");
  out.field("maxmemory_human", human_bytes(cache.maxmemory));
  out.field("maxmemory_policy", policy_name(cache.policy));
  out.gauge("maxmemory_clients", plan.clients,
            "Memory limit for all client buffers, or 0 for no limit.",
            "kindred_client_buffers_max_bytes");
  out.gauge("memory_budget", plan.budget, "Memory from which caches and buffers are sized.",
            "kindred_memory_budget_bytes");
  out.field("memory_budget_human", human_bytes(plan.budget));
  for (const auto& [name, bytes] : plan.parts()) {
    out.field("memory_budget_" + std::string(name), bytes);
  }
  out.gauge("mem_storage_queue", node.storage_queue_bytes,
            "Size of the writes that wait for the storage engine.", "kindred_storage_queue_bytes");
  out.field("mem_clients_slaves", 0);
  out.gauge("mem_clients_normal", node.client_bytes, "Memory used by all client buffers.",
            "kindred_client_buffers_bytes");
  overhead_lines(out, "mem_fragmentation", process.resident_bytes, process.used_bytes);
  out.field("mem_allocator", io::allocator_name());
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

void persistence_section(const NodeMetrics& node, Writer& out) {
  out.gauge("loading", node.loading,
            "1 while the node is starting and cannot serve keys, otherwise 0.");
  out.field("async_loading", 0);
  const SaveMetrics& saves = node.saves;
  const bool any_saved = saves.count > 0 || saves.last_failed;
  // This is always 0 because durability does not depend on snapshots.
  out.field("rdb_changes_since_last_save", 0);
  out.gauge("rdb_bgsave_in_progress", saves.begun_us != 0,
            "1 while SAVE or BGSAVE is running, otherwise 0.", "kindred_save_in_progress");
  out.gauge("rdb_last_save_time", saves.last_save_s,
            "Unix time of the last checkpoint, or of startup if there was none.",
            "kindred_last_save_timestamp_seconds");
  out.field("rdb_last_bgsave_status", saves.last_failed ? "err" : "ok");
  out.field("rdb_last_bgsave_time_sec", any_saved ? std::to_string(saves.last_duration_s) : "-1");
  out.field("rdb_current_bgsave_time_sec",
            saves.begun_us != 0 ? std::to_string(node.save_elapsed_s) : "-1");
  out.counter("rdb_saves", saves.count, "Successful SAVE and BGSAVE checkpoints.",
              "kindred_saves_total");
  const BackupMetrics& backups = node.backups;
  out.gauge("backup_in_progress", backups.is_running, "1 while this node takes part in a backup.");
  out.field("backup_last_success_time", backups.last_success_s);
  out.gauge("backup_last_success_age_seconds", backups.last_success_age_s,
            "Time since the cluster's last successful backup began, or -1 if there was none.");
  out.counter("backup_failures", backups.failures, "Failed backups that this node began.");
  out.gauge("backup_last_pause_ms", backups.last_pause_ms,
            "How long the last backup delayed transactions.", "kindred_backup_last_pause_seconds");
  out.gauge("backup_last_added_bytes", backups.last_added_bytes,
            "Size of the files that this node added in the last backup.");
  out.field("aof_enabled", 0);
  out.field("aof_rewrite_in_progress", 0);
  out.field("aof_rewrite_scheduled", 0);
  out.field("aof_last_rewrite_time_sec", "-1");
  out.field("aof_current_rewrite_time_sec", "-1");
  out.field("aof_last_bgrewrite_status", "ok");
  out.field("aof_last_write_status", "ok");
  out.field("storage_engine", node.config->storage_engine);
  out.field("storage_durability", node.durability);
  out.gauge("storage_disk_bytes", &EngineStats::disk_bytes,
            "Disk space used by the storage engine.");
  out.gauge("disk_free_bytes", node.disk_free_bytes,
            "Available space on the file system of the data directory.");
  out.gauge("disk_reserve_bytes", node.disk_reserve_bytes,
            "Free space below which the disk counts as full.");
  out.gauge("disk_total_bytes", node.disk_total_bytes,
            "Size of the file system of the data directory, or 0 if it is unknown.");
  out.counter("storage_failed_writes", &WorkerMetrics::failed_writes,
              "Writes that the storage engine refused.");
  out.counter("page_cache_hits", &PageMetrics::hits,
              "Pages of large keys that were found in memory.");
  out.counter("page_cache_misses", &PageMetrics::misses,
              "Pages of large keys that were read from the storage engine.");
  out.gauge("page_cache_bytes", &PageMetrics::cached_bytes, "Memory used by cached pages.");
  out.counter("data_read_elements",
              node.sum(&ShardMetrics::loaded_elements) + node.sum(&PageMetrics::used_elements),
              "Elements in the records and pages that were read, from memory or from disk.");
  out.counter("data_read_bytes",
              node.sum(&ShardMetrics::loaded_bytes) + node.sum(&PageMetrics::used_bytes),
              "Size of the elements in the records and pages that were read.");
  out.counter("data_written_elements",
              node.sum(&ShardMetrics::stored_elements) + node.sum(&PageMetrics::written_elements),
              "Elements in the records and pages that were written.");
  out.counter("data_written_bytes",
              node.sum(&ShardMetrics::stored_bytes) + node.sum(&PageMetrics::written_bytes),
              "Size of the elements in the records and pages that were written.");
  out.counter("pages_written", &PageMetrics::written, "Pages of large keys that were written.");
  out.counter("reclaimed_collections", &WorkerMetrics::reclaimed_collections,
              "Deleted or rewritten large keys whose pages have been erased.");
  out.field("storage_status", storage_word(node.storage_fault));
  out.metric("kindred_storage_in_trouble", node.storage_fault != StorageFault::kNone,
             "1 while the disk is full or the storage engine is rejecting writes, otherwise 0.");
  out.field("storage_error", node.storage_error);
}

/// Counts a channel or pattern once, even if several workers have subscribers to it.
size_t subscription_count(const NodeMetrics& node, session::SubscriptionKind kind) {
  std::unordered_set<uint64_t> all;
  for (const WorkerMetrics& worker : node.workers) {
    const std::vector<uint64_t>& own = worker.subscriptions[static_cast<size_t>(kind)];
    all.insert(own.begin(), own.end());
  }
  return all.size();
}

void stats_section(const NodeMetrics& node, Writer& out) {
  out.counter("total_connections_received", &SessionStats::connections_received,
              "Client connections accepted.", "kindred_connections_total");
  out.counter("total_commands_processed", &SessionStats::commands_processed, "Commands processed.",
              "kindred_commands_processed_total");
  out.field("instantaneous_ops_per_sec", &SessionStats::commands_per_s);
  out.counter("total_net_input_bytes", &SessionStats::bytes_received,
              "Bytes received from clients.", "kindred_client_received_bytes_total");
  out.counter("total_net_output_bytes", &SessionStats::bytes_sent, "Bytes sent to clients.",
              "kindred_client_sent_bytes_total");
  out.field("total_net_repl_input_bytes", node.links.bytes_received);
  out.field("total_net_repl_output_bytes", node.links.bytes_sent);
  out.field("instantaneous_input_kbps", ratio(node.sum(&SessionStats::received_bytes_per_s), 1024));
  out.field("instantaneous_output_kbps", ratio(node.sum(&SessionStats::sent_bytes_per_s), 1024));
  out.counter("rejected_connections", node.rejected_connections, "Client connections refused.",
              "kindred_connections_rejected_total");
  out.counter("expired_keys", &WorkerMetrics::expired_keys, "Keys that have expired on this node.");
  out.counter("evicted_keys", &ShardMetrics::evicted_keys,
              "Keys evicted from this node to enforce maxmemory.");
  out.counter("evicted_clients", &SessionStats::evicted_clients,
              "Clients disconnected to enforce maxmemory-clients.",
              "kindred_clients_evicted_total");
  out.counter("exec_not_isolated", &SessionStats::exec_not_isolated,
              "Transactions that ran without isolation because no majority was reachable.");
  out.counter("whole_store_not_isolated", &SessionStats::whole_store_not_isolated,
              "Scripts and transactions that used a non-isolated store-wide command such as KEYS.");
  out.counter("keyspace_hits", &SessionStats::keyspace_hits,
              "Successful key lookups by read commands.");
  out.counter("keyspace_misses", &SessionStats::keyspace_misses,
              "Lookups of missing keys by read commands.");
  out.gauge("pubsub_channels", subscription_count(node, session::SubscriptionKind::kChannel),
            "Pub/Sub channels with subscribers on this node.");
  out.gauge("pubsub_patterns", subscription_count(node, session::SubscriptionKind::kPattern),
            "Pub/Sub patterns with subscribers on this node.");
  out.gauge("pubsubshard_channels",
            subscription_count(node, session::SubscriptionKind::kShardChannel),
            "Shard channels with subscribers on this node.", "kindred_pubsub_shard_channels");
  out.gauge("tracking_total_keys", &TrackingMetrics::keys, "Keys tracked for client-side caching.",
            "kindred_tracking_keys");
  out.gauge("tracking_total_items", &TrackingMetrics::items,
            "Pairs of key and client tracked for client-side caching.", "kindred_tracking_items");
  out.gauge("tracking_total_prefixes", &TrackingMetrics::prefixes,
            "Key prefixes tracked in broadcast mode.", "kindred_tracking_prefixes");
  out.counter("total_error_replies", &SessionStats::error_replies, "Error replies sent to clients.",
              "kindred_error_replies_total");
  out.counter("acl_access_denied_auth", &SessionStats::denied_logins, "Failed logins.",
              "kindred_denied_logins_total");
  out.counter("acl_access_denied_cmd", &SessionStats::denied_commands,
              "Requests denied by ACL rules for commands.", "kindred_denied_commands_total");
  out.counter("acl_access_denied_key", &SessionStats::denied_keys,
              "Requests denied by ACL rules for keys.", "kindred_denied_keys_total");
  out.counter("acl_access_denied_channel", &SessionStats::denied_channels,
              "Requests denied by ACL rules for channels.", "kindred_denied_channels_total");
  out.field("total_reads_processed", &SessionStats::reads);
  out.field("total_writes_processed", &SessionStats::writes);
  out.counter("peer_input_bytes", node.links.bytes_received, "Bytes received from other nodes.",
              "kindred_peer_received_bytes_total");
  out.counter("peer_output_bytes", node.links.bytes_sent, "Bytes sent to other nodes.",
              "kindred_peer_sent_bytes_total");
  out.counter("peer_frames_received", node.links.frames_received,
              "Frames received from other nodes.");
  out.counter("peer_frames_sent", node.links.frames_sent, "Frames sent to other nodes.");
  out.counter("replica_writes_shed", node.shed_writes,
              "Writes from other nodes that were postponed because the storage queue was full.");
  out.counter("peer_frames_dropped", node.links.frames_dropped,
              "Outgoing frames dropped because a link was down or its queue was full.");
  out.gauge("operations_in_flight", &WorkerMetrics::operations_in_flight,
            "Key operations in progress.");
}

void replication_section(const NodeMetrics&, Writer& out) {
  out.field("role", "master");
  out.field("connected_slaves", 0);
  out.field("master_failover_state", "no-failover");
  out.field("master_repl_offset", 0);
  out.counter("coordinated_reads", &ShardMetrics::coordinated_reads,
              "Reads that this node coordinated.");
  out.counter("coordinated_writes", &ShardMetrics::coordinated_writes,
              "Writes that this node coordinated.");
  out.counter("passed_on_requests", &ShardMetrics::forwarded_requests,
              "Requests forwarded to a replica of their key.");
  out.gauge("log_entries", &ShardMetrics::log_entries,
            "Entries of the replicated logs that wait for a checkpoint.");
  out.gauge("led_partitions", &ShardMetrics::led_partitions, "Partitions that this node leads.");
  out.counter("leader_elections", &ShardMetrics::leader_elections,
              "Leader elections that this node won.");
  out.counter("leader_requests", &ShardMetrics::leader_requests,
              "Requests that this node executed as a leader.");
  out.counter("leader_entries", &ShardMetrics::leader_entries,
              "Log entries that this node committed as a leader.");
  out.counter("leader_retries", &ShardMetrics::leader_retries,
              "Requests that were sent again after a leader change or a lost message.");
  out.counter(
      "leader_reexecutions", &ShardMetrics::leader_reexecutions,
      "Requests that were started again because a leader change may have interrupted them.");
  out.counter("leaderless_requests", &ShardMetrics::leaderless_requests,
              "Requests that proceeded without a leader.");
  out.counter("cross_partition_commits", &ShardMetrics::cross_partition_commits,
              "Cross-partition transactions that this node coordinated and committed.");
  out.counter("transaction_restarts", &ShardMetrics::transaction_restarts,
              "Transactions restarted after a lock conflict or a leader change.");
  out.gauge("prepared_transactions", &ShardMetrics::prepared_transactions,
            "Prepared transactions in the partitions that this node leads.");
  out.gauge("in_doubt_transactions", &ShardMetrics::in_doubt_transactions,
            "Prepared transactions that cannot reach their coordinator.");
  out.counter(
      "catch_ups", &ShardMetrics::catch_ups,
      "Times that this node fetched missing parts of a large collection from another replica.");
  out.counter("catch_up_bytes", &ShardMetrics::catch_up_bytes,
              "Bytes sent and received to fetch missing parts of large collections.");
  out.counter("read_repairs", &ShardMetrics::read_repairs,
              "Stale replicas of a key updated by read repair.");
  out.counter("read_repairs_left", &ShardMetrics::read_repairs_skipped,
              "Read repairs skipped as recent duplicates or because of the background rate limit.");
  out.counter("quorum_failures", &ShardMetrics::quorum_failures,
              "Requests that failed to reach their quorum.");
  out.counter("hedged_reads", &ShardMetrics::hedged_reads,
              "Reads sent to an additional replica because one was slow.");
  out.counter("overload_refusals", &ShardMetrics::overload_refusals,
              "Requests refused with TRYAGAIN.");
  out.counter("hints_stored", &HintCounts::stored,
              "Hints (writes kept for unreachable replicas) stored on this node.");
  out.counter("hints_delivered", &HintCounts::delivered,
              "Hints delivered to their target replicas.");
  out.counter("hints_superseded", &HintCounts::superseded,
              "Hints replaced by a newer hint for the same key.");
  out.counter("hints_expired", &HintCounts::expired,
              "Hints dropped after hint-ttl-ms because other replicas hold their data.");
  out.gauge("hints_pending", &WorkerMetrics::hints_pending, "Hints waiting for delivery.");
  out.counter("hints_refused", &ShardMetrics::hints_refused,
              "Hints rejected because the hint store was full or storage failed.");
  out.counter("fallback_coordinated", &ShardMetrics::fallback_coordinated,
              "Requests that this node coordinated as a fallback for unreachable replicas.");
  out.counter("restamped_writes", &ShardMetrics::restamped_writes,
              "Writes repeated with a higher timestamp because a replica held a newer version.");
  out.gauge("whole_copies", &WorkerMetrics::whole_copies,
            "Fully bootstrapped partition replicas on this node.", "kindred_copies_whole");
  out.gauge("copies_counting", &WorkerMetrics::uncounted_replicas,
            "Partition replicas whose keys are still being counted after a restart.");
  out.gauge("filling_copies", &WorkerMetrics::filling_copies,
            "Partition replicas on this node that are still bootstrapping.",
            "kindred_copies_filling");
}

void cpu_section(const NodeMetrics&, Writer& out) {
  const auto seconds = [](uint64_t us) {
    return std::format("{}.{:06}", us / 1'000'000, us % 1'000'000);
  };
  const ProcessMetrics process = process_metrics();
  out.field("used_cpu_sys", seconds(process.system_cpu_us));
  out.metric("kindred_cpu_system_seconds_total", static_cast<double>(process.system_cpu_us) / 1e6,
             "System CPU time used by the process.");
  out.field("used_cpu_user", seconds(process.user_cpu_us));
  out.metric("kindred_cpu_user_seconds_total", static_cast<double>(process.user_cpu_us) / 1e6,
             "User CPU time used by the process.");
  out.field("used_cpu_sys_main_thread", seconds(process.thread_system_cpu_us));
  out.field("used_cpu_user_main_thread", seconds(process.thread_user_cpu_us));
}

/// Calls visit(name, counters) for every command and subcommand.
void for_each_command(const session::CommandStats& stats, const auto& visit) {
  for (const commands::CommandSpec* spec : commands::all_commands()) {
    visit(spec->name, stats.commands[static_cast<size_t>(spec->id)]);
    for (const commands::CommandSpec& subcommand : spec->subcommands) {
      visit(subcommand.name, stats.commands[static_cast<size_t>(subcommand.id)]);
    }
  }
}

session::CommandStats command_stats(const NodeMetrics& node) {
  session::CommandStats sum;
  for (const WorkerMetrics& worker : node.workers) {
    sum.add(worker.sessions);
  }
  return sum;
}

void commandstats_section(const NodeMetrics& node, Writer& out) {
  using Command = SessionStats::Command;
  const session::CommandStats stats = command_stats(node);
  std::vector<std::pair<std::string_view, const Command*>> used;
  for_each_command(stats, [&](std::string_view name, const Command& command) {
    if (command.calls != 0 || command.rejected != 0) {
      used.emplace_back(name, &command);
      out.field("cmdstat_" + std::string(name),
                std::format("calls={},usec={},usec_per_call={},rejected_calls={},failed_calls={}",
                            command.calls, command.nanoseconds / 1000,
                            ratio(command.nanoseconds, command.calls * 1000), command.rejected,
                            command.failed));
    }
  });
  const auto by_command = [&](std::string_view metric, uint64_t Command::*count,
                              std::string_view help) {
    out.family(metric, help);
    for (const auto& [name, command] : used) {
      out.sample(metric, label("command", name), command->*count);
    }
  };
  by_command("kindred_command_calls_total", &Command::calls, "Commands run, by command.");
  by_command("kindred_command_rejected_total", &Command::rejected,
             "Commands refused before they ran.");
  by_command("kindred_command_failed_total", &Command::failed,
             "Commands that ran and returned an error.");
}

void errorstats_section(const NodeMetrics& node, Writer& out) {
  out.family("kindred_errors_total", "Error replies, by error prefix.");
  for (const SessionStats::Error& error : command_stats(node).errors) {
    out.field("errorstat_" + error.prefix, "count=" + std::to_string(error.count));
    out.sample("kindred_errors_total", label("error", error.prefix), error.count);
  }
}

void latencystats_section(const NodeMetrics& node, Writer& out) {
  const std::string metric = "kindred_command_duration_seconds";
  out.family(metric, "Command latency, including the time spent waiting for quorums.",
             /*is_histogram=*/true);
  for_each_command(command_stats(node), [&](std::string_view name, const auto& counters) {
    const session::LatencyHistogram& latency = counters.latency;
    if (latency.count() == 0) {
      return;
    }
    out.field("latency_percentiles_usec_" + std::string(name),
              std::format("p50={}.000,p99={}.000,p99.9={}.000", latency.bound_of(500),
                          latency.bound_of(990), latency.bound_of(999)));
    // Only every second bucket is exported, because each costs one time series per command.
    const std::string command = label("command", name);
    bool is_exported = true;
    latency.for_each_bound([&](uint64_t bound_us, uint64_t up_to) {
      if (is_exported && bound_us < session::LatencyHistogram::kLastBoundUs) {
        const std::string bound = number_text(static_cast<double>(bound_us) / 1e6);
        out.sample(metric + "_bucket", command + "," + label("le", bound), up_to);
      }
      is_exported = !is_exported;
    });
    out.sample(metric + "_bucket", command + "," + label("le", "+Inf"), latency.count());
    out.sample(metric + "_sum", command, static_cast<double>(latency.sum_us()) / 1e6);
    out.sample(metric + "_count", command, latency.count());
  });
}

void cluster_section(const NodeMetrics& node, Writer& out) {
  out.field("cluster_enabled", node.config->cluster_enabled);
}

void keyspace_section(const NodeMetrics& node, Writer& out) {
  KeyMetrics all;
  for (size_t number = 0; number < kDatabases; ++number) {
    KeyMetrics own;
    for (const WorkerMetrics& worker : node.workers) {
      own.add(worker.databases[number]);
    }
    all.add(own);
    // While replicas are being counted, the counts would be too low.
    if (own.keys > 0 && node.sum(&WorkerMetrics::uncounted_replicas) == 0) {
      out.field("db" + std::to_string(number),
                std::format("keys={},expires={},avg_ttl={}", own.keys, own.expiring,
                            own.expiring == 0 ? 0 : own.time_left_ms / own.expiring));
    }
  }
  out.metric("kindred_keys", all.keys, "Live keys stored on this node.");
  out.metric("kindred_keys_expiring", all.expiring, "Live keys on this node that have a TTL.");
}

void kindred_section(const NodeMetrics& node, Writer& out) {
  out.family("kindred_node_info", "The node's version, name, storage engine and durability.");
  out.sample("kindred_node_info",
             label("version", node.version) + "," + label("node", node.node_name) + "," +
                 label("engine", node.config->storage_engine) + "," +
                 label("durability", node.durability),
             1);
  ActorId actor = 0;
  for (const WorkerMetrics& worker : node.workers) {
    actor = actor != 0 ? actor : worker.actor;
  }
  out.field("kindred_version", node.version);
  out.field("node_name", node.node_name);
  out.field("node_id", membership::id_text(node.node_id));
  out.field("actor", membership::id_text(actor));
  out.field("cluster_id", membership::id_text(node.cluster_id));
  out.gauge("protocol_version", node.protocol_version,
            "Peer protocol version that the cluster uses.");
  out.field("protocol_version_min", membership::kSupportedProtocols.oldest);
  out.field("protocol_version_max", membership::kSupportedProtocols.newest);
  out.gauge("ring_epoch", node.ring_epoch, "Epoch (version number) of the cluster configuration.");
  out.field("ring_hash", membership::id_text(node.ring_hash));
  out.gauge("members_up", node.members_up,
            "Cluster members that this node considers up, including itself.");
  out.gauge("members_down", node.members_down, "Cluster members that this node considers down.");
  out.gauge("partitions_unavailable", node.partitions_unavailable,
            "Partitions that lack a quorum, as seen by this node.");
  out.gauge("ready", node.readiness.has_value(),
            "1 if this node has caught up and can serve clients.");
  const std::string why_not_ready = node.readiness ? "" : node.readiness.error();
  out.field("not_ready_reason", why_not_ready.substr(0, why_not_ready.find(':')));
  out.gauge("clock_offset_ms", node.clock_offset_ms,
            "Cluster time minus this machine's wall-clock time.", "kindred_clock_offset_seconds");
  out.gauge("clock_error_ms", node.clock_error_ms,
            "Time added to new TTLs because the members' clocks disagree.",
            "kindred_clock_error_seconds");
  out.counter("gossip_messages_sent", node.gossip.all_sent().messages, "Gossip messages sent.");
  out.counter("gossip_messages_received", node.gossip.all_received().messages,
              "Gossip messages received.");
  out.counter("gossip_bytes_sent", node.gossip.all_sent().bytes, "Bytes of gossip sent.",
              "kindred_gossip_sent_bytes_total");
  out.counter("gossip_bytes_received", node.gossip.all_received().bytes,
              "Bytes of gossip received.", "kindred_gossip_received_bytes_total");
  out.field("gossip_messages_sent_per_sec", node.gossip.sent_per_second().messages);
  out.field("gossip_bytes_sent_per_sec", node.gossip.sent_per_second().bytes);
  out.counter("gossip_suspicions", node.swim.suspicions,
              "Times that this node suspected a member of having failed.");
  out.counter("gossip_refutations", node.swim.refutations,
              "Times that this node refuted a report that it had failed.");
  out.counter("gossip_rejected", node.swim.rejected,
              "Gossip rejected as malformed or implausibly far ahead.");
}

struct SiteMetric {
  std::string_view name;
  std::string_view help;
  uint64_t report::SiteStatus::*field;
  double divisor = 1;
};

constexpr SiteMetric kSiteMetrics[] = {
    {"kindred_datacenter_nodes", "Members in the data centre.", &report::SiteStatus::nodes},
    {"kindred_datacenter_nodes_up", "Members in the data centre that are up.",
     &report::SiteStatus::nodes_up},
    {"kindred_datacenter_round_trip_seconds", "The round-trip time to the data centre.",
     &report::SiteStatus::round_trip_us, 1e6},
    {"kindred_datacenter_lag_seconds",
     "The age of the oldest write that the data centre has not acknowledged.",
     &report::SiteStatus::lag_ms, 1e3},
    {"kindred_datacenter_backlog_writes", "Writes that wait for the data centre.",
     &report::SiteStatus::backlog_writes},
    {"kindred_datacenter_backlog_bytes", "The size of the hints for the data centre.",
     &report::SiteStatus::backlog_bytes},
    {"kindred_datacenter_repair_pending",
     "Partitions that must still be compared with the data centre.",
     &report::SiteStatus::repair_pending},
    {"kindred_datacenter_sent_bytes_total", "Bytes sent over the WAN to the data centre.",
     &report::SiteStatus::bytes_sent},
    {"kindred_datacenter_received_bytes_total", "Bytes received over the WAN from the data centre.",
     &report::SiteStatus::bytes_received},
};

void datacenters_section(const NodeMetrics& node, Writer& out) {
  out.field("datacenter", node.sites.empty() ? "" : node.sites.front().name);
  out.field("datacenters", node.sites.size());
  for (size_t i = 0; i < node.sites.size(); ++i) {
    const report::SiteStatus& site = node.sites[i];
    out.field(
        "datacenter" + std::to_string(i),
        std::format("name={},local={:d},nodes={},nodes_up={},round_trip_ms={},lag_ms={},"
                    "backlog_writes={},backlog_bytes={},repair_pending={},bytes_sent={},"
                    "bytes_received={}",
                    site.name, site.is_local, site.nodes, site.nodes_up,
                    ratio(site.round_trip_us, 1000), site.lag_ms, site.backlog_writes,
                    site.backlog_bytes, site.repair_pending, site.bytes_sent, site.bytes_received));
  }
  // The label is not called "datacenter", because scrape configurations commonly use that name for
  // the location of the scraped node.
  for (const SiteMetric& metric : kSiteMetrics) {
    out.family(metric.name, metric.help);
    for (const report::SiteStatus& site : node.sites) {
      out.sample(metric.name, label("peer_datacenter", site.name),
                 static_cast<double>(site.*metric.field) / metric.divisor);
    }
  }
}

using KeyHistogram = core::LiveCount::SiblingHistogram;

/// Reports the number of keys in each bucket, with the bucket's name in the label `by`.
void write_key_histogram(Writer& out, std::string_view field, const KeyHistogram& keys,
                         std::string_view metric, std::string_view by, std::string_view help) {
  out.family(metric, help);
  std::string text;
  for (size_t i = 0; i < std::size(kSizeBucketNames); ++i) {
    text += std::format("{}{}={}", i == 0 ? "" : ",", kSizeBucketNames[i], keys[i + 1]);
    out.sample(metric, label(by, kSizeBucketNames[i]), keys[i + 1]);
  }
  out.field(field, text);
}

void versions_section(const NodeMetrics& node, Writer& out) {
  const KeyHistogram by_siblings = node.sum_each(&WorkerMetrics::by_siblings);
  out.field("keys_with_siblings",
            std::accumulate(by_siblings.begin() + 2, by_siblings.end(), uint64_t{0}));
  write_key_histogram(out, "siblings_histogram", by_siblings, "kindred_keys_by_siblings",
                      "siblings", "Keys on this node, by number of concurrent versions.");
  write_key_histogram(out, "clock_sizes_histogram", node.sum_each(&WorkerMetrics::by_clock),
                      "kindred_keys_by_clock_size", "entries",
                      "Keys on this node, by number of version vector entries.");
  out.counter("conflicts_hidden", &ShardMetrics::conflicts_hidden,
              "Reads that found concurrent versions but returned a single value.");
  out.counter("stale_reads", &ShardMetrics::stale_reads,
              "Reads that found the replicas of a key in disagreement.");
  out.gauge("tombstones", by_siblings[0], "Tombstones of deleted keys stored on this node.");
  out.counter("reap_rounds", &ShardMetrics::reap_rounds,
              "Tombstone cleanup rounds agreed between replicas.");
  out.counter("reaped_keys", &ShardMetrics::reaped_keys,
              "Tombstones and expired keys removed from storage.");
  out.counter("pruned_keys", &ShardMetrics::pruned_keys,
              "Keys whose version vectors had obsolete entries removed.");
  out.gauge("reap_waiting_partitions", &ShardMetrics::reap_waiting,
            "Partitions whose tombstone cleanup is waiting for agreement between replicas.");
  out.field("reap_held_up_by", node.reap_held_up_by);
  out.counter("emptied_copies", &ShardMetrics::emptied_replicas,
              "Outdated replicas erased because they could have resurrected deleted keys.");
  out.counter(
      "reap_rounds_disbelieved", &ShardMetrics::future_rounds_ignored,
      "Tombstone cleanup rounds ignored because their timestamps were too far in the future.");
}

void anti_entropy_section(const NodeMetrics& node, Writer& out) {
  out.counter("exchanges", &ShardMetrics::exchanges, "Completed anti-entropy exchanges.");
  out.counter("exchanges_failed", &ShardMetrics::failed_exchanges,
              "Failed anti-entropy exchanges.");
  out.counter("keys_compared", &ShardMetrics::exchanged_keys, "Keys compared by anti-entropy.",
              "kindred_exchange_keys_compared_total");
  out.counter("keys_repaired", &ShardMetrics::exchange_repairs, "Keys repaired by anti-entropy.",
              "kindred_exchange_keys_repaired_total");
  out.counter("bytes", &ShardMetrics::exchanged_bytes, "Bytes transferred by anti-entropy.",
              "kindred_exchange_bytes_total");
  out.gauge("last_full_cycle_ms", node.highest(&ShardMetrics::last_full_cycle_ms),
            "Duration of the last anti-entropy cycle that had no failures.",
            "kindred_last_full_cycle_seconds");
  out.gauge("tree_bytes", &WorkerMetrics::tree_bytes, "Memory used by Merkle trees.");
  out.counter("copies_restored", &ShardMetrics::restored_replicas,
              "Replicas whose Merkle trees were restored from the last clean shutdown.",
              "kindred_restored_copies_total");
  out.counter("copies_checked", &ShardMetrics::verified_replicas,
              "Merkle trees that have been verified against the stored records.",
              "kindred_checked_copies_total");
  out.counter("copies_mended", &ShardMetrics::corrected_replicas,
              "Restored Merkle trees that were stale and have been rebuilt.",
              "kindred_mended_copies_total");
}

void background_section(const NodeMetrics& node, Writer& out) {
  out.gauge("background_rate", &BudgetMetrics::bytes_per_s,
            "Current rate limit for background work, in bytes per second.",
            "kindred_background_rate_bytes");
  out.gauge("background_rate_max", &BudgetMetrics::bytes_per_s_max,
            "Configured maximum rate of background work, in bytes per second.",
            "kindred_background_rate_max_bytes");
  out.gauge("background_p99_us", node.highest(&BudgetMetrics::p99_us),
            "99th percentile request latency, as measured to throttle background work.",
            "kindred_background_p99_seconds");
  out.gauge("background_p99_target_us", node.highest(&BudgetMetrics::target_us),
            "99th percentile request latency above which background work slows down.",
            "kindred_background_p99_target_seconds");
  out.counter("background_slowdowns", &BudgetMetrics::slowdowns,
              "Times that the background rate limit was lowered.");
  out.counter("background_speedups", &BudgetMetrics::speedups,
              "Times that the background rate limit was raised.");
  out.family("kindred_background_bytes_total", "Bytes processed by background work, by kind.");
  const auto spent_bytes = node.sum_each(&BudgetMetrics::spent_bytes);
  for (size_t work = 0; work < entropy::kBackgroundWorks; ++work) {
    const std::string name(kBackgroundWorkNames[work]);
    out.field("background_bytes_" + name, spent_bytes[work]);
    out.sample("kindred_background_bytes_total", label("work", name), spent_bytes[work]);
  }
}

void integrity_section(const NodeMetrics& node, Writer& out) {
  core::ScrubStatus scrub;
  for (const WorkerMetrics& worker : node.workers) {
    scrub.add(worker.scrub);
  }
  out.counter("checksum_failures_disk",
              node.inventory_damaged + node.sum(&ShardMetrics::quarantined_records) +
                  node.sum(&ShardMetrics::damaged_pages),
              "Stored records and pages that failed their checksum.");
  out.counter("checksum_failures_wire",
              node.links.checksum_failures + node.sum(&ShardMetrics::damaged_records_received),
              "Frames and records from other nodes that failed their checksum.");
  out.counter("unproven_links", node.links.unproven_links,
              "Peer links closed because authentication failed.");
  out.counter("rejected_frames", node.links.rejected_frames + node.membership_rejected,
              "Frames from other nodes rejected as invalid.");
  out.counter("rejected_contexts", &SessionStats::rejected_contexts,
              "Causal contexts from clients rejected as invalid.");
  out.counter("quarantined_records", &ShardMetrics::quarantined_records,
              "Damaged records that were quarantined.");
  out.counter("damaged_pages", &ShardMetrics::damaged_pages,
              "Pages of large collections that were found damaged or missing.");
  out.counter("damage_repairs", &ShardMetrics::damage_repairs, "Damaged keys that were repaired.");
  out.gauge("damaged_keys", scrub.damaged_keys, "Keys that are known to be damaged on this node.");
  out.gauge("lost_keys", scrub.lost_keys, "Damaged keys of which no replica has a good copy.");
  out.counter("scrubs", &ShardMetrics::scrubbed_replicas,
              "Completed verifications of all stored data of a replica.");
  out.counter("scrubs_failed", &ShardMetrics::failed_scrubs,
              "Verifications of a replica that ended because of read errors.");
  out.gauge("scrubbed_percent", scrub.percent(),
            "Share of the node's replicas that were verified within scrub-period-ms.",
            "kindred_scrubbed_ratio");
}

constexpr Section kSections[] = {
    {"Server", true, server_section},
    {"Clients", true, clients_section},
    {"Memory", true, memory_section},
    {"Persistence", true, persistence_section},
    {"Stats", true, stats_section},
    {"Replication", true, replication_section},
    {"CPU", true, cpu_section},
    {"Modules", true, [](const NodeMetrics&, Writer&) {}},
    {"Commandstats", false, commandstats_section},
    {"Errorstats", true, errorstats_section},
    {"Latencystats", false, latencystats_section},
    {"Cluster", true, cluster_section},
    {"Keyspace", true, keyspace_section},
    {"Kindred", true, kindred_section},
    {"Datacenters", true, datacenters_section},
    {"Versions", true, versions_section},
    {"AntiEntropy", true, anti_entropy_section},
    {"Background", true, background_section},
    {"Integrity", true, integrity_section},
};

}  // namespace

std::span<const Section> sections() {
  return kSections;
}

}  // namespace kindred::metrics
