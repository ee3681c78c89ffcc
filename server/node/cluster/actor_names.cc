#include "server/node/cluster/actor_names.h"

#include <algorithm>
#include <utility>

#include "protocol/peer/control/peer_messages.h"

namespace kindred::node {

void ActorNames::begin(uint64_t id, std::vector<ActorId> actors, uint64_t deadline_us, Done done) {
  const std::vector<NodeId> peers = channel_.live_peers();
  Query& query = queries_[id];
  query.done = std::move(done);
  query.actors = std::move(actors);
  query.names.resize(query.actors.size());
  query.answers_missing = peers.size() + 1;
  query.deadline_us = deadline_us;
  const std::string frame =
      peer::control_frame(channel_.origin(), peer::ActorsRequest{id, query.actors});
  for (const NodeId peer : peers) {
    channel_.send_frame(peer, frame);
  }
}

void ActorNames::add_result(uint64_t id, NodeId node, const std::vector<ActorId>& own) {
  const auto found = queries_.find(id);
  if (found == queries_.end()) {
    return;
  }
  Query& query = found->second;
  const auto cluster = channel_.cluster_config();
  const membership::Member* member = cluster != nullptr ? cluster->find_member(node) : nullptr;
  for (size_t i = 0; i < query.actors.size() && member != nullptr; ++i) {
    if (std::find(own.begin(), own.end(), query.actors[i]) != own.end()) {
      query.names[i] = member->name;
    }
  }
  if (--query.answers_missing > 0) {
    return;
  }
  const Query finished = std::move(query);
  queries_.erase(found);
  finished.done(finished.names);
}

void ActorNames::expire(uint64_t now_us) {
  std::vector<uint64_t> late;
  for (auto& [id, query] : queries_) {
    if (query.deadline_us <= now_us) {
      query.answers_missing = 1;
      late.push_back(id);
    }
  }
  for (const uint64_t id : late) {
    add_result(id, 0, {});
  }
}

}  // namespace kindred::node
