#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "replication/keyspace/full_key.h"

namespace kindred {

/// The replicas that count towards R and W. The numbers are stored and must not change.
enum class QuorumScope : uint8_t {
  kGlobal = 0,  // All replicas of the key count.
  kLocal = 1,   // Only the replicas in the client's data centre count.
};

constexpr std::string_view scope_name(QuorumScope scope) {
  return scope == QuorumScope::kLocal ? "local" : "global";
}

/// The requests that may count fallback nodes towards their quorums, and proceed without a leader.
enum class SloppyQuorum : uint8_t {
  kNo,
  kVersioned,  // Only DGET, DMGET, DPUT and DDEL, which show conflicts to the client.
  kYes,        // Also the Redis commands whose effects can be merged.
};

constexpr std::string_view sloppy_quorum_name(SloppyQuorum sloppy) {
  return sloppy == SloppyQuorum::kVersioned ? "versioned"
         : sloppy == SloppyQuorum::kYes     ? "yes"
                                            : "no";
}

/// The value of a configured R or W that stands for a majority of the replicas in its scope.
inline constexpr uint8_t kMajorityQuorum = 0xfe;

/// Returns how many of `replicas` replicas a configured R or W stands for.
[[nodiscard]] constexpr uint8_t quorum_size(uint8_t configured, size_t replicas) {
  const size_t wanted = configured == kMajorityQuorum ? replicas / 2 + 1 : configured;
  return static_cast<uint8_t>(wanted < replicas ? wanted : replicas);
}

/// The settings for keys that match a pattern. Unset fields fall back to the defaults.
struct Keyspace {
  /// An exact key, or a key prefix followed by '*'. It includes the database; see full_pattern().
  std::string pattern;
  /// The replication factor N. With 0, it is inherited from an enclosing pattern or the cluster.
  uint8_t replicas = 0;
  uint8_t read = 0;   // The read quorum R, or 0 for the node's default.
  uint8_t write = 0;  // The write quorum W, or 0 for the node's default.
  /// Whether SET and DEL are last-write-wins. If false, they replace only the versions that a read
  /// of R replicas returns, and concurrent writes are kept as siblings.
  bool has_registers = true;
  /// How a plain read resolves conflicting versions (siblings): kResolverLww, kResolverSiblings or
  /// the name of a registered resolver.
  std::string resolver = "lww";
  uint64_t ttl_ms = 0;  // The TTL for values written without one, or 0 for none.
  /// Keys that share this many leading colon-separated name parts are placed in one slot. With 0,
  /// all matching keys share a slot. If unset, the rule of the enclosing pattern applies.
  std::optional<uint8_t> together = std::nullopt;
  std::optional<QuorumScope> scope = std::nullopt;  // If unset, the node's `quorum-scope` applies.
  /// The data centre in which the leaders of these keys should run. If it is empty, it is
  /// inherited from an enclosing pattern.
  std::string leader_datacenter = {};
  /// Whether `maxmemory` may evict these keys. If unset, the rule of the enclosing pattern applies.
  std::optional<bool> evict = std::nullopt;
  /// Whether Redis commands use sloppy quorums. If unset, the scope and `sloppy-quorum` decide.
  std::optional<bool> sloppy = std::nullopt;
  /// Whether increments are mergeable writes (docs/design/counters.md). It implies `sloppy`.
  bool merges_counters = false;

  friend bool operator==(const Keyspace&, const Keyspace&) = default;
};

/// `keyspace` may be null.
inline bool merges_counters(const Keyspace* keyspace) {
  return keyspace != nullptr && keyspace->merges_counters;
}

/// The last-write-wins resolver: reads return the newest version.
inline constexpr std::string_view kResolverLww = "lww";
/// The resolver that leaves conflicts to the application. If a key has concurrent versions, plain
/// reads return the newest, and commands that compute a new value from the old one are refused.
inline constexpr std::string_view kResolverSiblings = "siblings";

/// The table of settings per key pattern, which is part of the cluster configuration. It is sorted
/// by pattern, and no pattern occurs twice.
using Keyspaces = std::vector<Keyspace>;

inline constexpr std::size_t kKeyspacesMax = 256;
inline constexpr std::size_t kPatternBytesMax = 255;
inline constexpr std::size_t kResolverBytesMax = 64;
inline constexpr uint8_t kTogetherPartsMax = 32;
inline constexpr uint64_t kKeyspaceTtlMsMax = uint64_t{1} << 40;  // About 35 years.

/// Validates a keyspace table that was received from a peer or read from disk.
[[nodiscard]] bool is_valid(const Keyspaces& keyspaces);
/// Fails if a pattern is invalid. Callers put "the pattern " before the error to form a sentence.
Result<> validate_pattern(std::string_view pattern);

/// Returns whether a pattern matches a key name. Neither has a database prefix.
[[nodiscard]] bool matches_key_name(std::string_view pattern, std::string_view name);
/// Returns whether a pattern matches a full key, including its database.
[[nodiscard]] bool fits(std::string_view pattern, std::string_view key);
/// Returns whether `pattern` is more specific than `other`. An exact key beats any prefix, and a
/// longer prefix beats a shorter one.
[[nodiscard]] bool is_more_specific(std::string_view pattern, std::string_view other);

/// Returns the most specific keyspace that matches the key, or null. The pointer is valid until the
/// table changes.
[[nodiscard]] const Keyspace* find_keyspace(const Keyspaces& keyspaces, std::string_view key);
/// Returns whether `maxmemory` may evict a full key, which it may unless a keyspace opts out.
[[nodiscard]] bool is_evictable(const Keyspaces& keyspaces, std::string_view key);
/// Returns the keyspace with exactly this pattern, or null.
[[nodiscard]] const Keyspace* find_pattern(const Keyspaces& keyspaces, std::string_view pattern);
/// Adds a keyspace or replaces the one with the same pattern. Returns false if the table is full.
[[nodiscard]] bool put_keyspace(Keyspaces& keyspaces, Keyspace keyspace);
/// Returns false if no keyspace has this pattern.
bool remove_keyspace(Keyspaces& keyspaces, std::string_view pattern);

/// Returns the replication factor for `pattern`, which need not be in the table. It comes from the
/// most specific covering keyspace that sets one, and defaults to `configured`.
[[nodiscard]] uint32_t replication_factor_for(const Keyspaces& keyspaces, std::string_view pattern,
                                              uint32_t configured);
/// Returns the preferred data centre for the leaders of `pattern`, inherited in the same way, or an
/// empty string. The result is valid until the table changes.
[[nodiscard]] std::string_view leader_datacenter_for(const Keyspaces& keyspaces,
                                                     std::string_view pattern);
/// Returns whether every key that matches `inner` also matches `outer`.
[[nodiscard]] bool is_within(std::string_view inner, std::string_view outer);
/// Returns the most specific keyspace that covers all keys of `pattern`, or null.
[[nodiscard]] const Keyspace* covering_keyspace(const Keyspaces& keyspaces,
                                                std::string_view pattern);

/// The smallest and largest quorum that any key can have, over all keyspaces and the default.
struct QuorumRange {
  uint8_t least = 0;
  uint8_t most = 0;
};
[[nodiscard]] QuorumRange read_range(const Keyspaces& keyspaces, uint8_t configured);
[[nodiscard]] QuorumRange write_range(const Keyspaces& keyspaces, uint8_t configured);

/// Returns whether some key may have a different R, W, scope, `sloppy` or `registers` setting in
/// the two tables.
[[nodiscard]] bool quorums_differ(const Keyspaces& a, const Keyspaces& b);

}  // namespace kindred
