#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "replication/causal/value.h"
#include "replication/ring/ring.h"
#include "replication/survey/topic.h"

namespace kindred::survey {

inline constexpr uint64_t kNever = UINT64_MAX;
/// A request is lost if its link is reconnecting, or if a new member does not yet know that it has
/// joined.
inline constexpr uint64_t kDefaultRepeatUs = 400'000;

struct Request {
  uint64_t id = 0;  // The id is 0 if the sender does not wait for an answer.
  Topic topic = Topic::kStatus;
  std::string body = {};
  /// Bytes that are too large to copy for each recipient. Only ordered topics have them. They are
  /// not among the fields, because they follow the encoded message in its frame.
  Value attachment = {};

  static void fields(auto& io, auto& self) {
    io.choice(self.topic, Topic{UINT8_MAX});  // A node ignores the topics that it does not know.
    io(self.id, self.body);
  }
  friend bool operator==(const Request&, const Request&) = default;
};

struct Reply {
  uint64_t id = 0;
  Topic topic = Topic::kStatus;
  std::string body = {};

  static void fields(auto& io, auto& self) { Request::fields(io, self); }
  friend bool operator==(const Reply&, const Reply&) = default;
};

using Message = std::variant<Request, Reply>;

/// Another member, as this node sees it.
struct Peer {
  NodeId id = 0;
  bool is_up = false;
  bool is_remote = false;  // True if the peer is in another data centre.
  friend bool operator==(const Peer&, const Peer&) = default;
};

struct Question {
  Topic topic = Topic::kStatus;
  std::string body = {};
  Value attachment = {};
  /// The nodes to ask, even while they are down. If it is empty, all live members are asked,
  /// including those that come up during the survey.
  std::vector<NodeId> nodes = {};
  bool asks_self = true;
  uint64_t deadline_us = kNever;

  // The remaining fields do not apply to ordered topics.
  uint64_t send_at_us = 0;
  /// The interval at which the request is repeated to the nodes that have not answered.
  uint64_t repeat_us = kDefaultRepeatUs;
  /// If true, `repeat_us` grows by 25 % with each transmission, up to kDefaultRepeatUs.
  bool backs_off = false;
  /// Called before each transmission. It may update the body, or cancel the survey.
  std::function<void(std::string* body, uint64_t now_us)> on_send = {};
  /// Sees each answer as it arrives, and may cancel the survey. If it returns false, the node
  /// counts as not having answered.
  std::function<bool(NodeId from, std::string_view answer, uint64_t now_us)> on_answer = {};
};

/// The answer of each node that gave one. The bytes have not been validated.
using Answers = std::map<NodeId, std::string>;
/// Sends an answer. It may be called later, and more than once.
using Respond = std::function<void(std::string answer)>;

/// Puts questions to the members of the cluster, and passes their questions to handlers
/// (docs/design/membership.md). It performs no I/O. Handlers and the callbacks of a question run
/// only within receive() and tick(), and may use this object. Times are monotonic microseconds. The
/// class is not thread-safe.
class Surveys {
 public:
  /// Sends a message to other nodes. Delivery is not guaranteed.
  using Send = std::function<void(std::span<const NodeId> nodes, Message message)>;
  /// Reports that next_deadline_us() has become earlier.
  using Wake = std::function<void(uint64_t deadline_us)>;
  /// A handler does not respond if the request is malformed or should be repeated.
  using Handler = std::function<void(NodeId from, const Request& request, const Respond& respond)>;
  using Done = std::function<void(Answers answers, uint64_t now_us)>;

  /// `id_seed` must be random, so that answers to an earlier process are ignored.
  Surveys(uint64_t id_seed, Send transmit, Wake wake = {})
      : send_(std::move(transmit)), wake_(std::move(wake)), last_id_(id_seed >> 1) {}

  /// Until the first call, this node has the id 0 and no peers. Returns whether anything has
  /// changed.
  bool set_members(NodeId own_id, std::vector<Peer> others);
  NodeId self() const { return self_; }
  const std::vector<Peer>& peers() const { return peers_; }
  /// Returns the other members that are up, in ascending order.
  const std::vector<NodeId>& live_peers() const { return live_peers_; }
  bool is_live(NodeId node) const;
  /// Returns whether the node has missed the deadline of an ordered topic, and has not answered on
  /// one since. No ordered survey waits for it, so that a hung node delays clients only once.
  bool is_overdue(NodeId node) const { return overdue_.contains(node); }

  void serve(Topic topic, Handler handler) { handlers_[topic] = std::move(handler); }
  /// Calls `done` once each node has answered or gone down, or at the deadline. Returns the
  /// survey's id, which is not 0.
  uint64_t ask(Question question, Done done);
  /// Ends a survey without calling its `done`. Does nothing if it has ended already.
  void cancel(uint64_t id) { open_.erase(id); }
  /// Sends a request once, and does not wait for answers.
  void tell(std::vector<NodeId> nodes, Topic topic, std::string body, Value attachment = {});

  void receive(NodeId from, Message message, uint64_t now_us);
  /// Sends and repeats requests, and ends surveys, until nothing more is due. Extra calls are
  /// harmless.
  void tick(uint64_t now_us);
  uint64_t next_deadline_us() const { return due_us_; }

 private:
  struct Survey {
    Question question;
    Done done;
    Answers answers = {};
  };

  bool is_member(NodeId node) const;
  void send(std::vector<NodeId> nodes, Message message);
  void schedule(uint64_t due_us);
  void take_reply(NodeId from, Reply reply, uint64_t now_us);
  std::vector<NodeId> unanswered(const Survey& survey) const;
  bool is_complete(const Survey& survey) const;
  void advance(uint64_t id, uint64_t now_us);
  void finish(uint64_t id, uint64_t now_us);

  const Send send_;
  const Wake wake_;
  NodeId self_ = 0;
  std::vector<Peer> peers_;
  std::vector<NodeId> live_peers_;
  std::set<NodeId> overdue_;
  std::map<Topic, Handler> handlers_;
  std::map<uint64_t, Survey> open_;
  std::vector<Message> to_self_;  // The messages that the next tick() delivers to this node.
  uint64_t last_id_;
  uint64_t due_us_ = kNever;
};

}  // namespace kindred::survey
