#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <unordered_map>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/local_state_loader.h"
#include "replication/core/shard_core.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::coordinator {

/// The quorum writer (Dynamo paper, section 4.5). It stores a write locally, sends it to the other
/// replicas, and replies when W replicas hold it. Strict Redis writes never come here, because they
/// go through the log. It computes SET, DPUT and DDEL itself, by giving
/// them a higher timestamp than any in the key's local state. LeaderlessWrites and ReplicaWaits
/// provide the states for other requests.
class Writes {
 public:
  Writes(core::ShardCore& core, Parts& parts) : core_(core), parts_(parts) {}

  void begin(CoordinatedOp& op, const Operation& operation, Now now);
  /// Starts a write that depends on the versions found by the quorum read in `op.read`.
  /// CoordinatedOp::keep() must have been called.
  void begin_over_read(CoordinatedOp& op, Now now);
  /// Stores `state`, which includes the write, and sends it in full to the other replicas. `before`
  /// summarises the state that it replaces.
  void store(CoordinatedOp& op, const core::KeyStats& before, const State& state, Now now);
  /// Sends the effect of a write that the caller has passed to local storage, with the request's id
  /// as the token and `status` as the result.
  void send_effect(CoordinatedOp& op, StoreStatus status, const types::StagedEffect& effect,
                   Now now);
  /// Sends `record` to the other replicas and starts counting acknowledgements. This node counts
  /// once it has stored the write, unless `counts_itself` is false.
  void replicate(CoordinatedOp& op, std::string_view record, Now now, bool counts_itself = true);
  /// Builds the message that asks a replica to store `record`, the encoded local state after the
  /// write.
  Replicate message(const CoordinatedOp& op, std::string_view record) const;
  Durability durability_of(const CoordinatedOp& op) const {
    return op.quorum.write.durable > 0 ? Durability::kSynced : core_.config.durability;
  }
  /// Completes, repeats or fails the write, unless it must wait for more responses.
  void evaluate_quorum(CoordinatedOp& op, Now now);
  void complete(CoordinatedOp& op, Now now);
  /// Sends the reply. The request lives on until each replica has the write or a hint for it.
  void finish(CoordinatedOp& op, Outcome&& outcome, Now now);

  void on_ack(NodeId from, const ReplicateAck& ack, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void on_peer_down(CoordinatedOp& op, NodeId peer, Now now);
  /// Resends a stored write after the partition's replicas have changed, and collects a new quorum.
  void send_to_new_replicas(CoordinatedOp& op, Now now);
  /// Handles a timer that fires before the write's deadline. Resends the write to the replicas that
  /// refused it temporarily, or checks the quorum again if there are none.
  void on_wait(CoordinatedOp& op, Now now);
  void on_due(CoordinatedOp& op, Now now);
  /// Fails a request in any stage.
  void fail(CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen, Now now);

 private:
  using Op = CoordinatedOp;
  using Phase = WriteState::Phase;
  /// A write that local storage has not completed yet.
  struct Storing {
    uint16_t partition = 0;
    std::unique_ptr<KeyHolder> hint;  // The hint's key if this node is a fallback, or null.
  };

  void load(Op& op, const Operation& operation, Now now);
  void on_loaded(Op& op, const Operation& operation, LoadStatus status, core::LocalKeyState& held,
                 Now now);
  LocalStateLoader::Callback resume_loading();
  bool needs_elements(const Op& op, const Operation& operation,
                      const types::Collection& paged) const;
  void apply(Op& op, const Operation& operation, const core::KeyStats& before, State& state,
             Now now);
  [[nodiscard]] bool add_version(Op& op, const Operation& operation, const ClientContext& context,
                                 State& state, Now now);
  [[nodiscard]] bool track_store(Op& op, StoreStatus status, Now now);
  void fail_unknown(Op& op, Now now) {
    fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, 0, now);
  }
  void note_answer(Op& op, NodeId from, const ReplicateAck& ack, Now now);
  core::OutstandingOfLists may_still_ack(const Op& op) const;
  core::Verdict verdict(const Op& op) const;
  core::Verdict verdict_with_other_sites(Op& op, core::Verdict in_site, Now now);
  void count_ack(Op& op, NodeId target, core::Ack ack);
  bool is_strict(const Op& op) const;
  Dot direct_dot(const Op& op) const;
  void note_own_version(Op& op, const State& state);
  void restamp(Op& op, Now now);
  void apply_again(Op& op, core::LocalKeyState& held, Now now);
  void merge_migrated(Op& op, const Operation& operation, const core::KeyStats& before,
                      const State& state, Now now);
  void store_first(Op& op, const core::KeyStats& before, const State& state, Now now);
  void load_to_send(Op& op, bool is_committed, Now now);
  void send_stored(Op& op, const core::LocalKeyState& held, bool is_committed, Now now);
  void send_to_refused(Op& op, std::string_view record, Now now);

  core::ShardCore& core_;
  Parts& parts_;
  std::unordered_map<uint64_t, Storing> storing_;  // By request id.
};

}  // namespace kindred::coordinator
