#include "server/session/procedures/command_runner.h"

#include <algorithm>
#include <chrono>
#include <forward_list>
#include <utility>

#include "protocol/command/command_table.h"
#include "protocol/command/errors.h"
#include "server/scripting/runtime/call_site.h"
#include "server/scripting/runtime/runner.h"
#include "server/session/call.h"
#include "server/session/command_traits.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/hub.h"
#include "server/session/permissions.h"
#include "server/session/procedures/procedure_call.h"

namespace kindred::session {

namespace {

constexpr auto kProcedureTimeSlice = std::chrono::milliseconds(1);
/// A wait for a key that lasts this long is assumed to be a lock wait, and does not count towards
/// busy-reply-threshold.
constexpr uint64_t kLockWaitMsMin = 50;
constexpr uint64_t kVerdictIntervalMs = 100;
/// The node that runs a script regularly asks the client's node whether to continue. It aborts the
/// script if it gets no answer for this long.
constexpr uint64_t kVerdictTimeoutMs = 5000;
constexpr unsigned kFlushPassesMax = 8;
constexpr size_t kTraceBytesMax = size_t{16} << 20;

/// Returns whether the script ignores the result of the PUBLISH that it is calling, as most scripts
/// do. The subscribers then need not be counted, which saves a round trip to all nodes while the
/// script's keys are locked.
bool ignores_receivers(const ScriptRequest& script, const scripting::ScriptRunner& lua) {
  return scripting::is_call_statement(
      script.script != nullptr ? script.script->code() : script.library->code(), lua.call_line(),
      lua.arguments()[0]);
}

std::string_view reported_name(const ScriptRequest& script) {
  return script.function.empty() ? script.sha : script.function;
}

void skip_counting(Call& call) {
  call.reply().integer(0);
}

/// Stands in for PUBLISH inside a script. It only counts the subscribers, to give the script its
/// return value. The message itself is sent after the script's writes have committed.
class CountReceivers final : public Task {
 public:
  static void run(Call& call) { call.start(std::make_unique<CountReceivers>()); }

  void start(Call& call) override {
    call.call_service([&](NodeService& service, ClientToken token) {
      service.poll(token, {notifications::PollQuery::Kind::kReceivers,
                           call.spec().id == commands::CommandId::kSpublish,
                           {std::string(call.arg(1))}});
    });
  }
  void keys_done(Call& call, std::vector<std::string>& tally) override {
    call.reply().integer(static_cast<int64_t>(notifications::unpack_tally(tally)[""]));
  }
};

class LeaderProcedure final : public Procedure {
 public:
  LeaderProcedure(SessionHub& hub, std::function<void()> wake)
      : hub_(hub), wake_(std::move(wake)) {}

  [[nodiscard]] bool decode(const Operation& operation) {
    if (!decode_procedure(operation.value.bytes(), &request_, &args_)) {
      return false;
    }
    const colocation::KeyLayout& layout = hub_.gateway().layout();
    decoded_layout_digest_ = layout.digest();
    full_keys_.reserve(std::min<size_t>(args_.size(), 16));
    for_each_declared([&](KeyRef key) {
      if (key.is_routed) {
        key = record::make_key(
            full_names_.emplace_front(layout.full_key(layout.id_of(key.database), key.key)),
            layout.partitions());
      }
      full_keys_.push_back(key);
    });
    if (has_too_many_keys_ = lacks_memory_for_keys(); has_too_many_keys_) {
      full_keys_.clear();
    }
    return true;
  }

  std::span<const KeyRef> declared_keys() const override { return full_keys_; }

