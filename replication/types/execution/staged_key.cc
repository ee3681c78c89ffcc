#include "replication/types/execution/staged_key.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <utility>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/difference.h"
#include "replication/types/execution/fingerprint.h"
#include "replication/types/execution/large_strings.h"
#include "replication/types/execution/read_answer.h"
#include "replication/types/execution/read_reply.h"
#include "replication/types/hash/hash.h"
#include "replication/types/key.h"
#include "replication/types/outcomes.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

ReadQuery query_of(const Operation& read, const StagingContext& context) {
  return {OpKind::kRead,    read.flags,          read.key,           read.value.bytes(),
          context.keyspace, context.time.now_ms, context.interpreter};
}

Outcome read_staged_state(const Operation& operation, const State& state,
                          const StagingContext& context) {
  const uint64_t now_ms = context.time.now_ms;
  Outcome outcome;
  if (!operation.has_flag(op_flag::kWantState) && is_collection(state, now_ms) &&
      !shows_chunks(state, now_ms)) {
    Key key(state, now_ms);
    outcome = answer_in_place(query_of(operation, context), key, state);
  } else {
    outcome.state.siblings = state.siblings;
    outcome.state.floor = state.floor;  // It identifies the header of a split string.
    if (!needs_no_reply_processing(operation.flags, state)) {
      build_read_reply(query_of(operation, context), *context.resolve, &outcome);
    }
    outcome.state.context = state.context;
    outcome.state.floor = state.floor;
  }
  outcome.state.own();
  return outcome;
}

Outcome read_staged_collection(const Operation& operation, const Collection& all,
                               const StagingContext& context) {
  constexpr OpFlags kWatch =
      op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;
  if ((operation.flags & kWatch) == kWatch) {
    Outcome outcome;
    outcome.state = all.head();
    outcome.is_answered = true;
    outcome.integer = static_cast<int64_t>(version_fingerprint(all, context.time.now_ms));
    return outcome;
  }
  std::optional<Outcome> answer = read_collection(all, query_of(operation, context));
  return answer ? std::move(*answer) : read_staged_state(operation, all.full_state(), context);
}

/// Compares the elements of two states.
Difference difference_of_states(const State& before, const State& after) {
  Difference found;
  std::ranges::set_difference(before.siblings, after.siblings, std::back_inserter(found.removed),
                              {}, &Sibling::dot, &Sibling::dot);
  std::ranges::set_difference(after.siblings, before.siblings, std::back_inserter(found.added), {},
                              &Sibling::dot, &Sibling::dot);
  return found;
}

