#include "server/worker/settings.h"

#include <algorithm>

#include "protocol/record/key_codec.h"
#include "server/commands/common/key_call.h"
#include "server/config/resources.h"

namespace kindred::worker {
namespace {

constexpr uint32_t kLoginDelayMs = 100;
/// The size of a node's commands in flight. More would only lengthen the queues of disks and links.
constexpr size_t kRunningBytesPerNode = size_t{4} << 20;
constexpr size_t kRunningBytesPerWorkerMin = size_t{2} << 20;

}  // namespace

Durability effective_durability(config::DurabilityDirective configured,
                                const plugins::Capabilities& engine) {
  if (!engine.persistent || configured == config::DurabilityDirective::kNone) {
    return Durability::kMemory;
  }
  return configured == config::DurabilityDirective::kGroup && engine.can_sync ? Durability::kSynced
                                                                              : Durability::kLogged;
}

bool syncs_all(const config::Config& config, const plugins::Capabilities& engine) {
  return effective_durability(config.durability, engine) == Durability::kSynced;
}

session::SessionSettings session_settings(const config::Config& config,
                                          const plugins::Capabilities& engine,
                                          uint8_t worker_count) {
  session::SessionSettings settings;
  settings.request_limits.proto_max_bulk_len =
      static_cast<int64_t>(config.proto_max_bulk_len_bytes);
  settings.request_limits.query_buffer_limit = config.client_query_buffer_limit_bytes;
  settings.login_delay_ms = kLoginDelayMs;
  settings.renames = config.renames;
  settings.output_limit = config.output_limits.normal;
  settings.pubsub_output_limit = config.output_limits.pubsub;
  const config::MemoryPlan memory = config::memory_plan(config);
  settings.cache = config.cache;
  settings.client_bytes_max = memory.clients;
  settings.request_bytes_max = memory.requests / worker_count;
  settings.running_bytes_max =
      std::min(settings.request_bytes_max,
               std::max(kRunningBytesPerNode / worker_count, kRunningBytesPerWorkerMin));
  settings.storage_queue_bytes_max = memory.storage_queue;
  settings.sentinel_names = config.sentinel_names;
  settings.databases = config.databases;
  settings.cluster_enabled = config.cluster_enabled;
  settings.notify_events = config.notify_events;
  settings.tracked_keys_max = config.tracking_table_max_keys;
  settings.workers = worker_count;
  settings.read_quorum = static_cast<uint8_t>(config.read_quorum);
  settings.syncs_writes = syncs_all(config, engine);
  settings.durable_quorum = static_cast<uint8_t>(config.durable_quorum);
  settings.write_quorum = static_cast<uint8_t>(config.write_quorum);
  settings.quorum_scope = config.quorum_scope;
  settings.slow_log_us = config.slowlog_log_slower_than_us;
  settings.slow_log_length_max = config.slowlog_max_len;
  settings.tracks_hot_keys = config.hotkeys_tracking;
  settings.request_memory_bytes_max = memory.one_request;
  settings.request_timeout_ms = config.request_timeout_ms;
  settings.sloppy_quorum = config.sloppy_quorum;
  settings.strict_pipeline_order = config.strict_pipeline_order;
  settings.busy_script_ms =
      config.busy_reply_threshold_ms != 0 ? config.busy_reply_threshold_ms : UINT32_MAX;
  return settings;
}

core::QuorumDefaults quorum_defaults(const config::Config& config) {
  return {.read = static_cast<uint8_t>(config.read_quorum),
          .write = static_cast<uint8_t>(config.write_quorum),
          .durable = static_cast<uint8_t>(config.durable_quorum),
          .sloppy = config.sloppy_quorum,
          .scope = config.quorum_scope};
}

core::ShardConfig shard_config(const config::Config& config, const plugins::Capabilities& engine,
                               uint8_t index, uint8_t shard_count) {
  core::ShardConfig shard;
  shard.shard_index = index;
  shard.make_key = record::kKeyCodec.make_key;
  shard.shard_count = shard_count;
  shard.quorum = quorum_defaults(config);
  shard.cache = config.cache;
  shard.tombstone_grace_ms = config.tombstone_grace_ms;
  shard.scrub_period_ms = config.scrub_period_ms;
  shard.hint_ttl_ms = config.hint_ttl_ms;
  shard.hint_bytes_max = config.hint_store_bytes_max;
  shard.hint_bytes_per_s = config.hint_bytes_per_s;
  shard.background_bytes_per_s = config.background_bytes_per_s;
  shard.background_p99_target_us = config.background_p99_target_us;
  shard.durability = effective_durability(config.durability, engine);
  shard.engine_can_sync = engine.can_sync;
  shard.request_timeout_ms = config.request_timeout_ms;
  shard.interpreter = commands::interpret;
  shard.siblings_max = config.max_siblings;
  shard.value_bytes_max = config.proto_max_bulk_len_bytes;
  const config::MemoryPlan memory = config::memory_plan(config);
  shard.tree_bytes_max = memory.merkle_trees;
  shard.expiry_bytes_max = memory.expiry_index / shard_count;
  shard.eviction_bytes_max = std::min<uint64_t>(shard.eviction_bytes_max, memory.budget / 16);
  shard.commit_notice_delay_us = 2000;
  shard.loading_bytes_max = memory.storage_queue;
  shard.settling_bytes_max = memory.storage_queue / 2 / shard_count;
  return shard;
}

}  // namespace kindred::worker
