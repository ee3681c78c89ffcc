#include "server/session/procedures/procedure_call.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <utility>

#include "protocol/command/comparison.h"
#include "protocol/command/errors.h"
#include "server/session/command_traits.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/service/outcome_text.h"

namespace kindred::session {

namespace {

/// A script may continue for this long after its client has gone or its node has begun to stop.
constexpr uint64_t kScriptGraceMs = 1000;
/// Identifies, in operation_done(), the read that resend() uses to wait until a key has moved to
/// its new partition.
constexpr uint32_t kMigrationPart = 1;
/// Identifies the read with which resend() waits until the connection's DPUTs are confirmed.
constexpr uint32_t kConfirmationPart = 2;
/// The reads of probe_keys() use the part numbers from this one on.
constexpr uint32_t kFirstProbePart = 3;
constexpr uint32_t kProbesInFlightMax = 256;
static_assert(kFirstProbePart + kProbesInFlightMax <= kPartsMax);

bool only_reads(const ProcedureCommand& command) {
  return command.script ? command.script->reads_only
                        : command.spec->has(commands::CommandFlag::kReadonly);
}

bool calls_function(const ProcedureCommand& command) {
  return command.script && command.script->library != nullptr;
}

/// Builds a read that only waits until the key can be served.
Operation probe_of(const KeyRef& key) {
  Operation read;
  read.key = key;
  read.flags = op_flag::kWithoutValues;
  return read;
}

/// Gives the request a new id, and fills in the fields that depend on the current state of this
/// node and the connection. Call this before each attempt.
void stamp_request(Call& call, ProcedureRequest* request) {
  SessionHub& hub = call.hub();
  request->position = {.id = hub.scripts().next_request_id()};
  request->layout_digest = hub.gateway().layout().digest();
  request->wanted_changes = hub.gateway().wanted_changes();
  if (hub.gateway().has_several_sites()) {
    request->wanted_changes |= notifications::kWantChangedKeys;  // WAIT needs all written keys.
  }
  request->databases = static_cast<uint16_t>(call.session().database_count());
  request->is_first = call.session().replies().is_first(call.sequence());
  request->traces |= is_observed(call.session());
  request->no_touch = call.session().info().no_touch;
  request->ignores_expiry =
      call.session().info().ignores_expiry && request->is_transaction && !request->is_pipeline;
  if (!call.session().auth().may_do_everything()) {
    request->user_name = call.session().user().name();
  }
}

/// Decodes the leader's response into `result`. If the request committed, this also queues its
/// keyspace events and cache invalidations, and records its writes for WAIT. If the response is
/// malformed, writes an error reply and returns false.
bool accept_result(Call& call, const ProcedureRequest& request, Outcome& outcome,
                   ProcedureResult* result) {
  outcome.value.own();
  if (!decode_procedure_result(outcome, result) ||
      (result->status == ProcedureResult::Status::kDone &&
       result->commands.size() != request.commands.size())) {
    call.error(commands::error_text::kUnreadableAnswer);
    return false;
  }
  if (result->status != ProcedureResult::Status::kDone) {
    return true;
  }
  SessionHub& hub = call.hub();
  if (!call.slot().are_lookups_counted) {
    hub.stats().keyspace_hits += result->hits;
    hub.stats().keyspace_misses += result->misses;
  }
  notifications::Changes& changes = hub.gateway().gathered_changes();
  std::ranges::move(result->events, std::back_inserter(changes.events));
  if (!result->is_trace_complete && call.session().tracker() != nullptr) {
    hub.tracking().invalidate_all();
  }
  if (result->written.empty()) {
    return true;
  }
  WriteHistory& history = call.session().write_history();
  for (const KeyName& name : result->written) {
    const KeyRef key = hub.gateway().layout().client_key(name.database, name.name);
    &name == &result->written.back() ? history.note_finished(key, outcome)
                                     : history.note_partition(key);
  }
  if ((hub.gateway().wanted_changes() & notifications::kWantChangedKeys) != 0) {
    changes.all_keys |= (request.wanted_changes & notifications::kWantChangedKeys) == 0;
    for (KeyName& key : result->written) {
      const bool is_settled = hub.gateway().overlaps_read_quorum(
          procedure_operation(hub.gateway().layout().client_key(key.database, key.name), {}));
      changes.keys.push_back({std::move(key.name), call.session().info().id, is_settled});
    }
  }
  return true;
}

}  // namespace

Operation procedure_operation(const KeyRef& key, Value encoded) {
  Operation operation;
  operation.kind = OpKind::kModify;
  operation.modification = Modification::kProcedure;
  operation.key = key;
  operation.value = std::move(encoded);
  return operation;
}

void forward_reply(Call& call, const CommandResult& result) {
  const auto error = error_of(result.reply.bytes());
  error ? call.error(*error) : result.write_to(call.reply());
}

void count_nested_call(SessionStats& stats, const commands::CommandSpec& spec,
                       std::string_view reply) {
  const auto error = error_of(reply);
  stats.count_nested(spec.id, error == "" ? "ERR" : error.value_or(""));
}

void ReplayTask::run_queued(Call& call) {
  call.start(std::make_unique<ReplayTask>());
}

void ReplayTask::start(Call& call) {
  Transaction& transaction = call.session().transaction();
  std::vector<CommandResult> results;
  results.push_back(std::move(transaction.result_of(transaction.position())));
  replay(call, std::move(results), /*as_array=*/false);
}

void ReplayTask::replay(Call& call, std::vector<CommandResult> results, bool as_array) {
  results_ = std::move(results);
  as_array_ = as_array;
  // Start at 1, so that the count cannot reach 0 and trigger the reply while the loop is still
  // publishing. The call after the loop removes this extra 1.
  unpublished_ = 1;
  for (const CommandResult& result : results_) {
    for (const TracedCommand& traced : result.trace) {
      const std::vector<std::string_view> args(traced.args.begin(), traced.args.end());
      note_script_call(call.session(), *traced.spec, args, traced.database, traced.is_denied);
      if (publishes(*traced.spec) && !traced.is_denied) {
        notifications::PollQuery message{notifications::PollQuery::Kind::kPublish,
                                         traced.spec->id == commands::CommandId::kSpublish,
                                         {traced.args[1]}};
        message.set_message(args[2]);
        ++unpublished_;
        publishers_.push_back(static_cast<size_t>(&result - results_.data()));
        call.call_service([&](NodeService& service, ClientToken token) {
          service.poll(token, std::move(message));
        });
      }
    }
  }
  reply_if_published(call);
}

void ReplayTask::keys_done(Call& call, std::vector<std::string>& tally) {
  // Messages complete in the order in which they were published, so this response belongs to the
  // next entry of `publishers_`. If that command has no reply yet, it is a queued PUBLISH, and its
  // reply is the number of receivers.
  if (Value& reply = results_[publishers_[published_++]].reply; reply.size() == 0) {
    resp::ReplyWriter count;
    count.integer(static_cast<int64_t>(notifications::unpack_tally(tally)[""]));
    reply = Value::copied(count.view());
  }
  reply_if_published(call);
}

void ReplayTask::reply_if_published(Call& call) {
  if (--unpublished_ != 0) {
    return;
  }
  if (!as_array_) {
    return forward_reply(call, results_.front());
  }
  call.reply().array(results_.size());
  for (const CommandResult& result : std::exchange(results_, {})) {
    result.write_to(call.reply());
  }
}

std::shared_ptr<ProcedureCall::Input> lone_input(Call& call) {
  auto input = std::make_shared<ProcedureCall::Input>();
  input->queue.queue(call.spec(), call.args());
  input->request.commands.push_back({&call.spec(), input->queue.args_of(0),
                                     call.session().database(), call.session().resp_version()});
  return input;
}

void run_as_procedure(Call& call) {
  Session& session = call.session();
  std::optional<ScriptRequest> script;
  if (is_script_call(call.spec())) {
    auto parsed = parse_script_request(call.hub().scripts(), call.spec(), call.args());
    if (!parsed) {
      return call.error(parsed.error());
    }
    script = std::move(*parsed);
  }
  const bool is_exclusive = script && is_observed(session);
  auto input = lone_input(call);
  input->request.commands.front().script = std::move(script);
  const Footprint footprint = footprint_of(session, call.spec(), call.args());
  call.start(std::make_unique<ProcedureCall>(session, std::move(input), footprint, is_exclusive));
}

ProcedureCall::ProcedureCall(Session& session, std::shared_ptr<Input> input,
                             const Footprint& footprint, bool is_exclusive)
    : session_(session),
      hub_(session.hub()),
      input_(std::move(input)),
      footprint_(footprint),
      is_exclusive_(is_exclusive || footprint.keys == 0 ||
                    input_->queue.queued_bytes() >= kLargeValueBytes) {
  if (footprint.keys != 0) {
    key_ = {footprint.home.database, std::string(footprint.home.key)};
  }
  if (!footprint.only_merges && std::ranges::any_of(input_->request.commands, calls_function)) {
    library_use_ = hub_.scripts().catalog().lease().begin_use();
  }
}

void ProcedureCall::start(Call& call) {
  ProcedureRequest& request = input_->request;
  if (footprint_.keys > KeyAccess::kKeysMax) {
    return fail(call, KeyAccess::kTooManyKeys);
  }
  if (input_->queue.queued_bytes() > kProcedureBytesMax) {
    return fail(call,
                "ERR too large to run atomically: the arguments exceed the size limit "
                "for one script or transaction; nothing was applied");
  }
  const auto is_script = [](const ProcedureCommand& command) { return command.script.has_value(); };
  if (!hub_.settings().renames.empty() && std::ranges::any_of(request.commands, is_script)) {
    request.renames = hub_.settings().renames;
  }
  request.only_merges = footprint_.only_merges;
  stamp_request(call, &request);
  const bool has_computed_keys =
      std::ranges::any_of(request.commands, [](const ProcedureCommand& command) {
        return command.script || computes_keys(*command.spec);
      });
  const size_t bytes =
      std::min<size_t>(sizeof(*this) + sizeof(Input) + input_->queue.queued_bytes(), UINT32_MAX);
  // `ends_chain` keeps later commands from being pipelined behind a cross-group request that
  // may fall back to running key by key. The leader starts the next request before it knows whether
  // this one commits, so that request could run before the fallback does.
  call.slot().procedure = {
      .id = request.position.id,
      .bytes = static_cast<uint32_t>(bytes),
      .home = footprint_.home_group,
      .spans_groups = footprint_.spans_groups(),
      .ends_chain = (footprint_.spans_groups() || has_computed_keys) &&
                    (is_bare_read() || works_without_majority()),
      // A queued command that is not sent to the leader may be a PUBLISH.
      .is_confined = !has_computed_keys && request.commands.size() == input_->queue.size()};
  const colocation::ProcedureOrder::Entry& entry = call.slot().procedure;
  request.position =
      session_.order().add(entry, footprint_, !session_.replies().has_only_procedures());
  if (has_computed_keys) {
    request.user_rules = hub_.scripts().rules_of(session_.auth().user());
    request.seed = static_cast<uint32_t>(hub_.random());
    hub_.scripts().add_caller(*this);
  }
  const bool may_miss_own_write =
      (has_computed_keys || entry.spans_groups) && session_.write_history().has_versioned_writes();
  // The leader would give back a request that uses undeclared groups while earlier commands of the
  // connection are in flight.
  const bool may_be_given_back =
      has_computed_keys && entry.spans_groups && !request.position.is_ordered;
  if (input_->runs_key_by_key) {
    begin_key_by_key(call);
  } else if (may_miss_own_write || may_be_given_back) {
    continue_as_first(call, &ProcedureCall::resend);
  } else if (key_) {
    send(call);
  } else {
    run_locally(call, /*is_atomic=*/true);
  }
}

void ProcedureCall::send(Call& call) {
  encoded_ = std::make_shared<Value>();
  // Scripts are normally sent by SHA-1, and the request is repeated with their source if the leader
  // lacks one. Repeating a large request is expensive, so it includes the source from the start.
  const size_t bytes = input_->queue.queued_bytes();
  const auto encode = [input = input_, encoded = encoded_,
                       with_texts = resend_deadline_ms_ != 0 || bytes >= kLargeValueBytes] {
    *encoded = Value::taken(encode_procedure(input->request, with_texts));
  };
  if (bytes < kBackgroundBytesMin) {
    encode();
    return submit(call);
  }
  next_ = &ProcedureCall::submit;
  call.run_in_background(encode);
}

void ProcedureCall::submit(Call& call) {
  Operation operation = procedure_operation(
      hub_.gateway().layout().client_key(key_->database, key_->name), std::move(*encoded_));
  operation.quorum = input_->quorum;
  operation.flags |= leaderless_flags();
  prepare(&operation);
  call.slot().timeout_ms = operation.quorum.timeout_ms;
  call.ask(operation, 0, /*is_recorded=*/false);
}

void ProcedureCall::repeat(Call& call) {
  resend_deadline_ms_ = 0;
  resend(call);
}

/// Sends the request to the leader again. If some of its keys are moving to another partition, it
/// first waits for each of them by reading it, because KeyRouter answers such a read only after the
/// key has moved.
void ProcedureCall::resend(Call& call) {
  const colocation::KeyLayout& layout = hub_.gateway().layout();
  ProcedureRequest& request = input_->request;
  const uint64_t now_ms = call.service().mono_ms();
  if (const auto written = session_.write_history().take_versioned_write()) {
    // Another worker thread may still be confirming the write with its leader. It answers this read
    // only afterwards.
    Operation read = probe_of(layout.client_key(written->database, written->key));
    const core::QuorumDefaults quorum = hub_.gateway().smallest_quorums(read.key);
    read.quorum.r = std::max(quorum.read, quorum.write);
    return call.ask(read, kConfirmationPart);
  }
  if (std::exchange(request.layout_digest, layout.digest()) != layout.digest()) {
    // The keys may be in another migration now, and the wait for the last one was not a retry.
    request.migrated.clear();
    resend_deadline_ms_ = 0;
  }
  for (; !migrating_.empty(); migrating_.pop_back()) {
    const KeyName& key = migrating_.back();
    if (layout.moves(layout.id_of(key.database), key.name) &&
        !std::binary_search(request.migrated.begin(), request.migrated.end(), key)) {
      resend_deadline_ms_ = 0;
      return call.ask(probe_of(layout.client_key(key.database, key.name)), kMigrationPart);
    }
  }
  // The deadline limits how long this node and the leader may have different configurations. A slow
  // attempt was waiting for locks instead, so the deadline starts again.
  const uint64_t attempt_ms = now_ms - std::exchange(resent_ms_, now_ms);
  if (resend_deadline_ms_ == 0 || attempt_ms > hub_.request_timeout_ms() / 2) {
    resend_deadline_ms_ = now_ms + hub_.request_timeout_ms();
  } else if (now_ms > resend_deadline_ms_) {
    return fail(
        call, "TRYAGAIN the group's leader has another cluster configuration, nothing was applied");
  }
  stamp_request(call, &request);
  key_ ? send(call) : run_locally(call, /*is_atomic=*/true);
}

void ProcedureCall::operation_done(Call& call, uint32_t part, Outcome& outcome) {
  if (part >= kFirstProbePart) {
    if (probe_failure_.code == OutcomeCode::kOk && outcome.code != OutcomeCode::kOk) {
      probe_failure_ = std::move(outcome);
    }
    if (--probes_in_flight_ == 0) {
      continue_as_first(call, &ProcedureCall::probe_keys);
    }
  } else if (outcome.code != OutcomeCode::kOk && part != kConfirmationPart) {
    take_failure(call, outcome);
  } else if (part != 0) {
    if (auto& migrated = input_->request.migrated; part == kMigrationPart) {
      const KeyName& key = migrating_.back();
      migrated.insert(std::lower_bound(migrated.begin(), migrated.end(), key), key);
    }
    continue_as_first(call, &ProcedureCall::resend);
  } else if (ProcedureResult result; accept_result(call, input_->request, outcome, &result)) {
    take_result(call, result);
  }
}

void ProcedureCall::number_done(Call& call, uint64_t) {
  (this->*next_)(call);
}

bool ProcedureCall::is_bare_per_key() const {
  const ProcedureCommand* const lone = input_->request.lone_command();
  return lone != nullptr && is_per_key(*lone->spec) &&
         !commands::is_compare_and_set(*lone->spec, lone->args);
}

bool ProcedureCall::is_bare_read() const {
  const ProcedureCommand* const lone = input_->request.lone_command();
  return lone != nullptr && is_pure_read(*lone->spec, lone->args);
}

/// Returns whether the request has only reads and writes that need no leader.
bool ProcedureCall::is_mergeable() const {
  return input_->request.watched.empty() &&
         std::ranges::all_of(input_->request.commands, [this](const ProcedureCommand& command) {
           return hub_.gateway().is_mergeable(command.database, *command.spec, command.args) ||
                  is_pure_read(*command.spec, command.args);
         });
}

/// Returns whether every command uses sloppy quorums for all its keys.
bool ProcedureCall::is_sloppy() const {
  const StoreGateway& gateway = hub_.gateway();
  return std::ranges::all_of(input_->request.commands, [&](const ProcedureCommand& command) {
    bool is_sloppy = true;
    command.for_each_key(gateway.layout(), [&](const KeyRef& key) {
      is_sloppy = is_sloppy && gateway.quorums_of(key).is_sloppy(is_on_versions(*command.spec));
    });
    return is_sloppy;
  });
}

/// Returns the flags that let any replica run a transaction on one key as a single write.
OpFlags ProcedureCall::leaderless_flags() const {
  const auto& commands = input_->request.commands;
  if (!footprint_.is_one_key || commands.empty() || input_->request.ignores_expiry ||
      !(footprint_.is_local || footprint_.only_merges || (is_sloppy() && is_mergeable()))) {
    return 0;
  }
  const auto is_versioned = [](const ProcedureCommand& one) { return is_on_versions(*one.spec); };
  const ProcedureCommand& first = commands.front();
  const bool adds = first.script ? !first.script->reads_only : adds_data(*first.spec, first.args);
  return op_flag::kMergeable | (adds ? op_flag::kAddsFirst : 0) |
         (std::ranges::all_of(commands, is_versioned) ? op_flag::kVersioned : 0);
}

/// Returns whether the commands may run key by key if a majority of a partition's replicas is
/// unreachable.
bool ProcedureCall::works_without_majority() const {
  if (input_->request.is_transaction) {
    return !footprint_.is_one_key && input_->quorum.as_configured() && is_sloppy() &&
           is_mergeable();
  }
  return (is_bare_per_key() && footprint_.keys == 1) ||
         ((is_bare_per_key() || is_bare_read()) && is_sloppy());
}

bool ProcedureCall::may_fall_back(const Outcome& outcome) const {
  const ProcedureRequest& request = input_->request;
  if (!works_without_majority() || outcome.code == OutcomeCode::kInterrupted) {
    return false;
  }
  if (is_bare_read()) {
    return outcome.code != OutcomeCode::kOverloaded;
  }
  // NOREPLICAS can also mean that a majority of the replicas is up but W asks for more. A
  // transaction must then fail instead of giving up atomicity.
  const uint32_t replicas = hub_.gateway().cluster()->replicas;
  const bool has_majority = outcome.needed <= quorum_size(hub_.settings().write_quorum, replicas) &&
                            outcome.seen > replicas / 2;
  return outcome.code == OutcomeCode::kKeyInDoubt ||
         (outcome.code == OutcomeCode::kNoReplicas && !(request.is_transaction && has_majority));
}

void ProcedureCall::take_failure(Call& call, const Outcome& outcome) {
  const bool is_busy =
      outcome.code == OutcomeCode::kBusyScript || outcome.code == OutcomeCode::kBusyFunction;
  // The script that made the leader reply BUSY may be an earlier command in this client's own
  // pipeline. Retry after the earlier commands have finished, instead of reporting the error.
  const bool may_be_behind_own_script = is_busy && input_->request.position.predecessor != 0;
  // A read-only command may have failed because the leader changed. Retry it once, unless it could
  // then see a later write of its own pipeline.
  const bool may_have_lost_leader =
      (outcome.code == OutcomeCode::kLocksLost || outcome.code == OutcomeCode::kNoQuorumWrite) &&
      resend_deadline_ms_ == 0 && is_bare_read() && footprint_.keys > 1 &&
      (call.slot().procedure.ends_chain || session_.replies().in_flight() == 1);
  const bool writes = !std::ranges::all_of(input_->request.commands, only_reads);
  PipelineStatus& status = session_.strict_order().status();
  if (may_be_behind_own_script || may_have_lost_leader) {
    continue_as_first(call, &ProcedureCall::resend);
  } else if (input_->request.is_pipeline &&
             !(writes && outcome.code == OutcomeCode::kNoQuorumWrite)) {
    continue_as_first(call, &ProcedureCall::fall_back);  // Only some commands may have to fail.
  } else if (!is_busy && !(call.slot().is_strict && status.has_failed()) &&
             may_fall_back(outcome)) {
    begin_key_by_key(call);
  } else {
    if ((call.slot().is_strict_write && !call.slot().is_blocking) || input_->request.is_pipeline) {
      status.note(outcome.code);
    }
    Outcome error = outcome;
    error.has_sloppy_quorum = error.has_sloppy_quorum && is_mergeable();
    if (!writes && error.code == OutcomeCode::kNoQuorumWrite) {
      error.code = OutcomeCode::kNoQuorumRead;
    }
    fail(call, outcome_error(error, writes,
                             input_->quorum.timeout_ms > hub_.settings().request_timeout_ms
                                 ? input_->quorum.timeout_ms
                                 : hub_.request_timeout_ms()));
  }
}

/// Gives up atomicity. A transaction that writes first reads each key with the quorum that its
/// commands need, so that it is refused as a whole if one of them cannot be served.
void ProcedureCall::begin_key_by_key(Call& call) {
  const ProcedureRequest& request = input_->request;
  const StoreGateway& gateway = hub_.gateway();
  const bool needs_probes =
      request.is_transaction && !std::ranges::all_of(request.commands, only_reads);
  std::set<std::pair<uint8_t, std::string_view>> seen;
  for (const ProcedureCommand& command :
       std::span(request.commands).first(needs_probes ? request.commands.size() : 0)) {
    command.for_each_key(gateway.layout(), [&](const KeyRef& key) {
      if (!seen.emplace(key.database, key.key).second) {
        return;
      }
      Operation& read = probes_.emplace_back(probe_of(key));
      const core::QuorumDefaults quorum = gateway.smallest_quorums(read.key);
      const bool needs_data = !is_on_versions(*command.spec) &&
                              !(quorum.is_sloppy() && adds_data(*command.spec, command.args));
      read.flags |= needs_data ? 0 : op_flag::kVersioned;
      read.quorum.r = std::max(quorum.read, quorum.write);
    });
  }
  continue_as_first(call, &ProcedureCall::probe_keys);
}

void ProcedureCall::probe_keys(Call& call) {
  if (probe_failure_.code != OutcomeCode::kOk) {
    if (probe_failure_.code == OutcomeCode::kNoQuorumRead) {
      probe_failure_.code = OutcomeCode::kNoReplicas;
    }
    return fail(call, outcome_error(probe_failure_, /*is_write=*/true, hub_.request_timeout_ms()));
  }
  if (probes_.empty()) {
    hub_.stats().exec_not_isolated += !is_bare_per_key() && footprint_.keys > 1 ? 1 : 0;
    return fall_back(call);
  }
  const auto count = static_cast<uint32_t>(std::min<size_t>(probes_.size(), kProbesInFlightMax));
  probes_in_flight_ = count;
  for (uint32_t i = 0; i < count; ++i) {
    const Operation read = std::move(probes_.back());
    probes_.pop_back();
    call.ask(read, kFirstProbePart + i);
  }
}

/// Adds the commands that scripts called to the INFO statistics. A request may be executed several
/// times, so call this only for its final result.
void ProcedureCall::count(const ProcedureResult& result) {
  SessionStats& stats = hub_.stats();
  if (result.uses_whole_store && !std::exchange(input_->is_whole_store_counted, true)) {
    ++stats.whole_store_not_isolated;
  }
  if (!hub_.gateway().supports(membership::kSupportedProtocols.newest)) {
    return;  // The leader may number its commands differently.
  }
  for (const CallCount& calls : result.calls) {
    stats.count_nested(calls.command, calls.error_prefix, calls.count);
  }
}

void ProcedureCall::take_result(Call& call, ProcedureResult& result) {
  using enum ProcedureResult::Status;
  if (input_->request.is_pipeline && result.is_contended) {
    session_.pause_gathering();
  }
  switch (result.status) {
    case kDone:
      count(result);
      return finish(call, std::move(result.commands));
    case kWatchFailed:
      return call.reply().null_array();
    case kAborted: {
      count(result);
      const std::string_view reply = result.commands.back().reply.bytes();
      return fail(call, reply.substr(1, reply.size() - 3));
    }
    case kResend:
    case kKeysMigrate:
      if (result.uses_whole_store && !std::exchange(input_->request.needs_overlay, true)) {
        // The script must run again with its writes recorded, so that SCAN or DBSIZE can see them.
        // Reset the retry deadline, which a long script may have used up. This happens at most once
        // per request.
        resend_deadline_ms_ = 0;
      }
      migrating_ = std::move(result.unavailable);
      return continue_as_first(call, &ProcedureCall::resend);
    case kUsesOtherKey:
      footprint_.is_one_key = footprint_.is_local = false;
      input_->request.only_merges = footprint_.only_merges = false;
      return continue_as_first(call, &ProcedureCall::repeat);
    case kRefused:
      // A command on one key is a procedure only because it follows one.
      return input_->request.is_pipeline || (is_bare_per_key() && footprint_.keys == 1)
                 ? continue_as_first(call, &ProcedureCall::fall_back)
                 : fail(call, result.error);
    case kNeedsLeader:
      key_ = std::move(result.unavailable.front());
      return send(call);
  }
}

void ProcedureCall::continue_as_first(Call& call, Continuation next) {
  next_ = next;
  session_.order().take_back(call.slot().procedure);
  if (session_.replies().is_first(call.sequence())) {
    call.yield_task();
  } else {
    call.slot().procedure.awaits_head = true;
  }
}

void ProcedureCall::finish(Call& call, std::vector<CommandResult> results) {
  replay(call, std::move(results), /*as_array=*/false);
}

void ProcedureCall::fall_back(Call& call) {
  const ProcedureCommand& command = input_->request.commands.front();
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
  const CommandRunner::Progress progress = local_->resume();
  if (progress == CommandRunner::Progress::kLacksRunner) {
    // No Lua runner or internal session is free, so try again in the next event loop iteration.
    // This cannot deadlock, because a request that runs on the client's node holds no key locks.
    return call.yield_task();
  }
  if (progress != CommandRunner::Progress::kEnded) {
    return;
  }
  if (Session* const used = local_->session(); used != nullptr) {
    session_.write_history().append(used->write_history());
  }
  ProcedureResult result = std::move(local_->result());
  local_.reset();
  take_result(call, result);
}

/// Returns why the running script should be aborted, or an empty string if it may continue. A
/// script is aborted shortly after its client disconnects or the node begins to stop. Inside EXEC,
/// that happens only once the script has also exceeded busy-reply-threshold.
std::string_view ProcedureCall::abort_reason(uint64_t running_ms) {
  if (hub_.scripts().rules_of(session_.auth().user()) != input_->request.user_rules) {
    return "the permissions of the script's user have changed";
  }
  const bool is_in_exec = input_->request.is_transaction || session_.transaction().running();
  if (is_in_exec && running_ms < hub_.settings().busy_script_ms) {
    return {};
  }
  const bool is_long = running_ms > kScriptGraceMs;
  if (is_long) {
    session_.keep_reading();
  }
  // A client that has closed only its sending side may still be waiting for the reply, so it counts
  // as disconnected only once the script has run for longer than kScriptGraceMs.
  const uint64_t now_ms = hub_.service().mono_ms();
  if (client_gone_ms_ == 0 &&
      (session_.lifecycle().is_closed() || (is_long && session_.lifecycle().is_ending()))) {
    client_gone_ms_ = now_ms;
  }
  if (session_.lifecycle().killed() ||
      (client_gone_ms_ != 0 && now_ms - client_gone_ms_ > kScriptGraceMs)) {
    return kScriptClientGone;
  }
  return is_long && hub_.is_stopping() ? "the node is stopping" : "";
}

}  // namespace kindred::session
