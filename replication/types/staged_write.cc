// The write operations of StagedKey.
#include <algorithm>
#include <limits>
#include <utility>

#include "replication/types/collection_subset.h"
#include "replication/types/staged_key.h"

namespace kindred {

namespace {

uint64_t default_ttl_ms(const StagingContext& context) {
  return context.keyspace == nullptr ? 0 : context.keyspace->ttl_ms;
}

uint64_t expiry_or_default(uint64_t expire_at_ms, const StagingContext& context) {
  const uint64_t ttl_ms = default_ttl_ms(context);
  return expire_at_ms == 0 && ttl_ms != 0 ? context.time.now_ms + ttl_ms : expire_at_ms;
}

/// Whether one more write could overflow the timestamp. Only damaged data has such timestamps.
bool lacks_stamps(const State& head, Stamp above) {
  constexpr Stamp kLastUsable = std::numeric_limits<Stamp>::max() - (Stamp{1} << 32);
  return std::max(head.highest_stamp(), above) > kLastUsable;
}

Outcome sibling_error(OutcomeCode code, size_t allowed, size_t found) {
  Outcome outcome = failure(code);
  outcome.needed = static_cast<uint8_t>(std::min<size_t>(allowed, UINT8_MAX));
  outcome.seen = static_cast<uint8_t>(std::min<size_t>(found, UINT8_MAX));
  return outcome;
}

bool acquires_lock(const Operation& operation) {
  return operation.modification == Modification::kSet && operation.has_flag(op_flag::kIfAbsent);
}

bool changes_ttl(const Operation& operation) {
  return operation.modification == Modification::kExpire ||
         operation.modification == Modification::kPersist;
}

/// Whether the operation returns the current value or computes the new one from it.
bool needs_old_value(const Operation& operation) {
  return operation.modification == Modification::kSet || changes_ttl(operation)
             ? operation.has_flag(op_flag::kReturnOld)
             : operation.modification != Modification::kDelete;
}

Mutation compute_set(const Operation& operation, bool exists, const StagingContext& context) {
  Mutation mutation;
  mutation.effect = Mutation::Effect::kRegister;
  mutation.value = operation.value;
  mutation.expire_at_ms = expiry_or_default(operation.expire_at_ms, context);
  mutation.outcome.applied = true;
  if (!exists && operation.has_flag(op_flag::kWantEffects)) {
    mutation.outcome.effects = effect::kCreated;
  }
  return mutation;
}

/// Computes a string command on a key that has several concurrent versions, or a version written by
/// DPUT.
Mutation compute_on_siblings(const Operation& operation, const State& state,
                             const StagingContext& context) {
  const MutationTime& time = context.time;
  const Resolution seen(state, context.keyspace, operation.key,
                        acquires_lock(operation) ? time.earliest_now_ms : time.now_ms,
                        *context.resolve);
  if (seen.is_open() && needs_old_value(operation)) {
    Mutation refused;
    refused.outcome = sibling_error(OutcomeCode::kConflict, 1, seen.living());
    return refused;
  }
  Mutation mutation = mutate(operation, state, seen.shown(), time.now_ms, context.limits);
  const bool writes_value = mutation.effect == Mutation::Effect::kRegister;
  const bool creates = writes_value && seen.shown() == nullptr;
  if (creates || (writes_value && operation.modification == Modification::kSet &&
                  !operation.has_flag(op_flag::kKeepExpiry))) {
    mutation.expire_at_ms = expiry_or_default(mutation.expire_at_ms, context);
  }
  if (operation.has_flag(op_flag::kWantEffects)) {
    mutation.outcome.effects |= creates ? effect::kCreated : 0;
    mutation.outcome.effects |= mutation.effect == Mutation::Effect::kDelete ? effect::kRemoved : 0;
  }
  return mutation;
}

Mutation compute_in_workspace(Workspace& workspace, const Operation& operation,
                              const MutationLimits& limits) {
  Outcome outcome = workspace.run(operation, limits);
  outcome.value.own();
  Mutation mutation = workspace.result();
  mutation.outcome = std::move(outcome);
  return mutation;
}

/// Computes the effect and reply of a kSet or kModify operation without applying it. If `state` is
/// a subset of a large collection, `beside` summarizes the remaining elements.
Mutation compute_write(const Operation& operation, const State& state,
                       const OmittedElements& beside, const StagingContext& context) {
  const MutationTime& time = context.time;
  if (operation.kind == OpKind::kSet) {
    return compute_set(operation, beside.count > 0 || state.has_live_sibling(time.now_ms), context);
  }
  const bool is_one_string = state.siblings.size() == 1 && !has_elements(state);
  const bool is_simple = operation.modification == Modification::kElements || beside.count > 0 ||
                         state.siblings.empty() ||
                         (is_one_string && state.siblings.front().is_register) ||
                         is_collection(state, time.earliest_now_ms);
  if (!is_simple) {
    return compute_on_siblings(operation, state, context);
  }
  if (acquires_lock(operation) && operation.expire_at_ms != 0 &&
      operation.expire_at_ms <= time.now_ms) {
    // This SET NX has an expiry time that has already passed. Report failure, so that the client
    // does not believe that it holds a lock.
    return {};
  }
  Workspace workspace(state, is_one_string ? &state.siblings.front() : winner(state, time.now_ms),
                      time, default_ttl_ms(context), ReadCoverage::kQuorum, beside);
  return compute_in_workspace(workspace, operation, context.limits);
}

/// Like compute_write(), but moves the elements of a live collection instead of copying them. They
/// end up in the mutation, or back in `state` if nothing is written.
Mutation compute_by_moving(const Operation& operation, State* state, const OmittedElements& beside,
                           const StagingContext& context) {
  const uint64_t now_ms = context.time.now_ms;
  if ((operation.modification != Modification::kElements && !changes_ttl(operation)) ||
      (beside.count == 0 && !is_collection(*state, now_ms)) ||
      ExpiryTimes(*state).last_passed_expiry_ms(now_ms) != 0) {
    return compute_write(operation, *state, beside, context);
  }
  Workspace workspace(std::exchange(state->siblings, {}), context.time, default_ttl_ms(context),
                      beside);
  Mutation mutation = compute_in_workspace(workspace, operation, context.limits);
  if (mutation.effect == Mutation::Effect::kNothing) {
    state->siblings = workspace.release();
  }
  return mutation;
}

/// Applies the mutation to `state`, giving each new version a dot (unique write id). The highest
/// dot is recorded in the mutation's outcome.
void stamp_mutation(Mutation& mutation, const StagingContext& context, State* state) {
  const uint64_t now_ms = context.time.now_ms;
  Dot dot{std::max(context.stamp_above, state->highest_stamp()) + 1, context.actor};
  if (mutation.effect == Mutation::Effect::kElements) {
    ElementsWrite& write = mutation.elements;
    // Reserve one timestamp for each new element. Also reserve one for each TTL marker, because
    // keep_expiry_after_write() may rewrite it.
    const auto needed = std::ranges::count_if(write.left, [](const Sibling& sibling) {
      return sibling.dot.is_zero() || sibling.type == kTypeExpiryMarker;
    });
    dot.stamp = std::max(dot.stamp, stamp_at_ms(write.ended_ms)) + static_cast<Stamp>(needed);
    keep_expiry_after_write(write, dot.stamp, now_ms);
  } else if (mutation.effect == Mutation::Effect::kKeepSiblings) {
    dot.stamp += living_strings(*state, now_ms);
  }
  if (apply_mutation(dot, context.keyspace, mutation, now_ms, state)) {
    mutation.outcome.dot = dot;
  }
  state->own();
}

/// Copies the result of a command back into the large collection `all`. `read` lists the write ids
/// of the elements that the command was given, and `after` is that subset as the command left it.
void write_back_excerpt(std::span<const Dot> read, const State& after, Collection* all) {
  auto next = after.siblings.begin();
  for (const Dot& dot : read) {
    if (next != after.siblings.end() && next->dot == dot) {
      ++next;
    } else {
      all->remove(all->find(dot));
    }
  }
  for (; next != after.siblings.end(); ++next) {
    all->add(*next);
  }
  all->join_head(after);
}

}  // namespace

Outcome StagedKey::write(const Operation& operation, const StagingContext& context) {
  if (!is_write(operation.kind) || operation.modification == Modification::kMigrate ||
      lacks_stamps(head(), std::max(context.stamp_above, operation.context.highest_stamp()))) {
    return failure(OutcomeCode::kStorageFailed);
  }
  if (operation.kind == OpKind::kPut || operation.kind == OpKind::kRemove) {
    return put_version(operation, context);
  }
  Outcome outcome = is_large() ? write_large(operation, context) : write_small(operation, context);
  set_field_reply_context(operation, &outcome);
  return outcome;
}

Outcome StagedKey::write_small(const Operation& operation, const StagingContext& context) {
  const bool is_private = small_.use_count() == 1;
  Mutation mutation = is_private
                          ? compute_by_moving(operation, small_.get(), OmittedElements(), context)
                          : compute_write(operation, head(), OmittedElements(), context);
  if (mutation.effect == Mutation::Effect::kNothing) {
    return std::move(mutation.outcome);
  }
  if (!is_private) {
    auto copy = std::make_shared<State>();
    copy->context = head().context;
    copy->floor = head().floor;
    // A kElements mutation brings its own copy of the elements, so only other mutations need the
    // existing versions.
    if (mutation.effect != Mutation::Effect::kElements) {
      copy->siblings = head().siblings;
    }
    small_ = std::move(copy);
  }
  stamp_mutation(mutation, context, small_.get());
  promote_if_large(context);
  return std::move(mutation.outcome);
}

Outcome StagedKey::write_large(const Operation& operation, const StagingContext& context) {
  const bool has_ended = large_->has_ended(context.time.now_ms);
  CollectionSubset excerpt(*large_);
  OmittedElements beside =
      !has_ended && excerpt.add(operation) ? excerpt.beside() : OmittedElements();
  State part;
  if (beside.count > 0) {
    excerpt.prefetch();
    part = excerpt.state();
  } else {
    beside = OmittedElements();
    part = large_->is_over(context.time.now_ms) ? large_->outline() : large_->full_state();
  }
  constexpr size_t kUsualDots = 8;
  boost::container::small_vector<Dot, kUsualDots> read;
  std::ranges::transform(part.siblings, std::back_inserter(read), &Sibling::dot);
  Mutation mutation = compute_by_moving(operation, &part, beside, context);
  if (mutation.effect == Mutation::Effect::kNothing) {
    return std::move(mutation.outcome);
  }
  const bool replaces_all =
      has_ended || mutation.effect != Mutation::Effect::kElements || mutation.elements.drops_unread;
  stamp_mutation(mutation, context, &part);
  if (replaces_all || (beside.count == 0 && 2 * part.siblings.size() < read.size())) {
    assign(std::move(part), context);
    return std::move(mutation.outcome);
  }
  if (large_.use_count() > 1) {
    large_ = std::make_shared<Collection>(*large_);
  }
  write_back_excerpt({read.data(), read.size()}, part, large_.get());
  if (large_->size() < context.large_elements_min / 2 || large_->size() == large_->ends().size()) {
    assign(large_->full_state(), context);
  }
  return std::move(mutation.outcome);
}

Outcome StagedKey::put_version(const Operation& operation, const StagingContext& context) {
  State state = full_state();
  const bool adds = operation.kind == OpKind::kPut;
  const size_t allowed = std::max(context.limits.siblings_max, strings_in(state));
  Outcome outcome;
  if (adds && operation.has_flag(op_flag::kWantEffects) &&
      !state.has_live_sibling(context.time.now_ms)) {
    outcome.effects = effect::kCreated;
  }
  const Stamp above =
      std::max({context.stamp_above, state.highest_stamp(), operation.context.highest_stamp()});
  outcome.dot = {above + 1, context.actor};
  const NewVersion version{outcome.dot, expiry_or_default(operation.expire_at_ms, context),
                           operation.value};
  apply_put(state, operation.context, outcome.dot, adds ? &version : nullptr);
  if (const size_t count = strings_in(state); count > allowed) {
    return sibling_error(OutcomeCode::kTooManySiblings, context.limits.siblings_max, count);
  }
  outcome.applied = true;
  outcome.context = context_of_put(operation.context, state, outcome.dot);
  assign(std::move(state), context);
  return outcome;
}

void StagedKey::assign(State state, const StagingContext& context) {
  *this = StagedKey(std::move(state));
  promote_if_large(context);
}

void StagedKey::promote_if_large(const StagingContext& context) {
  if (Collection::suits(*small_, context.large_elements_min)) {
    large_ = std::make_shared<Collection>(*small_);
    small_.reset();
  }
}

}  // namespace kindred
