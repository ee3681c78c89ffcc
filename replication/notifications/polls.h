#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <vector>

#include "replication/notifications/notification_ports.h"

namespace kindred::notifications {

/// Sends a query to all live members and adds up their answers. A member that times out still
/// receives queries, but is not waited for until it answers again. This class is not thread-safe.
class Polls {
 public:
  /// Receives the result. `all_answered` is true if every member contributed to it.
  using Done = std::function<void(Tally tally, bool all_answered)>;
  /// Whether a result includes the answers of all nodes, of this node's data centre, or only of
  /// this node.
  enum class Scope : uint8_t { kCluster, kSite, kNode };

  /// `ports` must outlive this object. `first_id` must be different each time the process starts.
  Polls(NotificationPorts& ports, uint64_t first_id) : ports_(ports), last_id_(first_id >> 1) {}

  void set_peers(const std::vector<NotificationPeer>& peers);
  void ask(PollQuery query, Scope scope, uint64_t deadline_ms, Done done);
  void receive(NodeId from, PollRequest ask);
  void receive(NodeId from, const PollReply& answer);
  /// Checks for timeouts. Call this about 20 times per second unless is_idle() is true.
  void tick(uint64_t now_ms);
  bool is_idle() const { return polls_.empty(); }

 private:
  static constexpr NodeId kLocalNode = 0;

  struct Poll {
    Done done;
    Tally tally;
    std::vector<NodeId> awaited;
    uint64_t deadline_ms = 0;
    bool all_answered = true;
  };

  void add_answer(uint64_t id, NodeId from, const Tally& tally);
  void give_up_on(NodeId peer);

  NotificationPorts& ports_;
  uint64_t last_id_;
  std::vector<NotificationPeer> peers_;
  std::set<NodeId> unresponsive_;
  std::map<uint64_t, Poll> polls_;  // Keyed by ID, so the oldest poll comes first.
};

}  // namespace kindred::notifications
