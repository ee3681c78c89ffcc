#pragma once

#include <cstddef>
#include <cstdint>

#include "protocol/record/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/leader_messages.h"

// The encoding of a LeaderMessageBody: its index in the variant, then the fields that
// leader_fields.h lists.
namespace kindred {

/// An upper bound of what store_leader_body() writes.
[[nodiscard]] size_t leader_body_bytes_max(const LeaderMessageBody& body);
/// Returns the end of what it wrote.
char* store_leader_body(char* to, const LeaderMessageBody& body);
/// Consumes the rest of `bytes`. Returns false if they are malformed or name a key outside the
/// slots of `partition`. The body owns its values; large ones share the ByteBlock that they arrived
/// in.
[[nodiscard]] bool load_leader_body(ByteReader& bytes, const KeyPartitions& partitions,
                                    uint16_t partition, LeaderMessageBody* body);

}  // namespace kindred
