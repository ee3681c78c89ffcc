#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "server/ctl/node_client.h"
#include "server/terminal/terminal.h"

namespace kindred::ctl {

/// Shows the progress of a committed membership change. If its node leaves or fails, it turns to
/// another member.
class ChangeWatcher {
 public:
  /// `report` came from `node`.
  ChangeWatcher(const NodeClient& node, const Json& report);

  /// Blocks until the cluster has reached `epoch` and no data is moving. Returns a failure if no
  /// member answers, or if the transfers are reported as stalled for `stall_timeout`.
  std::optional<Failure> wait(uint64_t epoch, std::chrono::seconds stall_timeout);

 private:
  std::optional<Json> next_report();
  void show(const Json& transfers);

  std::string cluster_id_;
  std::vector<client::Endpoint> members_;  // The first is the one in use.
  std::optional<NodeClient> node_;
  terminal::ProgressBar bar_;
};

}  // namespace kindred::ctl
