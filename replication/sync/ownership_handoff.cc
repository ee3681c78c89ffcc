#include "replication/sync/ownership_handoff.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace kindred::sync {

SyncProgress OwnershipHandoff::progress(uint16_t partition) const {
  const auto found = handoffs_.find(partition);
  SyncProgress sum = found != handoffs_.end() ? found->second.progress : SyncProgress{};
  if (found != handoffs_.end() && found->second.running != nullptr) {
    sum.keys += found->second.running->result().keys_compared;
    sum.bytes += found->second.running->result().bytes;
  }
  return sum;
}

/// A replica that missed a tombstone cleanup could bring deleted data back, so it is erased without
/// a transfer. No acknowledged write is lost, because that cleanup required all current replicas to
/// be complete.
bool OwnershipHandoff::needs_handoff(uint16_t partition) const {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  return replica.state == core::ReplicaState::kHandingOff && replica.missed_round == 0 &&
         replica.handed_off_in != core_.topology.epoch(partition);
}

void OwnershipHandoff::tick(Now now) {
  core_.replicas.visit_after_role_change(&seen_roles_, [this](uint16_t partition) {
    if (needs_handoff(partition)) {
      handoffs_.try_emplace(partition);
    }
  });
  std::erase_if(handoffs_, [this](const auto& one) {
    return one.second.running == nullptr && !needs_handoff(one.first);
  });
  for (auto& [partition, handoff] : handoffs_) {
    if (handoff.running == nullptr && now.mono_us >= handoff.retry_us &&
        sync_.has_slot(Reason::kHandoff)) {
      resume(partition, handoff, now);
    }
  }
}

void OwnershipHandoff::resume(uint16_t partition, Handoff& handoff, Now now) {
  if (handoff.epoch != core_.topology.epoch(partition)) {
    // The partition may have new replicas that lack the keys sent so far.
    handoff = Handoff{core_.topology.epoch(partition)};
  }
  const std::vector<NodeId> holders = core_.topology.holders(partition);
  const auto is_up = [this](NodeId node) { return core_.topology.is_up(node); };
  if (holders.empty() || !std::ranges::all_of(holders, is_up)) {
    handoff.retry_us = now.mono_us + kStuckPollUs;
    return;
  }
  const auto next =
      std::ranges::find_if(holders, [&](NodeId node) { return !handoff.confirmed.contains(node); });
  if (next == holders.end()) {
    core_.replicas.at(partition).handed_off_in = handoff.epoch;
    return core_.replicas.note_role_change();
  }
  if (std::exchange(handoff.receiver, *next) != *next) {
    handoff.cursor = {};
  }
  handoff.running =
      std::make_shared<Exchange>(sync_, Reason::kHandoff, partition, *next, handoff.cursor);
  const auto done = [this, partition, &handoff](const SyncResult& result, Now later) {
    handoff.progress = progress(partition);
    handoff.cursor = std::exchange(handoff.running, nullptr)->position();
    if (result.ok) {
      handoff.confirmed.insert(handoff.receiver);
      resume(partition, handoff, later);
    } else {
      handoff.retry_us = later.mono_us + kStuckPollUs;
    }
  };
  sync_.start(handoff.running, done, now);
}

}  // namespace kindred::sync
