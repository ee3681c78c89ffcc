// EXEC. A queue whose keys lie in one partition runs atomically at the partition's leader. Any
// other queue is sent like a pipeline (session_transaction.cc), or refused after WATCH.

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/number.h"
#include "replication/ports/large_ports.h"
#include "replication/types/fingerprint.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/commands/stages.h"
#include "server/session/procedure_call.h"

namespace kindred {

namespace {

constexpr std::string_view kSeveralPartitions =
    "EXECABORT Transaction discarded: after WATCH all its keys, and the watched ones, must be of "
    "one partition; give them a hash tag, or keep them together by KEYSPACE SET pattern TOGETHER 0";
constexpr std::string_view kSeveralLayers =
    "EXECABORT Transaction discarded: after WATCH all its keys, and the watched ones, must be of "
    "one partition; keys of a keyspace with an n of its own share none with others";
constexpr std::string_view kNotAsOne =
    "EXECABORT Transaction discarded: after WATCH it must run as one, but it names keys of another "
    "partition as it runs, is too large, or has HELLO with options, or a script behind AUTH, "
    "CLIENT "
    "TRACKING, CLIENT CACHING or SCRIPT FLUSH";

/// Writes the head of the reply; the session then runs the queue, whose replies follow.
void start_transaction(Call& call) {
  Transaction& transaction = call.session().transaction();
  call.reply().array(transaction.size());
  transaction.run(call.slot().suppressed);
  call.hub().note_stall_ended(call.session());
}

/// Like a pipeline. Its client can't tell, so an operator can.
void start_without_isolation(Call& call) {
  size_t on_keys = 0;
  call.session().transaction().for_each(
      [&on_keys](const CommandSpec& spec, std::span<const std::string_view>) {
        on_keys += is_on_keys(spec) ? 1 : 0;
      });
  call.hub().stats().exec_not_isolated += on_keys > 1 ? 1 : 0;
  start_transaction(call);
}

/// EXEC of a queue that touches no key: it runs if no watched key has moved.
class CheckThenRun final : public Stages {
 private:
  void begin(Call& call) override {
    watched_ = call.session().watches().take();
    std::vector<Operation> reads;
    for (const WatchedKey& key : watched_) {
      Operation& read = reads.emplace_back();
      read.kind = OpKind::kRead;
      read.key = call.hub().layout().client_key(key.database, key.name);
      read.flags = op_flag::kWantState | op_flag::kWithoutValues | op_flag::kWantFingerprint;
    }
    ask_all(call, reads, [this](Call& answered, std::vector<Outcome>& outcomes) {
      bool ends = any_failed(answered, outcomes, false);
      for (size_t i = 0; i < watched_.size() && !ends; ++i) {
        ends = witness(outcomes[i], answered.now_ms()) != watched_[i].witness;
        if (ends) {
          answered.reply().null_array();
        }
      }
      ends ? answered.session().transaction().clear() : start_transaction(answered);
    });
  }

  std::vector<WatchedKey> watched_;
};

/// Takes the queue from the session, so that the connection can begin its next transaction. If
/// commands remain to be run or shown at this node, the queue is handed back with the leader's
/// replies.
class ExecCall final : public ProcedureCall {
 public:
  /// `positions` has the queue position of each command of the request.
  ExecCall(Session& session, std::shared_ptr<Input> own, const Footprint& footprint,
           std::vector<size_t> positions, bool hands_back)
      : ProcedureCall(session, std::move(own), footprint, hands_back),
        positions_(std::move(positions)),
        hands_back_(hands_back) {}

 private:
  void finish(Call& call, std::vector<CommandResult> results) override {
    Transaction& queue = input().queue;
    for (size_t i = 0; i < results.size(); ++i) {
      queue.result_of(positions_[i]) = std::move(results[i]);
    }
    if (hands_back_) {
      call.session().transaction() = std::move(queue);
      return start_transaction(call);
    }
    results.resize(queue.size());
    for (size_t i = 0; i < queue.size(); ++i) {
      results[i] = std::move(queue.result_of(i));
      if (publishes(queue.spec_of(i))) {
        results[i].trace.push_back(
            {&queue.spec_of(i), 0, false, {queue.args_of(i).begin(), queue.args_of(i).end()}});
      }
      count_nested_call(call.hub().stats(), queue.spec_of(i), results[i].reply.bytes());
      call.hub().stats().of(queue.spec_of(i).id).latency.note(0);
    }
    replay(call, std::move(results), /*as_array=*/true);
  }

