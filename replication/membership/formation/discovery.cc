#include "replication/membership/formation/discovery.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/membership/addresses/identity.h"
#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/protocol_upgrade.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/membership/gossip/liveness.h"
#include "replication/ring/claim.h"

namespace kindred::membership {
namespace {

constexpr uint64_t kHelloIntervalUs = timing::kGossipIntervalUs;
constexpr uint64_t kSeedCheckUs = 10'000'000;
constexpr uint64_t kWaitingLogUs = 5'000'000;
/// Members reconnect to a wiped node within this time, even if its seeds do not list them.
constexpr uint64_t kListenUs = 2'000'000;

bool is_valid_hello(const Hello& hello) {
  return is_valid(hello.member) && hello.seeds.size() <= kMembersMax &&
         hello.member.id == hello.sender.node && hello.member.directory == hello.sender.directory;
}

}  // namespace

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

Discovery::Discovery(const MembershipConfig& settings, RecordStore& store, MembershipPorts& ports,
                     MembershipMetrics& metrics, Found found)
    : settings_(settings),
      store_(store),
      self_(store.view()),
      ports_(ports),
      metrics_(metrics),
      found_(std::move(found)),
      joiner_(self_, ports) {}

void Discovery::start(LocalTime now) {
  synced_promise_ = store_.record().promised_to;
  if (settings_.seeds.size() > kSeedsMax) {
    store_.fail("the configuration lists more than " + std::to_string(kSeedsMax) + " seeds");
    return;
  }
  if (settings_.name.size() > kNameBytesMax || settings_.zone.size() > kNameBytesMax ||
      settings_.datacenter.size() > kNameBytesMax || settings_.weight > kWeightMax ||
      settings_.replicas == 0 || settings_.replicas > kReplicasMax ||
      settings_.peer_address.port == 0 || settings_.client_address.port == 0) {
    store_.fail("this node's name, zone, weight, replicas or addresses are out of range");
    return;
  }
  if (self_.id() == 0) {
    begin_identity();
    return;
  }
  if (!settings_.name.empty()) {
    store_.record().name = settings_.name;  // The name is persisted with the next record write.
  }
  if (store_.record().cluster_config != nullptr) {
    resume_member(now);
  } else {
    begin_formation(now);
  }
}

Member Discovery::self_as_member() const {
  return {.id = self_.id(),
          .directory = store_.record().directory_id,
          .name = store_.record().name,
          .client_address = settings_.client_address,
          .peer_address = settings_.peer_address,
          .zone = settings_.zone,
          .weight = settings_.weight,
          .datacenter = settings_.datacenter};
}

void Discovery::begin_identity() {
  joiner_.forget_cluster();
  store_.record().node_id = ports_.random();
  store_.record().directory_id = ports_.random();
  store_.record().promised_to = {};
  if (store_.record().name.empty()) {
    store_.record().name = settings_.name.empty() ? generated_name(self_.id()) : settings_.name;
  }
  phase_ = Phase::kStoringIdentity;
  store_.persist([this](LocalTime now) {
    synced_promise_ = {};
    begin_formation(now);
  });
}

void Discovery::resume_member(LocalTime now) {
  const ClusterConfig& config = *store_.record().cluster_config;
  const Member* self = config.find_member(self_.id());
  if (!is_valid(config) || config.tag_keys.empty() || self == nullptr) {
    store_.fail(
        "the node record is inconsistent: its cluster configuration is invalid or does not list "
        "this node");
    return;
  }
  if (store_.record().has_left()) {
    return store_.fail(kDirectoryReplaced);
  }
  finish(store_.record().cluster_config, now);
}

void Discovery::begin_formation(LocalTime now) {
  phase_ = Phase::kFormation;
  if (!formation_) {
    formation_.emplace(self_as_member(), settings_.seeds, settings_.bootstrap_expect);
    listens_until_us_ = now.mono_us + kListenUs;
    update_formation_seeds();
  } else {
    formation_->renew(self_.id(), store_.record().directory_id);
  }
  formation_->watch(synced_promise_);
  greet_seeds(now);
  decide_formation(now);
}

std::vector<Address> Discovery::seeds() const {
  std::vector<Address> all = settings_.seeds;
  all.insert(all.end(), resolved_.addresses.begin(), resolved_.addresses.end());
  return all;
}

void Discovery::set_resolved_seeds(ResolvedSeeds resolved) {
  resolved_ = std::move(resolved);
  if (formation_) {
    update_formation_seeds();
  }
}

void Discovery::own_address_changed() {
  if (formation_) {
    formation_->move_to(self_as_member());
  }
}

void Discovery::update_formation_seeds() {
  ResolvedSeeds all = resolved_;
  all.addresses = seeds();
  const auto is_own = [this](const Address& seed) { return seed == settings_.peer_address; };
  if (store_.record().has_left() && all.unresolved.empty() &&
      std::ranges::all_of(all.addresses, is_own)) {
    // A cluster's first node has no seeds, but RING JOIN must work for it too.
    all.addresses = store_.record().former_peers;
  }
  formation_->set_seeds(std::move(all));
}

bool Discovery::stays_out() const {
  return store_.record().has_left();
}

std::string Discovery::joining_reason() const {
  if (!stays_out()) {
    return joiner_.waiting_reason(synced_promise_, settings_.peer_address, settings_.auto_join);
  }
  return "this node left or was removed from cluster " + id_text(store_.record().former_cluster) +
         "; to add it again, run RING JOIN " + address_text(settings_.peer_address) +
         " NOW on a member, or restart it with an empty data directory";
}

void Discovery::greet_seeds(LocalTime now) {
  formation_->expire(now.mono_us);
  next_hello_us_ = now.mono_us + kHelloIntervalUs;
  for (const Address& address : formation_->next_round(now.mono_us)) {
    greet(address);
  }
}

void Discovery::send_hello(const Address& to, const Address& dialed, bool is_reply) {
  Hello hello;
  hello.sender = self_.sender();
  hello.is_reply = is_reply;
  hello.dialed = dialed;
  hello.member = self_as_member();
  hello.seeds = formation_ ? formation_->seeds() : seeds();
  hello.seeds.resize(std::min(hello.seeds.size(), kMembersMax));
  hello.promised_to = synced_promise_;
  if (is_forming() && joiner_.may_join()) {
    hello.joining = settings_.auto_join && !stays_out() ? Joining::kAtOnce : Joining::kOnRequest;
    hello.joining_cluster = joiner_.cluster();
  }
  ports_.send(to, hello);
}

void Discovery::decide_formation(LocalTime now) {
  if (phase_ != Phase::kFormation) {
    return;  // Decisions must be based on durable state, so wait for the pending disk write.
  }
  if (store_.record().has_left()) {
    return note_waiting(joining_reason(), now);
  }
  FormationDecision decision = formation_->decide(synced_promise_, now.mono_us);
  if (const auto* wait = std::get_if<FormationWait>(&decision)) {
    note_waiting(joiner_.cluster() != 0 ? joining_reason() : wait->reason, now);
  } else if ((settings_.bootstrap_expect != 0 || resolved_.may_grow) &&
             now.mono_us < listens_until_us_) {
    note_waiting("checking whether a running cluster knows this node", now);
  } else if (const auto* promise = std::get_if<FormationPromise>(&decision)) {
    joiner_.forget_cluster();
    store_promise(promise->promise);
  } else if (auto* ready = std::get_if<FormationReady>(&decision)) {
    form_cluster(std::move(ready->members),
                 std::min(ready->newest_protocol, settings_.protocols.newest));
  } else {
    ports_.log(LogLevel::kNotice,
               "The node chosen to form the cluster is gone; restarting cluster formation with a "
               "new node id");
    begin_identity();
  }
}

void Discovery::store_promise(const Promise& promise) {
  store_.record().promised_to = promise;
  formation_->watch(promise);
  phase_ = Phase::kStoringPromise;
  store_.persist([this](LocalTime now) {
    if (phase_ == Phase::kStoringPromise) {
      phase_ = Phase::kFormation;
      synced_promise_ = store_.record().promised_to;
      greet_seeds(now);
    }
  });
}

void Discovery::note_waiting(const std::string& reason, LocalTime now) {
  if (reason == waiting_reason_ && now.mono_us < waiting_logged_us_ + kWaitingLogUs) {
    return;
  }
  waiting_reason_ = reason;
  waiting_logged_us_ = now.mono_us;
  ports_.log(LogLevel::kNotice, "Waiting for a cluster: " + reason);
}

void Discovery::form_cluster(std::vector<Member> members, ProtocolVersion protocol) {
  KINDRED_ASSERT(synced_promise_.is_none(),
                 "A node that has promised to join another node never forms a cluster.");
  std::ranges::sort(members, {}, &Member::id);
  auto config = std::make_shared<ClusterConfig>();
  config->cluster_id = ports_.random();
  config->epoch = 1;
  config->protocol_version = protocol;
  config->replicas = settings_.replicas;
  config->ring = BalancedClaim().place(nullptr, claims_of(members),
                                       {settings_.partition_count, settings_.replicas});
  config->members = std::move(members);
  config->tag_keys.push_back(random_tag_key(ports_));
  config->keyspaces = settings_.keyspaces;
  if (const std::string error = add_layers(config.get()); !error.empty()) {
    return store_.fail("cannot form a cluster with the configured keyspaces: " + error);
  }
  start_moves(config.get());
  form_groups(settings_.log_groups, config.get());
  ports_.log(LogLevel::kNotice, "Forming cluster " + id_text(config->cluster_id) + " of " +
                                    std::to_string(config->members.size()) + " members");
  adopt(config, *config->find_member(self_.id()));
}

bool Discovery::receive(const Address& from, const Hello& hello, LocalTime now) {
  if (!is_valid_hello(hello)) {
    ++metrics_.rejected_messages;
    return false;
  }
  if (hello.sender.directory == store_.record().directory_id) {
    receive_own_hello(hello, now);
    return false;
  }
  if (!hello.is_reply) {
    send_hello(from, hello.dialed, true);
  }
  if (is_forming()) {
    formation_->heard(hello.member.peer_address, hello, now.mono_us);
    if (hello.is_reply && hello.dialed != hello.member.peer_address) {
      formation_->heard(hello.dialed, hello, now.mono_us);
    }
    // A decision examines the seeds of every node. With many nodes, it is left to the next round.
    if (!formation_->is_large()) {
      decide_formation(now);
    }
  }
  if (!self_.is_member()) {
    return false;
  }
  const bool is_outsider = hello.sender.cluster != self_.config().cluster_id;
  const bool is_seed = hello.is_reply && unchecked_seeds_.erase(hello.dialed) != 0;
  // An established cluster keeps running, because a seed's address may have been reassigned.
  if (is_seed && is_outsider && hello.sender.cluster != 0 && is_lone_founder(self_.config())) {
    store_.fail(
        "the seed " + address_text(hello.dialed) + " is a member of cluster " +
        id_text(hello.sender.cluster) + ", but this node's data directory belongs to cluster " +
        id_text(self_.config().cluster_id) + "; remove the seed or move the directory away");
    return false;
  }
  return is_outsider;
}

// Handles a Hello with this node's own directory id, which usually means that a seed address leads
// back to this node.
void Discovery::receive_own_hello(const Hello& hello, LocalTime now) {
  // If a member has been copied, the other members stop the copy. See AddressSync.
  if (is_forming() && !formation_->has_announced(hello.member.peer_address)) {
    store_.fail("another process at " + address_text(hello.member.peer_address) +
                " runs on a copy of this node's data directory; a directory belongs to one node");
  } else if (hello.is_reply) {
    ++metrics_.rejected_messages;  // Ignore a reflection of our own reply.
  } else if (is_forming()) {
    formation_->found_self_at(hello.dialed);
    decide_formation(now);
  } else {
    unchecked_seeds_.erase(hello.dialed);
  }
}

void Discovery::receive(const Address& from, const ConfigOffer& offer, LocalTime now) {
  if (!is_forming() || formation_->is_superseded(offer.sender.directory)) {
    return;
  }
  const ClusterConfig& config = *offer.cluster_config;
  if (joiner_.is_outdated(config)) {
    // Ignore an outdated configuration. It may list a former member at our address, and we would
    // wrongly adopt that member's identity.
    return;
  }
  if (!is_own_cluster(offer, now)) {
    return;  // The sender is looking for a member that once had this address.
  }
  if (const std::string error = protocol_error(config, settings_.protocols); !error.empty()) {
    return store_.fail(error);
  }
  AddressBook& addresses = store_.record().addresses;
  for (const MemberAddress& entry : offer.addresses.entries) {
    addresses.merge(entry);
  }
  const auto located = addresses.apply_to(offer.cluster_config);
  const Member* listed = find_predecessor(*located, self_as_member());
  if (listed != nullptr && listed->id != self_.id() && stays_out()) {
    return;  // The sender has not learned that this node left, or another node has taken its name.
  }
  if (listed != nullptr && !config.tag_keys.empty()) {
    return adopt(offer.cluster_config, *listed);
  }
  joiner_.set_namesake(listed);
  if (formation_->is_node_of_closure(offer.sender.node, now.mono_us) ||
      offer.sender.directory == synced_promise_.directory) {
    wait_to_join(from, offer, now);
  }
}

// Returns whether the offered cluster clearly lists this node, or is the one that its seeds lead
// to.
bool Discovery::is_own_cluster(const ConfigOffer& offer, LocalTime now) const {
  const auto located = offer.addresses.apply_to(offer.cluster_config);
  const auto is_this_node = [this](const Member& member) {
    return member.id == self_.id() ||
           (member.name == store_.record().name && member.peer_address == settings_.peer_address);
  };
  if (std::ranges::any_of(located->members, is_this_node)) {
    return true;
  }
  // This node's own address counts only if it is the sole seed.
  const std::vector<Address> others = formation_->seeds();
  return formation_->is_node_of_closure(offer.sender.node, now.mono_us) ||
         offer.sender.directory == synced_promise_.directory ||
         std::ranges::any_of(others.empty() ? seeds() : others, [&](const Address& seed) {
           return located->find_peer_address(seed) != nullptr;
         });
}

// Prepares to join an existing cluster. Before the node asks to be admitted, it records on disk a
// promise to join only this cluster. That prevents two clusters from admitting it, even if its
// seeds change.
void Discovery::wait_to_join(const Address& from, const ConfigOffer& offer, LocalTime now) {
  const ClusterConfig& config = *offer.cluster_config;
  if (joiner_.cluster() != 0 && joiner_.cluster() != config.cluster_id) {
    store_.fail("the seeds are members of two clusters, " + id_text(joiner_.cluster()) + " and " +
                id_text(config.cluster_id) + "; name members of the one that this node is to join");
    return;
  }
  joiner_.note_cluster(config);
  if (phase_ != Phase::kFormation) {
    return;  // A disk write is pending. We try again when the next ConfigOffer arrives.
  }
  const PromiseBinding binding = formation_->binding(config, synced_promise_, now.mono_us);
  const bool became_ready = joiner_.set_binding(binding);
  if (binding == PromiseBinding::kNone) {
    store_promise({offer.sender.node, offer.sender.directory, from, config.cluster_id});
    return;
  }
  if (became_ready) {
    greet_seeds(now);
  }
  note_waiting(joining_reason(), now);
}

void Discovery::adopt(const std::shared_ptr<const ClusterConfig>& config, const Member& listed) {
  if (listed.id != self_.id() || listed.directory != store_.record().directory_id) {
    ports_.log(LogLevel::kWarning, "Cluster " + id_text(config->cluster_id) +
                                       " lists this node as member " + id_text(listed.id) +
                                       " with a different data directory; rejoining as that "
                                       "member and bootstrapping its replicas from peers");
    store_.record().node_id = listed.id;
    store_.record().name = settings_.name.empty() ? listed.name : settings_.name;
    store_.record().replicas_bootstrapping = true;
  }
  store_.record().cluster_config = config;
  store_.record().former_cluster = 0;
  store_.record().former_peers.clear();
  store_.record().acceptor = {};
  store_.record().promised_to = {};
  phase_ = Phase::kFound;
  store_.persist([this, config](LocalTime now) { finish(config, now); });
}

void Discovery::finish(std::shared_ptr<const ClusterConfig> config, LocalTime now) {
  phase_ = Phase::kFound;
  synced_promise_ = {};
  waiting_reason_.clear();
  for (const Address& seed : settings_.seeds) {
    if (config->find_peer_address(seed) == nullptr) {
      unchecked_seeds_.insert(seed);
    }
  }
  formation_.reset();
  seeds_checked_until_us_ = now.mono_us + kSeedCheckUs;
  found_(std::move(config), now);
}

void Discovery::check_seeds(LocalTime now) {
  if (seeds_checked_until_us_ <= now.mono_us) {
    unchecked_seeds_.clear();
  }
  for (const Address& seed : unchecked_seeds_) {
    greet(seed);
  }
}

void Discovery::request_join(ChangeToken token, const std::string& member, bool commit_now,
                             LocalTime now) {
  const std::optional<Address> address = address_from_text(member);
  if (!address) {
    ports_.change_done(
        token, "ERR '" + member + "' is not a valid address; expected a member's host:peerport", 0);
  } else if (!is_forming() || !joiner_.may_join()) {
    ports_.change_done(
        token,
        "ERR this node has not found a cluster to join through its seeds: " + waiting_reason_, 0);
  } else {
    // Only members measure distances, so a node that may be in another data centre has to guess.
    constexpr uint64_t kUnknownTransitUs = 3'000'000;
    const uint64_t transit_us = settings_.datacenter.empty() ? 0 : kUnknownTransitUs;
    joiner_.request_join(token, *address, self_as_member(), commit_now,
                         settings_.request_deadline_us(now) + transit_us);
  }
}

void Discovery::link_up(const Address& address, LocalTime now) {
  if (formation_->should_contact(address, now.mono_us)) {
    greet(address);
  }
}

void Discovery::tick(LocalTime now) {
  joiner_.tick(now);  // A node can become a member without receiving the JoinReply.
  if (is_forming() && next_hello_us_ <= now.mono_us) {
    greet_seeds(now);
    decide_formation(now);
  }
}

uint64_t Discovery::next_deadline_us() const {
  return std::min(is_forming() ? next_hello_us_ : Liveness::kNever, joiner_.next_deadline_us());
}

}  // namespace kindred::membership
