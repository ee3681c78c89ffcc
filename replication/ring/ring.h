#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "replication/ring/slot.h"

namespace kindred {

using NodeId = std::uint64_t;

/// The properties of a member that affect partition placement. Ids must be unique.
struct ClaimMember {
  NodeId id = 0;
  std::uint32_t weight = 1;  // From 0 to kWeightMax. Weight 0 means no partitions.
  std::string zone;
  std::string datacenter = {};
};

inline constexpr std::uint32_t kWeightMax = 1'000'000;

/// The maximum number of layers in a ring. A layer is a set of partitions that covers all hash
/// slots. There is a default layer, and one for each key pattern with its own replication factor.
inline constexpr std::uint32_t kLayersMax = 16;

/// Returns how many layers (sets of `slot_partitions` partitions) a ring can have, given that
/// partition numbers must fit in 16 bits.
constexpr std::uint32_t layers_max(std::uint32_t slot_partitions) {
  return std::min(kLayersMax, 65'536 / slot_partitions);
}

/// Maps each partition to its preference list, the ordered list of nodes that hold its replicas.
/// The lists can differ in length during membership changes, or if key patterns have their own
/// replication factors. Immutable and thread-safe.
class Ring {
 public:
  Ring() = default;

  /// Builds a ring from concatenated preference lists, each padded with zeros to `list_length`
  /// entries. `list_length` must not exceed `replicas`, and `partition_count` covers all layers.
  /// Returns nullopt if the sizes are invalid or a list has a duplicate or a gap, so untrusted
  /// input is safe.
  static std::optional<Ring> make(std::uint32_t partition_count, std::uint32_t replicas,
                                  std::uint32_t list_length, std::vector<NodeId> flat_replicas,
                                  std::uint32_t layers = 1);

  /// Returns the total number of partitions, including the additional ones for key patterns with
  /// their own replication factor.
  std::uint32_t partition_count() const { return partition_count_; }
  std::uint32_t layers() const { return layers_; }
  /// Returns Q, the number of partitions that the hash slots are divided into.
  std::uint32_t slot_partitions() const { return partition_count_ / layers_; }
  SlotRange slots_of(PartitionIndex partition) const {
    return slot_range(partition % slot_partitions(), slot_partitions());
  }
  /// Returns the largest replication factor of any partition. A given partition may have fewer
  /// replicas.
  std::uint32_t replicas() const { return replicas_; }
  /// Returns the length of the longest preference list.
  std::uint32_t list_length() const { return list_length_; }

  /// Returns the preference list as a view into the ring. `partition` must be in range.
  std::span<const NodeId> owners(PartitionIndex partition) const {
    return {owners_.data() + std::size_t{partition} * list_length_,
            lengths_.empty() ? list_length_ : lengths_[partition]};
  }
  /// Returns all partitions' replica lists, concatenated and padded as make() expects.
  std::span<const NodeId> flat_replicas() const { return owners_; }

  /// Returns the partition that holds the slot's keys, except keys whose pattern has its own
  /// replication factor (see KeyPartitions).
  PartitionIndex partition_of(SlotIndex slot) const {
    return partition_of_slot(slot, slot_partitions());
  }
  bool owns(PartitionIndex partition, NodeId node) const;

  bool operator==(const Ring&) const = default;

 private:
  std::uint32_t partition_count_ = 0;
  std::uint32_t layers_ = 1;
  std::uint32_t replicas_ = 0;
  std::uint32_t list_length_ = 0;
  std::vector<NodeId> owners_;
  /// The length of each preference list, or empty if they all have `list_length_` entries.
  std::vector<std::uint8_t> lengths_;
};

/// Returns a portable, non-cryptographic hash that lets operators compare rings across nodes.
std::uint64_t ring_hash(const Ring& ring);

/// Returns how many replicas must be transferred to change ring `from` into `to`. Both must have
/// the same partition count.
std::uint64_t replicas_to_transfer(const Ring& from, const Ring& to);

}  // namespace kindred
