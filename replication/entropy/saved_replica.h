#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

namespace kindred::entropy {

/// A serializable snapshot of the key counts in a LiveCount.
struct SavedKeyCounts {
  struct Expiry {
    uint64_t tick = 0;
    uint64_t keys = 0;
    uint64_t bytes = 0;
    friend bool operator==(const Expiry&, const Expiry&) = default;
  };

  std::array<uint64_t, 7> by_siblings{};
  std::array<uint64_t, 7> by_clock{};
  uint64_t live = 0;
  uint64_t live_bytes = 0;
  uint64_t stored_bytes = 0;
  uint64_t written = 0;
  uint64_t crowded = 0;
  uint64_t expiring = 0;
  uint64_t passed_tick = 0;
  /// What expires in each time tick, sorted by tick.
  std::vector<Expiry> dying;
  friend bool operator==(const SavedKeyCounts&, const SavedKeyCounts&) = default;
};

/// The Merkle tree and key counts of a replica. They are saved at a clean shutdown so that the next
/// start need not scan the records. See docs/design/repair.md.
struct SavedReplica {
  uint64_t keys = 0;  // The number of keys in the tree.
  /// The leaf hashes. Their number is a power of two, or 0 if there are no keys.
  std::vector<uint64_t> leaves;
  SavedKeyCounts count;  // The counts of database 0.
  /// The counts of the other databases, by DatabaseId.
  std::map<uint8_t, SavedKeyCounts> other_counts;
  friend bool operator==(const SavedReplica&, const SavedReplica&) = default;
};

/// Returns whether the saved tree and counts are consistent with each other.
[[nodiscard]] bool is_sound(const SavedReplica& saved);

}  // namespace kindred::entropy
