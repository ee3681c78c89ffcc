#pragma once

#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "replication/coordinator/batch_computation.h"
#include "replication/coordinator/coordinated_op.h"
#include "replication/coordinator/modify_batch.h"
#include "replication/coordinator/placing.h"
#include "replication/coordinator/read_repair.h"
#include "replication/coordinator/requests.h"
#include "replication/core/deadlines.h"
#include "replication/core/key_loads.h"
#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/replica/catch_ups.h"
#include "replication/replica/look_turns.h"
#include "replication/replica/proposals.h"
#include "replication/types/mutation.h"
#include "replication/types/transaction.h"

namespace kindred {

/// Runs read-modify-writes over the copies of their keys: looks first, telling the dot, then writes
/// with it (docs/design/read-modify-writes.md). Any owner may run those of any key: no answer is
/// given twice and none is lost, however many do at once.
class ModifyBatches {
 public:
  /// All of them outlive this.
  struct Parts {
    Requests& requests;
    Placing& placing;
    KeyLoads& loads;
    LookTurns& turns;
    Proposals& proposals;
    Replica& replica;
    ReadRepairs& repairs;
    CatchUps& catch_ups;
  };
  ModifyBatches(ShardCore& core, const Parts& parts);

  /// `request` is kept, its quorum is strict, and enough owners are up.
  void add(CoordinatedOp& request, Now now);
  /// It ends before its time, or goes elsewhere. What it has written stays.
  void drop(CoordinatedOp& request, Now now);

