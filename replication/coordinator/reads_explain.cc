// Implements DEXPLAIN, which reports the state of a key on each replica.
#include <algorithm>
#include <utility>
#include <vector>

#include "replication/coordinator/reads.h"

namespace kindred {

void Reads::report(Op& op, NodeId node, bool whole, const State& state) {
  ReplicaReport report;
  report.node = node;
  report.up = true;
  report.answered = true;
  report.whole = whole;
  report.state = state;
  report.state.own();
  op.read.reports.push_back(std::move(report));
}

void Reads::finish_explain(Op& op, Now now) {
  Outcome outcome;
  std::vector<ReplicaReport>& reports = op.read.reports;
  for (const NodeId node : core_.holders(op.key.partition())) {
    const auto found =
        std::find_if(reports.begin(), reports.end(),
                     [node](const ReplicaReport& report) { return report.node == node; });
    if (found != reports.end()) {
      outcome.replicas.push_back(std::move(*found));
    } else {
      ReplicaReport absent;
      absent.node = node;
      absent.up = core_.is_up(node);
      outcome.replicas.push_back(std::move(absent));
    }
  }
  outcome.state = std::move(op.read.merged);
  parts_.requests.end(op, std::move(outcome), now);
}

}  // namespace kindred
