#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <vector>

#include "replication/core/quorum.h"
#include "replication/keyspace/cache_settings.h"
#include "replication/keyspace/keyspace.h"
#include "replication/ports/messages.h"

namespace kindred::sim {

inline constexpr uint32_t kMergeKeys = 4;
/// The keys of the `sums` workload. Two of the strings have TTLs, and each collection has kSumNames
/// counters.
inline constexpr std::array kSumKeyTypes = {kTypeString, kTypeString,    kTypeString,
                                            kTypeHash,   kTypeSortedSet, kTypeString};
inline constexpr uint32_t kSumWindowKey = 2;
inline constexpr uint32_t kSumHashKey = 3;  // It has a TTL in some runs.
inline constexpr uint32_t kSumRenewedKey = 5;
inline constexpr uint32_t kSumNames = 4;

/// The commands that clients use on a key, which determine the invariants that can be checked.
enum class KeyClass : uint8_t {
  kMixed,       // The commands of both kVersions and kRegister, and SET NX
  kVersions,    // DPUT, DDEL, DGET
  kRegister,    // SET, DEL, GET
  kCounter,     // INCR, GET
  kLog,         // APPEND, GET
  kExpiry,      // SET, DPUT, EXPIRE, PERSIST, GET, with distant expiry times
  kShortLived,  // SET and SET NX with a time to live of seconds, GET
  kContested,   // A string of a contention workload, checked by its replies
  kElements,    // A collection of a contention workload, whose versions coexist by design
  kMigrated,    // A workload key that migrates or is evicted, which the oracle does not track
};

/// A contention workload: a few keys on which clients run competing atomic commands.
struct Workload {
  enum class Kind : uint8_t {
    kCounter,
    kFieldCounter,  // a counter in a hash field
    kResetCounter,  // a counter that is also set, deleted and given a TTL
    kLock,
    kAccounts,  // transfers between accounts in one partition
    kScripts,   // like kAccounts, with scripts as well as transactions
    kCart,      // a hash or set whose fields are added and removed
    kQueue,     // a list, set, sorted set or stream of jobs, each of which is taken once
    kMoves,     // lists of one partition: jobs move from the first to the others
    kBoard,     // a sorted set whose scores change
    kVisitors,  // a HyperLogLog
    kSerial,    // numbers and a list in one partition, checked for strict serializability
    kBank,      // strings and lists in several partitions, checked likewise
    // The following workloads are not part of `all`.
    kSessions,  // strings and hash fields that each have one writer, who mixes all kinds of command
    kTokens,    // a hash whose fields have short TTLs
    kCaches,    // strings and hashes that each have one writer, and exceed maxmemory
    kMerges,    // strings and collections that all sides of a network partition write
    kSums,      // mergeable counters that all sides of a network partition increment and reset
    kFlushes,   // becomes kBank in a plan with frequent flushes
  };
  Kind kind = Kind::kCounter;
  uint32_t first_key = 0;
  uint32_t keys = 1;
  uint8_t type = kTypeString;  // The data type of the keys.

  bool shares_partition() const {
    return keys > 1 && kind != Kind::kBank && kind != Kind::kSessions && kind != Kind::kCaches;
  }
};

/// Each client of the `caches` workload owns one key of each role.
enum class CacheRole : uint8_t { kString, kHash, kOptedOut };
inline constexpr uint32_t kCacheRoles = 3;
constexpr CacheRole cache_role(uint32_t key) {
  return static_cast<CacheRole>(key % kCacheRoles);
}

/// The conditions under which the cluster forms.
enum class Formation : uint8_t {
  kTogether,
  kOneLate,
  kUnreachableSeed,  // One node lists a nonexistent seed until it is restarted without it.
  kDisturbed,        // Nodes crash during formation, and some lose their data directory.
};

/// What happens to the last site in the course of a run.
enum class SiteChange : uint8_t { kNone, kJoin, kLeave, kLoss };

/// The sites (data centres) of a run, numbered from 0, and the WAN between them.
struct SitePlan {
  static constexpr uint32_t kCountMax = 3;