  Status resume(ProcedureKeys& keys, Outcome* outcome) override {
    if (!runner_) {
      runner_.emplace(hub_, request_, nullptr, wake_);
      if (!has_script_code()) {
        runner_->result().status = Ending::kResend;
      } else if (has_too_many_keys_) {
        runner_->keys().refuse_as_too_large();
      }
    }
    if (request_.layout_digest != hub_.gateway().layout().digest() ||
        request_.layout_digest != decoded_layout_digest_) {
      // This node and the client's node map key names differently, because one of them has not yet
      // seen a SWAPDB or a KEYSPACE ... TOGETHER change. Have the request sent again.
      runner_->result().status = Ending::kResend;
    }
    runner_->keys().attach(keys, wake_);
    if (!are_keys_open_ && !has_too_many_keys_ && !open_keys() &&
        runner_->result().status == Ending::kDone) {
      return Status::kWaitsForKeys;
    }
    const CommandRunner::Progress progress = runner_->resume();
    if (progress == CommandRunner::Progress::kEnded) {
      if (keys.is_contended()) {
        runner_->result().is_contended = true;
        report_contention();
      }
      return finish(outcome);
    }
    if (progress == CommandRunner::Progress::kLacksRunner) {
      return Status::kRetry;
    }
    runner_->request_verdict();
    return progress == CommandRunner::Progress::kSuspended || runner_->keys().awaits_migration()
               ? Status::kSuspended
               : Status::kWaitsForKeys;
  }

  ProcedurePosition position() const override { return request_.position; }
  bool ignores_expiry() const override { return request_.ignores_expiry; }
  bool is_isolated() const override { return is_isolated_; }

  void give_back(Outcome* outcome) override {
    ProcedureResult result;
    result.status = Ending::kResend;
    *outcome = Outcome();
    encode_procedure_result(result, outcome);
  }

  OutcomeCode busy_error() const override {
    if (!runner_ || !runner_->is_busy()) {
      return OutcomeCode::kOk;
    }
    return runner_->is_function() ? OutcomeCode::kBusyFunction : OutcomeCode::kBusyScript;
  }

 private:
  using Ending = ProcedureResult::Status;

  template <typename Visit>
  void for_each_declared(Visit visit) const {
    const colocation::KeyLayout& layout = hub_.gateway().layout();
    for (const WatchedKey& key : request_.watched) {
      visit(layout.client_key(key.database, key.name));
    }
    for (const ProcedureCommand& command : request_.commands) {
      command.for_each_key(layout, visit);
    }
  }

  bool lacks_memory_for_keys() const {
    const size_t keys_max = hub_.settings().request_memory_bytes_max / KeyAccess::kBytesPerKey;
    if (full_keys_.size() <= keys_max) {
      return false;
    }
    std::vector<uint64_t> hashes(full_keys_.size());
    std::ranges::transform(full_keys_, hashes.begin(), &KeyRef::hash);
    std::ranges::sort(hashes);
    hashes.erase(std::unique(hashes.begin(), hashes.end()), hashes.end());
    return hashes.size() > keys_max;
  }

  bool has_script_code() {
    return std::ranges::all_of(request_.commands, [&](ProcedureCommand& command) {
      return !command.script || find_script_code(hub_.scripts(), &*command.script);
    });
  }

  bool open_keys() {
    KeyAccess& keys = runner_->keys();
    are_keys_open_ = true;
    for_each_declared([&](const KeyRef& key) { are_keys_open_ &= keys.declare(key); });
    if (are_keys_open_ && !std::ranges::all_of(request_.watched, [&](const WatchedKey& key) {
          return keys.is_unchanged(key);
        })) {
      runner_->result().status = Ending::kWatchFailed;
    }
    return are_keys_open_;
  }

  void report_contention() {
    const ProcedureCommand* const lone = request_.lone_command();
    if (request_.is_pipeline || (lone != nullptr && is_per_key(*lone->spec))) {
      return;  // The keys of a pipeline or of a command such as MSET need not be related.
    }
    CommonPrefix prefix = runner_->keys().computed_prefix();
    for_each_declared([&](const KeyRef& key) { prefix.add(key.database, key.key); });
    hub_.counters().advisor.record(prefix, hub_.gateway().layout().id_of(prefix.database()),
                                   hub_.gateway().cluster()->keyspaces, hub_.service().mono_ms());
  }

