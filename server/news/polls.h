#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "server/news/news_message.h"

namespace kindred {

/// What Polls can make happen.
class PollPorts {
 public:
  virtual ~PollPorts() = default;
  /// `message`: of encode_news(). May be lost.
  virtual void send_news(NodeId to, std::string_view message) = 0;
  /// The same for a message whose last bytes are many, and owned.
  virtual void send_large_news(NodeId to, std::string_view begin, const Value& rest) {
    send_news(to, std::string(begin).append(rest.bytes()));
  }
  /// `done` gets the sum over this node's workers, never within the call.
  virtual void ask_workers(Question question, std::function<void(Tally)> done) = 0;
};

/// Asks all members that are up, and adds up their answers. A member that lets a poll run out is
/// still asked, but not waited for until it has answered again. One thread.
class Polls {
 public:
  /// `all_answered`: every member did.
  using Done = std::function<void(Tally tally, bool all_answered)>;
  enum class Scope : uint8_t { kCluster, kNode };  // whose answers count

  /// `ports` outlives the polls. `first_id` differs from run to run.
  Polls(PollPorts& ports, uint64_t first_id) : ports_(ports), last_id_(first_id >> 1) {}

  void set_peers(const std::vector<NewsPeer>& peers);
  void ask(Question question, Scope scope, uint64_t deadline_ms, Done done);
  void receive(NodeId from, PollAsk ask);
  void receive(NodeId from, const PollAnswer& answer);
  /// Some twenty times a second while it is not idle.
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
  std::vector<NewsPeer> peers_;
  std::set<NodeId> silent_;
  std::map<uint64_t, Poll> polls_;  // the oldest first
};

}  // namespace kindred
