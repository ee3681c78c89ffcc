#include "replication/types/execution/read_reply.h"

#include "replication/types/collections/elements.h"
#include "replication/types/execution/read_answer.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

ReadConflict resolve_versions(const ReadQuery& query, const Resolve& resolvers, Outcome* outcome) {
  State& state = outcome->state;
  const bool wants_state = (query.flags & op_flag::kWantState) != 0;
  const bool wants_resolved = (query.flags & op_flag::kWantResolved) != 0;
  if (query.kind != OpKind::kRead || (wants_state && !wants_resolved)) {
    return ReadConflict::kSeen;
  }
  const Resolution resolution(state, query.keyspace, query.key, query.now_ms, resolvers);
  if (resolution.is_computed() && wants_state) {
    outcome->has_value = true;
    outcome->value = resolution.shown()->value;
  } else if (resolution.is_computed()) {
    const Sibling made = *resolution.shown();
    state.siblings.assign(1, made);
  }
  return resolution.living() > 1 ? ReadConflict::kHidden : ReadConflict::kSeen;
}

}  // namespace

ReadConflict build_read_reply(const ReadQuery& query, const Resolve& resolvers, Outcome* outcome) {
  if (needs_lost_value(query.flags, outcome->state)) {
    outcome->code = OutcomeCode::kDamaged;
    return ReadConflict::kNone;
  }
  // A read of the state keeps the chunks, because a client's context must cover them.
  if ((query.flags & op_flag::kWantState) == 0 && shows_chunks(outcome->state, query.now_ms)) {
    outcome->state = join_chunks(outcome->state, (query.flags & op_flag::kWithoutValues) == 0);
  }
  const bool holds_elements = has_elements(outcome->state);
  const bool is_live_collection = holds_elements && is_collection(outcome->state, query.now_ms);
  const bool wants_state = (query.flags & op_flag::kWantState) != 0;
  if (!is_live_collection && holds_elements && !wants_state) {
    drop_elements(&outcome->state);
  }
  const ReadConflict conflict = outcome->state.siblings.size() > 1 && !is_live_collection
                                    ? resolve_versions(query, resolvers, outcome)
                                    : ReadConflict::kNone;
  if (wants_state && (query.flags & op_flag::kWithoutValues) != 0) {
    // WATCH compares only write ids, so the string values can be dropped.
    for (Sibling& sibling : outcome->state.siblings) {
      if (sibling.type == kTypeString) {
        sibling.value = Value{};
      }
    }
  } else if ((is_live_collection && !wants_state) ||
             (query.flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) != 0) {
    answer_read(query, outcome);
  }
  return conflict;
}

bool is_slow_to_reply(const ReadQuery& query, const State& state) {
  // A key with more elements than this is not processed in the background. The timeout for
  // background work depends only on the size in bytes, and would be too short for that many
  // elements.
  constexpr size_t kMany = 4096;
  if (state.siblings.size() > kMany || value_bytes(state) < kBackgroundBytesMin) {
    return false;
  }
  return has_elements(state) ? (query.flags & op_flag::kWantAnswer) != 0
                             : state.siblings.size() > 1 && query.keyspace != nullptr;
}

}  // namespace kindred::types
