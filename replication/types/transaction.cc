#include "replication/types/transaction.h"

#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/action_runner.h"
#include "replication/types/collection.h"
#include "replication/types/element_request.h"
#include "replication/types/packing.h"
#include "replication/types/version_actions.h"

namespace kindred {

namespace {

bool is_action(OpKind kind, Modification modification) {
  switch (kind) {
    case OpKind::kRead:
    case OpKind::kSet:
    case OpKind::kPut:
    case OpKind::kRemove:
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
bool fits_link(Link link, const Operation& operation) {
  if (is_of_versions(operation)) {
    return link == Link::kNone;
  }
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

/// In place of a code: the outcome of an action on versions follows.
constexpr uint8_t kOfVersions = 0xff;

void put_versions_outcome(std::string* out, Outcome outcome) {
  put(out, kOfVersions);
  put(out, outcome.needed);
  put(out, outcome.seen);
  put_context(out, outcome.context);
  put_state(out, std::exchange(outcome.state, {}));
  put_outcome(out, outcome);
}

bool take_outcome(Taker& taker, Outcome* outcome) {
  auto code = taker.take<uint8_t>();
  if (code == kOfVersions) {
    outcome->needed = taker.take<uint8_t>();
    outcome->seen = taker.take<uint8_t>();
    outcome->context = take_context(taker);
    outcome->state = take_state(taker);
    code = taker.take<uint8_t>();
  }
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
  const Value value = Value::kept(taker.take_bytes());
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

/// One run of a program's actions.
class ProgramRun {
 public:
  ProgramRun(std::span<const TransactionInput> inputs, const MutationTime& time,
             const MutationLimits& limits, VersionActions* versions, bool is_aside)
      : limits_(limits), versions_(versions), is_aside_(is_aside) {
    for (const TransactionInput& input : inputs) {
      if (input.large != nullptr) {
        workspaces_.emplace_back(*input.large, time, input.ttl_ms);
        value_bytes_ += input.large->value_bytes();
      } else {
        workspaces_.emplace_back(*input.state, input.old, time, input.ttl_ms, Sight::kQuorum,
                                 input.beside);
      }
      keys_.push_back({input.conflicting});
      value_bytes_ += value_bytes(*input.state);
    }
  }

  /// False where nothing of the program is to be written; `overall` says why.
  bool run(const TransactionProgram::Action& action, Outcome* overall) {
    Key& key = keys_[action.key];
    if (is_of_versions(action.operation)) {
      if (versions_ == nullptr) {
        overall->code = OutcomeCode::kStorageFailed;
        return false;
      }
      if (!run_on_versions(action)) {
        return false;
      }
    } else if (key.conflicting != 0) {
      overall->code = OutcomeCode::kConflict;
      overall->needed = 1;
      overall->seen = static_cast<uint8_t>(std::min<size_t>(key.conflicting, UINT8_MAX));
      return false;
    } else {
      const Outcome outcome = runner_.run(action);
      if (!is_as_expected(action, outcome)) {
        return false;
      }
      put_outcome(&outcomes_, outcome);
      key.has_siblings = key.has_siblings && keeps_siblings(action.operation, outcome);
      constexpr size_t kTimesAside = 32;  // about two seconds
      const bool is_cheaper = is_aside_ && action.operation.modification == Modification::kElements;
      copied_ += copied_bytes(action, workspaces_[action.key]) / (is_cheaper ? kTimesAside : 1);
    }
    // Each value may be told once. What is told beyond that counts as copied.
    value_bytes_ += action.operation.value.size();
    overall->has_value =
        copied_ > TransactionProgram::kCopiedBytesMax ||
        outcomes_.size() > std::min(value_bytes_ + TransactionProgram::kCopiedBytesMax,
                                    TransactionProgram::kBytesMax);
    return !overall->has_value;
  }

  void finish(TransactionResult* result) {
    result->outcome.applied = true;
    result->outcome.has_value = true;
    result->outcome.value = Value::taken(std::move(outcomes_));
    for (size_t i = 0; i < keys_.size(); ++i) {
      result->writes[i] =
          versions_ == nullptr ? take_write(i) : versions_->result(i, take_write(i));
    }
    result->end_moved_ms = end_moved_ms_;
  }

 private:
  struct Key {
    size_t conflicting = 0;
    bool has_siblings = true;  // no action has replaced them
  };

  /// False where it is not as expected.
  bool run_on_versions(const TransactionProgram::Action& action) {
    Outcome outcome = versions_->run(action.key, take_write(action.key), action.operation, limits_);
    if (!is_as_expected(action, outcome)) {
      return false;
    }
    const size_t before = outcomes_.size();
    put_versions_outcome(&outcomes_, std::move(outcome));
    workspaces_[action.key] = versions_->workspace(action.key);
    const Resolution& shown = *versions_->resolution(action.key);
    keys_[action.key] = {shown.is_open() ? shown.living() : 0};
    copied_ += outcomes_.size() - before + workspaces_[action.key].copied_bytes();
    return true;
  }

  Mutation take_write(size_t key) {
    Mutation write = write_of(workspaces_[key], keys_[key].has_siblings);
    const uint64_t end_ms = workspaces_[key].end_moved_ms();
    if (end_ms != 0 && (end_moved_ms_ == 0 || end_ms < end_moved_ms_)) {
      end_moved_ms_ = end_ms;
    }
    return write;
  }

  const MutationLimits& limits_;
  VersionActions* versions_;
  const bool is_aside_;
  std::vector<Workspace> workspaces_;
  std::vector<Key> keys_;
  ActionRunner runner_{workspaces_, limits_};
  std::string outcomes_;
  size_t copied_ = 0;
  size_t value_bytes_ = 0;  // that the keys held, and that actions brought
  uint64_t end_moved_ms_ = 0;
};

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

uint64_t witness(const Collection& all, uint64_t now_ms) {
  const auto is_to_come = [now_ms](const Sibling* end) { return end->expire_at_ms > now_ms; };
  if (all.size() >= kManyElements && std::ranges::all_of(all.ends(), is_to_come)) {
    return digest_of_many({}, all.head().floor, all.by_dot().sum_before(all.size()));
  }
  return witness(all.is_over(now_ms) ? all.outline() : all.full_state(), now_ms);
}

uint64_t witness(const Outcome& read, uint64_t now_ms) {
  return read.snapshot      ? witness(*read.snapshot, now_ms)
         : read.is_answered ? static_cast<uint64_t>(read.integer)
                            : witness(read.state, now_ms);
}

std::string encode_program(const TransactionProgram& program) {
  constexpr size_t kSmallProgramBytes = 128;
  std::string bytes;
  bytes.reserve(kSmallProgramBytes);
  put(&bytes, static_cast<uint16_t>(program.keys.size()));
  for (const TransactionProgram::Key& key : program.keys) {
    put(&bytes, static_cast<uint8_t>(key.is_watched ? 1 : 0));
    put(&bytes, key.expected);
    put(&bytes, key.ref.slot);
    put(&bytes, key.ref.hash);
    put_bytes(&bytes, key.ref.key);
  }
  for (const TransactionProgram::Action& entry : program.actions) {
    const auto& [key, action, link, expected] = entry;
    put(&bytes, static_cast<uint16_t>(key));
    put(&bytes, static_cast<uint8_t>(static_cast<unsigned>(action.kind) |
                                     static_cast<unsigned>(link) << kKindBits));
    put(&bytes, static_cast<uint8_t>(action.modification));
    put(&bytes, static_cast<uint16_t>(action.flags | expectation_flags(entry)));
    put(&bytes, action.expire_at_ms);
    put(&bytes, action.integer);
    put_bytes(&bytes, action.value.bytes());
    if (is_of_versions(action)) {
      put_context(&bytes, action.context);
    }
  }
  return bytes;
}

size_t program_key_count(std::string_view bytes) {
  return Taker(bytes).take<uint16_t>();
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
    TransactionProgram::Action& entry = program->actions.emplace_back();
    entry.key = key;
    entry.link = link;
    Operation& action = entry.operation;
    action.kind = static_cast<OpKind>(first & ((1U << kKindBits) - 1));
    action.modification = static_cast<Modification>(taker.take<uint8_t>());
    const auto flags = taker.take<uint16_t>();
    action.flags = flags & static_cast<uint16_t>(~(kExpectsApplied | kExpectsNothing));
    if ((flags & (kExpectsApplied | kExpectsNothing)) != 0) {
      entry.expected = (flags & kExpectsApplied) != 0;
    }
    action.expire_at_ms = taker.take<uint64_t>();
    action.integer = taker.take<int64_t>();
    action.value = Value::borrowed(taker.take_bytes());
    if (is_of_versions(action)) {
      action.context = take_context(taker);
    }
    if (key >= key_count || !is_action(action.kind, action.modification) ||
        !fits_link(link, action)) {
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
                              const MutationLimits& limits, VersionActions* versions,
                              bool is_aside) {
  TransactionResult result;
  result.writes.resize(program.keys.size());
  for (size_t i = 0; i < program.keys.size(); ++i) {
    const TransactionProgram::Key& key = program.keys[i];
    const Collection* large = inputs[i].large;
    if (key.is_watched && !(large != nullptr && KINDRED_BUG(large_key_not_watched)) &&
        key.expected != (large != nullptr ? witness(*large, time.now_ms)
                                          : witness(*inputs[i].state, time.now_ms))) {
      return result;
    }
  }
  ProgramRun run(inputs, time, limits, versions, is_aside);
  for (const TransactionProgram::Action& action : program.actions) {
    if (!run.run(action, &result.outcome)) {
      return result;
    }
  }
  run.finish(&result);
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
