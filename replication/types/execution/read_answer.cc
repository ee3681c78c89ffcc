#include "replication/types/execution/read_answer.h"

#include <optional>
#include <utility>

#include "replication/types/collections/elements.h"
#include "replication/types/data_type.h"
#include "replication/types/outcomes.h"
#include "replication/types/string/string_read.h"

namespace kindred::types {

namespace {

/// Moves `answer` into `outcome`, but keeps the state and quorum information of the read.
void take_answer(Outcome answer, Outcome* outcome) {
  answer.state = std::move(outcome->state);
  answer.strict = outcome->strict;
  answer.epoch = outcome->epoch;
  *outcome = std::move(answer);
}

void answer_request(std::string_view bytes, const Sibling* shown, uint64_t now_ms,
                    Outcome* outcome) {
  ElementRequest request;
  if (!decode_request(bytes, &request) || request.writes()) {
    outcome->code = OutcomeCode::kStorageFailed;
  } else if (shown != nullptr && shown->type != request.type) {
    outcome->code = OutcomeCode::kWrongType;
  } else {
    take_answer(data_type(request.type).read(request, outcome->state, now_ms, MutationLimits{}),
                outcome);
  }
  outcome->is_answered = true;
}

void answer_string_query(std::string_view bytes, const Sibling* shown, uint64_t now_ms,
                         Outcome* outcome) {
  StringQuery query;
  if (!decode_string_query(bytes, &query)) {
    return;
  }
  const bool is_collection = shown != nullptr && shown->type != kTypeString;
  if (shown != nullptr && query.what == StringQuery::What::kSize) {
    const State& state = outcome->state;
    const size_t count = is_collection ? data_type(shown->type).count(state, now_ms) : 1;
    take_answer(size_outcome(count, value_bytes(state)), outcome);
  } else if (is_collection && query.what == StringQuery::What::kEncoding) {
    outcome->has_value = true;
    outcome->value = Value::copied(data_type(shown->type).object_encoding(outcome->state, now_ms));
  } else if (is_collection && query.what == StringQuery::What::kContents) {
    const ElementRequest request = contents_request(shown->type);
    take_answer(data_type(request.type).read(request, outcome->state, now_ms, MutationLimits{}),
                outcome);
    outcome->integer = shown->type;
  } else {
    evaluate_string_query(query, shown, outcome);
  }
  outcome->is_answered = true;
}

}  // namespace

bool answer_elements(uint16_t flags, std::string_view query, const State& state,
                     const OmittedElements& omitted, const Sibling* shown, uint64_t now_ms,
                     Outcome* outcome) {
  ElementRequest request;
  const bool is_collection = shown != nullptr && shown->type != kTypeString;
  if (!is_collection || (flags & op_flag::kWantAnswer) == 0 || !decode_request(query, &request) ||
      request.writes()) {
    return false;
  }
  if (shown->type == request.type) {
    *outcome =
        data_type(request.type).read(request, state, now_ms, MutationLimits{.omitted = omitted});
  } else {
    outcome->code = OutcomeCode::kWrongType;
  }
  outcome->is_answered = true;
  Sibling shown_alone = *shown;
  shown_alone.value = Value{};
  outcome->state.siblings.assign(1, shown_alone);
  return true;
}

void answer_read(uint16_t flags, std::string_view query, uint64_t now_ms, Outcome* outcome) {
  State& state = outcome->state;
  const std::optional<Sibling> collection = collection_of(state, now_ms);
  const Sibling* shown = collection ? &*collection : winner(state, now_ms);
  if ((flags & op_flag::kWantAnswer) != 0) {
    if (is_element_request(query)) {
      answer_request(query, shown, now_ms, outcome);
    } else {
      answer_string_query(query, shown, now_ms, outcome);
    }
  }
  if (collection) {
    State shown_alone;  // Swapping with a new state frees the elements' memory.
    shown_alone.siblings.push_back(*collection);
    std::swap(state.siblings, shown_alone.siblings);
  } else if (has_elements(state)) {
    drop_elements(&state);
  }
  if ((flags & op_flag::kWithoutValues) != 0 || outcome->is_answered) {
    for (Sibling& sibling : state.siblings) {
      sibling.value = Value{};
    }
  }
}

}  // namespace kindred::types
