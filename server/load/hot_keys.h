#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ports/operation.h"

namespace kindred::load {

// The questions and answers behind RING HOTKEYS, RING HOTPARTITIONS and RING BIGKEYS. Every worker
// of every node contributes a Ranking, and merge_rankings() combines them.

enum class Subject : uint8_t { kHotKeys, kHotPartitions, kBigKeys };

struct Query {
  static constexpr uint32_t kCountMax = 100;

  Subject subject = Subject::kHotKeys;
  bool by_bytes = false;
  uint32_t count = 10;
  /// The ACL rules of the user who asks, or an empty string if that user may do everything.
  std::string user_rules = {};

  /// Returns how many rows a worker or node contributes. That is more than `count`, because a key
  /// can be among the hottest of the cluster without being so on each node.
  size_t partial_count() const;

  static void fields(auto& io, auto& self) {
    io.choice(self.subject, Subject::kBigKeys);
    io(self.by_bytes, self.count, self.user_rules);
    io.check(self.count <= kCountMax);
  }
};

struct Load {
  uint64_t requests = 0;
  uint64_t bytes = 0;

  Load& operator+=(const Load& other) {
    requests += other.requests;
    bytes += other.bytes;
    return *this;
  }
  static void fields(auto& io, auto& self) { io.varint(self.requests, self.bytes); }
  friend bool operator==(const Load&, const Load&) = default;
};

/// A key or a partition.
struct Row {
  uint64_t id = 0;  // Identifies the key or partition on all nodes.
  Load load = {};   // For a big key, `load.bytes` is its size.
  uint16_t partition = 0;
  uint8_t database = 0;   // The number that SELECT takes.
  std::string name = {};  // It is shorter than `name_length` if it was cut.
  uint64_t name_length = 0;
  uint8_t type = 0;  // The type and the number of elements are set only for big keys.
  uint64_t elements = 0;

  static void fields(auto& io, auto& self) {
    io(self.id, self.load, self.partition, self.database, self.name, self.type);
    io.varint(self.name_length, self.elements);
  }
  friend bool operator==(const Row&, const Row&) = default;
};

struct Ranking {
  std::vector<Row> rows;
  Load total;            // The load on all keys, including those without a row.
  uint64_t span_ms = 0;  // The time in which the load was counted.

  /// Sorts the rows, highest first, and keeps at most `count`.
  void keep_top(size_t count, bool by_bytes);

  static void fields(auto& io, auto& self) { io(self.rows, self.total, self.span_ms); }
};

/// Returns the top `count` rows of all parts. Loads are added, whereas a big key has the size of
/// its largest replica.
[[nodiscard]] Ranking merge_rankings(std::span<const Ranking> parts, const Query& query,
                                     size_t count);

/// Identifies a key after its name is gone, so that a late reply can be counted.
struct KeyTag {
  explicit KeyTag(const KeyRef& key) : id(key.hash + key.database), partition(key.partition) {}

  uint64_t id;
  uint16_t partition;
};

/// Counts one worker's recent requests and bytes, for each partition and for the busiest keys. Keys
/// compete for a fixed table under the d-way Randomized Admission Policy (Ben Basat et al., INFOCOM
/// 2017). See docs/design/tools.md. Not thread-safe.
class HotKeys {
 public:
  /// The window consists of kSlices time slices, of which the newest is incomplete.
  static constexpr size_t kSlices = 6;
  static constexpr uint64_t kSliceMs = 5000;
  static constexpr size_t kSets = 256;
  static constexpr size_t kWays = 4;
  static constexpr size_t kNameBytesMax = 1024;

  explicit HotKeys(uint64_t prng_seed) : random_(prng_seed) {}

  /// Sets the time of the following calls, and forgets the load that has left the window.
  void advance(uint64_t now_ms) {
    if (now_ms - slice_start_ms_ >= kSliceMs) [[unlikely]] {
      begin_slice(now_ms);
    }
    now_ms_ = now_ms;
  }

  /// Call this once for each command. Returns 0 if the command is not to be counted, and otherwise
  /// how many commands it stands for. That is always 1 unless the worker is busy.
  uint32_t sample() { return --until_sample_ != 0 ? 0 : take_sample(); }

