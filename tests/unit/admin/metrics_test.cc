#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <set>
#include <sstream>
#include <utility>

#include "server/metrics/writer.h"

namespace kindred {
namespace {

using testing::HasSubstr;
using testing::Not;

std::vector<std::string> lines_of(const std::string& text) {
  std::vector<std::string> lines;
  std::istringstream stream(text);
  for (std::string line; std::getline(stream, line);) {
    lines.push_back(line.ends_with('\r') ? line.substr(0, line.size() - 1) : line);
  }
  return lines;
}

metrics::NodeMetrics idle_node() {
  auto directives = std::make_shared<config::Config>();
  directives->storage_engine = "memory";
  metrics::NodeMetrics node;
  node.config = std::move(directives);
  node.workers.resize(2);
  return node;
}

/// Checks the metrics of the table, and lists the INFO fields that are followed by their metric.
class TableChecker final : public metrics::Writer {
 public:
  explicit TableChecker(const metrics::NodeMetrics& node) : Writer(node) {
    for (const metrics::Section& section : metrics::sections()) {
      last_field_.clear();
      section.write(node, *this);
    }
  }

  std::set<std::string> names;
  std::set<std::string> exported_fields;

 private:
  void write_field(std::string_view name, std::string_view) override { last_field_ = name; }
  void write_family(std::string_view name, std::string_view, std::string_view help) override {
    EXPECT_TRUE(names.emplace(name).second) << name;
    EXPECT_TRUE(name.starts_with("kindred_")) << name;
    EXPECT_THAT(std::string(name), Not(testing::ContainsRegex("_(ms|us|kb|percent)(_|$)")));
    EXPECT_TRUE(help.ends_with('.')) << name;
  }
  void write_sample(std::string_view, std::string_view labels, double) override {
    if (labels.empty()) {
      exported_fields.insert(last_field_);
    }
  }

