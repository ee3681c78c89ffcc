// The `sums` workload: clients on all sides of a network partition increment and reset mergeable
// counters, and use one as a rate limiter does.
#include <string>
#include <utility>

#include "replication/types/zset/sorted_set.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class SumClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;
  void read_final_state() override {}

 private:
  using What = calls::What;

  /// One string, field or member.
  struct Target {
    size_t workload = 0;
    uint32_t key = 0;
    uint32_t name = 0;
  };

  void act(size_t workload) override {
    const auto key = static_cast<uint32_t>(prng_.below(kSumKeyTypes.size()));
    const bool is_string = kSumKeyTypes[key] == kTypeString;
    // A string is one counter, whose increments must last for the whole run.
    if (!prng_.one_in(is_string ? 8 : 2)) {
      return think();
    }
    const Target target{workload, key,
                        is_string ? 0 : static_cast<uint32_t>(prng_.below(kSumNames))};
    const bool has_ttl = cluster_.plan().rules[key_of(workload, key)].ttl_ms != 0;
    if (has_ttl && !is_string) {
      // Any write can change when an element expires, so the checker cannot detect a loss.
      sums(target).reset(std::nullopt);
    }
    if (has_ttl && key != kSumWindowKey && prng_.one_in(is_string ? 8 : 40)) {
      return renew(target);
    }
    // The resets end early, because a final one would hide the mistakes of all the others.
    const bool may_reset = sums(target).increments() < 5 + cluster_.plan().seed % 19;
    if (may_reset && (key + target.name) % 2 == 1 && !has_ttl && prng_.one_in(5)) {
      return reset(target);
    }
    const std::optional<uint64_t> amount = sums(target).begin_increment();
    if (!amount) {
      return think();
    }
    return has_ttl && is_string ? limit(target, *amount) : increment(target, *amount);
  }

  /// As in Oracle::must_survive(), a write that another site took over can be lost with that site.
  bool must_survive(const Call& call, const Reply& reply) const {
    return call.is_known() &&
           (reply.outcome.strict || cluster_.plan().sites.change != SiteChange::kLoss);
  }

  SumChecker& sums(const Target& target) {
    return checker_.sums(target.workload, target.key, target.name);
  }

  /// `number` is the increment or the expiry time. A SET writes 0.
  Operation on_string(const Target& target, calls::Change change, uint64_t number = 0) const {
    Operation operation =
        on(target.workload, target.key, OpKind::kModify, Modification::kNone).operation;
    operation.value = Value::copied(change == Modification::kSet ? "0" : "");
    operation.expire_at_ms = change == StringCall::kExpire ? number : 0;
    calls::set_change(&operation, change, static_cast<int64_t>(number));
    operation.flags |= change == StringCall::kIncrement ? op_flag::kMergeable : 0;
    return operation;
  }

  /// `number` is the increment or the new value.
  Operation on_element(const Target& target, What what, uint64_t number = 0) const {
    const std::string name = std::to_string(target.name);
    const std::string score = types::score_bytes(static_cast<double>(number));
    calls::TypedCall call{what, kSumKeyTypes[target.key], static_cast<int64_t>(number), 0, {name}};
    if (what == What::kSetScore || what == What::kIncrementScore) {
      call.arguments = {score, name};
    } else if (what == What::kPut) {
      call.arguments = {name, "0"};
    }
    Operation operation =
        calls::operation_for(cluster_.keys()[key_of(target.workload, target.key)], call);
    operation.flags |= what == What::kFind ? 0 : op_flag::kMergeable;
    return operation;
  }

  Operation read_of(const Target& target) const {
    return kSumKeyTypes[target.key] == kTypeString
               ? on(target.workload, target.key, OpKind::kRead, Modification::kNone).operation
               : on_element(target, What::kFind);
  }

  static uint64_t value_in(const Outcome& read, uint8_t type) {
    if (type == kTypeString) {
      return static_cast<uint64_t>(number_read(read).value_or(0));
    }
    const std::string item = items_of(read).at(0);
    return item.empty()        ? 0
           : type == kTypeHash ? std::stoull(item)
                               : static_cast<uint64_t>(types::score_of(item));
  }

  Request transaction(std::vector<Operation> operations, OpFlags flags) const {
    Program program;
    for (Operation& operation : operations) {
      program.steps.push_back({std::move(operation)});
    }
    Request request = procedure(std::move(program));
    request.operation.flags |= op_flag::kMergeable | flags;
    request.is_mergeable = true;
    return request;
  }

  void increment(const Target& target, uint64_t amount) {
    const uint8_t type = kSumKeyTypes[target.key];
    Request request = on(target.workload, target.key, OpKind::kModify, Modification::kNone);
    request.operation =
        type == kTypeString
            ? on_string(target, StringCall::kIncrement, amount)
            : on_element(target, type == kTypeHash ? What::kIncrement : What::kIncrementScore,
                         amount);
    request.operation.flags |= op_flag::kAddsFirst;
    request.is_mergeable = true;
    ask(target.workload, std::move(request), [=, this](const Call& call, const Reply& reply) {
      sums(target).may_apply(amount);
      if (must_survive(call, reply)) {
        sums(target).acknowledge(amount, 0);
        check(target, type == kTypeSortedSet ? 0 : static_cast<uint64_t>(reply.outcome.integer), 0);
      }
    });
  }

  /// Reads the counter in the same transaction, so that the checker knows what the reset saw.
  void reset(const Target& target) {
    const uint8_t type = kSumKeyTypes[target.key];
    const bool deletes = prng_.one_in(2);
    const Operation write =
        type != kTypeString
            ? on_element(target, deletes             ? What::kRemove
                                 : type == kTypeHash ? What::kPut
                                                     : What::kSetScore)
            : on_string(target, deletes ? Modification::kDelete : Modification::kSet);
    ask(target.workload, transaction({read_of(target), write}, 0),
        [=, this](const Call& call, const Reply& reply) {
          if (!must_survive(call, reply)) {
            sums(target).reset(std::nullopt);
          } else if (const auto steps = step_outcomes(reply.outcome); steps.size() == 2) {
            check(target, value_in(steps[0], type), 0);
            sums(target).reset(value_in(steps[0], type));
          }
        });
  }

  /// Sets a TTL that either ends soon or outlasts the run.
  void renew(const Target& target) {
    const uint64_t began_ms = true_ms(cluster_.queue().now_us());
    // An expiry time that has passed on any clock would be a deletion.
    const uint64_t at_ms = began_ms + (prng_.one_in(2) ? 12'000 : 86'400'000);
    const size_t renewal = sums(target).begin_renewal(at_ms);
    ask(target.workload,
        transaction({read_of(target), on_string(target, StringCall::kExpire, at_ms)}, 0),
        [=, this](const Call& call, const Reply& reply) {
          const auto steps =
              must_survive(call, reply) ? step_outcomes(reply.outcome) : std::vector<Outcome>();
          if (steps.size() == 2) {
            sums(target).end_renewal(renewal, value_in(steps[0], kSumKeyTypes[target.key]));
          }
        });
  }

  /// Runs SET NX and INCRBY, as the script of a rate limiter does. The keyspace gives the TTL. The
  /// renewed key gets no SET, which would reset expired increments without the checker's knowledge.
  void limit(const Target& target, uint64_t amount) {
    const uint64_t began_ms = true_ms(cluster_.queue().now_us());
    Operation create = on_string(target, Modification::kSet);
    create.flags = op_flag::kIfAbsent;
    ask(target.workload,
        transaction({target.key == kSumWindowKey ? create : read_of(target),
                     on_string(target, StringCall::kIncrement, amount), read_of(target)},
                    op_flag::kAddsFirst),
        [=, this](const Call& call, const Reply& reply) {
          sums(target).may_apply(amount);
          const auto steps =
              must_survive(call, reply) ? step_outcomes(reply.outcome) : std::vector<Outcome>();
          if (steps.size() != 3) {
            return;
          }
          check(target, value_in(steps[2], kTypeString), began_ms);
          sums(target).acknowledge(amount, steps[2].state.siblings.back().expire_at_ms);
        });
  }

  void check(const Target& target, uint64_t value, uint64_t began_ms) {
    checker_.saw_sum(target.workload, target.key, target.name, value, began_ms);
  }
};

}  // namespace

std::unique_ptr<WorkloadClient> make_sum_client(Workload::Kind kind, SimCluster& cluster,
                                                WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<SumClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
