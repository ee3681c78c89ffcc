#pragma once

#include <cstddef>

#include "protocol/record/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/operation.h"

// Encodes requests (Operation) and their results (Outcome) within peer messages. Each store_
// function writes at most the size given by the matching _bytes_max function and returns the end
// pointer. Each load_ function returns false for malformed input, and its result points into the
// input.
namespace kindred::peer {

/// An operation must be the last field of its message, because its value has no length prefix and
/// extends to the end of the message.
[[nodiscard]] size_t operation_bytes_max(const Operation& operation);
char* store_operation(char* to, const Operation& operation);
[[nodiscard]] bool load_operation(record::ByteReader& body, const KeyPartitions& partitions,
                                  Operation* operation);

[[nodiscard]] size_t outcome_bytes_max(const Outcome& outcome);
char* store_outcome(char* to, const Outcome& outcome);
[[nodiscard]] bool load_outcome(record::ByteReader& body, Outcome* outcome);

}  // namespace kindred::peer