  Status finish(Outcome* outcome) {
    ProcedureResult& result = runner_->result();
    const bool commits = result.status == Ending::kDone;
    *outcome = Outcome();
    if (commits) {
      runner_->keys().finish();
      outcome->dot = runner_->keys().last_dot();
      outcome->applied = !outcome->dot.is_zero();
    } else {
      result.commands.erase(result.commands.begin(),
                            result.commands.end() - (result.status == Ending::kAborted ? 1 : 0));
    }
    is_isolated_ = !result.uses_whole_store;
    const bool is_final = result.status == Ending::kWatchFailed;
    const ProcedureCommand* const lone = request_.lone_command();
    outcome->is_waiting = commits && lone != nullptr && may_block(*lone->spec, lone->args) &&
                          is_null(result.commands.front().reply.bytes());
    encode_procedure_result(result, outcome);
    runner_.reset();
    if (outcome->is_waiting && !outcome->applied) {
      return Status::kRollback;
    }
    return commits ? Status::kCommit : is_final ? Status::kRollback : Status::kGiveBack;
  }

  SessionHub& hub_;
  std::function<void()> wake_;
  std::vector<std::string_view> args_;
  ProcedureRequest request_;
  std::forward_list<std::string> full_names_;
  std::vector<KeyRef> full_keys_;
  std::optional<CommandRunner> runner_;
  /// A hash of the key-to-partition mapping at decode time, when the leader starts loading keys. If
  /// it differs from the sender's, a key may have been loaded from the wrong partition.
  uint64_t decoded_layout_digest_ = 0;
  bool has_too_many_keys_ = false;  // The request is then refused before it locks any.
  bool are_keys_open_ = false;
  bool is_isolated_ = true;
};

/// Returns whether a call has a key besides the only one that its script has declared.
bool names_other_key(const ProcedureCommand& script, const commands::CommandSpec& spec,
                     std::span<const std::string_view> args) {
  std::string_view declared;
  commands::for_each_key(*script.spec, script.args, [&](size_t i) { declared = script.args[i]; });
  bool is_other = false;
  commands::for_each_key(spec, args, [&](size_t i) { is_other |= args[i] != declared; });
  return is_other;
}

}  // namespace

CommandRunner::CommandRunner(SessionHub& hub, const ProcedureRequest& request, Session* client,
                             std::function<void()> wake)
    : hub_(hub),
      request_(request),
      client_(client),
      wake_(std::move(wake)),
      keys_(hub, request, result_) {
  result_.commands.reserve(request.commands.size());
}

CommandRunner::~CommandRunner() {
  if (session_ != nullptr) {
    hub_.scripts().recycle(std::move(session_));
  }
  release_lua();
}

CommandRunner::Progress CommandRunner::resume() {
  if (is_yielding_ && result_.status == ProcedureResult::Status::kDone) {
    return Progress::kSuspended;
  }
  if (blocked_ms_ != 0) {
    const uint64_t waited_ms = hub_.service().mono_ms() - std::exchange(blocked_ms_, 0);
    began_ms_ += waited_ms >= kLockWaitMsMin ? waited_ms : 0;
  }
  const auto slice_end = std::chrono::steady_clock::now() + kProcedureTimeSlice;
  if (lua_ != nullptr) {
    note_script(reported_name(*command().script));
    lua_->begin_time_slice();
  }
  while (result_.status == ProcedureResult::Status::kDone &&
         result_.commands.size() < request_.commands.size()) {
    if (is_cluster_call_due_) {
      return schedule_cluster_call() ? Progress::kSuspended : Progress::kWaitsForKeys;
    }
    if (is_deleting_) {
      if (!continue_flush() && result_.status == ProcedureResult::Status::kDone) {
        return Progress::kWaitsForKeys;
      }
    } else if (pending_ != nullptr) {
      if (session_->poll()) {
        take_reply();
      } else if (result_.status == ProcedureResult::Status::kDone) {
        if (session_->blocked_operation() == nullptr) {
          return Progress::kSuspended;
        }
        blocked_ms_ = hub_.service().mono_ms();
        return Progress::kWaitsForKeys;
      }
    } else if (lua_ != nullptr) {
      if (!resume_lua()) {
        return yield();
      }
    } else if (!result_.commands.empty() && std::chrono::steady_clock::now() > slice_end) {
      return yield();
    } else if (!start_command()) {
      return Progress::kLacksRunner;
    }
  }
  return Progress::kEnded;
}

void CommandRunner::run_next_iteration(std::function<void()> job) {
  if (alive_ == nullptr) {
    alive_ = std::make_shared<bool>();
  }
  hub_.run_next_iteration([alive = std::weak_ptr(alive_), run = std::move(job)] {
    if (!alive.expired()) {
      run();
    }
  });
}

CommandRunner::Progress CommandRunner::yield() {
  is_yielding_ = true;
  run_next_iteration([this] {
    is_yielding_ = false;
    wake_();
  });
  return Progress::kSuspended;
}

/// Starts the request's next command or script. Returns false if the worker has no free internal
/// session or Lua runner for it.
bool CommandRunner::start_command() {
  WorkerScripts& scripts = hub_.scripts();
  if (session_ == nullptr) {
    session_ = scripts.take_session();
    if (session_ == nullptr) {
      return false;
    }
    session_->begin({scripts.user_with(request_.user_rules), is_atomic() ? 0 : client_->info().id,
                     is_atomic() ? &keys_ : nullptr, wake_, request_.databases});
    session_->session().info().no_touch = request_.no_touch;
  }
  const ProcedureCommand& next = command();
  session_->select(next.database, next.script.has_value());
  if (!next.script) {
    start_call(*next.spec);
    return true;
  }
  lua_ = scripts.engine().take_runner();
  if (lua_ == nullptr) {
    return false;
  }
  scripts.note_running(this);
  verdict_ms_ = hub_.service().mono_ms();
  // A transaction's scripts are timed together, or many short ones could never be killed.
  if (!std::exchange(has_run_script_, true)) {
    began_ms_ = asked_ms_ = verdict_ms_;
  }
  no_room_error_ = next.script->declares_flags() ? nullptr : no_room_error(hub_);
  start_lua();
  return true;
}

void CommandRunner::run_pending(commands::CommandHandler handler) {
  lua_ != nullptr ? session_->run(*pending_, lua_->arguments(), lua_->resp_version(), handler)
                  : session_->run(*pending_, command().args, command().version, handler);
}

void CommandRunner::count_call(commands::CommandId id, std::string_view reply) {
  // An older release numbers its commands differently, and rejects a result with a high number.
  if (!hub_.gateway().supports(membership::kSupportedProtocols.newest)) {
    return;
  }
  const std::string_view prefix =
      reply.starts_with('-') ? reply.substr(1, reply.find_first_of(" \r") - 1) : "";
  for (CallCount& calls : result_.calls) {
    if (calls.command == id && calls.error_prefix == prefix) {
      ++calls.count;
      return;
    }
  }
  result_.calls.push_back({id, 1, std::string(prefix)});
}

/// A flush inside a transaction locks and deletes the keys that a scan has listed. Other clients
/// may have created keys before those locks were held, so it ends only after a scan that finds
/// none. Returns false if it must wait for a key or stop.
bool CommandRunner::continue_flush() {
  if (!keys_.delete_listed(*pending_)) {
    return false;
  }
  is_deleting_ = false;
  is_cluster_call_due_ = true;
  if (++flush_passes_ == kFlushPassesMax) {
    result_.refuse(
        "TRYAGAIN other clients kept creating keys during the transaction's flush, nothing was "
        "applied; send the flush outside MULTI");
  }
  return true;
}

void CommandRunner::take_reply() {
  if (is_flush(*pending_)) {
    if (const auto error = error_of(session_->reply());
        error && *error != commands::error_text::kSyntax) {
      return result_.refuse(*error);  // The scan has failed.
    }
    if (is_deleting_ = keys_.has_listed(); is_deleting_) {
      return;
    }
    flush_passes_ = 0;
  }
  const commands::CommandSpec& spec = *std::exchange(pending_, nullptr);
  if (lua_ != nullptr || request_.is_transaction) {
    count_inner_command(session_->session(), spec,
                        lua_ != nullptr ? lua_->arguments() : command().args,
                        session_->reply_bytes());
  }
  if (lua_ == nullptr) {
    return end_command(session_->reply());
  }
  count_call(spec.id, session_->reply());
  lua_->answer(session_->reply());
}

/// Counts a reply of a transaction. If it does not fit, stops an atomic run and returns false.
bool CommandRunner::keep_reply(size_t bytes) {
  RequestMemory after = keys_.memory();
  after.add_value(bytes);
  const bool is_over_limit = after.exceeds(hub_.settings().request_memory_bytes_max);
  // A refused pipeline runs command by command, within the client's reply window.
  constexpr size_t kPipelineReplyBytesMax = size_t{4} << 20;
  if (!is_over_limit && reply_bytes_ + bytes <=
                            (request_.is_pipeline ? kPipelineReplyBytesMax : kProcedureBytesMax)) {
    keys_.memory() = after;
    reply_bytes_ += bytes;
    return true;
  }
  if (is_atomic()) {
    result_.refuse(
        is_over_limit
            ? kRequestTooLargeError
            : "ERR too large to run atomically: the replies exceed 959 MB, nothing was applied");
  }
  return false;
}

void CommandRunner::end_command(std::string_view reply) {
  auto bulks = session_ != nullptr ? session_->take_bulks() : std::vector<DetachedBulk>();
  size_t bytes = reply.size();
  for (const DetachedBulk& bulk : bulks) {
    bytes += bulk.value.size();
  }
  if (request_.is_transaction && !keep_reply(bytes)) {
    reply =
        "-ERR the command was executed, but the transaction's replies are too large; see "
        "request-memory-limit\r\n";
    bulks.clear();
  }
  release_lua();
  result_.commands.push_back({Value::copied(reply), std::exchange(trace_, {}), std::move(bulks)});
}

/// Fails the current script with `error`, which aborts the whole request.
void CommandRunner::abort(std::string_view error) {
  end_command(encode_error(error).bytes());
  result_.status = ProcedureResult::Status::kAborted;
}

// --- Lua ---

/// Starts the current script or function. If the Lua runner has not loaded the function's library
/// yet, this starts loading it instead, and end_lua() calls this method again afterwards.
void CommandRunner::start_lua() {
  const ScriptRequest& script = *command().script;
  note_script(reported_name(script));
  const scripting::Invocation invocation = {
      .keys = command().args.subspan(kFirstScriptKey, script.key_count),
      .args = command().args.subspan(kFirstScriptKey + script.key_count),
      .seed = static_cast<int32_t>(request_.seed + result_.commands.size()),
      .version = command().version};
  lua_->begin_time_slice();
  if (script.script != nullptr) {
    lua_->start(*script.script, invocation);
  } else if (lua_->has_loaded(*script.library)) {
    lua_->start(*script.library, script.function, invocation);
  } else {
    lua_->start_load(script.library);
  }
}

/// Runs the script until it next pauses, and handles the reason for the pause. Returns false if its
/// time slice is over.
bool CommandRunner::resume_lua() {
  switch (lua_->is_time_slice_over() ? scripting::ScriptRunner::Pause::kTimeSliceOver
                                     : lua_->resume()) {
    case scripting::ScriptRunner::Pause::kCommand:
      if (const commands::CommandSpec* const spec = check_call()) {
        trace(*spec, /*is_denied=*/false);
        start_call(*spec);
      }
      break;
    case scripting::ScriptRunner::Pause::kAccess:
      check_access();
      break;
    case scripting::ScriptRunner::Pause::kEnd:
      end_lua();
      break;
    case scripting::ScriptRunner::Pause::kTimeSliceOver:
      return false;
  }
  return true;
}

void CommandRunner::end_lua() {
  if (lua_->is_loading()) {
    const Result<> loaded = lua_->status();
    return loaded ? start_lua() : abort("ERR " + loaded.error());
  }
  const resp::ReplyBuffer reply = lua_->take_result();
  if (lua_->is_aborted()) {
    result_.status = ProcedureResult::Status::kAborted;
  }
  end_command(reply.view());
}

void CommandRunner::release_lua() {
  if (lua_ != nullptr) {
    hub_.scripts().note_ended(this);
    hub_.scripts().engine().recycle(std::exchange(lua_, nullptr));
  }
}

/// Validates the script's pending redis.call() and returns the command to run. If the call is
/// invalid or not permitted, passes an error to the script and returns null.
const commands::CommandSpec* CommandRunner::check_call() {
  const std::span<const std::string_view> args = lua_->arguments();
  const commands::CommandSpec* const spec = request_.renames.find_requested(args);
  const access::User& user = session_->session().user();
  if (spec == nullptr || (spec->run == nullptr && args.size() > 1)) {
    lua_->refuse("Unknown Redis command called from script");
  } else if (!spec->accepts_arg_count(args.size())) {
    lua_->refuse("Wrong number of args calling Redis command from script");
  } else if (spec->has(commands::CommandFlag::kNoscript)) {
    lua_->refuse("This Redis command is not allowed from script");
  } else if (const access::Denial denial =
                 user.may_do_everything() ? access::Denial::kNone : user.check(*spec, args).denial;
             denial != access::Denial::kNone) {
    trace(*spec, /*is_denied=*/true);
    lua_->refuse(
        "ACL failure in script: " +
        denial_text(denial, *spec, request_.user_name.empty() ? user.name() : request_.user_name));
  } else if (command().script->reads_only &&
             (spec->has(commands::CommandFlag::kWrite) || publishes(*spec))) {
    lua_->refuse("Write commands are not allowed from read-only scripts.");
  } else if (no_room_error_ != nullptr && spec->has(commands::CommandFlag::kDenyoom)) {
    lua_->answer(encode_error(no_room_error_).bytes());
  } else if (exhausts_reserve(hub_, *spec, args)) {
    // Redis lets a script that has written exceed `maxmemory`, but a disk cannot be exceeded.
    lua_->abort("the script adds data, but the disks are full; delete keys or add disk space");
  } else {
    no_room_error_ = spec->has(commands::CommandFlag::kWrite) ? nullptr : no_room_error_;
    return spec;
  }
  return nullptr;
}

void CommandRunner::check_access() {
  const commands::CommandSpec* const spec = request_.renames.find_requested(lua_->arguments());
  if (spec == nullptr || !spec->accepts_arg_count(lua_->arguments().size())) {
    return lua_->refuse("Invalid command passed to redis.acl_check_cmd()");
  }
  lua_->answer_access(session_->session().user().check(*spec, lua_->arguments()).denial ==
                      access::Denial::kNone);
}

void CommandRunner::start_call(const commands::CommandSpec& spec) {
  pending_ = &spec;
  result_.uses_whole_store |= reads_whole_store(spec) || changes_whole_store(spec);
  commands::CommandHandler handler = spec.run;
  const std::span<const std::string_view> args =
      lua_ != nullptr ? lua_->arguments() : command().args;
  if (!is_atomic()) {
    if (is_on_keys(spec) && spec.has(commands::CommandFlag::kWrite) && !is_per_key(spec)) {
      handler = run_as_procedure;
    }
  } else if (request_.only_merges && is_on_keys(spec) && spec.has(commands::CommandFlag::kWrite) &&
             !is_mergeable_write(spec, args) && !is_counter_write(spec, args)) {
    if (names_other_key(command(), spec, args)) {
      result_.status = ProcedureResult::Status::kUsesOtherKey;
      return;
    }
    return result_.refuse(
        "ERR '" + std::string(spec.name) +
        "' is not a mergeable write, so a script or transaction on one key with COUNTERS merge "
        "cannot use it, nothing was applied; send it separately, or use a key in another keyspace");
  } else if (publishes(spec)) {
    handler = ignores_receivers(*command().script, *lua_) ? skip_counting : CountReceivers::run;
  } else if (!is_on_keys(spec) && spec.needs_cluster) {
    return start_cluster_call(spec);
  }
  run_pending(handler);
}

/// Handles a cluster-wide command without keys inside a script or transaction. KEYS and similar
/// commands read only committed data, so they could miss the writes of the connection's unanswered
/// commands. If there are any, the client's node is told to send the request again later.
void CommandRunner::start_cluster_call(const commands::CommandSpec& spec) {
  if (changes_whole_store(spec) && lua_ != nullptr) {
    result_.refuse("ERR a script cannot run '" + std::string(spec.name) +
                   "' atomically, nothing was applied; send that command separately");
  } else if (has_effect(spec) && spec.waits_for_all && !is_flush(spec)) {
    result_.refuse("ERR a script cannot change the cluster configuration, nothing was applied");
  } else if (!request_.is_first || (reads_whole_store(spec) && !keys_.start_overlay())) {
    result_.status = ProcedureResult::Status::kResend;
  } else {
    is_cluster_call_due_ = true;
  }
}

/// Schedules a cluster-wide command such as KEYS for the next event loop iteration. Running it now
/// could re-enter the replication layer, which is in the middle of calling this runner. Returns
/// false, without scheduling it, if the keys written so far cannot be read yet.
bool CommandRunner::schedule_cluster_call() {
  if (!keys_.refresh_overlay()) {
    return false;
  }
  is_cluster_call_due_ = false;
  run_next_iteration([this] {
    run_pending(pending_->run);
    wake_();
  });
  return true;
}

void CommandRunner::trace(const commands::CommandSpec& spec, bool is_denied) {
  const std::span<const std::string_view> args = lua_->arguments();
  const uint8_t database = session_->session().database();
  const bool is_message = publishes(spec) && !is_denied;
  if (!is_message && !is_denied && !request_.traces) {
    return;
  }
  size_t& bytes = is_message ? published_bytes_ : trace_bytes_;
  bytes += Transaction::bytes_of(args);
  if (bytes <= kTraceBytesMax) {
    trace_.push_back({&spec, database, is_denied, {args.begin(), args.end()}});
    trace_.back().args[0] = commands::original_name(spec, args[0]);
  } else if (is_message) {
    lua_->abort("the script publishes too much data (over 16 MB)");
  } else {
    result_.is_trace_complete = false;
  }
}

// --- monitoring and stopping long-running scripts ---

uint64_t CommandRunner::running_ms() const {
  return lua_ != nullptr ? (blocked_ms_ != 0 ? blocked_ms_ : hub_.service().mono_ms()) - began_ms_
                         : 0;
}

bool CommandRunner::is_busy() const {
  return lua_ != nullptr && running_ms() >= hub_.settings().busy_script_ms;
}

std::string CommandRunner::describe() const {
  resp::ReplyWriter reply;
  reply.bulk("name");
  reply.bulk(command().script->function);
  reply.bulk("command");
  reply.array(command().args.size());
  for (const std::string_view argument : command().args) {
    reply.bulk(argument);
  }
  return std::string(reply.view());
}

void CommandRunner::kill() {
  lua_->abort("Script killed by user with SCRIPT KILL...");
}

void CommandRunner::take_verdict(std::string_view abort_reason) {
  verdict_ms_ = hub_.service().mono_ms();
  if (lua_ != nullptr && !abort_reason.empty()) {
    lua_->abort(abort_reason);
  }
}

void CommandRunner::request_verdict() {
  const uint64_t now_ms = hub_.service().mono_ms();
  if (lua_ == nullptr || now_ms < asked_ms_ + kVerdictIntervalMs) {
    return;
  }
  if (asked_ms_ > verdict_ms_ + kVerdictTimeoutMs) {
    return lua_->abort(kScriptClientGone);
  }
  asked_ms_ = now_ms;
  hub_.service().announce({.kind = notifications::PollQuery::Kind::kScriptRuns,
                           .request_id = request_.position.id,
                           .running_ms = running_ms()});
}

std::unique_ptr<Procedure> make_leader_procedure(SessionHub& hub, const Operation& operation,
                                                 std::function<void()> wake) {
  auto procedure = std::make_unique<LeaderProcedure>(hub, std::move(wake));
  return procedure->decode(operation) ? std::move(procedure) : nullptr;
}

}  // namespace kindred::session
