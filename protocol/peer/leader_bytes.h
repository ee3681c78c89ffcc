#pragma once

#include <cstddef>
#include <cstdint>

#include "protocol/record/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/leader_messages.h"

// The encoding of a LeaderMessageBody: its index in the variant, then the fields that
// leader_fields.h lists.
namespace kindred::peer {

/// Returns an upper bound on the number of bytes that store_leader_body() writes.
[[nodiscard]] size_t leader_body_bytes_max(const LeaderMessageBody& body);
/// Encodes `body` at `to` and returns a pointer past the last byte written.
char* store_leader_body(char* to, const LeaderMessageBody& body);
/// Decodes the rest of `bytes` into `body`. Returns false if the input is malformed. The body stays
/// valid after the input is released: small values are copied, and large ones keep a reference to
/// the buffer in which they arrived.
[[nodiscard]] bool load_leader_body(record::ByteReader& bytes, const KeyPartitions& partitions,
                                    LeaderMessageBody* body);

}  // namespace kindred::peer
