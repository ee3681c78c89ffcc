#include "replication/membership/formation/discovery.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/protocol_upgrade.h"
#include "replication/membership/changes/ring_plan.h"
#include "replication/membership/cluster.h"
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

/// Returns the first signing key of a new cluster.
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

}  // namespace

void Discovery::start(LocalTime now) {
  synced_promise_ = self_.record.promised_to;
  if (self_.settings.seeds.size() > kSeedsMax) {
    self_.fail("the configuration lists more than " + std::to_string(kSeedsMax) + " seeds");
    return;
  }
  if (self_.settings.name.size() > kNameBytesMax || self_.settings.zone.size() > kNameBytesMax ||
      self_.settings.datacenter.size() > kNameBytesMax || self_.settings.weight > kWeightMax ||
      self_.settings.replicas == 0 || self_.settings.replicas > kReplicasMax ||
      self_.settings.peer_address.port == 0 || self_.settings.client_address.port == 0) {
    self_.fail("this node's name, zone, weight, replicas or addresses are out of range");
    return;
  }
  if (self_.id() == 0) {
    begin_identity();
    return;
  }
  if (!self_.settings.name.empty()) {
    self_.record.name = self_.settings.name;  // The name is persisted with the next record write.
  }
  if (self_.record.cluster_config != nullptr) {
    resume_member(now);
  } else {
    begin_formation(now);
  }
}

Member Discovery::self_as_member() const {
  return {.id = self_.id(),
          .directory = self_.record.directory_id,
          .name = self_.record.name,
          .client_address = self_.settings.client_address,
          .peer_address = self_.settings.peer_address,
          .zone = self_.settings.zone,
          .weight = self_.settings.weight,
          .datacenter = self_.settings.datacenter};
}

void Discovery::begin_identity() {
  forget_cluster();
  self_.record.node_id = self_.ports.random();
  self_.record.directory_id = self_.ports.random();
  self_.record.promised_to = {};
  if (self_.record.name.empty()) {
    self_.record.name =
        self_.settings.name.empty() ? generated_name(self_.id()) : self_.settings.name;
  }
  phase_ = Phase::kStoringIdentity;
  self_.persist([this](LocalTime now) {
    synced_promise_ = {};
    begin_formation(now);
  });
}

void Discovery::resume_member(LocalTime now) {
  const ClusterConfig& config = *self_.record.cluster_config;
  const Member* self = config.find_member(self_.id());
  if (!is_valid(config) || config.tag_keys.empty() || self == nullptr) {
    self_.fail(
        "the node record is inconsistent: its cluster configuration is invalid or does not list "
        "this node");
    return;
  }
  if (self_.record.has_left()) {
    return self_.fail(kDirectoryReplaced);
  }
  finish(self_.record.cluster_config, now);
}

void Discovery::begin_formation(LocalTime now) {
  phase_ = Phase::kFormation;
  if (!formation_) {
    formation_.emplace(self_as_member(), self_.settings.seeds, self_.settings.bootstrap_expect);
    listens_until_us_ = now.mono_us + kListenUs;
    update_formation_seeds();
  } else {
    formation_->renew(self_.id(), self_.record.directory_id);
  }
  formation_->watch(synced_promise_);
  greet_seeds(now);
  decide_formation(now);
}

std::vector<Address> Discovery::seeds() const {
  std::vector<Address> all = self_.settings.seeds;
  all.insert(all.end(), resolved_.addresses.begin(), resolved_.addresses.end());
  return all;
}

bool Discovery::would_form_alone() const {
  const auto is_own = [this](const Address& seed) {
    return seed == self_.settings.peer_address || own_aliases_.contains(seed);
  };
  return self_.settings.bootstrap_expect <= 1 && !resolved_.may_grow &&
         resolved_.unresolved.empty() && std::ranges::all_of(seeds(), is_own);
}

void Discovery::set_resolved_seeds(ResolvedSeeds resolved) {
  resolved_ = std::move(resolved);
  if (formation_) {
    update_formation_seeds();
  }
}

void Discovery::own_address_changed() {
  own_aliases_.clear();
  if (formation_) {
    formation_->move_to(self_as_member());
  }
}

