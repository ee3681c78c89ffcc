#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "replication/health/cluster_health.h"
#include "replication/membership/membership.h"
#include "server/node/cluster/tls_roster.h"
#include "server/node/node_context.h"
#include "server/report/cluster_report.h"

namespace kindred::node {

/// Runs the commands that collect answers from all nodes, such as RING REPORT and DBSIZE
/// (docs/design/tools.md). Use it on the main thread.
class ClusterReporter {
 public:
  struct Request {
    worker::Requester requester;
    resp::RespVersion version = resp::RespVersion::kResp2;
    bool with_partitions = false;
  };

  ClusterReporter(const NodeContext& context, survey::Surveys& surveys,
                  const membership::Membership& membership, const health::ClusterHealth& health,
                  const TlsRoster& tls)
      : context_(context), surveys_(surveys), membership_(membership), health_(health), tls_(tls) {}

  /// Implements RING REPORT. It passes the encoded reply to the requester's text_done() within
  /// about a second. Requests share one survey and its result, so the cost to the cluster does not
  /// grow with the number of clients that poll.
  void answer(const Request& request);
  /// Puts a question to all nodes, and passes the result to the requester's survey_done().
  void ask_all(worker::Requester requester, survey::Topic topic, std::string body);
  /// See NodeService::count_keys().
  void count_keys(worker::Requester requester, DatabaseId database);

 private:
  bool is_report_current() const;
  void surveyed(const survey::Answers& answers, uint64_t now_us);
  report::Observation observe(const survey::Answers& answers) const;
  void reply(const Request& request);

  const NodeContext& context_;
  survey::Surveys& surveys_;
  const membership::Membership& membership_;
  const health::ClusterHealth& health_;
  const TlsRoster& tls_;

  std::vector<Request> waiting_;  // A survey is running while this is not empty.
  std::unique_ptr<const report::ClusterReport> report_;
  uint64_t reported_us_ = 0;
  health::LocalView reported_view_;  // A change of this node's own view outdates `report_` at once.
  /// The encodings of `report_`, by protocol version and by whether they list the partitions.
  std::map<std::pair<resp::RespVersion, bool>, std::string> replies_;
};

}  // namespace kindred::node
