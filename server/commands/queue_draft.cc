#include "server/commands/queue_draft.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "protocol/command/errors.h"
#include "server/commands/exec.h"

namespace kindred {

namespace {

/// How long a queue may be drafted again because others write its keys.
constexpr uint64_t kDraftingUsMax = 5'000'000;
/// How long it runs before the worker's other clients have their turn.
constexpr uint64_t kDraftTurnUs = 1'000;

/// DGET, DPUT and their like.
bool is_on_versions(const CommandSpec& spec) {
  return spec.group == "kindred";
}

bool is_script(const CommandSpec& spec) {
  return is_on_keys(spec) && spec.group == "scripting";
}

bool matters_to_scripts(CommandId id) {
  return id == CommandId::kAuth || id == CommandId::kClientTracking ||
         id == CommandId::kClientCaching || id == CommandId::kScriptFlush;
}

}  // namespace

QueueDraft::QueueDraft(SessionHub& hub, std::vector<KeyRef> keys, std::vector<WatchedKey> watched)
    : refs_(std::move(keys)),
      watched_(std::move(watched)),
      keys_(hub),
      commands_(hub, ScriptSession::Of::kQueue) {}

bool QueueDraft::suits(const Transaction& transaction) {
  bool all_suit = true;
  bool takes_scripts = true;
  transaction.for_each([&](const CommandSpec& spec, const auto&) {
    all_suit = all_suit && spec.id != CommandId::kHello && (takes_scripts || !is_script(spec));
    takes_scripts = takes_scripts && !matters_to_scripts(spec.id);
  });
  return all_suit;
}

void QueueDraft::begin(Call& call) {
  began_us_ = call.service().mono_us();
  read_keys(call);
}

/// The first time, and whenever they have changed.
void QueueDraft::read_keys(Call& call) {
  std::vector<Operation> reads(refs_.size());
  for (size_t i = 0; i < refs_.size(); ++i) {
    reads[i].key = refs_[i];
    reads[i].flags = Draft::kReadFlags;
  }
  ask_all(call, reads, [this](Call& answered, std::vector<Outcome>& outcomes) {
    if (!ends_exec(answered, outcomes, watched_)) {
      begin_draft(answered, outcomes);
    }
  });
}

void QueueDraft::begin_draft(Call& call, std::span<const Outcome> reads) {
  began_ms_ = call.now_ms();
  keys_.begin(began_ms_);
  bool names_versions = false;
  call.session().transaction().for_each([&names_versions](const CommandSpec& spec, const auto&) {
    names_versions = names_versions || is_on_versions(spec);
  });
  if (names_versions) {
    keys_.allow_versions();
  }
  for (size_t i = 0; i < refs_.size(); ++i) {
    keys_.add(refs_[i], reads[i]);
  }
  commands_.begin(call.session(), call.sequence(), began_ms_);
  drafted_.clear();
  of_versions_.clear();
  drafted_bytes_ = 0;
  turn_began_us_ = call.service().mono_us();
  go_on(call);
}

void QueueDraft::go_on(Call& call) {
  while (drafted_.size() < call.session().transaction().size()) {
    if (call.service().mono_us() - turn_began_us_ > kDraftTurnUs) {
      return call.wait_turn();
    }
    if (!run_next(call)) {
      return;
    }
  }
  write(call);
}

/// False: it waits, has begun again, or EXEC is answered. So with those below.
bool QueueDraft::run_next(Call& call) {
  const Transaction& transaction = call.session().transaction();
  const size_t next = drafted_.size();
  if (transaction.is_refused(next)) {
    return keep(call, {});
  }
  const CommandSpec& spec = transaction.spec_of(next);
  args_.assign(transaction.args_of(next).begin(), transaction.args_of(next).end());
  if (is_on_keys(spec)) {
    return is_script(spec) ? start_script(call, spec) : run_command(call, spec);
  }
  // What has no key runs once all is written. These are needed before, and may run twice.
  if (spec.id == CommandId::kSelect || spec.id == CommandId::kScriptLoad) {
    commands_.with_call(spec, args_, RespVersion::kResp2, spec.run);
  }
  return keep(call, {});
}

bool QueueDraft::run_command(Call& call, const CommandSpec& spec) {
  const size_t first_action = keys_.draft().actions().size();
  keys_.begin_command();
  const auto status = commands_.run_unseen(spec, args_, call.session().resp_version(), &keys_);
  keys_.end_command(spec);
  if (status != ScriptSession::Status::kReplied || keys_.has_met_other_database() ||
      keys_.draft().is_too_much()) {
    exec_apart(call, !watched_.empty());
    return false;
  }
  if (!keys_.missing().empty()) {
    return read_missing_keys(call);
  }
  if (is_on_versions(spec)) {
    of_versions_.push_back(
        {drafted_.size(), first_action, keys_.draft().actions().size() - first_action});
    return keep(call, {});
  }
  Transaction::Drafted drafted;
  drafted.reply = commands_.reply();
  return keep(call, std::move(drafted));
}

bool QueueDraft::read_missing_keys(Call& call) {
  bool fit = true;
  for (const std::string& name : keys_.missing()) {
    refs_.push_back(commands_.key(found_names_.emplace_back(name)));
    fit = fit && lie_together(refs_.front(), refs_.back());
  }
  if (fit && refs_.size() <= Draft::kKeysMax) {
    read_keys(call);
  } else {
    exec_apart(call, !watched_.empty());
  }
  return false;
}

bool QueueDraft::start_script(Call& call, const CommandSpec& spec) {
  std::optional<ScriptRequest> request;
  commands_.with_call(spec, args_, call.session().resp_version(),
                      [&request](Call& own) { request = script_request(own); });
  if (!request) {
    Transaction::Drafted drafted;
    drafted.reply = commands_.reply();
    return keep(call, std::move(drafted));
  }
  script_ = std::make_unique<ScriptRun>(call, std::move(*request), &keys_);
  script_->start_in_queue(call, commands_.database(), began_ms_);
  return take_script(call);
}

bool QueueDraft::take_script(Call& call) {
  const ScriptRun::End end = script_->end();
  if (end == ScriptRun::End::kNotYet) {
    return false;
  }
  Transaction::Drafted drafted = script_->take_drafted();
  script_.reset();
  if (end == ScriptRun::End::kRun) {
    return keep(call, std::move(drafted));
  }
  if (end == ScriptRun::End::kFailed) {
    call.session().transaction().clear();
  } else {
    exec_apart(call, !watched_.empty());
  }
  return false;
}

void QueueDraft::follow_script(Call& call) {
  if (take_script(call)) {
    go_on(call);
  }
}

bool QueueDraft::keep(Call& call, Transaction::Drafted drafted) {
  drafted_bytes_ += drafted.reply.size() + drafted.publication_bytes;
  if (drafted_bytes_ > TransactionProgram::kCopiedBytesMax) {
    exec_apart(call, !watched_.empty());
    return false;
  }
  drafted_.push_back(std::move(drafted));
  return true;
}

void QueueDraft::write(Call& call) {
  Operation request = keys_.draft().transaction(claim_.has_value());
  written_key_ = request.key.key;
  request.key.key = written_key_;
  request.quorum = quorum_of_actions(call.hub(), request.key, keys_.draft().actions());
  ask_one(call, request, [this](Call& answered, std::vector<Outcome>& outcomes) {
    written(answered, outcomes.front());
  });
}

void QueueDraft::written(Call& call, const Outcome& outcome) {
  const bool has_lost = outcome.code == OutcomeCode::kOk && !outcome.applied && !outcome.has_value;
  if (has_lost && call.service().mono_us() - began_us_ <= kDraftingUsMax) {
    return try_again(call);
  }
  release_claim(call);
  if (ends_as_one(call, outcome, !watched_.empty())) {
    return;
  }
  Transaction& transaction = call.session().transaction();
  if (outcome.applied && take_versions(outcome.value.bytes()) &&
      keys_.publish(outcome.value.bytes())) {
    call.reply().array(transaction.size());
    transaction.set_drafted(std::move(drafted_));
    transaction.run(call.slot().suppressed);
  } else {
    transaction.clear();
    call.error(outcome.applied ? error_text::kUnreadableAnswer
                               : "TRYAGAIN others write the transaction's keys faster than it "
                                 "runs, nothing was applied");
  }
}

/// Scripts of its slot wait for it then, but only for so long: one that takes longer would never
/// win.
void QueueDraft::try_again(Call& call) {
  if (watched_.empty() && claim_ && call.now_ms() > tried_ms_ + ScriptClaims::kHoldMs) {
    release_claim(call);
    return exec_apart(call, /*is_watched=*/false);
  }
  tried_ms_ = call.now_ms();
  claim_ =
      claim_.value_or(ScriptClaims::ticket(refs_.front().slot, began_ms_, call.hub().random()));
  call.service().announce({.kind = Question::Kind::kClaim, .number = *claim_});
  read_keys(call);
}

/// Where a try ends before it is sent, the claim ends by time.
void QueueDraft::release_claim(Call& call) {
  if (const auto ticket = std::exchange(claim_, std::nullopt)) {
    call.service().announce({.kind = Question::Kind::kRelease, .number = *ticket});
  }
}

/// Gives the commands on versions what their actions came to at the owner. False: it is unreadable.
bool QueueDraft::take_versions(std::string_view outcomes) {
  std::vector<Outcome> results;
  if (!of_versions_.empty() && (!decode_action_outcomes(outcomes, &results) ||
                                results.size() != keys_.draft().actions().size())) {
    return false;
  }
  for (const OfVersions& one : of_versions_) {
    std::ranges::move(std::span(results).subspan(one.first_action, one.actions),
                      std::back_inserter(drafted_[one.command].answers));
  }
  return true;
}

void QueueDraft::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  if (script_ == nullptr) {
    return Stages::operation_done(call, part, outcome);
  }
  script_->operation_done(call, part, outcome);
  follow_script(call);
}

void QueueDraft::number_done(Call& call, uint64_t number) {
  turn_began_us_ = call.service().mono_us();
  if (script_ == nullptr) {
    return go_on(call);
  }
  script_->number_done(call, number);
  follow_script(call);
}

void QueueDraft::scan_done(Call& call, ScanPage& page) {
  script_->scan_done(call, page);
  follow_script(call);
}

void QueueDraft::keys_done(Call& call, std::vector<std::string>& keys) {
  script_->keys_done(call, keys);
  follow_script(call);
}

void QueueDraft::text_done(Call& call, std::string& text) {
  script_->text_done(call, text);
  follow_script(call);
}

void QueueDraft::status_done(Call& call, std::string& error) {
  script_->status_done(call, error);
  follow_script(call);
}

void QueueDraft::ring_figures_done(Call& call, RingFigures& figures) {
  script_->ring_figures_done(call, figures);
  follow_script(call);
}

}  // namespace kindred
