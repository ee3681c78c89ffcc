#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "replication/health/cluster_health.h"
#include "replication/membership/membership.h"
#include "server/node/cluster/cluster_queries.h"
#include "server/report/cluster_report.h"

namespace kindred::node {

/// Implements RING REPORT (docs/design/tools.md). Requests share one survey and its result, so the
/// cost to the cluster does not grow with the number of clients that poll. Use it on the main
/// thread.
class ClusterReporter {
 public:
  struct Request {
    worker::Requester requester;
    resp::RespVersion version = resp::RespVersion::kResp2;
    bool with_partitions = false;
  };

  ClusterReporter(const NodeContext& context, ClusterQueries& queries,
                  const membership::Membership& membership, const health::ClusterHealth& health)
      : context_(context), queries_(queries), membership_(membership), health_(health) {}

  /// Passes the encoded reply to the requester's text_done() within about a second.
  void answer(const Request& request);

 private:
  bool is_report_current() const;
  void surveyed(const session::SurveyResult& result);
  report::Observation observe(const session::SurveyResult& result) const;
  void reply(const Request& request);

  const NodeContext& context_;
  ClusterQueries& queries_;
  const membership::Membership& membership_;
  const health::ClusterHealth& health_;

  std::vector<Request> waiting_;  // A survey is running while this is not empty.
  std::unique_ptr<const report::ClusterReport> report_;
  uint64_t reported_us_ = 0;
  health::LocalView reported_view_;  // A change of this node's own view outdates `report_` at once.
  /// The encodings of `report_`, by protocol version and by whether they list the partitions.
  std::map<std::pair<resp::RespVersion, bool>, std::string> replies_;
};

}  // namespace kindred::node
