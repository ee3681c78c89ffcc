#include "server/notifications/change_feed.h"

#include <algorithm>
#include <utility>

#include "protocol/command/keyspace_events.h"

namespace kindred {

namespace {

constexpr NodeId kLocalVoter = 0;
constexpr uint64_t kIdleBeatMs = 1000;
/// A peer's subscription is dropped if it sends no report for this long.
constexpr uint64_t kInterestMsMax = 60'000;
/// The size at which a report is sent and a new one is started. Reports must arrive in order, so
/// they stay well below the size of a large frame, which smaller frames can overtake.
constexpr size_t kReportBytes = size_t{64} << 10;
constexpr size_t kBytesAroundChange = 48;
constexpr size_t kRepeatBytesMax = size_t{16} << 20;

uint64_t ms_of(Now now) {
  return now.mono_us / 1000;
}

}  // namespace

void ChangeFeed::set_peers(const std::vector<NotificationPeer>& peers, Now now) {
  bool any_gone = false;
  for (auto next = peers_.begin(); next != peers_.end();) {
    const auto at = next++;
    const auto listed = std::ranges::find(peers, at->first, &NotificationPeer::id);
    any_gone = any_gone || (at->second.member.is_up && (listed == peers.end() || !listed->is_up));
    if (listed == peers.end()) {
      peers_.erase(at);
    }
  }
  for (const NotificationPeer& member : peers) {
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
  interest_changed(now);
}

void ChangeFeed::set_tracks(bool tracks, Now now) {
  if (std::exchange(own_.tracks, tracks) != tracks) {
    has_caches_ = false;
    interest_changed(now);
  }
}

void ChangeFeed::interest_changed(Now now) {
  refresh_wanted();
  for (auto& [id, peer] : peers_) {
    report(peer, {}, now);
  }
}

void ChangeFeed::refresh_wanted() {
  uint32_t wanted = own_.wanted();
  for (const auto& [id, peer] : peers_) {
    wanted |= peer.interest.wanted();
  }
  if (std::exchange(wanted_, wanted) != wanted) {
    ports_.gather(wanted);
  }
}

void ChangeFeed::report(Peer& peer, Changes changes, Now now) {
  ChangeReport told{run_, ++peer.sent, own_, peer.interest, std::move(changes)};
  for (const auto& [id, other] : peers_) {
    if (peer.interest.tracks && other.member.is_up) {
      told.peers_up.push_back(id);
    }
  }
  peer.sent_ms = ms_of(now);
  ports_.send_notifications(peer.member.id, encode_notifications(std::move(told)));
}

void ChangeFeed::spread(const Changes& changes, Now now) {
  for (auto& entry : peers_) {
    Peer& peer = entry.second;
    const uint32_t wanted = peer.interest.wanted();
    Changes part;
    size_t bytes = 0;
    const auto add = [&](auto& list, const auto& change, uint32_t wanted_as) {
      if ((wanted & wanted_as) == 0) {
        return;
      }
      list.push_back(change);
      bytes += kBytesAroundChange + change.key.size();
      if (bytes >= kReportBytes) {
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
    part.all_keys = changes.all_keys && peer.interest.tracks;
    if (!part.empty()) {
      report(peer, std::move(part), now);
    }
  }
}

void ChangeFeed::tell(const Changes& changes, Now now) {
  spread(changes, now);
  count_votes(kLocalVoter, changes.votes, now);
  for (const ChangedKey& changed : changes.keys) {
    if (changed.is_settled) {
      continue;
    }
    if (repeat_bytes_ > kRepeatBytesMax) {
      repeats_all_until_ms_ = ms_of(now) + kRepeatMs;
    } else {
      repeats_.push_back({ms_of(now) + kRepeatMs, changed.key});
      repeat_bytes_ += kBytesAroundChange + changed.key.size();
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

void ChangeFeed::receive(NodeId from, ChangeReport told, Now now) {
  const auto found = peers_.find(from);
  if (found == peers_.end()) {
    // Ignore an unknown sender. The exchange of reports starts once it appears in this node's
    // cluster configuration.
    return;
  }
  Peer& peer = found->second;
  const bool follows = told.run == peer.run && told.sequence == peer.received + 1;
  if (!follows || !peer.sends_invalidations || !told.known.tracks) {
    drop_caches(now);
  }
  peer.run = told.run;
  peer.received = told.sequence;
  peer.heard_ms = ms_of(now);
  peer.sends_invalidations = told.known.tracks;
  for (const NodeId id : told.peers_up) {
    if (const auto other = peers_.find(id); other != peers_.end()) {
      other->second.up_for_others_until_ms = ms_of(now) + kSilenceMs;
    }
  }
  const bool has_new_interest = std::exchange(peer.interest, told.own) != told.own;
  if (told.own.set_stamp != 0 &&
      std::pair(told.own.set_stamp, told.own.classes) > std::pair(own_.set_stamp, own_.classes)) {
    own_.set_stamp = told.own.set_stamp;
    own_.classes = told.own.classes;
    ports_.adopt_classes(own_.classes);
    interest_changed(now);
  } else if (has_new_interest || told.known != own_) {
    refresh_wanted();
    report(peer, {}, now);
  }
  count_votes(from, std::exchange(told.changes.votes, {}), now);
  if (!has_cluster_scope_) {
    told.changes.events.clear();
  }
  if (!told.changes.empty()) {
    ports_.deliver(std::move(told.changes));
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
    repeat_bytes_ -= kBytesAroundChange + repeats_.front().key.size();
    again.keys.push_back({std::move(repeats_.front().key)});
  }
  again.all_keys = repeats_all_until_ms_ != 0;
  repeats_all_until_ms_ = repeats_all_until_ms_ > ms_of(now) ? repeats_all_until_ms_ : 0;
  if (!again.empty()) {
    spread(again, now);
    ports_.deliver(std::move(again));
  }
}

void ChangeFeed::tick(Now now) {
  const uint64_t now_ms = ms_of(now);
  repeat_due(now);
  votes_.forget_old(now.cluster_ms);
  const auto is_silent = [now_ms](const Peer& peer) { return now_ms > peer.heard_ms + kSilenceMs; };
  const bool hears_any =
      std::ranges::any_of(peers_, [&](const auto& entry) { return !is_silent(entry.second); });
  bool any_unheard = false;
  for (auto& [id, peer] : peers_) {
    if (now_ms > peer.heard_ms + kInterestMsMax) {
      peer.interest = {};
    }
    if (now_ms >= peer.sent_ms + (peer.interest.tracks ? kBeatMs : kIdleBeatMs)) {
      report(peer, {}, now);
    }
    // Missing reports from a peer matter only if it may still be accepting writes. A peer that the
    // other nodes also see as down is ignored: if its writes arrive later, the replicas that
    // receive them send the invalidations.
    const bool may_write = peer.member.is_up || now_ms < peer.up_for_others_until_ms || !hears_any;
    any_unheard = any_unheard || (may_write && (!peer.sends_invalidations || is_silent(peer)));
  }
  refresh_wanted();
  if (drops_again_ms_ != 0 ? now_ms >= drops_again_ms_ : any_unheard) {
    drop_caches(now);
    drops_again_ms_ = any_unheard && has_caches_ ? drops_again_ms_ : 0;
  }
}

}  // namespace kindred
