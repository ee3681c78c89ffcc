#include "replication/membership/membership.h"

#include <algorithm>
#include <type_traits>
#include <utility>

#include "replication/membership/changes/site_plan.h"
#include "replication/membership/cluster.h"

namespace kindred::membership {
namespace {

// Partition moves that become ready within this time advance in one configuration change.
constexpr uint64_t kAdvancesGatherUs = 200'000;
// A node that has just started considers all members down, and would log misleading advice.
constexpr uint64_t kQuietWaitHeartbeats = 2;

/// Summarizes a configuration change for the log. The result is empty for most steps of moves.
std::string describe_change(const ClusterConfig& before, const ClusterConfig& after) {
  std::string text;
  if (after.generation != before.generation) {
    text += " of generation " + std::to_string(after.generation);
  }
  for (const Member& member : after.members) {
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
    if (after.find_member(member.id) == nullptr) {
      text += ", " + member.name + " is gone";
    }
  }
  if (after.replicas != before.replicas) {
    text += ", N is now " + std::to_string(after.replicas);
  }
  if (after.protocol_version != before.protocol_version) {
    text += ", protocol version " + std::to_string(after.protocol_version);
  }
  const auto quarters_left = [](const ClusterConfig& config) {
    return config.moves.empty() ? 0 : 1 + 4 * config.moves.size() / config.ring.partition_count();
  };
  if (text.empty() && !after.moves.empty() && quarters_left(after) == quarters_left(before)) {
    return text;
  }
  return "Epoch " + std::to_string(after.epoch) + text + ": " +
         std::to_string(after.members.size()) + " members, " + std::to_string(after.moves.size()) +
         " partitions moving";
}

Gossip with_only_rumours_about(NodeId node, Gossip gossip) {
  std::erase_if(gossip.message.rumours, [node](const Rumour& each) { return each.node != node; });
  return gossip;
}

std::vector<NodeId> members_at(const ClusterConfig& config, const Address& address) {
  std::vector<NodeId> found;
  for (const Member& member : config.members) {
    if (member.peer_address == address) {
      found.push_back(member.id);
    }
  }
  return found;
}

template <typename T, typename... Types>
constexpr bool kIsOneOf = (std::is_same_v<T, Types> || ...);

}  // namespace

void Membership::start(NodeRecord record, LocalTime now) {
  self_.open(std::move(record));
  clock_sync_.start();
  discovery_.start(now);
}

void Membership::set_host(const std::string& host, LocalTime now) {
  if (host == self_.settings.peer_address.host) {
    return;
  }
  self_.settings.peer_address.host = host;
  self_.settings.client_address.host = host;
  discovery_.own_address_changed();
  if (self_.is_running_member()) {
    addresses_.heartbeat(discovery_.seeds(), now);
  }
}

void Membership::announce_stop() {
  stopping_.insert(self_.id());
  for (const MemberView& member : self_.liveness.views()) {
    self_.ports.send(member.peer_address, Goodbye{self_.sender()});
  }
}

void Membership::become_member(std::shared_ptr<const ClusterConfig> config, LocalTime now) {
  clock_sync_.set_startup_deadline(now.mono_us + kTimeAwaitedUs);
  install(std::move(config), now);
  if (!self_.is_running()) {
    return;
  }
  for (const MemberView& member : self_.liveness.views()) {
    sync_.offer_config(member.peer_address, true);
  }
  member_heartbeat(now);
  // Add random jitter, so that nodes that started together do not run their heartbeats in lockstep.
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs / 2 + self_.ports.random() % (kHeartbeatUs / 2);
}

template <typename Message>
void Membership::on(const Address& from, const Message& message, LocalTime now) {
  if constexpr (kIsOneOf<Message, Prepare, Accept>) {
    consensus_.receive(from, message, now);
  } else if constexpr (kIsOneOf<Message, Prepared, Accepted>) {
    // A late vote may come from a directory that has been replaced since.
    if (self_.is_running_member() && message.instance > number_of(self_.config())) {
      admissions_.note_directory(message.sender.node, message.sender.directory, now);
    }
    consensus_.receive(message);
  } else if constexpr (kIsOneOf<Message, Refused>) {
    consensus_.receive(message, now);
  } else if constexpr (kIsOneOf<Message, JoinReply>) {
    changes_.receive(message);
  } else if (!is_from_member(message.sender)) {
    return;
  } else if constexpr (kIsOneOf<Message, Goodbye>) {
    stopping_.insert(message.sender.node);
  } else if constexpr (kIsOneOf<Message, ProgressReport>) {
    moves_.receive(message, now);
  } else {
    static_assert(kIsOneOf<Message, SurveyMessage>);
    sync_.request_if_newer(from, message.config, now);
    flusher_.receive(message, now);
  }
}

void Membership::receive(const Address& from, const MembershipMessage& message, LocalTime now) {
  if (!self_.is_running() || discovery_.is_storing_identity()) {
    return;
  }
  if (screen(from, message, now)) {
    std::visit([&](const auto& each) { on(from, each, now); }, message);
  }
}

bool Membership::screen(const Address& from, const MembershipMessage& message, LocalTime now) {
  const Sender sender = std::visit([](const auto& each) { return each.sender; }, message);
  if (!self_.shares_cluster(sender) || std::holds_alternative<Hello>(message)) {
    return true;
  }
  if (sender.node == self_.id()) {
    return false;  // This node has another member's former address, or the sender is its copy.
  }
  if (!is_listed_elsewhere(self_.config(), sender.node, from) ||
      std::holds_alternative<AddressUpdate>(message)) {
    return true;
  }
  if (std::holds_alternative<Gossip>(message)) {
    probe(sender.node, now);  // The member can move only once its listed address has failed.
    addresses_.exchange_with(from);
  }
  return false;
}

void Membership::probe(NodeId member, LocalTime now) {
  SwimEffects effects;
  self_.liveness.probe_unless_up(member, now, &effects);
  apply_swim_effects(effects, now);
}

void Membership::on(const Address& from, const AddressUpdate& update, LocalTime now) {
  if (!self_.shares_cluster(update.sender)) {
    ++self_.metrics.foreign_messages;
    return;
  }
  if (const Member* listed = self_.config().find_member(update.sender.node);
      listed == nullptr || listed->directory != update.sender.directory) {
    sync_.reconcile_with_unlisted(from, update.config, now);
  }
  addresses_.receive(from, update, now);
}

void Membership::on_moved(std::span<const NodeId> members, LocalTime now) {
  self_.liveness.set_addresses(self_.config());
  self_.ports.addresses_changed(self_.installed());
  for (const NodeId member : members) {
    probe(member, now);
  }
}

void Membership::link_up(const Address& address, LocalTime now) {
  if (discovery_.is_forming()) {
    discovery_.link_up(address, now);
  } else if (self_.is_running_member()) {
    for (const NodeId member : members_at(self_.config(), address)) {
      probe(member, now);
    }
  }
}

void Membership::link_down(const Address& address, LocalTime now) {
  if (discovery_.is_forming()) {
    discovery_.link_down(address);
  } else if (self_.is_running_member()) {
    for (const NodeId member : members_at(self_.config(), address)) {
      SwimEffects effects;
      self_.liveness.link_lost(member, now, &effects);
      apply_swim_effects(effects, now, "its link broke");
      clock_sync_.await_time(now);
    }
  }
}

void Membership::link_refused(const Address& address, LocalTime now) {
  if (discovery_.is_forming()) {
    discovery_.link_refused(address, now);
  }
}

void Membership::set_bootstrapped(bool is_bootstrapped, LocalTime now) {
  self_.liveness.set_bootstrapped(is_bootstrapped);
  // Until it is readmitted, a new directory may be unaware of partitions that the old one holds.
  if (self_.is_running_member() && is_bootstrapped == self_.record.replicas_bootstrapping &&
      (!is_bootstrapped || self_.is_voter())) {
    self_.record.replicas_bootstrapping = !is_bootstrapped;
    self_.persist();
    if (self_.entry().is_replacement) {
      consensus_.propose(now);
    }
  }
}

void Membership::tick(LocalTime now) {
  if (!self_.is_running()) {
    return;
  }
  discovery_.tick(now);
  if (!self_.is_member()) {
    return changes_.tick(now);
  }
  SwimEffects effects;
  self_.liveness.tick(now, &effects);
  apply_swim_effects(effects, now);
  flusher_.tick(now);
  if (next_heartbeat_us_ <= now.mono_us + kHeartbeatEarlyUsMax) {
    member_heartbeat(now);
  }
  clock_sync_.await_time(now);
  moves_.tick(now);
  changes_.tick(now);
  consensus_.tick(now);
  if (admissions_.tick(now)) {
    consensus_.propose(now);
  }
}

uint64_t Membership::next_deadline_us() const {
  if (discovery_.is_forming()) {
    return std::min(discovery_.next_deadline_us(), changes_.next_deadline_us());
  }
  if (!self_.is_running_member()) {
    return Liveness::kNever;
  }
  const bool needs_heartbeat = !self_.liveness.views().empty() || discovery_.has_unchecked_seeds();
  return std::min(
      {needs_heartbeat ? next_heartbeat_us_ : Liveness::kNever, self_.liveness.next_deadline_us(),
       flusher_.next_deadline_us(), changes_.next_deadline_us(), consensus_.next_deadline_us(),
       admissions_.next_deadline_us(), moves_.next_deadline_us(), clock_sync_.next_deadline_us()});
}

void Membership::on(const Address& from, const Hello& hello, LocalTime now) {
  if (!discovery_.receive(from, hello, now)) {
    return;
  }
  if (hello.sender.cluster != 0) {
    sync_.answer_foreign(from, now);
    return;
  }
  if (const Member* listed = find_predecessor(self_.config(), hello.member)) {
    // The secrets let the node become that member, so it must not get them while the member runs.
    const bool has_address = listed->peer_address == hello.member.peer_address;
    sync_.offer_config(from, has_address || self_.liveness.is_unreachable(listed->id));
    return;
  }
  if (discovery_.would_form_alone()) {
    return admissions_.refuse_for_lack_of_seeds(hello.member, now);
  }
  sync_.offer_config(from, false);
  if (admissions_.note_newcomer(hello, now)) {
    changes_.retry_lookups(now);
  }
}

void Membership::on(const Address& from, const JoinRequest& request, LocalTime now) {
  if (request.member.id != request.sender.node ||
      request.member.directory != request.sender.directory) {
    ++self_.metrics.rejected_messages;
    return;
  }
  changes_.receive(from, request, now);
}

void Membership::on(const Address& from, const ConfigOffer& offer, LocalTime now) {
  if (offer.cluster_config == nullptr || !is_valid(*offer.cluster_config) ||
      offer.cluster_config->cluster_id != offer.sender.cluster) {
    ++self_.metrics.rejected_messages;
  } else if (self_.is_member()) {
    sync_.receive(from, offer, now);
  } else {
    discovery_.receive(from, offer, now);
  }
}

void Membership::on(const Address& from, const ConfigRequest& request, LocalTime /*now*/) {
  if (!self_.shares_cluster(request.sender)) {
    ++self_.metrics.foreign_messages;
    return;
  }
  sync_.offer_config(from, self_.config().find_member(request.sender.node) != nullptr);
}

void Membership::on(const Address& from, const Gossip& gossip, LocalTime now) {
  if (!self_.is_member()) {
    if (gossip.message.kind == SwimKind::kPing) {
      // The sender considers us a member. A Hello makes it send us the cluster configuration.
      discovery_.greet(from);
    }
    return;
  }
  if (gossip.sender.cluster != self_.config().cluster_id) {
    sync_.answer_foreign(from, now);
    return;
  }
  const bool books_differ = gossip.address_digest != self_.record.addresses.digest();
  if (gossip.message.kind == SwimKind::kPing && books_differ) {
    addresses_.exchange_with(from);
  }
  if (self_.liveness.find(gossip.sender.node) == nullptr) {
    sync_.reconcile_with_unlisted(from, gossip.version, now);
    return;
  }
  // Check whether the sender's data directory has changed, unless the message has an older
  // configuration version than ours. Such a message may be delayed and name a directory that has
  // since been replaced.
  if (gossip.version >= number_of(self_.config())) {
    admissions_.note_directory(gossip.sender.node, gossip.sender.directory, now);
  }
  SwimEffects effects;
  clock_sync_.follow_wall_clock(now);
  upgrade_.note(gossip.sender.node, gossip.newest_protocol);
  if (books_differ) {
    // The sender may reach a member at an address that this node does not use yet.
    self_.liveness.receive(with_only_rumours_about(self_.id(), gossip), now, &effects);
  } else {
    self_.liveness.receive(gossip, now, &effects);
  }
  apply_swim_effects(effects, now);
  clock_sync_.await_time(now);
  sync_.request_if_newer(from, gossip.version, now);
}

bool Membership::is_from_member(const Sender& sender) {
  if (!self_.shares_cluster(sender)) {
    ++self_.metrics.foreign_messages;
    return false;
  }
  if (self_.liveness.find(sender.node) == nullptr) {
    ++self_.metrics.rejected_messages;
    return false;
  }
  return true;
}

void Membership::install(std::shared_ptr<const ClusterConfig> config, LocalTime now) {
  if (const Result<> compatible = check_protocol(*config, self_.settings.protocols); !compatible) {
    return self_.fail(compatible.error());
  }
  const auto before = self_.install(std::move(config));
  addresses_.config_installed();
  const ClusterConfig& current = self_.config();
  for (const MemberView& member : self_.liveness.views()) {
    if (member.is_up && current.find_member(member.id) == nullptr) {
      self_.ports.alive_changed(member.id, false);
    }
  }
  moves_.forget_former_members();
  admissions_.forget_admitted();
  self_.liveness.set_members(self_.config(), self_.id(), self_.ports.random() >> 1);
  self_.ports.installed(self_.installed(), self_.id(), self_.record.replicas_bootstrapping);
  consensus_.schedule(moves_.needs_advance() ? now.mono_us + kAdvancesGatherUs : Liveness::kNever);
  changes_.config_installed(consensus_.config_installed(now));
  flusher_.config_installed(now);
  SwimEffects effects;
  for (const MemberView& member : self_.liveness.views()) {
    if (before == nullptr) {
      self_.liveness.probe_unless_up(member.id, now, &effects);
    } else if (before->find_member(member.id) == nullptr) {
      self_.liveness.expect(member.id, now, &effects);
    }
  }
  apply_swim_effects(effects, now);
  const std::string change = before != nullptr ? describe_change(*before, self_.config()) : "";
  if (!change.empty()) {
    self_.ports.log(LogLevel::kNotice, change);
  }
  moves_.config_installed(now);
  consensus_.propose(now);
}

void Membership::fetch_config_from(NodeId from, LocalTime now) {
  const MemberView* member = self_.is_running_member() ? self_.liveness.find(from) : nullptr;
  if (member != nullptr) {
    sync_.request_config(member->peer_address, now);
  }
}

void Membership::member_heartbeat(LocalTime now) {
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs;
  if (census_.take_deadlock()) {
    self_.ports.log(LogLevel::kWarning, "The cluster has lost its majority: " + census_.advice());
  }
  const std::string wait = census_.why_replacement_waits(self_.entry());
  wait_heartbeats_ = std::exchange(wait_reason_, wait) == wait ? wait_heartbeats_ + 1 : 0;
  if (wait_heartbeats_ == kQuietWaitHeartbeats && !wait.empty()) {
    self_.ports.log(LogLevel::kWarning, "This node does not count towards quorums yet: " + wait);
  }
  moves_.report_progress(now);
  clock_sync_.update_cluster_clock(now);
  clock_sync_.await_time(now);
  discovery_.check_seeds(now);
  addresses_.heartbeat(discovery_.seeds(), now);
  if (upgrade_.due_version() != 0) {
    consensus_.propose(now);
  }
}

void Membership::apply_swim_effects(const SwimEffects& effects, LocalTime now,
                                    std::string_view why_down) {
  clock_sync_.follow_wall_clock(now);  // The claim must fit the wall clock that is sent with it.
  for (const SwimEffects::Send& send : effects.sends) {
    self_.send(send.to, Gossip{self_.sender(), now.unix_ms, number_of(self_.config()), send.message,
                               self_.record.addresses.digest(), self_.settings.protocols.newest,
                               self_.clock.claim()});
  }
  // Report distances first, so that the first request to a member already allows for them.
  for (const NodeId member : effects.new_distances) {
    self_.ports.distance_changed(member, self_.liveness.find(member)->distance.distance_us());
  }
  for (const SwimEffects::Change& change : effects.changes) {
    if (change.is_up) {
      on_member_up(change.member, now);
    } else {
      on_member_down(change.member,
                     why_down.empty() ? self_.liveness.why_down(change.member) : why_down, now);
    }
  }
}

std::string Membership::label_of(NodeId member) const {
  const Member* listed = self_.config().find_member(member);
  const std::string name = listed != nullptr ? listed->name : id_text(member);
  return "Member " + name + " at " + address_text(self_.liveness.find(member)->peer_address);
}

void Membership::on_member_up(NodeId member, LocalTime now) {
  self_.ports.log(LogLevel::kNotice, label_of(member) + " is up");
  self_.ports.alive_changed(member, true);
  if (moves_.needs_advance()) {
    moves_.report_progress(now);
  }
}

void Membership::on_member_down(NodeId member, std::string_view why, LocalTime now) {
  const bool has_stopped = stopping_.erase(member) != 0;
  // A member that has moved can be up according to gossip while this node tries its old address.
  const bool has_answered = self_.liveness.find(member)->answered_us != 0;
  const bool is_expected = has_stopped || !has_answered || stopping_.contains(self_.id());
  self_.ports.log(
      is_expected ? LogLevel::kNotice : LogLevel::kWarning,
      label_of(member) + " is down: " + std::string(has_stopped ? "it shut down" : why));
  self_.ports.alive_changed(member, false);
  flusher_.member_down(member, now);
  // If the failed member was coordinating partition moves, its successor needs our progress report.
  moves_.report_progress(now);
}

std::shared_ptr<const ClusterConfig> Membership::compose(LocalTime now) {
  const ClusterConfig unchanged = next_config(self_.config());
  auto next = std::make_shared<ClusterConfig>(unchanged);
  changes_.apply(next.get());
  admissions_.admit(now, next.get());
  refresh_self(next.get());
  moves_.apply_advances(now, next.get());
  // The version rises in a change of its own, because any other change might add a member.
  if (const ProtocolVersion due = upgrade_.due_version(); due != 0 && *next == unchanged) {
    next->protocol_version = due;
  }
  if (*next == unchanged) {
    return nullptr;
  }
  start_moves(next.get());
  return next;
}

// Updates this node's member entry from its startup settings and the state of its replicas.
void Membership::refresh_self(ClusterConfig* next) const {
  const auto self = std::ranges::find(next->members, self_.id(), &Member::id);
  if (self != next->members.end()) {
    self->name = self_.record.name;
    self->zone = self_.settings.zone;
    self->weight = self_.settings.weight;
    self->is_replacement = self->is_replacement && self_.record.replicas_bootstrapping;
    set_datacenter(self->id, self_.settings.datacenter, next);
  }
}

}  // namespace kindred::membership
