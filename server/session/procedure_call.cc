#include "server/session/procedure_call.h"

#include <algorithm>
#include <utility>

#include <set>
#include "replication/ports/large_ports.h"
#include "server/session/outcome_text.h"

namespace kindred {

namespace {

/// A script may continue for this long after its client has gone or its node has begun to stop.
constexpr uint64_t kScriptGraceMs = 1000;
/// The part number of a read that waits for a key's migration.
constexpr uint32_t kMigrationPart = 1;

/// Such a call does not show whether the script takes its keys from KEYS or from ARGV.
bool repeats_key_as_argument(const ProcedureCommand& command) {
  const auto keys = command.args.subspan(kFirstScriptKey, command.script->key_count);
  const std::set<std::string_view> names(keys.begin(), keys.end());
  return std::ranges::any_of(command.args.subspan(kFirstScriptKey + keys.size()),
                             [&](std::string_view arg) { return names.contains(arg); });
}

void profile_script(WorkerScripts& scripts, const ProcedureCommand& command, bool was_confined) {
  if (!was_confined ||
      (!scripts.is_confined(*command.script) && !repeats_key_as_argument(command))) {
    scripts.note_confined(*command.script, was_confined);
  }
}

/// SORT builds the names of further keys from its patterns.
bool computes_keys(const CommandSpec& spec) {
  return spec.id == CommandId::kSort || spec.id == CommandId::kSortRo;
}

bool only_reads(const ProcedureCommand& command) {
  return command.script ? command.script->reads_only : command.spec->has(CommandFlag::kReadonly);
}

}  // namespace

bool fits_procedure(const Footprint& footprint, size_t bytes) {
  return footprint.keys <= KeyAccess::kKeysMax && bytes <= kRecordBytesMax - (size_t{64} << 20);
}

void run_as_procedure(Call& call) {
  Session& session = call.session();
  ProcedureCommand command{&call.spec(), {}, session.database(), session.resp_version()};
  if (is_script_call(call.spec())) {
    std::string error;
    command.script = parse_script_request(call.hub().scripts(), call.spec(), call.args(), &error);
    if (!command.script) {
      return call.error(error);
    }
  }
  auto input = std::make_shared<ProcedureCall::Input>();
  input->queue.queue(call.spec(), call.args());
  command.args = input->queue.args_of(0);
  const bool is_exclusive = command.script && session.is_observed();
  input->request.commands.push_back(std::move(command));
  Footprint footprint;
  footprint.add(call.hub().layout(), session.database(), call.spec(), call.args());
  call.start(std::make_unique<ProcedureCall>(session, std::move(input), footprint, is_exclusive));
}

ProcedureCall::ProcedureCall(Session& session, std::shared_ptr<Input> input,
                             const Footprint& footprint, bool is_exclusive)
    : session_(session),
      hub_(session.hub()),
      input_(std::move(input)),
      partition_(footprint.first.partition),
      spans_partitions_(footprint.spans_partitions ||
                        !fits_procedure(footprint, input_->queue.queued_bytes())),
      is_exclusive_(is_exclusive || !footprint.is_one_partition() ||
                    input_->queue.queued_bytes() >= kLargeValueBytes),
      write_order_(session.next_write_order()) {
  if (footprint.keys != 0) {
    key_ = {footprint.first.database, std::string(footprint.first.key)};
  }
}

bool ProcedureCall::is_confined() const {
  if (input_->request.commands.size() != input_->queue.size()) {
    return false;  // the transaction may publish
  }
  return std::ranges::all_of(input_->request.commands, [this](const ProcedureCommand& command) {
    const CommandId id = command.spec->id;
    return command.script
               ? hub_.scripts().is_confined(*command.script)
               : !computes_keys(*command.spec) && id != CommandId::kMove && id != CommandId::kCopy;
  });
}

void ProcedureCall::start(Call& call) {
  ProcedureRequest& request = input_->request;
  stamp_request(call, &request);
  if (std::ranges::any_of(request.commands, [](const ProcedureCommand& command) {
        return command.script || computes_keys(*command.spec);
      })) {
    request.user_rules = hub_.scripts().rules_of(session_.shared_user());
    request.seed = static_cast<uint32_t>(hub_.random());
    hub_.scripts().add_caller(*this);
  }
  const size_t bytes =
      std::min<size_t>(sizeof(*this) + sizeof(Input) + input_->queue.queued_bytes(), UINT32_MAX);
  call.slot().procedure = {static_cast<uint32_t>(bytes), partition_, is_confined()};
  request.predecessor = session_.order().add(call.slot().procedure, request.id);
  if (spans_partitions_) {
    continue_as_first(call, &ProcedureCall::fall_back);
  } else if (key_) {
    send(call);
  } else {
    run_locally(call, /*is_atomic=*/true);
  }
}

void ProcedureCall::send(Call& call) {
  encoded_ = std::make_shared<Value>();
  // A large request includes the texts, so that it is not sent twice.
  const size_t bytes = input_->queue.queued_bytes();
  const auto encode = [input = input_, encoded = encoded_,
                       with_texts = resend_deadline_ms_ != 0 || bytes >= kLargeValueBytes] {
    *encoded = Value::taken(encode_procedure(input->request, with_texts));
  };
  if (bytes < kAsideBytesMin) {
    encode();
    return submit(call);
  }
  next_ = &ProcedureCall::submit;
  call.run_aside(encode);
}

void ProcedureCall::submit(Call& call) {
  Operation operation = procedure_operation(hub_.layout().client_key(key_->database, key_->name),
                                            std::move(*encoded_));
  operation.quorum = input_->quorum;
  call.slot().timeout_ms = operation.quorum.timeout_ms;
  call.ask(operation, 0, /*is_last_write=*/false);
}

/// A read of a migrating key is answered only after the key has moved (see KeyRouter).
void ProcedureCall::resend(Call& call) {
  const KeyLayout& layout = hub_.layout();
  ProcedureRequest& request = input_->request;
  const uint64_t now_ms = call.service().mono_ms();
  for (; !migrating_.empty(); migrating_.pop_back()) {
    const KeyName& key = migrating_.back();
    const auto at = std::lower_bound(request.migrated.begin(), request.migrated.end(), key);
    if (layout.moves(layout.id_of(key.database), key.name) &&
        (at == request.migrated.end() || *at != key)) {
      request.migrated.insert(at, key);
      resend_deadline_ms_ = 0;
      Operation read;
      read.key = layout.client_key(key.database, key.name);
      read.flags = op_flag::kWithoutValues;
      return call.ask(read, kMigrationPart);
    }
  }
  if (resend_deadline_ms_ == 0) {
    resend_deadline_ms_ = now_ms + hub_.settings().request_timeout_ms;
  } else if (now_ms > resend_deadline_ms_) {
    return call.error(
        "TRYAGAIN the partition's leader has another cluster configuration, nothing was applied");
  }
  stamp_request(call, &request);
  request.predecessor = 0;
  write_order_ = session_.next_write_order();
  send(call);
}

void ProcedureCall::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  if (part == kMigrationPart) {
    if (!call.failed(outcome)) {
      continue_as_first(call, &ProcedureCall::resend);
    }
  } else if (outcome.code != OutcomeCode::kOk) {
    take_failure(call, outcome);
  } else if (ProcedureResult result;
             accept_result(call, input_->request, write_order_, outcome, &result)) {
    take_result(call, result);
  }
}

