#include "replication/types/stream/stream_outcomes.h"

namespace kindred::types {

Outcome stream_error_outcome(StreamError error) {
  Outcome outcome;
  outcome.integer = static_cast<int64_t>(error);
  return outcome;
}

Outcome apply_stream_change(StreamChange& change, Outcome outcome, State* state, uint64_t now_ms,
                            const MutationLimits& limits) {
  if (const OutcomeCode code = change.apply(state, now_ms, limits); code != OutcomeCode::kOk) {
    return failure(code);
  }
  outcome.applied = true;
  return outcome;
}

std::optional<std::vector<StreamId>> ids_of(const ElementRequest& request, size_t first) {
  std::vector<StreamId> ids;
  for (size_t i = first; i < request.arguments.size(); ++i) {
    const auto id = id_from(request.arguments[i]);
    if (!id) {
      return std::nullopt;
    }
    ids.push_back(*id);
  }
  return ids;
}

void encode_stream_entry(const StreamEntry& entry, ItemWriter* items) {
  items->add(bytes_of(entry.id));
  items->add(entry.fields);
}

}  // namespace kindred::types