  std::string last_field_;
};

TEST(Metrics, TableHasUniqueNamesInBaseUnits) {
  EXPECT_GT(TableChecker(idle_node()).names.size(), 100U);
}

TEST(Metrics, CombineTheWorkers) {
  metrics::NodeMetrics node = idle_node();
  for (size_t i = 0; i < 2; ++i) {
    node.workers[i].shard.hedged_reads = 1 + i;
    node.workers[i].shard.last_full_cycle_ms = 1500 - i;
    node.workers[i].subscriptions[0] = {7, i};
  }
  const std::string text = metrics::info_text(node, {}) + metrics::metrics_text(node);
  for (const std::string_view line :
       {"hedged_reads:3", "kindred_hedged_reads_total 3", "last_full_cycle_ms:1500",
        "kindred_last_full_cycle_seconds 1.5", "pubsub_channels:3"}) {
    EXPECT_THAT(lines_of(text), testing::Contains(std::string(line)));
  }
}

// Every numeric INFO field must have a metric or be listed as an exception below.
TEST(Metrics, CoverEveryNumericInfoField) {
  const std::set<std::string_view> left_out = {
      // Parts of dates, of versions and of names.
      "redis_version",
      "redis_git_sha1",
      "redis_git_dirty",
      "arch_bits",
      "process_id",
      "tcp_port",
      "uptime_in_days",
      "io_threads_active",
      // Always the same in Kindred; there for clients of Redis.
      "cluster_connections",
      "blocked_clients",
      "clients_in_timeout_table",
      "mem_clients_slaves",
      "mem_fragmentation_ratio",
      "async_loading",
      "rdb_changes_since_last_save",
      "aof_enabled",
      "aof_rewrite_in_progress",
      "aof_rewrite_scheduled",
      "aof_last_rewrite_time_sec",
      "aof_current_rewrite_time_sec",
      "rdb_last_bgsave_time_sec",
      "rdb_current_bgsave_time_sec",
      "connected_slaves",
      "master_repl_offset",
      "cluster_enabled",
      // Settings that are fixed at startup.
      "workers",
      "memory_budget_write_buffer",
      "memory_budget_read_cache",
      "memory_budget_memtables",
      "memory_budget_block_cache",
      "memory_budget_merkle_trees",
      "memory_budget_expiry_index",
      "memory_budget_requests",
      "memory_budget_storage_queue",
      "memory_budget_peer_queues",
      "memory_budget_collections",
      // Details for Redis tools, and aliases of fields that already have a metric.
      "backup_last_success_time",
      "gcc_version",
      "client_recent_max_input_buffer",
      "client_recent_max_output_buffer",
      "used_memory_overhead",
      "used_memory_startup",
      "used_memory_vm_total",
      "allocator_allocated",
      "allocator_active",
      "allocator_resident",
      "allocator_frag_ratio",
      "allocator_frag_bytes",
      "mem_fragmentation_bytes",
      "total_net_repl_input_bytes",
      "total_net_repl_output_bytes",
      "total_reads_processed",
      "total_writes_processed",
      "used_cpu_sys_main_thread",
      "used_cpu_user_main_thread",
      // Rates: Prometheus makes its own.
      "instantaneous_ops_per_sec",
      "instantaneous_input_kbps",
      "instantaneous_output_kbps",
      "gossip_messages_sent_per_sec",
      "gossip_bytes_sent_per_sec",
      // Sums of a metric with labels.
      "keys_with_siblings",
      "datacenters",
      // Constants of the program, which its version identifies.
      "protocol_version_min",
      "protocol_version_max",
  };
  const std::set<std::string> told = TableChecker(idle_node()).exported_fields;
  std::set<std::string> fields;
  for (const std::string& line : lines_of(metrics::info_text(idle_node(), {}))) {
    const size_t colon = line.find(':');
    const std::string value = colon == std::string::npos ? "" : line.substr(colon + 1);
    const bool is_number = !value.empty() && value.size() < 16 &&
                           value.find_first_not_of("-.0123456789") == std::string::npos;
    const std::string field = line.substr(0, colon);
    if (is_number && !field.starts_with("background_bytes_")) {
      EXPECT_NE(told.contains(field), left_out.contains(field)) << field;
      fields.insert(field);
    }
  }
  EXPECT_GT(fields.size(), 100U);
  for (const std::string_view field : left_out) {
    EXPECT_TRUE(fields.contains(std::string(field))) << field;
  }
}

TEST(Metrics, AreOneFamilyEach) {
  metrics::NodeMetrics metrics = idle_node();
  metrics.version = "1.2.3";
  metrics.node_name = "a\"b\\c\nd";
  metrics.clock_offset_ms = -250;
  auto& get = metrics.workers[1].sessions.of(commands::CommandId::kGet);
  get.calls = 3;
  get.failed = 1;
  for (const uint64_t us : {1, 5, 20'000'000}) {
    get.latency.note(us);
  }
  metrics.workers[1].sessions.count_error("NOQUORUM read");
  metrics.workers[1].by_siblings = {7, 0, 0, 2, 0, 0, 0};
  const std::string text = metrics::metrics_text(metrics);
  for (const std::string_view line :
       {"kindred_node_info{version=\"1.2.3\",node=\"a\\\"b\\\\c\\nd\",engine=\"memory\",durability="
        "\"\"} "
        "1",
        "kindred_clock_offset_seconds -0.25", "kindred_tombstones 7",
        "kindred_keys_by_siblings{siblings=\"3-4\"} 2",
        "kindred_errors_total{error=\"NOQUORUM\"} 1",
        "kindred_command_calls_total{command=\"get\"} 3",
        "kindred_command_failed_total{command=\"get\"} 1",
        "kindred_command_duration_seconds_bucket{command=\"get\",le=\"1e-06\"} 1",
        "kindred_command_duration_seconds_bucket{command=\"get\",le=\"1.6e-05\"} 2",
        "kindred_command_duration_seconds_bucket{command=\"get\",le=\"4.194304\"} 2",
        "kindred_command_duration_seconds_bucket{command=\"get\",le=\"+Inf\"} 3",
        "kindred_command_duration_seconds_sum{command=\"get\"} 20.000006",
        "kindred_command_duration_seconds_count{command=\"get\"} 3"}) {
    EXPECT_THAT(text, HasSubstr("\n" + std::string(line) + "\n"));
  }
  EXPECT_THAT(text, Not(HasSubstr("command=\"set\"")));
  EXPECT_THAT(text, Not(HasSubstr("le=\"16.777216\"")));
  std::set<std::string> families;
  for (const std::string& line : lines_of(text)) {
    if (line.starts_with("# TYPE ")) {
      EXPECT_TRUE(families.insert(line.substr(7, line.find(' ', 7) - 7)).second) << line;
    }
  }
}

}  // namespace
}  // namespace kindred
