#include "replication/ring/ring.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/ring/mix.h"

namespace kindred {
namespace {

/// Returns the list's length without trailing zeros, or nullopt if a node follows a zero.
std::optional<std::uint8_t> length_of(std::span<const NodeId> list) {
  const auto end = std::ranges::find(list, NodeId{0});
  if (std::any_of(end, list.end(), [](NodeId node) { return node != 0; })) {
    return std::nullopt;
  }
  return static_cast<std::uint8_t>(end - list.begin());
}

bool has_duplicate(std::span<const NodeId> list) {
  return std::ranges::any_of(list, [&](NodeId node) { return std::ranges::count(list, node) > 1; });
}

}  // namespace

std::optional<Ring> Ring::make(std::uint32_t partition_count, std::uint32_t replicas,
                               std::uint32_t list_length, std::vector<NodeId> flat_replicas,
                               std::uint32_t layers) {
  if (layers == 0 || partition_count == 0 || partition_count % layers != 0 ||
      partition_count / layers > kSlotCount || layers > layers_max(partition_count / layers) ||
      replicas == 0 || replicas > UINT8_MAX || list_length > replicas ||
      flat_replicas.size() != std::uint64_t{partition_count} * list_length) {
    return std::nullopt;
  }
  Ring ring;
  ring.partition_count_ = partition_count;
  ring.layers_ = layers;
  ring.replicas_ = replicas;
  ring.list_length_ = list_length;
  ring.owners_ = std::move(flat_replicas);
  std::vector<std::uint8_t> lengths;
  for (PartitionIndex partition = 0; partition < partition_count; ++partition) {
    const std::optional<std::uint8_t> length = length_of(ring.owners(partition));
    if (!length.has_value() || has_duplicate(ring.owners(partition).first(*length))) {
      return std::nullopt;
    }
    lengths.push_back(*length);
  }
  if (std::ranges::any_of(lengths,
                          [list_length](std::uint8_t length) { return length != list_length; })) {
    ring.lengths_ = std::move(lengths);
  }
  return ring;
}

bool Ring::owns(PartitionIndex partition, NodeId node) const {
  const auto list = owners(partition);
  return std::ranges::find(list, node) != list.end();
}

std::uint64_t ring_hash(const Ring& ring) {
  std::uint64_t hash = ring_detail::mix(ring.partition_count(), ring.replicas());
  hash = ring_detail::mix(hash, ring.list_length());
  if (ring.layers() > 1) {
    hash = ring_detail::mix(hash, ring.layers());
  }
  for (const NodeId node : ring.flat_replicas()) {
    hash = ring_detail::mix(hash, node);
  }
  return hash;
}

std::uint64_t replicas_to_transfer(const Ring& from, const Ring& to) {
  KINDRED_ASSERT(from.partition_count() == to.partition_count(),
                 "Compared rings have the same partition count.");
  std::uint64_t count = 0;
  for (PartitionIndex partition = 0; partition < to.partition_count(); ++partition) {
    for (const NodeId node : to.owners(partition)) {
      count += from.owns(partition, node) ? 0 : 1;
    }
  }
  return count;
}

}  // namespace kindred
