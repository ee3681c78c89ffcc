#include "replication/types/draft.h"

#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/collection.h"
#include "replication/types/elements.h"

namespace kindred {

namespace {

constexpr size_t kDraftBytesMax = size_t{16} << 20;
constexpr size_t kDraftActionsMax = 16'384;
constexpr size_t kSearchedKeys = 8;  // most drafts have no more, and need no index
constexpr ActorId kMadeUpActor = 1;

bool changes_its_key(const Draft::Action& action) {
  return action.expected == true && action.operation.kind != OpKind::kRead;
}

}  // namespace

void Draft::begin(uint64_t now_ms, uint32_t clock_error_ms, uint64_t value_bytes_max) {
  // A lock is free only once its time is over by every node's clock.
  time_ = MutationTime(now_ms, now_ms - std::min<uint64_t>(now_ms, 2ULL * clock_error_ms));
  limits_.value_bytes_max = value_bytes_max;
  workspaces_.clear();
  versions_.reset();
  places_.clear();
  keys_.clear();
  actions_.clear();
  command_begin_ = bytes_ = 0;
}

void Draft::allow_versions(Resolve resolve, size_t siblings_max) {
  limits_.siblings_max = siblings_max;
  versions_.emplace(Dot{stamp_at_ms(time_.now_ms), kMadeUpActor}, time_, std::move(resolve));
}

size_t Draft::place_of(std::string_view name) const {
  for (size_t place = 0; place < std::min(size(), kSearchedKeys); ++place) {
    if (keys_[place].name == name) {
      return place;
    }
  }
  const auto found = places_.find(name);
  return found == places_.end() ? size() : found->second;
}

size_t Draft::first_place() const {
  const auto last = std::find_if(actions_.rbegin(), actions_.rend(), changes_its_key);
  return last == actions_.rend() ? 0 : last->key;
}

void Draft::add(const KeyRef& key, const Outcome& read, const Keyspace* keyspace) {
  Key& added = keys_.emplace_back();
  added.name = key.key;
  added.ref = key;
  added.ref.key = added.name;
  if (size() > kSearchedKeys) {
    places_.emplace(added.name, size() - 1);
  }
  added.witness = witness(read, time_.now_ms);
  const uint64_t ttl_ms = keyspace == nullptr ? 0 : keyspace->ttl_ms;
  if (read.snapshot && !versions_ && !read.snapshot->has_ended(time_.now_ms)) {
    workspaces_.emplace_back(*read.snapshot, time_, ttl_ms);
    return;
  }

  const State of_snapshot = !read.snapshot                            ? State()
                            : read.snapshot->is_over(time_.surely_ms) ? read.snapshot->outline()
                                                                      : read.snapshot->full_state();
  const State& state = read.snapshot ? of_snapshot : read.state;
  const bool is_plain = state.siblings.size() == 1 && !has_elements(state);
  const Sibling* old = is_plain ? &state.siblings.front() : winner(state, time_.now_ms);
  Sibling resolved;
  if (read.has_value && old != nullptr) {
    resolved = *old;
    resolved.value = read.value;
    old = &resolved;
  }
  workspaces_.emplace_back(state, old, time_, ttl_ms);
  if (versions_) {
    versions_->add_key(added.ref,
                       keyspace == nullptr ? nullptr : &added.keyspace.emplace(*keyspace), state);
    versions_->pass(state.highest_stamp());
  }
}

Outcome Draft::run_on_versions(const Action& action) {
  versions_->pass(action.operation.context.highest_stamp());
  const bool had_siblings = std::exchange(keys_[action.key].has_siblings, true);
  Outcome outcome = versions_->run(action.key, write_of(workspaces_[action.key], had_siblings),
                                   action.operation, limits_);
  workspaces_[action.key] = versions_->workspace(action.key);
  bytes_ += workspaces_[action.key].copied_bytes();  // a resolver may have made them anew
  return outcome;
}

Outcome Draft::run(Action action) {
  Action& noted = actions_.emplace_back(std::move(action));
  noted.operation.key = keys_[noted.key].ref;
  noted.operation.value.own();
  Outcome outcome;
  if (versions_ && is_of_versions(noted.operation)) {
    outcome = run_on_versions(noted);
  } else {
    outcome = runner_.run(noted);
    keys_[noted.key].has_siblings &= keeps_siblings(noted.operation, outcome);
  }
  noted.expected = outcome.code == OutcomeCode::kOk && outcome.applied;
  outcome.value.own();
  outcome.state.own();
  return outcome;
}

bool Draft::end_command() {
  const auto begin = actions_.begin() + static_cast<std::ptrdiff_t>(command_begin_);
  const bool has_changed = std::any_of(begin, actions_.end(), changes_its_key);
  const auto is_needless = [has_changed](const Action& action) {
    const bool stands_alone = action.link == TransactionProgram::Link::kNone;
    return (!has_changed || (stands_alone && !changes_its_key(action))) &&
           !is_of_versions(action.operation);
  };
  actions_.erase(std::remove_if(begin, actions_.end(), is_needless), actions_.end());
  for (; command_begin_ < actions_.size(); ++command_begin_) {
    bytes_ += actions_[command_begin_].operation.value.size();
  }
  return has_changed;
}

bool Draft::is_too_much() const {
  return keys_.size() > kKeysMax || actions_.size() > kDraftActionsMax || bytes_ > kDraftBytesMax;
}

Operation Draft::transaction(bool has_lost) const {
  Operation request;
  request.kind = OpKind::kModify;
  request.modification = Modification::kTransaction;
  request.key = first_key();
  request.value = Value::copied(program());
  request.set_will_try_again(has_lost);
  return request;
}

std::string Draft::program() const {
  const size_t first = first_place();
  TransactionProgram program;
  for (const Key& key : keys_) {
    program.keys.push_back({key.ref, !KINDRED_BUG(script_watches_writes_alone), key.witness});
  }
  std::swap(program.keys.front(), program.keys[first]);
  program.actions.assign(actions_.begin(), actions_.end());
  for (Action& action : program.actions) {
    action.key = action.key == first ? 0 : action.key == 0 ? first : action.key;
    if (KINDRED_BUG(script_watches_writes_alone)) {
      program.keys[action.key].is_watched = true;
    }
    if (KINDRED_BUG(script_steps_unchecked)) {
      action.expected.reset();
    }
  }
  return encode_program(program);
}

}  // namespace kindred