void Discovery::update_formation_seeds() {
  ResolvedSeeds all = resolved_;
  all.addresses = seeds();
  formation_->set_seeds(std::move(all));
}

void Discovery::forget_cluster() {
  cluster_seen_ = 0;
  may_join_ = false;
}

std::string Discovery::joining_reason() const {
  const std::string own = address_text(self_.settings.peer_address);
  if (stays_out()) {
    return "this node left or was removed from cluster " + id_text(self_.record.former_cluster) +
           "; to add it again, give it a member as its seed, and then run `kindred-ctl join " +
           own + "` on a member or empty this node's data directory";
  }
  if (namesake_) {
    return "member " + namesake_->name + " is still running at " +
           address_text(namesake_->peer_address) +
           "; stop it to let this node replace it, or give this node another node-name";
  }
  if (is_bound_elsewhere_) {
    return "this node already agreed to join node " + id_text(synced_promise_.node) + " at " +
           address_text(synced_promise_.address) + ", so cluster " + id_text(cluster_seen_) +
           " cannot admit it yet; wipe this node's data directory if that node is permanently gone";
  }
  return self_.settings.auto_join
             ? "cluster " + id_text(cluster_seen_) + " has not admitted this node yet"
             : "auto-join is off; run `kindred-ctl join " + own + "` on a member of cluster " +
                   id_text(cluster_seen_);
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
  if (formation_) {
    hello.seeds = formation_->seeds();
  } else if (!would_form_alone()) {
    // An empty list tells newcomers that this member does not admit them.
    hello.seeds = seeds().empty() ? std::vector{self_.settings.peer_address} : seeds();
  }
  hello.seeds.resize(std::min(hello.seeds.size(), kMembersMax));
  hello.promised_to = synced_promise_;
  if (is_forming()) {
    hello.settings = self_.settings.cluster_settings;
  }
  if (joinable_cluster() != 0) {
    hello.joining =
        self_.settings.auto_join && !stays_out() ? Joining::kAtOnce : Joining::kOnRequest;
    hello.joining_cluster = cluster_seen_;
  }
  self_.ports.send(to, hello);
}

void Discovery::decide_formation(LocalTime now) {
  if (phase_ != Phase::kFormation) {
    return;  // Decisions must be based on durable state, so wait for the pending disk write.
  }
  if (self_.record.has_left()) {
    return note_waiting(joining_reason(), now);
  }
  FormationDecision decision = formation_->decide(synced_promise_, now.mono_us);
  if (const auto* wait = std::get_if<FormationWait>(&decision)) {
    note_waiting(cluster_seen_ != 0 ? joining_reason() : wait->reason, now);
  } else if ((self_.settings.bootstrap_expect != 0 || resolved_.may_grow) &&
             now.mono_us < listens_until_us_) {
    note_waiting("checking whether a running cluster knows this node", now);
  } else if (const auto* promise = std::get_if<FormationPromise>(&decision)) {
    forget_cluster();
    store_promise(promise->promise);
  } else if (auto* ready = std::get_if<FormationReady>(&decision)) {
    form_cluster(std::move(*ready), now);
  } else {
    self_.ports.log(
        LogLevel::kNotice,
        "The node chosen to form the cluster is gone; restarting cluster formation with a "
        "new node id");
    begin_identity();
  }
}

