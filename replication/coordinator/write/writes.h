#pragma once

#include <cstdint>
#include <string_view>
#include <unordered_map>

#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/local_state_loader.h"
#include "replication/coordinator/quorums.h"
#include "replication/coordinator/read/reads.h"
#include "replication/coordinator/request_router.h"
#include "replication/coordinator/requests.h"
#include "replication/coordinator/write/partition_waits.h"
#include "replication/coordinator/write/pending_register_writes.h"
#include "replication/coordinator/write/write_hints.h"
#include "replication/coordinator/write/write_ordering.h"
#include "replication/core/shard_core.h"
#include "replication/replica/key_sync.h"
#include "replication/replica/replica.h"
#include "replication/types/execution/staged_key.h"

namespace kindred::coordinator {

/// Runs SET, DPUT, DDEL and WAIT. A write gets a higher timestamp than any in the key's local state
/// and is stored locally. The key's full state is then sent to the other replicas, and the write
/// succeeds when W replicas hold it (Dynamo paper, section 4.5). Atomic commands go to the
/// partition's leader instead.
class Writes {
 public:
  /// The components that this class uses. They must outlive it.
  struct Parts {
    Requests& requests;
    RequestRouter& request_router;
    Quorums& quorums;
    LocalStateLoader& own;
    replica::Replica& replica;
    LeaderRequests& leader;
    atomic::Leadership& leadership;
    replica::KeySync& key_sync;
    PartitionWaits& partition_waits;
    Reads& reads;
  };
  Writes(core::ShardCore& core, const Parts& parts);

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
  Durability durability_of(const CoordinatedOp& op) const { return hints_.durability_of(op); }

  void on_ack(NodeId from, const ReplicateAck& ack, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void on_peer_down(CoordinatedOp& op, NodeId peer, Now now);
  const WriteHints& hints() const { return hints_; }
  /// Resends a stored write after the partition's replicas have changed, and collects a new quorum.
  void send_to_new_replicas(CoordinatedOp& op, Now now);
  /// Handles a timer that fires before the write's deadline. Resends the write to the replicas that
  /// refused it temporarily, or checks the quorum again if there are none.
  void on_wait(CoordinatedOp& op, Now now);
  void on_due(CoordinatedOp& op, Now now);
  void fail(CoordinatedOp& op, OutcomeCode code, size_t needed, size_t seen, Now now) {
    finish(op, parts_.requests.failure(op, code, needed, seen), now);
  }

 private:
  using Op = CoordinatedOp;
  using Phase = WriteState::Phase;

  void load(Op& op, const Operation& operation, Now now);
  void on_loaded(Op& op, const Operation& operation, LoadStatus status, core::LocalKeyState& held,
                 Now now);
  LocalStateLoader::Callback resume_loading();
  bool needs_elements(const Op& op, const Operation& operation,
                      const types::Collection& paged) const;
  void reconcile_for_wait(Op& op, Now now);
  bool holds_awaited(const Operation& operation, const State& state, Now now) const;
  bool may_count_more(const Op& op) const;
  void apply(Op& op, const Operation& operation, const core::KeyStats& before, State& state,
             Now now);
  [[nodiscard]] bool add_version(Op& op, const Operation& operation, const ClientContext& context,
                                 State& state, Now now);
  [[nodiscard]] bool leave_to_leader(Op& op, const Operation& operation, Now now);
  [[nodiscard]] bool track_store(Op& op, StoreStatus status, Now now);
  bool is_storing(const Op& op) const {
    return op.fallback_for == 0 ? storing_.contains(op.id) : storing_hints_.contains(op.id);
  }
  void count_own_store(Op& op);
  void send(Op& op, std::string_view record, Now now);
  void fail_unknown(Op& op, Now now) {
    fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, 0, now);
  }
  void finish(Op& op, Outcome&& outcome, Now now);
  void note_answer(Op& op, NodeId from, const ReplicateAck& ack, Now now);
  core::OutstandingOfLists may_still_ack(const Op& op) const;
  core::Verdict verdict(const Op& op) const;
  core::Verdict verdict_with_other_sites(Op& op, core::Verdict in_site, Now now);
  void count_ack(Op& op, NodeId target, core::Ack ack);
  bool is_strict(const Op& op) const;
  void note_own_term(Op& op, const State& state);
  void evaluate_quorum(Op& op, Now now);
  void complete(Op& op, Now now);
  void restamp(Op& op, Now now);
  void apply_again(Op& op, core::LocalKeyState& held, Now now);
  void merge_migrated(Op& op, const Operation& operation, const core::KeyStats& before,
                      const State& state, Now now);
  void resend_for_wait(Op& op, const Operation& operation, const core::LocalKeyState& held,
                       Now now);
  void store_first(Op& op, const core::KeyStats& before, const State& state, Now now);
  void encode_to_send(Op& op, State&& state);
  void send_hinted(Op& op, Now now);
  void load_to_send(Op& op, bool is_committed, Now now);
  void send_stored(Op& op, const core::LocalKeyState& held, bool is_committed, Now now);
  void send_to_refused(Op& op, std::string_view record, Now now);
  void note_stored(Op& op, bool ok, Now now);

  core::ShardCore& core_;
  const Parts parts_;
  WriteHints hints_;
  WriteOrdering ordering_;
  PendingRegisterWrites pending_registers_;
  /// The partition of each write that local storage has not completed yet, by request id.
  std::unordered_map<uint64_t, uint16_t> storing_;
  /// The key of each hint that local storage has not finished writing, by request id.
  std::unordered_map<uint64_t, KeyHolder> storing_hints_;
};

}  // namespace kindred::coordinator
