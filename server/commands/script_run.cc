#include "server/commands/script_run.h"

#include <algorithm>
#include <utility>

#include "server/lua/runner.h"
#include "server/lua/script_bugs.h"
#include "server/session/outcome_text.h"
#include "server/session/script_session.h"

namespace kindred {

namespace {

using Pause = ScriptRunner::Pause;

/// How long a script may begin again because others write its keys.
constexpr uint64_t kPatienceUs = 5'000'000;
/// How long it may run on once the node stops, or its client has gone.
constexpr uint64_t kFarewellUs = 1'000'000;
/// To read more keys than these one by one takes longer than a turn.
constexpr size_t kFewKeys = 64;
constexpr std::string_view kKilled = "Script killed by user with SCRIPT KILL...";

}  // namespace

void run_script_command(Call& call) {
  if (Transaction& transaction = call.session().transaction(); transaction.recording()) {
    transaction.spoil_record();  // also one that is not known yet: the queue may load it
  } else if (auto request = script_request(call)) {
    call.start(std::make_unique<ScriptRun>(call, std::move(*request)));
  }
}

ScriptRun::ScriptRun(Call& call, ScriptRequest request, ScriptKeys* of_queue)
    : hub_(call.hub()),
      session_(call.session()),
      script_(std::move(request.script)),
      request_(request.command),
      key_names_(request.keys),
      args_(request.args),
      reads_only_(request.reads_only),
      is_of_queue_(of_queue != nullptr),
      reads_quorum_(reads_only_ || is_of_queue_ || !call.hub().scripts().is_writer(script_.id())),
      sequence_(call.sequence()),
      own_keys_(call.hub()),
      keys_(is_of_queue_ ? *of_queue : own_keys_),
      result_(call.session().resp_version()) {
  hub_.scripts().note_running(this);
}

ScriptRun::~ScriptRun() {
  hub_.scripts().note_ended(this);
  is_busy_ = false;  // one that has not left by now goes with its client or its worker
  claim_.reset();
  if (std::exchange(is_among_workers_, false)) {
    static_cast<void>(hub_.script_turns().leave(line_, {&hub_, line_token_}));
  }
  leave();
}

void ScriptRun::fail(Call& call, std::string_view error) {
  leave();
  end_ = End::kFailed;
  call.error(error);
}

void ScriptRun::fail(Call& call, const Outcome& outcome) {
  leave();
  end_ = End::kFailed;
  static_cast<void>(call.failed(outcome));
}

/// Lets the next ones have its place and its turn.
void ScriptRun::leave() {
  if (reads_only_) {
    take_sharers();
  }
  answer_sharers(failure(OutcomeCode::kNoQuorumWrite));  // if any are left
  if (std::exchange(is_busy_, false)) {
    hub_.scripts().end_busy(session_.info().id, sequence_);
  }
  give_place_back();
  if (const auto ticket = std::exchange(claim_, std::nullopt)) {
    hub_.service().announce({.kind = Question::Kind::kRelease, .number = *ticket});
  }
  let_other_workers_go();
  if (std::exchange(is_in_line_, false)) {
    hub_.script_claims().stop_waiting(line_token_);
    hub_.scripts().waves().stop_waiting(line_token_);
    hub_.scripts().leave_line(line_, line_token_);
  }
}

void ScriptRun::give_place_back() {
  if (place_ != nullptr) {
    place_->runner->finish();
    hub_.scripts().give_back(std::exchange(place_, nullptr));
  }
}

void ScriptRun::kill() {
  is_killed_ = true;
  if (place_ != nullptr) {
    place_->runner->abort(kKilled);
  }
}

void ScriptRun::describe(ReplyWriter& reply) const {
  reply.bulk("name");
  reply.bulk(script_.script != nullptr ? script_.script->sha : script_.function.function->name);
  reply.bulk("command");
  reply.array(request_.size());
  for (const std::string_view argument : request_) {
    reply.bulk(argument);
  }
}

bool ScriptRun::has_written() const {
  return has_sent_write_ || is_sharer_;
}

void ScriptRun::start(Call& call) {
  began_us_ = call.service().mono_us();
  database_ = session_.database();
  seed_ = static_cast<int32_t>(hub_.random());
  for (const std::string_view name : key_names_) {
    runs_apart_ =
        runs_apart_ || session_.key(name).partition != session_.key(key_names_.front()).partition;
  }
  if (runs_apart_ || key_names_.empty()) {
    return begin_in_turn(call);
  }
  if (session_.let_others_follow(sequence_, request_, sizeof(*this))) {
    copy_arguments();
  }
  const KeyRef first = session_.key(key_names_.front());
  line_ = first.hash;
  slot_ = first.slot;
  line_token_ = call.own_token();
  enter_line(call);
}

void ScriptRun::start_in_queue(Call& call, uint8_t database, uint64_t now_ms) {
  began_us_ = call.service().mono_us();
  began_ms_ = now_ms;
  database_ = database;
  seed_ = static_cast<int32_t>(hub_.random());
  run_script(call);
}

Transaction::Drafted ScriptRun::take_drafted() {
  return {std::string(result_.view()), {}, std::move(publications_), publication_bytes_};
}

/// The first time, and whenever its keys have changed.
void ScriptRun::begin(Call& call) {
  if (is_killed_) {
    fail(call, "ERR " + std::string(kKilled));
    return;
  }
  if (is_abandoned(call)) {
    fail(call, "ERR the script's client is gone");
    return;
  }
  if (is_in_line_) {
    hub_.scripts().end_long_waits(line_);
    count_sharers();
  }
  // What it did before had no effect. Ends that it gives to keys begin now.
  if (!KINDRED_SCRIPT_BUG(time_of_the_first_run) || began_ms_ == 0) {
    began_ms_ = call.service().cluster_now_ms();
  }
  asked_.clear();
  publications_.clear();
  publication_bytes_ = 0;
  result_.buffer().clear();
  command_ = nullptr;
  if (!runs_apart_) {
    keys_.begin(began_ms_);
    const std::vector<std::string_view> before(keys_before_.begin(), keys_before_.end());
    for (const std::string_view name : unknown_keys(before.empty() ? key_names_ : before)) {
      asked_.emplace_back().key = hub_.layout().client_key(database_, name);
    }
  }
  if (asked_.size() > Draft::kKeysMax) {
    return fail(call, "ERR a script can't name more than " + std::to_string(Draft::kKeysMax) +
                          " keys of one partition");
  }
  if (asked_.empty()) {
    run_script(call);
  } else {
    read_keys(call);
  }
}

/// Those in asked_.
void ScriptRun::read_keys(Call& call) {
  wait_ = Wait::kKeys;
  missing_ = asked_.size();
  is_asking_ = true;
  for (size_t i = 0; i < asked_.size(); ++i) {
    Operation read;
    read.kind = OpKind::kRead;
    read.key = asked_[i].key;
    read.flags = Draft::kReadFlags;
    if (!reads_quorum_) {
      read.quorum.r = 1;
    }
    asked_[i].access = hub_.access_of(read);
    asked_[i].bucket = KeyConflicts::bucket_of(read.key.hash);
    call.ask(read, static_cast<uint32_t>(i));
  }
  is_asking_ = false;
  if (missing_ == 0) {
    keys_read(call);
  }
}

void ScriptRun::keys_read(Call& call) {
  for (Asked& asked : asked_) {
    if (asked.outcome.code != OutcomeCode::kOk) {
      const Outcome failure = std::move(asked.outcome);
      fail(call, failure);
      return;
    }
    keys_.add(asked.key, asked.outcome);
  }
  asked_.clear();
  if (command_ == nullptr) {
    run_script(call);
  } else if (run_on_keys(call, *std::exchange(command_, nullptr))) {
    keys_.size() > kFewKeys && place_->runner->is_turn_over() ? wait_turn(call) : go_on(call);
  }
}

void ScriptRun::run_script(Call& call) {
  if (place_ == nullptr) {
    place_ = hub_.scripts().take_place();
  }
  if (place_ == nullptr) {
    fail(call, "TRYAGAIN too many scripts run at this node, nothing was applied");
    return;
  }
  // Commands of their own take effect when they run, so they go by the clock.
  place_->session->begin(call.session(), call.sequence(), runs_apart_ ? 0 : began_ms_);
  if (is_of_queue_) {
    place_->session->select(database_);
  }
  if (start_runner(call)) {
    go_on(call);
  }
}

/// Or its library where that is not there yet. False: it has failed, and the error is written.
bool ScriptRun::start_runner(Call& call) {
  ScriptRunner& runner = *place_->runner;
  if (script_.script != nullptr) {
    runner.start(*script_.script, key_names_, args_, seed_);
    return true;
  }
  const std::shared_ptr<const Library>& library = script_.function.library;
  if (runner.has_loaded(*library)) {
    runner.start(*library, *script_.function.function, key_names_, args_, seed_);
    return true;
  }
  std::string flaw;
  if (!runner.start_load(library, &flaw)) {
    fail(call, "ERR " + flaw);
    return false;
  }
  return true;
}

bool ScriptRun::end_load(Call& call) {
  std::string flaw;
  if (!place_->runner->end_load(&flaw)) {
    fail(call, "ERR " + flaw);
    return false;
  }
  return start_runner(call);
}

void ScriptRun::go_on(Call& call) {
  while (true) {
    switch (place_->runner->resume()) {
      case Pause::kCommand:
        if (!carry_out(call)) {
          return;
        }
        if (place_->runner->is_turn_over()) {
          return wait_turn(call);
        }
        break;
      case Pause::kAccess:
        check_access(call);
        break;
      case Pause::kTurn:
        return wait_turn(call);
      case Pause::kEnd:
        if (!place_->runner->is_loading()) {
          end_script(call);
          return;
        }
        if (!end_load(call)) {
          return;
        }
        break;
    }
  }
}

/// Ends the script by an error that it can't catch. It has written nothing.
bool ScriptRun::give_up(std::string_view text) {
  place_->runner->abort(text);
  has_given_up_ = true;
  return true;
}

/// An EXEC that has begun runs to its end, whatever becomes of its client or node. Only a script
/// that SCRIPT KILL could end by now is given up, so that an endless one keeps no node from
/// stopping.
bool ScriptRun::is_needed_by_exec(Call& call) const {
  return (is_of_queue_ || session_.transaction().running()) && !is_slow(call);
}

bool ScriptRun::is_slow(Call& call) const {
  return call.service().mono_us() - began_us_ >= uint64_t{hub_.settings().busy_script_ms} * 1000;
}

/// Whether nobody waits for it any more. Who sends a script and leaves has it done nevertheless, if
/// it doesn't take long.
bool ScriptRun::is_abandoned(Call& call) {
  if (is_needed_by_exec(call)) {
    return false;
  }
  if (session_.killed() || !(session_.is_closed() || session_.is_ending())) {
    return session_.killed();
  }
  const uint64_t now_us = call.service().mono_us();
  if (!session_.is_closed() && !computes_long_) {
    return false;  // its client may only have said that it sends no more
  }
  gone_us_ = gone_us_ == 0 ? now_us : gone_us_;
  return now_us - gone_us_ > kFarewellUs;
}

void ScriptRun::end_if_unwanted(Call& call) {
  if (is_abandoned(call)) {
    place_->runner->abort("the script's client is gone");
  } else if (call.service().mono_us() - began_us_ > kFarewellUs) {
    computes_long_ = true;
    session_.read_on();
    if (hub_.is_stopping() && !is_needed_by_exec(call)) {
      place_->runner->abort("the node is stopping");
    }
  }
}

// --- the end ---

void ScriptRun::end_script(Call& call) {
  if (!runs_apart_ && is_abandoned(call)) {
    place_->runner->abort("the script's client is gone");
  }
  if (reads_quorum_ && keys_.has_written()) {  // else it is known as a writer
    hub_.scripts().note_writer(script_.id());
  }
  const bool was_killed = place_->runner->is_aborted();
  place_->runner->write_result(result_);
  if (is_of_queue_ && (!was_killed || has_given_up_)) {
    leave();
    end_ = has_given_up_ ? End::kCannot : End::kRun;  // by itself it may be small enough
    return;
  }
  if (runs_apart_ || was_killed) {
    hub_.stats().scripts_not_isolated += runs_apart_ ? 1 : 0;
    return reply(call);
  }
  run_sharers();
  if (keys_.has_written() || keys_.size() > 1) {
    // Of several keys that were read one by one, this also tells whether they belong together.
    write(call);
  } else if (keys_.size() == 1 && !reads_quorum_) {
    reads_quorum_ = true;
    take_sharers();
    begin(call);
  } else {
    answer_sharers({});
    publish(call);
  }
}

void ScriptRun::write(Call& call) {
  wait_ = Wait::kWrite;
  session_.note_script_writes(sequence_, keys_.size() > 1);
  if (publications_.empty()) {
    give_place_back();  // there are fewer places than scripts that wait for their writes
  }
  Operation request = keys_.draft().transaction(claim_.has_value());
  written_key_ = request.key.key;
  request.key.key = written_key_;
  asked_.clear();
  asked_.emplace_back();
  asked_.front().access = hub_.access_of(request);
  asked_.front().bucket = KeyConflicts::bucket_of(request.key.hash);
  missing_ = 1;
  is_asking_ = true;
  has_sent_write_ = true;
  // Since its try before, a later command of its connection may have written.
  const bool is_first_try = !std::exchange(has_tried_write_, true);
  call.ask(request, 0, is_first_try || session_.is_last_write(call.own_token()));
  is_asking_ = false;
  if (missing_ == 0) {
    written(call, asked_.front().outcome);
  }
}

void ScriptRun::written(Call& call, Outcome& outcome) {
  session_.note_script_runs(sequence_);  // again, unless it ends here
  // What is too much for all of them may be little enough for each.
  const bool is_too_much =
      outcome.code == OutcomeCode::kOk
          ? !outcome.applied && outcome.has_value
          : outcome.code == OutcomeCode::kRecordTooLarge || outcome.code == OutcomeCode::kTooLong;
  if (is_too_much && !take_sharers().empty()) {
    shares_ = has_sent_write_ = false;
    return begin(call);
  }
  if (outcome.code != OutcomeCode::kOk) {
    answer_sharers(outcome);
    fail(call, outcome);
    return;
  }
  if (outcome.applied) {
    if (!keys_.publish(outcome.value.bytes())) {
      fail(call, "NOQUORUM the script's writes did not come to what it saw, some may have effect");
      return;
    }
    answer_sharers(outcome);
    publish(call);
    return;
  }
  has_sent_write_ = false;
  take_sharers();
  if (outcome.has_value) {  // it copied too much for one step of a shard
    fail(call, "ERR the script changes large values too often, nothing was applied");
  } else if (call.service().mono_us() - began_us_ > kPatienceUs) {
    fail(call, "TRYAGAIN others write the script's keys faster than it runs, nothing was applied");
  } else {
    reads_quorum_ = true;
    if (keys_.size() > kFewKeys) {
      remember_keys();
    }
    claim_slot();
    begin_in_turn(call);
  }
}

/// One after the other.
void ScriptRun::publish(Call& call) {
  while (published_ < publications_.size()) {
    const Transaction::Publication& next = publications_[published_++];
    const std::vector<std::string_view> args(next.args.begin(), next.args.end());
    wait_ = Wait::kPublish;
    if (place_->session->run(*next.spec, args, RespVersion::kResp2, nullptr) ==
        ScriptSession::Status::kWaits) {
      return;
    }
  }
  reply(call);
}

void ScriptRun::reply(Call& call) {
  const std::string_view text = result_.view();
  if (text.starts_with('-')) {
    fail(call, text.substr(1, text.size() - 3));
  } else {
    leave();
    call.reply().raw(text);
  }
}

// --- answers ---

void ScriptRun::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  if (wait_ != Wait::kKeys && wait_ != Wait::kWrite) {
    if (place_->session->operation_done(part, outcome)) {
      take_reply(call);
    }
    return;
  }
  call.release_key(asked_[part].access, asked_[part].bucket);
  outcome.value.own();
  outcome.state.own();
  asked_[part].outcome = std::move(outcome);
  --missing_;
  if (missing_ > 0 || is_asking_) {
    return;
  }
  if (wait_ == Wait::kKeys) {
    keys_read(call);
  } else {
    written(call, asked_.front().outcome);
  }
}