/// Returns what changed between two snapshots of a key, or nullopt if the key is not a collection
/// or keeps so few of its old elements that its full state is smaller.
std::optional<Difference> changed_elements(const StagedKey& before, const StagedKey& after) {
  const Collection* all = after.collection();
  if (all == nullptr &&
      (before.is_large() || !has_elements(after.head()) || strings_in(after.head()) > 0)) {
    return std::nullopt;
  }
  const Dot oldest =
      all != nullptr ? all->primary().root().oldest : after.head().siblings.front().dot;
  if (oldest > before.highest_dot()) {
    return std::nullopt;
  }
  Difference found = before.is_large() ? difference(*before.collection(), *all)
                     : all != nullptr  ? difference_of_states(before.head(), all->full_state())
                                       : difference_of_states(before.head(), after.head());
  const size_t kept =
      (all != nullptr ? all->size() : after.head().siblings.size()) - found.added.size();
  if (found.removed.size() * sizeof(Dot) > kept * sizeof(Sibling) + after.value_bytes()) {
    return std::nullopt;
  }
  return found;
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

bool acquires_lock(const Operation& operation) {
  return operation.modification == Modification::kSet && operation.has_flag(op_flag::kIfAbsent);
}

/// Returns true if the write works whatever the key holds.
bool ignores_old_value(const Operation& operation) {
  return operation.kind != OpKind::kModify || operation.modification == Modification::kDelete ||
         operation.modification == Modification::kEvict ||
         (operation.modification == Modification::kSet && !operation.has_flag(op_flag::kReturnOld));
}

bool changes_ttl(const Operation& operation) {
  return operation.modification == Modification::kExpire ||
         operation.modification == Modification::kPersist;
}

/// Returns when the TTL was set that the operation's new string inherits, or 0 if it inherits none.
Stamp inherited_ttl_stamp(const Operation& operation, const State& state, uint64_t now_ms) {
  const bool resets_ttl =
      operation.kind == OpKind::kSet ||
      (operation.modification == Modification::kSet && !operation.has_flag(op_flag::kKeepExpiry));
  const Sibling* old = resets_ttl ? nullptr : winner(state, now_ms);
  return old != nullptr && old->type == kTypeString ? old->ttl_set_at() : 0;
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
  Mutation mutation = mutate(operation, seen.shown(), time.now_ms, context.limits);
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
                              const StagingContext& context) {
  Outcome outcome = workspace.run(operation, context.limits, context.edit);
  outcome.value.own();
  Mutation mutation = workspace.result();
  mutation.outcome = std::move(outcome);
  return mutation;
}

/// Only mergeable writes can work beside expired elements.
ReadCoverage coverage_for(const Operation& operation, const StagingContext& context) {
  return context.coverage == ReadCoverage::kPart &&
                 leaderless_mode(operation) == LeaderlessMode::kRefused
             ? ReadCoverage::kPartRemoving
             : context.coverage;
}

/// Computes the effect and reply of a kSet or kModify operation without applying it. If `state` is
/// a subset of a large collection, `omitted` summarizes the remaining elements.
Mutation compute_write(const Operation& operation, const State& state,
                       const OmittedElements& omitted, const StagingContext& context) {
  const MutationTime& time = context.time;
  if (operation.kind == OpKind::kSet) {
    return compute_set(operation, omitted.any_alive() || state.has_live_sibling(time.now_ms),
                       context);
  }
  if (operation.modification == Modification::kRemoveExpiredFields) {
    return remove_expired_fields(operation, state, omitted, time.now_ms);
  }
  const bool is_one_string = state.siblings.size() == 1 && !has_elements(state);
  const bool is_simple = operation.modification == Modification::kCommand || omitted.siblings > 0 ||
                         state.siblings.empty() ||
                         (is_one_string && state.siblings.front().is_register &&
                          !(context.merges && changes_ttl(operation))) ||
                         is_collection(state, time.earliest_now_ms);
  const bool deletes_expired =
      operation.modification == Modification::kDelete &&
      (context.coverage == ReadCoverage::kPart || ExpiryTimes(state).has_field_ttls()) &&
      !state.has_live_sibling(time.now_ms);
  if (!is_simple && !deletes_expired) {
    return compute_on_siblings(operation, state, context);
  }
  if (acquires_lock(operation) && operation.expire_at_ms != 0 &&
      operation.expire_at_ms <= time.now_ms) {
    // This SET NX has an expiry time that has already passed. Report failure, so that the client
    // does not believe that it holds a lock.
    return {};
  }
  Workspace workspace(state, is_one_string ? &state.siblings.front() : winner(state, time.now_ms),
                      time, default_ttl_ms(context), coverage_for(operation, context), omitted,
                      context.merges);
  return compute_in_workspace(workspace, operation, context);
}

/// Like compute_write(), but moves the elements of a live collection instead of copying them. They
/// end up in the mutation, or back in `state` if nothing is written.
Mutation compute_by_moving(const Operation& operation, State* state, const OmittedElements& omitted,
                           const StagingContext& context) {
  const uint64_t now_ms = context.time.now_ms;
  if ((operation.modification != Modification::kCommand && !changes_ttl(operation)) ||
      (omitted.siblings == 0 && !is_collection(*state, now_ms)) ||
      ExpiryTimes(*state).last_passed_expiry_ms(now_ms) != 0) {
    return compute_write(operation, *state, omitted, context);
  }
  Workspace workspace(std::exchange(state->siblings, {}), context.time, default_ttl_ms(context),
                      coverage_for(operation, context), omitted, context.merges);
  Mutation mutation = compute_in_workspace(workspace, operation, context);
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
    dot.stamp = std::max(dot.stamp, stamp_at_ms(write.last_expiry_ms)) + static_cast<Stamp>(needed);
    keep_expiry_after_write(write, dot.stamp, now_ms);
  } else if (mutation.effect == Mutation::Effect::kKeepSiblings) {
    dot.stamp += living_strings(*state, now_ms);
  }
  if (mutation.effect == Mutation::Effect::kKeepSiblings && context.merges) {
    change_ttl(*state, dot, mutation.expire_at_ms, now_ms);
    mutation.outcome.dot = dot;
  } else if (apply_mutation(dot, context.keyspace, mutation, now_ms, state)) {
    mutation.outcome.dot = dot;
  }
  state->own();
}

/// Returns whether the mutation adds elements of another type beside the expired ones of `all`.
bool is_retyped(const Collection& all, const Mutation& mutation) {
  return std::ranges::any_of(mutation.elements.left, [&all](const Sibling& sibling) {
    return sibling.type != all.type() && sibling.type != kTypeExpiryMarker;
  });
}

