// Clients that count visitors in a HyperLogLog.
#include <string>

#include "tests/sim/workloads/workload_client.h"

namespace kindred::sim {

namespace {

class VisitorClient final : public WorkloadClient {
 public:
  using WorkloadClient::WorkloadClient;

 private:
  void act(size_t workload) override {
    if (!prng_.one_in(10)) {
      return think();  // Requests are kept rare, because each one visits all registers.
    }
    const std::string visitor = std::to_string(prng_.next());
    ask(workload,
        on_elements(workload, 0, {.what = calls::What::kAddHashed, .arguments = {visitor}}),
        [this, workload, visitor](const Call& call, const Reply&) {
          checker_.counted(workload, visitor, call.is_known());
        });
  }
};

}  // namespace

std::unique_ptr<WorkloadClient> make_visitor_client(Workload::Kind kind, SimCluster& cluster,
                                                    WorkloadChecker& judge, uint32_t number) {
  return std::make_unique<VisitorClient>(kind, cluster, judge, number);
}

}  // namespace kindred::sim
