#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "replication/types/execution/fingerprint.h"
#include "server/commands/common/async.h"
#include "server/commands/common/replies.h"
#include "server/session/call.h"
#include "server/session/diagnostics/observers.h"
#include "server/session/diagnostics/ring_view.h"
#include "server/session/procedures/procedure_call.h"
#include "server/session/procedures/routing.h"
#include "server/session/procedures/watch_audit.h"

namespace kindred::commands {
namespace {

// --- MULTI and DISCARD ---

void run_multi(Call& call) {
  session::Transaction& transaction = call.session().transaction();
  if (transaction.queueing()) {
    return call.error(error_text::kNestedMulti);
  }
  transaction.begin();
  call.reply().ok();
}

void run_discard(Call& call) {
  session::Transaction& transaction = call.session().transaction();
  if (!transaction.queueing()) {
    return call.error(error_text::kDiscardWithoutMulti);
  }
  transaction.clear();
  call.session().watches().clear();
  call.reply().ok();
}

// --- WATCH, which records a fingerprint of each key for EXEC to compare ---

Async<> watch_keys(Call& call) {
  const session::StoreGateway& gateway = call.hub().gateway();
  std::vector<Operation> reads;
  std::vector<session::WatchedKey> watched;
  for (size_t i = 1; i < call.arg_count(); ++i) {
    const KeyRef key = call.key(i);
    watched.push_back({.database = key.database,
                       .name = std::string(key.key),
                       .pin = call.hub().counters().watched_names.add(key.key)});
    reads.push_back(call.operation(OpKind::kRead, i));
    reads.back().flags = session::WatchAudit::kReadFlags;
  }
  const std::vector<Outcome> outcomes = co_await execute_all(call, reads);
  if (any_failed(call, outcomes)) {
    co_return;
  }
  for (size_t i = 0; i < outcomes.size(); ++i) {
    session::WatchedKey& key = watched[i];
    key.version_fingerprint =
        types::version_fingerprint(outcomes[i], time_of(outcomes[i], call.now_ms()));
    key.place = session::current_place(gateway, key);
    call.session().watches().add(std::move(key));
  }
  call.reply().ok();
}

void run_watch(Call& call) {
  if (call.session().transaction().queueing()) {
    return call.error("ERR WATCH inside MULTI is not allowed");
  }
  if (call.arg_count() - 1 > session::kPartsMax) {
    return call.error("ERR WATCH takes at most " + std::to_string(session::kPartsMax) + " keys");
  }
  run_async<watch_keys>(call);
}

void run_unwatch(Call& call) {
  call.session().watches().clear();
  call.reply().ok();
}

// --- EXEC ---

// The queued commands that access keys are sent to a partition leader, which runs them atomically.
// The session then sends their replies to the client and runs the remaining commands, such as PING,
// itself.

/// Writes the array header of EXEC's reply and makes the session step through the MULTI queue. The
/// replies of the queued commands become the array's elements.
void start_transaction(Call& call) {
  session::Transaction& transaction = call.session().transaction();
  call.reply().array(transaction.size());
  transaction.run(call.slot().suppressed);
  call.hub().sessions().note_stall_ended(call.session());
}

/// Runs a MULTI queue at a partition leader. The queue is moved out of the session, so that a
/// pipelining client can begin its next transaction meanwhile. With `returns_queue`, the queue is
/// returned to the session together with the leader's replies. That is needed if this node still
/// has to run some of the commands, or to report them to MONITOR or CLIENT TRACKING.
class ExecCall final : public session::ProcedureCall {
 public:
  /// `positions[i]` is the index in the MULTI queue of the i-th command that is sent to the leader.
  ExecCall(session::Session& session, std::shared_ptr<Input> own,
           const session::Footprint& footprint, std::vector<size_t> positions, bool returns_queue)
      : session::ProcedureCall(session, std::move(own), footprint, returns_queue),
        positions_(std::move(positions)),
        returns_queue_(returns_queue) {}

 private:
  void return_queue(Call& call) {
    call.session().transaction() = std::move(input().queue);
    start_transaction(call);
  }

