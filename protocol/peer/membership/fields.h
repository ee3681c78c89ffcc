#pragma once

#include "protocol/record/member_fields.h"
#include "protocol/record/node_file.h"
#include "replication/membership/node_record.h"

// The fields that membership messages share with the node record, which is a node's membership
// state on disk.
namespace kindred::codec {

/// The input of a Reader that may meet a cluster configuration.
struct MembershipInput : ByteReader {
  /// The result of decoding the last configuration.
  record::ClusterBytes config_status = record::ClusterBytes::kValid;
};

/// A configuration is embedded with its own format version and checksum.
void fields(auto& io, Of<membership::ClusterConfig> auto& config) {
  if constexpr (kIsReader<decltype(io)>) {
    const std::string_view bytes = io.stream.sized();
    io.check([&] {
      io.stream.config_status = record::decode_cluster(bytes, &config);
      return io.stream.config_status == record::ClusterBytes::kValid && is_valid(config);
    });
  } else {
    std::string bytes;
    record::encode_cluster(config, &bytes);
    io(bytes);
  }
}

void fields(auto& io, Of<membership::AddressBook> auto& book) {
  io.list(book.entries, membership::kMembersMax, [&io](auto& entry) {
    io(entry.node, entry.version, entry.peer_address, entry.client_address);
    for (const membership::Address* address : {&entry.peer_address, &entry.client_address}) {
      io.check(!address->host.empty() && address->port != 0);
    }
  });
}

void fields(auto& io, Of<membership::Promise> auto& promise) {
  io(promise.node, promise.directory, promise.address, promise.cluster);
}

void fields(auto& io, Of<membership::ConfigNumber> auto& number) {
  io(number.generation, number.epoch);
}

void fields(auto& io, Of<membership::Ballot> auto& ballot) {
  io(ballot.number, ballot.node);
}

}  // namespace kindred::codec
