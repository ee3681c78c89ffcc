#include "replication/core/replicas/round_marks.h"

namespace kindred::core {

namespace {

// A RoundMark records a partition's progress in tombstone cleanup. It is stored as a version
// vector, with each field under one of the following dummy writer ids.
//
// When a key pattern gets its own replication factor, its keys are split off into new partitions
// that cover the same hash slots as their parents. All partitions with the same slots share one
// record, so after a crash a new partition can find its parent's progress there.
constexpr ActorId kMarkOfRound = 1;
constexpr ActorId kMarkOfClean = 2;
constexpr ActorId kMarkOfHintRoundMin = 3;
constexpr ActorId kMarkOfNewHintRound = 4;
// A partition that was just split off from another has stored no cleanup progress yet, and must use
// its parent's after a restart. This entry is present once the partition has stored its own.
constexpr ActorId kIsMarked = 5;
// This entry is present if writes were not durable when the record was stored. It applies to all
// partitions in the record.
constexpr ActorId kMarkIsUnsynced = 6;
constexpr ActorId kLacksRecords = 7;  // Present if the replica's `lacks_records` flag is set.
constexpr ActorId kOldestMissed = 8;  // The replica's `oldest_missed_ms`, unless that is 0.
constexpr ActorId kPerLayer = 8;
constexpr ActorId kScrubbedOfLayer = ActorId{1} << 32;  // Add the layer to get its `scrubbed_ms`.

void write_mark(const RoundMark& mark, uint32_t layer, State* state) {
  const auto note = [state, layer](ActorId which, Round round) {
    if (round != 0) {
      state->context.raise(layer * kPerLayer + which, round);
    }
  };
  note(kMarkOfRound, mark.round);
  note(kMarkOfClean, mark.clean);
  note(kMarkOfHintRoundMin, mark.hint_round_min);
  note(kMarkOfNewHintRound, mark.new_hint_round);
  note(kIsMarked, layer == 0 ? 0 : 1);
}

RoundMark read_mark(const State& state, uint32_t layer) {
  const auto number = [&state, layer](ActorId which) {
    return state.context.stamp_of(layer * kPerLayer + which);
  };
  return {.round = number(kMarkOfRound),
          .clean = number(kMarkOfClean),
          .hint_round_min = number(kMarkOfHintRoundMin),
          .new_hint_round = number(kMarkOfNewHintRound)};
}

/// Returns the layer whose cleanup progress applies to `layer`: itself if it has stored any, and
/// otherwise the same as for the layer from which it was split.
uint32_t marked_layer(const State& state, const KeyPartitions& partitions, uint32_t layer) {
  while (layer != 0 && state.context.stamp_of(layer * kPerLayer + kIsMarked) == 0) {
    layer = partitions.around(layer);
  }
  return layer;
}

}  // namespace

RoundMark stored_round_mark(const State& state, const KeyPartitions& partitions, uint32_t layer) {
  return read_mark(state, marked_layer(state, partitions, layer));
}

void RoundMarks::observe_commit(uint16_t partition, Round agreed) {
  LocalReplica& replica = parts_.replicas.at(partition);
  if (agreed == replica.mark.round) {
    return;
  }
  if (!is_credible(agreed)) {
    ++parts_.metrics.future_rounds_ignored;
    return;
  }
  if (agreed <= replica.mark.round || agreed <= replica.missed_round ||
      replica.state == ReplicaState::kNone) {
    return;
  }
  if (replica.state == ReplicaState::kArriving && !replica.knows_round) {
    return;  // A new replica has accepted no data yet, so it cannot have missed a cleanup round.
  }
  if (agreed > replica.mark.clean) {
    return start_emptying(partition, agreed);
  }
  replica.mark.round = agreed;
  // If this write is lost, the replica learns the round from its peers again.
  save(partition, replica.mark);
}

/// Empties and bootstraps a replica that missed a tombstone cleanup round. It may hold deleted keys
/// whose tombstones the other replicas have already removed.
void RoundMarks::start_emptying(uint16_t partition, Round agreed) {
  LocalReplica& replica = parts_.replicas.at(partition);
  parts_.replicas.note_role_change();
  replica.missed_round = agreed;
  replica.reaped.clear();
  replica.actor = parts_.replicas.new_actor();
  if (replica.state != ReplicaState::kHandingOff) {
    replica.state = ReplicaState::kBootstrapping;
    replica.catches_up = false;
    parts_.ports.replicas_changed();
  }
}

// The node's metadata also records which replicas are bootstrapping, but the node may crash before
// writing it, so the flag is stored with the data too. Partitions that cover the same hash slots
// share that record, so all of them that are bootstrapping are flagged.
bool RoundMarks::store_loss(uint16_t partition) {
  bool any_bootstrapping = false;
  for (uint32_t layer = 0; layer < parts_.topology.partitions().layers(); ++layer) {
    LocalReplica& replica =
        parts_.replicas.at(parts_.topology.partitions().in_layer(partition, layer));
    if (replica.state == ReplicaState::kBootstrapping) {
      replica.lacks_records = any_bootstrapping = true;
    }
  }
  return !any_bootstrapping || persist(partition);
}

StoreStatus RoundMarks::save(uint16_t partition, const RoundMark& mark, StoreToken token) {
  RoundMark& saved = parts_.replicas.at(partition).saved_mark;
  saved.round = std::max(saved.round, mark.round);
  saved.clean = std::max({saved.clean, mark.clean, saved.round});
  saved.hint_round_min = std::max(saved.hint_round_min, mark.hint_round_min);
  saved.new_hint_round = std::max(saved.new_hint_round, mark.new_hint_round);
  return persist(partition, token);
}

void RoundMarks::save(uint16_t partition, const RoundMark& mark) {
  parts_.metrics.storage_failures += save(partition, mark, 0) == StoreStatus::kFailed ? 1 : 0;
}

void RoundMarks::save_oldest_missed(uint16_t partition, uint64_t time_ms) {
  LocalReplica& replica = parts_.replicas.at(partition);
  if (replica.oldest_missed_ms == time_ms || !parts_.storage.accepts_writes()) {
    return;
  }
  replica.oldest_missed_ms = time_ms;
  persist_if_complete(partition);
}

void RoundMarks::save_scrubbed(uint16_t partition, uint64_t time_ms) {
  parts_.replicas.at(partition).scrubbed_ms = time_ms;
  if (parts_.storage.accepts_writes()) {
    persist_if_complete(partition);
  }
}

// A stored record implies that the replica knows its cleanup round, which only a complete replica
// is sure to do.
void RoundMarks::persist_if_complete(uint16_t partition) {
  if (parts_.replicas.at(partition).state == ReplicaState::kBootstrapped) {
    persist(partition);
  }
}

/// Returns false, and counts the failure, if the storage engine refuses.
bool RoundMarks::persist(uint16_t partition) {
  const bool has_failed = persist(partition, 0) == StoreStatus::kFailed;
  parts_.metrics.storage_failures += has_failed ? 1 : 0;
  return !has_failed;
}

StoreStatus RoundMarks::persist(uint16_t partition, StoreToken token) {
  if (!parts_.storage.accepts_deletions()) {
    return StoreStatus::kFailed;
  }
  State state;
  for (uint32_t layer = 0; layer < parts_.topology.partitions().layers(); ++layer) {
    const LocalReplica& replica =
        parts_.replicas.at(parts_.topology.partitions().in_layer(partition, layer));
    write_mark(replica.saved_mark, layer, &state);
    if (replica.oldest_missed_ms != 0) {
      state.context.raise(layer * kPerLayer + kOldestMissed, replica.oldest_missed_ms);
    }
    if (replica.scrubbed_ms != 0) {
      state.context.raise(kScrubbedOfLayer + layer, replica.scrubbed_ms);
    }
    if (replica.lacks_records) {
      state.context.raise(layer * kPerLayer + kLacksRecords, 1);
    }
  }
  if (parts_.config.durability == Durability::kMemory) {
    state.context.raise(kMarkIsUnsynced, 1);
  }
  const KeyRef key = KeyRef::round_mark(partition, parts_.topology.partitions());
  return parts_.ports.store(key, parts_.ports.encode(key, state), parts_.config.durability, token);
}

void RoundMarks::restore(uint16_t partition, const State& state) {
  // Use the durability setting that applied when this record was stored, not the current one.
  const bool is_unsynced = state.context.stamp_of(kMarkIsUnsynced) != 0;
  for (uint32_t layer = 0; layer < parts_.topology.partitions().layers(); ++layer) {
    const uint32_t source_layer = marked_layer(state, parts_.topology.partitions(), layer);
    const uint16_t layered = parts_.topology.partitions().in_layer(partition, layer);
    LocalReplica& replica = parts_.replicas.at(layered);
    if (state.context.stamp_of(source_layer * kPerLayer + kLacksRecords) != 0 &&
        replica.state != ReplicaState::kNone) {
      parts_.replicas.lose_writes(layered);
      // A partition's only replica stays fully bootstrapped, because it has no peer to copy from.
      replica.lacks_records = replica.state != ReplicaState::kBootstrapped;
    }
    replica.oldest_missed_ms = replica.restored_missed_ms =
        state.context.stamp_of(source_layer * kPerLayer + kOldestMissed);
    replica.scrubbed_ms = state.context.stamp_of(kScrubbedOfLayer + layer);
    install(layered, read_mark(state, source_layer), is_unsynced);
  }
}

void RoundMarks::install(uint16_t partition, const RoundMark& mark, bool is_unsynced) {
  LocalReplica& replica = parts_.replicas.at(partition);
  replica.mark = mark;
  if (is_unsynced && replica.state == ReplicaState::kBootstrapping) {
    // Writes were not durable, so the storage engine may have kept the record of cleanup progress
    // but lost tombstones that were written before it. Discard the recorded progress.
    replica.mark.round = 0;
    replica.mark.clean = 0;
  } else if (replica.state == ReplicaState::kBootstrapping) {
    // Withdraw any vote for an uncommitted cleanup round, because the replica may have lost the
    // tombstones that it voted on.
    replica.mark.clean = replica.mark.round;
  }
  replica.saved_mark = replica.mark;
  replica.knows_round = true;
}

void RoundMarks::reset_after_loss(uint16_t partition) {
  if (parts_.replicas.at(partition).missed_round == 0) {
    forget(partition);
  }
}

/// Withdraws the replica's vote for an uncommitted tombstone cleanup round. The vote promised that
/// the replica holds the tombstones. If it has lost one, it could accept the deleted data again.
void RoundMarks::withdraw_vote(uint16_t partition) {
  LocalReplica& replica = parts_.replicas.at(partition);
  const bool was_saved = replica.saved_mark.clean != replica.saved_mark.round;
  replica.mark.clean = replica.mark.round;
  replica.saved_mark.clean = replica.saved_mark.round;
  if (was_saved) {
    // A failure is harmless: a bootstrapping replica also withdraws its vote at startup.
    persist(partition);
  }
}

void RoundMarks::forget(uint16_t partition) {
  LocalReplica& replica = parts_.replicas.at(partition);
  parts_.replicas.note_role_change();
  replica.missed_round = 0;
  replica.reaped.clear();
  replica.mark.round = 0;
  replica.mark.clean = 0;
  if (replica.saved_mark.clean == 0) {
    return;
  }
  replica.saved_mark.round = 0;
  replica.saved_mark.clean = 0;
  // After a failure, the old cleanup progress stays on disk. At worst, a future replica of this
  // partition is emptied unnecessarily.
  persist(partition);
}

bool RoundMarks::is_credible(Round round) const {
  return stamp_unix_ms(round) <= parts_.now_ms + HybridClock::kJumpMsMax;
}

Stamp RoundMarks::stamp_floor(uint16_t partition) const {
  const RoundMark& mark = parts_.replicas.at(partition).mark;
  return std::max({parts_.topology.cluster().flush_stamp, mark.round, mark.clean,
                   mark.hint_round_min, mark.new_hint_round});
}

}  // namespace kindred::core
