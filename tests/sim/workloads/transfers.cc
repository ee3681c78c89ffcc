// The `transactions` and `scripts` workloads: deposits and transfers between accounts in one
// partition.
#include <utility>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class TransferClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  void act(size_t workload) override {
    const uint32_t keys = cluster_.plan().workloads[workload].keys;
    const auto from = static_cast<uint32_t>(prng_.below(keys));
    const auto to = static_cast<uint32_t>((from + 1 + prng_.below(keys - 1)) % keys);
    const uint64_t choice = prng_.below(10);
    if (cluster_.plan().workloads[workload].kind == Workload::Kind::kScripts && prng_.one_in(2)) {
      move_by_script(workload, from, to);
    } else if (choice < 2) {
      deposit(workload, from);
    } else if (choice < 5) {
      move(workload, from, to);
    } else if (choice < 8) {
      move_watched(workload, from, to);
    } else {
      audit_accounts(workload);
    }
  }

  static Effect adding(uint32_t key, int64_t amount) {
    Effect effect;
    effect.kind = Effect::Kind::kAdd;
    effect.key = key;
    effect.value = amount;
    return effect;
  }

  void deposit(size_t workload, uint32_t key) {
    Request request = on(workload, key, OpKind::kModify, StringCall::kIncrement);
    ask(
        workload, std::move(request), {adding(key, 1)},
        [](Call& call, const Reply& reply) {
          call.effects.front().returned = reply.outcome.integer;
          return true;
        },
        nothing);
  }

  Program::Step increment(size_t workload, uint32_t key, int64_t amount) const {
    Program::Step step{on(workload, key, OpKind::kModify, Modification::kNone).operation};
    calls::set_change(&step.operation, StringCall::kIncrement, amount);
    return step;
  }

  /// Transfers 1 with two INCRBYs in a transaction.
  void move(size_t workload, uint32_t from, uint32_t to) {
    ask(workload, procedure({{increment(workload, from, -1), increment(workload, to, 1)}}),
        {adding(from, -1), adding(to, 1)}, copy_results, nothing);
  }

  /// Transfers 1 optimistically: WATCH, GET, GET, MULTI, SET, SET, EXEC.
  void move_watched(size_t workload, uint32_t from, uint32_t to) {
    get(workload, from, [=, this](const Call&, const Shown& first) {
      get(workload, to, [=, this](const Call&, const Shown& second) {
        Program program;
        std::vector<Effect> effects;
        add_set(workload, from, first, -1, program, effects);
        add_set(workload, to, second, 1, program, effects);
        ask(workload, procedure(program), effects, copy_results, nothing);
      });
    });
  }

  void add_set(size_t workload, uint32_t key, const Shown& shown, int64_t amount, Program& program,
               std::vector<Effect>& effects) const {
    Effect& effect = effects.emplace_back();
    effect.kind = Effect::Kind::kSet;
    effect.key = key;
    effect.value = shown.value.value_or(0) + amount;
    effect.is_watched = true;
    effect.watched = shown.value;
    Operation set = on(workload, key, OpKind::kSet, Modification::kNone).operation;
    set.value = Value::copied(std::to_string(effect.value));
    program.steps.push_back({.operation = set, .fingerprint = shown.version_fingerprint});
  }

  /// Reads the third account, withdraws, is suspended, and deposits to a key that it did not
  /// declare.
  void move_by_script(size_t workload, uint32_t from, uint32_t to) {
    Effect read;
    read.key = 3 - from - to;
    Program program;
    program.steps = {{on(workload, read.key, OpKind::kRead, Modification::kNone).operation},
                     increment(workload, from, -2),
                     increment(workload, to, 2)};
    program.steps[1].suspend_us = prng_.below(5'000);
    program.steps[2].compute = [](const std::vector<Outcome>&, Operation*) { return true; };
    program.rolls_back = prng_.one_in(10);
    ask(workload, procedure(program), {read, adding(from, -2), adding(to, 2)}, copy_results,
        nothing);
  }

  /// Reads all accounts in one transaction and checks their sum.
  void audit_accounts(size_t workload) {
    Program program;
    std::vector<Effect> effects;
    for (uint32_t key = 0; key < cluster_.plan().workloads[workload].keys; ++key) {
      program.steps.push_back({on(workload, key, OpKind::kRead, Modification::kNone).operation});
      effects.emplace_back().key = key;
    }
    ask(workload, procedure(program), effects, copy_results,
        [this, workload, least = checker_.minimum_sum(workload)](const Call& call, const Reply&) {
          if (call.is_known()) {
            checker_.check_sum(workload, call, least);
          }
        });
  }

  /// Copies the result of each command into `call`. Returns false if the transaction aborted.
  static bool copy_results(Call& call, const Reply& reply) {
    const std::vector<Outcome> outcomes = step_outcomes(reply.outcome);
    if (!reply.outcome.applied) {
      return false;
    }
    for (size_t i = 0; i < call.effects.size(); ++i) {
      Effect& effect = call.effects[i];
      if (effect.kind == Effect::Kind::kAdd) {
        effect.returned = outcomes[i].integer;
      } else if (effect.kind == Effect::Kind::kRead) {
        effect.returned = number_read(outcomes[i]);
      }
    }
    return true;
  }
  static void nothing(const Call&, const Reply&) {}
};

}  // namespace

std::unique_ptr<WorkloadClient> make_transfer_client(Workload::Kind kind, SimCluster& cluster,
                                                     WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<TransferClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