  /// Counts `times` requests of `bytes` each, for a key that comes from KeyLayout::client_key().
  void count_request(const KeyRef& key, uint64_t bytes, uint32_t times = 1) {
    Entry* const entry = count(KeyTag(key), {times, bytes * times});
    if (entry != nullptr && !entry->is_named) [[unlikely]] {
      set_name(*entry, key);
    }
  }
  /// Adds the size of a reply that was written after count_request(). If that admits the key to the
  /// table, the key is reported only after its next request has supplied the name.
  void count_reply(KeyTag key, uint64_t bytes) { count(key, {0, bytes}); }

  /// These return unsorted rows for the window.
  Ranking keys() const;
  Ranking partitions() const;

 private:
  /// The keys that compete with each other. A request for a cold key reads only this cache line.
  struct alignas(64) Set {
    std::array<uint64_t, kWays> ids{};
    std::array<uint64_t, kWays> weights{};
  };
  struct Entry {
    Load current;
    bool is_named = false;
    uint8_t database = 0;
    uint16_t partition = 0;
    uint64_t name_length = 0;
    std::string name;
    std::array<Load, kSlices - 1> earlier{};  // The finished slices, newest first.

    Load total() const;
  };
  struct Slice {
    std::vector<Load> partitions;  // It is empty until the slice's first request.
    uint64_t first_request_ms = 0;
  };

  /// A kilobyte weighs as much as a request, so that the table also holds the keys that move the
  /// most data. The limit keeps a few huge values from displacing frequently used keys.
  static uint64_t weight_of(Load load) {
    constexpr uint64_t kKilobytesPerRequestMax = 32;
    return load.requests + std::min(load.bytes >> 10,
                                    kKilobytesPerRequestMax * std::max<uint64_t>(load.requests, 1));
  }

  /// Returns the key's entry, or null if it has none.
  Entry* count(KeyTag key, Load load) {
    if (key.partition >= partition_count_) [[unlikely]] {
      add_partition(key.partition);
    }
    slices_[0].partitions[key.partition] += load;
    Set& set = sets_[key.id % kSets];
    const uint64_t weight = weight_of(load);
    for (size_t way = 0; way < kWays; ++way) {
      if (set.ids[way] == key.id) {
        return add(key, way, load);
      }
    }
    return weight != 0 && wins_admission(set, weight) ? admit(key, load) : nullptr;
  }
  /// Returns true with the probability weight / (weight + the lowest weight in the set).
  bool wins_admission(const Set& set, uint64_t weight) {
    static_assert(kWays == 4);
    const uint64_t lowest = std::min(std::min(set.weights[0], set.weights[1]),
                                     std::min(set.weights[2], set.weights[3]));
    return (next_random() * (lowest + weight)) >> 32 < weight;
  }
  /// Returns 32 random bits. The multiplier is that of Knuth's MMIX.
  uint64_t next_random() {
    random_ = random_ * 6364136223846793005ULL + 1;
    return random_ >> 32;
  }
  Entry* add(KeyTag key, size_t way, Load load) {
    sets_[key.id % kSets].weights[way] += weight_of(load);
    Entry& entry = entries_[key.id % kSets * kWays + way];
    entry.current += load;
    return &entry;
  }
  uint32_t take_sample();
  Entry* admit(KeyTag key, Load load);
  static void set_name(Entry& entry, const KeyRef& key);
  void add_partition(uint16_t partition);
  void begin_slice(uint64_t now_ms);
  void drop_oldest_slice();
  Ranking totals() const;

  std::vector<Set> sets_ = std::vector<Set>(kSets);
  std::vector<Entry> entries_ = std::vector<Entry>(kSets * kWays);
  uint64_t random_;
  uint32_t until_sample_ = 1;
  uint32_t sample_gap_ = 1;  // The value from which `until_sample_` counts down.
  uint64_t slice_commands_ = 0;
  uint64_t now_ms_ = 0;
  uint64_t slice_start_ms_ = 0;
  size_t partition_count_ = 0;         // The size of `slices_[0].partitions`.
  std::array<Slice, kSlices> slices_;  // The newest comes first.
};

}  // namespace kindred::load
