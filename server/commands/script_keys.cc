#include "server/commands/script_keys.h"

#include <algorithm>

namespace kindred {

void ScriptKeys::begin(uint64_t now_ms) {
  draft_.begin(now_ms, hub_.service().clock_error_ms(), hub_.settings().value_bytes_max());
  specs_.clear();
}

void ScriptKeys::add(const KeyRef& key, const Outcome& read) {
  draft_.add(key, read, hub_.keyspace_of(key));
}

Outcome ScriptKeys::run(const TransactionProgram::Action& action) {
  if (size() > 0 && action.operation.key.database != draft_.key(0).database) {
    has_met_other_database_ = true;
    return failure(OutcomeCode::kOverloaded);  // nobody will see it
  }
  const std::string_view name = action.operation.key.key;
  const size_t place = draft_.place_of(name);
  if (place == size()) {
    if (std::find(missing_.begin(), missing_.end(), name) == missing_.end()) {
      missing_.emplace_back(name);
    }
    return failure(OutcomeCode::kOverloaded);  // nobody will see it
  }
  return draft_.run({place, action.operation, action.link});
}

bool ScriptKeys::end_command(const CommandSpec& spec) {
  const bool has_changed = draft_.end_command();
  specs_.resize(draft_.actions().size(), &spec);
  return has_changed;
}

bool ScriptKeys::publish(std::string_view outcomes) {
  const auto actions = draft_.actions();
  std::vector<Outcome> results;
  if (!decode_action_outcomes(outcomes, &results) || results.size() != actions.size()) {
    return false;
  }
  bool is_as_seen = true;
  for (size_t i = 0; i < actions.size(); ++i) {
    is_as_seen = is_as_seen && results[i].applied == actions[i].expected;
    if (!is_of_versions(actions[i].operation)) {  // else its command takes the outcome, and tells
      hub_.publish_action(*specs_[i], actions[i].operation, results[i]);
    }
  }
  return is_as_seen;
}

}  // namespace kindred
