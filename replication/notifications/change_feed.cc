#include "replication/notifications/change_feed.h"

#include <algorithm>
#include <utility>

#include "replication/base/fields.h"
#include "replication/keyspace/full_key.h"

namespace kindred::notifications {
namespace {

constexpr NodeId kLocalVoter = 0;
constexpr uint64_t kIdleHeartbeatMs = 1000;
/// A peer's subscription is dropped if it sends no report for this long.
constexpr uint64_t kSubscriptionTimeoutMs = 60'000;
/// The size at which a report is sent and a new one is started. Reports must arrive in order, so
/// they stay well below the size of a large frame, which smaller frames can overtake.
constexpr size_t kChangeReportBytes = size_t{64} << 10;
constexpr size_t kChangeOverheadBytes = 48;
constexpr size_t kRepeatBytesMax = size_t{16} << 20;

uint64_t ms_of(Now now) {
  return now.mono_us / 1000;
}

}  // namespace

bool ExpiryVotes::add(NodeId voter, const ExpiryVote& vote, uint64_t now_ms) {
  if (vote.at_ms + kLateMsMax < now_ms) {
    return false;
  }
  forget_old(now_ms);
  const uint64_t id = std::hash<std::string>()(vote.key) + vote.at_ms * kDatabases + vote.database;
  const auto [at, is_new] = votes_.try_emplace(id);
  if (is_new) {
    order_.emplace_back(vote.at_ms, id);
  }
  Votes& votes = at->second;
  if (votes.is_decided || std::ranges::find(votes.voters, voter) != votes.voters.end()) {
    return false;
  }
  votes.voters.push_back(voter);
  votes.is_decided = votes.voters.size() >= vote.needed;
  return votes.is_decided;
}

void ExpiryVotes::forget_old(uint64_t now_ms) {
  while (!order_.empty() &&
         (order_.size() >= kKeysMax || order_.front().first + kLateMsMax < now_ms)) {
    votes_.erase(order_.front().second);
    order_.pop_front();
  }
}

void ChangeFeed::peers_changed(Now now) {
  const std::vector<survey::Peer>& peers = surveys_.peers();
  bool any_gone = false;
  std::erase_if(peers_, [&](const auto& entry) {
    const auto listed = std::ranges::find(peers, entry.first, &survey::Peer::id);
    any_gone = any_gone || (entry.second.member.is_up && (listed == peers.end() || !listed->is_up));
    return listed == peers.end();
  });
  for (const survey::Peer& member : peers) {
    Peer& peer = peers_[member.id];
    // A peer that has just started does not know this node's subscription, so send it a report.
    if (std::exchange(peer.member, member) != member && member.is_up) {
      report(peer, {}, now);
    }
  }
  refresh_wanted();
  if (any_gone) {
    drop_caches(now);
  }
}

void ChangeFeed::set_classes(uint32_t classes, bool for_all, Now now) {
  own_.classes = classes;
  own_.set_stamp = for_all ? std::max(own_.set_stamp + 1, now.cluster_ms) : own_.set_stamp;
  subscription_changed(now);
}

void ChangeFeed::set_tracks(bool tracks, Now now) {
  if (std::exchange(own_.tracks, tracks) != tracks) {
    has_caches_ = false;
    subscription_changed(now);
  }
}

void ChangeFeed::subscription_changed(Now now) {
  refresh_wanted();
  for (auto& [id, peer] : peers_) {
    report(peer, {}, now);
  }
}

void ChangeFeed::refresh_wanted() {
  uint32_t wanted = own_.wanted();
  for (const auto& [id, peer] : peers_) {
    wanted |= peer.subscription.wanted();
  }
  if (std::exchange(wanted_, wanted) != wanted) {
    ports_.set_wanted_changes(wanted);
  }
}

void ChangeFeed::report(Peer& peer, Changes changes, Now now) {
  ChangeReport message{run_, ++peer.sent, own_, peer.subscription, std::move(changes)};
  for (const auto& [id, other] : peers_) {
    if (peer.subscription.tracks && other.member.is_up) {
      message.peers_up.push_back(id);
    }
  }
  peer.sent_ms = ms_of(now);
  surveys_.tell({peer.member.id}, survey::Topic::kChanges, codec::encode(message));
}

void ChangeFeed::send_to_subscribers(const Changes& changes, Now now) {
  for (auto& entry : peers_) {
    Peer& peer = entry.second;
    const uint32_t wanted = peer.subscription.wanted();
    Changes part;
    size_t bytes = 0;
    const auto add = [&](auto& list, const auto& change, uint32_t wanted_as) {
      if ((wanted & wanted_as) == 0) {
        return;
      }
      list.push_back(change);
      bytes += kChangeOverheadBytes + change.key.size();
      if (bytes >= kChangeReportBytes) {
        report(peer, std::exchange(part, {}), now);
        bytes = 0;
      }
    };
    for (const ExpiryVote& vote : changes.votes) {
      add(part.votes, vote, event_class::kExpired | kWantChangedKeys);
    }
    for (const KeyEvent& event : changes.events) {
      add(part.events, event, event.event_class);
    }
    for (const ChangedKey& key : changes.keys) {
      add(part.keys, key, kWantChangedKeys);
    }
    part.all_keys = changes.all_keys && peer.subscription.tracks;
    if (!part.empty()) {
      report(peer, std::move(part), now);
    }
  }
}

void ChangeFeed::publish(const Changes& changes, Now now) {
  send_to_subscribers(changes, now);
  count_votes(kLocalVoter, changes.votes, now);
  for (const ChangedKey& changed : changes.keys) {
    if (changed.is_settled) {
      continue;
    }
    if (repeat_bytes_ > kRepeatBytesMax) {
      repeats_all_until_ms_ = ms_of(now) + kRepeatMs;
    } else {
      repeats_.push_back({ms_of(now) + kRepeatMs, changed.key});
      repeat_bytes_ += kChangeOverheadBytes + changed.key.size();
    }
  }
}

void ChangeFeed::count_votes(NodeId voter, const std::vector<ExpiryVote>& votes, Now now) {
  if ((own_.wanted() & (event_class::kExpired | kWantChangedKeys)) == 0) {
    return;
  }
  Changes expired;
  for (const ExpiryVote& vote : votes) {
    if (!votes_.add(voter, vote, now.cluster_ms)) {
      continue;
    }
    expired.keys.push_back({vote.key});
    if (has_cluster_scope_ || ports_.is_advertised_here(vote.database, vote.key)) {
      expired.events.push_back({vote.database, vote.key, "expired", event_class::kExpired});
    }
  }
  if (!expired.empty()) {
    ports_.deliver(std::move(expired));
  }
}

void ChangeFeed::receive(NodeId from, ChangeReport message, Now now) {
  const auto found = peers_.find(from);
  if (found == peers_.end()) {
    // Ignore an unknown sender. The exchange of reports starts once it appears in this node's
    // cluster configuration.
    return;
  }
  Peer& peer = found->second;
  const bool follows = message.run == peer.run && message.sequence == peer.received + 1;
  if (!follows || !peer.sends_invalidations || !message.known.tracks) {
    drop_caches(now);
  }
  peer.run = message.run;
  peer.received = message.sequence;
  peer.received_ms = ms_of(now);
  peer.sends_invalidations = message.known.tracks;
  for (const NodeId id : message.peers_up) {
    if (const auto other = peers_.find(id); other != peers_.end()) {
      other->second.up_for_others_until_ms = ms_of(now) + kReportTimeoutMs;
    }
  }
  const bool has_new_subscription = std::exchange(peer.subscription, message.own) != message.own;
  if (message.own.set_stamp != 0 && std::pair(message.own.set_stamp, message.own.classes) >
                                        std::pair(own_.set_stamp, own_.classes)) {
    own_.set_stamp = message.own.set_stamp;
    own_.classes = message.own.classes;
    ports_.adopt_classes(own_.classes);
    subscription_changed(now);
  } else if (has_new_subscription || message.known != own_) {
    refresh_wanted();
    report(peer, {}, now);
  }
  count_votes(from, std::exchange(message.changes.votes, {}), now);
  if (!has_cluster_scope_) {
    // Cluster clients subscribe only in their own data centre, so one node in each publishes the
    // events of the others.
    std::erase_if(message.changes.events, [&](const KeyEvent& event) {
      return !peer.member.is_remote || !ports_.is_advertised_here(event.database, event.key);
    });
  }
  if (!message.changes.empty()) {
    ports_.deliver(std::move(message.changes));
  }
}

/// Flushes all client-side caches because invalidations may have been lost. The flush is repeated
/// after kRepeatMs, because a client could cache an old value again while a missed write is still
/// being replicated.
void ChangeFeed::drop_caches(Now now) {
  if (has_caches_) {
    drops_again_ms_ = ms_of(now) + kRepeatMs;
    ports_.deliver({{}, {}, {}, /*all_keys=*/true});
  }
}

void ChangeFeed::repeat_due(Now now) {
  Changes again;
  for (; !repeats_.empty() && repeats_.front().due_ms <= ms_of(now); repeats_.pop_front()) {
    repeat_bytes_ -= kChangeOverheadBytes + repeats_.front().key.size();
    again.keys.push_back({std::move(repeats_.front().key)});
  }
  again.all_keys = repeats_all_until_ms_ != 0;
  repeats_all_until_ms_ = repeats_all_until_ms_ > ms_of(now) ? repeats_all_until_ms_ : 0;
  if (!again.empty()) {
    send_to_subscribers(again, now);
    ports_.deliver(std::move(again));
  }
}

void ChangeFeed::tick(Now now) {
  const uint64_t now_ms = ms_of(now);
  repeat_due(now);
  votes_.forget_old(now.cluster_ms);
  const auto is_unresponsive = [now_ms](const Peer& peer) {
    return now_ms > peer.received_ms + kReportTimeoutMs;
  };
  const bool any_responsive = std::ranges::any_of(
      peers_, [&](const auto& entry) { return !is_unresponsive(entry.second); });
  bool may_miss_changes = false;
  for (auto& [id, peer] : peers_) {
    if (now_ms > peer.received_ms + kSubscriptionTimeoutMs) {
      peer.subscription = {};
    }
    if (now_ms >= peer.sent_ms + (peer.subscription.tracks ? kHeartbeatMs : kIdleHeartbeatMs)) {
      report(peer, {}, now);
    }
    // Missing reports from a peer matter only if it may still be accepting writes. A peer that the
    // other nodes also see as down is ignored: if its writes arrive later, the replicas that
    // receive them send the invalidations.
    const bool may_write =
        peer.member.is_up || now_ms < peer.up_for_others_until_ms || !any_responsive;
    may_miss_changes =
        may_miss_changes || (may_write && (!peer.sends_invalidations || is_unresponsive(peer)));
  }
  refresh_wanted();
  if (drops_again_ms_ != 0 ? now_ms >= drops_again_ms_ : may_miss_changes) {
    drop_caches(now);
    drops_again_ms_ = may_miss_changes && has_caches_ ? drops_again_ms_ : 0;
  }
}

}  // namespace kindred::notifications
