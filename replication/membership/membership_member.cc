#include <algorithm>
#include <cstdlib>
#include <utility>

#include "replication/membership/membership.h"

namespace kindred {
namespace {

constexpr uint64_t kForeignAnswerUs = 1'000'000;
constexpr uint64_t kConfigRequestIntervalUs = 100'000;
constexpr uint64_t kOffsetStoreUs = 60'000'000;
constexpr int64_t kOffsetStoreMs = 10;
constexpr int64_t kOffsetLargeMs = 500;
constexpr uint32_t kErrorLargeMs = 250;
constexpr uint64_t kAdvancesGatherUs = 200'000;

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

}  // namespace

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
    say_hello(from, hello.dialed, true);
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
                              (!is_voter() && document_->find_peer_address(from) != nullptr);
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
      say_hello(from, from, false);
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
    note_directory(gossip.sender.node, gossip.sender.directory, now);
  }
  SwimEffects effects;
  follow_wall_clock(now);
  liveness_.receive(gossip, now, &effects);
  follow(effects, now);
  await_time(now);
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
  ports_.send(to, ConfigOffer{sender(), with_keys ? document_ : without_keys(*document_)});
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
  abandon_proposal();
  const Member& listed = *document->find_member(record_.node_id);
  if (listed.directory != record_.directory_id && is_voter()) {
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
  abandon_proposal();
  phase_ = Phase::kLeaving;
  empty.clock_offset_ms = clock_.offset_ms();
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
  highest_ballot_number_ = 0;
  attempts_ = 0;
  propose_from_us_ = 0;
  advance_due_us_ = needs_advance() ? now.mono_us + kAdvancesGatherUs : Liveness::kNever;
  finish_later(now);
  finish_pending_changes(*document_);
  for (const AwaitedFlush& awaited : std::exchange(awaited_flushes_, {})) {
    await_flush(awaited);
  }
  SwimEffects effects;
  for (const MemberView& member : liveness_.views()) {
    if (before == document_) {
      liveness_.look_at(member.id, now, &effects);
    } else if (before->find_member(member.id) == nullptr) {
      liveness_.expect(member.id, now, &effects);
    }
  }
  follow(effects, now);
  if (before != document_) {
    log_epoch(*before);
  }
  if (!has_local_progress_) {
    own_progress_.epoch = document_->epoch;
  }
  report_progress(now);
  propose(now);
}

void Membership::forget_former_members() {
  for (const MemberView& member : liveness_.views()) {
    if (member.is_up && document_->find_member(member.id) == nullptr) {
      ports_.alive_changed(member.id, false);
    }
  }
  const auto is_no_member = [this](const auto& entry) {
    return document_->find_member(entry.first) == nullptr;
  };
  std::erase_if(progress_, is_no_member);
  std::erase_if(newcomers_, [this](const auto& entry) {
    return document_->find_peer_address(entry.second.member.peer_address) != nullptr;
  });
  std::erase_if(readmissions_, [this](const auto& entry) {
    const Member* listed = document_->find_member(entry.first);
    return listed == nullptr || listed->directory == entry.second.directory;
  });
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
    ports_.send(from, ConfigRequest{sender()});
  }
}

void Membership::compare_version(const Address& from, const ConfigVersion& theirs, LocalTime now) {
  if (config_number_of(theirs) > kindred::number_of(*record_.document)) {
    request_config(from, now);
  }
}

void Membership::member_heartbeat(LocalTime now) {
  next_heartbeat_us_ = now.mono_us + kHeartbeatUs;
  report_progress(now);
  update_cluster_clock(now);
  await_time(now);
  check_seeds(now);
}

// Checks whether the cluster clock is ready for use after startup (see knows_time()). As soon as
// all reachable members have reported their clocks, this computes the clock offset without waiting
// for the next heartbeat.
void Membership::await_time(LocalTime now) {
  if (knows_time_) {
    return;
  }
  if (!clock_.is_set() && liveness_.has_heard_clocks()) {
    update_cluster_clock(now);
  }
  knows_time_ = clock_.is_set() || document_->members.size() < ClusterClock::kClocksMin ||
                time_awaited_until_us_ <= now.mono_us;
}

void Membership::check_seeds(LocalTime now) {
  if (seeds_checked_until_us_ <= now.mono_us) {
    unchecked_seeds_.clear();
  }
  for (const Address& seed : unchecked_seeds_) {
    say_hello(seed, seed, false);
  }
}

void Membership::update_cluster_clock(LocalTime now) {
  follow_wall_clock(now);
  if (clock_.end_heartbeat(liveness_.clock_readings(), document_->members.size())) {
    note_offset(now);
  }
  // Call this again because detection of wall clock jumps only starts once the offset has been
  // measured, which may have just happened.
  follow_wall_clock(now);
  if (const bool is_large = clock_.error_ms() > kErrorLargeMs; is_large != is_error_large_) {
    is_error_large_ = is_large;
    ports_.log(is_large ? LogLevel::kWarning : LogLevel::kNotice,
               is_large
                   ? "The members' clocks disagree by up to " + std::to_string(clock_.error_ms()) +
                         " ms, so expired locks (SET NX) stay held for twice that long; run NTP on "
                         "all machines"
                   : "The members' clocks agree again");
  }
}

void Membership::follow_wall_clock(LocalTime now) {
  if (const int64_t jump_ms = clock_.follow(now, document_->members.size()); jump_ms != 0) {
    liveness_.note_clock_jump(jump_ms);
    note_offset(now);
  }
}

void Membership::note_offset(LocalTime now) {
  const int64_t offset_ms = clock_.offset_ms();
  const bool is_large = std::abs(offset_ms) > kOffsetLargeMs;
  if (is_large != is_offset_large_) {
    ports_.log(is_large ? LogLevel::kWarning : LogLevel::kNotice,
               "This machine's clock is " + std::to_string(-offset_ms) +
                   " ms off the median of the cluster's clocks");
    is_offset_large_ = is_large;
  }
  const int64_t unstored_ms = std::abs(offset_ms - stored_offset_ms_);
  const bool is_due = offset_stored_us_ == 0 || offset_stored_us_ + kOffsetStoreUs <= now.mono_us;
  if (unstored_ms > ClusterClock::kJumpMs || (unstored_ms >= kOffsetStoreMs && is_due)) {
    stored_offset_ms_ = offset_ms;
    offset_stored_us_ = now.mono_us;
    persist({});
  }
}

void Membership::follow(const SwimEffects& effects, LocalTime now, std::string_view why_down) {
  for (const SwimEffects::Send& send : effects.sends) {
    ports_.send(liveness_.find(send.to)->peer_address,
                Gossip{sender(), now.unix_ms, version_, send.message});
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
  if (needs_advance()) {
    report_progress(now);
  }
}

void Membership::on_member_down(NodeId member, std::string_view why, LocalTime now) {
  ports_.log(LogLevel::kWarning, label_of(member) + " is down: " + std::string(why));
  ports_.alive_changed(member, false);
  std::vector<Flushes::Finished> finished;
  const std::vector<Flushes::Collected> collected = flushes_.member_down(member, &finished);
  report(finished);
  for (const Flushes::Collected& each : collected) {
    commit_flush(each, now);
  }
  // If the failed member was coordinating partition moves, its successor needs our progress report.
  report_progress(now);
}

}  // namespace kindred
