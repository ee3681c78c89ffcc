#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ring/slot.h"

namespace kindred {

/// Maps keys to partitions. The hash slots are divided into Q partitions, and such a set of Q
/// partitions is called a layer. Keys belong to layer 0 by default. Each key pattern with its own
/// replication factor gets an additional layer, so a key in layer L belongs to partition L * Q +
/// (the partition of its slot). Immutable, thread-safe and cheap to copy.
class KeyPartitions {
 public:
  /// Creates a mapping in which a key's partition depends only on its hash slot.
  // NOLINTNEXTLINE(google-explicit-constructor): most callers have only a partition count
  KeyPartitions(std::uint32_t slot_partitions = 1) : slot_partitions_(slot_partitions) {}
  /// Creates a mapping with an additional layer (set of partitions) for each key pattern in
  /// `layers`. Keys that match `layers[i]` belong to layer i + 1.
  KeyPartitions(std::uint32_t slot_partitions, std::span<const std::string> layers);

  /// Returns Q, the number of partitions that the hash slots are divided into.
  std::uint32_t slot_partitions() const { return slot_partitions_; }
  std::uint32_t layers() const {
    return layers_ == nullptr ? 1 : 1 + static_cast<std::uint32_t>(layers_->size());
  }
  /// Returns the total number of partitions, including the additional ones for key patterns with
  /// their own replication factor.
  std::uint32_t count() const { return slot_partitions_ * layers(); }

  PartitionIndex of(std::string_view key, SlotIndex slot) const {
    const PartitionIndex first = partition_of_slot(slot, slot_partitions_);
    return layers_ == nullptr ? first : first + slot_partitions_ * layer_of(key);
  }
  /// Returns the layer (set of partitions) that stores the key: the one with the most specific
  /// matching pattern, or the default layer 0 if no pattern matches.
  std::uint32_t layer_of(std::string_view key) const;
  /// Returns the layer (set of partitions) from which `layer` was split off when its key pattern
  /// got its own replication factor. `layer` must not be 0.
  std::uint32_t around(std::uint32_t layer) const;
  std::uint32_t layer_of_partition(PartitionIndex partition) const {
    return partition / slot_partitions_;
  }
  /// Returns the partition that covers the same hash slots as `partition` in layer 0, the default
  /// set of partitions.
  PartitionIndex first_layer(PartitionIndex partition) const {
    return layers_ == nullptr ? partition : partition % slot_partitions_;
  }
  /// Returns the partition that covers the same hash slots as `partition` in the given layer (set
  /// of partitions).
  std::uint16_t in_layer(PartitionIndex partition, std::uint32_t layer) const {
    return static_cast<std::uint16_t>(first_layer(partition) + layer * slot_partitions_);
  }
  SlotRange slots_of(PartitionIndex partition) const {
    return slot_range(partition % slot_partitions_, slot_partitions_);
  }

  /// Two mappings are equal if they have the same partition count and the same key patterns.
  friend bool operator==(const KeyPartitions& a, const KeyPartitions& b);

 private:
  std::uint32_t slot_partitions_;
  /// The key patterns that have their own set of partitions, or null if there are none. Entry i
  /// describes layer i + 1.
  std::shared_ptr<const std::vector<std::string>> layers_;
};

/// Returns the layer (set of partitions) with the most specific pattern that covers all keys of
/// `pattern`, or the default layer 0 if there is none. A new layer for `pattern` would take its
/// keys from the returned layer.
[[nodiscard]] std::uint32_t enclosing_layer(std::span<const std::string> layers,
                                            std::string_view pattern);

}  // namespace kindred
