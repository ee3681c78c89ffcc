// The counter workloads. Some counters are also set, deleted and given a TTL.
#include <utility>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class CounterClient final : public WorkloadClient {
 public:
  CounterClient(Workload::Kind kind, SimCluster& cluster, WorkloadChecker& judge, uint32_t number)
      : WorkloadClient(kind, cluster, judge, number),
        is_reset_(kind == Workload::Kind::kResetCounter),
        is_in_hash_(kind == Workload::Kind::kFieldCounter) {}

 private:
  void act(size_t workload) override {
    const uint64_t choice = is_reset_ ? prng_.below(40) : 40;
    if (choice == 0) {
      set(workload);
    } else if (choice == 1) {
      remove(workload);
    } else if (choice == 2) {
      send_expire(workload);
    } else {
      increment(workload);
    }
  }

  void increment(size_t workload) {
    Request request = on(workload, 0, OpKind::kModify, StringCall::kIncrement);
    if (is_in_hash_) {
      request.operation = calls::operation_for(
          request.operation.key,
          {.what = calls::What::kIncrement, .integer = 1, .arguments = {kCountedField}});
    }
    Effect effect;
    effect.kind = Effect::Kind::kAdd;
    effect.value = 1;
    ask(workload, std::move(request), {effect}, record_integer, nothing);
  }

  /// Each SET starts a separate range of numbers, so a value identifies the SET before it.
  void set(size_t workload) {
    constexpr int64_t kApart = 1'000'000;
    Effect effect;
    effect.kind = Effect::Kind::kSet;
    effect.value = (++lives_ * 100 + number_) * kApart;
    Request request = on(workload, 0, OpKind::kSet, Modification::kNone);
    request.operation.value = Value::copied(std::to_string(effect.value));
    ask(
        workload, std::move(request), {effect}, [](Call&, const Reply&) { return true; }, nothing);
  }

  void remove(size_t workload) {
    Effect effect;
    effect.kind = Effect::Kind::kDelete;
    ask(workload, on(workload, 0, OpKind::kModify, Modification::kDelete), {effect}, record_integer,
        nothing);
  }

  void send_expire(size_t workload) {
    Request request = on(workload, 0, OpKind::kModify, StringCall::kExpire);
    request.ttl_ms = static_cast<uint32_t>(prng_.between(20, 1'000));
    Effect effect;
    effect.kind = Effect::Kind::kExpire;
    effect.ttl_us = request.ttl_ms * 1000ULL;
    ask(
        workload, std::move(request), {effect},
        [](Call& call, const Reply& reply) {
          call.effects.front().returned = reply.outcome.applied ? 1 : 0;
          return true;
        },
        nothing);
  }

  static bool record_integer(Call& call, const Reply& reply) {
    call.effects.front().returned = reply.outcome.integer;
    return true;
  }
  static void nothing(const Call&, const Reply&) {}

  const bool is_reset_;
  const bool is_in_hash_;
  int64_t lives_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_counter_client(Workload::Kind kind, SimCluster& cluster,
                                                    WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<CounterClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