/// Selects the elements that a write needs, or returns false if it needs them all. DEL, SET,
/// EXPIRE, a replacement and a WRONGTYPE error need none.
bool select_for(const Operation& operation, const ElementEdit* edit, CollectionSubset& subset) {
  const uint8_t type = subset.source().type();
  if (operation.modification == Modification::kRemoveExpiredFields && type == kTypeHash) {
    select_expired_fields(operation, subset);
  }
  return edit == nullptr || edit->type != type || edit->select(subset);
}

/// Copies the result of a command back into the large collection `all`. `read` holds the elements
/// that the command was given, and `after` is that subset as the command left it.
void write_back_subset(const Siblings& read, const State& after, Collection* all) {
  auto next = after.siblings.begin();
  for (const Sibling& sibling : read) {
    if (next != after.siblings.end() && next->dot == sibling.dot) {
      ++next;
    } else {
      all->remove(sibling);
    }
  }
  for (; next != after.siblings.end(); ++next) {
    all->add(*next);
  }
  all->join_head(after);
}

}  // namespace

StagedKey::StagedKey(State state) : small_(std::make_shared<State>(std::move(state))) {
  small_->round = 0;
  resolve_key_conflicts(*small_);  // Version 0.10 stored the losing type too.
  small_->own();
}

StagedKey::StagedKey(const Collection& collection)
    : large_(std::make_shared<Collection>(collection)) {}

Outcome StagedKey::run(const Operation& operation, const StagingContext& context) {
  if (operation.kind == OpKind::kRead ? needs_lost_value(operation.flags, head())
                                      : !ignores_old_value(operation) && has_lost_version(head())) {
    return failure(OutcomeCode::kDamaged);
  }
  Outcome outcome = operation.kind != OpKind::kRead ? write(operation, context)
                    : is_large() ? read_staged_collection(operation, *large_, context)
                                 : read_staged_state(operation, head(), context);
  outcome.value.own();
  return outcome;
}

uint64_t StagedKey::fingerprint(uint64_t now_ms) const {
  return is_large() ? version_fingerprint(*large_, now_ms) : version_fingerprint(head(), now_ms);
}

