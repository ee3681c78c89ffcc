#include "replication/survey/surveys.h"

#include <algorithm>

#include "replication/base/assert.h"

namespace kindred::survey {

bool Surveys::set_members(NodeId own_id, std::vector<Peer> others) {
  if (own_id == self_ && others == peers_) {
    return false;
  }
  self_ = own_id;
  peers_ = std::move(others);
  live_peers_.clear();
  for (const Peer& peer : peers_) {
    if (peer.is_up) {
      live_peers_.push_back(peer.id);
    }
  }
  std::ranges::sort(live_peers_);
  std::erase_if(overdue_, [this](NodeId node) { return !is_live(node); });
  // A former member must not count towards a majority of the members. Neither must the answer that
  // this node gave before it joined, because it answers again under its new id.
  for (auto& [id, survey] : open_) {
    if (survey.question.nodes.empty()) {
      std::erase_if(survey.answers,
                    [this](const auto& answer) { return !is_member(answer.first); });
    }
  }
  schedule(open_.empty() ? kNever : 0);
  return true;
}

bool Surveys::is_member(NodeId node) const {
  return node == self_ || std::ranges::count(peers_, node, &Peer::id) != 0;
}

bool Surveys::is_live(NodeId node) const {
  return node == self_ || std::ranges::binary_search(live_peers_, node);
}

uint64_t Surveys::ask(Question question, Done done) {
  const uint64_t id = ++last_id_;
  if (is_ordered(question.topic)) {
    KINDRED_ASSERT(!question.nodes.empty(),
                   "A request that is sent only once cannot include nodes that come up later.");
    send(question.nodes,
         Request{id, question.topic, std::move(question.body), std::move(question.attachment)});
    question.send_at_us = kNever;
  }
  schedule(std::min(question.send_at_us, question.deadline_us));
  open_.emplace_hint(open_.end(), id, Survey{std::move(question), std::move(done)});
  return id;
}

void Surveys::tell(std::vector<NodeId> nodes, Topic topic, std::string body, Value attachment) {
  send(std::move(nodes), Request{0, topic, std::move(body), std::move(attachment)});
}

void Surveys::send(std::vector<NodeId> nodes, Message message) {
  if (std::erase(nodes, self_) != 0) {
    to_self_.push_back(message);
    schedule(0);
  }
  if (!nodes.empty()) {
    send_(nodes, std::move(message));
  }
}

void Surveys::schedule(uint64_t due_us) {
  if (due_us < due_us_) {
    due_us_ = due_us;
    if (wake_) {
      wake_(due_us);
    }
  }
}

void Surveys::receive(NodeId from, Message message, uint64_t now_us) {
  const auto* request = std::get_if<Request>(&message);
  if (request == nullptr) {
    take_reply(from, std::get<Reply>(std::move(message)), now_us);
  } else if (const auto handler = handlers_.find(request->topic); handler != handlers_.end()) {
    handler->second(from, *request,
                    [this, from, id = request->id, topic = request->topic](std::string answer) {
                      send({from}, Reply{id, topic, std::move(answer)});
                    });
  }
}

void Surveys::take_reply(NodeId from, Reply reply, uint64_t now_us) {
  if (is_ordered(reply.topic)) {
    overdue_.erase(from);
  }
  const auto found = open_.find(reply.id);
  if (found == open_.end()) {
    return;
  }
  Survey& survey = found->second;
  const std::vector<NodeId>& nodes = survey.question.nodes;
  if (nodes.empty() ? !is_member(from) : std::ranges::count(nodes, from) == 0) {
    return;
  }
  // The callback is copied, because cancelling the survey destroys the original.
  if (const auto on_answer = survey.question.on_answer;
      on_answer && (!on_answer(from, reply.body, now_us) || !open_.contains(reply.id))) {
    return;
  }
  survey.answers[from] = std::move(reply.body);
  if (is_complete(survey)) {
    finish(reply.id, now_us);
  }
}

std::vector<NodeId> Surveys::unanswered(const Survey& survey) const {
  std::vector<NodeId> nodes = survey.question.nodes;
  if (nodes.empty()) {
    nodes = live_peers_;
    nodes.insert(nodes.end(), survey.question.asks_self ? 1 : 0, self_);
  }
  std::erase_if(nodes, [&](NodeId node) { return survey.answers.contains(node); });
  return nodes;
}

bool Surveys::is_complete(const Survey& survey) const {
  return std::ranges::none_of(unanswered(survey), [&](NodeId node) {
    return is_live(node) && !(is_ordered(survey.question.topic) && is_overdue(node));
  });
}

void Surveys::tick(uint64_t now_us) {
  // A pass can cause more work at once, if it asks this node or if a callback begins a survey.
  do {
    due_us_ = kNever;
    for (Message& message : std::exchange(to_self_, {})) {
      receive(self_, std::move(message), now_us);
    }
    // Callbacks can cancel any survey, which would invalidate an iterator.
    for (auto next = open_.begin(); next != open_.end();) {
      const uint64_t id = next->first;
      advance(id, now_us);
      next = open_.upper_bound(id);
    }
  } while (due_us_ <= now_us);
}

void Surveys::advance(uint64_t id, uint64_t now_us) {
  Survey& survey = open_.at(id);
  Question& question = survey.question;
  if (now_us >= question.deadline_us && is_ordered(question.topic)) {
    for (const NodeId node : unanswered(survey)) {
      if (is_live(node)) {
        overdue_.insert(node);
      }
    }
  }
  if (now_us >= question.deadline_us || is_complete(survey)) {
    return finish(id, now_us);
  }
  if (now_us >= question.send_at_us) {
    question.send_at_us = now_us + question.repeat_us;
    if (question.backs_off && question.repeat_us < kDefaultRepeatUs) {
      question.repeat_us += question.repeat_us / 4;
    }
    if (const auto on_send = question.on_send) {
      on_send(&question.body, now_us);
    }
    if (!open_.contains(id)) {
      return;
    }
    send(unanswered(survey), Request{id, question.topic, question.body});
  }
  schedule(std::min(question.send_at_us, question.deadline_us));
}

void Surveys::finish(uint64_t id, uint64_t now_us) {
  const auto ended = open_.extract(id);
  ended.mapped().done(std::move(ended.mapped().answers), now_us);
}

}  // namespace kindred::survey
