#pragma once

#include "replication/causal/state.h"
#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"
#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_counts.h"

namespace kindred::types {

/// Executes XPENDING. With a range, it returns each entry's id, consumer, idle time and delivery
/// count. Without one, it returns the total in `integer`, and as items the lowest id, the highest
/// id and each consumer with its count.
[[nodiscard]] Outcome list_pending_entries(const ElementRequest& request, const Stream& stream,
                                           const StreamCounts& counts, uint64_t now_ms);

/// Executes XGROUP, XREADGROUP, XACK, XCLAIM or XAUTOCLAIM.
[[nodiscard]] Outcome write_to_groups(const ElementRequest& request, State* state, uint64_t now_ms,
                                      const MutationLimits& limits);

}  // namespace kindred::types
