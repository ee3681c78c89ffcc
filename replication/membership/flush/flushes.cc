#include "replication/membership/flush/flushes.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/causal/dot.h"

namespace kindred::membership {

bool Flushes::begin(FlushId id, FlushToken token, DatabaseChange change,
                    std::vector<NodeId> members, uint64_t deadline_us) {
  if (states_.size() >= kFlushesMax || states_.contains(id)) {
    return false;
  }
  State& state = states_[id];
  state.token = token;
  state.change = std::move(change);
  state.deadline_us = deadline_us;
  state.members.insert(members.begin(), members.end());
  state.awaited = state.members;
  return true;
}

std::optional<Flushes::Collected> Flushes::stamp_answered(FlushId id, NodeId member, Stamp highest,
                                                          uint64_t cluster_ms) {
  const auto at = states_.find(id);
  if (at == states_.end() || at->second.phase != Phase::kCollecting ||
      at->second.awaited.erase(member) == 0) {
    return std::nullopt;
  }
  State& state = at->second;
  state.highest = std::max(state.highest, highest);
  state.clock_least_ms = std::min(state.clock_least_ms, cluster_ms);
  state.clock_most_ms = std::max({state.clock_most_ms, cluster_ms, stamp_unix_ms(highest)});
  return end_collection(at);
}

std::optional<Flushes::Collected> Flushes::end_collection(States::iterator at) {
  State& state = at->second;
  if (!state.awaited.empty()) {
    return std::nullopt;
  }
  std::string error = state.change.check_reach(self_.config(), state.members, /*is_applied=*/false);
  if (state.clock_most_ms - state.clock_least_ms > kClockSkewMsMax) {
    error = "ERR " + state.change.command +
            " refused: the members' clocks or write timestamps are more than a day apart, nothing "
            "was flushed; correct the clocks and retry";
  }
  if (!error.empty()) {
    ports_.flush_done(state.token, error);
    states_.erase(at);
    return std::nullopt;
  }
  state.phase = Phase::kCommitting;
  // One millisecond past the fastest clock is above any timestamp that a member has issued.
  return Collected{at->first, std::max(state.highest + 1, stamp_at_ms(state.clock_most_ms + 1)),
                   state.change.databases};
}

std::vector<NodeId> Flushes::committed(FlushId id, std::string_view error) {
  const auto at = states_.find(id);
  if (at == states_.end() || at->second.phase != Phase::kCommitting) {
    return {};
  }
  State& state = at->second;
  if (!error.empty()) {
    ports_.flush_done(state.token, error);
    states_.erase(at);
    return {};
  }
  state.phase = Phase::kAwaiting;
  state.awaited = state.members;
  return {state.members.begin(), state.members.end()};
}

void Flushes::acknowledged(FlushId id, NodeId member) {
  const auto at = states_.find(id);
  if (at == states_.end() || at->second.phase != Phase::kAwaiting ||
      at->second.awaited.erase(member) == 0 || !at->second.awaited.empty()) {
    return;
  }
  finish(at);
}

void Flushes::finish(States::iterator at) {
  const State& state = at->second;
  ports_.flush_done(state.token,
                    state.change.check_reach(self_.config(), state.members, /*is_applied=*/true));
  states_.erase(at);
}

std::vector<Flushes::Collected> Flushes::member_down(NodeId member) {
  std::vector<Collected> collected;
  for (auto at = states_.begin(); at != states_.end();) {
    const auto next = std::next(at);
    State& state = at->second;
    state.members.erase(member);
    if (state.awaited.erase(member) != 0 && state.awaited.empty()) {
      if (state.phase == Phase::kAwaiting) {
        finish(at);
      } else if (const auto each = end_collection(at)) {
        collected.push_back(*each);
      }
    }
    at = next;
  }
  return collected;
}

void Flushes::expire(uint64_t mono_us) {
  for (auto at = states_.begin(); at != states_.end();) {
    at = at->second.deadline_us <= mono_us ? fail(at) : std::next(at);
  }
}

uint64_t Flushes::next_deadline_us() const {
  uint64_t next = UINT64_MAX;
  for (const auto& [id, state] : states_) {
    next = std::min(next, state.deadline_us);
  }
  return next;
}

Flushes::States::iterator Flushes::fail(States::iterator at) {
  const State& state = at->second;
  const std::string needed = std::to_string(state.members.size());
  const std::string seen = std::to_string(state.members.size() - state.awaited.size());
  const std::string& command = state.change.command;
  std::string error;
  if (state.phase == Phase::kCollecting) {
    error = "NOREPLICAS " + command + " needs all " + needed + " live members, answered=" + seen +
            ", nothing was flushed";
  } else if (state.phase == Phase::kCommitting) {
    error = "NOQUORUM " + command + " needs a majority of the members, it may still take effect";
  } else {
    error = "NOQUORUM " + command + " needs all " + needed + " live members, acked=" + seen +
            ", it may still take effect";
  }
  ports_.flush_done(state.token, error + "; check RING MEMBERS and retry");
  return states_.erase(at);
}

}  // namespace kindred::membership
