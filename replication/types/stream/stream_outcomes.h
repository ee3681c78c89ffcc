#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "replication/ports/operation.h"
#include "replication/types/element_request.h"
#include "replication/types/mutation.h"
#include "replication/types/stream/stream.h"
#include "replication/types/stream/stream_requests.h"

// Helpers that build the outcomes of stream requests.

namespace kindred::types {

[[nodiscard]] Outcome stream_error_outcome(StreamError error);
/// Applies `change` and returns `outcome`, or returns an error if it cannot be applied.
[[nodiscard]] Outcome apply_stream_change(StreamChange& change, Outcome outcome, State* state,
                                          uint64_t now_ms, const MutationLimits& limits);

/// Decodes the arguments from index `first` as stream ids. Returns nullopt if one is invalid.
[[nodiscard]] std::optional<std::vector<StreamId>> ids_of(const ElementRequest& request,
                                                          size_t first);
void encode_stream_entry(const StreamEntry& entry, ItemWriter* items);

}  // namespace kindred::types