StagedEffect StagedKey::effect_since(const StagedKey& base, ActorId actor) const {
  const Dot through{head().context.stamp_of(actor), actor};
  std::optional<Difference> changed = changed_elements(base, *this);
  StagedEffect result;
  if (!changed || !differs_by_raise(base.head().context, head().context, through)) {
    result.state = full_state();
    return result;
  }
  State& delta = result.state;
  for (const Sibling& removed : changed->removed) {
    delta.context.add_dot(removed.dot);
  }
  delta.siblings.reserve(changed->added.size());
  for (Sibling& added : changed->added) {
    delta.context.add_dot(delta.siblings.emplace_back(std::move(added)).dot);
  }
  delta.context.add_dot(through);
  delta.floor = head().floor;
  result.through = through;
  result.after = base.head().context.stamp_of(actor);
  if (base.is_large()) {
    result.locators = locators_of(changed->removed);
  }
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
  const uint64_t field_ms =
      is_large() ? large_->field_expiries().first_ms : ExpiryTimes(head()).next_field_expiry_ms();
  if (field_ms != 0 && field_ms <= now_ms) {
    return now_ms;
  }
  uint64_t last_ms = 0;
  const auto consider = [&](const Sibling& sibling) {
    last_ms = sibling.expired(now_ms) ? std::max(last_ms, sibling.expire_at_ms) : last_ms;
  };
  if (is_large()) {
    std::ranges::for_each(large_->expiry_markers(), consider);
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

Outcome StagedKey::write(const Operation& operation, const StagingContext& context) {
  if (!is_write(operation.kind) || operation.modification == Modification::kMigrate ||
      lacks_stamps(head(), std::max(context.stamp_above, operation.context.highest_stamp()))) {
    return failure(OutcomeCode::kStorageFailed);
  }
  if (operation.kind == OpKind::kPut || operation.kind == OpKind::kRemove) {
    return put_version(operation, context);
  }
  if (operation.modification == Modification::kEvict) {
    return evict(operation, context);
  }
  if (operation.modification == Modification::kCommand && context.edit == nullptr) {
    return run_command(operation, context);
  }
  if (std::optional<Outcome> outcome = write_large_string(operation, context, this)) {
    return std::move(*outcome);
  }
  return is_large() ? write_large(operation, context) : write_small(operation, context);
}

/// The command's handler calls Key::write(), which comes back to write() with an edit.
Outcome StagedKey::run_command(const Operation& operation, const StagingContext& context) {
  // A packed key is changed in place and cannot be interrupted, so the work is counted first.
  pages::charge_work(kWorkPerWrittenElement * (argument_count(operation) + head().siblings.size()),
                     operation.value.size());
  Outcome outcome;
  Key(this, operation, context).run(context.interpreter, operation.value.bytes(), &outcome);
  if (operation.is_versioned()) {
    // The client's next context covers the versions that it had already seen, and this write.
    outcome.context = outcome.dot.is_zero()
                          ? operation.context
                          : context_of_put(operation.context, State{}, outcome.dot);
  }
  return outcome;
}

Outcome StagedKey::write_small(const Operation& operation, const StagingContext& context) {
  const pages::WorkScope unlimited(pages::WorkScope::kMayBlock);  // This reads no pages.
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
  const Stamp ttl_stamp = context.merges && mutation.effect == Mutation::Effect::kRegister
                              ? inherited_ttl_stamp(operation, head(), context.time.now_ms)
                              : 0;
  stamp_mutation(mutation, context, small_.get());
  if (ttl_stamp != 0) {
    small_->siblings.back().ttl_stamp = ttl_stamp;
  }
  promote_if_large(context);
  return std::move(mutation.outcome);
}

Outcome StagedKey::write_large(const Operation& operation, const StagingContext& context) {
  const bool has_ended = large_->has_passed_expiry(context.time.now_ms);
  const bool sees_expired = operation.modification == Modification::kRemoveExpiredFields;
  CollectionSubset subset(*large_, sees_expired ? kRetiredFieldMs : context.time.now_ms);
  const bool is_subset = !has_ended && select_for(operation, context.edit, subset);
  const OmittedElements omitted = is_subset ? subset.omitted() : OmittedElements();
  // A summary omits the expired elements, which a write without a quorum has to keep.
  const bool keeps_expired = coverage_for(operation, context) == ReadCoverage::kPart &&
                             operation.modification == Modification::kCommand;
  State part = is_subset ? subset.state()
               : !keeps_expired && large_->is_fully_expired(context.time.now_ms)
                   ? large_->summary()
                   : large_->full_state();
  const Siblings read = part.siblings;
  Mutation mutation = compute_by_moving(operation, &part, omitted, context);
  if (mutation.effect == Mutation::Effect::kNothing) {
    return std::move(mutation.outcome);
  }
  const bool replaces_all = (has_ended && !keeps_expired) || is_retyped(*large_, mutation) ||
                            mutation.effect != Mutation::Effect::kElements ||
                            mutation.elements.drops_unread;
  stamp_mutation(mutation, context, &part);
  if (replaces_all || (omitted.siblings == 0 && 2 * part.siblings.size() < read.size())) {
    assign(std::move(part), context);
    return std::move(mutation.outcome);
  }
  // Change a copy, so that the key stays as it was if a page is not available.
  auto changed = std::make_shared<Collection>(*large_);
  write_back_subset(read, part, changed.get());
  if (changed->should_pack(context.paging)) {
    *this = StagedKey(changed->full_state());
  } else {
    large_ = std::move(changed);
  }
  return std::move(mutation.outcome);
}

Outcome StagedKey::evict(const Operation& operation, const StagingContext& context) {
  Outcome outcome;
  if (digest() != static_cast<Digest>(operation.integer)) {
    return outcome;
  }
  State state = head();
  outcome.applied = true;
  outcome.dot = {std::max(context.stamp_above, state.highest_stamp()) + 1, context.actor};
  apply_eviction(state, outcome.dot);
  *this = StagedKey(std::move(state));
  return outcome;
}

Outcome StagedKey::put_version(const Operation& operation, const StagingContext& context) {
  const bool adds = operation.kind == OpKind::kPut;
  const uint64_t now_ms = context.time.now_ms;
  if (adds && holds_collection(is_large() ? large_->summary() : head(), now_ms)) {
    return failure(OutcomeCode::kWrongType);
  }
  State state = full_state();
  const size_t allowed = std::max(context.limits.siblings_max, strings_in(state));
  Outcome outcome;
  if (adds && operation.has_flag(op_flag::kWantEffects) && !state.has_live_sibling(now_ms)) {
    outcome.effects = effect::kCreated;
  }
  const Stamp above =
      std::max({context.stamp_above, state.highest_stamp(), operation.context.highest_stamp()});
  outcome.dot = {above + 1, context.actor};
  const NewVersion version{outcome.dot,
                           operation.has_flag(op_flag::kKeepExpiry)
                               ? kept_expiry_ms(state, context.keyspace, now_ms)
                               : expiry_or_default(operation.expire_at_ms, context),
                           operation.value};
  put_whole_version(state, operation.context, outcome.dot, adds ? &version : nullptr);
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
  if (Collection::should_page(*small_, context.paging)) {
    // The write has already happened, so this must not be interrupted. It reads no pages.
    const pages::WorkScope unlimited(pages::WorkScope::kMayBlock);
    large_ = std::make_shared<Collection>(*small_, context.paging.pages);
    small_.reset();
  }
}

}  // namespace kindred::types