  uint32_t count = 1;
  std::vector<uint32_t> of_nodes;  // The site of each node, or empty if there is only one site.
  uint32_t replicas_min = 0;       // The fewest replicas of a key that a site may hold.
  uint64_t delay_us = 0;           // The time that the WAN adds to a message.
  uint64_t delay_spread_us = 0;
  uint32_t outage_every_ms = 0;  // The mean interval between WAN outages, or 0 for none.
  uint32_t crash_every_ms = 0;  // The mean interval between crashes of a whole site, or 0 for none.
  SiteChange change = SiteChange::kNone;
  /// If true, nothing fails within a site, so every local request must succeed promptly.
  bool are_healthy = false;

  uint32_t of(uint32_t node) const { return of_nodes.empty() ? 0 : of_nodes[node - 1]; }
  uint32_t last() const { return count - 1; }
  bool will_lose(uint32_t site) const { return change == SiteChange::kLoss && site == last(); }
  std::string name(uint32_t site) const { return count == 1 ? "" : "site" + std::to_string(site); }
  uint64_t round_trip_us_max() const { return 2 * (delay_us + delay_spread_us); }
};

/// The parameters of one run, derived from its seed. Probabilities are in parts per million.
struct Plan {
  uint64_t seed = 0;
  uint32_t seconds = 30;

  uint32_t nodes = 3;
  uint32_t replicas = 3;
  uint32_t partitions = 16;
  static constexpr std::array<uint32_t, 5> kLogGroups{1, 1, 2, 3, 16};
  uint32_t regroup_every_ms = 0;  // The mean interval between changes of `log_groups`, or 0.
  uint32_t log_groups = 1;        // The initial number of groups for each set of replicas.
  std::vector<uint32_t> shards;   // The number of shards of each node.
  core::QuorumDefaults quorum;
  CacheSettings cache;
  Durability durability = Durability::kSynced;
  uint32_t request_timeout_ms = 500;
  std::vector<KeyClass> keys;
  /// The keyspace settings of each key, without patterns. May be empty.
  std::vector<Keyspace> rules;
  uint32_t clients = 4;
  uint64_t think_us_max = 40'000;

  // The contention workloads, which run beside the default clients or alone.
  std::vector<Workload> workloads;
  uint32_t workload_clients = 0;
  uint64_t workload_think_us_max = 40'000;
  bool workload_keeps_node = false;  // If true, a client uses one node until a request fails.
  bool splits_strings = false;       // If true, even short strings are stored in chunks.
  /// The share of time in which clients send bursts of requests.
  uint32_t burst_percent = 100;
  uint32_t jobs_max = 20;  // The approximate maximum length of a queue.
  /// The number of locations of each workload key. With three, it passes through TOGETHER 1 to
  /// TOGETHER 0. With two, an automatic rule comes and goes, so that keys also migrate back.
  uint32_t key_locations = 1;
  uint32_t lock_ms_max = 1'000;
  bool is_fault_free = false;  // If true, there are no faults, so every request must succeed.

  Formation formation = Formation::kTogether;
  uint64_t formation_spread_us = 50'000;  // The initial nodes start within this time.

  SitePlan sites;
  /// If true, requests that are forwarded together stay in order, as do the loads of one key. The
  /// server guarantees both, but only pipelined writes that bypass the leader depend on it.
  bool keeps_request_order = false;

  // Network.
  uint64_t delay_us = 300;
  uint64_t delay_spread_us = 1000;
  uint64_t slow_chance = 2'000;  // The chance that a message is delayed by up to `slow_us_max`.
  uint64_t slow_us_max = 300'000;
  uint64_t drop_chance = 0;
  uint64_t duplicate_chance = 0;
  uint64_t garble_chance = 0;  // The chance that one bit of a frame is flipped.

