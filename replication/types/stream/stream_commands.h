#pragma once

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"
#include "replication/types/stream/stream_requests.h"

namespace kindred::types {

// These implement DataType::read() and DataType::write() for stream requests.

[[nodiscard]] Outcome run_stream_read(const ElementRequest& request, const State& state,
                                      uint64_t now_ms);
[[nodiscard]] Outcome write_to_stream(const ElementRequest& request, State* state, uint64_t now_ms,
                                      const MutationLimits& limits);

class Collection;
/// Executes a stream read on a large stream. It may throw pages::PageFault.
[[nodiscard]] Outcome run_stream_read(const ElementRequest& request, const Collection& all,
                                      uint64_t now_ms);

struct StreamTrim;
/// Returns how many of a stream's `size` entries to remove, given that `over` of them are beyond
/// the MAXLEN or MINID threshold. Approximate trimming ("~") may remove fewer than `over`.
[[nodiscard]] size_t entries_to_trim(const StreamTrim& trim, size_t over, size_t size);

}  // namespace kindred::types
