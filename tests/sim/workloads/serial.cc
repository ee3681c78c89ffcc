// The `serial` workload: atomic commands, procedures, pipelines and blocking pops beside plain GETs
// and SETs on the keys of one partition. SerialChecker checks it for strict serializability.
#include <array>
#include <string>
#include <utility>

#include "replication/types/execution/fingerprint.h"
#include "tests/sim/workloads/blocking_command.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class SerialClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  using enum Command::Kind;
  /// Receives the request as it was recorded. It has no commands if it had no effect and no result.
  using OnReply = std::function<void(const Transaction&, const Reply&)>;

  SerialChecker& checker() { return checker_.serial(workload_); }
  uint64_t now_us() { return cluster_.queue().now_us(); }
  uint32_t any_key(uint32_t count) { return static_cast<uint32_t>(prng_.below(count)); }

  void act(size_t workload) override {
    workload_ = workload;
    node_ = choose_node();
    pipeline_ = 0;
    const uint64_t choice = prng_.below(20);
    if (choice == 0) {
      blocking_pop();
    } else if (choice == 1) {
      watch();
    } else if (choice < 4) {
      // A keyspace with an N of its own may move the keys to different partitions.
      pipeline_ = cluster_.plan().n_change_every_ms == 0 ? checker().next_id() : 0;
      send_requests(prng_.between(2, prng_.one_in(8) ? 12 : 5));
    } else {
      send_requests(1);
    }
  }

  void send_requests(uint64_t count) {
    unanswered_ = count;
    const OnReply then = [this](const Transaction&, const Reply&) {
      if (--unanswered_ == 0) {
        think();
      }
    };
    for (uint64_t i = 0; i < count; ++i) {
      shares_iteration_ = i + 1 < count && !prng_.one_in(4);
      if (prng_.one_in(3)) {
        send_procedure(then);
      } else {
        const Command command = any_command(any_key(kSerialKeys));
        // Local writes are not part of the serial order, so a procedure makes them atomic.
        const bool is_local = (command.kind == kSet || command.kind == kPush) &&
                              cluster_.plan().is_local(key_of(workload_, command.key));
        submit(is_local ? procedure(program_for({command})) : request_for(command), {command},
               then);
      }
    }
  }

  Command make_command(Command::Kind kind, uint32_t key) {
    const bool has_token = kind == kSet || kind == kGetSet || kind == kSetIfAbsent || kind == kPush;
    return {kind, key, has_token ? checker().next_token() : 0};
  }

  Command any_command(uint32_t key) {
    constexpr std::array kOnLists = {kPush, kPush, kPop, kPop, kPop, kRange};
    constexpr std::array kOnNumbers = {kGet,    kGet,         kSet,       kSet,       kSet,
                                       kGetSet, kSetIfAbsent, kGetDelete, kIncrement, kIncrement};
    const Command::Kind kind = key == kListKey ? kOnLists[prng_.below(kOnLists.size())]
                                               : kOnNumbers[prng_.below(kOnNumbers.size())];
    return make_command(kind == kSet && key == kLeaderOnlyKey ? kGet : kind, key);
  }

  Request request_for(const Command& command) const {
    using What = calls::What;
    const std::string token = command.token == 0 ? "" : std::to_string(command.token);
    Request request = on(workload_, command.key, OpKind::kModify, Modification::kNone);
    Operation& operation = request.operation;
    operation.value = Value::copied(token);
    switch (command.kind) {
      case kGet:
      case kSet:
        operation.kind = command.kind == kGet ? OpKind::kRead : OpKind::kSet;
        break;
      case kSetIfAbsent:
        operation.flags = op_flag::kIfAbsent;
        [[fallthrough]];
      case kGetSet:
        operation.modification = Modification::kSet;
        operation.flags |= op_flag::kReturnOld;
        break;
      case kGetDelete:
        calls::set_change(&operation, StringCall::kGetDelete);
        break;
      case kIncrement:
        calls::set_change(&operation, StringCall::kIncrement);
        break;
      case kPush:
        return on_elements(workload_, kListKey, {.what = What::kPush, .arguments = {token}});
      case kPop:
        return on_elements(workload_, kListKey, {.what = What::kPop, .integer = 1});
      case kRange:
        return range_of(workload_, kListKey);
    }
    return request;
  }

  static void take_result(const Outcome& outcome, Command& command) {
    if (command.kind == kGet) {
      command.seen = number_read(outcome).value_or(0);
    } else if (command.kind == kIncrement || command.kind == kPush) {
      command.seen = outcome.integer - (command.kind == kIncrement ? 1 : 0);
    } else if (command.kind == kPop || command.kind == kRange) {
      for (const std::string& item : items_of(outcome)) {
        (command.kind == kPop ? command.seen : command.elements.emplace_back()) = std::stoll(item);
      }
    } else if (outcome.has_value) {
      command.seen = std::stoll(std::string(outcome.value.bytes()));
    }
  }

  /// Which of two optional commands a procedure executes, given its first read.
  static size_t branch_of(const Outcome& read) {
    return static_cast<size_t>(number_read(read).value_or(0) / kTokenSpacing % 2);
  }

  Program program_for(const std::vector<Command>& commands) {
    Program program;
    for (const Command& command : commands) {
      program.steps.push_back({request_for(command).operation});
      if (prng_.one_in(12)) {
        program.steps.back().suspend_us = prng_.between(1, prng_.one_in(40) ? 900'000 : 20'000);
      }
    }
    return program;
  }

  void send_procedure(const OnReply& then) {
    const bool is_read_only = prng_.one_in(4);
    std::vector<Command> commands;
    for (uint64_t left = prng_.between(2, 4); left != 0; --left) {
      const uint32_t key = any_key(kSerialKeys);
      commands.push_back(is_read_only ? make_command(key == kListKey ? kRange : kGet, key)
                                      : any_command(key));
    }
    const bool branches = !is_read_only && prng_.one_in(3);
    if (branches) {
      commands.front() = make_command(kGet, any_key(kListKey));
    }
    Program program = program_for(commands);
    if (branches) {
      std::array<Operation, 2> choices;
      for (Operation& choice : choices) {
        commands.emplace_back(make_command(kGetSet, any_key(kListKey))).is_optional = true;
        choice = request_for(commands.back()).operation;
      }
      program.steps.emplace_back().compute = [choices](const std::vector<Outcome>& earlier,
                                                       Operation* operation) {
        *operation = choices[branch_of(earlier.front())];
        return true;
      };
    }
    program.rolls_back = prng_.one_in(10);
    if (program.rolls_back) {
      commands.clear();
    }
    submit(procedure(std::move(program)), std::move(commands), then);
  }

  static void take_results(const Outcome& outcome, std::vector<Command>& commands) {
    const std::vector<Outcome> steps = step_outcomes(outcome);
    if (!outcome.applied) {
      commands.clear();
    } else if (commands.back().is_optional) {
      commands.erase(commands.end() - (branch_of(steps.front()) == 0 ? 1 : 2));
    }
    for (size_t i = 0; i < commands.size(); ++i) {
      take_result(steps.at(i), commands[i]);
    }
  }

  /// WATCH and GET, followed by a transaction that must find the same value if it commits.
  void watch() {
    const Command read = make_command(kGet, any_key(kListKey));
    Request request = request_for(read);
    request.operation.flags = op_flag::kWantState;
    submit(std::move(request), {read},
           [this, read](const Transaction& watched, const Reply& reply) {
             if (!watched.is_known()) {
               return think();
             }
             const std::vector<Command> commands = {read, any_command(any_key(kSerialKeys))};
             Program program = program_for(commands);
             program.steps.front().fingerprint =
                 types::version_fingerprint(reply.outcome.state, reply.cluster_ms);
             submit(procedure(std::move(program)), commands,
                    [this, watched](const Transaction& exec, const Reply& answer) {
                      if (exec.is_known() && answer.outcome.applied &&
                          exec.commands.front().seen != watched.commands.front().seen) {
                        cluster_.oracle().fail("WATCH missed a write: " + describe(watched) + ", " +
                                               describe(exec));
                      }
                      think();
                    });
           });
  }

  /// BLPOP must be an ordinary pop during its last request, also if it finds nothing.
  void blocking_pop() {
    const Command pop = make_command(kPop, kListKey);
    Program program{.steps = {{request_for(pop).operation}}, .blocks = true};
    const auto then = [this, pop, id = checker().next_id()](const BlockingResult& result) {
      Transaction ended{.began_us = result.call.began_us,
                        .ended_us = result.call.ended_us,
                        .commands = {pop},
                        .id = id,
                        .node = result.call.node};
      ended.commands.front().seen = result.items.empty() ? 0 : std::stoll(result.items.front());
      if (result.has_run) {
        checker().record(ended);
      }
      think();
    };
    run_blocking(cluster_, prng_, number_, node_, procedure(std::move(program)), kTypeList, then);
  }

  void submit(Request request, std::vector<Command> commands, const OnReply& then) {
    const Operation operation = request.operation;
    const Transaction sent{.began_us = now_us(),
                           .commands = std::move(commands),
                           .is_plain = operation.kind != OpKind::kModify,
                           .pipeline = pipeline_,
                           .id = checker().next_id(),
                           .node = node_};
    request.connection = number_;
    request.shares_iteration = std::exchange(shares_iteration_, false);
    if (operation.kind == OpKind::kSet) {
      Write set;  // the oracle checks that a SET is not lost, even if it is leaderless
      set.key = cluster_.key_index(operation.key);
      set.invoked_us = now_us();
      request.write = cluster_.oracle().begin_write(std::move(set));
    }
    if (cluster_.trace().on()) {
      cluster_.trace().add(now_us(),
                           "workload " + std::to_string(workload_) + " sends " + describe(sent));
    }
    const uint32_t write = request.write;
    cluster_.ask(node_, std::move(request), [=, this](Reply&& reply) {
      if (write != kNone) {
        cluster_.oracle().end_write(write, write_result_of(reply), &reply.outcome, now_us());
      }
      then(record(sent, operation, reply), reply);
    });
  }

  Transaction record(Transaction ended, const Operation& operation, const Reply& reply) {
    const WriteResult write_result = write_result_of(reply);
    if (write_result == WriteResult::kAcked) {
      ended.ended_us = now_us();
      if (operation.modification == Modification::kProcedure) {
        take_results(reply.outcome, ended.commands);
      } else {
        take_result(reply.outcome, ended.commands.front());
        const Command& command = ended.commands.front();
        ended.is_leaderless = is_leaderless(command, reply.outcome);
        ended.overlaps_reads = (command.kind == kGet || command.kind == kRange) &&
                               2U * cluster_.plan().write_quorum(key_of(workload_, command.key)) <=
                                   cluster_.plan().replicas;
      }
    } else {
      leave_node();
    }
    check_reply(ended, reply);
    if (write_result == WriteResult::kRefused) {
      cluster_.probes().add("serial_refused");
      ended.commands.clear();
    }
    if (!ended.commands.empty()) {
      checker().record(ended);
    }
    return ended;
  }

  /// Returns true if the command may have run without a leader. Commands that require a leader are
  /// always checked strictly, whatever their reply says.
  bool is_leaderless(const Command& command, const Outcome& outcome) const {
    const Plan& plan = cluster_.plan();
    const uint32_t key = key_of(workload_, command.key);
    if (command.kind == kGet || command.kind == kRange) {
      // A single replica may have skipped the delta of a write that was never acknowledged.
      return !outcome.strict || plan.is_local(key) ||
             plan.read_quorum(key) + plan.write_quorum(key) <= plan.replicas ||
             (command.kind == kRange && 2U * plan.read_quorum(key) <= plan.replicas);
    }
    if (command.kind == kSet) {
      return plan.is_sloppy(key) || 2U * plan.write_quorum(key) <= plan.replicas;
    }
    return command.kind == kPush && !outcome.strict;
  }

  void check_reply(const Transaction& ended, const Reply& reply) {
    const auto line = [&] {
      return describe(ended) +
             (reply.is_lost ? " lost"
                            : " code " + std::to_string(static_cast<int>(reply.outcome.code))) +
             " " + text(reply.outcome.dot);
    };
    if (cluster_.trace().on()) {
      cluster_.trace().add(now_us(), "workload " + std::to_string(workload_) + " ends " + line());
    }
    if (cluster_.plan().is_fault_free && (!ended.is_known() || !reply.outcome.strict)) {
      cluster_.oracle().fail("an error or a fallback without any fault: " + line());
    }
    // The timeout of a pipelined request may start when its predecessor ends.
    cluster_.check_answer_time(reply, std::max(ended.began_us, answered_us_),
                               cluster_.plan().request_timeout_ms);
    answered_us_ = now_us();
  }

  size_t workload_ = 0;
  Number node_ = 0;
  uint64_t pipeline_ = 0;
  uint64_t unanswered_ = 0;
  uint64_t answered_us_ = 0;
  bool shares_iteration_ = false;  // The value of `Request::shares_iteration` for the next request.
};

}  // namespace

std::unique_ptr<WorkloadClient> make_serial_client(Workload::Kind kind, SimCluster& cluster,
                                                   WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<SerialClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