  void on_look_reply(NodeId from, const LookReply& reply, Now now);
  void on_ack(NodeId from, const ReplicateAck& ack, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void on_peer_down(NodeId peer, Now now);
  /// Comes after the requests know their new epoch.
  void on_new_cluster(Now now);
  void on_new_partitions();
  void on_long_load(Now now);
  void tick(Now now);
  /// Until let_begin(), requests only take their places in the queues of their keys.
  void hold() { is_holding_ = true; }
  /// False where nothing was held.
  bool let_begin(Now now);
  bool idle() const { return table_.size() == 0 && reserved_until_us_.empty() && ready_.empty(); }
  /// The first request of the batch, null where it has ended.
  const CoordinatedOp* first_request(uint64_t batch_id);
  bool is_writing(uint16_t partition) const;

 private:
  using Batch = ModifyBatch;
  struct KeyQueue {
    boost::container::small_vector<uint64_t, 3> waiting;
    bool is_taken = false;  // by a batch
  };

  /// Stores of this copy under way. They outlast a batch's id, and the batch.
  struct Storing {
    uint64_t batch = 0;  // its id of now
    uint16_t partition = 0;
    size_t left = 0;
    Dot agreed;  // zero: the write was not voted on, or a store has failed
  };

  // modify_batches.cc: who is next
  [[nodiscard]] bool find_keys(CoordinatedOp& request) const;
  void reserve_keys(const CoordinatedOp& request, Now now);
  void end_reservations(Now now);
  void tell_queued(Now now);
  void start_ready(Now now);
  bool is_next(const CoordinatedOp& request);
  void start(CoordinatedOp& first, Now now);
  void take(Batch& batch, CoordinatedOp& request);
  void give_back(Batch& batch, size_t from);
  void release(Batch& batch, Now now);
  static KeyRefs keys_of(const Batch& batch);
  using Living = boost::container::small_vector<CoordinatedOp*, 4>;
  Living living_requests(const Batch& batch);

  // modify_look.cc
  void look(Batch& batch, Stamp above, Now now);
  void wait_for_turn(const Batch& batch, Stamp above, Now now);
  void look_at_own(Batch& batch, Stamp above, Now now);
  void own_loaded(Batch& batch, Stamp above, std::span<HeldKey> held, Now now);
  void tell_own(Batch& batch, Now now);
  void ask_enough(Batch& batch, Now now);
  void ask_nearest(Batch& batch, std::span<const NodeId> owners);
  bool ask_next(Batch& batch, std::span<const NodeId> owners);
  void ask(Batch& batch, NodeId node, LoanPart loan = LoanPart::kNone);
  bool take_in(Batch& batch, Batch::Asked& asked, const LookReply& reply, Now now);
  bool gives_way(const Batch& batch) const;
  void on_caught_up(uint64_t id, NodeId node, const CaughtUp& result, Now now);
  Verdict judge_look(const Batch& batch) const;
  void go_on_looking(Batch& batch, Now now);
  void compute(Batch& batch, std::span<HeldKey> held, Now now);
  void leave(Batch& batch, Now now);

  // modify_loan.cc
  void ask_lender(Batch& batch, const HeldKey& held, Now now);
  void await_lender(Batch& batch, Now now);
  void on_lender_reply(Batch& batch, const LookReply& reply, Now now);
  void end_loan(Batch& batch, Now now);
  void give_up_loan(Batch& batch, Now now, LoanFailure why = LoanFailure::kRefused);

  // modify_write.cc
  /// What this copy held of a key before the batch.
  struct Before {
    LiveMark mark;
    Digest digest = 0;
    Collection* large = nullptr;  // of which changes alone are written
    std::vector<Dot> read;        // its siblings that the requests see
    Beside beside;                // the others
    bool needs_overlay = false;   // the requests see its ends, and find the rest as they run
    bool is_over = false;         // all of it has died, and the requests see its outline
  };
  /// What becomes of a key: all of it, or a change of a large collection.
  struct KeyWrite {
    KeyRef key;
    Value record;  // owned
    LiveMark before;
    LiveMark after;  // where it is all
    Collection* large = nullptr;
    State change;
    Stamp follows = 0;  // see LookedWrite
  };
  using Requests = std::span<const CoordinatedOp* const>;
  void read_keys(const Batch& batch, Requests* requests, std::span<HeldKey> held,
                 std::span<Before> before, std::span<State> states, Now now) const;
  MutationTime time_of(const Batch& batch, Now now) const;
  BatchInput input_of(const Batch& batch, Requests requests, std::span<const State> states,
                      std::span<const Before> before, Now now) const;
  void write(Batch& batch, ComputedBatch&& computed, std::span<const Before> before,
             std::span<State> states, Now now);
  /// A message with what it points to.
  struct Outgoing {
    std::vector<RangeEntry> entries;
    std::vector<Stamp> follows;
    std::vector<Basis> bases;
    LookedWrite message;
  };
  Outgoing outgoing(const Batch& batch, std::span<const KeyWrite> writes) const;
  /// `store_one(i)` hands the i-th of `count` keys to the engine.
  [[nodiscard]] bool store(Batch& batch, size_t count,
                           const std::function<StoreStatus(size_t)>& store_one, Now now);
  void spread(Batch& batch, const LookedWrite& message, Now now);
  void set_written(const Batch& batch, bool is_written);
  void take_epoch(Batch& batch);
  void send_again(Batch& batch, Now now);
  [[nodiscard]] std::vector<KeyWrite> writes_again(const Batch& batch, KeyLoads::Keys keys,
                                                   std::span<HeldKey> held);
  void judge_write(Batch& batch, Now now);
  Verdict judge_acks(const Batch& batch) const;
  Durability durability_of(const Batch& batch) const;
  void note_own_copy(Batch& batch);
  void note_failure(uint64_t id, NodeId node, Now now);

  // modify_aside.cc
  /// Nothing while that is under way, and where the batch has ended.
  std::optional<ComputedBatch> compute_anywhere(Batch& batch, const BatchInput& input, Now now);
  std::optional<ComputedBatch> compute_aside(Batch& batch, const BatchInput& input, Now now);
  void begin_aside(const Batch& batch, const BatchInput& input);

  // modify_vote.cc
  bool needs_vote(const Batch& batch, const LookedWrite& write) const;
  void propose(Batch& batch, const LookedWrite& message, Now now);
  void on_decision(Batch& batch, Decision decision, const Proposals::Write& write, Now now);
  void write_agreed(Batch& batch, LookedWrite message, KeyLoads::Keys keys, std::span<HeldKey> held,
                    Now now);

  // modify_offer.cc
  bool suits_a_streak(const Batch& batch, const HeldKey& held, Now now) const;
  void join_streak(Batch& batch, const HeldKey& held, Now now);
  [[nodiscard]] bool stamp_write(Batch& batch, const ComputedBatch& computed);
  void offer(Batch& batch, LookedWrite message, Value record, Now now);
  void on_offer_ack(Batch& batch, NodeId from, const ReplicateAck& ack, Now now);
  void await_offer(Batch& batch, Now now);
  void take_offer_back(Batch& batch, Now now);
  void end_offer(Batch& batch, Now now);
  [[nodiscard]] bool store_offered(Batch& batch, HeldKey* held, Now now);
  void abandon_offer(Batch& batch, Now now);
  void count_offer_acks(Batch& batch, Now now);

  // modify_end.cc
  void fail_unknown(Batch& batch, Now now);
  void answer(Batch& batch, Now now);
  void fail_all(Batch& batch, OutcomeCode code, size_t needed, size_t seen, Now now);
  void settle(Batch& batch, Now now);
  void keep_hints(const Batch& batch, NodeId target, Now now);
  std::vector<ReadRepair> plan_repairs(const Batch& batch, std::span<const Before> before,
                                       std::span<const State> states);
  void repair_outrun(const Batch& batch, Now now);
  void on_due(uint64_t id, Now now);

  ShardCore& core_;
  const Parts parts_;
  OpTable<Batch> table_;
  Deadlines deadlines_;
  std::unordered_map<uint64_t, KeyQueue> queues_;   // by key hash: a collision only waits
  std::map<uint64_t, uint64_t> reserved_until_us_;  // the same; see reserve_keys()
  std::deque<uint64_t> ready_;                      // requests whose turn may have come
  std::unordered_map<uint64_t, Storing> storing_;   // by the batch's id when it was written
  uint64_t told_queued_us_ = 0;
  NodeId last_asked_ = 0;
  uint64_t met_until_us_ = 0;  // see ask_nearest()
  bool is_starting_ = false;
  bool is_holding_ = false;
  size_t written_bytes_ = 0;  // since the last tick; see kWrittenInTurnMax
};

}  // namespace kindred
