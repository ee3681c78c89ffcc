#include "replication/atomic/leader_locator.h"

#include <algorithm>

#include "replication/atomic/log/majority.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kSearchRetryUs = timing::kPeerTimeoutUs * 3 / 10;
/// A search is abandoned when nobody has asked for its result for this long.
constexpr uint64_t kSearchLingerUs = timing::kPeerTimeoutUs * 5;

/// The nodes of a site usually come up together, so the first pass of early elections waits for the
/// rest of them.
constexpr uint64_t kFirstPassDelayUs = 200'000;
constexpr uint64_t kPassIntervalUs = 1'000'000;
/// The passes are limited, because a preferred replica may be unable to lead for a long time.
constexpr uint32_t kElectionPassesMax = 15;

}  // namespace

LeaderLocator::Route LeaderLocator::known_route(uint16_t group) {
  const Known& known = known_[group];
  if (known.leader == 0 || known.epoch != core_.topology.epoch(group)) {
    return {};
  }
  if (core_.peers.watch(known.leader)) {
    return {known.term, known.leader, known.leader};
  }
  return known.relay != 0 && core_.peers.watch(known.relay)
             ? Route{known.term, known.leader, known.relay}
             : Route{};
}

LeaderLocator::Route LeaderLocator::route(uint16_t group, Now now) {
  const Route found = known_route(group);
  if (!found) {
    verify(group, now);
  }
  return found;
}

NodeId LeaderLocator::known_leader(uint16_t group) const {
  const auto found = known_.find(group);
  return found != known_.end() && found->second.epoch == core_.topology.epoch(group)
             ? found->second.leader
             : 0;
}

void LeaderLocator::verify(uint16_t group, Now now) {
  const auto [search, is_new] = searches_.try_emplace(group);
  search->second.wanted_us = now.mono_us;
  if (is_new) {
    search->second.began_us = now.mono_us;
    ask(group, search->second, now);
  }
}

void LeaderLocator::invalidate(uint16_t group, Term term) {
  if (Known& known = known_[group]; known.term == term) {
    known.leader = 0;
  }
}

void LeaderLocator::learn(uint16_t group, Term term, NodeId leader, NodeId relay) {
  Known& known = known_[group];
  const Epoch epoch = core_.topology.epoch(group);
  if (term < known.term && known.epoch == epoch && known.leader != 0 &&
      !searches_.contains(group)) {
    return;
  }
  if (searches_.erase(group) > 0 || known.term != term) {
    changed_.push_back(group);
  }
  // Use the relay only if the leader cannot be reached directly. Otherwise, if the leader died
  // later, the route through the relay would still look healthy.
  const bool needs_relay = relay != 0 && relay != core_.self && !core_.peers.is_reachable(leader);
  known = {epoch, term, leader, needs_relay ? relay : 0};
}

bool LeaderLocator::is_leaderless(uint16_t group, Now now) {
  if (!is_majority_up(core_, group)) {
    return true;
  }
  const auto found = searches_.find(group);
  if (found == searches_.end()) {
    return false;
  }
  Search& search = found->second;
  search.wanted_us = now.mono_us;
  const uint64_t wait_us = core_.topology.request_timeout_us() / 2;
  return search.lacks_majority ||
         (now.mono_us > core_.peers.timeout_start_us(group, search.began_us) + wait_us &&
          !known_route(group));
}

NodeId LeaderLocator::next_to_ask(uint16_t group, const Search& search) const {
  for (const NodeId node : core_.topology.holders(group)) {
    if (core_.peers.is_reachable(node) && std::ranges::count(search.declined, node) == 0) {
      return node;
    }
  }
  return 0;
}

void LeaderLocator::ask(uint16_t group, Search& search, Now now) {
  search.retry_at_us = now.mono_us + kSearchRetryUs;
  search.asked = next_to_ask(group, search);
  if (search.asked == 0 && !search.declined.empty()) {
    if (std::exchange(search.is_last_resort, true)) {
      // A replica that is up but silent has not been asked, and may still win an election.
      const auto is_unasked = [&](NodeId node) {
        return core_.topology.is_up(node) && std::ranges::count(search.declined, node) == 0;
      };
      search.lacks_majority |= std::ranges::none_of(core_.topology.holders(group), is_unasked);
      return back_off(group, search, now);
    }
    search.declined.clear();
    search.asked = next_to_ask(group, search);
  }
  if (search.asked == 0 || !is_majority_up(core_, group) ||
      !core_.topology.log_groups().has_log(group)) {
    return;
  }
  search.retry_at_us += core_.topology.distance_us(search.asked);
  const Known& known = known_[group];
  const bool has_failed = known.leader == 0 || !core_.peers.is_reachable(known.leader);
  network_.send(search.asked, group,
                FindLeader{has_failed ? known.term : 0, search.is_last_resort});
}

