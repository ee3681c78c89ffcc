#include "replication/types/execution/read_reply.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/types/collections/collection.h"
#include "replication/types/collections/elements.h"
#include "replication/types/key.h"
#include "replication/types/mutation.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

/// Removes all collection elements and TTL markers, keeping only string versions.
void drop_elements(State* state) {
  erase_siblings(*state, [](const Sibling& sibling) { return sibling.type != kTypeString; });
}

/// Returns whether a read must receive the stored elements. Key migration needs them, and so does
/// DGET if the version vector alone cannot serve as the client's context.
bool needs_stored_chunks(const State& head, OpFlags flags, std::string_view query) {
  return (flags & op_flag::kWantState) != 0 &&
         (query.empty() || !head.context.dots().empty() ||
          head.context.vector().size() > kClientContextEntriesMax);
}

/// Answers a read without a command on a collection of type kTypeChunk. The outcome's state holds
/// an ordinary string.
std::optional<Outcome> read_large_string(const Collection& chunks, OpFlags flags,
                                         std::string_view query, uint64_t now_ms) {
  if (needs_stored_chunks(chunks.head(), flags, query)) {
    return std::nullopt;
  }
  Outcome outcome;
  outcome.state = chunks.head();
  outcome.is_abridged = (flags & ~op_flag::kVersioned) == op_flag::kWantState;
  const std::optional<ChunkedString> string =
      chunks.is_fully_expired(now_ms) ? std::nullopt : ChunkedString::open(chunks);
  if (string) {
    const bool is_partial = (flags & op_flag::kWithoutValues) != 0;
    outcome.state.siblings.push_back(string->version(is_partial ? 0 : kChunkedBytesMax));
  }
  return outcome;
}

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
  std::optional<Outcome> outcome(std::in_place);
  const uint64_t count = all.count_at(now_ms);
  outcome->detail = ElementCount{count};
  outcome->is_abridged = true;
  Sibling other;
  const bool may_hide_newest = all.has_field_ttls() || all.has_counters();
  if (uint64_t seed = 0; may_hide_newest && count > 0) {
    // The newest element may have expired or be a reset, so another one has to show the type.
    other = all.random_element(now_ms, &seed);
    request.args.push_back(element_of(other).name);
  }
  outcome->state = all.part_with({request.args.data(), request.args.size()});
  const Dot newest = all.primary().root().newest;
  if (!may_hide_newest && outcome->state.find(newest) == nullptr) {
    Siblings& siblings = outcome->state.siblings;
    all.primary().visit_dots(newest, newest, [&siblings](const Sibling& element) {
      siblings.push_back(element);
      return false;
    });
    sort_by_dot({siblings.data(), siblings.size()});
  }
  return outcome;
}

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

Resolution::Resolution(const State& state, const Keyspace* keyspace, const KeyRef& key,
                       uint64_t now_ms, const Resolve& by)
    : shown_(winner(state, now_ms)), living_(shown_ == nullptr ? 0 : 1) {
  if (const auto collection = collection_of(state, now_ms); collection) {
    computed_ = *collection;
    shown_ = &computed_;
    return;
  }
  if (state.siblings.size() < 2) {
    return;
  }
  const ExpiryTimes expiry(state);
  living_ = static_cast<size_t>(std::ranges::count_if(
      state.siblings, [&](const Sibling& sibling) { return expiry.is_alive(sibling, now_ms); }));
  if (living_ > 1 && keyspace != nullptr && keyspace->resolver != kResolverLww) {
    resolve(state, *keyspace, key, now_ms, by);
  }
}

void Resolution::resolve(const State& state, const Keyspace& keyspace, const KeyRef& key,
                         uint64_t now_ms, const Resolve& by) {
  std::vector<std::string_view> values;
  bool are_strings = true;
  uint64_t expire_at_ms = 1;
  const ExpiryTimes expiry(state);
  for (const Sibling& sibling : state.siblings) {
    if (!expiry.is_alive(sibling, now_ms)) {
      continue;
    }
    values.push_back(sibling.value.bytes());
    are_strings &= sibling.type == kTypeString;
    const bool is_for_ever = sibling.expire_at_ms == 0 || expire_at_ms == 0;
    expire_at_ms = is_for_ever ? 0 : std::max(expire_at_ms, sibling.expire_at_ms);
  }
  std::sort(values.begin(), values.end());
  values.erase(std::unique(values.begin(), values.end()), values.end());
  if (values.size() == 1 && are_strings) {
    return;
  }
  std::string resolved;
  if (!are_strings || keyspace.resolver == kResolverSiblings ||
      !by(keyspace.resolver, key, values, &resolved)) {
    is_open_ = true;
    return;
  }
  computed_.dot = shown_->dot;
  // The merged value has the latest expiry time of the versions that it was built from.
  computed_.expire_at_ms = expire_at_ms;
  computed_.value = Value::copied(resolved);
  shown_ = &computed_;
}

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
