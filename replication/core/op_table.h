#pragma once

#include <cstdint>
#include <memory>
#include <utility>
#include <vector>

namespace kindred {

/// Which part of a shard an id belongs to.
enum class IdKind : uint8_t {
  kReap = 0,  // never the id 0: they count up from 1
  kCoordinated = 1,
  kReplica = 2,
  kFill = 3,
  kScan = 4,
  kSweep = 5,
  kDeparture = 6,
  kDepartureRead = 7,
  kTreeAnswer = 8,
  kRoundVote = 9,
  kTree = 10,
  kExchange = 11,
  kExchangedKey = 12,
  kHintRead = 13,
  kHandoff = 14,
  kHandoffRead = 15,
  kLoad = 16,
  kLog = 17,
  kLogApply = 18,
  kForward = 19,
  kExpiry = 20,
  kKeyCheck = 21,
  kCatchUp = 22,
};

/// Ids are, from the top: a bit that is 0, the highest bit of the kind, 6 bits of shard, the other
/// 4 of the kind, 28 bits of generation, 24 bits of index. A renewed or freed entry gets another
/// generation, so answers to what is over name nothing.
struct TableId {
  static constexpr unsigned kIndexBits = 24;
  static constexpr unsigned kGenerationBits = 28;
  static constexpr unsigned kCounterBits = kIndexBits + kGenerationBits;

  static IdKind kind_of(uint64_t id) {
    return static_cast<IdKind>(((id >> kCounterBits) & 0xf) | ((id >> 58) & 0x10));
  }
  static uint8_t shard_of(uint64_t id) { return static_cast<uint8_t>((id >> 56) & 0x3f); }
};

/// The first of ids that count up, as parts of a shard without a table make them.
constexpr uint64_t first_id(uint8_t shard, IdKind kind) {
  const auto number = static_cast<uint64_t>(kind);
  return ((number & 0x10) << 58) | (uint64_t{shard} << 56) |
         ((number & 0xf) << TableId::kCounterBits);
}
/// The id of that kind with the number `counter`, of which the lowest bits count.
constexpr uint64_t counted_id(uint8_t shard, IdKind kind, uint64_t counter) {
  return first_id(shard, kind) | (counter & ((uint64_t{1} << TableId::kCounterBits) - 1));
}

/// Entries with stable addresses, found by id in constant time and reused without being destroyed:
/// T::reset() is called on reuse, so buffers keep their capacity; where there is a T::let_go(), it
/// is called when the entry is freed, for what is too large to be kept till then.
template <typename T>
class OpTable {
 public:
  /// Generations begin at a number made of `seed`, which differs from run to run: a late answer to
  /// a request of an earlier run must not pass for one to this run's.
  OpTable(uint8_t shard, IdKind kind, uint64_t seed)
      : prefix_(first_id(shard, kind)),
        first_generation_(static_cast<uint32_t>(seed) & kGenerationMask) {}

  T& make() {
    if (first_free_ == nullptr) [[unlikely]] {
      add_entry();
    }
    Entry& entry = *std::exchange(first_free_, first_free_->next_free);
    entry.used = true;
    entry.value.reset();
    entry.value.id = entry.id;
    ++size_;
    return entry.value;
  }

  /// Null where the id is over.
  T* find(uint64_t id) {
    const uint32_t index = static_cast<uint32_t>(id) & ((1U << TableId::kIndexBits) - 1);
    if (index >= entries_.size()) {
      return nullptr;
    }
    Entry& entry = *entries_[index];
    return entry.used && entry.id == id ? &entry.value : nullptr;
  }

  /// Gives the entry a new id; what was asked under the old one is over.
  void renew(T& value) {
    const uint32_t index = static_cast<uint32_t>(value.id) & ((1U << TableId::kIndexBits) - 1);
    Entry& entry = *entries_[index];
    bump(entry);
    value.id = entry.id;
  }

  void free(T& value) {
    const uint32_t index = static_cast<uint32_t>(value.id) & ((1U << TableId::kIndexBits) - 1);
    Entry& entry = *entries_[index];
    entry.used = false;
    if constexpr (requires { entry.value.let_go(); }) {
      entry.value.let_go();
    }
    bump(entry);
    entry.next_free = std::exchange(first_free_, &entry);
    --size_;
  }

  size_t size() const { return size_; }

  /// Whether `holds(value)` is true of any entry in use (rare too).
  template <typename Predicate>
  bool any_of(Predicate holds) const {
    for (const auto& entry : entries_) {
      if (entry->used && holds(entry->value)) {
        return true;
      }
    }
    return false;
  }

  /// Ids of all entries in use (for rare walks: a peer went down).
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
    uint64_t id = 0;  // that it has, or will have next
    Entry* next_free = nullptr;
    bool used = false;
    T value;
  };

  /// No generation is 0.
  static void bump(Entry& entry) {
    const bool is_last = (entry.id & kGenerations) == kGenerations;
    entry.id = (is_last ? entry.id & ~kGenerations : entry.id) + kOneGeneration;
  }

  [[gnu::noinline]] void add_entry() {
    const uint64_t id = prefix_ | (first_generation_ * kOneGeneration) | entries_.size();
    first_free_ = entries_.emplace_back(std::make_unique<Entry>()).get();
    first_free_->id = id;
    bump(*first_free_);
  }

  const uint64_t prefix_;
  const uint32_t first_generation_;
  std::vector<std::unique_ptr<Entry>> entries_;  // pointers: a look costs less than in a deque
  Entry* first_free_ = nullptr;
  size_t size_ = 0;
};

}  // namespace kindred
