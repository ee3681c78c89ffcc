#pragma once

#include <algorithm>
#include <cstdint>
#include <memory>
#include <utility>
#include <vector>
#include "replication/base/assert.h"

namespace kindred::core {

/// Identifies the component of a shard that issued an id, so that replies can be dispatched to it.
enum class IdKind : uint8_t {
  kReap = 0,  // Tombstone cleanup. Its counter starts at 1, so that no id is 0.
  kRoundLookup,
  kCoordinated,
  kReplica,
  kScan,
  // The next four are the requests of a sync::Transfer, and must stay adjacent.
  kBootstrap,
  kOwnershipHandoff,
  kHandoff,  // The delivery of hints.
  kExchangedKey,
  kScanner,    // The reads of every PartitionScanner.
  kStoreWait,  // The writes of every user of StoreWaits.
  kHintRead,
  kLoad,
  kLog,
  kLogApply,
  kForward,
  kKeyCheck,
  kCatchUp,
  kScrub,
};

/// Table entries are reused, so a delayed reply could be matched to the wrong request. To prevent
/// this, an id includes a counter, the generation, which changes when the entry is renewed or
/// freed.
///
/// The layout of an id, from the most significant bit: a zero bit, the top bit of the kind, 6 bits
/// of shard, the other 4 bits of the kind, 28 bits of generation and 24 bits of index.
struct TableId {
  static constexpr unsigned kIndexBits = 24;
  static constexpr unsigned kGenerationBits = 28;
  static constexpr unsigned kCounterBits = kIndexBits + kGenerationBits;

  static IdKind kind_of(uint64_t id) {
    return static_cast<IdKind>(((id >> kCounterBits) & 0xf) | ((id >> 58) & 0x10));
  }
  static uint8_t shard_of(uint64_t id) { return static_cast<uint8_t>((id >> 56) & 0x3f); }
};

/// Returns the lowest id for a shard and kind. Components without an OpTable count up from it.
constexpr uint64_t first_id(uint8_t shard, IdKind kind) {
  const auto number = static_cast<uint64_t>(kind);
  return ((number & 0x10) << 58) | (uint64_t{shard} << 56) |
         ((number & 0xf) << TableId::kCounterBits);
}
/// Builds an id from a shard, a kind and the low 52 bits of `counter`.
constexpr uint64_t counted_id(uint8_t shard, IdKind kind, uint64_t counter) {
  return first_id(shard, kind) | (counter & ((uint64_t{1} << TableId::kCounterBits) - 1));
}

/// A pool of entries with stable addresses and constant-time lookup by id. Entries are reused
/// without being destroyed, so their buffers keep their capacity. T::reset(), if any, runs on
/// reuse. The optional T::release_buffers() is called when an entry is freed, to release large
/// buffers.
template <typename T>
class OpTable {
 public:
  /// `seed` initializes the reuse counter that is part of each id. It must differ between process
  /// starts, so that a reply to a request from before a restart cannot match a new request.
  OpTable(uint8_t shard, IdKind kind, uint64_t seed)
      : prefix_(first_id(shard, kind)),
        first_generation_(static_cast<uint32_t>(seed) & kGenerationMask) {}

  T& make() {
    if (first_free_ == nullptr) {
      add_entry();
    }
    Entry& entry = *std::exchange(first_free_, first_free_->next_free);
    entry.used = true;
    if constexpr (requires { entry.value.reset(); }) {
      entry.value.reset();
    }
    entry.value.id = entry.id;
    ++size_;
    return entry.value;
  }

  /// Returns the entry with this id, or null if it has been freed or renewed.
  T* find(uint64_t id) {
    const uint32_t index = index_of(id);
    if (index >= entries_.size()) {
      return nullptr;
    }
    Entry& entry = *entries_[index];
    return entry.used && entry.id == id ? &entry.value : nullptr;
  }

  /// Gives the entry a new id and invalidates the old one.
  void renew(T& value) {
    Entry& entry = entry_of(value);
    bump(entry);
    value.id = entry.id;
  }

  void free(T& value) {
    Entry& entry = entry_of(value);
    entry.used = false;
    if constexpr (requires { entry.value.release_buffers(); }) {
      entry.value.release_buffers();
    }
    bump(entry);
    entry.next_free = std::exchange(first_free_, &entry);
    --size_;
  }

  size_t size() const { return size_; }

  /// Returns true if the predicate holds for any entry in use. This scans the entire table.
  template <typename Predicate>
  bool any_of(Predicate holds) const {
    return std::ranges::any_of(
        entries_, [&](const auto& entry) { return entry->used && holds(entry->value); });
  }

  /// Returns the ids of all entries in use. This scans the entire table, so it is meant for rare
  /// events such as a peer failure.
  std::vector<uint64_t> ids() const {
    std::vector<uint64_t> result;
    result.reserve(size_);
    for (const auto& entry : entries_) {
      if (entry->used) {
        result.push_back(entry->value.id);
      }
    }
    return result;
  }

 private:
  static constexpr uint32_t kGenerationMask = (1U << TableId::kGenerationBits) - 1;
  static constexpr uint64_t kOneGeneration = uint64_t{1} << TableId::kIndexBits;
  static constexpr uint64_t kGenerations = kGenerationMask * kOneGeneration;

  struct Entry {
    uint64_t id = 0;  // The entry's current id or, if the entry is free, its next id.
    Entry* next_free = nullptr;
    bool used = false;
    T value;
  };

  static uint32_t index_of(uint64_t id) { return static_cast<uint32_t>(id % kOneGeneration); }

  Entry& entry_of(const T& value) {
    Entry& entry = *entries_[index_of(value.id)];
    KINDRED_ASSERT(entry.used, "A freed entry is not renewed or freed again.");
    return entry;
  }

  /// Advances the entry's reuse counter, skipping 0 when it wraps around.
  static void bump(Entry& entry) {
    const bool is_last = (entry.id & kGenerations) == kGenerations;
    entry.id = (is_last ? entry.id & ~kGenerations : entry.id) + kOneGeneration;
  }

  void add_entry() {
    const uint64_t id = prefix_ | (first_generation_ * kOneGeneration) | entries_.size();
    first_free_ = entries_.emplace_back(std::make_unique<Entry>()).get();
    first_free_->id = id;
    bump(*first_free_);
  }

  const uint64_t prefix_;
  const uint32_t first_generation_;
  /// The entries are allocated separately to keep their addresses stable. A deque would do that
  /// too, but has slower lookups.
  std::vector<std::unique_ptr<Entry>> entries_;
  Entry* first_free_ = nullptr;
  size_t size_ = 0;
};

}  // namespace kindred::core