void ProcedureCall::number_done(Call& call, uint64_t) {
  (this->*next_)(call);
}

/// Without a leader, a single command remains as available as its operations on single keys are.
bool ProcedureCall::may_fall_back(OutcomeCode code) const {
  const ProcedureRequest& request = input_->request;
  if (!request.watched.empty() || request.commands.empty()) {
    return false;
  }
  const ProcedureCommand& first = request.commands.front();
  if (code == OutcomeCode::kRecordTooLarge) {
    // The leader may have let later commands run.
    return (request.is_transaction || !first.script) && session_.in_flight() == 1;
  }
  if (request.commands.size() > 1 || first.script) {
    return false;
  }
  return code == OutcomeCode::kNoReplicas ||
         (only_reads(first) && code != OutcomeCode::kOverloaded);
}

void ProcedureCall::take_failure(Call& call, const Outcome& outcome) {
  const bool is_busy =
      outcome.code == OutcomeCode::kBusyScript || outcome.code == OutcomeCode::kBusyFunction;
  if (is_busy && input_->request.predecessor != 0) {
    continue_as_first(call, &ProcedureCall::resend);  // the script may be this client's own
  } else if (!is_busy && may_fall_back(outcome.code)) {
    continue_as_first(call, &ProcedureCall::fall_back);
  } else {
    const bool writes = !std::ranges::all_of(input_->request.commands, only_reads);
    call.error(outcome_error(
        outcome, writes, std::max(input_->quorum.timeout_ms, hub_.settings().request_timeout_ms)));
  }
}

