#pragma once

#include <functional>
#include <memory>
#include <string_view>
#include <vector>

#include "server/io/loop.h"
#include "server/news/change_feed.h"
#include "server/news/polls.h"
#include "server/node/node_shared.h"
#include "server/node/worker.h"

namespace kindred {

/// Runs a node's Polls and its ChangeFeed: gives them time, the workers and the links. Worker 0's
/// thread.
class NewsDesk final : private PollPorts, private ChangeFeedPorts {
 public:
  struct Outlets {
    /// The payload of a frame of kind kPublication.
    std::function<void(NodeId to, std::string_view payload)> send;
    /// The same in two pieces, of which the second is large.
    std::function<void(NodeId to, std::string_view begin, const Value& rest)> send_large;
    /// See ChangeFeedPorts.
    std::function<void(uint32_t classes)> adopt_classes;
  };

  /// `workers` and `shared` outlive the desk.
  NewsDesk(std::vector<std::unique_ptr<Worker>>& workers, NodeShared& shared, Outlets outlets);

  /// `sets_events_for_all`: a client gave notify-keyspace-events.
  void set_config(const Config& config, bool sets_events_for_all);
  void set_peers(std::vector<NewsPeer> peers);
  /// Asks all members.
  void poll(Question question, Polls::Done done);
  /// NodeService::poll().
  void poll(Asker asker, Question question);
  void tell_changes(Changes changes);
  /// False where it is malformed.
  [[nodiscard]] bool receive(NodeId from, std::string_view payload);

 private:
  Now now() { return workers_.front()->refresh_now(); }
  void ask(Question question, Polls::Scope scope, Polls::Done done);
  void post_changes(Changes changes, bool with_keys);
  void tick();
  void keep_ticking();

  void send_news(NodeId to, std::string_view message) override { outlets_.send(to, message); }
  void send_large_news(NodeId to, std::string_view begin, const Value& rest) override {
    outlets_.send_large(to, begin, rest);
  }
  void ask_workers(Question question, std::function<void(Tally)> done) override;
  void deliver(Changes changes) override { post_changes(std::move(changes), /*with_keys=*/true); }
  void gather(uint32_t wanted) override;
  void adopt_classes(uint32_t classes) override { outlets_.adopt_classes(classes); }
  bool is_shown_here(uint8_t database, std::string_view key) override;

  std::vector<std::unique_ptr<Worker>>& workers_;
  NodeShared& shared_;
  const Outlets outlets_;
  std::vector<NewsPeer> peers_;
  Polls::Scope scope_ = Polls::Scope::kCluster;
  uint32_t patience_ms_ = 0;
  uint64_t tracked_us_ = 0;  // when a client last did
  Polls polls_;
  ChangeFeed feed_;
  Timer tick_;
};

}  // namespace kindred
