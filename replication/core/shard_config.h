#pragma once

#include <cstddef>
#include <cstdint>
#include "replication/core/quorum.h"
#include "replication/keyspace/cache_settings.h"
#include "replication/ports/messages.h"
#include "replication/ring/slot.h"
#include "replication/types/collections/difference.h"
#include "replication/types/command.h"

namespace kindred::core {

/// The settings of one shard.
struct ShardConfig {
  /// The shard's number, which is encoded in the top byte of its message ids and storage tokens.
  uint8_t shard_index = 0;
  uint8_t shard_count = 1;
  /// Partition p of the first layer belongs to shard p % lanes % shard_count. The cluster
  /// configuration must keep each log group within one shard (see LogGroups::lanes).
  uint32_t lanes = kSlotCount;
  /// The seed for message ids. It differs for each process start and is read only once.
  uint64_t id_seed = 0;
  QuorumDefaults quorum;
  CacheSettings cache;
  /// The memory limit of the access table, and also of the index of evictable keys. All shards
  /// share it.
  size_t eviction_bytes_max = size_t{64} << 20;
  /// The default durability of writes. It must not exceed what the storage engine supports.
  Durability durability = Durability::kSynced;
  bool engine_can_sync = true;
  uint32_t request_timeout_ms = 1000;
  uint32_t siblings_max = 100;
  uint64_t value_bytes_max = 512ULL << 20;
  /// The limit on requests in progress. Further requests fail with kOverloaded.
  uint32_t operations_max = 100'000;
  /// The limit on the total size of the shard's hints. Further hints are refused.
  uint64_t hint_bytes_max = 1ULL << 30;
  /// The rate limit for hint delivery, shared by all shards.
  uint64_t hint_bytes_per_s = 16ULL << 20;
  /// The rate limit for all background work, shared by all shards.
  uint64_t background_bytes_per_s = 64ULL << 20;
  /// The client latency above which background work slows down (see BudgetLimits).
  uint64_t background_p99_target_us = 0;
  /// The age after which a hint may be dropped without reaching its target.
  uint64_t hint_ttl_ms = 10'800'000;
  uint64_t tombstone_grace_ms = 86'400'000;  // The minimum age at which a tombstone is removed.
  /// The time within which all stored data is verified once, or 0 to do so only on request.
  uint64_t scrub_period_ms = 0;
  size_t tree_bytes_max = 64U << 20;  // The memory limit for Merkle trees, shared by all shards.
  /// The assumed maximum error of a node's cluster clock while clocks are synchronised.
  uint32_t clock_error_ms = 10;
  types::PagingLimits paging;
  types::Interpreter interpreter = nullptr;  // Runs the commands that operations carry.
  /// See KeyCodec. It is needed only if operations have an Operation::database.
  KeyRef (*make_key)(std::string_view key, const KeyPartitions& partitions) = nullptr;
  /// The work on collections that may run on the event loop in one piece (see pages::WorkScope).
  size_t loop_work_max = pages::kEventLoopWorkMax;
  /// For how long a leader waits for another entry to carry a new commit index to its followers.
  uint64_t commit_notice_delay_us = 0;
  /// A write of more than twice this size is logged in pieces of at least this size.
  size_t fragment_bytes = size_t{512} << 10;
  types::DifferenceLimits difference_limits;
  /// If only one replica of a collection with at least this many elements is reachable, its hints
  /// are deltas instead of full states.
  size_t hinted_changes_min = 4096;
  /// The memory limit of the ExpiryIndex. It is read only at startup.
  size_t expiry_bytes_max = size_t{64} << 20;
  /// The limit on the size of answered writes that wait for replicas. Beyond it, the oldest stops
  /// waiting and stores its hints locally.
  size_t settling_bytes_max = SIZE_MAX;
  /// The limit on peers' writes that wait for their keys to be loaded. Further ones are refused.
  /// It also limits the log entries that a lagging follower keeps.
  size_t loading_bytes_max = SIZE_MAX;
};

}  // namespace kindred::core
