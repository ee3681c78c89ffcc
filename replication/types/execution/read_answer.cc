#include "replication/types/execution/read_answer.h"

#include <utility>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/execution/large_strings.h"
#include "replication/types/key.h"
#include "replication/types/outcomes.h"

namespace kindred::types {
namespace {

/// Executes DGET on a large collection; see read_collection(). Without loading all elements, the
/// context token for the client can be built only from the key's version vector. This therefore
/// returns nullopt if the vector is too long for a token or does not cover all known writes.
std::optional<Outcome> read_versions(const Collection& all, std::string_view query,
                                     uint64_t now_ms) {
  Command request;
  const CausalContext& known = all.head().context;
  if (!decode_command(query, &request) || all.has_passed_expiry(now_ms) ||
      all.size() == all.expiry_markers().size() || !known.dots().empty() ||
      known.vector().size() > kClientContextEntriesMax) {
    return std::nullopt;
  }
  CollectionSubset subset(all, now_ms);
  subset.add_names({request.args.data(), request.args.size()});
  std::optional<Outcome> outcome = count_outcome(all.count_at(now_ms));
  outcome->is_answered = true;
  if (uint64_t seed = 0; all.has_field_ttls() && outcome->integer > 0) {
    // The newest element may have expired, so another one has to show the type.
    subset.add_element(random_element(all, now_ms, &seed));
  }
  outcome->state = subset.state();
  const Dot newest = all.primary().root().newest;
  if (!all.has_field_ttls() && outcome->state.find(newest) == nullptr) {
    Siblings& siblings = outcome->state.siblings;
    all.primary().visit_dots(newest, newest, [&siblings](const Sibling& element) {
      siblings.push_back(element);
      return false;
    });
    sort_by_dot({siblings.data(), siblings.size()});
  }
  return outcome;
}

}  // namespace

void answer_read(const ReadQuery& query, Outcome* outcome) {
  State& state = outcome->state;
  if ((query.flags & op_flag::kWantAnswer) != 0) {
    Key(state, query.now_ms).run(query.interpreter, query.bytes, outcome);
  }
  if (const std::optional<Sibling> collection = collection_of(state, query.now_ms)) {
    State shown_alone;  // Swapping with a new state frees the elements' memory.
    shown_alone.siblings.push_back(*collection);
    std::swap(state.siblings, shown_alone.siblings);
  } else if (has_elements(state)) {
    drop_elements(&state);
  }
  if ((query.flags & (op_flag::kWithoutValues | op_flag::kWantAnswer)) != 0) {
    for (Sibling& sibling : state.siblings) {
      sibling.value = Value{};
    }
  }
}

Outcome answer_in_place(const ReadQuery& query, Key& key, const State& head) {
  Outcome outcome;
  outcome.state.context = head.context;
  outcome.state.floor = head.floor;
  if (const Sibling* shown = key.shown()) {
    outcome.state.siblings.push_back(*shown);
    if ((query.flags & (op_flag::kWithoutValues | op_flag::kWantAnswer)) != 0) {
      outcome.state.siblings.back().value = Value{};
    }
  }
  if ((query.flags & op_flag::kWantAnswer) != 0) {
    key.run(query.interpreter, query.bytes, &outcome);
  }
  return outcome;
}

std::optional<Outcome> read_collection(const Collection& all, const ReadQuery& query) {
  if ((query.flags & op_flag::kWantAnswer) == 0 && all.type() == kTypeChunk) {
    return read_large_string(all, query.flags, query.bytes, query.now_ms);
  }
  if ((query.flags & (op_flag::kWantAnswer | op_flag::kWantState)) == op_flag::kWantState) {
    return read_versions(all, query.bytes, query.now_ms);
  }
  Key key(all, query.now_ms);
  return answer_in_place(query, key, all.head());
}

}  // namespace kindred::types