/// Pauses the search for a random time, because no replica can currently become the leader.
void LeaderLocator::back_off(uint16_t group, Search& search, Now now) {
  search.asked = 0;
  search.is_last_resort = false;
  search.declined.clear();
  search.retry_at_us = now.mono_us + kSearchRetryUs + core_.ports.random() % (2 * kSearchRetryUs);
  changed_.push_back(group);
}

void LeaderLocator::on_reply(NodeId from, uint16_t group, const FindLeaderReply& reply, Now now) {
  const auto found = searches_.find(group);
  if (found == searches_.end()) {
    return;
  }
  Search& search = found->second;
  if (reply.status == FindLeaderReply::Status::kFound) {
    const bool can_relay = reply.relay != core_.self && core_.peers.is_reachable(reply.relay);
    if (can_relay || core_.peers.is_reachable(reply.leader)) {
      return learn(group, reply.term, reply.leader, reply.relay);
    }
  }
  if (from != search.asked) {
    return;
  }
  if (search.is_last_resort && reply.status == FindLeaderReply::Status::kNoMajority) {
    search.lacks_majority = true;
    return back_off(group, search, now);
  }
  // Ask the next replica, which may be healthier or able to reach more voters.
  search.declined.push_back(from);
  ask(group, search, now);
}

void LeaderLocator::restart_searches(Now now) {
  for (auto& [group, search] : searches_) {
    search = {now.mono_us, search.wanted_us, 0, 0, {}};
  }
}

void LeaderLocator::tick(Now now) {
  const uint64_t linger_us = kSearchLingerUs + 3 * core_.topology.farthest_us();
  std::erase_if(searches_, [now, linger_us](const auto& one) {
    return now.mono_us > one.second.wanted_us + linger_us;
  });
  for (auto& [group, search] : searches_) {
    if ((search.asked != 0 && !core_.peers.watch(search.asked)) ||
        now.mono_us >= search.retry_at_us) {
      ask(group, search, now);
    }
  }
  elect_early(now);
}

void LeaderLocator::schedule_early_elections() {
  // Within one site, a slow peer may just be overloaded, and elections would add to its load.
  const bool is_distant = core_.topology.sites().has_remote() && core_.topology.farthest_us() != 0;
  if (is_distant && passes_left_ != kElectionPassesMax) {
    passes_left_ = kElectionPassesMax;
    pass_at_us_ = 0;
  }
}

void LeaderLocator::elect_early(Now now) {
  if (passes_left_ == 0 || !core_.knows_time || now.mono_us < pass_at_us_) {
    return;
  }
  if (pass_at_us_ == 0) {
    pass_at_us_ = now.mono_us + kFirstPassDelayUs;
    return;
  }
  bool has_searched = false;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto group = static_cast<uint16_t>(p);
    // A new leader contacts only the replicas. Other nodes have to ask whether the term has
    // changed.
    const bool may_be_outdated =
        passes_left_ == kElectionPassesMax && !core_.topology.is_served_here(group);
    if (is_electable(group) && (may_be_outdated || !has_preferred_leader(group))) {
      verify(group, now);
      has_searched = true;
    }
  }
  passes_left_ = has_searched ? passes_left_ - 1 : 0;
  pass_at_us_ = now.mono_us + kPassIntervalUs;
}

/// A moving group is left alone, because each phase of the move ends the leader's term.
bool LeaderLocator::is_electable(uint16_t group) const {
  const core::Topology& topology = core_.topology;
  return topology.is_mine(group) && topology.log_group(group) == group &&
         topology.partition_distance_us(group) != 0 && !topology.is_moving(group) &&
         !core_.draining && is_majority_up(core_, group);
}

bool LeaderLocator::has_preferred_leader(uint16_t group) const {
  for (const NodeId node : core_.topology.owners(group)) {
    if (core_.topology.is_up(node) && !core_.topology.is_departing(node)) {
      return node == known_leader(group);
    }
  }
  return true;
}

}  // namespace kindred::atomic
