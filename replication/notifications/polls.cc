#include "replication/notifications/polls.h"

#include <algorithm>
#include <utility>

namespace kindred::notifications {

void Polls::set_peers(const std::vector<NotificationPeer>& peers) {
  for (const NotificationPeer& before : std::exchange(peers_, peers)) {
    if (std::ranges::find(peers_, before) == peers_.end()) {
      unresponsive_.erase(before.id);
      give_up_on(before.id);
    }
  }
}

void Polls::ask(PollQuery query, Scope scope, uint64_t deadline_ms, Done done) {
  const uint64_t id = ++last_id_;
  Poll& poll = polls_[id] = {std::move(done), {}, {kLocalNode}, deadline_ms};
  const bool is_for_peers = scope != Scope::kNode || query.kind == PollQuery::Kind::kPublish;
  std::vector<NodeId> recipients;
  for (const NotificationPeer& peer : peers_) {
    const bool is_asked = is_for_peers && peer.is_up;
    if (is_asked) {
      recipients.push_back(peer.id);
    }
    const bool counts = scope == Scope::kCluster || (scope == Scope::kSite && !peer.is_remote);
    if (is_asked && counts && !unresponsive_.contains(peer.id)) {
      poll.awaited.push_back(peer.id);
    } else {
      poll.all_answered = false;
    }
  }
  if (!recipients.empty()) {
    ports_.send(recipients, PollRequest{id, query});
  }
  ports_.ask_workers(std::move(query),
                     [this, id](const Tally& tally) { add_answer(id, kLocalNode, tally); });
}

void Polls::receive(NodeId from, PollRequest ask) {
  ports_.ask_workers(std::move(ask.query), [this, from, id = ask.id](Tally tally) {
    ports_.send({&from, 1}, PollReply{id, std::move(tally)});
  });
}

void Polls::receive(NodeId from, const PollReply& answer) {
  unresponsive_.erase(from);
  add_answer(answer.id, from, answer.tally);
}

void Polls::add_answer(uint64_t id, NodeId from, const Tally& tally) {
  const auto at = polls_.find(id);
  if (at == polls_.end() || std::erase(at->second.awaited, from) == 0) {
    return;
  }
  add_to(&at->second.tally, tally);
  if (at->second.awaited.empty()) {
    Poll finished = std::move(polls_.extract(at).mapped());
    finished.done(std::move(finished.tally), finished.all_answered);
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
    add_answer(id, peer, {});
  }
}

void Polls::tick(uint64_t now_ms) {
  std::set<NodeId> late;
  for (auto at = polls_.begin(); at != polls_.end() && at->second.deadline_ms <= now_ms; ++at) {
    late.insert(at->second.awaited.begin(), at->second.awaited.end());
  }
  late.erase(kLocalNode);
  for (const NodeId peer : late) {
    unresponsive_.insert(peer);
    give_up_on(peer);
  }
}

}  // namespace kindred::notifications
