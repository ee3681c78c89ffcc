#include "replication/types/execution/workspace.h"

#include <algorithm>
#include <utility>

#include "replication/types/collections/elements.h"
#include "replication/types/data_type.h"
#include "replication/types/key.h"

namespace kindred::types {

namespace {

/// Returns whether the write creates the key or resets its TTL, so that the default TTL applies.
bool resets_ttl(const Operation& operation, const Sibling* old) {
  return old == nullptr || (operation.modification == Modification::kSet &&
                            !operation.has_flag(op_flag::kKeepExpiry));
}

}  // namespace

Workspace::Workspace(const State& state, const Sibling* old, const MutationTime& time,
                     uint64_t ttl_ms, ReadCoverage coverage, const OmittedElements& omitted,
                     bool merges)
    : time_(time), ttl_ms_(ttl_ms), coverage_(coverage), omitted_(omitted), merges_(merges) {
  const ExpiryTimes expiry(state);
  // Keep a collection until it has expired by every node's clock, because SET NX must still see it.
  if (omitted.siblings > 0 || expiry.has_field_ttls() ||
      (has_elements(state) && (merges || coverage == ReadCoverage::kPart ||
                               is_collection(state, time_.earliest_now_ms)))) {
    state_.siblings = state.siblings;
    state_.floor = state.floor;  // It identifies the header of a chunked string.
  } else if (old != nullptr) {
    state_.siblings.push_back(*old);
  }
  last_expiry_ms_ = expiry.last_passed_expiry_ms(time_.now_ms);
  may_have_ttl_markers_ = expiry.has_expiry_markers();
}

Workspace::Workspace(Siblings&& elements, const MutationTime& time, uint64_t ttl_ms,
                     ReadCoverage coverage, const OmittedElements& omitted, bool merges)
    : time_(time),
      ttl_ms_(ttl_ms),
      coverage_(coverage),
      omitted_(omitted),
      merges_(merges),
      may_have_ttl_markers_(false) {
  state_.siblings = std::move(elements);
}

void Workspace::begin_write() {
  if (may_have_ttl_markers_ && coverage_ != ReadCoverage::kPart && has_elements(state_)) {
    const uint64_t last_expiry_ms = ExpiryTimes(state_).last_passed_expiry_ms(time_.now_ms);
    if (last_expiry_ms != 0) {
      last_expiry_ms_ = std::max(last_expiry_ms_, last_expiry_ms);
      drop_dead_elements(&state_, time_.now_ms,
                         /*keeps_markers=*/coverage_ != ReadCoverage::kQuorum);
    }
  }
}

bool Workspace::has_collection() const {
  return omitted_.any_alive() || is_collection(state_, time_.now_ms);
}

void Workspace::drop_omitted() {
  omitted_ = OmittedElements();
  drops_omitted_ = true;
}

void Workspace::update_expiry(uint64_t expiry_ms) {
  may_have_ttl_markers_ = may_have_ttl_markers_ || expiry_ms != 0;
  set_collection_expiry(&state_, expiry_ms, time_.now_ms);
}

Outcome Workspace::run(const Operation& action, const MutationLimits& limits,
                       const ElementEdit* edit) {
  const bool wants_effects = action.has_flag(op_flag::kWantEffects);
  const bool existed = wants_effects && value() != nullptr;
  Outcome outcome = edit != nullptr ? run_edit(*edit, limits) : compute(action, limits);
  if (!wants_effects) {
    outcome.effects = 0;
  } else if (existed != (value() != nullptr)) {
    outcome.effects |= existed ? effect::kRemoved : effect::kCreated;
  }
  return outcome;
}

Outcome Workspace::compute(const Operation& action, const MutationLimits& limits) {
  Operation operation = action;
  if (action.kind == OpKind::kSet) {
    operation.modification = Modification::kSet;
  }
  const bool is_lock =
      operation.modification == Modification::kSet && operation.has_flag(op_flag::kIfAbsent);
  if (!is_lock) {
    begin_write();
  }
  const Sibling* old = value_at(is_lock ? time_.earliest_now_ms : time_.now_ms);
  // A HyperLogLog counts as a collection here, although clients see it as a string.
  bool is_collection = collection_.has_value();
  Mutation mutation = mutate(operation, old, time_.now_ms, limits);
  if (mutation.effect == Mutation::Effect::kRegister && mutation.expire_at_ms == 0 &&
      ttl_ms_ != 0 && resets_ttl(operation, old)) {
    mutation.expire_at_ms = time_.now_ms + ttl_ms_;
  }
  if (old == nullptr && operation.modification == Modification::kDelete && may_revive()) {
    mutation.effect = Mutation::Effect::kDelete;
    is_collection = omitted_.siblings > 0 || has_elements(state_);
  }
  apply(mutation, is_collection);
  return std::move(mutation.outcome);
}

/// Returns whether a key that looks expired has data that an unseen TTL change could bring back.
bool Workspace::may_revive() const {
  return omitted_.siblings > 0 || ExpiryTimes(state_).has_field_ttls() ||
         (coverage_ == ReadCoverage::kPart && key_size(state_).elements > 0);
}

/// Removes the TTL of a collection that is now empty, or it would apply to elements added later.
void Workspace::end_collection() {
  merges_ ? end_collection_expiry(&state_, time_.now_ms) : update_expiry(0);
}

/// Removes what a new collection must not inherit from the key's earlier contents. A hash keeps its
/// expired fields, because even a quorum may have missed their renewal.
void Workspace::begin_collection(uint8_t type) {
  const ExpiryTimes expiry(state_);
  const bool keeps_expired =
      coverage_ == ReadCoverage::kPart || (type == kTypeHash && expiry.has_field_ttls());
  erase_siblings(state_, [&](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker ? !keeps_expired && !merges_
                                             : !keeps_expired || sibling.type != type;
  });
  if (expiry.next_expiry_ms(time_.now_ms) != 0) {
    end_collection();
  }
}

Outcome Workspace::run_edit(const ElementEdit& edit, const MutationLimits& limits) {
  begin_write();
  // For a large collection the type is already known, so this dummy value supplies it to the checks
  // below without a scan of the elements.
  Sibling large;
  large.type = omitted_.type;
  const Sibling* old = omitted_.any_alive() ? &large : value();
  const bool exists = old != nullptr;
  const bool replaces = edit.replaces;
  const uint8_t expected =
      data_type(edit.type).traits().appears_as_string ? kTypeString : edit.type;
  if (exists && !replaces && old->type != expected) {
    return failure(OutcomeCode::kWrongType);
  }
  if (!exists) {
    begin_collection(edit.type);
  }
  const size_t versions_before = state_.siblings.size();
  const OmittedElements omitted = omitted_;
  const bool dropped_before = drops_omitted_;
  if (replaces) {
    drop_omitted();
  }
  MutationLimits limits_here = limits;
  limits_here.omitted = exists ? omitted_ : OmittedElements();
  limits_here.is_partial = coverage_ == ReadCoverage::kPart;
  Outcome outcome;
  outcome.applied = edit.apply(&state_, limits_here);
  // A removal that found only expired versions reports no change, but must still be stored.
  if (!outcome.applied && state_.siblings.size() == versions_before) {
    omitted_ = omitted;
    drops_omitted_ = dropped_before;
    return outcome;
  }
  has_changed_ = is_collection_update_ = true;
  replaces_ = replaces_ || replaces;
  const uint64_t given_ms = ttl_ms_ == 0 ? 0 : time_.now_ms + ttl_ms_;
  if (!has_collection()) {
    end_collection();
  } else if (replaces) {
    update_expiry(edit.expire_at_ms != 0 ? edit.expire_at_ms : given_ms);
  } else if (!exists && given_ms != 0) {
    update_expiry(given_ms);
  }
  return outcome;
}

/// Applies a mutation to the working state. On a collection, DEL removes only the elements that
/// were read, so concurrent additions survive, and a TTL change only replaces the TTL marker.
void Workspace::apply(const Mutation& mutation, bool is_collection) {
  using Effect = Mutation::Effect;
  if (mutation.effect == Effect::kNothing) {
    return;
  }
  has_changed_ = true;
  is_collection_update_ = is_collection && mutation.effect != Effect::kRegister;
  replaces_ = replaces_ || (!is_collection_update_ && mutation.effect != Effect::kKeepSiblings);
  switch (mutation.effect) {
    case Effect::kNothing:
    case Effect::kElements:  // Only result() produces this effect.
      break;
    case Effect::kRegister: {
      drop_omitted();
      // This write id is temporary and is never stored. The real id is assigned when the mutation
      // from result() is applied.
      const Sibling written{{stamp_at_ms(time_.now_ms), 1}, mutation.expire_at_ms, mutation.value};
      state_.siblings.assign(1, written);
      break;
    }
    case Effect::kDelete:
      drop_omitted();
      if (is_collection_update_) {
        remove_contents(&state_, time_.now_ms);
        end_collection();
      } else {
        state_.siblings.clear();
      }
      break;
    case Effect::kKeepSiblings:
      if (is_collection_update_ && merges_) {
        renew_collection_expiry(&state_, mutation.expire_at_ms, time_.now_ms);
        break;
      }
      if (is_collection_update_) {
        update_expiry(mutation.expire_at_ms);
        break;
      }
      for (Sibling& sibling : state_.siblings) {
        sibling.expire_at_ms = mutation.expire_at_ms;
      }
      break;
  }
}

const Sibling* Workspace::value_at(uint64_t now_ms) const {
  collection_ = collection_of(state_, now_ms);
  if (omitted_.any_alive() && !collection_) {
    collection_.emplace();
    collection_->type = omitted_.type;
    collection_->is_register = true;
    collection_->expire_at_ms = ExpiryTimes(state_).next_expiry_ms(now_ms);
  }
  return collection_ ? &*collection_ : winner(state_, now_ms);
}

Mutation Workspace::result() {
  Mutation result;
  if (!has_changed_) {
    return result;
  }
  if (is_collection_update_) {
    result.effect = Mutation::Effect::kElements;
    result.elements.left = std::move(state_.siblings);
    result.elements.replaces = replaces_;
    result.elements.last_expiry_ms = last_expiry_ms_;
    result.elements.is_expiry_confirmed = coverage_ == ReadCoverage::kQuorum;
    result.elements.drops_unread = drops_omitted_;
    return result;
  }
  const Sibling* left = value();
  result.effect = left != nullptr ? Mutation::Effect::kRegister : Mutation::Effect::kDelete;
  if (left != nullptr) {
    result.value = left->value;
    result.value.own();
    result.expire_at_ms = left->expire_at_ms;
  }
  return result;
}

}  // namespace kindred::types
