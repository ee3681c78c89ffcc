#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "server/notifications/notification_message.h"

namespace kindred {

/// The interface through which Polls reaches other nodes and the local workers.
class PollPorts {
 public:
  virtual ~PollPorts() = default;
  /// Sends a message produced by encode_notifications(). Delivery is not guaranteed.
  virtual void send_notifications(NodeId to, std::string_view message) = 0;
  /// Sends a message that consists of `begin` followed by the large value `rest`, which must own
  /// its bytes.
  virtual void send_large_notifications(NodeId to, std::string_view begin, const Value& rest) {
    send_notifications(to, std::string(begin).append(rest.bytes()));
  }
  /// Queries this node's workers and passes the sum of their answers to `done`, always
  /// asynchronously.
  virtual void ask_workers(PollQuery question, std::function<void(Tally)> done) = 0;
};

/// Sends a query to all live members and adds up their answers. A member that times out still
/// receives queries, but is not waited for until it answers again. This class is not thread-safe.
class Polls {
 public:
  /// Receives the result. `all_answered` is true if every member contributed to it.
  using Done = std::function<void(Tally tally, bool all_answered)>;
  /// Whether a result includes the answers of all nodes, or only of this node.
  enum class Scope : uint8_t { kCluster, kNode };

  /// `ports` must outlive this object. `first_id` must be different each time the process starts.
  Polls(PollPorts& ports, uint64_t first_id) : ports_(ports), last_id_(first_id >> 1) {}

  void set_peers(const std::vector<NotificationPeer>& peers);
  void ask(PollQuery question, Scope scope, uint64_t deadline_ms, Done done);
  void receive(NodeId from, PollRequest ask);
  void receive(NodeId from, const PollReply& answer);
  /// Checks for timeouts. Call this about 20 times per second unless is_idle() is true.
  void tick(uint64_t now_ms);
  bool is_idle() const { return polls_.empty(); }

 private:
  static constexpr NodeId kOwn = 0;

  struct Poll {
    Done done;
    Tally tally;
    std::vector<NodeId> awaited;
    uint64_t deadline_ms = 0;
    bool all_answered = true;
  };

  void take(uint64_t id, NodeId from, const Tally& tally);
  void give_up_on(NodeId peer);

  PollPorts& ports_;
  uint64_t last_id_;
  std::vector<NotificationPeer> peers_;
  std::set<NodeId> silent_;
  std::map<uint64_t, Poll> polls_;  // Keyed by ID, so the oldest poll comes first.
};

}  // namespace kindred
