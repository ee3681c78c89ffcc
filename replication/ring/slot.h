#pragma once

#include <cstdint>
#include <string_view>

namespace kindred {

using SlotIndex = std::uint16_t;
using PartitionIndex = std::uint32_t;

inline constexpr std::uint32_t kSlotCount = 16384;

/// The inclusive range of hash slots that a partition holds.
struct SlotRange {
  SlotIndex first;
  SlotIndex last;
  bool operator==(const SlotRange&) const = default;
};

/// Returns a key's Redis Cluster slot: the CRC16 (XMODEM) of its hash tag, modulo 16384. The hash
/// tag is the text between the first '{' and the next '}'; if that is missing or empty, the entire
/// key is hashed. Thread-safe. Source: Redis cluster specification, "Key distribution model" and
/// "Hash tags".
SlotIndex key_slot(std::string_view key);

/// The partition that holds `slot` in a ring of `partition_count` partitions (1..16384).
constexpr PartitionIndex partition_of_slot(SlotIndex slot, std::uint32_t partition_count) {
  return static_cast<PartitionIndex>(std::uint32_t{slot} * partition_count / kSlotCount);
}

/// Returns the range of slots that a partition holds. `partition` must be less than
/// `partition_count`.
constexpr SlotRange slot_range(PartitionIndex partition, std::uint32_t partition_count) {
  const auto begin_of = [partition_count](std::uint32_t p) {
    return (p * kSlotCount + partition_count - 1) / partition_count;
  };
  return {static_cast<SlotIndex>(begin_of(partition)),
          static_cast<SlotIndex>(begin_of(partition + 1) - 1)};
}

}  // namespace kindred
