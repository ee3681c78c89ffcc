// The `bank` workload: transactions over random keys of several partitions, beside single commands.
#include <deque>
#include <numeric>
#include <string>
#include <utility>

#include "protocol/record/key_codec.h"
#include "replication/colocation/footprint.h"
#include "replication/colocation/procedure_order.h"
#include "replication/colocation/snapshot_check.h"
#include "replication/ports/pipeline_status.h"
#include "replication/types/execution/fingerprint.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class BankClient final : public WorkloadClient {
 public:
  BankClient(Workload::Kind kind, SimCluster& cluster, WorkloadChecker& judge, uint32_t number)
      : WorkloadClient(kind, cluster, judge, number),
        workload_(cluster.plan().workloads.size() - 1) {
    cluster.queue().at(cluster.end_us() + number * kRetryUs, [this] { commit_after_healing(); });
  }

 private:
  using enum KeyUse::Kind;
  using Result = AppendCall::Result;
  using Guarantee = AppendCall::Guarantee;
  using OnReply = std::function<void(const AppendCall&, const Reply&)>;
  /// Values only grow, so the average rate of requests is limited to keep seeds cheap.
  static constexpr uint64_t kRequestEveryUs = 60'000;
  static constexpr uint64_t kRetryUs = 500'000;
  static constexpr uint64_t kRecoveryUsMax = 15'000'000;
  static constexpr uint64_t kSnapshotDelayUsMax = 20'000;
  static constexpr int64_t kOverdraftMax = 3;

  /// A script or transaction under construction. Each step has a matching KeyUse for the checker.
  struct Script {
    Program program;
    AppendCall call;
  };

  struct Pipelined {
    enum class Stage : uint8_t { kUnsent, kSent, kGivenBack, kAnswered };
    Program program;
    uint32_t id = 0;  // The number of its call in the checker.
    Stage stage = Stage::kUnsent;
    colocation::ProcedureOrder::Entry entry = {};
  };

  /// A read of several keys without locks, as for MGET.
  struct Snapshot {
    uint32_t id = 0;  // The number of its call in the checker.
    colocation::SnapshotCheck check;
    std::string entries = {};
    size_t unanswered = 0;
    bool has_failed = false;
  };

  BankChecker& checker() { return checker_.bank(workload_); }
  uint64_t now_us() { return cluster_.queue().now_us(); }

  void act(size_t) override {
    if (checker().next_id() > now_us() / kRequestEveryUs) {
      return think();
    }
    node_ = choose_node();
    const OnReply then = [this](const AppendCall&, const Reply&) { think(); };
    const uint64_t choice = prng_.below(24);
    const std::vector<uint32_t> keys = shuffled(kBankKeys);
    if (choice >= 22) {
      read_snapshot(keys);
    } else if (cluster_.plan().flush_every_ms != 0) {
      choice < 15 ? send_script(transfer(), then) : audit();
    } else if (choice < 4) {
      send_script(transfer(), then);
    } else if (choice < 10) {
      send_script(reads_and_appends(keys), then);
    } else if (choice < 11) {
      audit();
    } else if (choice < 12) {
      watch(keys[0], keys[1]);
    } else if (choice < 13) {
      prng_.one_in(2) ? send_pipeline(keys) : begin_ordered_pipeline();
    } else if (choice < 15) {
      send_single({kAppend, keys[0]}, then);
    } else if (choice < 17) {
      send_single({kSet, static_cast<uint32_t>(prng_.between(kBankAccounts, kBankStrings - 1))},
                  then);
    } else if (choice < 18) {
      race_with_commit(keys[0], keys[1]);
    } else if (choice >= 20) {
      send_strict_pipeline();
    } else {
      send_single({kRead, keys[0]}, [this, keys, then](const AppendCall&, const Reply&) {
        send_single({kRead, keys[1]}, then);
      });
    }
  }

  std::vector<uint32_t> shuffled(uint32_t count) {
    std::vector<uint32_t> keys;
    for (uint32_t key = 0; key < count; ++key) {
      keys.push_back(key);
      std::swap(keys.back(), keys[prng_.below(keys.size())]);
    }
    return keys;
  }

  /// The request must be submitted before any other, because its entry holds the next id.
  Request request_for(const KeyUse& use, char sign) {
    if (use.kind == kRead) {
      return use.key < kBankStrings ? on(workload_, use.key, OpKind::kRead, Modification::kNone)
                                    : range_of(workload_, use.key);
    }
    const std::string entry = sign + std::to_string(checker().next_id());
    if (use.key >= kBankStrings) {
      return on_elements(workload_, use.key, {.what = calls::What::kPush, .arguments = {entry}});
    }
    Request request = on(workload_, use.key, use.kind == kSet ? OpKind::kSet : OpKind::kModify,
                         Modification::kNone);
    request.operation.value = Value::copied(entry);
    if (use.kind != kSet) {
      calls::set_change(&request.operation, StringCall::kAppend);
    }
    return request;
  }

  static std::string entries_read(const Outcome& read) {
    if (!read.is_answered) {
      return bank_entries(read.state);
    }
    const std::vector<std::string> elements = items_of(read);
    return std::accumulate(elements.begin(), elements.end(), std::string());
  }

  Program::Step& add(Script& script, const KeyUse& use, char sign = '.') {
    script.call.uses.push_back(use);
    Program::Step& step = script.program.steps.emplace_back();
    step.operation = request_for(use, sign).operation;
    if (prng_.one_in(4)) {
      step.compute = [](const std::vector<Outcome>&, Operation*) { return true; };
    }
    if (prng_.one_in(20)) {
      step.suspend_us = prng_.between(1, prng_.one_in(60) ? 900'000 : 20'000);
    }
    step.may_retry = prng_.one_in(100);
    return step;
  }

  /// Builds a transfer that may overdraw its account if a second account covers the debt. The
  /// second account is only read, so weak isolation would show up as write skew.
  Script transfer() {
    const std::vector<uint32_t> accounts = shuffled(kBankAccounts);
    const uint32_t from = accounts[prng_.below(2)];
    Script script;
    add(script, {kRead, accounts[0]});
    add(script, {kRead, accounts[1]});
    add(script, {kAppend, from}, '-').compute = [](const std::vector<Outcome>& reads, Operation*) {
      return balance_of(entries_read(reads[0]) + entries_read(reads[1])) > -kOverdraftMax;
    };
    add(script, {kAppend, accounts[2]}, '+');
    script.program.rolls_back = prng_.one_in(12);
    return script;
  }

  Script reads_and_appends(const std::vector<uint32_t>& keys) {
    Script script;
    for (const uint32_t key : std::span(keys).first(prng_.between(2, 4))) {
      const bool appends = prng_.one_in(2);
      if (!appends || prng_.one_in(3)) {
        add(script, {kRead, key});
      }
      if (appends) {
        add(script, {kAppend, key});
      }
      // A SET may replace the value before anyone else has read it.
      if (appends && ((key >= kBankAccounts && key < kBankStrings) || prng_.one_in(4))) {
        add(script, {kRead, key});
      }
    }
    script.program.rolls_back = prng_.one_in(12);
    return script;
  }

  void audit() {
    Script script;
    for (const uint32_t account : shuffled(kBankAccounts)) {
      add(script, {kRead, account});
    }
    send_script(script,
                [this, id = checker().next_id()](const AppendCall& call, const Reply& reply) {
                  std::string entries;
                  for (const Outcome& read : step_outcomes(reply.outcome)) {
                    entries += entries_read(read);
                  }
                  if (call.result == Result::kCommitted && !are_transfers_whole(entries)) {
                    cluster_.oracle().fail("an audit finds half of a transfer in '" + entries +
                                           "': " + describe(id, call));
                  }
                  think();
                });
  }

  /// WATCH, followed by a transaction that must find the same value if it commits.
  void watch(uint32_t watched, uint32_t written) {
    Request request = on(workload_, watched, OpKind::kRead, Modification::kNone);
    request.operation.flags = op_flag::kWantState;
    submit(request, {{{kRead, watched}}}, [=, this](const AppendCall& read, const Reply& reply) {
      if (read.result != Result::kCommitted) {
        return think();
      }
      Script script;
      add(script, {kAppend, written});
      add(script, {kRead, watched}).fingerprint =
          types::version_fingerprint(reply.outcome.state, reply.cluster_ms);
      const uint32_t id = checker().next_id();
      send_script(script, [this, read, id](const AppendCall& exec, const Reply&) {
        if (exec.result == Result::kCommitted && exec.uses.back().seen != read.uses.back().seen) {
          cluster_.oracle().fail("WATCH missed a write: " + describe(id, exec));
        }
        think();
      });
    });
  }

  OnReply think_after_two_answers() {
    return [this, unanswered = std::make_shared<int>(2)](const AppendCall&, const Reply&) {
      if (--*unanswered == 0) {
        think();
      }
    };
  }

  /// A pipelined read of the home key is answered as soon as the transaction is decided. The read
  /// that follows it races with the commit of the participant.
  void race_with_commit(uint32_t home, uint32_t other) {
    const OnReply then = think_after_two_answers();
    Script script;
    add(script, {kAppend, home});
    add(script, {kAppend, other});
    send_script(script, then);
    send_single({kRead, home}, [this, other, then](const AppendCall&, const Reply&) {
      send_single({kRead, other}, then);
    });
  }

  /// Pipelines two transactions that the same partition coordinates. They must execute in order.
  void send_pipeline(const std::vector<uint32_t>& keys) {
    const OnReply then = think_after_two_answers();
    send_script(reads_and_appends(keys), then);
    Script second = reads_and_appends(keys);
    // The simulated router has no connections, and a change of N moves keys between partitions.
    if (cluster_.plan().key_locations == 1 && cluster_.plan().n_change_every_ms == 0) {
      second.call.predecessor = checker().next_id() - 1;
    }
    send_script(second, then);
  }

  bool is_strict(uint32_t key) const {
    const Plan& plan = cluster_.plan();
    const uint32_t index = key_of(workload_, key);
    return plan.is_strict(index) && !plan.is_sloppy(index) &&
           2U * plan.read_quorum(index) > plan.replicas;
  }

  /// Reads all accounts, or a few keys of any kind. A result that passes the check must be
  /// serializable like that of a transaction.
  void read_snapshot(std::vector<uint32_t> keys) {
    const bool is_audit = cluster_.plan().flush_every_ms != 0 || prng_.one_in(2);
    is_audit ? void(keys = shuffled(kBankAccounts)) : keys.resize(3);
    if (!std::ranges::all_of(keys, [this](uint32_t key) { return is_strict(key); })) {
      return think();
    }
    AppendCall call{.uses = {}, .began_us = now_us(), .result = Result::kAborted};
    for (const uint32_t key : keys) {
      call.uses.push_back({kRead, key});
    }
    const auto snapshot = std::make_shared<Snapshot>(
        Snapshot{checker().next_id(), colocation::SnapshotCheck(keys.size())});
    checker().add(std::move(call));
    read_round(snapshot, /*is_first=*/true, [=, this] {
      read_round(snapshot, /*is_first=*/false, [=, this] {
        AppendCall& read = checker().call(snapshot->id);
        if (snapshot->check.is_one_moment()) {
          read.result = Result::kCommitted;
          read.ended_us = now_us();
          if (is_audit && !are_transfers_whole(snapshot->entries)) {
            cluster_.oracle().fail("a read without locks finds half of a transfer in '" +
                                   snapshot->entries + "': " + describe(snapshot->id, read));
          }
        }
        cluster_.probes().add(snapshot->check.is_one_moment() ? "snapshot_valid" : "snapshot_torn");
        think();
      });
    });
  }

  /// Reads each key after a random delay. Calls `then` if all reads succeed.
  void read_round(const std::shared_ptr<Snapshot>& snapshot, bool is_first,
                  const std::function<void()>& then) {
    using colocation::SnapshotCheck;
    snapshot->unanswered = checker().call(snapshot->id).uses.size();
    for (size_t i = 0; i < snapshot->unanswered; ++i) {
      Request request = request_for(checker().call(snapshot->id).uses[i], '.');
      request.operation.flags |=
          is_first ? SnapshotCheck::kFirstFlags : SnapshotCheck::kSecondFlags;
      const auto take = [=, this](Reply&& reply) {
        if (write_result_of(reply) != WriteResult::kAcked) {
          snapshot->has_failed = true;
        } else if (is_first) {
          snapshot->check.note_first(i, reply.outcome);
          snapshot->entries += entries_read(reply.outcome);
          checker().call(snapshot->id).uses[i].seen = writers_of(entries_read(reply.outcome));
        } else {
          snapshot->check.note_second(i, reply.outcome);
        }
        if (--snapshot->unanswered == 0) {
          snapshot->has_failed ? think() : then();
        }
      };
      cluster_.queue().after(prng_.below(kSnapshotDelayUsMax),
                             [=, this] { cluster_.ask(node_, request, take); });
    }
  }

  /// Returns the strict keys that the same thread of the node serves. A session does not let strict
  /// commands for different threads overlap.
  std::vector<uint32_t> strict_keys_of_one_thread() {
    SimNode& node = cluster_.node(node_);
    if (!node.is_up() || !node.is_serving() ||
        (cluster_.plan().key_locations > 1 && node.cluster_config()->log_groups.lanes > 1)) {
      return {};
    }
    const auto thread_of = [&](uint32_t key) {
      return node.index_of_partition(cluster_.keys()[key_of(workload_, key)].partition);
    };
    std::vector<uint32_t> keys = shuffled(kBankKeys);
    std::erase_if(keys, [&, thread = thread_of(keys.front())](uint32_t key) {
      return !is_strict(key) || thread_of(key) != thread;
    });
    return keys;
  }

  /// Pipelines commands and transactions on any groups. They must take effect in order, and none
  /// without the writes before it.
  void send_strict_pipeline() {
    const std::vector<uint32_t> keys = strict_keys_of_one_thread();
    if (keys.empty()) {
      return think();
    }
    PipelineStatus& status = statuses_.emplace_back();
    const auto unanswered = std::make_shared<uint64_t>(prng_.between(3, 8));
    uint32_t previous = AppendCall::kNoCall;
    uint32_t last_write = AppendCall::kNoCall;
    for (uint64_t count = *unanswered; count != 0; --count) {
      const uint32_t key = keys[prng_.below(keys.size())];
      const bool sets = key >= kBankAccounts && key < kBankStrings && prng_.one_in(2);
      const KeyUse use{sets ? kSet : prng_.one_in(3) ? kRead : kAppend, key};
      const uint32_t other = (use.key + 1) % kBankAccounts;
      const bool is_script = use.kind == kAppend && prng_.one_in(5);
      Script script;
      add(script, use).compute = nullptr;
      if (is_script) {
        add(script, {kAppend, other}).compute = nullptr;
      }
      Request request = is_script ? procedure(script.program) : request_for(use, '.');
      request.operation.pipeline = {&status, /*writes=*/use.kind != kRead};
      request.connection = number_;
      const uint32_t id = checker().next_id();
      script.call.began_us = now_us();
      script.call.predecessor = std::exchange(previous, id);
      // A simulated script is rolled back while its keys migrate.
      const bool is_required =
          use.kind != kRead && (!is_script || cluster_.plan().key_locations == 1);
      script.call.required = is_required ? std::exchange(last_write, id) : last_write;
      checker().add(std::move(script.call));
      cluster_.ask(node_, std::move(request), [=, this](Reply&& reply) {
        record(checker().call(id), is_script, reply);
        checker().call(id).guarantee = Guarantee::kSerializable;
        excuse_storage_error(id, reply.outcome.code);
        check_reply(id, reply, /*has_time_limit=*/false);
        cluster_.probes().add("strict_pipeline_request");
        cluster_.probes().add("refused_behind_failure", reply.outcome.follows_failure ? 1 : 0);
        if (--*unanswered == 0) {
          think();
        }
      });
    }
  }

  /// As in Redis, a pipeline goes on after a write that was refused with MISCONF.
  void excuse_storage_error(uint32_t id, OutcomeCode code) {
    using enum OutcomeCode;
    if (code != kStorageFailed && code != kStorageFull && code != kStorageReadOnly) {
      return;
    }
    for (uint32_t later = id + 1; later < checker().next_id(); ++later) {
      if (uint32_t& required = checker().call(later).required; required == id) {
        required = checker().call(id).required;
      }
    }
  }

  /// Pipelines scripts on any groups by the rules of the server's sessions. Each must follow the
  /// earlier ones that use one of its keys, even if a leader gives those back.
  void begin_ordered_pipeline() {
    // The simulated router has no connections.
    if (cluster_.plan().key_locations != 1 || cluster_.plan().n_change_every_ms != 0 ||
        !cluster_.node(node_).is_up() || cluster_.node(node_).cluster_config() == nullptr) {
      return think();
    }
    std::vector<uint32_t> last_users(kBankKeys, AppendCall::kNoCall);
    for (uint64_t count = prng_.between(2, 4); count != 0; --count) {
      Script script = reads_and_appends(shuffled(kBankKeys));
      script.program.is_given_back = prng_.one_in(3);
      const uint32_t id = checker().next_id();
      for (const KeyUse& use : script.call.uses) {
        const uint32_t user = std::exchange(last_users[use.key], id);
        script.call.predecessor =
            user != AppendCall::kNoCall && user != id ? user : script.call.predecessor;
      }
      script.call.began_us = now_us();
      checker().add(std::move(script.call));
      pipeline_.push_back({std::move(script.program), id});
    }
    pipeline_node_ = node_;
    pipeline_config_ = cluster_.node(node_).cluster_config();
    continue_pipeline();
  }

  void continue_pipeline() {
    using Stage = Pipelined::Stage;
    for (; !pipeline_.empty() && pipeline_.front().stage == Stage::kAnswered;
         pipeline_.pop_front()) {
      order_.remove(pipeline_.front().entry);
    }
    if (pipeline_.empty()) {
      return think();
    }
    if (pipeline_.front().stage == Stage::kGivenBack) {
      send_pipelined(pipeline_.front());
    }
    const colocation::KeyLayout layout(record::kKeyCodec, *pipeline_config_);
    for (Pipelined& next : pipeline_) {
      if (next.stage != Stage::kUnsent) {
        continue;
      }
      colocation::Footprint footprint;
      bool is_confined = true;
      for (const Program::Step& step : next.program.steps) {
        is_confined = is_confined && !step.compute;
        if (!step.compute || footprint.keys == 0) {
          footprint.add(layout, 0, step.operation.key.key);
        }
      }
      footprint.home_group = layout.log_group(
          layout.client_key(0, next.program.steps.front().operation.key.key).partition);
      const bool has_stale_routes =
          cluster_.node(pipeline_node_).cluster_config() != pipeline_config_;
      if (!order_.empty() && (has_stale_routes || !order_.admits(footprint))) {
        return;
      }
      next.entry = {.id = next.id + 1U,
                    .bytes = 1,
                    .home = footprint.home_group,
                    .spans_groups = footprint.spans_groups(),
                    .is_confined = is_confined};
      next.program.position = order_.add(next.entry, footprint, /*follows_commands=*/false);
      send_pipelined(next);
    }
  }

  void send_pipelined(Pipelined& one) {
    one.stage = Pipelined::Stage::kSent;
    Request request = procedure(one.program);
    request.connection = number_;
    if (cluster_.trace().on()) {
      cluster_.trace().add(now_us(), "bank pipelines to node " + std::to_string(pipeline_node_) +
                                         " " + describe(one.id, checker().call(one.id)));
    }
    cluster_.ask(pipeline_node_, std::move(request), [this, &one](Reply&& reply) {
      if (write_result_of(reply) == WriteResult::kAcked && was_given_back(reply.outcome)) {
        cluster_.probes().add("procedure_given_back");
        one.stage = Pipelined::Stage::kGivenBack;
        one.program.is_given_back = false;
        one.program.position = {};
        order_.take_back(one.entry);
        answered_us_ = now_us();
      } else {
        one.stage = Pipelined::Stage::kAnswered;
        record(checker().call(one.id), /*is_procedure=*/true, reply);
        check_reply(one.id, reply, /*has_time_limit=*/false);
      }
      // A refused connection answers at once, while continue_pipeline() is still running.
      if (!std::exchange(is_pipeline_due_, true)) {
        cluster_.queue().after(0, [this] {
          is_pipeline_due_ = false;
          continue_pipeline();
        });
      }
    });
  }

  void commit_after_healing() {
    // Simulated scripts fail while their keys move between partitions, so the time that is allowed
    // for recovery starts when the move ends.
    if (std::ranges::any_of(cluster_.members(), [](const SimNode* node) {
          return node->cluster_config() && node->cluster_config()->key_migration.is_under_way();
        })) {
      recovering_since_us_ = now_us();
    }
    if (checker().has_committed_after_healing() ||
        now_us() > std::max(cluster_.end_us(), recovering_since_us_) + kRecoveryUsMax) {
      return;
    }
    node_ = choose_node();
    Script script;
    for (const uint32_t key : shuffled(kBankKeys)) {
      add(script, {kAppend, key}).compute = nullptr;
    }
    send_script(script, [this](const AppendCall& call, const Reply&) {
      if (call.result == Result::kCommitted) {
        checker().note_commit_after_healing();
      }
      cluster_.queue().after(kRetryUs, [this] { commit_after_healing(); });
    });
  }

  void send_script(const Script& script, const OnReply& then) {
    submit(procedure(script.program), script.call, then);
  }
  void send_single(const KeyUse& use, const OnReply& then) {
    const bool is_mergeable = use.kind == kSet || (use.kind == kAppend && use.key >= kBankStrings);
    if (is_mergeable && cluster_.plan().is_local(key_of(workload_, use.key))) {
      Script script;  // Local writes are not part of the serial order, unlike scripts.
      add(script, use);
      return send_script(script, then);
    }
    submit(request_for(use, '.'), {{use}}, then);
  }

  void submit(Request request, AppendCall call, const OnReply& then) {
    const uint32_t id = checker().next_id();
    const bool is_procedure = request.operation.modification == Modification::kProcedure;
    call.began_us = now_us();
    checker().add(std::move(call));
    request.connection = number_;
    if (request.operation.kind == OpKind::kSet && cluster_.plan().key_locations == 1) {
      Write set;  // The oracle checks that a SET is not lost, even if it is leaderless.
      set.key = cluster_.key_index(request.operation.key);
      set.invoked_us = now_us();
      request.write = cluster_.oracle().begin_write(std::move(set));
    }
    if (cluster_.trace().on()) {
      cluster_.trace().add(now_us(), "bank sends to node " + std::to_string(node_) + " " +
                                         describe(id, checker().call(id)));
    }
    const uint32_t write = request.write;
    cluster_.ask(node_, std::move(request), [=, this](Reply&& reply) {
      if (write != kNone) {
        cluster_.oracle().end_write(write, write_result_of(reply), &reply.outcome, now_us());
      }
      record(checker().call(id), is_procedure, reply);
      check_reply(id, reply);
      then(AppendCall(checker().call(id)), reply);
    });
  }

  void record(AppendCall& call, bool is_procedure, const Reply& reply) {
    const WriteResult write_result = write_result_of(reply);
    if (!is_procedure) {
      call.guarantee = guarantee_of(call.uses.front(),
                                    write_result == WriteResult::kAcked && reply.outcome.strict);
    }
    if (write_result != WriteResult::kAcked || (is_procedure && !reply.outcome.applied)) {
      call.result = write_result == WriteResult::kUnknown ? Result::kUnknown : Result::kAborted;
      return leave_node();
    }
    call.result = Result::kCommitted;
    call.ended_us = now_us();
    const std::vector<Outcome> outcomes =
        is_procedure ? step_outcomes(reply.outcome) : std::vector{reply.outcome};
    call.uses.resize(outcomes.size());  // A transfer without funds ends after its reads.
    for (size_t i = 0; i < outcomes.size(); ++i) {
      if (call.uses[i].kind == kRead) {
        call.uses[i].seen = writers_of(entries_read(outcomes[i]));
      }
    }
  }

  /// Returns the consistency that a single command must provide. APPEND always needs a leader.
  Guarantee guarantee_of(const KeyUse& use, bool is_strict) const {
    const Plan& plan = cluster_.plan();
    const uint32_t r = plan.read_quorum(key_of(workload_, use.key));
    const uint32_t w = plan.write_quorum(key_of(workload_, use.key));
    const bool is_string = use.key < kBankStrings;
    if (use.kind != kRead) {
      const bool is_ordered = use.kind == kSet ? !plan.is_sloppy(key_of(workload_, use.key)) &&
                                                     !plan.is_local(key_of(workload_, use.key)) &&
                                                     2 * w > plan.replicas
                                               : is_strict || is_string;
      return is_ordered ? Guarantee::kSerializable : Guarantee::kUnordered;
    }
    if (!is_strict || plan.is_local(key_of(workload_, use.key)) || r + w <= plan.replicas) {
      return Guarantee::kUnordered;
    }
    // A single replica may have skipped the delta of a push that was never acknowledged.
    return 2 * r > plan.replicas ? Guarantee::kSeesObserved
           : is_string           ? Guarantee::kSeesAcknowledged
                                 : Guarantee::kUnordered;
  }

  void check_reply(uint32_t id, const Reply& reply, bool has_time_limit = true) {
    const Plan& plan = cluster_.plan();
    const AppendCall& call = checker().call(id);
    const OutcomeCode code = reply.outcome.code;
    const auto line = [&] {
      return describe(id, call) + " code " + std::to_string(static_cast<int>(code));
    };
    if (cluster_.trace().on()) {
      cluster_.trace().add(now_us(), "bank ends " + line());
    }
    cluster_.probes().add("bank_key_in_doubt", code == OutcomeCode::kKeyInDoubt ? 1 : 0);
    cluster_.probes().add("bank_locks_lost", code == OutcomeCode::kLocksLost ? 1 : 0);
    if (plan.is_fault_free &&
        (write_result_of(reply) != WriteResult::kAcked || !reply.outcome.strict)) {
      cluster_.oracle().fail("an error or a fallback without any fault: " + line());
    }
    // A pipelined request starts when its predecessor ends.
    const uint64_t since_us = std::max(call.began_us, std::exchange(answered_us_, now_us()));
    // Locks are granted by age, so a request waits for at most one transaction of each client.
    // Across a WAN, each key may cost round trips for its lock, its site's writes and its commands.
    const uint64_t transaction_us =
        plan.atomic_latency_us_max() + 2 * kBankKeys * plan.sites.round_trip_us_max();
    const uint64_t queue_us = plan.workload_clients * transaction_us;
    if (plan.is_fault_free && now_us() - since_us > queue_us + cluster_.paused_since(since_us)) {
      cluster_.oracle().fail("a request starved without any fault: " + line());
    }
    // Waiting for locks extends the deadline. Once no older request is left, a request waits only
    // for younger holders to finish, and for its own round trips.
    const auto trips_ms = static_cast<uint32_t>(transaction_us / 1000);
    const uint64_t oldest_since_us = checker().note_answer(id, now_us());
    if (has_time_limit) {
      cluster_.check_answer_time(reply, oldest_since_us, 2 * plan.request_timeout_ms + trips_ms);
    }
  }

  const size_t workload_;  // The index of the bank, which is always the plan's last workload.
  Number node_ = 0;
  std::deque<Pipelined> pipeline_;
  std::deque<PipelineStatus> statuses_;  // A request may outlast the client's timeout.
  colocation::ProcedureOrder order_;
  Number pipeline_node_ = 0;
  std::shared_ptr<const membership::ClusterConfig> pipeline_config_;
  bool is_pipeline_due_ = false;
  uint64_t answered_us_ = 0;
  uint64_t recovering_since_us_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_bank_client(Workload::Kind kind, SimCluster& cluster,
                                                 WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<BankClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