void ScriptRun::number_done(Call& call, uint64_t number) {
  if (wait_ == Wait::kLine) {
    take_turn(call);
  } else if (wait_ == Wait::kAlone) {
    if (admit(call)) {
      enter_line(call);
    }
  } else if (wait_ == Wait::kShared) {
    if (!call.failed(shared_failure_)) {
      reply(call);
    }
  } else if (wait_ == Wait::kWorkers || wait_ == Wait::kWave) {
    begin_in_turn(call);
  } else if (wait_ == Wait::kClaim) {
    begin(call);
  } else if (wait_ == Wait::kTurn) {
    let_other_workers_go();  // they would wait for as long as it computes
    if (is_in_line_) {
      hub_.scripts().end_long_waits(line_);
      shares_ = false;  // its time is stale by now, and the line is another
    }
    end_if_unwanted(call);
    turn_busy_if_slow(call);
    place_->runner->begin_turn();
    go_on(call);
  } else if (place_->session->number_done(number)) {
    take_reply(call);
  }
}

void ScriptRun::scan_done(Call& call, ScanPage& page) {
  if (place_->session->scan_done(page)) {
    take_reply(call);
  }
}

void ScriptRun::keys_done(Call& call, std::vector<std::string>& keys) {
  if (wait_ == Wait::kCount) {
    take_count(call, unpack_tally(keys)[""]);
  } else if (place_->session->keys_done(keys)) {
    take_reply(call);
  }
}

void ScriptRun::text_done(Call& call, std::string& text) {
  if (place_->session->text_done(text)) {
    take_reply(call);
  }
}

void ScriptRun::status_done(Call& call, std::string& error) {
  if (place_->session->status_done(error)) {
    take_reply(call);
  }
}

void ScriptRun::ring_figures_done(Call& call, RingFigures& figures) {
  if (place_->session->ring_figures_done(figures)) {
    take_reply(call);
  }
}

}  // namespace kindred
