#include "server/commands/script_keys.h"

#include <algorithm>
#include <utility>

#include "replication/types/elements.h"

namespace kindred {

namespace {

constexpr size_t kBytesMax = size_t{16} << 20;
constexpr size_t kStepsMax = 10'000;

}  // namespace

void ScriptKeys::begin(uint64_t now_ms) {
  now_ms_ = now_ms;
  limits_.value_bytes_max = hub_.settings().value_bytes_max();
  keys_.clear();
  workspaces_.clear();
  steps_.clear();
  command_begin_ = first_ = bytes_ = 0;
}

size_t ScriptKeys::place_of(std::string_view key) const {
  const auto found =
      std::find_if(keys_.begin(), keys_.end(), [&](const Key& one) { return one.name == key; });
  return static_cast<size_t>(found - keys_.begin());
}

void ScriptKeys::add(const KeyRef& key, const Outcome& read) {
  Key& added = keys_.emplace_back();
  added.name = key.key;
  added.ref = key;
  added.ref.key = added.name;
  added.witness = witness(read.state, now_ms_);

  const State& state = read.state;
  const bool is_plain = state.siblings.size() == 1 && !has_elements(state);
  const Sibling* old = is_plain ? &state.siblings.front() : winner(state, now_ms_);
  Sibling resolved;
  if (read.has_value && old != nullptr) {
    resolved = *old;
    resolved.value = read.value;
    old = &resolved;
  }
  const Keyspace* keyspace = hub_.keyspace_of(key);
  // A lock is free only once its time is over by every node's clock.
  const uint64_t error_ms = 2ULL * hub_.settings().clock_error_ms;
  workspaces_.emplace_back(state, old, MutationTime(now_ms_, now_ms_ - std::min(now_ms_, error_ms)),
                           keyspace == nullptr ? 0 : keyspace->ttl_ms);
}

Outcome ScriptKeys::run(const TransactionProgram::Action& step) {
  if (!keys_.empty() && step.operation.key.database != keys_.front().ref.database) {
    has_met_other_database_ = true;
    return failure(OutcomeCode::kOverloaded);  // nobody will see it
  }
  const std::string_view name = step.operation.key.key;
  const size_t place = place_of(name);
  if (place == keys_.size()) {
    if (std::find(missing_.begin(), missing_.end(), name) == missing_.end()) {
      missing_.emplace_back(name);
    }
    return failure(OutcomeCode::kOverloaded);  // nobody will see it
  }
  Step& noted = steps_.emplace_back();
  noted.action = step;
  noted.action.key = place;
  noted.action.operation.value.own();
  Outcome outcome = runner_.run(noted.action);
  noted.was_applied = outcome.code == OutcomeCode::kOk && outcome.applied;
  outcome.value.own();
  outcome.state.own();
  return outcome;
}

/// Keeps the command's steps if they changed something.
bool ScriptKeys::end_command(const CommandSpec& spec) {
  using Link = TransactionProgram::Link;
  const auto begin = steps_.begin() + static_cast<std::ptrdiff_t>(command_begin_);
  const bool has_changed = std::any_of(begin, steps_.end(), [](const Step& step) {
    return step.was_applied && step.action.operation.kind != OpKind::kRead;
  });
  if (!has_changed) {
    steps_.erase(begin, steps_.end());
    return false;
  }
  steps_.erase(std::remove_if(begin, steps_.end(),
                              [](const Step& step) {
                                const bool is_read = step.action.operation.kind == OpKind::kRead;
                                return step.action.link == Link::kNone &&
                                       (is_read || !step.was_applied);
                              }),
               steps_.end());
  for (size_t i = command_begin_; i < steps_.size(); ++i) {
    Step& step = steps_[i];
    step.spec = &spec;
    bytes_ += step.action.operation.value.size();
    if (step.action.operation.kind != OpKind::kRead) {
      first_ = step.action.key;
    }
  }
  return true;
}

bool ScriptKeys::is_too_much() const {
  return keys_.size() > TransactionProgram::kKeysMax || steps_.size() > kStepsMax ||
         bytes_ > kBytesMax;
}

std::string ScriptKeys::program() const {
  TransactionProgram program;
  const auto add_key = [&](const Key& key) {
    program.keys.push_back({key.ref, true, key.witness});
  };
  add_key(keys_[first_]);
  for (size_t i = 0; i < keys_.size(); ++i) {
    if (i != first_) {
      add_key(keys_[i]);
    }
  }
  program.actions.reserve(steps_.size());
  for (const Step& step : steps_) {
    program.actions.push_back(step.action);
    program.actions.back().expected = step.was_applied;
    size_t& key = program.actions.back().key;
    key = key == first_ ? 0 : key + (key < first_ ? 1 : 0);
  }
  return encode_program(program);
}

bool ScriptKeys::publish(std::string_view outcomes) {
  std::vector<Outcome> results;
  if (!decode_action_outcomes(outcomes, &results) || results.size() != steps_.size()) {
    return false;
  }
  bool is_as_seen = true;
  for (size_t i = 0; i < steps_.size(); ++i) {
    is_as_seen = is_as_seen && results[i].applied == steps_[i].was_applied;
    Operation& operation = steps_[i].action.operation;
    operation.key = keys_[steps_[i].action.key].ref;
    hub_.publish_action(*steps_[i].spec, operation, results[i]);
  }
  return is_as_seen;
}

}  // namespace kindred