  // Engines.
  uint64_t load_pending_chance = 50'000;
  uint64_t load_failure_chance = 0;
  uint64_t store_failure_chance = 0;
  uint64_t store_refusal_chance = 0;
  bool stores_in_groups = false;  // If true, all pending stores succeed or fail together.
  uint64_t sync_us_max = 3'000;
  /// The longest disk stall. One store in 200 stalls, as does one in 20 loads and node record
  /// writes.
  uint64_t stall_us_max = 500'000;
  bool busy_disks = false;  // If true, stores wait for long compactions. See BusyDisks.

  // Clocks, in ms.
  int64_t clock_skew_ms_max = 0;
  bool clocks_jump = false;

  // The interval between anti-entropy cycles, or 0 for none. If `heals_by_exchange` is set,
  // anti-entropy alone must make the replicas equal at the end, before any read repair.
  uint32_t exchange_every_ms = 0;
  bool heals_by_exchange = false;

  // The interval between reap cycles, or 0 for none, and the minimum age of a reaped tombstone.
  uint32_t reap_every_ms = 0;
  uint64_t tombstone_grace_ms = 86'400'000;

  // The mean interval between faults of each kind. 0 disables the fault.
  uint32_t net_partition_every_ms = 0;
  uint32_t crash_every_ms = 0;
  uint32_t stop_every_ms = 0;  // clean shutdown
  uint32_t machine_crash_every_ms = 0;
  uint32_t lossy_every_ms = 0;        // wiped or restored directory, damaged record
  uint32_t disk_fault_every_ms = 0;   // a device that is full or read-only for a while
  uint32_t page_damage_every_ms = 0;  // different pages of a key on one or more replicas
  uint32_t pause_every_ms = 0;
  bool hangs = false;                // If true, one node freezes for 40 s. Only long runs do this.
  uint32_t link_reset_every_ms = 0;  // a connection reset between healthy nodes
  uint32_t address_change_every_ms = 0;  // one, two or all members restart at other addresses
  uint32_t flush_every_ms = 0;
  size_t tree_bytes_max = 0;          // The memory limit for a node's Merkle trees.
  uint32_t ring_change_every_ms = 0;  // nodes join, leave, are removed or replaced
  uint32_t n_change_every_ms = 0;     // a keyspace's N is set or cleared
  uint32_t spare_nodes = 0;           // The number of extra nodes that may join.

  static constexpr uint64_t kHangUs = 40'000'000;
  static constexpr uint32_t kSecondsToHang = 60;

  uint64_t hint_ttl_ms = 10'800'000;

