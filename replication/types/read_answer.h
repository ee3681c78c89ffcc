#pragma once

#include <cstdint>
#include <string_view>

#include "replication/ports/operation.h"
#include "replication/types/mutation.h"

namespace kindred {

/// Turns the state in `outcome` into the reply to a read. With kWantAnswer it evaluates the encoded
/// query `question`, and with kWithoutValues it strips the values. A collection is reduced to its
/// summary (see collection_of()). Do not use this with kWantState.
void answer_read(uint16_t flags, std::string_view question, uint64_t now_ms, Outcome* outcome);

/// Answers an ElementRequest on an existing collection without copying or consuming `state`.
/// Returns false for any other kind of read.
[[nodiscard]] bool answer_elements(uint16_t flags, std::string_view question, const State& state,
                                   const OmittedElements& beside, const Sibling* shown,
                                   uint64_t now_ms, Outcome* outcome);

}  // namespace kindred
