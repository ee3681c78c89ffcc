#include <algorithm>
#include <type_traits>
#include <utility>

#include "replication/membership/membership.h"
#include "replication/membership/ring_plan.h"
#include "replication/ring/claim.h"

namespace kindred {
namespace {

constexpr uint64_t kWaitingLogUs = 5'000'000;

TagKey random_tag_key(MembershipPorts& ports) {
  TagKey key;
  key.id = 1;
  for (std::size_t at = 0; at < key.secret.size(); at += 8) {
    const uint64_t word = ports.random();
    for (std::size_t byte = 0; byte < 8; ++byte) {
      key.secret[at + byte] = static_cast<uint8_t>(word >> (8 * byte));
    }
  }
  return key;
}

Ring first_ring(const std::vector<Member>& members, PlacementParams params) {
  std::vector<ClaimMember> claims;
  claims.reserve(members.size());
  for (const Member& member : members) {
    claims.push_back({member.id, member.weight, member.zone});
  }
  return BalancedClaim().place(nullptr, claims, params);
}

}  // namespace

void Membership::begin_identity() {
  cluster_seen_ = 0;
  may_join_ = false;
  record_.node_id = ports_.random();
  record_.directory_id = ports_.random();
  record_.promised_to = {};
  if (record_.name.empty()) {
    record_.name =
        config_.name.empty() ? "node-" + id_text(record_.node_id).substr(0, 8) : config_.name;
  }
  phase_ = Phase::kStoringIdentity;
  PendingRecord pending;
  pending.what = Storing::kIdentity;
  persist(std::move(pending));
}

void Membership::resume_member(LocalTime now) {
  const Member* self = record_.document->find_member(record_.node_id);
  if (!is_valid(*record_.document) || record_.document->tag_keys.empty() || self == nullptr) {
    fail(
        "the node record is inconsistent: its cluster configuration is invalid or does not list "
        "this node");
    return;
  }
  if (self->peer_address != config_.peer_address) {
    fail("cluster " + id_text(record_.document->cluster_id) + " knows this node as " +
         address_text(self->peer_address) + ", but it is configured to announce " +
         address_text(config_.peer_address) +
         "; a member's address cannot change in this release, so set announce-host and "
         "announce-peer-port (or bind and peer-port) back");
    return;
  }
  document_ = record_.document;
  become_member(now);
}

void Membership::begin_formation(LocalTime now) {
  phase_ = Phase::kFormation;
  if (!formation_) {
    formation_.emplace(self_as_member(), config_.seeds);
  } else {
    formation_->renew(record_.node_id, record_.directory_id);
  }
  formation_->watch(synced_promise_);
  formation_heartbeat(now);
  decide_formation(now);
}

void Membership::formation_heartbeat(LocalTime now) {
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs;
  for (const Address& address : formation_->addresses_to_ask(now.mono_us)) {
    say_hello(address, address, false);
  }
}

void Membership::say_hello(const Address& to, const Address& dialed, bool is_reply) {
  Hello hello;
  hello.sender = sender();
  hello.is_reply = is_reply;
  hello.dialed = dialed;
  hello.member = self_as_member();
  hello.seeds = formation_ ? formation_->seeds() : config_.seeds;
  hello.promised_to = synced_promise_;
  if (is_forming() && may_join_) {
    hello.joining = config_.auto_join ? Joining::kAtOnce : Joining::kOnRequest;
    hello.joining_cluster = cluster_seen_;
  }
  ports_.send(to, hello);
}

void Membership::decide_formation(LocalTime now) {
  if (phase_ != Phase::kFormation) {
    return;  // Decisions must be based on durable state, so wait for the pending disk write.
  }
  FormationDecision decision = formation_->decide(synced_promise_, now.mono_us);
  if (const auto* wait = std::get_if<FormationWait>(&decision)) {
    note_waiting(cluster_seen_ != 0 ? joining_reason() : wait->reason, now);
  } else if (const auto* promise = std::get_if<FormationPromise>(&decision)) {
    cluster_seen_ = 0;
    may_join_ = false;
    store_promise(promise->promise);
  } else if (auto* ready = std::get_if<FormationReady>(&decision)) {
    found(std::move(ready->members));
  } else {
    ports_.log(LogLevel::kNotice,
               "The node chosen to form the cluster is gone; restarting cluster formation with a "
               "new node id");
    begin_identity();
  }
}

void Membership::store_promise(const Promise& promise) {
  record_.promised_to = promise;
  formation_->watch(promise);
  phase_ = Phase::kStoringPromise;
  PendingRecord pending;
  pending.what = Storing::kPromise;
  persist(std::move(pending));
}

void Membership::note_waiting(const std::string& reason, LocalTime now) {
  if (reason == waiting_reason_ && now.mono_us < waiting_logged_us_ + kWaitingLogUs) {
    return;
  }
  waiting_reason_ = reason;
  waiting_logged_us_ = now.mono_us;
  ports_.log(LogLevel::kNotice, "Waiting for a cluster: " + reason);
}

void Membership::found(std::vector<Member> members) {
  std::ranges::sort(members, {}, &Member::id);
  auto document = std::make_shared<ClusterConfig>();
  document->cluster_id = ports_.random();
  document->epoch = 1;
  document->replicas = config_.replicas;
  document->ring = first_ring(members, {config_.partition_count, config_.replicas});
  document->members = std::move(members);
  document->tag_keys.push_back(random_tag_key(ports_));
  document->keyspaces = config_.keyspaces;
  if (const std::string error = add_layers(document.get()); !error.empty()) {
    return fail("cannot form a cluster with the configured keyspaces: " + error);
  }
  start_moves(document.get());
  ports_.log(LogLevel::kNotice, "Forming cluster " + id_text(document->cluster_id) + " of " +
                                    std::to_string(document->members.size()) + " members");
  const Member& listed = *document->find_member(record_.node_id);
  adopt(document, listed);
}

void Membership::hear_during_formation(const Address& from, const Hello& hello, LocalTime now) {
  if (!hello.is_reply) {
    say_hello(from, hello.dialed, true);
  }
  if (!is_forming()) {
    return;  // This node has already found its cluster and is saving the configuration.
  }
  formation_->heard(hello.member.peer_address, hello, now.mono_us);
  if (hello.is_reply && hello.dialed != hello.member.peer_address) {
    formation_->heard(hello.dialed, hello, now.mono_us);
  }
  decide_formation(now);
}

void Membership::offered_during_formation(const Address& from, const ConfigOffer& offer,
                                          LocalTime now) {
  if (!is_forming() || formation_->is_superseded(offer.sender.directory)) {
    return;
  }
  const ClusterConfig& document = *offer.document;
  if (document.cluster_id == cluster_seen_ && number_of(document) < newest_seen_) {
    // Ignore an outdated configuration. It may list a former member at our address, and we would
    // wrongly adopt that member's identity.
    return;
  }
  if (const Member* listed = document.find_peer_address(config_.peer_address)) {
    if (document.tag_keys.empty()) {
      ++metrics_.rejected_messages;
    } else {
      adopt(offer.document, *listed);
    }
    return;
  }
  if (formation_->is_node_of_closure(offer.sender.node, now.mono_us) ||
      offer.sender.directory == synced_promise_.directory) {
    wait_to_join(from, offer, now);
  }
}

// Prepares to join an existing cluster. Before the node asks to be admitted, it records on disk a
// promise to join only this cluster. That prevents two clusters from admitting it, even if its
// seeds change.
void Membership::wait_to_join(const Address& from, const ConfigOffer& offer, LocalTime now) {
  const ClusterConfig& document = *offer.document;
  if (cluster_seen_ != 0 && cluster_seen_ != document.cluster_id) {
    fail("the seeds are members of two clusters, " + id_text(cluster_seen_) + " and " +
         id_text(document.cluster_id) + "; name members of the one that this node is to join");
    return;
  }
  newest_seen_ =
      cluster_seen_ == 0 ? number_of(document) : std::max(newest_seen_, number_of(document));
  cluster_seen_ = document.cluster_id;
  if (phase_ != Phase::kFormation) {
    return;  // A disk write is pending. We try again when the next ConfigOffer arrives.
  }
  const PromiseBinding bond = formation_->bond(document, synced_promise_, now.mono_us);
  is_bound_elsewhere_ = bond == PromiseBinding::kElsewhere;
  const bool could_join = std::exchange(may_join_, bond == PromiseBinding::kToCluster);
  if (bond == PromiseBinding::kNone) {
    store_promise({offer.sender.node, offer.sender.directory, from, document.cluster_id});
    return;
  }
  if (may_join_ && !could_join) {
    formation_heartbeat(now);
  }
  note_waiting(joining_reason(), now);
}

std::string Membership::joining_reason() const {
  if (is_bound_elsewhere_) {
    return "this node already agreed to join node " + id_text(synced_promise_.node) + " at " +
           address_text(synced_promise_.address) + ", so cluster " + id_text(cluster_seen_) +
           " cannot admit it yet; wipe this node's data directory if that node is permanently gone";
  }
  const std::string own = address_text(config_.peer_address);
  return config_.auto_join ? "cluster " + id_text(cluster_seen_) + " has not admitted this node yet"
                           : "auto-join is off; run RING JOIN " + own + " on a member of cluster " +
                                 id_text(cluster_seen_) +
                                 ", or run RING JOIN on this node with a "
                                 "member's host:peerport";
}

void Membership::adopt(const std::shared_ptr<const ClusterConfig>& document, const Member& listed) {
  if (listed.id != record_.node_id || listed.directory != record_.directory_id) {
    ports_.log(LogLevel::kWarning, "Cluster " + id_text(document->cluster_id) +
                                       " lists this node as member " + id_text(listed.id) +
                                       " with a different data directory; rejoining as that "
                                       "member and bootstrapping its replicas from peers");
    record_.node_id = listed.id;
    record_.name = config_.name.empty() ? listed.name : config_.name;
    record_.replicas_bootstrapping = true;
  }
  record_.document = document;
  record_.acceptor = {};
  record_.promised_to = {};
  phase_ = Phase::kStoringConfig;
  PendingRecord pending;
  pending.what = Storing::kFirstConfig;
  pending.document = document;
  persist(std::move(pending));
}

void Membership::become_member(LocalTime now) {
  phase_ = Phase::kMember;
  synced_promise_ = {};
  waiting_reason_.clear();
  for (const Address& seed : formation_ ? formation_->seeds() : config_.seeds) {
    if (document_->find_peer_address(seed) == nullptr) {
      unchecked_seeds_.insert(seed);
    }
  }
  formation_.reset();
  seeds_checked_until_us_ = now.mono_us + 20 * kHeartbeatUs;
  time_awaited_until_us_ = now.mono_us + kTimeAwaitedUs;
  install(document_, now);
  for (const MemberView& member : liveness_.views()) {
    offer_config(member.peer_address, true);
  }
  member_heartbeat(now);
  // Add random jitter, so that nodes that started together do not run their heartbeats in lockstep.
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs / 2 + ports_.random() % (kHeartbeatUs / 2);
}

}  // namespace kindred
