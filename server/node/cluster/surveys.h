#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "protocol/peer/control/peer_messages.h"
#include "server/node/cluster/control_channel.h"
#include "server/session/service/admin_requests.h"

namespace kindred::node {

/// Puts a question to this node and to every live member, and answers the questions of other nodes.
/// Times are monotonic microseconds. Use it on the main thread.
class Surveys {
 public:
  using Respond = std::function<void(std::string answer)>;
  /// Calls `respond` on the main thread, now or later, or not at all if the request is malformed or
  /// should be repeated. `request` is valid only during the call, and may arrive more than once.
  using Handler = std::function<void(std::string_view request, Respond respond)>;
  using Done = std::function<void(session::SurveyResult result)>;

  /// `id_seed` must be random, so that answers to an earlier process are ignored.
  Surveys(ControlChannel& channel, uint64_t id_seed) : channel_(channel), last_id_(id_seed) {}

  void serve(peer::SurveyTopic topic, Handler handler) { handlers_[topic] = std::move(handler); }

  /// Calls `done` once each node has answered or gone down, or after `timeout_us`. That may happen
  /// during this call. If `only` is not 0, no other node is asked.
  void ask(peer::SurveyTopic topic, std::string request, uint64_t timeout_us, uint64_t now_us,
           Done done, NodeId only = 0);

  void receive(NodeId from, const peer::SurveyRequest& request);
  void receive(NodeId from, peer::SurveyReply reply);
  /// Repeats unanswered requests and checks for timeouts. Call it regularly unless idle() is true.
  void tick(uint64_t now_us);
  bool idle() const { return open_.empty(); }

 private:
  struct Survey {
    peer::SurveyRequest request;
    NodeId self = 0;  // This node's id when the survey began, which is 0 before it has joined.
    uint64_t deadline_us = 0;
    Done done;
    NodeId only = 0;
    uint64_t resend_us = 0;
    std::map<NodeId, std::string> answers = {};

    bool asks(NodeId node) const { return only == 0 || only == node; }
  };

  void handle(const peer::SurveyRequest& request, Respond respond);
  std::vector<NodeId> awaited_peers(const Survey& survey) const;
  bool is_complete(const Survey& survey) const;
  void send(Survey& survey, uint64_t now_us);
  void finish(uint64_t id);

  ControlChannel& channel_;
  std::map<peer::SurveyTopic, Handler> handlers_;
  std::map<uint64_t, Survey> open_;
  uint64_t last_id_;
};

}  // namespace kindred::node
