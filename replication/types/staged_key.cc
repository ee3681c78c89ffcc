#include "replication/types/staged_key.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "replication/types/collection_subset.h"
#include "replication/types/fingerprint.h"
#include "replication/types/read_answer.h"
#include "replication/types/read_reply.h"

namespace kindred {

namespace {

/// Answers a read of a collection without copying its elements. Returns false if the key is not a
/// collection or the read needs its full state.
bool read_elements_in_place(const Operation& operation, const State& state, uint64_t now_ms,
                            Outcome* outcome) {
  std::optional<Sibling> shown =
      operation.has_flag(op_flag::kWantState) ? std::nullopt : collection_of(state, now_ms);
  if (!shown) {
    return false;
  }
  if (operation.has_flag(op_flag::kWantAnswer)) {
    return answer_elements(operation.flags, operation.value.bytes(), state, OmittedElements(),
                           &*shown, now_ms, outcome);
  }
  if (operation.has_flag(op_flag::kWithoutValues)) {
    shown->value = Value{};
  }
  outcome->state.siblings.push_back(std::move(*shown));
  return true;
}

Outcome read_staged_state(const Operation& operation, const State& state,
                          const StagingContext& context) {
  const uint64_t now_ms = context.time.now_ms;
  Outcome outcome;
  if (!read_elements_in_place(operation, state, now_ms, &outcome)) {
    outcome.state.siblings = state.siblings;
    if (!needs_no_reply_processing(operation.flags, state)) {
      build_read_reply({OpKind::kRead, operation.flags, operation.key, operation.value.bytes(),
                        context.keyspace, now_ms},
                       *context.resolve, &outcome);
    }
  }
  outcome.state.context = state.context;
  outcome.state.floor = state.floor;
  outcome.state.own();
  return outcome;
}

Outcome read_staged_collection(const Operation& operation, const Collection& all,
                               const StagingContext& context) {
  constexpr uint16_t kWatch =
      op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;
  if ((operation.flags & kWatch) == kWatch) {
    Outcome outcome;
    outcome.state = all.head();
    outcome.is_answered = true;
    outcome.integer = static_cast<int64_t>(version_fingerprint(all, context.time.now_ms));
    return outcome;
  }
  std::optional<Outcome> answer =
      read_collection(all, operation.flags, operation.value.bytes(), context.time.now_ms);
  return answer ? std::move(*answer) : read_staged_state(operation, all.full_state(), context);
}

/// Returns the first index in [low, high) for which `holds` is false, or `high` if there is none.
/// This is a binary search, so `holds` must be true up to some index and false from there on.
template <typename Predicate>
size_t end_of_prefix(size_t low, size_t high, Predicate holds) {
  // Try `low` first. The caller searches for one removed element after another, and they are often
  // adjacent.
  for (size_t probe = low; low < high; probe = low + (high - low) / 2) {
    if (holds(probe)) {
      low = probe + 1;
    } else {
      high = probe;
    }
  }
  return low;
}

/// Returns whether `after` is just `before` with one writer's version vector entry advanced to
/// `through`, which is all that a delta can express. Returns false if advancing the entry would
/// absorb writes that `before` lists individually. Such writes follow a gap, and the writes missing
/// in that gap would wrongly be marked as seen.
bool differs_by_raise(const CausalContext& before, const CausalContext& after, const Dot& through) {
  CausalContext raised = before;
  raised.raise(through.actor, through.stamp);
  return raised.dots().size() == before.dots().size() && raised == after;
}

}  // namespace

StagedKey::StagedKey(State state) : small_(std::make_shared<State>(std::move(state))) {
  small_->round = 0;
  small_->own();
}

StagedKey::StagedKey(const Collection& collection)
    : large_(std::make_shared<Collection>(collection)) {}

Outcome StagedKey::run(const Operation& operation, const StagingContext& context) {
  Outcome outcome = operation.kind != OpKind::kRead ? write(operation, context)
                    : is_large() ? read_staged_collection(operation, *large_, context)
                                 : read_staged_state(operation, head(), context);
  outcome.value.own();
  return outcome;
}

uint64_t StagedKey::fingerprint(uint64_t now_ms) const {
  return is_large() ? version_fingerprint(*large_, now_ms) : version_fingerprint(head(), now_ms);
}

// Elements are sorted by write id, so this snapshot consists of the surviving elements of `base`
// followed by the new ones. Each removed element is found by binary search, so the cost depends
// mainly on the number of changes and not on the size of the collection.
StagedEffect StagedKey::effect_since(const StagedKey& base, ActorId actor) const {
  const Dot newest_of_base = base.highest_dot();
  const size_t kept = end_of_prefix(
      0, sibling_count(), [&](size_t rank) { return sibling_at(rank).dot <= newest_of_base; });
  const size_t removed = base.sibling_count() - kept;
  const Dot through{head().context.stamp_of(actor), actor};
  StagedEffect result;
  if (kept == 0 || !(is_large() || has_elements(head())) ||
      (removed > kept && removed * sizeof(Dot) > kept * sizeof(Sibling) + value_bytes()) ||
      !differs_by_raise(base.head().context, head().context, through)) {
    result.state = full_state();
    return result;
  }
  State& delta = result.state;
  for (size_t found = 0, gap = 0; found < removed; ++found) {
    gap = end_of_prefix(gap, kept, [&](size_t rank) {
      const Sibling& own = sibling_at(rank);
      const Sibling& old = base.sibling_at(rank + found);
      return &own == &old || own.dot == old.dot;
    });
    delta.context.add_dot(base.sibling_at(gap + found).dot);
  }
  delta.siblings.reserve(sibling_count() - kept);
  for (size_t rank = kept; rank < sibling_count(); ++rank) {
    delta.context.add_dot(delta.siblings.emplace_back(sibling_at(rank)).dot);
  }
  delta.context.add_dot(through);
  delta.floor = head().floor;
  result.through = through;
  result.after = base.head().context.stamp_of(actor);
  return result;
}

State StagedKey::full_state() const {
  return is_large() ? large_->full_state() : head();
}

const State& StagedKey::head() const {
  static const State kNeverWritten;
  return small_ != nullptr ? *small_ : is_large() ? large_->head() : kNeverWritten;
}

uint64_t StagedKey::last_expiry_ms(uint64_t now_ms) const {
  uint64_t last_ms = 0;
  const auto consider = [&](const Sibling& sibling) {
    last_ms = sibling.expired(now_ms) ? std::max(last_ms, sibling.expire_at_ms) : last_ms;
  };
  if (is_large()) {
    for (const Sibling* end : large_->ends()) {
      consider(*end);
    }
  } else {
    std::ranges::for_each(head().siblings, consider);
  }
  return last_ms;
}

Dot StagedKey::highest_dot() const {
  return is_large() ? large_->highest_dot() : head().highest_dot();
}

Digest StagedKey::digest() const {
  return is_large() ? large_->digest() : kindred::digest(head());
}

uint64_t StagedKey::value_bytes() const {
  return is_large() ? large_->value_bytes() : kindred::value_bytes(head());
}

size_t StagedKey::sibling_count() const {
  return is_large() ? large_->size() : head().siblings.size();
}

const Sibling& StagedKey::sibling_at(size_t rank) const {
  return is_large() ? *large_->by_dot().at(rank) : small_->siblings[rank];
}

}  // namespace kindred
