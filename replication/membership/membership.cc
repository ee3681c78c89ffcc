#include "replication/membership/membership.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/ring/claim.h"

namespace kindred {
namespace {

constexpr uint64_t kWaitingLogUs = 5'000'000;
constexpr uint64_t kForeignAnswerUs = 1'000'000;
constexpr uint64_t kConfigRequestIntervalUs = 100'000;
constexpr uint64_t kAdvancesGatherUs = 200'000;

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

bool is_valid_hello(const Hello& hello) {
  return is_valid(hello.member) && hello.seeds.size() <= kSeedsMax &&
         hello.member.id == hello.sender.node && hello.member.directory == hello.sender.directory;
}

ConfigNumber config_number_of(const ConfigVersion& version) {
  return {version.generation, version.epoch};
}

/// Returns whether the history of `later`, a configuration that follows a forced removal, includes
/// `ours`. If it does not, the forced removal discarded changes that this node has applied.
bool descends_from(const ClusterConfig& later, const ClusterConfig& ours) {
  return std::ranges::any_of(later.ancestors, [&](const Ancestor& ancestor) {
    return ancestor.generation == ours.generation && ancestor.epoch >= ours.epoch;
  });
}

bool share_tag_key(const ClusterConfig& a, const ClusterConfig& b) {
  return std::ranges::any_of(a.tag_keys, [&](const TagKey& key) {
    return std::ranges::find(b.tag_keys, key) != b.tag_keys.end();
  });
}

/// Parses "host:port", with an IPv6 host in brackets. Returns nothing if the text is malformed.
std::optional<Address> parse_address(std::string_view text) {
  const std::size_t colon = text.rfind(':');
  if (colon == std::string_view::npos || colon == 0) {
    return std::nullopt;
  }
  Address address;
  std::string_view host = text.substr(0, colon);
  if (host.front() == '[' && host.back() == ']') {
    host = host.substr(1, host.size() - 2);
  }
  const std::string_view port = text.substr(colon + 1);
  const auto [end, error] = std::from_chars(port.data(), port.data() + port.size(), address.port);
  if (error != std::errc() || end != port.data() + port.size() || address.port == 0 ||
      host.empty() || host.size() > kNameBytesMax) {
    return std::nullopt;
  }
  address.host = host;
  return address;
}

bool needs_newcomer(const RingChange& change) {
  return change.kind == ChangeKind::kJoin || change.kind == ChangeKind::kReplace;
}

const std::string& newcomer_of(const RingChange& change) {
  return change.kind == ChangeKind::kJoin ? change.node : change.replacement;
}

std::string member_names(const ClusterConfig& document) {
  std::string names;
  for (const Member& member : document.members) {
    names +=
        (names.empty() ? "" : ", ") + member.name + " (" + address_text(member.peer_address) + ")";
  }
  return names;
}

/// Looks up the member that the change names and fills in `staged`. Returns an error, or empty.
std::string resolve(const RingChange& change, NodeId self, const ClusterConfig& document,
                    StagedChange* staged) {
  staged->kind = change.kind;
  if (change.kind == ChangeKind::kJoin) {
    return {};
  }
  const Member* member =
      change.node.empty() ? document.find_member(self) : find_named(document, change.node);
  if (member == nullptr) {
    return "ERR unknown or ambiguous member '" + change.node + "'; members are " +
           member_names(document);
  }
  staged->node = member->id;
  return {};
}

}  // namespace

Membership::Membership(MembershipConfig config, MembershipPorts& ports)
    : config_(std::move(config)),
      ports_(ports),
      self_(&record_, &document_),
      joiner_(self_, ports),
      clock_sync_(self_, liveness_, ports, [this] { persist({}); }),
      proposer_(self_, record_.acceptor, ports, proposer_callbacks()),
      admissions_(self_, ports),
      moves_(self_, liveness_, ports, config_.read_quorum,
             [this](LocalTime now) { proposer_.propose(now); }),
      flusher_(self_, liveness_, clock_sync_.clock(), ports, config_.request_timeout_ms,
               [this](PendingConfigChange change, LocalTime now) {
                 submit_change(std::move(change), now);
               }) {}

ConfigProposer::Callbacks Membership::proposer_callbacks() {
  ConfigProposer::Callbacks callbacks;
  callbacks.is_running = [this] { return is_running(); };
  callbacks.compose = [this](LocalTime now) { return compose(now); };
  callbacks.persist_vote = [this](MembershipMessage answer) { vote({}, std::move(answer)); };
  callbacks.chosen = [this](const std::shared_ptr<const ClusterConfig>& chosen) {
    broadcast_config(chosen);
    accept_config(chosen);
  };
  callbacks.message_rejected = [this] { ++metrics_.rejected_messages; };
  return callbacks;
}

void Membership::start(NodeRecord record, LocalTime now) {
  record_ = std::move(record);
  synced_promise_ = record_.promised_to;
  clock_sync_.restore(record_.clock_offset_ms);
  if (config_.seeds.size() > kSeedsMax) {
    fail("more than " + std::to_string(kSeedsMax) + " seeds");
    return;
  }
  if (config_.name.size() > kNameBytesMax || config_.zone.size() > kNameBytesMax ||
      config_.weight > kWeightMax || config_.replicas == 0 || config_.replicas > kReplicasMax ||
      config_.peer_address.port == 0 || config_.client_address.port == 0) {
    fail("this node's name, zone, weight, replicas or addresses are out of range");
    return;
  }
  if (record_.node_id == 0) {
    begin_identity();
    return;
  }
  if (!config_.name.empty()) {
    record_.name = config_.name;  // The name is persisted with the next record write.
  }
  if (record_.document != nullptr) {
    resume_member(now);
  } else {
    begin_formation(now);
  }
}

void Membership::receive(const Address& from, const MembershipMessage& message, LocalTime now) {
  if (!is_running() || phase_ == Phase::kStoringIdentity) {
    return;
  }
  std::visit([&](const auto& each) { on(from, each, now); }, message);
}

void Membership::link_up(const Address& address, LocalTime now) {
  if (is_forming()) {
    if (formation_->is_to_be_asked(address, now.mono_us)) {
      send_hello(address, address, false);
    }
    return;
  }
  if (is_member() && is_running()) {
    if (const Member* member = document_->find_peer_address(address)) {
      SwimEffects effects;
      liveness_.look_at(member->id, now, &effects);
      apply_swim_effects(effects, now);
    }
  }
}

void Membership::link_down(const Address& address, LocalTime now) {
  if (is_forming()) {
    formation_->lost(address);
    return;
  }
  if (is_member() && is_running()) {
    if (const Member* member = document_->find_peer_address(address)) {
      SwimEffects effects;
      liveness_.link_lost(member->id, now, &effects);
      apply_swim_effects(effects, now, "its link broke");
      clock_sync_.await_time(now);
    }
  }
}

void Membership::persisted(PersistToken token, LocalTime now) {
  const auto at = pending_records_.find(token);
  if (at == pending_records_.end() || phase_ == Phase::kFailed) {
    return;
  }
  if (!is_running() && at->second.what != Storing::kGone) {
    pending_records_.erase(at);
    return;
  }
  const PendingRecord pending = std::move(at->second);
  pending_records_.erase(at);
  switch (pending.what) {
    case Storing::kDetails:
      return;
    case Storing::kIdentity:
      synced_promise_ = {};
      begin_formation(now);
      return;
    case Storing::kPromise:
      if (phase_ == Phase::kStoringPromise) {
        phase_ = Phase::kFormation;
        synced_promise_ = record_.promised_to;
        formation_heartbeat(now);
      }
      return;
    case Storing::kFirstConfig:
      document_ = pending.document;
      become_member(now);
      return;
    case Storing::kDocument:
      install(pending.document, now);
      if (pending.should_broadcast) {
        broadcast_config(pending.document);
      }
      return;
    case Storing::kVote:
      if (pending.vote_to.host.empty()) {
        std::visit([&](const auto& vote) { on({}, vote, now); }, *pending.vote);
      } else {
        ports_.send(pending.vote_to, *pending.vote);
      }
      return;
    case Storing::kGone:
      phase_ = Phase::kFailed;
      ports_.left(pending.why, pending.restarts_empty);
      return;
  }
}

void Membership::set_bootstrapped(bool is_whole, LocalTime /*now*/) {
  liveness_.set_bootstrapped(is_whole);
  if (is_running() && is_member() && is_whole == record_.replicas_bootstrapping) {
    record_.replicas_bootstrapping = !is_whole;
    persist({});
  }
}

void Membership::tick(LocalTime now) {
  if (!is_running()) {
    return;
  }
  joiner_.tick(now);  // A node can become a member without receiving the JoinReply.
  if (is_forming()) {
    if (next_heartbeat_us_ <= now.mono_us) {
      formation_heartbeat(now);
      decide_formation(now);
    }
    return;
  }
  if (is_member()) {
    SwimEffects effects;
    liveness_.tick(now, &effects);
    apply_swim_effects(effects, now);
    flusher_.tick(now);
    if (next_heartbeat_us_ <= now.mono_us + kHeartbeatEarlyUsMax) {
      member_heartbeat(now);
    }
    clock_sync_.await_time(now);
    moves_.tick(now);
    expire_changes(now);
    proposer_.tick(now);
    if (admissions_.tick(now)) {
      proposer_.propose(now);
    }
  }
}

uint64_t Membership::next_deadline_us() const {
  if (is_forming()) {
    return std::min(next_heartbeat_us_, joiner_.next_deadline_us());
  }
  if (!is_running() || !is_member()) {
    return Liveness::kNever;
  }
  const bool has_beats = !liveness_.views().empty() || !unchecked_seeds_.empty();
  return std::min({has_beats ? next_heartbeat_us_ : Liveness::kNever, liveness_.next_deadline_us(),
                   flusher_.next_deadline_us(), next_change_us(), proposer_.next_deadline_us(),
                   admissions_.next_deadline_us(), joiner_.next_deadline_us(),
                   moves_.next_deadline_us(), clock_sync_.next_deadline_us()});
}

void Membership::clear_gossip() {
  liveness_.clear_gossip();
}

Member Membership::self_as_member() const {
  Member self;
  self.id = record_.node_id;
  self.directory = record_.directory_id;
  self.name = record_.name;
  self.client_address = config_.client_address;
  self.peer_address = config_.peer_address;
  self.zone = config_.zone;
  self.weight = config_.weight;
  return self;
}

void Membership::persist(PendingRecord pending) {
  record_.clock_offset_ms = clock_offset_ms();
  const PersistToken token = ++last_persist_token_;
  pending_records_.emplace(token, std::move(pending));
  ports_.persist(record_, token);
}

void Membership::fail(std::string_view text) {
  phase_ = Phase::kFailed;
  ports_.fatal(text);
}

// Forming or joining a cluster.

void Membership::begin_identity() {
  joiner_.forget_cluster();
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
    send_hello(address, address, false);
  }
}

