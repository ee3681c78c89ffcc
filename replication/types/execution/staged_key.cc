#include "replication/types/execution/staged_key.h"

#include <algorithm>
#include <iterator>
#include <limits>
#include <map>
#include <optional>
#include <utility>

#include "replication/causal/marker_scope.h"
#include "replication/types/collections/counters.h"
#include "replication/types/collections/difference.h"
#include "replication/types/execution/fingerprint.h"
#include "replication/types/execution/large_strings.h"
#include "replication/types/hash/hash.h"
#include "replication/types/key.h"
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
    outcome.is_abridged = true;
    outcome.detail = VersionFingerprint{version_fingerprint(all, context.time.now_ms)};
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
  if (all == nullptr && (before.is_large() || !has_elements(after.head()) ||
                         strings_in(after.head()) > 0 || has_string_counter(after.head()))) {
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

/// Whether one more write could overflow the timestamp. Only damaged data has such timestamps.
bool lacks_stamps(const State& head, Stamp above) {
  constexpr Stamp kLastUsable = std::numeric_limits<Stamp>::max() - (Stamp{1} << 32);
  return std::max(head.highest_stamp(), above) > kLastUsable;
}

/// Returns true if the write works whatever the key holds.
bool ignores_old_value(const Operation& operation) {
  return operation.kind != OpKind::kModify || operation.modification == Modification::kDelete ||
         operation.modification == Modification::kEvict ||
         (operation.modification == Modification::kSet && !operation.has_flag(op_flag::kReturnOld));
}

/// Returns whether the operation gives a string a new TTL, or the default, instead of the old one.
bool resets_ttl(const Operation& operation) {
  return operation.kind == OpKind::kSet || (operation.modification == Modification::kSet &&
                                            !operation.has_flag(op_flag::kKeepExpiry));
}

/// Only mergeable writes can work beside expired elements.
ReadCoverage coverage_for(const Operation& operation, const StagingContext& context) {
  return context.coverage == ReadCoverage::kPart &&
                 leaderless_mode(operation) == LeaderlessMode::kRefused
             ? ReadCoverage::kPartRemoving
             : context.coverage;
}

bool records_past_expiry(const Sibling& sibling, const ExpiryTimes& expiry, uint64_t now_ms) {
  return sibling.type == kTypeExpiryMarker && sibling.expired(now_ms) &&
         expiry.is_in_effect(sibling);
}

/// Inserts a TTL marker at the front. The last new entry gets the write id that DPUT returns to the
/// client, and that entry must be the element.
Sibling& insert_marker(State* state, uint64_t expiry_ms) {
  const Sibling marker{{}, expiry_ms, {}, kTypeExpiryMarker, /*is_register=*/true};
  return *state->siblings.insert(state->siblings.begin(), marker);
}

/// Implements DEL. Only the TTL markers that record a past expiry stay, because other replicas may
/// hold more expired elements, which would reappear without them.
void remove_contents(State* state, uint64_t now_ms) {
  const ExpiryTimes expiry(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    return !records_past_expiry(sibling, expiry, now_ms);
  });
}

/// Removes expired elements and, without `keeps_markers`, the TTL markers that expired them.
void drop_dead_elements(State* state, uint64_t now_ms, bool keeps_markers) {
  const ExpiryTimes expiry(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    if (is_counter_record(sibling)) {
      return expiry.has_expired_with_key(sibling, now_ms);
    }
    const uint64_t at_ms = expiry.key_expiry_ms(sibling);
    return sibling.type == kTypeExpiryMarker
               ? !keeps_markers && sibling.expire_at_ms != 0 &&
                     (sibling.expired(now_ms) || !expiry.is_in_effect(sibling))
               : sibling.type != kTypeString && at_ms != 0 && at_ms <= now_ms;
  });
}

/// Sets a collection's expiry time to `expiry_ms`, or removes its TTL if that is 0. The time is
/// stored in a TTL marker, a special entry alongside the elements.
void set_collection_expiry(State* state, uint64_t expiry_ms, uint64_t now_ms) {
  // A cancelled marker would take effect again if it outlived the marker that cancelled it.
  const ExpiryTimes expiry(*state);
  erase_siblings(*state, [&](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker && !records_past_expiry(sibling, expiry, now_ms);
  });
  if (expiry_ms != 0) {
    insert_marker(state, expiry_ms);
  }
}

