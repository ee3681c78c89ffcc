#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/resp/writer.h"
#include "replication/notifications/changes.h"
#include "replication/notifications/poll_query.h"
#include "server/session/pubsub/channels.h"

namespace kindred::session {

/// Delivers pub/sub messages, keyspace events and MONITOR lines to the clients of one worker.
class PubSub {
 public:
  /// The count of a channel in an answer to PUBSUB CHANNELS if the pattern took too long to match.
  static constexpr uint64_t kUndecided = uint64_t{1} << 40;

  using Write = std::function<void(resp::ReplyWriter&)>;
  /// Sends a push message to a session by calling the given function with the session's writer.
  using Push = std::function<void(SessionId, const Write&)>;
  /// Disconnects a session for the given reason.
  using Kill = std::function<void(SessionId, std::string_view)>;

  /// `node_monitors` counts the MONITOR clients of all workers and must outlive this object.
  PubSub(std::atomic<uint32_t>& node_monitors, Push push, Kill kill = {})
      : node_monitors_(node_monitors), push_(std::move(push)), kill_(std::move(kill)) {}

  Channels& channels() { return channels_; }
  /// Delivers a message to this worker's subscribers and returns their number.
  size_t publish(const Publication& publication);
  /// Publishes the keyspace events that `classes`, a mask of event_class bits, enables.
  void publish_events(const notifications::Changes& changes, uint32_t classes);
  /// Answers a query about pub/sub. Returns an empty tally for other kinds of query.
  notifications::Tally answer(const notifications::PollQuery& query);

  /// Returns whether any client of this node is running MONITOR.
  bool is_monitored() const { return node_monitors_.load(std::memory_order_relaxed) != 0; }
  void add_monitor(SessionId id);
  void remove_monitor(SessionId id);
  /// Sends a line, which may come from any worker, to this worker's MONITOR clients.
  void send_to_monitors(std::string_view line);

 private:
  /// Calls `visit(pattern, listeners)` for each subscribed pattern that matches the channel.
  void visit_matching(std::string_view channel, const auto& visit);

  std::atomic<uint32_t>& node_monitors_;
  Push push_;
  Kill kill_;
  Channels channels_;
  std::vector<SessionId> monitors_;
};

}  // namespace kindred::session
