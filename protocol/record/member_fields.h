#pragma once

#include "replication/base/fields.h"
#include "replication/membership/cluster.h"

namespace kindred::codec {

void fields(auto& io, Of<membership::Address> auto& address) {
  io(address.host, address.port);
  io.check(address.host.size() <= membership::kNameBytesMax);
}

/// These fields describe the node itself. The cluster configuration adds the member's flags.
void fields(auto& io, Of<membership::Member> auto& member) {
  io(member.id, member.directory, member.name, member.client_address, member.peer_address);
  io(member.zone, member.weight, member.datacenter);
}

/// Builds a Ring from decoded values. If they are invalid, it marks `input` as failed and returns
/// an empty ring. All zeros are valid, and stand for a configuration that has no ring yet.
inline Ring checked_ring(ByteReader& input, uint32_t partitions, uint32_t replicas,
                         uint32_t list_length, std::vector<NodeId> owners, size_t layers) {
  if (partitions == 0 && replicas == 0 && list_length == 0 && owners.empty()) {
    return {};
  }
  std::optional<Ring> ring = Ring::make(partitions, replicas, list_length, std::move(owners),
                                        static_cast<uint32_t>(layers));
  input.expect(ring.has_value());
  return std::move(ring).value_or(Ring());
}

}  // namespace kindred::codec