/// Like set_collection_expiry(), but the new marker also cancels the older TTL changes that this
/// replica has not seen, even if they have run out (docs/design/types.md).
void renew_collection_expiry(State* state, uint64_t expiry_ms, uint64_t now_ms) {
  const Stamp last_expiry = stamp_at_ms(ExpiryTimes(*state).last_passed_expiry_ms(now_ms));
  set_collection_expiry(state, 0, now_ms);
  insert_marker(state, expiry_ms).ttl_stamp = std::max<Stamp>(last_expiry, 1);
}

/// Removes the overruled markers, and the elements that they have expired. Any others that they
/// were to expire take the collection's TTL.
void drop_overruled_markers(State* state, uint64_t now_ms) {
  const ExpiryTimes expiry(*state);
  const Stamp hidden_below = stamp_at_ms(expiry.last_passed_expiry_ms(now_ms));
  erase_siblings(*state, [&](const Sibling& sibling) {
    return sibling.type == kTypeExpiryMarker
               ? expiry.is_overruled(sibling)
               : sibling.type != kTypeString && sibling.dot.stamp >= hidden_below &&
                     expiry.has_expired_with_key(sibling, now_ms);
  });
}

/// Like renew_collection_expiry(), but the marker gets a scope. A rate limiter must not keep a
/// marker for every window of a WAN outage, so only two passed ones stay: the last, which hides the
/// expired elements, and the first, which becomes old enough for a purge however short the windows
/// are.
void set_scoped_expiry(State* state, uint64_t expiry_ms, MarkerScope scope, uint64_t now_ms) {
  const ExpiryTimes expiry(*state);
  const uint64_t last_ms = expiry.last_passed_expiry_ms(now_ms);
  uint64_t first_ms = last_ms;
  for (const Sibling& one : state->siblings) {
    if (records_past_expiry(one, expiry, now_ms)) {
      first_ms = std::min(first_ms, one.expire_at_ms);
    }
  }
  erase_siblings(*state, [=](const Sibling& one) {
    return one.type == kTypeExpiryMarker &&
           (last_ms == 0 || (one.expire_at_ms != first_ms && one.expire_at_ms != last_ms));
  });
  scope.seen.clear();
  for (const CausalContext::Entry& entry : state->context.vector()) {
    scope.seen.push_back({entry.stamp, entry.actor});
  }
  Sibling& marker = insert_marker(state, expiry_ms);
  marker.ttl_stamp = std::max<Stamp>(stamp_at_ms(last_ms), 1);
  marker.value = scope.encode();
}

/// Returns the scope of the latest TTL with this expiry time.
MarkerScope scope_of_expiry(const State& state, uint64_t expiry_ms) {
  MarkerScope latest;
  for (const Sibling& one : state.siblings) {
    if (one.type == kTypeExpiryMarker && one.expire_at_ms == expiry_ms) {
      latest = std::ranges::max(MarkerScope::of(one), latest, {}, &MarkerScope::origin);
    }
  }
  return latest;
}

/// Returns the part of a paged collection that one fold handles, and advances `cursor` to the next
/// part. It becomes empty at the end.
State counters_to_fold(const Collection& all, std::string* cursor) {
  constexpr size_t kVersionsPerFold = 1024;
  const DataType& type = data_type(all.type());
  const size_t first = all.primary().lower_bound(*cursor);
  const size_t last = std::min(first + kVersionsPerFold, all.primary().size());
  const size_t end =
      last > first ? all.primary().upper_bound(all.primary().key_at(last - 1)) : last;
  *cursor = end < all.primary().size() ? all.primary().key_at(end) : "";
  const std::vector<Sibling> versions = all.primary().range(first, end - first);
  std::vector<std::string_view> names;
  for (const Sibling& version : versions) {
    if (is_counter_record(version)) {
      names.push_back(type.identity(version));
    }
  }
  return all.part_with(names);
}

