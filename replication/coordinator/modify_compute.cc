// What a batch's requests make of what was seen.
#include <algorithm>
#include <deque>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"
#include "replication/types/element_request.h"
#include "replication/types/elements.h"
#include "replication/types/excerpt.h"
#include "replication/types/joined_pops.h"
#include "replication/types/resolution.h"
#include "replication/types/version_actions.h"

namespace kindred {

namespace {

constexpr size_t kCopiedBytesMax = size_t{16} << 20;  // by the requests of one batch

/// Whether the result depends on the value that is there, or tells it.
bool uses_value(const Operation& operation) {
  switch (operation.modification) {
    case Modification::kSet:
    case Modification::kExpire:
    case Modification::kPersist:
      return operation.has_flag(op_flag::kReturnOld);
    case Modification::kDelete:
    case Modification::kNone:
      return false;
    default:
      return true;
  }
}

bool is_lock(const Operation& operation) {
  return operation.modification == Modification::kSet && operation.has_flag(op_flag::kIfAbsent);
}

/// Whether others must not share its fate, or its dot: an EXPIRE that comes close to the end which
/// it moves may be too late.
bool must_go_alone(const Operation& operation, const Workspace& key, uint64_t now_ms) {
  constexpr uint64_t kCloseMs = 1000;
  const auto elements = element_write_of(operation);
  const bool moves_end = operation.modification == Modification::kExpire ||
                         operation.modification == Modification::kPersist;
  const Sibling* old = moves_end ? key.value() : nullptr;
  return (elements && elements->goes_alone()) ||
         (old != nullptr && old->expire_at_ms != 0 && old->expire_at_ms < now_ms + kCloseMs);
}

/// Whether a lock's time is over before anybody could have it: then it is not taken.
bool ran_out(const Operation& operation, uint64_t now_ms) {
  return is_lock(operation) && operation.expire_at_ms != 0 && operation.expire_at_ms <= now_ms;
}

/// Adds to the excerpt what the first of the requests need of a batch's key, and tells how many
/// these are.
size_t add_requests(std::span<const CoordinatedOp* const> requests, bool is_transaction, size_t key,
                    Excerpt* excerpt) {
  if (is_transaction) {
    TransactionProgram program;
    const bool is_read = decode_program(requests.front()->operation.value.bytes(), &program);
    return is_read && excerpt->add(program, key) ? 1 : 0;
  }
  size_t fitting = 0;
  while (fitting < requests.size() && excerpt->add(requests[fitting]->operation)) {
    ++fitting;
  }
  return fitting;
}

}  // namespace

/// The states that the requests see: of a large collection the part that they need. As many of
/// them are left as go by one part.
void ModifyBatches::read_keys(const Batch& batch, Requests* requests, std::span<HeldKey> held,
                              std::span<Before> before, std::span<State> states, Now now) const {
  const uint64_t surely_ms = now.cluster_ms + 2ULL * core_.config.clock_error_ms;
  for (size_t i = 0; i < held.size(); ++i) {
    const Collection* large = held[i].large;
    if (large == nullptr) [[likely]] {
      states[i] = std::move(held[i].state);
      continue;
    }
    Excerpt excerpt(*large);
    const size_t fitting = large->has_ended(surely_ms)
                               ? 0
                               : add_requests(*requests, batch.is_transaction, i, &excerpt);
    if (const Beside beside = fitting > 0 ? excerpt.beside() : Beside(); beside.count > 0) {
      before[i].beside = beside;
      states[i] = excerpt.state();
      *requests = requests->first(fitting);
    } else {
      states[i] = large->full_state();
    }
    before[i].read.reserve(states[i].siblings.size());
    for (const Sibling& sibling : states[i].siblings) {
      before[i].read.push_back(sibling.dot);
    }
  }
}

MutationTime ModifyBatches::time_of(const Batch& batch, Now now) const {
  // A key lives up to its end by the dot's time, which all later looks are above; where dots run
  // ahead of the clocks, by the fastest of these. Twice the error is what two of them differ by.
  const uint64_t error_ms = 2ULL * core_.config.clock_error_ms;
  const uint64_t dot_ms =
      KINDRED_BUG(counter_ends_by_own_clock) ? 0 : stamp_unix_ms(batch.dot.stamp);
  const uint64_t now_ms = std::min(std::max(dot_ms, now.cluster_ms), now.cluster_ms + error_ms);
  // A lock waits for the slowest clock, however far that was found to be off.
  const uint64_t apart_ms = 2ULL * core_.clock_error_ms();
  return MutationTime(now_ms, KINDRED_BUG(lock_free_by_own_clock)
                                  ? now_ms
                                  : now.cluster_ms - std::min(now.cluster_ms, apart_ms));
}

ModifyBatches::Computed ModifyBatches::compute_requests(
    Batch& batch, std::span<const CoordinatedOp* const> requests, std::span<const State> states,
    std::span<const Before> before, Now now) {
  const MutationTime time = time_of(batch, now);
  batch.outcomes.clear();
  if (batch.is_transaction) {
    return compute_transaction(batch, *requests.front(), states, before, time);
  }
  const State& state = states.front();
  const Beside& beside = before.front().beside;
  if (beside.count > 0) {
    return compute_in_turn(batch, requests, state, beside, time);
  }
  const bool is_simple =
      state.siblings.empty() || is_collection(state, time.surely_ms) ||
      (state.siblings.size() == 1 && state.siblings.front().is_register && !has_elements(state));
  if (!is_simple && requests.front()->operation.modification == Modification::kElements) {
    return compute_in_turn(batch, requests.first(1), state, beside, time);
  }
  return is_simple ? compute_in_turn(batch, requests, state, beside, time)
                   : compute_beside_siblings(batch, *requests.front(), state, time);
}

ModifyBatches::Computed ModifyBatches::compute_transaction(Batch& batch,
                                                           const CoordinatedOp& request,
                                                           std::span<const State> states,
                                                           std::span<const Before> before,
                                                           const MutationTime& time) {
  Computed computed;
  computed.done = 1;
  Outcome& outcome = batch.outcomes.emplace_back();
  TransactionProgram program;
  static_cast<void>(decode_program(request.operation.value.bytes(), &program));  // it was, in add()
  const bool names_versions =
      std::ranges::any_of(program.actions, is_of_versions, &TransactionProgram::Action::operation);
  const auto versions = names_versions ? std::make_unique<VersionActions>(
                                             Dot{batch.dot.stamp - batch.gap, batch.dot.actor},
                                             time, resolve_by(core_.ports))
                                       : nullptr;
  std::deque<Resolution> seen;  // they don't move
  std::vector<TransactionInput> inputs;
  for (size_t i = 0; i < states.size(); ++i) {
    const KeyRef key = batch.keys[i].key.ref();
    const Keyspace* keyspace = core_.keyspace_of(key.key);
    seen.emplace_back(states[i], keyspace, key, time.now_ms, core_.ports);
    inputs.push_back({&states[i], seen.back().shown_or_expired(states[i]),
                      keyspace == nullptr ? 0 : keyspace->ttl_ms, before[i].beside,
                      seen.back().is_open() ? seen.back().living() : 0});
    if (names_versions) {
      versions->add_key(key, keyspace, states[i]);
    }
  }
  const MutationLimits limits{core_.config.value_bytes_max, core_.config.siblings_max};
  TransactionResult result = run_program(program, inputs, time, limits, versions.get());
  if (names_versions) {
    computed.stamps_taken = versions->stamps_taken();
    computed.stamp_to_pass = versions->stamp_to_pass();
  }
  outcome = std::move(result.outcome);
  computed.writes = std::move(result.writes);
  for (Mutation& write : computed.writes) {
    keep_within_end(write.elements, batch.dot.stamp, time.now_ms);
  }
  batch.end_moved_ms = result.end_moved_ms;
  return computed;
}

/// One after the other, as long as their copying of a large value does not hold up the others.
ModifyBatches::Computed ModifyBatches::compute_in_turn(
    Batch& batch, std::span<const CoordinatedOp* const> requests, const State& state,
    const Beside& beside, const MutationTime& time) {
  const Keyspace* keyspace = core_.keyspace_of(batch.keys.front().key.ref().key);
  const bool is_plain = state.siblings.size() == 1 && !has_elements(state);
  const Sibling* old = is_plain ? &state.siblings.front() : winner(state, time.now_ms);
  Workspace workspace(state, old, time, keyspace == nullptr ? 0 : keyspace->ttl_ms, Sight::kQuorum,
                      beside);
  MutationLimits limits;
  limits.value_bytes_max = core_.config.value_bytes_max;
  limits.siblings_max = core_.config.siblings_max;
  Computed computed;
  for (size_t copied = 0; computed.done < requests.size() && copied < kCopiedBytesMax;
       computed.done = batch.outcomes.size()) {
    const Operation& operation = requests[computed.done]->operation;
    const bool goes_alone = must_go_alone(operation, workspace, time.now_ms);
    if (computed.done > 0 && (goes_alone || belongs_aside(operation, workspace))) {
      break;
    }
    size_t alike = 1;
    while (computed.done + alike < requests.size() &&
           are_like_pops(operation, requests[computed.done + alike]->operation)) {
      ++alike;
    }
    if (alike > 1) {
      run_pops(workspace, operation, alike, limits, &batch.outcomes);
    } else {
      batch.outcomes.push_back(ran_out(operation, time.now_ms) ? Outcome{}
                                                               : workspace.run(operation, limits));
    }
    copied += goes_alone ? kCopiedBytesMax : workspace.copied_bytes();
  }
  computed.writes.push_back(workspace.result());
  keep_within_end(computed.writes.back().elements, batch.dot.stamp, time.now_ms);
  batch.end_moved_ms = workspace.end_moved_ms();
  return computed;
}

/// Versions live beside each other, or one that DPUT wrote does: what is made of them differs from
/// request to request, so each goes alone.
ModifyBatches::Computed ModifyBatches::compute_beside_siblings(Batch& batch,
                                                               const CoordinatedOp& request,
                                                               const State& state,
                                                               const MutationTime& time) {
  Computed computed;
  computed.done = 1;
  Outcome& outcome = batch.outcomes.emplace_back();
  const KeyRef key = batch.keys.front().key.ref();
  const Keyspace* keyspace = core_.keyspace_of(key.key);
  const Operation& operation = request.operation;
  const Resolution seen(state, keyspace, key, is_lock(operation) ? time.surely_ms : time.now_ms,
                        core_.ports);
  if (seen.is_open() && uses_value(operation)) {
    outcome.code = OutcomeCode::kConflict;
    outcome.needed = 1;
    outcome.seen = static_cast<uint8_t>(std::min<size_t>(seen.living(), UINT8_MAX));
    return computed;
  }
  MutationLimits limits;
  limits.value_bytes_max = core_.config.value_bytes_max;
  Mutation mutation = mutate(operation, state, seen.shown(), time.now_ms, limits);
  const bool begins_life =
      seen.shown() == nullptr ||
      (operation.modification == Modification::kSet && !operation.has_flag(op_flag::kKeepExpiry));
  if (mutation.effect == Mutation::Effect::kRegister && mutation.expire_at_ms == 0 && begins_life &&
      keyspace != nullptr && keyspace->ttl_ms != 0) {
    mutation.expire_at_ms = time.now_ms + keyspace->ttl_ms;
  }
  if (mutation.effect == Mutation::Effect::kKeepSiblings) {
    batch.end_moved_ms = seen.shown()->expire_at_ms;
  }
  outcome = std::move(mutation.outcome);
  if (operation.has_flag(op_flag::kWantEffects) && seen.shown() == nullptr) {
    outcome.effects |= effect::kCreated;
  }
  computed.writes.push_back(std::move(mutation));
  return computed;
}

}  // namespace kindred
