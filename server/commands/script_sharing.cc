// Scripts that wait for one key share a transaction (docs/design/scripts.md). The first in line
// runs the others on its draft, one after the other, and all have one fate.
#include <algorithm>
#include <utility>

#include "server/commands/script_run.h"
#include "server/lua/runner.h"
#include "server/lua/script_bugs.h"
#include "server/session/script_session.h"

namespace kindred {

/// Before the keys are read, and the time is taken: only those may share that wait by now, and
/// behind no earlier command of their own, whose write the read would miss.
void ScriptRun::count_sharers() {
  const auto& line = hub_.scripts().line(line_);
  const auto end = std::find_if(line.begin() + 1, line.end(), [](const auto& waiting) {
    const auto& next = static_cast<const ScriptRun&>(*waiting.script);
    return !KINDRED_SCRIPT_BUG(stale_read_shared) &&
           !next.session_.script_may_run(next.sequence_, /*uses_more_keys=*/false);
  });
  sharers_max_ = static_cast<size_t>(end - line.begin()) - 1;
}

void ScriptRun::run_sharers() {
  if (!is_in_line_ || sharers_max_ == 0 || !shares_ || session_.tracker() != nullptr) {
    return;
  }
  const auto& line = hub_.scripts().line(line_);
  place_->runner->begin_turn();  // one for all of them: the worker does nothing else meanwhile
  for (size_t i = 1; i <= sharers_max_ && i < line.size(); ++i) {
    auto& next = static_cast<ScriptRun&>(*line[i].script);
    if (place_->runner->is_turn_over() || !next.may_share(*this)) {
      return;
    }
    const size_t actions = keys_.draft().actions().size();
    next.is_sharer_ = next.run_with(*this);
    next.give_place_back();
    if (!next.is_sharer_) {
      return keys_.draft().cut_off(actions);  // it runs again when its turn has come
    }
  }
}

/// A client that tracks keys may ask not to hear of its own writes, so these must be its own.
bool ScriptRun::may_share(const ScriptRun& first) const {
  return !is_killed_ && !is_held_back() && !session_.killed() && session_.tracker() == nullptr &&
         database_ == first.database_ && reads_only_ == first.reads_only_ &&
         session_.script_may_run(sequence_, first.keys_.size() > 1) &&
         std::ranges::all_of(key_names_,
                             [&](std::string_view name) { return first.keys_.knows(name); });
}

/// False where it would have to wait for anything.
bool ScriptRun::run_with(ScriptRun& first) {
  place_ = hub_.scripts().take_place();
  if (place_ == nullptr ||
      (is_function() && !place_->runner->has_loaded(*script_.function.library))) {
    return false;
  }
  ScriptRunner& runner = *place_->runner;
  Call call(session_, sequence_, {}, nullptr);
  place_->session->begin(session_, sequence_, first.began_ms_);
  static_cast<void>(start_runner(call));  // only a library that has to be loaded can fail
  ScriptRunner::Pause pause = runner.resume();
  while (pause == ScriptRunner::Pause::kCommand && !runner.is_turn_over() &&
         run_shared_command(call, first.keys_)) {
    pause = runner.resume();
  }
  if (pause != ScriptRunner::Pause::kEnd || runner.is_aborted()) {
    return false;
  }
  result_.buffer().clear();
  runner.write_result(result_);
  return true;
}

bool ScriptRun::run_shared_command(Call& call, ScriptKeys& keys) {
  ScriptRunner& runner = *place_->runner;
  const CommandSpec* const spec = check_command(call);
  if (spec == nullptr) {
    return true;
  }
  if (!is_on_keys(*spec) && spec->id != CommandId::kTime) {
    return false;
  }
  keys.begin_command();
  const auto status = place_->session->run(*spec, runner.arguments(), runner.resp_version(), &keys);
  keys.end_command(*spec);
  if (status != ScriptSession::Status::kReplied || keys.has_met_other_database() ||
      !keys.missing().empty() || keys.draft().is_too_much()) {
    return false;
  }
  runner.answer(place_->session->reply());
  return true;
}

/// They stay in line, as if they had not run.
std::vector<ScriptRun*> ScriptRun::take_sharers() {
  std::vector<ScriptRun*> sharers;
  if (is_in_line_ && std::exchange(sharers_max_, 0) != 0) {
    for (const WorkerScripts::Waiting& waiting : hub_.scripts().line(line_)) {
      if (auto* run = static_cast<ScriptRun*>(waiting.script);
          std::exchange(run->is_sharer_, false)) {
        sharers.push_back(run);
      }
    }
  }
  return sharers;
}

void ScriptRun::answer_sharers(const Outcome& outcome) {
  for (ScriptRun* sharer : take_sharers()) {
    sharer->wait_ = Wait::kShared;
    sharer->has_sent_write_ = true;
    if (outcome.code != OutcomeCode::kOk) {
      sharer->shared_failure_ = outcome;
    } else if (!outcome.dot.is_zero()) {
      sharer->session_.note_shared_write(keys_.first_key(), outcome.dot);
    }
    sharer->leave();
    hub_.answer_next_turn(sharer->line_token_);
  }
}

}  // namespace kindred
