#include "replication/membership/formation/joiner.h"

#include <algorithm>
#include <utility>

#include "replication/membership/gossip/liveness.h"

namespace kindred::membership {

void Joiner::note_cluster(const ClusterConfig& config) {
  newest_seen_ = cluster_seen_ == 0 ? number_of(config) : std::max(newest_seen_, number_of(config));
  cluster_seen_ = config.cluster_id;
}

bool Joiner::set_binding(PromiseBinding binding) {
  is_bound_elsewhere_ = binding == PromiseBinding::kElsewhere;
  const bool could_join = std::exchange(may_join_, binding == PromiseBinding::kToCluster);
  return may_join_ && !could_join;
}

void Joiner::forget_cluster() {
  cluster_seen_ = 0;
  may_join_ = false;
}

bool Joiner::is_outdated(const ClusterConfig& config) const {
  return config.cluster_id == cluster_seen_ && number_of(config) < newest_seen_;
}

std::string Joiner::waiting_reason(const Promise& promise, const Address& own_address,
                                   bool auto_join) const {
  if (namesake_) {
    return "member " + namesake_->name + " is still running at " +
           address_text(namesake_->peer_address) +
           "; stop it to let this node replace it, or give this node another node-name";
  }
  if (is_bound_elsewhere_) {
    return "this node already agreed to join node " + id_text(promise.node) + " at " +
           address_text(promise.address) + ", so cluster " + id_text(cluster_seen_) +
           " cannot admit it yet; wipe this node's data directory if that node is permanently gone";
  }
  const std::string own = address_text(own_address);
  return auto_join ? "cluster " + id_text(cluster_seen_) + " has not admitted this node yet"
                   : "auto-join is off; run RING JOIN " + own + " on a member of cluster " +
                         id_text(cluster_seen_) +
                         ", or run RING JOIN on this node with a "
                         "member's host:peerport";
}

void Joiner::request_join(ChangeToken token, const Address& to, Member member, bool commit_now,
                          uint64_t deadline_us) {
  const uint64_t id = ports_.random();
  sent_joins_[id] = {token, deadline_us};
  ports_.send(to, JoinRequest{self_.sender(), id, cluster_seen_, std::move(member), commit_now});
}

void Joiner::receive(const JoinReply& reply) {
  if (const auto sent = sent_joins_.extract(reply.request_id)) {
    ports_.change_done(sent.mapped().token, reply.error, reply.epoch);
  }
}

void Joiner::tick(LocalTime now) {
  std::erase_if(sent_joins_, [&](const auto& entry) {
    const SentJoin& sent = entry.second;
    if (sent.deadline_us > now.mono_us) {
      return false;
    }
    ports_.change_done(sent.token,
                       "NOMAJORITY no answer from that member, the change may still take effect; "
                       "check RING MEMBERS there, and retry if this node is not listed",
                       0);
    return true;
  });
}

uint64_t Joiner::next_deadline_us() const {
  uint64_t next = Liveness::kNever;
  for (const auto& [id, sent] : sent_joins_) {
    next = std::min(next, sent.deadline_us);
  }
  return next;
}

}  // namespace kindred::membership
