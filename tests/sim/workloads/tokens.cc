// The `tokens` workload: clients give the fields of shared hashes short TTLs, and then renew,
// overwrite or delete some of them while the nodes remove those that expire.
#include <string>
#include <utility>

#include "replication/types/hash/hash.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class TokenClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  using What = calls::What;
  using Fate = TokenChecker::Fate;
  enum class Step : uint8_t { kCreate, kExpire, kChange };

  void act(size_t workload) override {
    switch (std::exchange(next_, Step::kCreate)) {
      case Step::kCreate:
        return may_create() ? create(workload) : think();
      case Step::kExpire:
        return set_ttl({.what = What::kExpireFields, .arguments = {field_}});
      case Step::kChange:
        return change();
    }
  }

  /// Limits the growth of the hashes, because the oracle examines every field at every store.
  bool may_create() const {
    constexpr uint64_t kInitialTokens = 10;
    constexpr uint64_t kTokenIntervalUs = 400'000;
    return count_ < kInitialTokens + cluster_.queue().now_us() / kTokenIntervalUs;
  }

  void create(size_t workload) {
    workload_ = workload;
    field_ = std::to_string(number_) + ":" + std::to_string(++count_);
    const std::vector<std::string_view> pair = {field_, TokenChecker::kFirstValue};
    if (replied_ms_ != 0 && prng_.one_in(2)) {
      return set_ttl({.what = What::kSetFields, .arguments = pair});
    }
    write({.what = What::kPut, .arguments = pair}, [this](const Reply&) { next_ = Step::kExpire; });
  }

  void set_ttl(calls::TypedCall request) {
    const uint64_t at_ms = replied_ms_ + prng_.between(20, 2'000);
    request.integer = static_cast<int64_t>(at_ms);
    write(std::move(request), [this, at_ms](const Reply& reply) {
      token() = {at_ms, reply.outcome.dot.stamp};
      next_ = prng_.one_in(3) ? Step::kCreate : Step::kChange;
    });
  }

  void change() {
    if (prng_.one_in(4)) {
      return write({.what = What::kRemove, .arguments = {field_}}, [](const Reply&) {});
    }
    // A write that has not seen the TTL may get a lower timestamp.
    const auto leads_to = [this](Fate fate) {
      return [this, fate](const Reply& reply) {
        token().fate = reply.outcome.dot.stamp > token().ttl_stamp ? fate : Fate::kUnknown;
        token().renewed_ms = reply.cluster_ms;
      };
    };
    if (prng_.one_in(3)) {
      return write({.what = What::kPut, .arguments = {field_, TokenChecker::kSecondValue}},
                   leads_to(Fate::kOverwritten));
    }
    const int64_t time = prng_.one_in(2) ? types::kNoFieldTtl : int64_t{types::kFieldExpiryMsMax};
    write({.what = What::kExpireFields, .integer = time, .arguments = {field_}},
          leads_to(Fate::kRenewed));
  }

  void write(calls::TypedCall request, std::function<void(const Reply&)> on_applied) {
    if (cluster_.trace().on()) {
      cluster_.trace().add(cluster_.queue().now_us(),
                           "token " + field_ + ": request " +
                               std::to_string(static_cast<int>(request.what)) + ", time " +
                               std::to_string(request.integer));
    }
    Request asked = on_elements(workload_, 0, std::move(request));
    asked.is_mergeable = true;
    ask(workload_, std::move(asked), [this, on_applied](const Call& call, const Reply& reply) {
      if (!call.is_known()) {
        token().fate = Fate::kUnknown;
      } else if (reply.outcome.applied) {
        replied_ms_ = reply.cluster_ms;
        on_applied(reply);
      }
    });
  }

  TokenChecker::Token& token() { return checker_.tokens(workload_).token(field_); }

  Step next_ = Step::kCreate;
  size_t workload_ = 0;
  std::string field_;
  uint32_t count_ = 0;
  uint64_t replied_ms_ = 0;  // The cluster time of the last reply, from which TTLs are counted.
};

}  // namespace

std::unique_ptr<WorkloadClient> make_token_client(Workload::Kind kind, SimCluster& cluster,
                                                  WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<TokenClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
