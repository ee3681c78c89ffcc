#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <vector>

#include "server/node/cluster/control_channel.h"
#include "server/node/cluster/key_counts.h"
#include "server/node/cluster/surveys.h"
#include "server/node/cluster/view_publisher.h"
#include "server/node/disk/backups.h"
#include "server/node/node_context.h"

namespace kindred::node {

/// Runs the commands that collect answers from other nodes (such as DBSIZE and RING BACKUP), and
/// answers the same queries from those nodes.
class ClusterQueries final : private KeyCountPorts {
 public:
  ClusterQueries(const NodeContext& context, ControlChannel& channel, ViewPublisher& views,
                 Backups& backups);

  void count_keys(worker::Requester requester, DatabaseId database);
  void backup(const session::BackupRequest& request, Backups::Done done);

  /// Sets the function that gives this node's answer to surveys on a topic.
  void serve(peer::SurveyTopic topic, Surveys::Handler handler) {
    surveys_.serve(topic, std::move(handler));
  }
  /// Puts a question to all nodes, and waits for their answers for at most `timeout_ms`.
  void survey(peer::SurveyTopic topic, std::string request, Surveys::Done done,
              uint64_t timeout_ms = 1000);
  /// Handles a peer's query or answer, and ignores other messages.
  void receive(const peer::LinkHello& from, const peer::ControlMessage& message);

 private:
  void count_own_keys(std::string_view request, const Surveys::Respond& respond);
  void start_timer();
  void expire_queries();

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
  Surveys surveys_;
  io::Timer timer_{context_.workers.main_loop(), [this] { expire_queries(); }};
};

}  // namespace kindred::node