  /// Returns the number of keys that the default clients use. They precede the workload keys.
  size_t common_keys() const {
    return workloads.empty() ? keys.size() : workloads.front().first_key;
  }
  /// Returns the index in `keys` of a workload key's copy at the given location.
  uint32_t key_in(uint32_t key, uint32_t location) const {
    return key + location * static_cast<uint32_t>(keys.size() - common_keys()) / key_locations;
  }
  bool colocates_automatically() const { return key_locations == 2; }
  bool has_sites() const { return sites.count > 1; }
  /// Returns true if the key's quorums count only the replicas in the client's site.
  bool is_local(uint32_t key) const {
    return (rules.empty() ? quorum.scope : rules[key].scope.value_or(quorum.scope)) ==
           QuorumScope::kLocal;
  }
  /// These functions return the key's R and W at the start of the run. For local quorums, they
  /// return those of the smallest site.
  uint8_t read_quorum(uint32_t key) const {
    return size_of(rules.empty() || rules[key].read == 0 ? quorum.read : rules[key].read, key);
  }
  uint8_t write_quorum(uint32_t key) const {
    return size_of(rules.empty() || rules[key].write == 0 ? quorum.write : rules[key].write, key);
  }
  uint8_t size_of(uint8_t configured, uint32_t key) const {
    const uint32_t counted = is_local(key) ? sites.replicas_min : replicas;
    return configured == kMajorityQuorum ? static_cast<uint8_t>(counted / 2 + 1) : configured;
  }
  /// Returns true if the size of a majority changes during the run.
  bool changes_majority() const {
    return has_sites() && (sites.change != SiteChange::kNone || n_change_every_ms != 0);
  }
  /// Returns true if every acknowledged write survives when one node loses its data.
  bool tolerates_loss() const;
  /// Returns true if some requests on the key use sloppy quorums.
  bool is_sloppy(uint32_t key) const {
    return core::with_keyspace(quorum, rules.empty() ? nullptr : &rules[key])
        .is_sloppy(keys[key] == KeyClass::kVersions || keys[key] == KeyClass::kMixed ||
                   keys[key] == KeyClass::kExpiry);
  }
  bool has_sloppy_keys() const;
  /// Returns true if clients write values of several types to the key.
  bool mixes_types(uint32_t key) const;
  bool has_registers(uint32_t key) const { return rules.empty() || rules[key].has_registers; }
  std::string_view resolver(uint32_t key) const {
    return rules.empty() ? kResolverLww : std::string_view(rules[key].resolver);
  }
  /// Returns true if R + W > N and 2W > N, so that acknowledged register writes keep their
  /// real-time order. With sloppy quorums, that holds only for quorums of primaries.
  bool is_strict(uint32_t key) const {
    return !is_local(key) && read_quorum(key) + write_quorum(key) > replicas &&
           2 * write_quorum(key) > replicas;
  }
  /// Like is_strict(), for the requests of one site. Local quorums are always majorities.
  bool is_strict_within_site(uint32_t key) const { return is_local(key) || is_strict(key); }
  /// Returns true if the run includes configuration changes, which need a majority of the members.
  bool changes_config() const {
    return ring_change_every_ms != 0 || n_change_every_ms != 0 || key_locations > 1;
  }
  /// Returns true if no node, connection or disk fails. The membership may still change.
  bool has_no_failures() const {
    return net_partition_every_ms == 0 && crash_every_ms == 0 && stop_every_ms == 0 &&
           machine_crash_every_ms == 0 && lossy_every_ms == 0 && pause_every_ms == 0 && !hangs &&
           link_reset_every_ms == 0 && address_change_every_ms == 0 && store_failure_chance == 0 &&
           store_refusal_chance == 0 && load_failure_chance == 0 && disk_fault_every_ms == 0 &&
           page_damage_every_ms == 0 && sites.outage_every_ms == 0 && sites.crash_every_ms == 0 &&
           sites.change != SiteChange::kLoss;
  }
  /// Returns the longest time that an atomic command may take without faults: two round trips, two
  /// stalled loads and two stalled stores.
  uint64_t atomic_latency_us_max() const {
    return 4 * (delay_us + delay_spread_us + stall_us_max) + 2 * sync_us_max +
           2 * sites.round_trip_us_max();
  }
  /// Returns true if requests have no reason to fail: there are no faults, and no frame is lost or
  /// delayed beyond the request timeout.
  bool must_serve() const {
    return has_no_failures() && drop_chance == 0 && garble_chance == 0 &&
           slow_us_max < request_timeout_ms * 1000ULL;
  }
};

[[nodiscard]] Plan make_plan(uint64_t seed, uint32_t seconds);
/// Adds contention workloads, which usually replace the default clients. Uses a separate random
/// stream.
void add_workloads(Plan& plan, const std::vector<Workload::Kind>& kinds);
/// Replaces all clients by the `caches` workload.
void add_caches(Plan& plan);
/// Makes nodes join, leave, be removed and be replaced during the run.
void add_ring_changes(Plan& plan);
/// Removes all faults and long delays, so that every request must succeed promptly.
void remove_faults(Plan& plan);
/// Spreads the cluster over several sites. It uses a separate random stream.
void add_sites(Plan& plan);
/// Often switches to the product's default, `sloppy-quorum versioned`. Call it last.
void choose_default_sloppiness(Plan& plan);
[[nodiscard]] std::string describe(const Plan& plan);

}  // namespace kindred::sim
