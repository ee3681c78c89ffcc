#include "replication/coordinator/batch_computation.h"

#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/element_request.h"
#include "replication/types/elements.h"
#include "replication/types/joined_pops.h"
#include "replication/types/resolution.h"
#include "replication/types/transaction.h"
#include "replication/types/version_actions.h"

namespace kindred {

namespace {

constexpr size_t kBatchCopiedBytesMax = size_t{16} << 20;  // by the requests of one batch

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

uint64_t ttl_ms_of(const BatchInput::Key& key) {
  return key.keyspace == nullptr ? 0 : key.keyspace->ttl_ms;
}

ComputedBatch compute_transaction(const BatchInput& input) {
  const MutationTime& time = input.time;
  TransactionProgram program;
  // It was decoded before, when it was queued.
  static_cast<void>(decode_program(input.requests.front()->value.bytes(), &program));
  const bool names_versions =
      std::ranges::any_of(program.actions, is_of_versions, &TransactionProgram::Action::operation);
  const auto versions = names_versions ? std::make_unique<VersionActions>(
                                             Dot{input.dot.stamp - input.gap, input.dot.actor},
                                             time, resolve_by(*input.resolvers))
                                       : nullptr;
  std::deque<Resolution> seen;  // they don't move
  std::vector<TransactionInput> inputs;
  for (const BatchInput::Key& key : input.keys) {
    seen.emplace_back(*key.state, key.keyspace, key.ref, time.now_ms, *input.resolvers);
    inputs.push_back({key.state, seen.back().shown_or_expired(*key.state), ttl_ms_of(key),
                      key.beside, seen.back().is_open() ? seen.back().living() : 0, key.large});
    if (names_versions) {
      versions->add_key(key.ref, key.keyspace, *key.state);
    }
  }
  TransactionResult result =
      run_program(program, inputs, time, input.limits, versions.get(), input.is_aside);
  ComputedBatch computed;
  if (names_versions) {
    computed.stamps_taken = versions->stamps_taken();
    computed.stamp_to_pass = versions->stamp_to_pass();
  }
  computed.outcomes.push_back(std::move(result.outcome));
  computed.writes = std::move(result.writes);
  for (Mutation& write : computed.writes) {
    keep_within_end(write.elements, input.dot.stamp, time.now_ms);
  }
  computed.end_moved_ms = result.end_moved_ms;
  return computed;
}

/// The first `count` one after the other, as long as their copying of a large value does not hold
/// up the others.
ComputedBatch compute_in_turn(const BatchInput& input, size_t count) {
  const BatchInput::Key& key = input.keys.front();
  const State& state = *key.state;
  const MutationTime& time = input.time;
  const bool is_plain = state.siblings.size() == 1 && !has_elements(state);
  const Sibling* old = is_plain ? &state.siblings.front() : winner(state, time.now_ms);
  Workspace workspace(state, old, time, ttl_ms_of(key), Sight::kQuorum, key.beside);
  ComputedBatch computed;
  for (size_t copied = 0, done = 0; done < count && copied < kBatchCopiedBytesMax;
       done = computed.outcomes.size()) {
    const Operation& operation = *input.requests[done];
    const bool goes_alone = must_go_alone(operation, workspace, time.now_ms);
    if (done > 0 &&
        (goes_alone || (input.leaves_large && may_copy_value(operation) &&
                        bytes_to_copy(operation, workspace.value()) >= kAsideBytesMin))) {
      break;
    }
    size_t alike = 1;
    while (done + alike < count && are_like_pops(operation, *input.requests[done + alike])) {
      ++alike;
    }
    if (alike > 1) {
      run_pops(workspace, operation, alike, input.limits, &computed.outcomes);
    } else {
      computed.outcomes.push_back(
          ran_out(operation, time.now_ms) ? Outcome{} : workspace.run(operation, input.limits));
    }
    copied += goes_alone ? kBatchCopiedBytesMax : workspace.copied_bytes();
  }
  computed.writes.push_back(workspace.result());
  keep_within_end(computed.writes.back().elements, input.dot.stamp, time.now_ms);
  computed.end_moved_ms = workspace.end_moved_ms();
  return computed;
}

/// Versions live beside each other, or one that DPUT wrote does: what is made of them differs from
/// request to request, so each goes alone.
ComputedBatch compute_beside_siblings(const BatchInput& input) {
  const BatchInput::Key& key = input.keys.front();
  const MutationTime& time = input.time;
  const Operation& operation = *input.requests.front();
  ComputedBatch computed;
  Outcome& outcome = computed.outcomes.emplace_back();
  const Resolution seen(*key.state, key.keyspace, key.ref,
                        is_lock(operation) ? time.surely_ms : time.now_ms, *input.resolvers);
  if (seen.is_open() && uses_value(operation)) {
    outcome.code = OutcomeCode::kConflict;
    outcome.needed = 1;
    outcome.seen = static_cast<uint8_t>(std::min<size_t>(seen.living(), UINT8_MAX));
    return computed;
  }
  MutationLimits limits;
  limits.value_bytes_max = input.limits.value_bytes_max;
  Mutation mutation = mutate(operation, *key.state, seen.shown(), time.now_ms, limits);
  const bool begins_life =
      seen.shown() == nullptr ||
      (operation.modification == Modification::kSet && !operation.has_flag(op_flag::kKeepExpiry));
  if (mutation.effect == Mutation::Effect::kRegister && mutation.expire_at_ms == 0 && begins_life &&
      ttl_ms_of(key) != 0) {
    mutation.expire_at_ms = time.now_ms + ttl_ms_of(key);
  }
  if (mutation.effect == Mutation::Effect::kKeepSiblings) {
    computed.end_moved_ms = seen.shown()->expire_at_ms;
  }
  outcome = std::move(mutation.outcome);
  if (operation.has_flag(op_flag::kWantEffects) && seen.shown() == nullptr) {
    outcome.effects |= effect::kCreated;
  }
  computed.writes.push_back(std::move(mutation));
  return computed;
}

size_t elements_in_request(const Operation& operation) {
  if (const auto write = element_write_of(operation); write) {
    return write->arguments;
  }
  size_t elements = 0;
  if (TransactionProgram program; operation.modification == Modification::kTransaction &&
                                  decode_program(operation.value.bytes(), &program)) {
    for (const TransactionProgram::Action& action : program.actions) {
      elements += 1 + elements_in_request(action.operation);
    }
  }
  return elements;
}

/// Work aside is waited for by its bytes. Very many elements take much longer than those tell.
bool brings_many_elements(const BatchInput& input, uint64_t bytes) {
  constexpr size_t kMany = 4096;
  constexpr size_t kBytesLikeAnElement = 256;
  size_t elements = 0;
  for (const BatchInput::Key& key : input.keys) {
    elements += key.state->siblings.size();
  }
  for (const Operation* request : input.requests) {
    elements += elements_in_request(*request);
  }
  return elements > std::max<uint64_t>(kMany, bytes / kBytesLikeAnElement);
}

bool is_one_string(const State& state) {
  return state.siblings.size() == 1 && state.siblings.front().is_register &&
         state.siblings.front().type == kTypeString;
}

}  // namespace

ComputedBatch compute_batch(const BatchInput& input) {
  const Modification first = input.requests.front()->modification;
  if (first == Modification::kTransaction) {
    return compute_transaction(input);
  }
  const State& state = *input.keys.front().state;
  const bool is_simple =
      input.keys.front().beside.count > 0 || state.siblings.empty() ||
      is_collection(state, input.time.surely_ms) ||
      (state.siblings.size() == 1 && state.siblings.front().is_register && !has_elements(state));
  if (is_simple) {
    return compute_in_turn(input, input.requests.size());
  }
  return first == Modification::kElements ? compute_in_turn(input, 1)
                                          : compute_beside_siblings(input);
}

ComputedBatch compute_on_loop(const BatchInput& input) {
  const Operation& first = *input.requests.front();
  if (first.modification != Modification::kTransaction ||
      first.value.size() <= TransactionProgram::kCopiedBytesMax) [[likely]] {
    return compute_batch(input);
  }
  ComputedBatch too_much;
  too_much.outcomes.emplace_back().has_value = true;
  return too_much;
}

uint64_t bytes_to_compute(const BatchInput& input) {
  const State& state = *input.keys.front().state;
  const Operation& first = *input.requests.front();
  const bool is_packed = first.modification == Modification::kTransaction ||
                         first.modification == Modification::kElements;
  uint64_t bytes = 0;
  if (is_packed || (!state.siblings.empty() && !is_one_string(state))) {
    for (const BatchInput::Key& key : input.keys) {
      bytes += value_bytes(*key.state);
    }
    for (const Operation* request : input.requests) {
      bytes += request->value.size();
    }
    if (bytes >= kAsideBytesMin && brings_many_elements(input, bytes)) {
      return 0;
    }
  } else if (may_copy_value(first)) {
    bytes = bytes_to_copy(first, state.siblings.empty() ? nullptr : &state.siblings.front());
  } else {
    for (const Operation* request : input.requests) {
      // One that has come as it is becomes its record where it lies.
      bytes += request->value.has_room(kHeadRoomBytes) ? 0 : request->value.size();
    }
  }
  return bytes;
}

bool fits_stamps(const Mutation& mutation, const Dot& dot, Stamp gap) {
  return (stamps_of(mutation.elements) <= gap + 1 || KINDRED_BUG(elements_without_gap)) &&
         dot.stamp >= lowest_stamp(mutation.elements);
}

}  // namespace kindred
