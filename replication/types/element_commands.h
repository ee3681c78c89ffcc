#pragma once

#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/elements.h"
#include "replication/types/mutation.h"

namespace kindred {

/// The maximum number of elements in a collection. It is limited because an entire collection must
/// sometimes be sent to another node.
inline constexpr size_t kElementsMax = size_t{1} << 24;

/// Redis stores collections up to this size compactly (hash-max-listpack-entries) and returns them
/// in a single scan page.
inline constexpr size_t kPackedElementsMax = 128;

/// Builds a reply with each element's name, followed by its value if the type has values.
[[nodiscard]] Outcome encode_element_reply(uint8_t type, const std::vector<Element>& elements);

/// Executes a read request. The key must be missing or have the request's type.
[[nodiscard]] Outcome run_read(const ElementRequest& request, const State& state, uint64_t now_ms,
                               const MutationLimits& limits);

/// Executes a write request on a key that is missing or has the request's type. A rejected request
/// changes nothing. The caller must then assign dots (unique write ids) to the new elements.
[[nodiscard]] Outcome run_write(const ElementRequest& request, State* state, uint64_t now_ms,
                                const MutationLimits& limits);

/// Executes DPUT or DDEL with the FIELD option.
[[nodiscard]] Outcome replace_versions(const ElementRequest& request, const ClientContext& context,
                                       State* state, uint64_t now_ms, const MutationLimits& limits);

/// Returns the number of elements that a client sees. For a stream, only entries count.
[[nodiscard]] size_t count_elements(const State& state, uint8_t type, uint64_t now_ms);

/// Returns the OBJECT ENCODING that Redis 7.0 would report with its default settings.
[[nodiscard]] std::string_view encoding_of_elements(const State& state, uint8_t type,
                                                    uint64_t now_ms);

}  // namespace kindred
