#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "protocol/peer/control/peer_messages.h"
#include "server/node/cluster/control_channel.h"
#include "server/node/disk/checkpoints.h"
#include "server/node/disk/node_directory.h"
#include "server/session/service/ring_metrics.h"

namespace kindred::node {

/// Implements RING BACKUP, which makes each member write a backup of its own data.
class Backups {
 public:
  /// Receives one result per member, in RingMetrics::backups.
  using Done = std::function<void(session::RingMetrics&&)>;

  Backups(const NodeDirectory& directory, Checkpoints& checkpoints, ControlChannel& channel)
      : directory_(directory), checkpoints_(checkpoints), channel_(channel) {}

  /// Starts a backup with a unique `id`. Call expire() periodically until idle() is true.
  void begin(uint64_t id, const session::BackupRequest& request, Done done);
  /// Records a member's result. Late and repeated results are ignored.
  void add_result(uint64_t id, NodeId member, const std::string& error,
                  const std::string& directory);
  /// Stops waiting for peers that are down or have missed the deadline.
  void expire(uint64_t now_us);
  bool idle() const { return queries_.empty(); }
  /// Writes the backup that a peer has requested, and sends it the result.
  void serve(const peer::LinkHello& from, const peer::MakeBackup& request);

 private:
  struct Query {
    Done done;
    std::vector<NodeId> missing;  // The members that have not answered yet.
    session::RingMetrics results;
    uint64_t deadline_us = 0;
  };

  void make_backup(const std::string& name, const Checkpoints::Done& done);

  const NodeDirectory& directory_;
  Checkpoints& checkpoints_;
  ControlChannel& channel_;
  std::map<uint64_t, Query> queries_;
};

}  // namespace kindred::node
