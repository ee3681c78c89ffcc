// Clients that count visitors in a HyperLogLog.
#include <string>

#include "tests/sim/contest_client.h"

namespace kindred::sim {

namespace {

class VisitorClient final : public ContestClient {
 public:
  using ContestClient::ContestClient;

 private:
  void act(size_t contest) override {
    if (!prng_.one_in(10)) {
      return think();  // Requests are kept rare, because each one visits all registers.
    }
    const std::string visitor = std::to_string(prng_.next());
    ask(contest,
        on_elements(contest, 0, {.what = ElementRequest::What::kAddHashed, .arguments = {visitor}}),
        [this, contest, visitor](const Call& call, const Reply&) {
          judge_.counted(contest, visitor, call.is_known());
        });
  }
};

}  // namespace

std::unique_ptr<ContestClient> make_visitor_client(Contest::Kind kind, SimCluster& cluster,
                                                   ContestJudge& judge, uint32_t number) {
  return std::make_unique<VisitorClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
