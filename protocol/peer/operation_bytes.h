#pragma once

#include <cstddef>

#include "protocol/record/bytes.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/operation.h"

// Operations and outcomes within peer messages. A store function writes at most the matching
// `bytes_max` and returns the end of what it wrote. A load function returns false for malformed
// input, and its result borrows the input.
namespace kindred {

/// An operation must be the last field of its message, because its value has no length.
[[nodiscard]] size_t operation_bytes_max(const Operation& operation);
char* store_operation(char* to, const Operation& operation);
[[nodiscard]] bool load_operation(ByteReader& body, const KeyPartitions& partitions,
                                  Operation* operation);

[[nodiscard]] size_t outcome_bytes_max(const Outcome& outcome);
char* store_outcome(char* to, const Outcome& outcome);
[[nodiscard]] bool load_outcome(ByteReader& body, Outcome* outcome);

}  // namespace kindred
