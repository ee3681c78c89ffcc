#pragma once

#include <functional>
#include <string_view>
#include <vector>

#include "server/node/cluster/actor_names.h"
#include "server/node/cluster/control_channel.h"
#include "server/node/cluster/key_counts.h"
#include "server/node/cluster/view_publisher.h"
#include "server/node/disk/backups.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Runs the commands that collect answers from other nodes (DBSIZE, DCONTEXT and RING BACKUP), and
/// answers the same queries from those nodes.
class ClusterQueries final : private KeyCountPorts {
 public:
  ClusterQueries(const NodeContext& context, ControlChannel& channel, ViewPublisher& views,
                 Backups& backups)
      : context_(context), channel_(channel), views_(views), backups_(backups) {}

  void count_keys(worker::Requester requester, DatabaseId database);
  void name_actors(worker::Requester requester, std::vector<ActorId> actors);
  void backup(const session::BackupRequest& request, Backups::Done done);
  /// Handles a peer's query or answer, and ignores other messages.
  void receive(const peer::LinkHello& from, const peer::ControlMessage& message);

 private:
  void count_own_keys(DatabaseId database, const std::vector<uint16_t>& partitions,
                      const std::function<void(uint64_t)>& done);
  void find_own_actors(const std::vector<ActorId>& actors,
                       const std::function<void(const std::vector<ActorId>&)>& done);
  void expire_queries();
  void stop_idle_timer();

  std::vector<NodeId> reachable_replicas(uint16_t partition) override {
    return views_.reachable_replicas(partition);
  }
  bool is_node_reachable(NodeId node) override { return channel_.is_node_reachable(node); }
  void ask_count(NodeId holder, uint64_t query, DatabaseId database,
                 std::vector<uint16_t> partitions) override;
  void counted(worker::Requester requester, uint64_t keys) override {
    context_.workers.reply_number(requester, "", keys);
  }
  void count_failed(worker::Requester requester, std::string_view error) override {
    context_.workers.reply_status(requester, error);
  }

  const NodeContext& context_;
  ControlChannel& channel_;
  ViewPublisher& views_;
  Backups& backups_;
  KeyCounts key_counts_{*this};
  ActorNames actor_names_{channel_};
  io::Timer timer_{context_.workers.main_loop(), [this] { expire_queries(); }};
  uint64_t last_query_id_ = 0;
};

}  // namespace kindred::node
