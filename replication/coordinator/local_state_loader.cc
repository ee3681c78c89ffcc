#include "replication/coordinator/local_state_loader.h"

#include <algorithm>

namespace kindred::coordinator {

LoadStatus LocalStateLoader::try_load(CoordinatedOp& op, State* state) {
  if (op.fallback_for == 0) {
    return core_.store.load(op.key.ref(), state);
  }
  core::HintsOfKey hints;
  const LoadStatus status = core_.hint_reader.try_read(op.key.ref(), &hints);
  if (status != LoadStatus::kLoaded) {
    return status;
  }
  const LoadStatus taken = take_hints(op, hints);
  *state = std::move(hints.state);
  return taken;
}

void LocalStateLoader::wait(const CoordinatedOp& op, Callback then) {
  const uint64_t id = op.id;
  if (op.fallback_for != 0) {
    return loads_.wait_for_hints(
        op.key.ref(),
        [this, id, then = std::move(then)](LoadStatus status, core::HintsOfKey& hints, Now later) {
          if (CoordinatedOp* loaded = requests_.find(id); loaded != nullptr) {
            then(*loaded, status == LoadStatus::kLoaded ? take_hints(*loaded, hints) : status,
                 hints.state, later);
          }
        });
  }
  const KeyRef key = op.key.ref();
  loads_.wait({&key, 1},
              [this, id, then = std::move(then)](LoadStatus status, core::KeyLoads::Keys,
                                                 std::span<core::LocalKeyState> held, Now later) {
                if (CoordinatedOp* loaded = requests_.find(id); loaded != nullptr) {
                  if (loaded->stage != CoordinatedOp::Stage::kReading) {
                    held.front().take_full_state();
                  }
                  then(*loaded, status, held.front().state, later);
                }
              });
}

/// Prepares loaded hints for use by the request. If there are none, the empty state cannot bring
/// deleted data back, so it is marked as up to date with the latest known tombstone cleanup round.
LoadStatus LocalStateLoader::take_hints(CoordinatedOp& op, core::HintsOfKey& hints) const {
  const core::RoundMark& mark = core_.replicas.at(op.key.partition()).mark;
  op.write.hint_before = hints.mark_of(op.fallback_for);
  core_.topology.drop_flushed(op.key.ref(), hints.state);
  if (hints.state.never_written()) {
    hints.state.round = std::max(mark.hint_round_min, mark.new_hint_round);
  }
  // The hints may have been erased during the load, and a tombstone cleanup round may have relied
  // on their absence. Using them could then bring deleted data back, so the load fails.
  return hints.state.round >= mark.hint_round_min ? LoadStatus::kLoaded : LoadStatus::kFailed;
}

types::Collection* LocalStateLoader::lone_collection(const CoordinatedOp& op) const {
  types::Collection* large = core_.large_keys.find(ref(op));
  const bool is_alone = core_.topology.write_targets(op.key.partition()).empty() && !is_lost(op);
  return is_alone && large != nullptr && large->size() >= core_.config.hinted_changes_min ? large
                                                                                          : nullptr;
}

bool LocalStateLoader::is_lost(const CoordinatedOp& op) const {
  return op.fallback_for == 0 && !core_.replicas.serves(op.key.partition());
}

bool LocalStateLoader::is_lost_by(const CoordinatedOp& op, Round committed) {
  if (op.fallback_for != 0 || committed == 0) {
    return false;
  }
  const bool was_lost = is_lost(op);
  core_.round_marks.observe_commit(op.key.partition(), committed);
  return !was_lost && is_lost(op);
}

ActorId LocalStateLoader::actor(const CoordinatedOp& op) const {
  return op.fallback_for == 0 ? core_.replicas.at(op.key.partition()).actor
                              : core_.hints.actor(ref(op));
}

ActorId LocalStateLoader::actor_to_write(const CoordinatedOp& op) {
  ActorId own = actor(op);
  if (own == 0) {
    own = core_.replicas.new_actor();
    core_.hints.set_actor(ref(op), own);
  }
  return own;
}

core::Ack LocalStateLoader::hint_ack(const CoordinatedOp& op, NodeId holder, NodeId target,
                                     Durability durability) const {
  core::Ack ack = core_.topology.ack_of(target, op.key.partition(), durability);
  ack.node = holder;
  ack.is_primary = false;
  return ack;
}

core::Ack LocalStateLoader::ack(const CoordinatedOp& op, Durability durability,
                                bool is_empty) const {
  if (op.fallback_for == 0) {
    return core_.topology.ack_of(core_.self, op.key.partition(), durability);
  }
  core::Ack ack = hint_ack(op, core_.self, op.fallback_for, durability);
  ack.is_empty = is_empty;
  return ack;
}

}  // namespace kindred::coordinator