/// Applies to `all` what a write has changed in a part of it. `read` holds the versions that the
/// write was given, and `after` is that part as the write left it.
void write_back(const Siblings& read, const State& after, Collection* all) {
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

/// Computes and applies one kSet or kModify operation. Until its last step it changes only its own
/// draft, so a pages::PageFault or a refusal leaves the key as it was.
class StagedKey::Write {
 public:
  Write(StagedKey* key, const Operation& operation, const StagingContext& context,
        const ValueEdit* edit)
      : key_(*key),
        operation_(operation),
        context_(context),
        value_edit_(edit),
        now_ms_(context.time.now_ms),
        coverage_(coverage_for(operation, context)),
        stamp_above_(std::max(context.stamp_above, key->head().highest_stamp())),
        state_(&key->head()) {}

  Outcome run() {
    // A packed key needs no pages, and must not be interrupted once it is being changed in place.
    std::optional<pages::WorkScope> unlimited;
    if (key_.is_large()) {
      open_collection(*key_.large_);
    } else {
      unlimited.emplace(pages::WorkScope::kMayBlock);
    }
    const ExpiryTimes expiry(*state_);
    last_expiry_ms_ = expiry.last_passed_expiry_ms(now_ms_);
    next_expiry_ms_ = expiry.next_expiry_ms(now_ms_);
    overruled_expiry_ms_ = expiry.overruled_expiry_ms();
    has_counters_ = key_.is_large() ? key_.large_->has_counters() : expiry.has_counters();
    if (value_edit_ != nullptr) {
      return change_value(*value_edit_);
    }
    return operation_.kind == OpKind::kSet ? set()
           : context_.edit != nullptr      ? edit_elements(*context_.edit)
           : operation_.modification == Modification::kRemoveExpiredFields ? remove_fields()
           : operation_.modification == Modification::kTidyCounters
               ? tidy_counters()
               : failure(OutcomeCode::kStorageFailed);
  }

 private:
  void open_collection(const Collection& all) {
    state_ = &draft_;
    const bool sets_ttl = value_edit_ != nullptr && value_edit_->changes_ttl;
    if (!all.has_passed_expiry(now_ms_)) {
      paged_ = &all;
      draft_ = all.part_with({});
      read_ = draft_.siblings;
    } else if (coverage_ == ReadCoverage::kPart &&
               (context_.edit != nullptr || (sets_ttl && !all.is_fully_expired(now_ms_)))) {
      // A summary omits the expired elements, which a write without a quorum has to keep.
      draft_ = all.full_state();
      read_ = draft_.siblings;
    } else {
      draft_ = all.is_fully_expired(now_ms_) ? all.summary() : all.full_state();
      drop_pages();
    }
  }

  /// Makes the draft the key's entire new content.
  void drop_pages() {
    paged_ = nullptr;
    keeps_pages_ = false;
  }

  State& draft() {
    if (state_ != &draft_) {
      draft_ = *std::exchange(state_, &draft_);
    }
    return draft_;
  }

  /// Like draft(), but moves the key's state instead of copying it if no snapshot shares it. The
  /// write must be certain to happen.
  State& final_draft() {
    if (state_ != &draft_ && key_.small_.use_count() == 1) {
      draft_ = std::move(*key_.small_);
      state_ = &draft_;
    }
    return draft();
  }

  /// Returns the summary of the key's live collection, if it has one. A HyperLogLog counts as a
  /// collection here, although clients see it as a string.
  std::optional<Sibling> live_collection() const {
    return paged_ != nullptr ? paged_->shown(now_ms_) : collection_of(*state_, now_ms_);
  }

  bool has_field_ttls() const {
    return paged_ != nullptr ? paged_->has_field_ttls() : ExpiryTimes(*state_).has_field_ttls();
  }

  /// Removes expired elements before a write, unless the state may have missed a TTL change.
  void drop_expired() {
    const uint64_t first_ms = earlier_expiry(last_expiry_ms_, overruled_expiry_ms_);
    if (has_counters_ && first_ms != 0 && first_ms <= now_ms_) {
      const Dot first{std::max(stamp_above_, stamp_at_ms(now_ms_)) + 1, context_.actor};
      stamp_above_ = detach_counters(*state_, now_ms_).apply_as(first, &draft()).stamp - 1;
    }
    if (overruled_expiry_ms_ != 0) {
      drop_overruled_markers(&draft(), now_ms_);
    }
    if (last_expiry_ms_ != 0 && coverage_ != ReadCoverage::kPart) {
      drop_dead_elements(&draft(), now_ms_, /*keeps_markers=*/coverage_ != ReadCoverage::kQuorum);
    }
  }

  /// Returns whether the markers of a collection of this type get a MarkerScope.
  bool has_scopes(uint8_t type) const {
    return merges_counters(context_.keyspace) && (type == kTypeHash || type == kTypeSortedSet);
  }

  /// Returns a dot above all of the key's, which none of the write's new dots is below.
  Dot first_dot() const { return {stamp_above_ + 1, context_.actor}; }

  /// Gives an edited collection its scoped marker. `held` is the scope of its previous TTL, and
  /// `expire_at_ms` is 0 unless the edit sets another.
  void mark_edit(MarkerScope held, bool is_new, uint64_t expire_at_ms) {
    if (expire_at_ms != 0) {
      set_scoped_expiry(&draft_, expire_at_ms, {first_dot(), is_new}, now_ms_);
    } else if (is_new && !context_.limits.is_hint) {
      // A collection that was deleted must not take a TTL from before the deletion.
      const bool was_deleted = last_expiry_ms_ == 0 && !draft_.context.vector().empty();
      const Dot deletion = context_.edit->replaces ? first_dot() : Dot{draft_.highest_stamp(), 0};
      set_scoped_expiry(&draft_, 0, {was_deleted ? deletion : Dot(), true}, now_ms_);
    } else if (!is_new && (next_expiry_ms_ != 0 || overruled_expiry_ms_ != 0)) {
      set_scoped_expiry(&draft_, next_expiry_ms_, std::move(held), now_ms_);
    }
  }

  /// Removes the TTL of a collection that has ceased to exist, or it would apply to elements added
  /// later. Where writes merge it leaves a marker, so that an older EXPIRE that this replica has
  /// not seen does not apply to the key's next collection either.
  void end_collection(uint8_t type) {
    set_collection_expiry(&draft(), 0, now_ms_);
    if (context_.merges && !has_scopes(type)) {
      insert_marker(&draft_, 0);
    }
  }

  /// Removes what a new collection must not inherit from the key's earlier contents. A hash keeps
  /// its expired fields, because even a quorum may have missed their renewal.
  void begin_collection(uint8_t type) {
    const bool has_ttl = ExpiryTimes(*state_).next_expiry_ms(now_ms_) != 0;
    const bool keeps_expired =
        coverage_ == ReadCoverage::kPart || (type == kTypeHash && has_field_ttls());
    erase_siblings(draft(), [&](const Sibling& sibling) {
      return sibling.type == kTypeExpiryMarker
                 ? !keeps_expired && !context_.merges
                 : (!keeps_expired && !is_counter_record(sibling)) || sibling.type != type;
    });
    if (has_ttl) {
      end_collection(type);
    }
  }

  /// Executes a plain SET.
  Outcome set() {
    const bool exists =
        paged_ != nullptr ? paged_->shown(now_ms_).has_value() : state_->has_live_sibling(now_ms_);
    Outcome outcome;
    outcome.applied = true;
    outcome.effects = exists ? 0 : effect::kCreated;
    outcome.dot = store_string({Mutation::Effect::kRegister, operation_.value,
                                context_.expiry_or_default(operation_.expire_at_ms)});
    return outcome;
  }

  /// Executes a string command, DEL or TTL change.
  Outcome change_value(const ValueEdit& edit) {
    using Effect = Mutation::Effect;
    const Resolution seen(*state_, context_.keyspace, operation_.key, now_ms_, *context_.resolve);
    if (seen.is_open() && edit.bytes_needed() != 0) {
      return sibling_error(OutcomeCode::kConflict, 1, seen.living());
    }
    const std::optional<Sibling> large = paged_ != nullptr ? paged_->shown(now_ms_) : std::nullopt;
    const Sibling* old = large ? &*large : seen.shown();
    const bool exists = old != nullptr;
    Mutation mutation = edit.apply(old, context_.limits);
    Outcome outcome = failure(mutation.code);
    outcome.applied = mutation.applied;
    const bool is_counter = has_counters_ && has_string_counter(*state_);
    bool changes_elements = false;
    if (mutation.effect == Effect::kRegister) {
      outcome.effects |= exists ? 0 : effect::kCreated;
      if (!exists || resets_ttl(operation_)) {
        mutation.expire_at_ms = context_.expiry_or_default(mutation.expire_at_ms);
      }
    } else if (mutation.effect != Effect::kNothing) {
      outcome.effects |= mutation.effect == Effect::kDelete ? effect::kRemoved : 0;
      changes_elements = large || is_collection(*state_, now_ms_);
    } else if (!exists && operation_.modification == Modification::kDelete && may_revive()) {
      mutation.effect = Effect::kDelete;
      changes_elements = paged_ != nullptr || has_elements(*state_);
    } else {
      return outcome;
    }
    if (edit.is_increment && context_.merges_counters) {
      outcome.dot = store_increment(mutation, exists);
    } else if (is_counter && mutation.effect == Effect::kKeepSiblings) {
      outcome.dot = renew_counter({stamp_above_ + 1, mutation.expire_at_ms});
    } else {
      outcome.dot =
          changes_elements && !is_counter ? change_collection(mutation) : store_string(mutation);
    }
    return outcome;
  }

  /// Stores an increment of a string as a counter record. `mutation` has the resulting value.
  Dot store_increment(const Mutation& mutation, bool exists) {
    const Stamp stamp = stamp_above_ + 1;
    const ExactSum step = string_counter_step(*state_, mutation.value.bytes(), now_ms_);
    const CounterTtl ttl =
        exists ? string_counter_ttl(*state_, now_ms_)
               : CounterTtl{mutation.expire_at_ms != 0 ? stamp : 0, mutation.expire_at_ms};
    const CounterEdit edit =
        string_counter(*state_).increment({stamp, context_.actor}, step, ttl, now_ms_);
    edit.apply_to(&final_draft());
    const Dot dot = store_counter();
    if (ttl.expire_at_ms == 0 || !has_increments_without_ttl(key_.head(), now_ms_)) {
      return dot;
    }
    state_ = &key_.head();
    stamp_above_ = dot.stamp;
    return renew_counter(ttl);
  }

  /// Changes the TTL of a string that has counter records.
  Dot renew_counter(const CounterTtl& ttl) {
    const CounterEdit edit = string_counter(*state_).renew(ttl, now_ms_);
    State& state = final_draft();
    erase_siblings(state, [this](const Sibling& sibling) { return sibling.expired(now_ms_); });
    for (Sibling& sibling : state.siblings) {
      if (sibling.type == kTypeString && sibling.ttl_set_at() < ttl.set_at) {
        sibling.expire_at_ms = ttl.expire_at_ms;
        sibling.ttl_stamp = ttl.set_at;
      }
    }
    edit.apply_to(&state);
    return store_counter();
  }

  /// Stores the draft of a string with counter records, without the remains of any collection.
  Dot store_counter() {
    erase_siblings(draft_, [](const Sibling& sibling) {
      return sibling.type != kTypeString && sibling.type != kTypeCounter;
    });
    drop_pages();
    last_expiry_ms_ = 0;
    return store_elements(/*replaces=*/false);
  }

  /// Executes Modification::kTidyCounters.
  Outcome tidy_counters() {
    Outcome outcome;
    if (operation_.value.size() == 0) {
      outcome.applied = has_increments_without_ttl(*state_, now_ms_);
      outcome.dot = outcome.applied ? renew_counter(string_counter_ttl(*state_, now_ms_)) : Dot();
      return outcome;
    }
    std::optional<CounterFold> fold = decode_fold(operation_.value.bytes());
    if (!fold) {
      return failure(OutcomeCode::kStorageFailed);
    }
    if (!includes_context(key_.head().context, fold->gathered) ||
        (key_.is_large() && key_.large_->is_fully_expired(now_ms_))) {
      return outcome;
    }
    if (paged_ != nullptr) {
      draft_ = counters_to_fold(*paged_, &fold->cursor);
      read_ = draft_.siblings;
      outcome.value = Value::copied(fold->cursor);
      outcome.has_value = !fold->cursor.empty();
    }
    outcome.applied = fold_counters(fold->stable, &draft(), now_ms_);
    if (outcome.applied) {
      last_expiry_ms_ = 0;  // This write has not removed what the key's TTL has expired.
      outcome.dot = store_elements(/*replaces=*/false);
    }
    return outcome;
  }

  /// Returns the records that a write which removes the whole collection must leave behind.
  Siblings resets_of_collection(uint8_t type) const {
    return has_counters_ ? counter_resets(key_.full_state(), type) : Siblings();
  }

  /// Returns whether a key that looks expired has data that an unseen TTL change could bring back.
  bool may_revive() {
    drop_expired();
    const auto is_data = [](const Sibling& one) {
      return one.type != kTypeExpiryMarker && !is_counter_reset(one);
    };
    return has_field_ttls() ||
           (coverage_ == ReadCoverage::kPart && std::ranges::any_of(state_->siblings, is_data));
  }

  /// On a collection, DEL removes only the elements that were read, so concurrent additions
  /// survive, and a TTL change only replaces the TTL marker.
  Dot change_collection(const Mutation& mutation) {
    const bool deletes = mutation.effect == Mutation::Effect::kDelete;
    const uint8_t type = key_.is_large() ? key_.large_->type() : key_size(*state_).type;
    const Siblings resets = deletes ? resets_of_collection(type) : Siblings();
    State& state = final_draft();
    drop_expired();
    if (deletes) {
      drop_pages();
      remove_contents(&state, now_ms_);
      end_collection(type);
      state.siblings.insert(state.siblings.end(), resets.begin(), resets.end());
    } else if (has_scopes(type)) {
      const bool has_copies = paged_ == nullptr && copy_counters(&state, now_ms_);
      set_scoped_expiry(&state, mutation.expire_at_ms, {first_dot(), has_copies}, now_ms_);
    } else if (context_.merges) {
      renew_collection_expiry(&state, mutation.expire_at_ms, now_ms_);
    } else {
      set_collection_expiry(&state, mutation.expire_at_ms, now_ms_);
    }
    return store_elements(/*replaces=*/false);
  }

  /// Executes the edit of a Command.
  Outcome edit_elements(const ElementEdit& edit) {
    MarkerScope held =
        has_scopes(edit.type) ? scope_of_expiry(*state_, next_expiry_ms_) : MarkerScope();
    drop_expired();
    const std::optional<Sibling> collection = live_collection();
    const Sibling* old = collection ? &*collection : winner(*state_, now_ms_);
    const bool exists = old != nullptr;
    const uint8_t expected =
        data_type(edit.type).traits().appears_as_string ? kTypeString : edit.type;
    if (exists && !edit.replaces && old->type != expected) {
      return failure(OutcomeCode::kWrongType);
    }
    if (key_.is_large() && (edit.replaces || key_.large_->type() != edit.type)) {
      drop_pages();
    }
    if (edit.replaces) {
      draft().siblings.clear();
    } else if (!exists) {
      begin_collection(edit.type);
    } else if (!collection &&
               !(has_elements(*state_) && (context_.merges || coverage_ == ReadCoverage::kPart))) {
      // PFADD converts the string that clients see, and replaces its other versions.
      const Sibling string = *old;
      draft().siblings.assign(1, string);
    }
    ElementEditor editor = paged_ != nullptr ? ElementEditor(*paged_, now_ms_)
                                             : ElementEditor(*state_, edit.type, now_ms_);
    editor.is_new_key = !exists;
    editor.is_partial = coverage_ == ReadCoverage::kPart;
    editor.write = first_dot();
    editor.merges_counters = context_.merges_counters;
    if (edit.replaces) {
      editor.added() = resets_of_collection(edit.type);
    }
    Outcome outcome;
    outcome.applied = edit.apply(editor, context_.limits);
    // A removal that found only expired versions reports no change, but must still be stored.
    if (!outcome.applied && editor.removed().empty()) {
      return outcome;
    }
    const bool has_collection = apply_changes(editor);
    const uint64_t expire_at_ms = exists && !edit.replaces
                                      ? editor.expire_at_ms
                                      : context_.expiry_or_default(editor.expire_at_ms);
    if (!has_collection) {
      end_collection(edit.type);
    } else if (has_scopes(edit.type)) {
      mark_edit(std::move(held), !exists || edit.replaces, expire_at_ms);
    } else if (expire_at_ms != 0) {
      set_collection_expiry(&draft_, expire_at_ms, now_ms_);
    }
    if (exists != (has_collection || winner(draft_, now_ms_) != nullptr)) {
      outcome.effects = exists ? effect::kRemoved : effect::kCreated;
    }
    outcome.dot = store_elements(edit.replaces);
    return outcome;
  }

  /// Applies an edit to the draft and the pages. Returns whether the collection still exists.
  bool apply_changes(ElementEditor& editor) {
    const std::map<Dot, Sibling>& removed = editor.removed();
    Siblings& added = editor.added();
    State& state = final_draft();
    if (paged_ == nullptr) {
      erase_siblings(state, [&removed](const Sibling& one) { return removed.contains(one.dot); });
    } else if (removed.size() == paged_->primary().size() && 2 * added.size() < removed.size()) {
      drop_pages();
    } else {
      for (const auto& [dot, element] : removed) {
        changed_pages().remove(element);
      }
    }
    state.siblings.insert(state.siblings.end(), std::make_move_iterator(added.begin()),
                          std::make_move_iterator(added.end()));
    return is_collection(state, now_ms_) || (paged_ != nullptr && changed_pages().shown(now_ms_));
  }

  /// Executes Modification::kRemoveExpiredFields.
  Outcome remove_fields() {
    if (key_.is_large() && overruled_expiry_ms_ != 0 &&
        overruled_expiry_ms_ <= std::min(operation_.expired_by_ms, now_ms_) &&
        !operation_.has_flag(op_flag::kOnlyRetire)) {
      return remove_overruled();
    }
    size_t other_fields = 0;
    if (paged_ != nullptr && paged_->type() == kTypeHash) {
      draft_ = expired_fields_of(operation_, *paged_, &other_fields);
      read_ = draft_.siblings;
    }
    const bool has_all = paged_ == nullptr || paged_->size() == read_.size();
    Outcome outcome = remove_expired_fields(operation_, &draft(), other_fields, now_ms_);
    if (outcome.applied) {
      if (has_all && key_size(draft_).elements == 0) {
        set_collection_expiry(&draft_, 0, now_ms_);
      }
      last_expiry_ms_ = 0;  // This write has not removed what the key's TTL has expired.
      outcome.dot = store_elements(/*replaces=*/false);
    }
    return outcome;
  }

  /// Removes the elements that the shorter of two concurrent TTLs has expired.
  Outcome remove_overruled() {
    MarkerScope held = scope_of_expiry(*state_, next_expiry_ms_);
    drop_expired();
    live_collection() ? mark_edit(std::move(held), /*is_new=*/false, 0)
                      : end_collection(key_.large_->type());
    Outcome outcome;
    outcome.applied = true;
    outcome.dot = store_elements(/*replaces=*/false);
    return outcome;
  }

  /// Returns a copy of the paged collection, so that the key stays as it was if a page is not
  /// available.
  Collection& changed_pages() {
    if (changed_ == nullptr) {
      changed_ = std::make_shared<Collection>(*key_.large_);
    }
    return *changed_;
  }

  /// Applies a mutation to the key's own versions, whatever the draft holds. Returns the highest
  /// dot (unique write id) that it has used.
  Dot store_string(const Mutation& mutation) {
    state_ = &key_.head();
    State& state = final_draft();
    Dot dot = after_counter_reset(state, first_dot());
    if (mutation.effect != Mutation::Effect::kKeepSiblings) {
      const bool has_value = mutation.effect == Mutation::Effect::kRegister;
      // Where writes merge, an inherited TTL keeps the time at which it was set.
      const Sibling* old = context_.merges && has_value && !resets_ttl(operation_)
                               ? winner(state, now_ms_)
                               : nullptr;
      const Stamp ttl_stamp = old != nullptr && old->type == kTypeString ? old->ttl_set_at() : 0;
      const NewVersion version{dot, mutation.expire_at_ms, mutation.value};
      if (context_.keyspace == nullptr || context_.keyspace->has_registers) {
        apply_register(state, dot, has_value ? &version : nullptr);
      } else {
        apply_put(state, context_of_read(state), dot, has_value ? &version : nullptr);
      }
      if (ttl_stamp != 0) {
        state.siblings.back().ttl_stamp = ttl_stamp;
      }
    } else if (context_.merges) {
      change_ttl(state, dot, mutation.expire_at_ms, now_ms_);
    } else {
      dot = apply_expiry(state, dot.actor, dot.stamp, mutation.expire_at_ms, now_ms_);
    }
    store_packed();
    return dot;
  }

  /// Gives each new element in the draft a dot, stores the draft and returns the highest dot.
  Dot store_elements(bool replaces) {
    ElementsWrite write{.left = std::move(draft_.siblings),
                        .replaces = replaces,
                        .last_expiry_ms = last_expiry_ms_,
                        .is_expiry_confirmed = coverage_ == ReadCoverage::kQuorum};
    // Reserve one timestamp for each new element. Also reserve one for each TTL marker, because
    // keep_expiry_after_write() may rewrite it.
    const auto needed = std::ranges::count_if(write.left, [](const Sibling& sibling) {
      return sibling.dot.is_zero() || sibling.type == kTypeExpiryMarker;
    });
    const Dot dot{
        std::max(stamp_above_ + 1, stamp_at_ms(last_expiry_ms_)) + static_cast<Stamp>(needed),
        context_.actor};
    keep_expiry_after_write(write, dot.stamp, now_ms_);
    apply_elements(draft_, dot, std::move(write));
    key_.is_large() ? store_paged() : store_packed();
    return dot;
  }

  void store_packed() {
    draft_.own();
    if (key_.small_.use_count() == 1) {
      *key_.small_ = std::move(draft_);
    } else {
      key_.small_ = std::make_shared<State>(std::move(draft_));
      key_.large_.reset();
    }
    key_.promote_if_large(context_);
  }

  void store_paged() {
    // If the draft is the whole collection and has lost most elements, rebuilding it is cheaper.
    const bool is_whole = paged_ == nullptr || paged_->size() == read_.size();
    if (!keeps_pages_ || (is_whole && 2 * draft_.siblings.size() < read_.size())) {
      return key_.assign(std::move(draft_), context_);
    }
    write_back(read_, draft_, &changed_pages());
    key_ = changed_->should_pack(context_.paging) ? StagedKey(changed_->full_state())
                                                  : StagedKey(std::move(changed_));
  }

  StagedKey& key_;
  const Operation& operation_;
  const StagingContext& context_;
  const ValueEdit* const value_edit_;
  const uint64_t now_ms_;
  const ReadCoverage coverage_;
  Stamp stamp_above_;  // The write's timestamps must be higher.
  /// The collection's most recent expiry time that has already passed, or 0 if there is none.
  uint64_t last_expiry_ms_ = 0;
  uint64_t next_expiry_ms_ = 0;
  uint64_t overruled_expiry_ms_ = 0;  // See ExpiryTimes for both.
  bool has_counters_ = false;

  /// The versions that the write works on: the key's own state, or `draft_` once that differs.
  const State* state_;
  State draft_;

  // For a paged key, the draft usually has only the TTL markers and the new elements.
  const Collection* paged_ = nullptr;  // Has the elements that the draft lacks, if there are any.
  bool keeps_pages_ = true;
  Siblings read_;  // What the draft has taken from the pages.
  std::shared_ptr<Collection> changed_;
};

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
  outcome.effects = operation.has_flag(op_flag::kWantEffects) ? outcome.effects : 0;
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
  if (operation.modification == Modification::kSet ||
      operation.modification == Modification::kDelete) {
    return run_set_or_delete(operation, context);
  }
  const bool is_command = operation.modification == Modification::kCommand ||
                          operation.modification == Modification::kValueCommand;
  return is_command && context.edit == nullptr ? run_command(operation, context)
                                               : apply(operation, context, nullptr);
}

