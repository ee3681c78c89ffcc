#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred {

/// A request for one page of a SCAN. The cursor is the 14-bit hash slot followed by the top 32 bits
/// of the key hash, so any node can resume it. As in Redis, a scan starts and ends with cursor 0.
struct ScanRequest {
  static constexpr unsigned kHashBits = 32;
  static constexpr unsigned kCursorBits = 14 + kHashBits;
  uint64_t cursor = 0;
  /// The desired number of keys. A page may have more, because keys whose hashes map to the same
  /// cursor value are always returned together.
  uint32_t count = 10;
  uint32_t timeout_ms = 0;  // The request's timeout, or 0 to use `request-timeout-ms`.
  /// A keyspace pattern (see full_pattern()) that covers all the keys that the caller wants, or
  /// empty for any key. It does not filter the page, but other keyspaces' quorums are disregarded.
  std::string within = {};
  bool includes_dead = false;  // Whether to return expired and deleted keys too.
};

/// Returns the cursor at which a scan reaches a key.
inline uint64_t scan_position_of(uint16_t slot, uint64_t hash) {
  return uint64_t{slot} << ScanRequest::kHashBits | hash >> (64 - ScanRequest::kHashBits);
}

/// The cursors that clients see have a generation above ScanRequest::kCursorBits, and stay below
/// 2^53. It changes when a key migration ends, after which a scan must start again.
inline constexpr uint64_t kScanGenerations = 128;

struct ScannedKey {
  enum class Life : uint8_t { kLive, kExpired, kDeleted };
  std::string key;
  uint8_t type = 0;
  Life life = Life::kLive;
  uint64_t bytes = 0;  // The size of the key's data, if the scanning node is one of its replicas.
  /// Whether the key as a whole has concurrent versions. Those of its fields do not count.
  bool has_siblings = false;
  uint8_t read_quorum = 1;  // A read of this many replicas overlaps the key's acknowledged writes.
};

/// One page of a SCAN, from a single partition. The caller continues from `cursor`.
struct ScanPage {
  bool ok = false;  // False if too few replicas responded. `needed` and `seen` give the numbers.
  bool no_replicas = false;  // True if the scan failed because too few replicas are up.
  uint8_t needed = 0;
  uint8_t seen = 0;
  uint64_t cursor = 0;
  std::vector<ScannedKey> keys;
  uint32_t dead_keys = 0;  // The number of deleted and expired keys that were left out.
  uint64_t placement = 0;  // The ClusterConfig::placement() under which the page was read.
};

}  // namespace kindred