void Membership::send_hello(const Address& to, const Address& dialed, bool is_reply) {
  Hello hello;
  hello.sender = self_.sender();
  hello.is_reply = is_reply;
  hello.dialed = dialed;
  hello.member = self_as_member();
  hello.seeds = formation_ ? formation_->seeds() : config_.seeds;
  hello.promised_to = synced_promise_;
  if (is_forming() && joiner_.may_join()) {
    hello.joining = config_.auto_join ? Joining::kAtOnce : Joining::kOnRequest;
    hello.joining_cluster = joiner_.cluster();
  }
  ports_.send(to, hello);
}

void Membership::decide_formation(LocalTime now) {
  if (phase_ != Phase::kFormation) {
    return;  // Decisions must be based on durable state, so wait for the pending disk write.
  }
  FormationDecision decision = formation_->decide(synced_promise_, now.mono_us);
  if (const auto* wait = std::get_if<FormationWait>(&decision)) {
    note_waiting(
        joiner_.cluster() != 0
            ? joiner_.waiting_reason(synced_promise_, config_.peer_address, config_.auto_join)
            : wait->reason,
        now);
  } else if (const auto* promise = std::get_if<FormationPromise>(&decision)) {
    joiner_.forget_cluster();
    store_promise(promise->promise);
  } else if (auto* ready = std::get_if<FormationReady>(&decision)) {
    form_cluster(std::move(ready->members));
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

void Membership::form_cluster(std::vector<Member> members) {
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
    send_hello(from, hello.dialed, true);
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
  if (joiner_.is_outdated(document)) {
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
  if (joiner_.cluster() != 0 && joiner_.cluster() != document.cluster_id) {
    fail("the seeds are members of two clusters, " + id_text(joiner_.cluster()) + " and " +
         id_text(document.cluster_id) + "; name members of the one that this node is to join");
    return;
  }
  joiner_.note_cluster(document);
  if (phase_ != Phase::kFormation) {
    return;  // A disk write is pending. We try again when the next ConfigOffer arrives.
  }
  const PromiseBinding bond = formation_->bond(document, synced_promise_, now.mono_us);
  const bool became_ready = joiner_.set_binding(bond);
  if (bond == PromiseBinding::kNone) {
    store_promise({offer.sender.node, offer.sender.directory, from, document.cluster_id});
    return;
  }
  if (became_ready) {
    formation_heartbeat(now);
  }
  note_waiting(joiner_.waiting_reason(synced_promise_, config_.peer_address, config_.auto_join),
               now);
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
  clock_sync_.set_startup_deadline(now.mono_us + kTimeAwaitedUs);
  install(document_, now);
  for (const MemberView& member : liveness_.views()) {
    offer_config(member.peer_address, true);
  }
  member_heartbeat(now);
  // Add random jitter, so that nodes that started together do not run their heartbeats in lockstep.
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs / 2 + ports_.random() % (kHeartbeatUs / 2);
}

// The routine work of a member.

std::shared_ptr<const ClusterConfig> Membership::without_keys(const ClusterConfig& document) {
  auto stripped = std::make_shared<ClusterConfig>(document);
  stripped->tag_keys.clear();
  stripped->users.clear();
  return stripped;
}

void Membership::on(const Address& from, const Hello& hello, LocalTime now) {
  if (!is_valid_hello(hello)) {
    ++metrics_.rejected_messages;
    return;
  }
  if (hello.sender.directory == record_.directory_id) {
    if (hello.member.peer_address != config_.peer_address) {
      fail("another process at " + address_text(hello.member.peer_address) +
           " runs on a copy of this node's data directory; a directory belongs to one node");
    } else if (hello.is_reply) {
      ++metrics_.rejected_messages;  // Ignore a reflection of our own reply.
    } else if (is_forming()) {
      formation_->found_self_at(hello.dialed);
      decide_formation(now);
    } else {
      unchecked_seeds_.erase(hello.dialed);
    }
    return;
  }
  if (is_member()) {
    hear_as_member(from, hello, now);
  } else {
    hear_during_formation(from, hello, now);
  }
}

void Membership::hear_as_member(const Address& from, const Hello& hello, LocalTime now) {
  const bool is_foreign =
      hello.sender.cluster != 0 && hello.sender.cluster != document_->cluster_id;
  if (!hello.is_reply) {
    send_hello(from, hello.dialed, true);
  } else if (unchecked_seeds_.erase(hello.dialed) != 0 && is_foreign) {
    fail("the seed " + address_text(hello.dialed) + " is a member of cluster " +
         id_text(hello.sender.cluster) + ", but this node's data directory belongs to cluster " +
         id_text(document_->cluster_id) + "; remove the seed or move the directory away");
    return;
  }
  if (is_foreign) {
    answer_foreign(from, now);
  } else if (hello.sender.cluster == 0) {
    greet_newcomer(from, hello, now);
  }
}

void Membership::on(const Address& from, const ConfigOffer& offer, LocalTime now) {
  if (offer.document == nullptr || !is_valid(*offer.document) ||
      offer.document->cluster_id != offer.sender.cluster) {
    ++metrics_.rejected_messages;
  } else if (is_member()) {
    offered_as_member(from, offer, now);
  } else {
    offered_during_formation(from, offer, now);
  }
}

void Membership::offered_as_member(const Address& from, const ConfigOffer& offer, LocalTime now) {
  const ClusterConfig& offered = *offer.document;
  if (offered.cluster_id == document_->cluster_id) {
    // Accept configurations only from members. We may not know a sender that joined recently, so
    // the proof of membership is that its configuration contains one of our secret signing keys.
    const bool lists_this = offered.find_member(record_.node_id) != nullptr;
    const bool has_key = lists_this && share_tag_key(offered, *document_);
    // A configuration that removes this node carries no secret keys, so we must recognize the
    // sender instead. A node that cannot vote yet may have a member list so old that all node ids
    // have changed, so it also recognizes senders by address.
    const bool knows_sender = liveness_.find(offer.sender.node) != nullptr ||
                              (!self_.is_voter() && document_->find_peer_address(from) != nullptr);
    if (lists_this ? !has_key : !knows_sender) {
      ++metrics_.rejected_messages;
    } else {
      accept_config(offer.document);
    }
    return;
  }
  if (offered.find_peer_address(config_.peer_address) != nullptr) {
    fail("two clusters list this node's address " + address_text(config_.peer_address) +
         ": cluster " + id_text(document_->cluster_id) + ", whose data this directory holds, and " +
         id_text(offered.cluster_id) + ", found at " + address_text(from) +
         "; stop one of them and wipe its directories");
    return;
  }
  answer_foreign(from, now);
}

void Membership::on(const Address& from, const ConfigRequest& request, LocalTime /*now*/) {
  if (!is_member() || request.sender.cluster != document_->cluster_id) {
    ++metrics_.foreign_messages;
    return;
  }
  offer_config(from, document_->find_member(request.sender.node) != nullptr);
}

void Membership::on(const Address& from, const Gossip& gossip, LocalTime now) {
  if (!is_member()) {
    if (gossip.message.kind == SwimKind::kPing) {
      // The sender considers us a member. A Hello makes it send us the cluster configuration.
      send_hello(from, from, false);
    }
    return;
  }
  if (gossip.sender.cluster != document_->cluster_id) {
    answer_foreign(from, now);
    return;
  }
  if (liveness_.find(gossip.sender.node) == nullptr) {
    // The sender has joined or left, and one of us has missed that change.
    compare_version(from, gossip.version, now);
    if (config_number_of(gossip.version) < kindred::number_of(*document_)) {
      offer_config(from, false);
    }
    return;
  }
  // Check whether the sender's data directory has changed, unless the message has an older
  // configuration version than ours. Such a message may be delayed and name a directory that has
  // since been replaced.
  if (config_number_of(gossip.version) >= kindred::number_of(*document_)) {
    admissions_.note_directory(gossip.sender.node, gossip.sender.directory, now);
  }
  SwimEffects effects;
  clock_sync_.follow_wall_clock(now);
  liveness_.receive(gossip, now, &effects);
  apply_swim_effects(effects, now);
  clock_sync_.await_time(now);
  compare_version(from, gossip.version, now);
}

bool Membership::is_from_member(const Sender& sender) {
  if (!is_member() || sender.cluster != document_->cluster_id) {
    ++metrics_.foreign_messages;
    return false;
  }
  if (liveness_.find(sender.node) == nullptr) {
    ++metrics_.rejected_messages;
    return false;
  }
  return true;
}

void Membership::offer_config(const Address& to, bool with_keys) {
  ports_.send(to, ConfigOffer{self_.sender(), with_keys ? document_ : without_keys(*document_)});
}

void Membership::answer_foreign(const Address& from, LocalTime now) {
  ++metrics_.foreign_messages;
  if (foreign_answered_us_ != 0 && now.mono_us < foreign_answered_us_ + kForeignAnswerUs) {
    return;
  }
  foreign_answered_us_ = now.mono_us;
  ports_.log(LogLevel::kWarning,
             "Refused a message from a member of another cluster at " + address_text(from));
  // Send our configuration without its secrets, so that the sender can detect whether both clusters
  // list its address.
  offer_config(from, false);
}

void Membership::accept_config(std::shared_ptr<const ClusterConfig> offered) {
  const ClusterConfig& ours = *record_.document;
  if (kindred::number_of(*offered) <= kindred::number_of(ours)) {
    return;
  }
  const Member* listed = offered->find_member(record_.node_id);
  if (listed == nullptr) {
    NodeRecord empty;
    empty.node_id = ports_.random();
    empty.directory_id = ports_.random();
    empty.name = record_.name;
    leave(std::move(empty), false,
          "This node was removed from cluster " + id_text(offered->cluster_id) + " as of epoch " +
              std::to_string(offered->epoch) +
              "; if restarted, it will erase its data and start as a new node");
  } else if (offered->generation != ours.generation && !descends_from(*offered, ours)) {
    // A forced removal has discarded changes that we applied, so restart without data. Forgetting
    // our Paxos votes while keeping the directory id is safe, because we have never voted in the
    // generation that the removal started.
    NodeRecord empty = record_;
    empty.document = std::move(offered);
    empty.acceptor = {};
    empty.replicas_bootstrapping = true;
    leave(std::move(empty), true,
          "A forced removal in cluster " + id_text(document_->cluster_id) +
              " overrode this node's cluster configuration; erasing local data and restarting");
  } else if (listed->peer_address != config_.peer_address) {
    ++metrics_.rejected_messages;
  } else {
    store_config(std::move(offered), false);
  }
}

void Membership::store_config(std::shared_ptr<const ClusterConfig> document,
                              bool should_broadcast) {
  proposer_.abandon();
  const Member& listed = *document->find_member(record_.node_id);
  if (listed.directory != record_.directory_id && self_.is_voter()) {
    // A process with a different data directory has acted as this member and may have acknowledged
    // writes that we lack, so our replicas must copy their data from peers again.
    record_.replicas_bootstrapping = true;
  }
  record_.document = document;
  record_.acceptor = {};
  PendingRecord pending;
  pending.what = Storing::kDocument;
  pending.document = std::move(document);
  pending.should_broadcast = should_broadcast;
  persist(std::move(pending));
}

// Ends this node's current membership. The node record is replaced with `empty` and synced to disk
// before the process exits, so that a restart cannot resume the old membership.
void Membership::leave(NodeRecord empty, bool restarts_empty, std::string why) {
  proposer_.abandon();
  phase_ = Phase::kLeaving;
  empty.clock_offset_ms = clock_offset_ms();
  empty.must_erase_data = true;
  PendingRecord pending;
  pending.what = Storing::kGone;
  pending.why = std::move(why);
  pending.restarts_empty = restarts_empty;
  const PersistToken token = ++last_persist_token_;
  pending_records_.emplace(token, std::move(pending));
  ports_.persist(empty, token);
}

void Membership::install(std::shared_ptr<const ClusterConfig> document, LocalTime now) {
  const auto before = std::exchange(document_, std::move(document));
  version_ = {document_->generation, document_->epoch, document_->flush_stamp,
              ring_hash(document_->ring)};
  forget_former_members();
  liveness_.set_members(*document_, record_.node_id, ports_.random() >> 1);
  ports_.installed(document_, record_.node_id, record_.replicas_bootstrapping);
  proposer_.schedule(moves_.needs_advance() ? now.mono_us + kAdvancesGatherUs : Liveness::kNever);
  const bool is_own = proposer_.config_installed(now);
  changes_.config_installed(document_->epoch, is_own);
  flusher_.config_installed();
  SwimEffects effects;
  for (const MemberView& member : liveness_.views()) {
    if (before == document_) {
      liveness_.look_at(member.id, now, &effects);
    } else if (before->find_member(member.id) == nullptr) {
      liveness_.expect(member.id, now, &effects);
    }
  }
  apply_swim_effects(effects, now);
  if (before != document_) {
    log_epoch(*before);
  }
  moves_.config_installed(now);
  proposer_.propose(now);
}

void Membership::forget_former_members() {
  for (const MemberView& member : liveness_.views()) {
    if (member.is_up && document_->find_member(member.id) == nullptr) {
      ports_.alive_changed(member.id, false);
    }
  }
  moves_.forget_former_members();
  admissions_.forget_admitted();
}

void Membership::log_epoch(const ClusterConfig& before) const {
  std::string text = "Epoch " + std::to_string(document_->epoch);
  if (document_->generation != before.generation) {
    text += " of generation " + std::to_string(document_->generation);
  }
  for (const Member& member : document_->members) {
    const Member* known = before.find_member(member.id);
    if (known == nullptr) {
      text += ", " + member.name + " joins";
    } else if (member.is_leaving && !known->is_leaving) {
      text += ", " + member.name + " leaves";
    } else if (member.directory != known->directory) {
      text += ", " + member.name + " has a new data directory";
    }
  }
  for (const Member& member : before.members) {
    if (document_->find_member(member.id) == nullptr) {
      text += ", " + member.name + " is gone";
    }
  }
  text += ": " + std::to_string(document_->members.size()) + " members, " +
          std::to_string(document_->moves.size()) + " partitions moving";
  ports_.log(LogLevel::kNotice, text);
}

void Membership::fetch_config_from(NodeId from, LocalTime now) {
  const MemberView* member = is_member() && is_running() ? liveness_.find(from) : nullptr;
  if (member != nullptr) {
    request_config(member->peer_address, now);
  }
}

void Membership::request_config(const Address& from, LocalTime now) {
  if (config_requested_us_ == 0 || config_requested_us_ + kConfigRequestIntervalUs <= now.mono_us) {
    config_requested_us_ = now.mono_us;
    ports_.send(from, ConfigRequest{self_.sender()});
  }
}

void Membership::compare_version(const Address& from, const ConfigVersion& theirs, LocalTime now) {
  if (config_number_of(theirs) > kindred::number_of(*record_.document)) {
    request_config(from, now);
  }
}

void Membership::member_heartbeat(LocalTime now) {
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs;
  moves_.report_progress(now);
  clock_sync_.update_cluster_clock(now);
  clock_sync_.await_time(now);
  check_seeds(now);
}

void Membership::check_seeds(LocalTime now) {
  if (seeds_checked_until_us_ <= now.mono_us) {
    unchecked_seeds_.clear();
  }
  for (const Address& seed : unchecked_seeds_) {
    send_hello(seed, seed, false);
  }
}

void Membership::apply_swim_effects(const SwimEffects& effects, LocalTime now,
                                    std::string_view why_down) {
  for (const SwimEffects::Send& send : effects.sends) {
    ports_.send(liveness_.find(send.to)->peer_address,
                Gossip{self_.sender(), now.unix_ms, version_, send.message});
  }
  for (const SwimEffects::Change& change : effects.changes) {
    if (change.is_up) {
      on_member_up(change.member, now);
    } else {
      on_member_down(change.member, why_down.empty() ? liveness_.why_down(change.member) : why_down,
                     now);
    }
  }
}

std::string Membership::label_of(NodeId member) const {
  const Member* listed = document_->find_member(member);
  const std::string name = listed != nullptr ? listed->name : id_text(member);
  return "Member " + name + " at " + address_text(liveness_.find(member)->peer_address);
}

void Membership::on_member_up(NodeId member, LocalTime now) {
  ports_.log(LogLevel::kNotice, label_of(member) + " is up");
  ports_.alive_changed(member, true);
  if (moves_.needs_advance()) {
    moves_.report_progress(now);
  }
}

void Membership::on_member_down(NodeId member, std::string_view why, LocalTime now) {
  ports_.log(LogLevel::kWarning, label_of(member) + " is down: " + std::string(why));
  ports_.alive_changed(member, false);
  flusher_.member_down(member, now);
  // If the failed member was coordinating partition moves, its successor needs our progress report.
  moves_.report_progress(now);
}

// Paxos votes. See docs/design/ring-changes.md.

bool Membership::is_listed_directory(const Sender& sender) const {
  const Member* member = document_->find_member(sender.node);
  return member != nullptr && member->directory == sender.directory;
}

bool Membership::may_vote(const Address& from, const Sender& sender, ConfigNumber instance,
                          LocalTime now) {
  if (!is_member() || sender.cluster != document_->cluster_id) {
    ++metrics_.foreign_messages;
    return false;
  }
  if (instance <= number_of(*document_)) {
    offer_config(from, document_->find_peer_address(from) != nullptr);
    return false;
  }
  if (instance != number_after(*document_)) {
    request_config(from, now);
    return false;
  }
  // If `record_` holds a newer configuration that is still being written to disk, this Paxos
  // instance is already decided and we must not vote in it again.
  return self_.is_voter() && is_listed_directory(sender) && record_.document == document_;
}

// Writes this node's Paxos state to disk, and sends `answer` once the write has been synced.
void Membership::vote(const Address& to, MembershipMessage answer) {
  if (KINDRED_BUG(promise_not_synced) && !to.host.empty()) {
    ports_.send(to, answer);
  }
  PendingRecord pending;
  pending.what = Storing::kVote;
  pending.vote_to = to;
  pending.vote = std::move(answer);
  persist(std::move(pending));
}

void Membership::on(const Address& from, const Prepare& prepare, LocalTime now) {
  if (!may_vote(from, prepare.sender, prepare.instance, now)) {
    return;
  }
  Acceptor& acceptor = record_.acceptor;
  if (!acceptor.prepare(prepare.instance, prepare.ballot)) {
    ports_.send(from, Refused{self_.sender(), prepare.instance, prepare.ballot, acceptor.promised});
    return;
  }
  vote(from, Prepared{self_.sender(), prepare.instance, prepare.ballot, acceptor.accepted,
                      acceptor.document});
}

void Membership::on(const Address& from, const Accept& accept, LocalTime now) {
  if (!may_vote(from, accept.sender, accept.instance, now)) {
    return;
  }
  const ClusterConfig& document = *accept.document;
  // Reject a new FLUSHALL timestamp that lies far in the future. A correct proposer never sends
  // one, because it refuses to flush if the members' clocks differ that much.
  const bool is_stamp_sound =
      document.flush_stamp == document_->flush_stamp ||
      stamp_unix_ms(document.flush_stamp) <= cluster_ms(now) + 2 * Flushes::kClockSkewMsMax;
  if (!may_follow(*document_, document) || !is_stamp_sound) {
    ++metrics_.rejected_messages;
    return;
  }
  Acceptor& acceptor = record_.acceptor;
  if (!acceptor.accept(accept.instance, accept.ballot, accept.document)) {
    ports_.send(from, Refused{self_.sender(), accept.instance, accept.ballot, acceptor.promised});
    return;
  }
  vote(from, Accepted{self_.sender(), accept.instance, accept.ballot});
  proposer_.schedule_recovery(now);
}

void Membership::on(const Address& /*from*/, const Prepared& prepared, LocalTime /*now*/) {
  proposer_.receive(prepared);
}

void Membership::on(const Address& /*from*/, const Accepted& accepted, LocalTime /*now*/) {
  proposer_.receive(accepted);
}

void Membership::on(const Address& /*from*/, const Refused& refused, LocalTime now) {
  proposer_.receive(refused, now);
}

void Membership::broadcast_config(const std::shared_ptr<const ClusterConfig>& document) {
  for (const Member& member : document->members) {
    if (member.id != record_.node_id) {
      ports_.send(member.peer_address, ConfigOffer{self_.sender(), document});
    }
  }
  std::shared_ptr<const ClusterConfig> stripped;
  for (const Member& member : document_->members) {
    if (member.id != record_.node_id && document->find_member(member.id) == nullptr) {
      stripped = stripped != nullptr ? stripped : without_keys(*document);
      ports_.send(member.peer_address, ConfigOffer{self_.sender(), stripped});
    }
  }
}

// Configuration changes that operators request.

void Membership::request_change(ChangeToken token, const RingChange& change, LocalTime now) {
  if (!is_running()) {
    ports_.change_done(token, "LOADING this node is starting or stopping", 0);
  } else if (!is_member()) {
    ask_to_join(token, change, now);
  } else if (change.force) {
    force_removal(token, change, now);
  } else if (needs_newcomer(change)) {
    look_up({token, change, now.mono_us + uint64_t{config_.request_timeout_ms} * 1000}, now);
  } else {
    submit_change(with_token(token, make_pending_change(change, {}, now)), now);
  }
}

void Membership::commit_staged(ChangeToken token, LocalTime now) {
  PendingConfigChange commit;
  commit.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  commit.apply = [](ClusterConfig* next) -> std::string {
    if (next->staged.empty()) {
      return "ERR nothing is staged; RING JOIN, LEAVE, REMOVE and REPLACE stage changes";
    }
    return apply_staged(next);
  };
  submit_change(with_token(token, std::move(commit)), now);
}

void Membership::clear_staged(ChangeToken token, LocalTime now) {
  PendingConfigChange clear;
  clear.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  clear.apply = [](ClusterConfig* next) -> std::string {
    next->staged.clear();
    return {};
  };
  submit_change(with_token(token, std::move(clear)), now);
}

void Membership::request_edit(ChangeToken token, ConfigEdit edit, LocalTime now) {
  PendingConfigChange wanted;
  wanted.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  wanted.apply = [edit = std::move(edit)](ClusterConfig* next) -> std::string {
    const Keyspaces before = next->keyspaces;
    std::string error = edit(next);
    if (error.empty() && next->keyspaces != before) {
      error = add_layers(next);
      if (!error.empty()) {
        next->keyspaces = before;
      }
    }
    if (error.empty() && quorums_differ(before, next->keyspaces)) {
      // Give every partition a new epoch (version number), so that replicas reject requests from
      // nodes that still use the old quorum settings.
      next->epochs.assign(next->ring.partition_count(), next->epoch);
    }
    return error;
  };
  submit_change(with_token(token, std::move(wanted)), now);
}

PendingConfigChange Membership::with_token(ChangeToken token, PendingConfigChange pending) {
  pending.done = [this, token](std::string_view error, uint64_t epoch) {
    ports_.change_done(token, error, epoch);
  };
  return pending;
}

PendingConfigChange Membership::make_pending_change(const RingChange& change, Member joining,
                                                    LocalTime now) const {
  PendingConfigChange pending;
  pending.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  pending.apply = [change, joining = std::move(joining),
                   self = record_.node_id](ClusterConfig* next) -> std::string {
    StagedChange staged;
    std::string error = resolve(change, self, *next, &staged);
    if (!error.empty()) {
      return error;
    }
    staged.joining = joining;
    return change.now ? apply_change(staged, false, next) : stage_change(staged, next);
  };
  return pending;
}

void Membership::submit_change(PendingConfigChange pending, LocalTime now) {
  if (!is_member()) {
    pending.done("LOADING this node is not a member of a cluster yet", 0);
  } else if (changes_.is_full()) {
    pending.done("TRYAGAIN too many ring changes at a time", 0);
  } else {
    changes_.push(std::move(pending));
    proposer_.propose(now);
  }
}

// Finds the new node that a RING JOIN or RING REPLACE names, and proposes the change. If that node
// has not contacted us yet, this sends it a Hello and is called again when the reply arrives.
void Membership::look_up(const Lookup& lookup, LocalTime now) {
  const std::string& wanted = newcomer_of(lookup.change);
  if (const Admissions::Newcomer* newcomer = admissions_.find_newcomer(wanted);
      newcomer != nullptr && newcomer->joining != Joining::kBound) {
    submit_change(
        with_token(lookup.token, make_pending_change(lookup.change, newcomer->member, now)), now);
    return;
  }
  const std::optional<Address> address = parse_address(wanted);
  if (const Member* member = find_named(*document_, wanted)) {
    ports_.change_done(lookup.token, "ERR " + member->name + " is a member already", 0);
  } else if (!address) {
    ports_.change_done(
        lookup.token,
        "ERR no waiting node is called '" + wanted + "'; give its peer address, host:peerport", 0);
  } else if (lookups_.size() >= ChangeQueue::kChangesMax) {
    ports_.change_done(lookup.token, "TRYAGAIN too many ring changes at a time", 0);
  } else {
    send_hello(*address, *address, false);
    lookups_.push_back(lookup);
  }
}

void Membership::retry_lookups(LocalTime now) {
  const std::vector<Lookup> waiting = std::exchange(lookups_, {});
  for (const Lookup& lookup : waiting) {
    const Admissions::Newcomer* newcomer = admissions_.find_newcomer(newcomer_of(lookup.change));
    if (newcomer != nullptr && newcomer->joining != Joining::kBound) {
      look_up(lookup, now);
    } else {
      lookups_.push_back(lookup);
    }
  }
}

void Membership::ask_to_join(ChangeToken token, const RingChange& change, LocalTime now) {
  const std::optional<Address> address = parse_address(change.node);
  if (change.kind != ChangeKind::kJoin) {
    ports_.change_done(token,
                       "ERR this node is not a member of a cluster yet; RING JOIN "
                       "host:peerport, with the address of a member, adds it to one",
                       0);
  } else if (!address) {
    ports_.change_done(
        token,
        "ERR '" + change.node + "' is not a valid address; expected a member's host:peerport", 0);
  } else if (!is_forming() || !joiner_.may_join()) {
    ports_.change_done(
        token,
        "ERR this node has not found a cluster to join through its seeds: " + waiting_reason_, 0);
  } else {
    const uint64_t timeout_us = uint64_t{config_.request_timeout_ms} * 1000;
    joiner_.request_join(token, *address, self_as_member(), change.now, now.mono_us + timeout_us);
  }
}

void Membership::on(const Address& from, const JoinRequest& request, LocalTime now) {
  const auto reply = [this, from, id = request.request_id](std::string_view error, uint64_t epoch) {
    ports_.send(from, JoinReply{self_.sender(), id, std::string(error), epoch});
  };
  if (request.member.id != request.sender.node ||
      request.member.directory != request.sender.directory) {
    ++metrics_.rejected_messages;
    return;
  }
  if (is_member() && request.cluster != document_->cluster_id) {
    reply("ERR the contacted node is a member of cluster " + id_text(document_->cluster_id) +
              ", but the joining node's seeds belong to cluster " + id_text(request.cluster),
          0);
    return;
  }
  RingChange change;
  change.now = request.now;
  PendingConfigChange join = make_pending_change(change, request.member, now);
  join.done = reply;
  submit_change(std::move(join), now);
}

void Membership::on(const Address& /*from*/, const JoinReply& reply, LocalTime /*now*/) {
  joiner_.receive(reply);
}

// Implements RING REMOVE ... FORCE, which removes a member without a Paxos vote. It raises the
// configuration's generation number, so the result overrides anything that other members commit
// under the old generation. The increase is random, so that concurrent forced removals are unlikely
// to choose the same generation.
void Membership::force_removal(ChangeToken token, const RingChange& change, LocalTime now) {
  constexpr uint32_t kLeapMax = 1 << 16;
  StagedChange removal;
  std::string error = resolve(change, record_.node_id, *document_, &removal);
  if (error.empty() && change.kind != ChangeKind::kRemove) {
    error = "ERR FORCE is only valid with RING REMOVE";
  } else if (error.empty() && removal.node == record_.node_id) {
    error = "ERR a node can't remove itself by force; run the command on another member";
  } else if (error.empty() && record_.document != document_) {
    error = "TRYAGAIN another ring change is being stored";
  }
  auto next = std::make_shared<ClusterConfig>(next_config(*document_));
  if (error.empty()) {
    next->staged.clear();
    next->ancestors.push_back({document_->generation, document_->epoch});
    if (next->ancestors.size() > kAncestorsMax) {
      next->ancestors.erase(next->ancestors.begin());
    }
    next->generation += 1 + static_cast<uint32_t>(ports_.random() % kLeapMax);
    error = apply_change(removal, true, next.get());
  }
  if (!error.empty()) {
    ports_.change_done(token, error, 0);
    return;
  }
  start_moves(next.get());
  PendingConfigChange forced;
  forced.deadline_us = now.mono_us + uint64_t{config_.request_timeout_ms} * 1000;
  changes_.push_forced(with_token(token, std::move(forced)));
  proposer_.set_own_proposal(next);
  store_config(std::move(next), true);
}

std::string Membership::no_majority(bool is_unknown) const {
  return "NOMAJORITY a change of the cluster needs a majority of the " +
         std::to_string(document_->members.size()) +
         " members, up=" + std::to_string(liveness_.up_count()) +
         (is_unknown ? ", it may still take effect" : ", nothing was changed");
}

std::shared_ptr<const ClusterConfig> Membership::compose(LocalTime now) {
  const ClusterConfig unchanged = next_config(*document_);
  auto next = std::make_shared<ClusterConfig>(unchanged);
  changes_.apply(document_->epoch, next.get());
  admissions_.admit(now, next.get());
  refresh_self(next.get());
  moves_.apply_advances(proposer_.scheduled_us(), now, next.get());
  if (*next == unchanged) {
    return nullptr;
  }
  start_moves(next.get());
  return next;
}

void Membership::expire_changes(LocalTime now) {
  const std::vector<PendingConfigChange> late = changes_.take_expired(now);
  const bool is_sent = proposer_.is_own_sent();
  if (!is_sent && std::ranges::any_of(late, &PendingConfigChange::is_proposed)) {
    proposer_.abandon();  // No Accept was sent, so the change can never take effect.
  }
  for (const PendingConfigChange& change : late) {
    change.done(no_majority(change.is_proposed && is_sent), 0);
  }
  std::erase_if(lookups_, [&](const Lookup& lookup) {
    if (lookup.deadline_us > now.mono_us) {
      return false;
    }
    const std::string& wanted = newcomer_of(lookup.change);
    const Admissions::Newcomer* bound = admissions_.find_newcomer(wanted);
    ports_.change_done(
        lookup.token,
        bound != nullptr ? "ERR " + wanted +
                               " is waiting to form a different cluster; start "
                               "it with an empty directory and a member of this cluster as its seed"
                         : "ERR no waiting node answers at " + wanted +
                               "; start it with a member of this cluster as its seed",
        0);
    return true;
  });
  if (!late.empty()) {
    proposer_.propose(now);
  }
}

uint64_t Membership::next_change_us() const {
  uint64_t next = changes_.next_deadline_us();
  for (const Lookup& lookup : lookups_) {
    next = std::min(next, lookup.deadline_us);
  }
  return next;
}

// Automatic configuration changes.

void Membership::set_progress(MemberProgress progress, LocalTime now) {
  moves_.set_progress(std::move(progress), is_running() && is_member(), now);
}

void Membership::set_read_quorum(uint32_t read_quorum, LocalTime now) {
  moves_.set_read_quorum(read_quorum, is_running() && is_member(), now);
}

void Membership::on(const Address& /*from*/, const ProgressReport& report, LocalTime now) {
  if (is_from_member(report.sender)) {
    moves_.receive(report, now);
  }
}

// Updates this node's member entry from its startup settings.
void Membership::refresh_self(ClusterConfig* next) const {
  const auto self = std::ranges::find(next->members, record_.node_id, &Member::id);
  if (self != next->members.end()) {
    self->name = record_.name;
    self->client_address = config_.client_address;
    self->zone = config_.zone;
    self->weight = config_.weight;
  }
}

void Membership::greet_newcomer(const Address& from, const Hello& hello, LocalTime now) {
  if (const Member* listed = document_->find_peer_address(hello.member.peer_address)) {
    offer_config(from, true);
    admissions_.note_directory(listed->id, hello.sender.directory, now);
    return;
  }
  offer_config(from, false);
  if (admissions_.note_newcomer(hello, now)) {
    retry_lookups(now);
  }
}

// FLUSHALL and FLUSHDB.

void Membership::request_flush(FlushToken token, LocalTime now, DatabaseSet databases) {
  if (!is_member() || !is_running()) {
    ports_.flush_done(token, "LOADING this node is not a member of a cluster yet");
    return;
  }
  flusher_.begin(token, databases, now);
}

void Membership::on(const Address& from, const StampQuery& query, LocalTime /*now*/) {
  if (is_from_member(query.sender)) {
    flusher_.receive(from, query);
  }
}

void Membership::on(const Address& /*from*/, const StampAnswer& answer, LocalTime now) {
  if (is_from_member(answer.sender)) {
    flusher_.receive(answer, now);
  }
}

void Membership::on(const Address& from, const Flush& flush, LocalTime now) {
  if (!is_from_member(flush.sender)) {
    return;
  }
  if (document_->flush_stamp < flush.flush_stamp) {
    request_config(from, now);
  }
  flusher_.receive(from, flush);
}

void Membership::on(const Address& /*from*/, const FlushAck& ack, LocalTime /*now*/) {
  if (is_from_member(ack.sender)) {
    flusher_.receive(ack);
  }
}

void Membership::stamp_collected(StampToken token, Stamp highest, LocalTime now) {
  if (is_running() && is_member()) {
    flusher_.stamp_collected(token, highest, now);
  }
}

}  // namespace kindred