Outcome StagedKey::apply(const Operation& operation, const StagingContext& context,
                         const ValueEdit* edit) {
  if (std::optional<Outcome> outcome = write_large_string(operation, context, edit, this)) {
    return std::move(*outcome);
  }
  return Write(this, operation, context, edit).run();
}

Outcome StagedKey::run_set_or_delete(const Operation& operation, const StagingContext& context) {
  const auto compute = [&](const Sibling* old, const MutationLimits&) {
    return set_or_delete(operation, old, context.time.now_ms);
  };
  std::optional<Value> old;
  const ValueEdit edit{.compute = compute,
                       .old_value = operation.has_flag(op_flag::kReturnOld) ? &old : nullptr};
  Outcome outcome = apply(operation, context, &edit);
  outcome.integer = operation.modification == Modification::kDelete && outcome.applied ? 1 : 0;
  outcome.has_value = old.has_value();
  outcome.value = std::move(old).value_or(Value());
  return outcome;
}

/// The command's handler calls Key::write(), which comes back to apply() with an edit.
Outcome StagedKey::run_command(const Operation& operation, const StagingContext& context) {
  if (operation.modification == Modification::kCommand) {
    // A packed key is changed in place and cannot be interrupted, so the work is counted first.
    pages::charge_work(
        kWorkPerWrittenElement * (argument_count(operation) + head().siblings.size()),
        operation.value.size());
  }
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

Outcome StagedKey::evict(const Operation& operation, const StagingContext& context) {
  Outcome outcome;
  if (digest() != operation.expected_digest) {
    return outcome;
  }
  State state = head();
  outcome.applied = true;
  outcome.dot = after_counter_reset(
      state, {std::max(context.stamp_above, state.highest_stamp()) + 1, context.actor});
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
  const bool creates = adds && !state.has_live_sibling(now_ms);
  const Stamp above =
      std::max({context.stamp_above, state.highest_stamp(), operation.context.highest_stamp()});
  const Dot dot =
      after_counter_reset(state, {above + 1, context.actor}, &operation.context, now_ms);
  const NewVersion version{dot,
                           operation.has_flag(op_flag::kKeepExpiry)
                               ? kept_expiry_ms(state, context.keyspace, now_ms)
                               : context.expiry_or_default(operation.expire_at_ms),
                           operation.value};
  Outcome outcome = put_or_remove(state, operation.context, dot, adds ? &version : nullptr,
                                  context.limits.siblings_max);
  if (outcome.code != OutcomeCode::kOk) {
    return outcome;
  }
  outcome.applied = true;
  outcome.dot = dot;
  outcome.effects = creates ? effect::kCreated : 0;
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