  void finish(Call& call, std::vector<session::CommandResult> results) override {
    session::Transaction& queue = input().queue;
    for (size_t i = 0; i < results.size(); ++i) {
      queue.result_of(positions_[i]) = std::move(results[i]);
    }
    if (returns_queue_) {
      return return_queue(call);
    }
    results.resize(queue.size());
    for (size_t i = 0; i < queue.size(); ++i) {
      results[i] = std::move(queue.result_of(i));
      if (session::publishes(queue.spec_of(i))) {
        results[i].trace.push_back(
            {&queue.spec_of(i), 0, false, {queue.args_of(i).begin(), queue.args_of(i).end()}});
      }
      session::count_nested_call(call.hub().stats(), queue.spec_of(i), results[i].reply.bytes());
      call.hub().stats().of(queue.spec_of(i).id).latency.note(0);
    }
    replay(call, std::move(results), /*as_array=*/true);
  }

  void fall_back(Call& call) override {
    if (call.session().replies().in_flight() == 1) {
      return_queue(call);
    } else {
      run_locally(call, /*is_atomic=*/false);
    }
  }

  std::vector<size_t> positions_;
  bool returns_queue_;
};

/// Commands such as AUTH split a MULTI queue into segments, each of which runs atomically. This
/// task runs a segment other than the first, and stores its replies in the queue. Part of EXEC's
/// reply has already been written by then, so if the segment fails, each of its commands gets the
/// error as its reply.
class SegmentCall final : public session::ProcedureCall {
 public:
  SegmentCall(session::Session& session, std::shared_ptr<Input> own,
              const session::Footprint& footprint, std::vector<size_t> positions)
      : session::ProcedureCall(session, std::move(own), footprint, /*is_exclusive=*/true),
        positions_(std::move(positions)) {
    set_replies(session, session::encode_error(error_text::kUnreadableAnswer));
  }

 private:
  void set_replies(session::Session& session, const Value& reply) {
    for (const size_t position : positions_) {
      session.transaction().result_of(position).reply = reply;
    }
  }

  void finish(Call& call, std::vector<session::CommandResult> results) override {
    for (size_t i = 0; i < results.size(); ++i) {
      call.session().transaction().result_of(positions_[i]) = std::move(results[i]);
    }
    call.no_reply();
  }

  void fail(Call& call, std::string_view error) override {
    set_replies(call.session(), session::encode_error(error));
    call.no_reply();
  }

  void fall_back(Call& call) override {
    set_replies(call.session(), {});
    call.no_reply();
  }