void ProcedureCall::take_result(Call& call, ProcedureResult& result) {
  using enum ProcedureResult::Status;
  for (const ProcedureCommand& command : input_->request.commands) {
    if (command.script && (result.status == kDone || result.status == kNotAtomic)) {
      profile_script(hub_.scripts(), command, result.is_confined && result.status == kDone);
    }
  }
  switch (result.status) {
    case kDone:
      return finish(call, std::move(result.commands));
    case kWatchFailed:
      return call.reply().null_array();
    case kAborted:
      return forward_reply(call, result.commands.back());
    case kResend:
    case kKeysMigrate:
      migrating_ = std::move(result.keys);
      return continue_as_first(call, &ProcedureCall::resend);
    case kNotAtomic:
      if (key_ || result.keys.empty()) {
        return continue_as_first(call, &ProcedureCall::fall_back);
      }
      key_ = std::move(result.keys.front());
      return send(call);
  }
}

void ProcedureCall::continue_as_first(Call& call, Continuation next) {
  next_ = next;
  session_.order().make_barrier(call.slot().procedure);
  if (session_.is_first(call.sequence())) {
    call.wait_turn();
  } else {
    call.slot().procedure.awaits_head = true;
  }
}

void ProcedureCall::finish(Call& call, std::vector<CommandResult> results) {
  replay(call, std::move(results), /*as_array=*/false);
}

void ProcedureCall::fall_back(Call& call) {
  const ProcedureCommand& command = input_->request.commands.front();
  if (command.script) {
    ++hub_.stats().scripts_not_isolated;
    return run_locally(call, /*is_atomic=*/false);
  }
  ++hub_.stats().commands_not_isolated;
  call.slot().replaced_task = std::move(call.slot().task);
  Call direct(session_, call.sequence(), command.args, nullptr);
  command.spec->run(direct);
}

void ProcedureCall::run_locally(Call& call, bool is_atomic) {
  local_ = std::make_unique<CommandRunner>(
      hub_, input_->request, is_atomic ? nullptr : &session_,
      [this, sequence = call.sequence()] { session_.wake_task(sequence); });
  next_ = &ProcedureCall::resume_locally;
  resume_locally(call);
}

void ProcedureCall::resume_locally(Call& call) {
  local_->take_verdict(abort_reason(local_->running_ms()));
  if (local_->resume() != CommandRunner::Progress::kEnded) {
    return;
  }
  if (Session* const used = local_->session();
      used != nullptr && !used->last_written_key().empty()) {
    session_.note_finished_write(write_order_,
                                 {used->last_written_database(), used->last_written_key()},
                                 used->last_written_dot());
  }
  ProcedureResult result = std::move(local_->result());
  local_.reset();
  take_result(call, result);
}

/// An EXEC that has begun runs to its end, unless one of its scripts exceeds busy-reply-threshold.
std::string_view ProcedureCall::abort_reason(uint64_t running_ms) {
  const bool is_in_exec = input_->request.is_transaction || session_.transaction().running();
  if (is_in_exec && running_ms < hub_.settings().busy_script_ms) {
    return {};
  }
  const bool is_long = running_ms > kScriptGraceMs;
  if (is_long) {
    session_.read_on();
  }
  // A client that has only closed its sending side may still wait for a short script.
  const uint64_t now_ms = hub_.service().mono_ms();
  if (client_gone_ms_ == 0 && (session_.is_closed() || (is_long && session_.is_ending()))) {
    client_gone_ms_ = now_ms;
  }
  if (session_.killed() || (client_gone_ms_ != 0 && now_ms - client_gone_ms_ > kScriptGraceMs)) {
    return kScriptClientGone;
  }
  return is_long && hub_.is_stopping() ? "the node is stopping" : "";
}

}  // namespace kindred
