#include "replication/types/read_reply.h"

#include "replication/types/elements.h"
#include "replication/types/read_answer.h"
#include "replication/types/resolution.h"

namespace kindred {

namespace {

ReadConflict resolve_versions(const ReadQuery& question, const Resolve& resolvers,
                              Outcome* outcome) {
  State& state = outcome->state;
  const bool wants_state = (question.flags & op_flag::kWantState) != 0;
  const bool wants_resolved = (question.flags & op_flag::kWantResolved) != 0;
  if (question.kind != OpKind::kRead || (wants_state && !wants_resolved)) {
    return ReadConflict::kSeen;
  }
  const Resolution resolution(state, question.keyspace, question.key, question.now_ms, resolvers);
  if (resolution.is_made() && wants_state) {
    outcome->has_value = true;
    outcome->value = resolution.shown()->value;
  } else if (resolution.is_made()) {
    const Sibling made = *resolution.shown();
    state.siblings.assign(1, made);
  }
  return resolution.living() > 1 ? ReadConflict::kHidden : ReadConflict::kSeen;
}

}  // namespace

ReadConflict build_read_reply(const ReadQuery& question, const Resolve& resolvers,
                              Outcome* outcome) {
  const bool holds_elements = has_elements(outcome->state);
  const bool is_of_elements = holds_elements && is_collection(outcome->state, question.now_ms);
  const bool wants_state = (question.flags & op_flag::kWantState) != 0;
  if (!is_of_elements && holds_elements && !wants_state) {
    drop_elements(&outcome->state);
  }
  const ReadConflict conflict = outcome->state.siblings.size() > 1 && !is_of_elements
                                    ? resolve_versions(question, resolvers, outcome)
                                    : ReadConflict::kNone;
  if (wants_state && (question.flags & op_flag::kWithoutValues) != 0) {
    // WATCH compares only write ids, so the string values can be dropped.
    for (Sibling& sibling : outcome->state.siblings) {
      if (sibling.type == kTypeString) {
        sibling.value = Value{};
      }
    }
  } else if ((is_of_elements && !wants_state) ||
             (question.flags & (op_flag::kWantAnswer | op_flag::kWithoutValues)) != 0) {
    answer_read(question.flags, question.bytes, question.now_ms, outcome);
  }
  return conflict;
}

bool is_slow_to_reply(const ReadQuery& question, const State& state) {
  // A key with more elements than this is not processed in the background. The timeout for
  // background work depends only on the size in bytes, and would be too short for that many
  // elements.
  constexpr size_t kMany = 4096;
  if (state.siblings.size() > kMany || value_bytes(state) < kBackgroundBytesMin) {
    return false;
  }
  return has_elements(state) ? (question.flags & op_flag::kWantAnswer) != 0
                             : state.siblings.size() > 1 && question.keyspace != nullptr;
}

}  // namespace kindred
