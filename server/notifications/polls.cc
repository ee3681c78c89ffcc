#include "server/notifications/polls.h"

#include <algorithm>
#include <utility>

namespace kindred {

void Polls::set_peers(const std::vector<NotificationPeer>& peers) {
  for (const NotificationPeer& before : std::exchange(peers_, peers)) {
    if (std::ranges::find(peers_, before) == peers_.end()) {
      silent_.erase(before.id);
      give_up_on(before.id);
    }
  }
}

void Polls::ask(PollQuery question, Scope scope, uint64_t deadline_ms, Done done) {
  const uint64_t id = ++last_id_;
  Poll& poll = polls_[id] = {std::move(done), {}, {kOwn}, deadline_ms};
  const bool goes_out =
      !peers_.empty() && (scope == Scope::kCluster || question.kind == PollQuery::Kind::kPublish);
  const std::string message =
      goes_out ? encode_notifications(PollRequest{id, question}) : std::string();
  for (const NotificationPeer& peer : peers_) {
    const bool is_asked = goes_out && peer.is_up;
    if (is_asked) {
      question.large_message.size() == 0
          ? ports_.send_notifications(peer.id, message)
          : ports_.send_large_notifications(peer.id, message, question.large_message);
    }
    if (is_asked && scope == Scope::kCluster && !silent_.contains(peer.id)) {
      poll.awaited.push_back(peer.id);
    } else {
      poll.all_answered = false;
    }
  }
  ports_.ask_workers(std::move(question),
                     [this, id](const Tally& tally) { take(id, kOwn, tally); });
}

void Polls::receive(NodeId from, PollRequest ask) {
  ports_.ask_workers(std::move(ask.question), [this, from, id = ask.id](Tally tally) {
    ports_.send_notifications(from, encode_notifications(PollReply{id, std::move(tally)}));
  });
}

void Polls::receive(NodeId from, const PollReply& answer) {
  silent_.erase(from);
  take(answer.id, from, answer.tally);
}

void Polls::take(uint64_t id, NodeId from, const Tally& tally) {
  const auto at = polls_.find(id);
  if (at == polls_.end() || std::erase(at->second.awaited, from) == 0) {
    return;
  }
  add_to(&at->second.tally, tally);
  if (at->second.awaited.empty()) {
    Poll over = std::move(polls_.extract(at).mapped());
    over.done(std::move(over.tally), over.all_answered);
  }
}

void Polls::give_up_on(NodeId peer) {
  std::vector<uint64_t> ids;
  for (auto& [id, poll] : polls_) {
    if (std::ranges::find(poll.awaited, peer) != poll.awaited.end()) {
      poll.all_answered = false;
      ids.push_back(id);
    }
  }
  for (const uint64_t id : ids) {
    take(id, peer, {});
  }
}

void Polls::tick(uint64_t now_ms) {
  std::set<NodeId> late;
  for (auto at = polls_.begin(); at != polls_.end() && at->second.deadline_ms <= now_ms; ++at) {
    late.insert(at->second.awaited.begin(), at->second.awaited.end());
  }
  late.erase(kOwn);
  for (const NodeId peer : late) {
    silent_.insert(peer);
    give_up_on(peer);
  }
}

}  // namespace kindred
