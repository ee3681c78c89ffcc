// How a script keeps its place among the commands of its connection, and among the scripts that
// begin with the same key (docs/design/scripts.md).
#include <utility>

#include "protocol/command/errors.h"
#include "protocol/command/introspection.h"
#include "server/commands/script_run.h"
#include "server/lua/runner.h"
#include "server/lua/script_bugs.h"
#include "server/session/script_session.h"

namespace kindred {

/// The session goes on to parse other commands, in the memory that these were received into.
void ScriptRun::copy_arguments() {
  for (const std::string_view argument : request_) {
    own_arguments_.insert(own_arguments_.end(), argument.begin(), argument.end());
  }
  const char* next = own_arguments_.data();
  for (const std::string_view argument : request_) {
    own_request_.emplace_back(std::exchange(next, next + argument.size()), argument.size());
  }
  request_ = {own_request_.data(), own_request_.size()};
  args_ = request_.last(args_.size());
  key_names_ = request_.first(request_.size() - args_.size()).last(key_names_.size());
}

void ScriptRun::enter_line(Call& call) {
  is_in_line_ = true;
  if (hub_.scripts().enter_line(line_, line_token_, this)) {
    return begin_in_wave(call);
  }
  if (static_cast<ScriptRun*>(hub_.scripts().line(line_).front().script)->wait_ == Wait::kWave) {
    hub_.scripts().waves().hurry();
  }
  wait_ = Wait::kLine;
  call.note_waits();
  if (!session_.is_first(sequence_) && !KINDRED_SCRIPT_BUG(waiting_script_has_begun)) {
    defer();
  }
}

void ScriptRun::take_turn(Call& call) {
  if (!hub_.scripts().has_turn(line_, line_token_)) {
    is_in_line_ = false;
    return call.error("TRYAGAIN another script uses the key for long, nothing was applied");
  }
  if (admit(call) &&
      (session_.script_may_run(sequence_, /*uses_more_keys=*/false) || go_alone(call))) {
    begin_in_turn(call);
  }
}

/// Only a script that is behind no other waits for a wave: a line or a pipeline would wait anew for
/// each.
void ScriptRun::begin_in_wave(Call& call) {
  if (reads_quorum_ || wait_ == Wait::kAlone || holds_arguments() || !session_.has_one_command() ||
      !hub_.scripts().waves().waits(session_.info().id, line_token_, call.service().mono_ms())) {
    return begin_in_turn(call);
  }
  wait_ = Wait::kWave;
  call.note_waits();
}

void ScriptRun::begin_in_turn(Call& call) {
  // One that reads a single copy is expected to write, and is at its first try.
  if (is_in_line_ && !reads_quorum_ && !std::exchange(is_among_workers_, true) &&
      !hub_.script_turns().enter(line_, {&hub_, line_token_})) {
    wait_ = Wait::kWorkers;
    call.note_waits();
    return;
  }
  const ScriptClaims::Ticket ticket = claim_.value_or(ScriptClaims::last_ticket(slot_));
  if (is_in_line_ && !reads_only_ &&
      hub_.script_claims().waits(ticket, line_token_, call.service().mono_ms())) {
    wait_ = Wait::kClaim;
    call.note_waits();
  } else {
    begin(call);
  }
}

void ScriptRun::wait_turn(Call& call) {
  wait_ = Wait::kTurn;
  call.wait_turn();
}

void ScriptRun::let_other_workers_go() {
  if (!std::exchange(is_among_workers_, false)) {
    return;
  }
  if (const auto next = hub_.script_turns().leave(line_, {&hub_, line_token_})) {
    hub_.service().run_at_hubs([next = *next](SessionHub& hub) {
      if (&hub == next.hub) {
        hub.answer_next_turn(next.token);
      }
    });
  }
}

void ScriptRun::claim_slot() {
  const SlotIndex slot = is_in_line_ ? slot_ : keys_.first_key().slot;  // where its like wait
  claim_ = claim_.value_or(ScriptClaims::ticket(slot, began_ms_, hub_.random()));
  hub_.service().announce({.kind = Question::Kind::kClaim, .number = *claim_});
}

/// Before it does anything but use keys of its partition. False: it has stood aside, as commands
/// before it are not answered yet.
bool ScriptRun::go_alone(Call& call) {
  const bool is_alone = session_.let_script_go_alone(sequence_);
  if (!is_alone) {
    stand_aside(call);
  }
  return is_alone;
}

/// It gives up its run, which had no effect, and begins again as its connection's first command.
/// It holds nothing meanwhile, so no other client waits with it.
void ScriptRun::stand_aside(Call& call) {
  leave();
  defer();
  session_.hold_script(sequence_);
  wait_ = Wait::kAlone;
  call.note_waits();
}

/// As if it had not been received yet: it is not slow, and not to be killed.
void ScriptRun::defer() {
  is_deferred_ = true;
  hub_.scripts().note_ended(this);
}

/// Whether its session would not begin it now.
bool ScriptRun::is_held_back() const {
  return is_deferred_ && (session_.is_closed() || hub_.is_stopping() || hub_.is_paused());
}

/// Ends defer(). False: it has failed, or waits for the end of CLIENT PAUSE.
bool ScriptRun::admit(Call& call) {
  if (!is_held_back()) {
    if (std::exchange(is_deferred_, false)) {
      began_us_ = call.service().mono_us();
      gone_us_ = 0;
      computes_long_ = false;
      hub_.scripts().note_running(this);
    }
    return true;
  }
  if (session_.is_closed()) {
    fail(call, "ERR the script's client is gone");
  } else if (hub_.is_stopping()) {
    fail(call, error_text::kStopping);
  } else {
    stand_aside(call);
  }
  return false;
}

/// Of the command that it calls.
void ScriptRun::note_partitions(const CommandSpec& spec) {
  const std::span<const std::string_view> args = place_->runner->arguments();
  if (is_on_keys(spec)) {
    for_each_key(spec, args, [&](size_t index) {
      const KeyRef key = place_->session->key(args[index]);
      used_partitions_.emplace(key.database, key.partition);
    });
  }
}

/// For the partitions of all keys that it names or has used.
void ScriptRun::turn_busy_if_slow(Call& call) {
  if (!is_slow(call)) {
    return;
  }
  if (runs_apart_ && !is_busy_) {
    for (const std::string_view name : key_names_) {
      used_partitions_.emplace(database_, hub_.layout().client_key(database_, name).partition);
    }
  } else if (!is_busy_ && keys_.size() > 0) {
    used_partitions_.emplace(keys_.first_key().database, keys_.first_key().partition);
  }
  for (const auto& [database, partition] : std::exchange(used_partitions_, {})) {
    is_busy_ = true;
    hub_.scripts().begin_busy({session_.info().id, database, partition, is_function(), sequence_});
  }
}

}  // namespace kindred
