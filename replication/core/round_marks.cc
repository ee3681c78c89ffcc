// Tracks and persists each replica's progress in reap rounds, which remove tombstones
// (docs/design/reaping.md).

#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/core/shard_core.h"

namespace kindred {

namespace {

// A RoundMark (tombstone cleanup progress) is stored as a version vector, with each field under one
// of the following dummy writer ids. All partitions that cover the same hash slots share one
// record, so a newly split partition finds its parent's mark there after a crash.
constexpr ActorId kMarkOfRound = 1;
constexpr ActorId kMarkOfClean = 2;
constexpr ActorId kMarkOfBar = 3;
constexpr ActorId kMarkOfBegins = 4;
// This entry is present if a keyspace's separate partition has its own mark. Otherwise that
// partition inherits the mark of the one from which it was split.
constexpr ActorId kIsMarked = 5;
// This entry is present if writes were not durable when the record was stored. It applies to all
// partitions in the record.
constexpr ActorId kMarkIsUnsynced = 6;
constexpr ActorId kLacksRecords = 7;  // Present if the replica's `lacks_records` flag is set.
constexpr ActorId kPerLayer = 8;
// Encodes `mark` into `state`. Records from earlier releases may have additional entries, which
// read_mark() ignores.

void write_mark(const RoundMark& mark, uint32_t layer, State* state) {
  const auto note = [state, layer](ActorId which, Round round) {
    if (round != 0) {
      state->context.raise(layer * kPerLayer + which, round);
    }
  };
  note(kMarkOfRound, mark.round);
  note(kMarkOfClean, mark.clean);
  note(kMarkOfBar, mark.bar);
  note(kMarkOfBegins, mark.begins);
  note(kIsMarked, layer == 0 ? 0 : 1);
}

RoundMark read_mark(const State& state, uint32_t layer) {
  const auto number = [&state, layer](ActorId which) {
    return state.context.stamp_of(layer * kPerLayer + which);
  };
  RoundMark mark;
  mark.round = number(kMarkOfRound);
  mark.clean = number(kMarkOfClean);
  mark.bar = number(kMarkOfBar);
  mark.begins = number(kMarkOfBegins);
  return mark;
}

bool has_mark(const State& state, uint32_t layer) {
  return layer == 0 || state.context.stamp_of(layer * kPerLayer + kIsMarked) != 0;
}

}  // namespace

void ShardCore::see_other_round(uint16_t partition, Round agreed) {
  LocalReplica& copy = copies.at(partition);
  if (!is_credible(agreed)) {
    ++metrics.rounds_disbelieved;
    return;
  }
  if (agreed <= copy.mark.round || agreed <= copy.empties_to || copy.state == ReplicaState::kNone) {
    return;
  }
  if (copy.state == ReplicaState::kArriving && !copy.knows_round &&
      !KINDRED_BUG(arriving_copy_falls_behind)) {
    return;  // A new replica has accepted no data yet, so it cannot have missed a cleanup round.
  }
  if (agreed > copy.mark.clean && !KINDRED_BUG(behind_copy_kept)) {
    return fall_behind(partition, agreed);
  }
  copy.mark.round = agreed;
  if (save_mark(partition, copy.mark, 0) == StoreStatus::kFailed) {
    // The failure is harmless: after a restart, the replica learns the round from its peers again.
    ++metrics.storage_failures;
  }
}

/// Empties and bootstraps a replica that missed a reap round. It may hold deleted keys whose
/// tombstones the other replicas have already removed.
void ShardCore::fall_behind(uint16_t partition, Round agreed) {
  LocalReplica& copy = copies.at(partition);
  copy.empties_to = agreed;
  copy.reaped.clear();
  copy.actor = ports.random();
  has_to_empty = true;
  if (copy.state != ReplicaState::kHandingOff) {
    copy.state = ReplicaState::kBootstrapping;
    copy.catches_up = false;
    has_new_bootstrap = true;
    ports.replicas_changed();
  }
}

// The node's metadata also records which replicas are bootstrapping, but the node may crash before
// writing it, so the flag is stored with the data too. Partitions that cover the same hash slots
// share that record, so all of them that are bootstrapping are flagged.
bool ShardCore::store_loss(uint16_t partition) {
  bool any_fills = false;
  for (uint32_t layer = 0; layer < partitions_.layers(); ++layer) {
    LocalReplica& copy = copies.at(partitions_.in_layer(partition, layer));
    if (copy.state == ReplicaState::kBootstrapping) {
      copy.lacks_records = any_fills = true;
    }
  }
  if (any_fills && put_mark(partition, 0) == StoreStatus::kFailed) {
    ++metrics.storage_failures;
    return false;
  }
  return true;
}

StoreStatus ShardCore::save_mark(uint16_t partition, const RoundMark& mark, StoreToken token) {
  RoundMark& saved = copies.at(partition).saved_mark;
  saved.round = std::max(saved.round, mark.round);
  saved.clean = std::max({saved.clean, mark.clean, saved.round});
  saved.bar = std::max(saved.bar, mark.bar);
  saved.begins = std::max(saved.begins, mark.begins);
  return put_mark(partition, token);
}

StoreStatus ShardCore::put_mark(uint16_t partition, StoreToken token) {
  if (!takes_writes()) {
    return StoreStatus::kFailed;
  }
  State state;
  for (uint32_t layer = 0; layer < partitions_.layers(); ++layer) {
    const LocalReplica& copy = copies.at(partitions_.in_layer(partition, layer));
    write_mark(copy.saved_mark, layer, &state);
    if (copy.lacks_records) {
      state.context.raise(layer * kPerLayer + kLacksRecords, 1);
    }
  }
  if (config.durability == Durability::kMemory && !KINDRED_BUG(unsynced_mark_believed)) {
    state.context.raise(kMarkIsUnsynced, 1);
  }
  const KeyRef key = KeyRef::round_mark(partition, partitions_);
  return ports.store(key, ports.encode(key, state), config.durability, token);
}

void ShardCore::restore_mark(uint16_t partition, const State& state) {
  // Use the durability setting that applied when the mark was stored, not the current one.
  const bool is_unsynced = state.context.stamp_of(kMarkIsUnsynced) != 0;
  // For each set of partitions (layer), the layer whose stored mark it uses: its own, or an
  // inherited one.
  uint32_t told_by[kLayersMax];
  for (uint32_t layer = 0; layer < partitions_.layers(); ++layer) {
    told_by[layer] = has_mark(state, layer) ? layer : told_by[partitions_.around(layer)];
    const uint16_t layered = partitions_.in_layer(partition, layer);
    LocalReplica& copy = copies.at(layered);
    if (state.context.stamp_of(told_by[layer] * kPerLayer + kLacksRecords) != 0 &&
        copy.state != ReplicaState::kNone) {
      lose_writes(layered);
      // A partition's only replica stays fully bootstrapped, because it has no peer to copy from.
      copy.lacks_records = copy.state != ReplicaState::kBootstrapped;
    }
    take_mark(layered, read_mark(state, told_by[layer]), is_unsynced);
  }
}

void ShardCore::take_mark(uint16_t partition, const RoundMark& mark, bool is_unsynced) {
  LocalReplica& copy = copies.at(partition);
  copy.mark = mark;
  if (is_unsynced && copy.state == ReplicaState::kBootstrapping) {
    // Writes were not durable, so the storage engine may have kept the mark but lost earlier
    // tombstones. Discard the recorded cleanup progress.
    copy.mark.round = 0;
    copy.mark.clean = 0;
  } else if (copy.state == ReplicaState::kBootstrapping) {
    // Withdraw any vote for an uncommitted cleanup round, because the replica may have lost the
    // tombstones that it voted on.
    copy.mark.clean = copy.mark.round;
  }
  copy.saved_mark = copy.mark;
  copy.knows_round = true;
}

void ShardCore::reset_reap_progress(uint16_t partition) {
  if (copies.at(partition).empties_to == 0 && !KINDRED_BUG(refused_tombstone_vouched_for)) {
    forget_mark(partition);
  }
}

/// Withdraws the replica's vote for an uncommitted tombstone cleanup round. The vote promised that
/// the replica holds the tombstones. If it has lost one, it could accept the deleted data again.
void ShardCore::withdraw_reap_vote(uint16_t partition) {
  LocalReplica& copy = copies.at(partition);
  const bool was_saved = copy.saved_mark.clean != copy.saved_mark.round;
  copy.mark.clean = copy.mark.round;
  copy.saved_mark.clean = copy.saved_mark.round;
  if (was_saved && put_mark(partition, 0) == StoreStatus::kFailed) {
    // The failure is harmless: a bootstrapping replica also withdraws its vote at startup.
    ++metrics.storage_failures;
  }
}

void ShardCore::forget_mark(uint16_t partition) {
  LocalReplica& copy = copies.at(partition);
  copy.empties_to = 0;
  copy.reaped.clear();
  copy.mark.round = 0;
  copy.mark.clean = 0;
  if (copy.saved_mark.clean == 0) {
    return;
  }
  copy.saved_mark.round = 0;
  copy.saved_mark.clean = 0;
  if (put_mark(partition, 0) == StoreStatus::kFailed) {
    // The old mark stays stored. At worst, a future replica of this partition is emptied
    // unnecessarily.
    ++metrics.storage_failures;
  }
}

}  // namespace kindred
