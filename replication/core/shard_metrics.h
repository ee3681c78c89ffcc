#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include "replication/ports/operation.h"

namespace kindred::core {

/// The progress and the findings of the search for damaged data (docs/design/storage.md).
struct ScrubStatus {
  uint64_t replicas = 0;
  uint64_t verified = 0;      // The replicas that were verified within the last period.
  uint64_t unreadable = 0;    // The replicas whose last verification ended with read errors.
  uint64_t damaged_keys = 0;  // The keys that are known to be damaged.
  uint64_t lost_keys = 0;     // Those among them of which no replica has a good copy.
  std::string lost_key = {};  // The start of the name of one lost key.

  void add(const ScrubStatus& other) {
    replicas += other.replicas;
    verified += other.verified;
    unreadable += other.unreadable;
    damaged_keys += other.damaged_keys;
    lost_keys += other.lost_keys;
    lost_key = std::max(lost_key, other.lost_key);
  }
  uint64_t percent() const { return replicas == 0 ? 100 : verified * 100 / replicas; }

  static void fields(auto& io, auto& self) {
    io(self.replicas, self.verified, self.unreadable, self.damaged_keys, self.lost_keys,
       self.lost_key);
  }
};

/// The counters of one shard. INFO reports their sums over all shards.
struct ShardMetrics {
  uint64_t coordinated_reads = 0;
  uint64_t coordinated_writes = 0;
  uint64_t forwarded_requests = 0;
  uint64_t log_entries = 0;  // Whoever reports the metrics copies this from Shard::log_entries().
  uint64_t led_partitions = 0;       // The number of partitions that this shard currently leads.
  uint64_t leader_elections = 0;     // Leader elections won by this node.
  uint64_t leader_requests = 0;      // Requests that this shard executed as leader.
  uint64_t leader_entries = 0;       // Log entries that this shard committed as leader.
  uint64_t leader_retries = 0;       // Requests resent after a leader change or a lost message.
  uint64_t leader_reexecutions = 0;  // Requests started again because of a leader change.
  uint64_t leaderless_requests = 0;  // Requests that proceeded without a leader.
  /// Cross-partition transactions committed by this coordinator, including read-only ones.
  uint64_t cross_partition_commits = 0;
  /// Transactions restarted after a conflict or a participant's failover.
  uint64_t transaction_restarts = 0;
  /// The transactions currently prepared, counted once in each partition that this shard leads.
  uint64_t prepared_transactions = 0;
  /// The prepared transactions that currently cannot reach their coordinator.
  uint64_t in_doubt_transactions = 0;
  uint64_t catch_ups = 0;  // Completed synchronisations of a large collection with another replica.
  uint64_t catch_up_bytes = 0;  // Bytes sent and received to synchronise large collections.
  // These count the data that was loaded or stored in whole records. PageMetrics counts pages.
  uint64_t loaded_elements = 0;
  uint64_t loaded_bytes = 0;
  uint64_t stored_elements = 0;
  uint64_t stored_bytes = 0;
  /// The approximate size of the data that was removed, not counting released files of pages.
  uint64_t deleted_bytes = 0;
  uint64_t read_repairs = 0;
  /// Read repairs skipped because they were duplicates or exceeded the bandwidth budget.
  uint64_t read_repairs_skipped = 0;
  uint64_t quorum_failures = 0;
  uint64_t restamped_writes = 0;
  uint64_t hedged_reads = 0;
  uint64_t overload_refusals = 0;
  uint64_t conflicts_seen = 0;  // Reads that found more than one sibling.
  /// Reads that returned one value although the key had other live siblings.
  uint64_t conflicts_hidden = 0;
  uint64_t stale_reads = 0;  // Reads that found differences between replicas.
  uint64_t quarantined_records = 0;
  uint64_t damaged_pages = 0;      // Stored pages that were found missing or invalid.
  uint64_t damage_repairs = 0;     // Damaged keys that were repaired.
  uint64_t scrubbed_replicas = 0;  // Completed verifications of all data of a replica.
  uint64_t failed_scrubs = 0;      // Verifications that ended because of read errors.
  uint64_t damaged_records_received = 0;
  uint64_t storage_failures = 0;
  uint64_t bootstrapped_replicas = 0;
  uint64_t exchanges = 0;  // Completed anti-entropy exchanges.
  uint64_t failed_exchanges = 0;
  uint64_t exchanged_keys = 0;    // Keys compared by anti-entropy.
  uint64_t exchange_repairs = 0;  // Keys that anti-entropy repaired.
  uint64_t exchanged_bytes = 0;
  /// The duration of the last anti-entropy cycle in which no exchange failed.
  uint64_t last_full_cycle_ms = 0;
  uint64_t handed_off_replicas = 0;
  uint64_t reap_rounds = 0;  // Committed tombstone cleanup rounds that this shard coordinated.
  uint64_t reaped_keys = 0;  // Tombstones and expired keys removed from this shard's replicas.
  uint64_t pruned_keys = 0;  // Keys from whose version vectors obsolete entries were removed.
  /// Replicas whose Merkle trees and key counts were restored after a clean shutdown.
  uint64_t restored_replicas = 0;
  uint64_t verified_replicas =
      0;  // Restored replicas that have since been verified against storage.
  uint64_t corrected_replicas =
      0;  // Restored replicas whose verification found and corrected an error.
  /// Replicas that were emptied because they missed a tombstone cleanup round.
  uint64_t emptied_replicas = 0;
  /// Tombstone cleanup rounds ignored because their timestamps were too far in the future.
  uint64_t future_rounds_ignored = 0;
  /// Partitions that have tombstones to remove but could not complete a cleanup round.
  uint64_t reap_waiting = 0;
  /// A node that is blocking tombstone cleanup. It is this node if the local replica is not fully
  /// bootstrapped.
  NodeId reap_held_up_by = 0;
  /// Hints that were not stored because of the size limit or a storage error.
  uint64_t hints_refused = 0;
  /// Requests that this node coordinated as a fallback for unreachable replicas.
  uint64_t fallback_coordinated = 0;
  /// Keys that were evicted from the local replicas, at the request of any node.
  uint64_t evicted_keys = 0;
};

}  // namespace kindred::core
