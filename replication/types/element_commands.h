#pragma once

#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/elements.h"
#include "replication/types/mutation.h"

namespace kindred {

/// More elements than this a collection does not take: now and then all of them go to another node.
inline constexpr size_t kElementsMax = size_t{1} << 24;

/// So many elements Redis packs into one piece of memory (hash-max-listpack-entries), and tells in
/// one page.
inline constexpr size_t kPackedElementsMax = 128;

/// Their names, and their values where the type has some, as items.
[[nodiscard]] Outcome tell_all(uint8_t type, const std::vector<Element>& elements);

/// A request that reads, on a key that shows its type, or nothing.
[[nodiscard]] Outcome run_read(const ElementRequest& request, const State& state, uint64_t now_ms,
                               const MutationLimits& limits);

/// The same of one that writes. What it refuses changes nothing. New elements have no dots.
[[nodiscard]] Outcome run_write(const ElementRequest& request, State* state, uint64_t now_ms,
                                const MutationLimits& limits);

/// DPUT and DDEL of a field (ElementRequest::is_of_versions()).
[[nodiscard]] Outcome replace_versions(const ElementRequest& request, const ClientContext& context,
                                       State* state, uint64_t now_ms, const MutationLimits& limits);

/// How many a client sees: of a stream, the entries.
[[nodiscard]] size_t count_elements(const State& state, uint8_t type, uint64_t now_ms);

/// OBJECT ENCODING, as Redis 7.0 would hold such a collection by default.
[[nodiscard]] std::string_view encoding_of_elements(const State& state, uint8_t type,
                                                    uint64_t now_ms);

}  // namespace kindred
