#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "server/io/loop.h"
#include "server/node/node_shared.h"
#include "server/node/worker.h"
#include "server/notifications/change_feed.h"
#include "server/notifications/polls.h"

namespace kindred {

/// Runs cluster-wide queries (Polls) and key change notifications (ChangeFeed) for a node, by
/// connecting them to the clock, the workers and the peer links. It runs on worker 0's thread.
class NotificationService final : private PollPorts, private ChangeFeedPorts {
 public:
  struct Outlets {
    /// Sends `payload` in a kPublication frame.
    std::function<void(NodeId to, std::string_view payload)> send;
    /// Sends a kPublication frame whose payload is `begin` followed by the large value `rest`.
    std::function<void(NodeId to, std::string_view begin, const Value& rest)> send_large;
    /// Applies a notify-keyspace-events value that was set by CONFIG SET on another node.
    std::function<void(uint32_t classes)> adopt_classes;
  };

  /// `workers` and `shared` must outlive this object.
  NotificationService(std::vector<std::unique_ptr<Worker>>& workers, NodeShared& shared,
                      Outlets outlets);

  /// Applies the settings. `sets_events_for_all` is true if a client set notify-keyspace-events,
  /// which then spreads to all nodes.
  void set_config(const Config& config, bool sets_events_for_all);
  void set_peers(std::vector<NotificationPeer> peers);
  /// Sends a query to all members.
  void poll(PollQuery question, Polls::Done done);
  /// Sends a query on behalf of a client, and delivers the summed answers to the client's worker.
  void poll(Requester requester, PollQuery question);
  void publish_changes(Changes changes);
  /// Handles a peer's kPublication payload. Returns false if it is malformed.
  [[nodiscard]] bool receive(NodeId from, std::string_view payload);

 private:
  Now now() { return workers_.front()->refresh_now(); }
  void ask(PollQuery question, Polls::Scope scope, Polls::Done done);
  void post_changes(Changes changes, bool with_keys);
  void tick();
  void keep_ticking();

  void send_notifications(NodeId to, std::string_view message) override {
    outlets_.send(to, message);
  }
  void send_large_notifications(NodeId to, std::string_view begin, const Value& rest) override {
    outlets_.send_large(to, begin, rest);
  }
  void ask_workers(PollQuery question, std::function<void(Tally)> done) override;
  void deliver(Changes changes) override { post_changes(std::move(changes), /*with_keys=*/true); }
  void gather(uint32_t wanted) override;
  void adopt_classes(uint32_t classes) override { outlets_.adopt_classes(classes); }
  bool is_advertised_here(uint8_t database, std::string_view key) override;

  std::vector<std::unique_ptr<Worker>>& workers_;
  NodeShared& shared_;
  const Outlets outlets_;
  std::vector<NotificationPeer> peers_;
  Polls::Scope scope_ = Polls::Scope::kCluster;
  uint32_t timeout_ms_ = 0;
  uint64_t tracked_us_ = 0;  // The last time at which any client had CLIENT TRACKING enabled.
  Polls polls_;
  ChangeFeed feed_;
  Timer tick_;
};

}  // namespace kindred
