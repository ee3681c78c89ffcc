// What a running script calls.
#include <algorithm>
#include <unordered_set>

#include "protocol/command/command_table.h"
#include "protocol/command/introspection.h"
#include "server/commands/script_run.h"
#include "server/lua/runner.h"
#include "server/lua/script_bugs.h"
#include "server/session/script_session.h"

namespace kindred {

namespace {

/// What it may tell others, who hear of it once all is written.
constexpr size_t kPublicationBytesMax = size_t{16} << 20;

std::string_view denial_text(Denial denial) {
  switch (denial) {
    case Denial::kKey:
      return "can't access at least one of the keys mentioned in the command arguments";
    case Denial::kChannel:
      return "can't publish to the channel mentioned in the command";
    default:
      return "can't run this command or subcommand";
  }
}

bool publishes(const CommandSpec& spec) {
  return spec.id == CommandId::kPublish || spec.id == CommandId::kSpublish;
}

}  // namespace

/// Null where the script was told why it can't run.
const CommandSpec* ScriptRun::check_command(Call& call) {
  ScriptRunner& runner = *place_->runner;
  const std::span<const std::string_view> args = runner.arguments();
  const CommandSpec* const spec = find_requested(args);
  if (spec == nullptr || (spec->run == nullptr && args.size() > 1)) {
    runner.refuse("Unknown Redis command called from script");
    return nullptr;
  }
  if (!spec->accepts_arg_count(args.size())) {
    runner.refuse("Wrong number of args calling Redis command from script");
    return nullptr;
  }
  if (spec->has(CommandFlag::kNoscript)) {
    runner.refuse("This Redis command is not allowed from script");
    return nullptr;
  }
  const User& user = call.session().user();
  if (!user.may_do_everything()) {
    const Refusal refusal = user.check(*spec, args);
    if (refusal.denial != Denial::kNone) {
      call.session().log_script_refusal(refusal, *spec, args);
      runner.refuse("The user executing the script " + std::string(denial_text(refusal.denial)));
      return nullptr;
    }
  }
  if (reads_only_ && (spec->has(CommandFlag::kWrite) || publishes(*spec))) {
    runner.refuse("Write commands are not allowed from read-only scripts.");
    return nullptr;
  }
  return spec;
}

void ScriptRun::check_access(Call& call) {
  ScriptRunner& runner = *place_->runner;
  const CommandSpec* const spec = find_requested(runner.arguments());
  if (spec == nullptr || !spec->accepts_arg_count(runner.arguments().size())) {
    runner.refuse("Invalid command passed to redis.acl_check_cmd()");
    return;
  }
  const Refusal refusal = call.session().user().check(*spec, runner.arguments());
  runner.answer_access(refusal.denial == Denial::kNone);
}

/// True: it has chosen another database, and begins again with the keys that it names read there.
/// That happens once; one that uses two databases runs apart.
bool ScriptRun::follows_select(Call& call) {
  const ScriptSession& chosen = *place_->session;
  if (is_of_queue_ || key_names_.empty() || database_ != session_.database() ||
      chosen.database() == database_) {
    return false;
  }
  if (!go_alone(call)) {
    return true;
  }
  database_ = chosen.database();
  const KeyRef first = chosen.key(key_names_.front());
  slot_ = first.slot;
  const bool are_together = std::ranges::all_of(
      key_names_, [&](std::string_view name) { return lie_together(chosen.key(name), first); });
  place_->runner->finish();
  are_together ? begin(call) : run_apart(call);
  return true;
}

/// False: the script waits, or has begun again.
bool ScriptRun::carry_out(Call& call) {
  const CommandSpec* const spec = check_command(call);
  if (spec == nullptr) {
    return true;
  }
  if (runs_apart_) {
    end_if_unwanted(call);
    if (place_->runner->is_aborted()) {
      return true;
    }
    note_partitions(*spec);
    has_sent_write_ = has_sent_write_ || spec->has(CommandFlag::kWrite);
    return run_at_node(call, *spec);
  }
  if (publishes(*spec)) {
    return KINDRED_SCRIPT_BUG(published_before_the_write) ? run_at_node(call, *spec)
                                                          : publish_later(call, *spec);
  }
  if (!is_on_keys(*spec)) {
    return run_beside_keys(call, *spec);
  }
  if (follows_select(call)) {
    return false;
  }
  const std::span<const std::string_view> args = place_->runner->arguments();
  boost::container::small_vector<std::string_view, 2> names;
  for_each_key(*spec, args, [&](size_t index) { names.push_back(args[index]); });
  return has_keys(call, *spec, {names.data(), names.size()}) && run_on_keys(call, *spec);
}

/// Each once, in their order, and at most one more than a draft may have.
std::vector<std::string_view> ScriptRun::unknown_keys(
    std::span<const std::string_view> names) const {
  std::vector<std::string_view> unknown;
  std::unordered_set<std::string_view> seen;
  for (size_t i = 0; i < names.size() && unknown.size() <= Draft::kKeysMax; ++i) {
    if (!keys_.knows(names[i]) && (names.size() == 1 || seen.insert(names[i]).second)) {
      unknown.push_back(names[i]);
    }
  }
  return unknown;
}

/// Its next try reads them all at once, and so may end while its claim holds.
void ScriptRun::remember_keys() {
  const Draft& draft = keys_.draft();
  keys_before_.clear();
  for (size_t place = 0; place < draft.size() && draft.key(0).database == database_; ++place) {
    keys_before_.emplace_back(draft.key(place).key);
  }
}

/// Whether they are known; else they are asked for, and the command runs then. `names` stay where
/// they are meanwhile.
bool ScriptRun::has_keys(Call& call, const CommandSpec& spec,
                         std::span<const std::string_view> names) {
  bool is_elsewhere = false;
  for (const std::string_view name : unknown_keys(names)) {
    const KeyRef key = asked_.emplace_back().key = place_->session->key(name);
    is_elsewhere = is_elsewhere ||
                   !lie_together(key, keys_.size() > 0 ? keys_.draft().key(0) : asked_.front().key);
  }
  if (asked_.empty()) {
    return true;
  }
  const bool are_too_many = keys_.size() + asked_.size() > Draft::kKeysMax;
  if (are_too_many && !keys_before_.empty()) {
    keys_before_.clear();  // it may not need those any more
    place_->runner->finish();
    begin(call);
  } else if (is_elsewhere || are_too_many) {
    run_apart(call);
  } else if (session_.script_may_run(sequence_, /*uses_more_keys=*/true) || go_alone(call)) {
    command_ = &spec;
    read_keys(call);
  }
  return false;
}

bool ScriptRun::run_on_keys(Call& call, const CommandSpec& spec) {
  ScriptRunner& runner = *place_->runner;
  keys_.begin_command();
  const auto status = place_->session->run(spec, runner.arguments(), runner.resp_version(), &keys_);
  const bool has_changed = keys_.end_command(spec);
  if (status == ScriptSession::Status::kWaits) {
    wait_ = Wait::kCommand;
    return false;
  }
  if (keys_.has_met_other_database()) {
    run_apart(call);
    return false;
  }
  if (!has_changed && !keys_.missing().empty()) {
    const std::vector<std::string>& missing = keys_.missing();
    return has_keys(call, spec, std::vector<std::string_view>(missing.begin(), missing.end()));
  }
  if (status == ScriptSession::Status::kCannot || !keys_.missing().empty()) {
    // Of the versions of a key, say. The node knows nothing of what the script has written.
    if (spec.has(CommandFlag::kReadonly) && !keys_.has_written()) {
      return run_at_node(call, spec);
    }
    return give_up("a script on keys of one partition can't run '" + std::string(spec.name) + "'");
  }
  if (keys_.draft().is_too_much()) {
    return give_up("the script changes its keys too often, or by too much");
  }
  runner.answer(place_->session->reply());
  return true;
}

/// Of a command that names no key.
bool ScriptRun::run_beside_keys(Call& call, const CommandSpec& spec) {
  // KEYS and its like must see what was written. FLUSHDB and its like take effect at once, so the
  // script could not begin again.
  const bool needs_the_writes = spec.has(CommandFlag::kReadonly) && keys_.has_written();
  if (!spec.needs_cluster || (!needs_the_writes && !has_effect(spec))) {
    return run_at_node(call, spec);
  }
  run_apart(call);
  return false;
}

bool ScriptRun::run_at_node(Call& call, const CommandSpec& spec) {
  if (spec.needs_cluster && !go_alone(call)) {
    return false;
  }
  ScriptRunner& runner = *place_->runner;
  wait_ = Wait::kCommand;
  const auto status =
      place_->session->run(spec, runner.arguments(), runner.resp_version(), nullptr);
  if (status == ScriptSession::Status::kWaits) {
    return false;
  }
  runner.answer(place_->session->reply());
  return true;
}

/// Begins again, as nothing is written yet.
void ScriptRun::run_apart(Call& call) {
  if (!go_alone(call)) {
    return;
  }
  runs_apart_ = true;
  leave();
  if (is_of_queue_) {
    end_ = End::kCannot;
  } else {
    begin(call);
  }
}

/// It may have to begin again, so nobody is told before all is written. False: it waits until those
/// who listen are counted.
bool ScriptRun::publish_later(Call& call, const CommandSpec& spec) {
  if (!go_alone(call)) {
    return false;
  }
  const std::span<const std::string_view> args = place_->runner->arguments();
  publications_.push_back({&spec, std::vector<std::string>(args.begin(), args.end())});
  publication_bytes_ += Transaction::bytes_of(args);
  if (publication_bytes_ > kPublicationBytesMax) {
    return give_up("the script publishes too much");
  }
  wait_ = Wait::kCount;
  missing_ = 1;
  is_asking_ = true;
  call.ask_service([&](NodeService& service, ClientToken token) {
    service.poll(
        token,
        {Question::Kind::kReceivers, spec.id == CommandId::kSpublish, {std::string(args[1])}});
  });
  is_asking_ = false;
  return missing_ == 0;
}

void ScriptRun::take_count(Call& call, uint64_t receivers) {
  place_->runner->answer(":" + std::to_string(receivers) + "\r\n");
  missing_ = 0;
  if (!is_asking_) {
    go_on(call);
  }
}

/// Of a command that the node was asked about.
void ScriptRun::take_reply(Call& call) {
  if (wait_ == Wait::kPublish) {
    publish(call);
    return;
  }
  place_->runner->answer(place_->session->reply());
  go_on(call);
}

}  // namespace kindred
