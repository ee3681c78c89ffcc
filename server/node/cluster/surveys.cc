#include "server/node/cluster/surveys.h"

#include <utility>

namespace kindred::node {

namespace {

/// A request is lost if its link is reconnecting, or if a new member does not yet know that it has
/// joined.
constexpr uint64_t kSurveyResendUs = 400'000;

}  // namespace

void Surveys::ask(peer::SurveyTopic topic, std::string request, uint64_t timeout_us,
                  uint64_t now_us, Done done, NodeId only) {
  const peer::SurveyRequest message{++last_id_, topic, std::move(request)};
  const NodeId self = channel_.self_id();
  Survey& survey = open_[message.id] = {message, self, now_us + timeout_us, std::move(done), only};
  send(survey, now_us);
  if (!survey.asks(self)) {
    return;
  }
  handle(message, [this, self, id = message.id](std::string answer) {
    receive(self, peer::SurveyReply{id, std::move(answer)});
  });
}

void Surveys::receive(NodeId from, const peer::SurveyRequest& request) {
  handle(request, [this, from, id = request.id](std::string answer) {
    channel_.send_frame(
        from, peer::control_frame(channel_.origin(), peer::SurveyReply{id, std::move(answer)}));
  });
}

void Surveys::receive(NodeId from, peer::SurveyReply reply) {
  if (const auto found = open_.find(reply.id); found != open_.end()) {
    found->second.answers[from] = std::move(reply.bytes);
    if (is_complete(found->second)) {
      finish(reply.id);
    }
  }
}

void Surveys::tick(uint64_t now_us) {
  std::vector<uint64_t> ended;
  for (auto& [id, survey] : open_) {
    if (now_us >= survey.deadline_us || is_complete(survey)) {
      ended.push_back(id);
    } else if (now_us >= survey.resend_us) {
      send(survey, now_us);
    }
  }
  for (const uint64_t id : ended) {
    finish(id);
  }
}

void Surveys::handle(const peer::SurveyRequest& request, Respond respond) {
  if (const auto handler = handlers_.find(request.topic); handler != handlers_.end()) {
    handler->second(request.bytes, std::move(respond));
  }
}

std::vector<NodeId> Surveys::awaited_peers(const Survey& survey) const {
  std::vector<NodeId> peers = channel_.live_peers();
  std::erase_if(peers,
                [&](NodeId peer) { return !survey.asks(peer) || survey.answers.contains(peer); });
  return peers;
}

bool Surveys::is_complete(const Survey& survey) const {
  return (!survey.asks(survey.self) || survey.answers.contains(survey.self)) &&
         awaited_peers(survey).empty();
}

void Surveys::send(Survey& survey, uint64_t now_us) {
  survey.resend_us = now_us + kSurveyResendUs;
  const std::string frame = peer::control_frame(channel_.origin(), survey.request);
  for (const NodeId peer : awaited_peers(survey)) {
    channel_.send_frame(peer, frame);
  }
}

void Surveys::finish(uint64_t id) {
  Survey survey = std::move(open_.extract(id).mapped());
  session::SurveyResult result;
  if (const auto cluster = channel_.cluster_config()) {
    for (const membership::Member& member : cluster->members) {
      const auto answer =
          survey.answers.find(member.id == channel_.self_id() ? survey.self : member.id);
      if (answer != survey.answers.end()) {
        result.answers.push_back({member.id, member.name, std::move(answer->second)});
      } else {
        result.missing.push_back(member.name);
      }
    }
  } else if (survey.answers.contains(survey.self)) {
    result.answers.push_back({survey.self, "", std::move(survey.answers.at(survey.self))});
  }
  survey.done(std::move(result));
}

}  // namespace kindred::node