void Discovery::store_promise(const Promise& promise) {
  self_.record.promised_to = promise;
  formation_->watch(promise);
  phase_ = Phase::kStoringPromise;
  self_.persist([this](LocalTime now) {
    if (phase_ == Phase::kStoringPromise) {
      phase_ = Phase::kFormation;
      synced_promise_ = self_.record.promised_to;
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
  self_.ports.log(LogLevel::kDetail, "Waiting for a cluster: " + reason);
}

void Discovery::form_cluster(FormationReady ready, LocalTime now) {
  KINDRED_ASSERT(synced_promise_.is_none(),
                 "A node that has promised to join another node never forms a cluster.");
  std::vector<Member>& members = ready.members;
  const auto settings =
      majority_settings(self_.settings.cluster_settings, ready.settings, members.size());
  if (!settings) {
    return note_waiting(settings.error(), now);
  }
  std::ranges::sort(members, {}, &Member::id);
  auto config = std::make_shared<ClusterConfig>();
  config->cluster_id = self_.ports.random();
  config->epoch = 1;
  config->protocol_version = std::min(ready.newest_protocol, self_.settings.protocols.newest);
  config->replicas = self_.settings.replicas;
  config->ring = BalancedClaim().place(nullptr, claims_of(members),
                                       {self_.settings.partition_count, self_.settings.replicas});
  config->members = std::move(members);
  config->tag_keys.push_back(random_tag_key(self_.ports));
  config->keyspaces = self_.settings.keyspaces;
  config->settings = *settings;
  if (const Result<> layered = add_layers(config.get()); !layered) {
    return self_.fail("cannot form a cluster with the configured keyspaces: " + layered.error());
  }
  start_moves(config.get());
  form_groups(self_.settings.log_groups, config.get());
  self_.ports.log(LogLevel::kNotice, "Forming cluster " + id_text(config->cluster_id) + " of " +
                                         std::to_string(config->members.size()) + " members");
  adopt(config, *config->find_member(self_.id()));
}

bool Discovery::receive(const Address& from, const Hello& hello, LocalTime now) {
  if (!is_valid_hello(hello)) {
    ++self_.metrics.rejected_messages;
    return false;
  }
  if (hello.sender.directory == self_.record.directory_id) {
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
  if (is_seed && is_outsider && hello.sender.cluster != 0) {
    const std::string conflict =
        "the seed " + address_text(hello.dialed) + " is a member of cluster " +
        id_text(hello.sender.cluster) + ", but this node holds data or settings of cluster " +
        id_text(self_.config().cluster_id) +
        ", and clusters cannot merge; to keep this node's data, start it without seeds, and then "
        "either restart the other nodes empty with this one as their seed, or move the keys with "
        "`kindred-ctl copy`; to do without the data, move this node's data directory away";
    // A cluster of several nodes keeps running, because a seed's address may have been reassigned.
    if (self_.config().members.size() == 1) {
      self_.fail(conflict);
      return false;
    }
    self_.ports.log(LogLevel::kWarning, "Ignoring a seed: " + conflict);
  }
  return is_outsider;
}

// Handles a Hello with this node's own directory id, which usually means that a seed address leads
// back to this node.
void Discovery::receive_own_hello(const Hello& hello, LocalTime now) {
  // If a member has been copied, the other members stop the copy. See AddressSync.
  if (is_forming() && !formation_->has_announced(hello.member.peer_address)) {
    self_.fail("another process at " + address_text(hello.member.peer_address) +
               " runs on a copy of this node's data directory; a directory belongs to one node");
  } else if (hello.is_reply) {
    ++self_.metrics.rejected_messages;  // Ignore a reflection of our own reply.
  } else {
    found_self_at(hello.dialed, now);
  }
}

void Discovery::found_self_at(const Address& address, LocalTime now) {
  if (std::ranges::contains(seeds(), address)) {
    own_aliases_.insert(address);
  }
  unchecked_seeds_.erase(address);
  if (is_forming()) {
    formation_->found_self_at(address);
    decide_formation(now);
  } else if (self_.is_member()) {
    require_seeds();
  }
}

void Discovery::receive(const Address& from, const ConfigOffer& offer, LocalTime now) {
  if (!is_forming() || formation_->is_superseded(offer.sender.directory)) {
    return;
  }
  const ClusterConfig& config = *offer.cluster_config;
  if (config.cluster_id == cluster_seen_ && number_of(config) < newest_seen_) {
    // Ignore an outdated configuration. It may list a former member at our address, and we would
    // wrongly adopt that member's identity.
    return;
  }
  if (!is_own_cluster(offer, now)) {
    return;  // The sender is looking for a member that once had this address.
  }
  if (const Result<> compatible = check_protocol(config, self_.settings.protocols); !compatible) {
    return self_.fail(compatible.error());
  }
  AddressBook& addresses = self_.record.addresses;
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
  namesake_ = listed != nullptr ? std::optional(*listed) : std::nullopt;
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
           (member.name == self_.record.name && member.peer_address == self_.settings.peer_address);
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
  // Unused nodes give up their own clusters as they restart with seeds, so the conflict may pass.
  if (const Result<> agreed = formation_->check_may_join(config, now.mono_us); !agreed) {
    const bool has_asked = may_join_;
    forget_cluster();
    if (has_asked) {
      greet_seeds(now);  // This withdraws the request to join.
    }
    return note_waiting(agreed.error(), now);
  }
  if (cluster_seen_ != config.cluster_id) {
    forget_cluster();
  }
  newest_seen_ = cluster_seen_ == 0 ? number_of(config) : std::max(newest_seen_, number_of(config));
  cluster_seen_ = config.cluster_id;
  if (phase_ != Phase::kFormation) {
    return;  // A disk write is pending. We try again when the next ConfigOffer arrives.
  }
  const PromiseBinding binding = formation_->binding(config, synced_promise_, now.mono_us);
  is_bound_elsewhere_ = binding == PromiseBinding::kElsewhere;
  const bool could_join = std::exchange(may_join_, binding == PromiseBinding::kToCluster);
  if (binding == PromiseBinding::kNone) {
    store_promise({offer.sender.node, offer.sender.directory, from, config.cluster_id});
    return;
  }
  if (may_join_ && !could_join) {
    greet_seeds(now);
  }
  note_waiting(joining_reason(), now);
}

void Discovery::adopt(const std::shared_ptr<const ClusterConfig>& config, const Member& listed) {
  if (listed.id != self_.id() || listed.directory != self_.record.directory_id) {
    self_.ports.log(LogLevel::kWarning, "Cluster " + id_text(config->cluster_id) +
                                            " lists this node as member " + id_text(listed.id) +
                                            " with a different data directory; rejoining as that "
                                            "member and bootstrapping its replicas from peers");
    self_.record.node_id = listed.id;
    self_.record.name = self_.settings.name.empty() ? listed.name : self_.settings.name;
    self_.record.replicas_bootstrapping = true;
  }
  self_.record.cluster_config = config;
  self_.record.former_cluster = 0;
  self_.record.acceptor = {};
  self_.record.promised_to = {};
  phase_ = Phase::kFound;
  self_.persist([this, config](LocalTime now) { finish(config, now); });
}

void Discovery::finish(std::shared_ptr<const ClusterConfig> config, LocalTime now) {
  require_seeds();
  if (!self_.is_running()) {
    return;
  }
  phase_ = Phase::kFound;
  synced_promise_ = {};
  waiting_reason_.clear();
  for (const Address& seed : seeds()) {
    if (config->find_peer_address(seed) == nullptr) {
      unchecked_seeds_.insert(seed);
    }
  }
  formation_.reset();
  seeds_checked_until_us_ = now.mono_us + kSeedCheckUs;
  found_(std::move(config), now);
}

void Discovery::require_seeds() {
  constexpr std::size_t kSeedsSuggested = 3;
  const auto config = self_.record.addresses.apply_to(self_.record.cluster_config);
  if (config->members.size() == 1 || !would_form_alone()) {
    return;
  }
  const auto is_other = [this](const Member& member) { return member.id != self_.id(); };
  std::string lines;
  for (const Member& member :
       config->members | std::views::filter(is_other) | std::views::take(kSeedsSuggested)) {
    lines += (lines.empty() ? "`seed " : ", `seed ") + address_text(member.peer_address) + "`";
  }
  self_.fail(
      "this node belongs to a cluster of several nodes but has no other node as a seed, so it "
      "would start a second, empty cluster if it lost its data directory; add " +
      lines + " to its configuration, and start it again");
}

void Discovery::check_seeds(LocalTime now) {
  if (seeds_checked_until_us_ <= now.mono_us) {
    unchecked_seeds_.clear();
  }
  for (const Address& seed : unchecked_seeds_) {
    greet(seed);
  }
}

void Discovery::link_up(const Address& address, LocalTime now) {
  if (formation_->should_contact(address, now.mono_us)) {
    greet(address);
  }
}

void Discovery::tick(LocalTime now) {
  if (is_forming() && next_hello_us_ <= now.mono_us) {
    greet_seeds(now);
    decide_formation(now);
  }
}

}  // namespace kindred::membership
