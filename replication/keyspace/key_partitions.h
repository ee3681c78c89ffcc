#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ring/slot.h"

namespace kindred {

/// Maps keys to partitions. The slots are divided into Q partitions, which form layer 0. Each key
/// pattern with its own replication factor adds a layer of Q more partitions, so a key in layer l
/// belongs to partition l * Q + (the partition of its slot). Immutable, thread-safe and cheap to
/// copy.
class KeyPartitions {
 public:
  /// Creates a mapping with a single layer.
  // NOLINTNEXTLINE(google-explicit-constructor): most callers have only a partition count
  KeyPartitions(std::uint32_t slot_partitions = 1) : slot_partitions_(slot_partitions) {}
  /// `layers[i]` is the pattern of layer i + 1.
  KeyPartitions(std::uint32_t slot_partitions, std::span<const std::string> layers);

  /// Returns Q, the number of partitions in each layer.
  std::uint32_t slot_partitions() const { return slot_partitions_; }
  std::uint32_t layers() const {
    return layers_ == nullptr ? 1 : 1 + static_cast<std::uint32_t>(layers_->size());
  }
  /// Returns the number of partitions in all layers.
  std::uint32_t count() const { return slot_partitions_ * layers(); }

  PartitionIndex of(std::string_view key, SlotIndex slot) const {
    const PartitionIndex first = partition_of_slot(slot, slot_partitions_);
    return layers_ == nullptr ? first : first + slot_partitions_ * layer_of(key);
  }
  /// Returns the layer with the most specific pattern that matches the key, or 0 if none matches.
  std::uint32_t layer_of(std::string_view key) const;
  /// Returns the layer that held the keys of `layer` before it was added.
  std::uint32_t around(std::uint32_t layer) const;
  std::uint32_t layer_of_partition(PartitionIndex partition) const {
    return partition / slot_partitions_;
  }
  /// The partition of the same slots in the first layer.
  PartitionIndex first_layer(PartitionIndex partition) const {
    return layers_ == nullptr ? partition : partition % slot_partitions_;
  }
  /// The partition of the same slots in another layer.
  std::uint16_t in_layer(PartitionIndex partition, std::uint32_t layer) const {
    return static_cast<std::uint16_t>(first_layer(partition) + layer * slot_partitions_);
  }
  SlotRange slots_of(PartitionIndex partition) const {
    return slot_range(partition % slot_partitions_, slot_partitions_);
  }

  /// Two mappings are equal if they have the same partition count and layer patterns.
  friend bool operator==(const KeyPartitions& a, const KeyPartitions& b);

 private:
  std::uint32_t slot_partitions_;
  /// The patterns of layers 1 and above, or null if there is only layer 0.
  std::shared_ptr<const std::vector<std::string>> layers_;
};

/// Returns the most specific existing layer that covers all keys of `pattern`, or 0 by default. A
/// new layer for the pattern would be split off from that layer.
[[nodiscard]] std::uint32_t enclosing_layer(std::span<const std::string> layers,
                                            std::string_view pattern);

}  // namespace kindred
