#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_renames.h"
#include "protocol/resp/parser.h"
#include "replication/keyspace/cache_settings.h"
#include "replication/keyspace/keyspace.h"

namespace kindred::session {

/// The Redis version that Kindred is compatible with. Clients use it to detect features.
inline constexpr std::string_view kRedisVersion = "7.4.7";

/// One class of client-output-buffer-limit. A client is disconnected if its unsent output exceeds
/// `hard_bytes`, or exceeds `soft_bytes` for `soft_s` seconds. A size of 0 means no limit.
struct OutputLimit {
  size_t hard_bytes = 0;
  size_t soft_bytes = 0;
  uint32_t soft_s = 0;
};

/// The settings for one worker's sessions. The worker owns them, and CONFIG SET changes them on the
/// worker's thread.
struct SessionSettings {
  resp::RequestLimits request_limits;
  commands::CommandRenames renames;
  /// The effective request-memory-limit. See RequestMemory.
  size_t request_memory_bytes_max = size_t{256} << 20;
  /// The delay that each consecutive wrong password adds, up to ten times this value. 0 disables
  /// the delay.
  uint32_t login_delay_ms = 0;
  OutputLimit output_limit;
  /// The output limit for subscribers and MONITOR clients.
  OutputLimit pubsub_output_limit{size_t{32} << 20, size_t{8} << 20, 60};
  /// The output limit for unauthenticated clients, including replies in transit.
  size_t unauthenticated_output_bytes_max = size_t{64} << 10;
  /// Commands wait while the unsent output exceeds this size. AdmissionGate::is_output_full()
  /// has the exceptions.
  size_t output_backlog_bytes = size_t{1} << 20;
  CacheSettings cache;
  /// The value of maxmemory-clients for the whole node, or 0 for no limit.
  size_t client_bytes_max = 0;
  /// The limit on this worker's large requests and replies in progress. See Credit.
  size_t request_bytes_max = SIZE_MAX;
  /// The limit on the size of this worker's commands in flight. See Credit.
  size_t running_bytes_max = SIZE_MAX;
  /// Writes wait while more than this is queued for the node's storage engine.
  size_t storage_queue_bytes_max = SIZE_MAX;
  /// A command whose reply may be large, such as GET, waits if its connection has too many commands
  /// in flight. That limit starts at `long_replies_first`. It then adapts to the number of replies
  /// of the recent size that fit in `output_backlog_bytes`, up to `long_replies_max`.
  uint32_t long_replies_first = 8;
  uint32_t long_replies_max = 128;
  std::vector<std::string> sentinel_names;
  uint32_t databases = 16;
  bool cluster_enabled = true;  // If false, the node presents itself as a standalone Redis.
  uint32_t notify_events = 0;   // The event_class bits of the keyspace events to publish.
  /// The most keys that CLIENT TRACKING remembers on the whole node, or 0 for no limit.
  uint64_t tracked_keys_max = 1'000'000;
  uint8_t workers = 1;  // The number of workers that share `tracked_keys_max`.
  uint8_t read_quorum = 2;
  uint8_t write_quorum = 2;
  uint8_t durable_quorum = 0;
  bool syncs_writes = false;  // Whether a replica syncs every write before it acknowledges it.
  QuorumScope quorum_scope = QuorumScope::kGlobal;
  SloppyQuorum sloppy_quorum = SloppyQuorum::kVersioned;
  bool strict_pipeline_order = true;
  int64_t slow_log_us = 10'000;  // The SLOWLOG threshold. A negative value disables the log.
  size_t slow_log_length_max = 128;
  bool tracks_hot_keys = true;
  uint32_t request_timeout_ms = 1000;
  uint32_t busy_script_ms = 5000;  // How long a script must run before SCRIPT KILL can stop it.
  /// The limit on operations in flight across all sessions. It is high enough to fill a storage
  /// batch, and low enough for operations to finish well before they time out.
  size_t operations_max = 1024;
  /// The limit on one session's commands in flight. It must not exceed kSlotsMax.
  uint32_t in_flight_max = 512;

  /// Returns the maximum size of a value.
  uint64_t value_bytes_max() const {
    return static_cast<uint64_t>(request_limits.proto_max_bulk_len);
  }
};

}  // namespace kindred::session
