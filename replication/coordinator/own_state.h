#pragma once

#include <functional>
#include <utility>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/requests.h"
#include "replication/core/key_loads.h"
#include "replication/core/shard_core.h"

namespace kindred {

/// What this node holds of a request's key: its copy, or, where it stands in for a primary, all its
/// hints as one state.
class OwnState {
 public:
  OwnState(ShardCore& core, Requests& requests, KeyLoads& loads)
      : core_(core), requests_(requests), loads_(loads) {}

  /// Calls `then(op, status, state, now)`: within this call, with the state in `into`, or in a
  /// later step if the request still goes by its id then. Never with kPending.
  template <typename Then>
  void load(CoordinatedOp& op, State* into, Now now, Then then) {
    const LoadStatus status = try_load(op, into);
    if (status != LoadStatus::kPending) [[likely]] {
      return then(op, status, *into, now);
    }
    wait(op, std::move(then));
  }
  /// The same with what was asked: calls `then(op, operation, status, state, now)`.
  template <typename Then>
  void load_for(CoordinatedOp& op, const Operation& operation, Now now, Then then) {
    State state;
    const LoadStatus status = try_load(op, &state);
    if (status != LoadStatus::kPending) [[likely]] {
      return then(op, operation, status, state, now);
    }
    op.keep(operation);
    wait(op,
         [then](CoordinatedOp& loaded, LoadStatus later_status, State& loaded_state, Now later) {
           then(loaded, loaded.operation, later_status, loaded_state, later);
         });
  }

  /// Within this call, kPending where the engine can't: wait() then.
  [[nodiscard]] LoadStatus try_load(CoordinatedOp& op, State* state);
  /// Calls `then` in a later step, if the request still goes by its id then. A read gets the head
  /// alone of a large collection, and finds the rest in ShardCore::large_keys.
  using Then = std::function<void(CoordinatedOp& op, LoadStatus status, State& state, Now now)>;
  void wait(const CoordinatedOp& op, Then then);

  /// The key's collection where this node is its only owner in reach, and it is too large to be
  /// sent to fallbacks. Else null.
  Collection* lone_collection(const CoordinatedOp& op) const;

  /// The copy stopped being whole while the request waited: a damaged record was found, or the
  /// partition went elsewhere. What it holds may lack acknowledged writes now.
  bool is_lost(const CoordinatedOp& op) const;
  /// A replica knows of an agreed reap round. True where this node's copy turned out to be from
  /// before it: it is lost then.
  [[nodiscard]] bool is_lost_by(const CoordinatedOp& op, Round committed);

  /// Whose dots the request may make: the copy's actor, or the one that lives as long as the hint.
  ActorId actor(const CoordinatedOp& op) const;
  /// The same for a write that begins: a hint gets one if it has none.
  ActorId actor_to_write(const CoordinatedOp& op);
  /// What the partition's log adds to this replica's acknowledgement of a write up to `written`.
  ReplicateAck log_ack(const CoordinatedOp& op, Stamp written) const {
    ReplicateAck ack;
    if (op.home == 0) {
      core_.logs->annotate(op.key.ref(), written, &ack);
    }
    return ack;
  }
  /// What to say of the state in messages.
  Rounds rounds(const CoordinatedOp& op) const {
    return op.home == 0 && !op.write.is_change ? core_.rounds(op.key.partition())
                                               : Rounds{0, op.write.home_clean};
  }
  /// What states must be clean for to be taken in with it.
  Round admitted(const CoordinatedOp& op) const { return core_.admitted(ref(op)); }
  /// The key as it is stored here.
  static KeyRef ref(const CoordinatedOp& op) {
    KeyRef key = op.key.ref();
    key.hint_for = op.home;
    return key;
  }

  /// This node's word. `is_empty`: it has no hint, so as a fallback it knows nothing.
  Ack ack(const CoordinatedOp& op, Durability durability, bool is_empty) const;
  /// The word of a fallback that holds the hint for `target`, in whose place it counts.
  Ack hint_ack(const CoordinatedOp& op, NodeId holder, NodeId target, Durability durability) const;

 private:
  LoadStatus try_load_hints(CoordinatedOp& op, State* state);
  LoadStatus take_hints(CoordinatedOp& op, HintsOfKey& hints) const;

  ShardCore& core_;
  Requests& requests_;
  KeyLoads& loads_;
};

}  // namespace kindred
