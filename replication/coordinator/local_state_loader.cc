#include "replication/coordinator/local_state_loader.h"

#include <algorithm>

namespace kindred::coordinator {

LoadStatus LocalStateLoader::try_load(CoordinatedOp& op, core::LocalKeyState* held) {
  if (op.fallback_for == 0) {
    return core_.store.load(op.key.ref(), held);
  }
  core::HintsOfKey hints;
  const LoadStatus status = core_.hint_store.try_read(op.key.ref(), &hints);
  if (status != LoadStatus::kLoaded) {
    return status;
  }
  const LoadStatus taken = take_hints(op, hints);
  held->state = std::move(hints.state);
  return taken;
}

void LocalStateLoader::wait(const CoordinatedOp& op, Callback then) {
  if (op.fallback_for != 0) {
    const auto take = [this, then](CoordinatedOp& loaded, LoadStatus status,
                                   core::HintsOfKey& hints, Now now) {
      status = status == LoadStatus::kLoaded ? take_hints(loaded, hints) : status;
      core::LocalKeyState held{std::move(hints.state)};
      then(loaded, status, held, now);
    };
    return core_.hint_store.read(op.key.ref(), requests_.resume(op, take));
  }
  auto take = [this, then = std::move(then)](CoordinatedOp& loaded, bool ok, const KeyRef&,
                                             core::LocalKeyState& held, Now now) {
    // A store that failed during the load may have undone a committed entry. A read must wait for
    // it again.
    const auto entries = core_.logs->pending(loaded.key.ref()).ignoring_prepared_if(true);
    if (!entries || loaded.is_local() || loaded.kind != OpKind::kRead ||
        !core_.storage.accepts_writes() || !core_.logs->merge_stranded(loaded.key.ref(), nullptr)) {
      return then(loaded, ok ? LoadStatus::kLoaded : LoadStatus::kFailed, held, now);
    }
    core_.logs->wait(entries, load_if_ok(loaded, then));
  };
  core_.loads.wait_one(op.key.ref(), requests_.resume(op, std::move(take)));
}

/// Returns a callback that loads the key after a step has succeeded, and otherwise reports a failed
/// load.
std::function<void(bool ok, Now now)> LocalStateLoader::load_if_ok(const CoordinatedOp& op,
                                                                   const Callback& then) {
  return requests_.resume(op, [this, then](CoordinatedOp& waited, bool ok, Now now) {
    core::LocalKeyState none;
    ok ? load(waited, now, then) : then(waited, LoadStatus::kFailed, none, now);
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

void LocalStateLoader::load_full(CoordinatedOp& op, Now now, Callback then) {
  load(op, now,
       [this, then = std::move(then)](CoordinatedOp& loaded, LoadStatus status,
                                      core::LocalKeyState& held, Now later) {
         const auto expand = [&held] {
           held.state = held.large->full_state();
           held.large.reset();
         };
         if (status != LoadStatus::kLoaded || held.large == nullptr ||
             core_.page_work.try_now(expand)) {
           return then(loaded, status, held, later);
         }
         expand_later(loaded, held.large, then);
       });
}

/// A request normally does not keep its record, so the key's current state is encoded instead.
void LocalStateLoader::load_record(CoordinatedOp& op, Now now, const OnRecord& then) {
  if (op.fallback_for != 0 || op.write.is_change) {
    return then(op, op.write.hint_record.bytes(), now);
  }
  load_full(
      op, now,
      [this, then](CoordinatedOp& loaded, LoadStatus status, core::LocalKeyState& held, Now later) {
        status == LoadStatus::kLoaded
            ? then(loaded, core_.ports.encode(loaded.key.ref(), held.state), later)
            : then(loaded, std::nullopt, later);
      });
}

/// Reads all elements in the background, and starts again if the key changes meanwhile.
void LocalStateLoader::expand_later(const CoordinatedOp& op, const core::SharedCollection& paged,
                                    const Callback& then) {
  const auto full = std::make_shared<State>();
  const auto verify = [this, full, then, expanded = paged->digest()](
                          CoordinatedOp& loaded, LoadStatus status, core::LocalKeyState& held,
                          Now now) {
    if (status == LoadStatus::kLoaded && held.digest() != expanded) {
      return load_full(loaded, now, then);
    }
    held.state = std::move(*full);
    held.large.reset();
    then(loaded, status, held, now);
  };
  core_.page_work.run_later(
      op.key.ref(), paged, [full, paged] { *full = paged->full_state(); }, load_if_ok(op, verify));
}

bool LocalStateLoader::is_lost(const CoordinatedOp& op) const {
  return op.fallback_for == 0 && !core_.replicas.serves(op.key.partition());
}

bool LocalStateLoader::is_unusable(const CoordinatedOp& op) const {
  return is_lost(op) ||
         (is_write(op.kind) && op.fallback_for == 0 && !core_.storage.accepts_writes());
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

bool LocalStateLoader::has_kept_write(const CoordinatedOp& op) const {
  return core::has_kept_writes(actor(op), op.write.dot.actor);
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
