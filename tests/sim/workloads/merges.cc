// The `merges` workload: clients on all sides of a network partition overwrite, extend, delete and
// expire the same keys, and also write different types to one key.
#include <array>
#include <span>
#include <string>
#include <utility>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class MergeClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  using Kind = MergeChecker::Kind;

  /// Each key has its own commands, so that the checker can tell what a TTL change applied to.
  Kind choose_kind(uint32_t key) {
    using enum MergeChecker::Kind;
    constexpr std::array<std::array<Kind, 6>, kMergeKeys> kKinds = {{
        {kSet, kSet, kAppend, kDelete, kExpire, kPersist},
        {kSet, kAppend, kAppend, kExpire, kExpire, kPersist},
        {kAddMember, kAddMember, kExpire, kExpire, kPersist, kDelete},
        {kSet, kAddMember, kAddMember, kPush, kPush, kDelete},
    }};
    return kKinds[key][prng_.below(kKinds[key].size())];
  }

  Request request_for(size_t workload, uint32_t key, Kind kind, const std::string& token) {
    using What = calls::What;
    Request request = on(workload, key, OpKind::kModify, Modification::kNone);
    Operation& operation = request.operation;
    request.is_mergeable = kind != Kind::kAppend;
    switch (kind) {
      case Kind::kSet:
        operation.kind = OpKind::kSet;
        operation.value = Value::copied(token + " ");
        break;
      case Kind::kAppend:
        operation.value = Value::copied(token + " ");
        calls::set_change(&operation, StringCall::kAppend);
        break;
      case Kind::kAddMember:
      case Kind::kPush:
        operation = calls::operation_for(operation.key,
                                         {.what = kind == Kind::kPush ? What::kPush : What::kPut,
                                          .type = kind == Kind::kPush ? kTypeList : kTypeSet,
                                          .arguments = {token}});
        break;
      case Kind::kDelete:
        operation.modification = Modification::kDelete;
        break;
      case Kind::kExpire:
        calls::set_change(&operation, StringCall::kExpire);
        request.ttl_ms = static_cast<uint32_t>(prng_.one_in(2) ? prng_.between(1'000, 5'000)
                                                               : prng_.between(600'000, 900'000));
        break;
      case Kind::kPersist:
        calls::set_change(&operation, StringCall::kPersist);
        break;
    }
    return request;
  }

  void act(size_t workload) override {
    // Few writes leave more of the conflicts in the final state, which is all that is checked.
    if (!prng_.one_in(3)) {
      return think();
    }
    const auto key = static_cast<uint32_t>(prng_.below(kMergeKeys));
    const Kind kind = choose_kind(key);
    const std::string token =
        kind < Kind::kDelete ? std::to_string(number_) + ":" + std::to_string(++count_) : "";
    ask(workload, request_for(workload, key, kind, token),
        [=, this](const Call& call, const Reply& reply) {
          if (!call.is_known() || !reply.outcome.dot.is_zero()) {
            checker_.merged(workload, {key, kind, token, call, reply.outcome.dot.stamp});
          }
        });
  }

  uint32_t count_ = 0;
};

}  // namespace

std::unique_ptr<WorkloadClient> make_merge_client(Workload::Kind kind, SimCluster& cluster,
                                                  WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<MergeClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
