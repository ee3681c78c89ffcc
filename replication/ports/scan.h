#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace kindred {

/// A request for one page of a SCAN. The cursor is the 14-bit hash slot followed by the top 38 bits
/// of the key hash, so any node can resume it and it stays below 2^53. As in Redis, a scan starts
/// and ends with cursor 0.
struct ScanRequest {
  static constexpr unsigned kHashBits = 38;
  uint64_t cursor = 0;
  /// The desired number of keys. A page may have more, because keys whose hashes map to the same
  /// cursor value are always returned together.
  uint32_t count = 10;
  uint32_t timeout_ms = 0;  // The request's timeout, or 0 to use `request-timeout-ms`.
  /// A keyspace pattern (see full_pattern()) that covers all the keys that the caller wants, or
  /// empty for any key. It does not filter the page, but other keyspaces' quorums are disregarded.
  std::string within = {};
};

struct ScannedKey {
  std::string key;
  uint8_t type = 0;
};

/// One page of a SCAN, from a single partition. The caller continues from `cursor`.
struct ScanPage {
  bool ok = false;  // False if too few replicas responded. `needed` and `seen` give the numbers.
  bool no_replicas = false;  // True if the scan failed because too few replicas are up.
  uint8_t needed = 0;
  uint8_t seen = 0;
  uint64_t cursor = 0;
  std::vector<ScannedKey> keys;  // The keys found, excluding deleted and expired ones.
};

}  // namespace kindred
