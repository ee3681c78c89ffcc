#pragma once

#include <functional>
#include <optional>
#include <string_view>
#include <utility>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/requests.h"
#include "replication/core/shard_core.h"

namespace kindred::coordinator {

/// Gives access to the local state of a request's key. That is the local replica's record or, on a
/// fallback node, the merge of all hints for the key.
class LocalStateLoader {
 public:
  LocalStateLoader(core::ShardCore& core, Requests& requests) : core_(core), requests_(requests) {}

  /// Loads the key without blocking. If the result is kPending, call wait().
  [[nodiscard]] LoadStatus try_load(CoordinatedOp& op, core::LocalKeyState* held);
  /// Receives the key's current state, unless the request has ended or restarted. The status is
  /// never kPending.
  using Callback =
      std::function<void(CoordinatedOp& op, LoadStatus status, core::LocalKeyState& held, Now now)>;
  /// Loads the key asynchronously.
  void wait(const CoordinatedOp& op, Callback then);
  /// Combines try_load() and wait(), so `then` may run during this call.
  template <typename Function>
  void load(CoordinatedOp& op, Now now, Function then) {
    core::LocalKeyState held;
    const LoadStatus status = try_load(op, &held);
    if (status != LoadStatus::kPending) {
      return then(op, status, held, now);
    }
    wait(op, std::move(then));
  }
  /// Like load(), but puts all elements of a paged collection into `held.state`, which takes O(N).
  void load_full(CoordinatedOp& op, Now now, Callback then);
  /// Receives nullopt if the key cannot be loaded.
  using OnRecord =
      std::function<void(CoordinatedOp& op, std::optional<std::string_view> record, Now now)>;
  /// Like load(), for the record that carries a stored write to another node.
  void load_record(CoordinatedOp& op, Now now, const OnRecord& then);

  /// Returns whether the hints of leaderless writes hold deltas of this collection instead of its
  /// full state.
  bool hints_deltas(const types::Collection& paged) const {
    return paged.type() == kTypeChunk || paged.size() >= core_.config.hinted_changes_min ||
           paged.value_bytes() >= kLargeRecordBytes;
  }

  /// Returns true if the local replica stopped serving while the request waited, for example
  /// because a record was corrupt or the partition moved. The replica may then lack acknowledged
  /// writes.
  bool is_lost(const CoordinatedOp& op) const;
  /// Returns true if the replica is lost, or if the request is a write and the replica has begun to
  /// refuse writes while it waited.
  bool is_unusable(const CoordinatedOp& op) const;
  /// Records that a peer has committed the tombstone cleanup round `committed`. Returns true if the
  /// local replica missed that round. It may then hold deleted data, so it has stopped serving.
  [[nodiscard]] bool is_lost_by(const CoordinatedOp& op, Round committed);

  /// Returns the writer id (actor) for the request's new versions. It belongs to the local replica
  /// or, on a fallback node, to the key's hint.
  ActorId actor(const CoordinatedOp& op) const;
  /// Like actor(), but creates an actor for a hint that has none yet.
  ActorId actor_to_write(const CoordinatedOp& op);
  /// Returns false if this node may have lost the write that it stored for the request.
  bool has_kept_write(const CoordinatedOp& op) const;
  /// Returns GroupLogs::highest_logged(), or zero if this node is a fallback.
  Dot highest_logged(const CoordinatedOp& op) const {
    return op.fallback_for == 0 ? core_.logs->highest_logged(op.key.ref()) : Dot();
  }
  /// Returns the tombstone cleanup progress to send with the local state. Receivers use it to
  /// reject states that could bring deleted data back.
  Rounds rounds(const CoordinatedOp& op) const {
    return op.fallback_for == 0 && !op.write.is_change
               ? core_.round_marks.rounds(op.key.partition())
               : Rounds{0, op.write.hint_clean};
  }
  /// Returns the tombstone cleanup round that another state must be up to date with (Rounds::clean)
  /// before it may be merged with the local state.
  Round required_round(const CoordinatedOp& op) const {
    return core_.round_marks.required_round(ref(op));
  }
  /// Returns the key under which the local record or hint is stored.
  static KeyRef ref(const CoordinatedOp& op) {
    KeyRef key = op.key.ref();
    key.hint_for = op.fallback_for;
    return key;
  }

  /// Returns this node's own acknowledgement. `is_empty` means that it is a fallback without a hint
  /// for the key.
  core::Ack ack(const CoordinatedOp& op, Durability durability, bool is_empty) const;
  /// Returns the acknowledgement of the fallback node `holder`, which counts in place of the
  /// replica `target`.
  core::Ack hint_ack(const CoordinatedOp& op, NodeId holder, NodeId target,
                     Durability durability) const;

 private:
  std::function<void(bool ok, Now now)> load_if_ok(const CoordinatedOp& op, const Callback& then);
  void expand_later(const CoordinatedOp& op, const core::SharedCollection& paged,
                    const Callback& then);
  LoadStatus take_hints(CoordinatedOp& op, core::HintsOfKey& hints) const;

  core::ShardCore& core_;
  Requests& requests_;
};

}  // namespace kindred::coordinator