  void fall_back(Call& call) override {
    if (!input().request.watched.empty()) {
      call.error(kNotAsOne);
    } else if (call.session().in_flight() == 1) {
      call.session().transaction() = std::move(input().queue);
      start_without_isolation(call);
    } else {
      call.hub().stats().exec_not_isolated += positions_.size() > 1 ? 1 : 0;
      run_locally(call, /*is_atomic=*/false);
    }
  }

  std::vector<size_t> positions_;
  bool hands_back_;
};

/// The commands of a queue that are on keys, and what its other commands mean for them.
struct QueuePlan {
  Footprint footprint;
  std::vector<std::pair<size_t, ProcedureCommand>> on_keys;  // with their queue positions
  bool changes_all = false;                                  // FLUSHDB, for example
  bool reads_all = false;    // a command such as KEYS precedes a write
  bool is_separable = true;  // the commands on keys can run before the others
};

bool matters_to_scripts(CommandId id) {
  return id == CommandId::kAuth || id == CommandId::kClientTracking ||
         id == CommandId::kClientCaching || id == CommandId::kScriptFlush;
}

QueuePlan plan_queue(Session& session) {
  const KeyLayout& layout = session.hub().layout();
  const Transaction& queue = session.transaction();
  QueuePlan plan;
  plan.on_keys.reserve(queue.size());
  for (const WatchedKey& key : session.watches().all()) {
    plan.footprint.add(layout, key.database, key.name);
  }
  uint8_t database = session.database();
  RespVersion version = session.resp_version();
  bool takes_scripts = true;
  bool has_read_all = false;
  for (size_t i = 0; i < queue.size(); ++i) {
    const CommandSpec& spec = queue.spec_of(i);
    const std::span<const std::string_view> args = queue.args_of(i);
    if (queue.is_refused(i)) {
      continue;
    }
    if (is_on_keys(spec)) {
      plan.footprint.add(layout, database, spec, args);
      plan.on_keys.emplace_back(i, ProcedureCommand{&spec, args, database, version});
      plan.reads_all |= has_read_all && has_effect(spec);
      plan.is_separable &= takes_scripts || !is_script_call(spec);
      continue;
    }
    const int64_t number = args.size() > 1 ? parse_int64(args[1]).value_or(-1) : -1;
    if (spec.id == CommandId::kSelect && number >= 0 && number < kDatabases) {
      database = static_cast<uint8_t>(number);
    } else if (spec.id == CommandId::kHello && (number == 2 || number == 3)) {
      version = static_cast<RespVersion>(number);
      plan.is_separable &= args.size() == 2;  // its options may fail
    }
    takes_scripts &= !matters_to_scripts(spec.id);
    plan.changes_all |= spec.has(CommandFlag::kWrite);
    has_read_all |= spec.has(CommandFlag::kReadonly);
  }
  return plan;
}

/// A transaction uses the largest quorum that one of its commands asks for (DPUT ... W 3), and
/// never less than is configured.
void raise_quorum(SessionHub& hub, const Operation& operation, QuorumSpec* overall) {
  const auto given = [](uint8_t replicas) {
    return replicas == QuorumSpec::kAsConfigured ? uint8_t{0} : replicas;
  };
  const auto raise = [&](uint8_t* part, uint8_t asked, uint8_t of_keyspace, uint8_t of_node) {
    *part =
        asked > std::max(given(*part), of_keyspace != 0 ? of_keyspace : of_node) ? asked : *part;
  };
  const QuorumSpec& own = operation.quorum;
  const SessionSettings& settings = hub.settings();
  const Keyspace* const keyspace = hub.keyspace_of(operation.key);
  raise(&overall->r, std::max(given(own.r), own.pr), keyspace != nullptr ? keyspace->read : 0,
        settings.read_quorum);
  raise(&overall->w, std::max({given(own.w), given(own.dw), own.pw}),
        keyspace != nullptr ? keyspace->write : 0, settings.write_quorum);
  raise(&overall->dw, given(own.dw), 0, settings.durable_quorum);
  if (own.timeout_ms > std::max(overall->timeout_ms, settings.request_timeout_ms)) {
    overall->timeout_ms = own.timeout_ms;
  }
}

/// Runs a command on versions up to its first operation, to learn its quorum. Returns false if the
/// command inspects single replicas, which it then does after the commit.
bool inspect_versions_command(Session& client, const ProcedureCommand& command,
                              ProcedureCall::Input* input) {
  SessionHub& hub = client.hub();
  std::unique_ptr<ScriptSession> session = hub.scripts().take_session();
  if (session == nullptr) {
    return true;
  }
  ProcedureResult unused;
  KeyAccess no_keys(hub, input->request, unused);
  session->begin({.user = client.shared_user(), .keys = &no_keys});
  session->select(command.database, /*is_of_lua=*/true);  // so that it uses no other thread
  session->run(*command.spec, command.args, command.version, command.spec->run);
  const Operation* const operation = session->blocked_operation();
  const bool is_for_leader =
      operation != nullptr && (operation->kind == OpKind::kRead || is_write(operation->kind));
  if (is_for_leader) {
    raise_quorum(hub, *operation, &input->quorum);
  }
  hub.scripts().give_back(std::move(session));
  return is_for_leader;
}

void exec_at_leader(Call& call, QueuePlan& plan) {
  Session& session = call.session();
  WorkerScripts& scripts = call.hub().scripts();
  auto input = std::make_shared<ProcedureCall::Input>();
  Transaction& queue = input->queue = std::exchange(session.transaction(), {});
  input->request.is_transaction = true;
  input->request.watched = session.watches().take();
  input->request.commands.reserve(plan.on_keys.size());
  std::vector<size_t> positions;
  positions.reserve(plan.on_keys.size());
  size_t loaded = 0;
  for (auto& [position, command] : plan.on_keys) {
    if (is_script_call(*command.spec)) {
      std::string error;
      // A SCRIPT LOAD runs, and reports its errors, after the commit. Its script is needed now.
      for (; loaded < position; ++loaded) {
        if (queue.spec_of(loaded).id == CommandId::kScriptLoad && !queue.is_refused(loaded)) {
          static_cast<void>(cache_script(scripts, queue.args_of(loaded)[2], &error));
        }
      }
      command.script = parse_script_request(scripts, *command.spec, command.args, &error);
      if (!command.script) {
        queue.result_of(position).reply = encode_error(error);
        continue;
      }
    } else if (is_on_versions(*command.spec) &&
               !inspect_versions_command(session, command, input.get())) {
      continue;
    }
    positions.push_back(position);
    input->request.commands.push_back(std::move(command));
  }
  const bool hands_back =
      session.in_flight() == 1 && (!queue.is_self_contained() || session.is_observed() ||
                                   queue.queued_bytes() >= kLargeValueBytes);
  call.start(std::make_unique<ExecCall>(session, std::move(input), plan.footprint,
                                        std::move(positions), hands_back));
}

void refuse_transaction(Call& call, std::string_view error) {
  call.session().watches().clear();
  call.session().transaction().clear();
  call.error(error);
}

/// Session::route() has checked the queue against the user's rules.
void run_exec(Call& call) {
  Session& session = call.session();
  const Transaction& transaction = session.transaction();
  if (!transaction.queueing()) {
    return call.error(error_text::kExecWithoutMulti);
  }
  if (transaction.broken()) {
    return refuse_transaction(call, error_text::kExecAbort);
  }
  QueuePlan plan = plan_queue(session);
  const Footprint& footprint = plan.footprint;
  const bool is_watched = !session.watches().empty();
  const bool is_atomic = !plan.on_keys.empty() && !footprint.spans_partitions &&
                         !plan.changes_all && plan.is_separable && (is_watched || !plan.reads_all);
  // A single command is atomic by itself, and keeps its own quorum.
  const bool is_trivial =
      plan.on_keys.size() == 1 &&
      (footprint.keys <= 1 || is_script_call(*plan.on_keys.front().second.spec)) && !is_watched &&
      session.in_flight() == 1;
  if (is_atomic && !is_trivial) {
    exec_at_leader(call, plan);
  } else if (!is_watched) {
    start_without_isolation(call);
  } else if (plan.on_keys.empty() && !plan.changes_all) {
    call.start(std::make_unique<CheckThenRun>());
  } else if (plan.changes_all || footprint.spans_slot_ranges) {
    refuse_transaction(call, kSeveralPartitions);
  } else {
    refuse_transaction(call, footprint.spans_partitions ? kSeveralLayers : kNotAsOne);
  }
}

constexpr CommandSpec kExecCommands[] = {
    {.name = "exec",
     .id = CommandId::kExec,
     .run = run_exec,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kSkipSlowlog},
     .categories = {AclCategory::kTransaction},
     .group = "transactions",
     .since = "1.2.0",
     .complexity = "Depends on the queued commands",
     .summary = "Runs the queued commands in their order."},
};

}  // namespace

std::span<const CommandSpec> exec_commands() {
  return kExecCommands;
}

}  // namespace kindred
