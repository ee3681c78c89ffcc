#pragma once

#include <cstdint>
#include <string_view>

#include "replication/ports/operation.h"
#include "replication/types/mutation.h"

namespace kindred::types {

/// Turns the key's state in `outcome` into the reply to a read. If `flags` has kWantAnswer, this
/// evaluates the encoded query `query`, such as an HGET or STRLEN. If it has kWithoutValues, the
/// values are stripped. A collection's elements are replaced by one entry with its type and expiry
/// time. Do not call this for reads that want the raw state (kWantState).
void answer_read(uint16_t flags, std::string_view query, uint64_t now_ms, Outcome* outcome);

/// Answers an ElementRequest on an existing collection without copying or consuming `state`.
/// Returns false for any other kind of read.
[[nodiscard]] bool answer_elements(uint16_t flags, std::string_view query, const State& state,
                                   const OmittedElements& omitted, const Sibling* shown,
                                   uint64_t now_ms, Outcome* outcome);

}  // namespace kindred::types
