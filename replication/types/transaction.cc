#include "replication/types/transaction.h"

#include "replication/types/action_runner.h"
#include "replication/types/element_request.h"
#include "replication/types/packing.h"

namespace kindred {

namespace {

bool is_step(OpKind kind, Modification modification) {
  switch (kind) {
    case OpKind::kRead:
    case OpKind::kSet:
      return modification == Modification::kNone;
    case OpKind::kModify:
      return (modification >= Modification::kSet && modification <= Modification::kBitfield) ||
             modification == Modification::kElements;
    default:
      return false;
  }
}

using Link = TransactionProgram::Link;

constexpr unsigned kKindBits = 4;  // of an action's first byte; the others are its link

/// Beside an operation's own flags: what is expected of the action. Nodes of older versions pass
/// over them.
constexpr uint16_t kExpectsApplied = 8192;
constexpr uint16_t kExpectsNothing = 16384;
static_assert(op_flag::kBehindOthers < kExpectsApplied);

uint16_t expectation_flags(const TransactionProgram::Action& action) {
  if (!action.expected) {
    return 0;
  }
  return *action.expected ? kExpectsApplied : kExpectsNothing;
}

bool is_as_expected(const TransactionProgram::Action& action, const Outcome& outcome) {
  const bool was_applied = outcome.code == OutcomeCode::kOk && outcome.applied;
  return !action.expected || *action.expected == was_applied;
}

/// Whether the operation is one that such an action may have.
bool fits(Link link, const Operation& operation) {
  switch (link) {
    case Link::kNone:
    case Link::kIfSo:
      return true;
    case Link::kPut:
      return operation.modification == Modification::kSet;
    case Link::kTakeElement:
      return operation.kind == OpKind::kRead && is_element_request(operation.value.bytes());
    case Link::kPushElement:
      return element_write_of(operation).has_value();
    default:
      return link < Link::kIfSo && operation.kind == OpKind::kRead;
  }
}

/// Whether versions beside the one that is shown outlive the action.
bool keeps_siblings(const TransactionProgram::Action& action) {
  return action.operation.kind == OpKind::kRead ||
         action.operation.modification == Modification::kExpire ||
         action.operation.modification == Modification::kPersist;
}

void put_outcome(std::string* out, const Outcome& outcome) {
  const Sibling* found = outcome.state.siblings.empty() ? nullptr : &outcome.state.siblings.front();
  put(out, static_cast<uint8_t>(outcome.code));
  put(out, static_cast<uint8_t>((outcome.has_value ? 1 : 0) | (outcome.applied ? 2 : 0) |
                                (found != nullptr ? 4 : 0) | (outcome.is_answered ? 8 : 0) |
                                outcome.effects << effect::kShift));
  put(out, outcome.integer);
  put(out, found != nullptr ? found->expire_at_ms : 0);
  put(out, found != nullptr ? found->dot.stamp : Stamp{0});
  put(out, found != nullptr ? found->type : kTypeString);
  const bool tells_state = found != nullptr && !outcome.is_answered;
  put_bytes(out, tells_state ? found->value.bytes() : outcome.value.bytes());
}

bool take_outcome(Taker& taker, Outcome* outcome) {
  const auto code = taker.take<uint8_t>();
  const auto flags = taker.take<uint8_t>();
  outcome->code = static_cast<OutcomeCode>(code);
  outcome->has_value = (flags & 1U) != 0;
  outcome->applied = (flags & 2U) != 0;
  outcome->is_answered = (flags & 8U) != 0;
  outcome->effects = flags >> effect::kShift;
  outcome->integer = taker.take<int64_t>();
  Sibling found;
  found.expire_at_ms = taker.take<uint64_t>();
  found.dot = {taker.take<Stamp>(), 1};
  found.type = taker.take<uint8_t>();
  const Value value = Value::copied(taker.take_bytes());
  const bool has_found = (flags & 4U) != 0;
  if (has_found && !outcome->is_answered) {
    found.value = value;
  } else {
    outcome->value = value;
  }
  if (has_found) {
    outcome->state.siblings.push_back(found);
  }
  return taker.ok() && code <= static_cast<uint8_t>(OutcomeCode::kMembersTooOld);
}

}  // namespace

uint64_t witness(const State& state, uint64_t now_ms) {
  const Lifetimes lifetimes(state);
  State seen;
  seen.floor = state.floor;
  for (const Sibling& sibling : state.siblings) {
    // Also the end to come: EXPIRE changes what a client sees.
    if (lifetimes.is_alive(sibling, now_ms) ||
        (sibling.type == kTypeEnd && sibling.expire_at_ms > now_ms)) {
      Sibling bare;
      bare.dot = sibling.dot;
      seen.siblings.push_back(bare);
    }
  }
  return digest(seen);
}

std::string encode_program(const TransactionProgram& program) {
  std::string bytes;
  put(&bytes, static_cast<uint16_t>(program.keys.size()));
  for (const TransactionProgram::Key& key : program.keys) {
    put(&bytes, static_cast<uint8_t>(key.is_watched ? 1 : 0));
    put(&bytes, key.expected);
    put(&bytes, key.ref.slot);
    put(&bytes, key.ref.hash);
    put_bytes(&bytes, key.ref.key);
  }
  for (const TransactionProgram::Action& step : program.actions) {
    const auto& [key, action, link, expected] = step;
    put(&bytes, static_cast<uint16_t>(key));
    put(&bytes, static_cast<uint8_t>(static_cast<unsigned>(action.kind) |
                                     static_cast<unsigned>(link) << kKindBits));
    put(&bytes, static_cast<uint8_t>(action.modification));
    put(&bytes, static_cast<uint16_t>(action.flags | expectation_flags(step)));
    put(&bytes, action.expire_at_ms);
    put(&bytes, action.integer);
    put_bytes(&bytes, action.value.bytes());
  }
  return bytes;
}

bool decode_program(std::string_view bytes, TransactionProgram* program) {
  Taker taker(bytes);
  const auto key_count = taker.take<uint16_t>();
  if (key_count == 0 || key_count > TransactionProgram::kKeysMax) {
    return false;
  }
  program->keys.resize(key_count);
  for (TransactionProgram::Key& key : program->keys) {
    key.is_watched = taker.take<uint8_t>() != 0;
    key.expected = taker.take<uint64_t>();
    key.ref.slot = taker.take<uint16_t>();
    key.ref.hash = taker.take<uint64_t>();
    key.ref.key = taker.take_bytes();
  }
  program->actions.clear();
  while (taker.ok() && !taker.at_end()) {
    const auto key = taker.take<uint16_t>();
    const auto first = taker.take<uint8_t>();
    const auto link = static_cast<Link>(first >> kKindBits);
    TransactionProgram::Action& step =
        program->actions.emplace_back(TransactionProgram::Action{key, {}, link});
    Operation& action = step.operation;
    action.kind = static_cast<OpKind>(first & ((1U << kKindBits) - 1));
    action.modification = static_cast<Modification>(taker.take<uint8_t>());
    const auto flags = taker.take<uint16_t>();
    action.flags = flags & static_cast<uint16_t>(~(kExpectsApplied | kExpectsNothing));
    if ((flags & (kExpectsApplied | kExpectsNothing)) != 0) {
      step.expected = (flags & kExpectsApplied) != 0;
    }
    action.expire_at_ms = taker.take<uint64_t>();
    action.integer = taker.take<int64_t>();
    action.value = Value::borrowed(taker.take_bytes());
    if (key >= key_count || !is_step(action.kind, action.modification) || !fits(link, action)) {
      return false;
    }
  }
  return taker.ok();
}

bool decode_action_outcomes(std::string_view bytes, std::vector<Outcome>* outcomes) {
  Taker taker(bytes);
  outcomes->clear();
  while (!taker.at_end()) {
    if (!take_outcome(taker, &outcomes->emplace_back())) {
      return false;
    }
  }
  return true;
}

TransactionResult run_program(const TransactionProgram& program,
                              std::span<const TransactionInput> inputs, const MutationTime& time,
                              const MutationLimits& limits) {
  TransactionResult result;
  result.writes.resize(program.keys.size());
  std::vector<Workspace> workspaces;
  for (size_t i = 0; i < program.keys.size(); ++i) {
    const TransactionProgram::Key& key = program.keys[i];
    if (key.is_watched && key.expected != witness(*inputs[i].state, time.now_ms)) {
      return result;
    }
    workspaces.emplace_back(*inputs[i].state, inputs[i].old, time, inputs[i].ttl_ms, Sight::kQuorum,
                            inputs[i].beside);
  }
  std::string outcomes;
  size_t copied = 0;
  ActionRunner runner(workspaces, limits);
  std::vector<bool> has_siblings(program.keys.size(), true);
  for (const TransactionProgram::Action& action : program.actions) {
    const Outcome outcome = runner.run(action);
    if (!is_as_expected(action, outcome)) {
      return result;
    }
    put_outcome(&outcomes, outcome);
    has_siblings[action.key] = has_siblings[action.key] && keeps_siblings(action);
    copied += copied_bytes(action, workspaces[action.key]);
    if (copied > TransactionProgram::kCopiedBytesMax) {
      result.outcome.has_value = true;
      return result;
    }
  }
  result.outcome.applied = true;
  result.outcome.has_value = true;
  result.outcome.value = Value::copied(outcomes);
  for (size_t i = 0; i < workspaces.size(); ++i) {
    Mutation& write = result.writes[i];
    write = workspaces[i].result();
    if (write.effect == Mutation::Effect::kRegister && has_siblings[i]) {
      write.effect = Mutation::Effect::kKeepSiblings;
    }
    const uint64_t end_ms = workspaces[i].end_moved_ms();
    if (end_ms != 0 && (result.end_moved_ms == 0 || end_ms < result.end_moved_ms)) {
      result.end_moved_ms = end_ms;
    }
  }
  return result;
}

Mutation mutate_transaction(const Operation& operation, const State& state, const Sibling* old,
                            uint64_t now_ms, const MutationLimits& limits) {
  Mutation mutation;
  TransactionProgram program;
  if (!decode_program(operation.value.bytes(), &program) || program.keys.size() != 1) {
    mutation.outcome.code = OutcomeCode::kStorageFailed;
    return mutation;
  }
  const TransactionInput input{&state, old, 0};
  TransactionResult result = run_program(program, {&input, 1}, now_ms, limits);
  mutation = std::move(result.writes.front());
  mutation.outcome = std::move(result.outcome);
  return mutation;
}

}  // namespace kindred
