// Clients that change the scores of a few members of a sorted set, and read it by rank.
#include <algorithm>
#include <set>
#include <string>

#include "replication/types/zset/sorted_set.h"
#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class BoardClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  void act(size_t workload) override {
    const std::string member = std::to_string(prng_.below(16));
    const std::string score = types::score_bytes(static_cast<double>(prng_.below(8)));
    calls::TypedCall request{.what = calls::What::kSetScore, .arguments = {score, member}};
    switch (prng_.below(6)) {
      case 0:
        return ask(workload, range_of(workload, 0), [this](const Call& call, const Reply& reply) {
          check(call, items_of(reply.outcome));
        });
      case 1:
        request = {.what = calls::What::kRemove, .arguments = {member}};
        break;
      case 2:
        request.what = calls::What::kIncrementScore;
        break;
      default:
        break;
    }
    ask(workload, on_elements(workload, 0, request), [](const Call&, const Reply&) {});
  }

  void check(const Call& call, const std::vector<std::string>& items) {
    std::vector<std::pair<double, std::string>> ranked;
    std::set<std::string> members;
    for (size_t i = 0; i < items.size(); i += 2) {
      ranked.emplace_back(types::score_of(items[i + 1]), items[i]);
      members.insert(items[i]);
    }
    if (members.size() != ranked.size() || !std::is_sorted(ranked.begin(), ranked.end())) {
      cluster_.oracle().fail("a sorted set shows a member twice, or out of order:\n    " +
                             describe(call));
    }
  }
};

}  // namespace

std::unique_ptr<WorkloadClient> make_board_client(Workload::Kind kind, SimCluster& cluster,
                                                  WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<BoardClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