  std::vector<size_t> positions_;
};

/// Raises the transaction's quorums and timeout in `overall` to those that `operation` asks for, as
/// in DPUT ... W 3. A command cannot lower them below the configured values.
void raise_quorum(session::SessionHub& hub, const Operation& operation, QuorumSpec* overall) {
  const auto given = [](uint8_t replicas) {
    return replicas == QuorumSpec::kAsConfigured ? uint8_t{0} : replicas;
  };
  const auto raise = [&](uint8_t* part, uint8_t requested, uint8_t core::QuorumDefaults::*setting) {
    if (requested > given(*part) &&
        requested > hub.gateway().smallest_quorums(operation.key).*setting) {
      *part = requested;
    }
  };
  const QuorumSpec& own = operation.quorum;
  const session::SessionSettings& settings = hub.settings();
  raise(&overall->r, std::max(given(own.r), own.pr), &core::QuorumDefaults::read);
  raise(&overall->w, std::max({given(own.w), given(own.dw), own.pw}), &core::QuorumDefaults::write);
  raise(&overall->dw, given(own.dw), &core::QuorumDefaults::durable);
  if (own.timeout_ms > std::max(overall->timeout_ms, settings.request_timeout_ms)) {
    overall->timeout_ms = own.timeout_ms;
  }
}

/// Finds out which quorum a queued DGET, DPUT or similar command asks for, and raises the
/// transaction's quorum to match. It does so by calling the handler without executing the resulting
/// operation. Returns false if the leader cannot run the command, as with DEXPLAIN, which queries
/// individual replicas. This node then runs it after the commit.
bool inspect_versions_command(session::Session& client, const session::ProcedureCommand& command,
                              session::ProcedureCall::Input* input) {
  session::SessionHub& hub = client.hub();
  std::unique_ptr<session::ScriptSession> session = hub.scripts().take_session();
  if (session == nullptr) {
    return true;
  }
  session::ProcedureResult unused;
  session::KeyAccess no_keys(hub, input->request, unused);
  session->begin({.user = client.auth().user(), .keys = &no_keys});
  // Pretend that Lua called the command, so that its handler does not hand work to a background
  // thread and the operation is available as soon as run() returns.
  session->select(command.database, /*is_lua_call=*/true);
  session->run(*command.spec, command.args, command.version, command.spec->run);
  const Operation* const operation = session->blocked_operation();
  const bool is_for_leader =
      operation != nullptr && (operation->kind == OpKind::kRead || is_write(operation->kind));
  if (is_for_leader) {
    raise_quorum(hub, *operation, &input->quorum);
  }
  hub.scripts().recycle(std::move(session));
  return is_for_leader;
}

/// Moves the planned commands into the request for the partition leader, and returns the index of
/// each in the MULTI queue.
std::vector<size_t> build_exec_request(session::Session& session, session::QueuePlan& plan,
                                       session::ProcedureCall::Input* input) {
  session::WorkerScripts& scripts = session.hub().scripts();
  session::Transaction& queue = session.transaction();
  input->is_whole_store_counted = plan.uses_whole_store;
  input->runs_key_by_key = plan.runs_key_by_key;
  input->request.is_transaction = true;
  input->request.needs_overlay = plan.needs_overlay;
  input->request.traces = plan.changes_tracking;
  input->request.watched = session.watches().take();
  input->request.commands.reserve(plan.commands.size());
  std::vector<size_t> positions;
  positions.reserve(plan.commands.size());
  size_t loaded = queue.position();
  for (auto& [position, command] : plan.commands) {
    if (session::is_script_call(*command.spec)) {
      // This command may be an EVALSHA of a script that an earlier SCRIPT LOAD in the same
      // transaction provides. SCRIPT LOAD itself runs only after the commit, so cache its script
      // now. Any error is reported when it runs.
      for (; loaded < position; ++loaded) {
        if (queue.spec_of(loaded).id == CommandId::kScriptLoad && !queue.is_refused(loaded)) {
          static_cast<void>(session::cache_script(scripts, queue.args_of(loaded)[2]));
        }
      }
      auto script = session::parse_script_request(scripts, *command.spec, command.args);
      if (!script) {
        queue.result_of(position).reply = session::encode_error(script.error());
        continue;
      }
      command.script = std::move(*script);
    } else if (session::is_on_versions(*command.spec) &&
               !inspect_versions_command(session, command, input)) {
      continue;
    }
    positions.push_back(position);
    input->request.commands.push_back(std::move(command));
  }
  return positions;
}

void run_later_segment(Call& call) {
  session::Session& session = call.session();
  session::QueuePlan plan = session::plan_segment(session, session.transaction().position());
  session.transaction().set_next_segment(plan.end, run_later_segment);
  call.hub().stats().exec_not_isolated += plan.runs_key_by_key ? 1 : 0;
  if (plan.commands.empty() || plan.runs_key_by_key) {
    return call.no_reply();
  }
  auto input = std::make_shared<session::ProcedureCall::Input>();
  std::vector<size_t> positions = build_exec_request(session, plan, input.get());
  input->request.is_pipeline = session.transaction().is_pipeline();
  for (session::ProcedureCommand& command : input->request.commands) {
    input->queue.queue(*command.spec, command.args);
    command.args = input->queue.args_of(input->queue.size() - 1);
  }
  call.start(std::make_unique<SegmentCall>(session, std::move(input), plan.footprint,
                                           std::move(positions)));
}

void exec_at_leader(Call& call, session::QueuePlan& plan) {
  session::Session& session = call.session();
  auto input = std::make_shared<session::ProcedureCall::Input>();
  std::vector<size_t> positions = build_exec_request(session, plan, input.get());
  const session::Transaction& queue = input->queue = std::exchange(session.transaction(), {});
  const bool returns_queue = session.replies().in_flight() == 1 &&
                             (!queue.is_self_contained() || session::is_observed(session) ||
                              queue.queued_bytes() >= kLargeValueBytes);
  call.start(std::make_unique<ExecCall>(session, std::move(input), plan.footprint,
                                        std::move(positions), returns_queue));
}

bool is_site_up(Call& call) {
  const session::RingView ring = session::ring_view(call);
  const membership::Member* self = ring.cluster->find_member(ring.self);
  return self != nullptr && std::ranges::all_of(ring.cluster->members, [&](const auto& member) {
           return member.datacenter != self->datacenter || ring.is_up(member.id);
         });
}

void refuse_transaction(Call& call, std::string_view error) {
  call.session().watches().clear();
  call.session().transaction().clear();
  call.error(error);
}

/// Handles EXEC. The session has already checked the queued commands against the user's ACL
/// rules.
void run_exec(Call& call) {
  session::Session& session = call.session();
  session::Transaction& transaction = session.transaction();
  if (transaction.is_pipeline()) {
    return run_later_segment(call);
  }
  if (!transaction.queueing()) {
    return call.error(error_text::kExecWithoutMulti);
  }
  if (transaction.broken()) {
    return refuse_transaction(call, error_text::kExecAbort);
  }
  session::QueuePlan plan = session::plan_segment(session, 0);
  for (size_t start = plan.end; start < transaction.size() && plan.obstacle == nullptr;) {
    const session::QueuePlan later = session::plan_segment(session, start);
    plan.obstacle = later.obstacle;
    plan.uses_whole_store |= later.uses_whole_store;
    start = later.end;
  }
  if (plan.obstacle != nullptr && plan.obstacle->id == CommandId::kSwapdb) {
    return refuse_transaction(
        call,
        "EXECABORT Transaction discarded: SWAPDB cannot run atomically with "
        "other commands on the data; send it separately, nothing was applied");
  }
  if (plan.obstacle != nullptr) {
    return refuse_transaction(call,
                              "EXECABORT Transaction discarded: it cannot run atomically because "
                              "later commands depend on '" +
                                  std::string(plan.obstacle->name) +
                                  "'; send that command before MULTI, nothing was applied");
  }
  call.hub().stats().whole_store_not_isolated += plan.uses_whole_store ? 1 : 0;
  transaction.set_next_segment(plan.end, run_later_segment);
  // A lone script or single-key command is already atomic, so it can run as an ordinary command,
  // with the quorum that it would have outside MULTI.
  const bool is_trivial =
      plan.commands.size() == 1 &&
      (plan.footprint.keys <= 1 || session::is_script_call(*plan.commands.front().second.spec)) &&
      !plan.has_other_effects && session.replies().in_flight() == 1 &&
      !session.info().ignores_expiry;
  // With a node missing, ProcedureCall first checks that the site can serve all keys.
  const bool starts_key_by_key = plan.runs_key_by_key && is_site_up(call);
  call.hub().stats().exec_not_isolated += starts_key_by_key ? 1 : 0;
  if (session.watches().empty() && (plan.commands.empty() || is_trivial || starts_key_by_key)) {
    start_transaction(call);
  } else {
    exec_at_leader(call, plan);
  }
}

constexpr CommandSpec kTransactionsCommands[] = {
    {.name = "discard",
     .id = CommandId::kDiscard,
     .run = run_discard,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .since = "2.0.0",
     .complexity = "O(N) in the number of queued commands",
     .summary = "Discards the queued commands and ends the transaction."},
    {.name = "multi",
     .id = CommandId::kMulti,
     .run = run_multi,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .since = "1.2.0",
     .complexity = "O(1)",
     .summary = "Starts a transaction. Later commands are queued until EXEC."},
    {.name = "unwatch",
     .run = run_unwatch,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .since = "2.2.0",
     .complexity = "O(1)",
     .summary = "Stops watching all keys."},
    {.name = "watch",
     .id = CommandId::kWatch,
     .run = run_watch,
     .waits_for_all = true,
     .arity = -2,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kFast, CommandFlag::kAllowBusy},
     .keys = key_range(1, -1, {KeyFlag::kRo}),
     .since = "2.2.0",
     .complexity = "O(N) in the number of keys",
     .summary = "Makes the next EXEC abort if any of the keys is modified first.",
     .syntax = "key [key ...]"},
    {.name = "exec",
     .id = CommandId::kExec,
     .run = run_exec,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kSkipSlowlog},
     .since = "1.2.0",
     .complexity = "Depends on the queued commands",
     .summary = "Runs the commands queued since MULTI as a transaction."},
};

}  // namespace

std::span<const CommandSpec> transactions_commands() {
  return kTransactionsCommands;
}

}  // namespace kindred::commands
