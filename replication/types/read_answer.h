#pragma once

#include <cstdint>
#include <string_view>

#include "replication/ports/operation.h"
#include "replication/types/mutation.h"

namespace kindred {

/// Makes of what a read found, in the outcome's state, what its operation asks for by `flags`: the
/// answer to a question about a string or to a request on elements (kWantAnswer), or no values
/// (kWithoutValues). Of a collection one version stays that stands for it (collection_of()).
/// `question`: the operation's value. Not for kWantState.
void answer_read(uint16_t flags, std::string_view question, uint64_t now_ms, Outcome* outcome);

/// The same for a request on a collection that is there, whose elements stay where they are, as
/// more are to be read. False for anything else.
[[nodiscard]] bool answer_elements(uint16_t flags, std::string_view question, const State& state,
                                   const Beside& beside, const Sibling* shown, uint64_t now_ms,
                                   Outcome* outcome);

}  // namespace kindred
