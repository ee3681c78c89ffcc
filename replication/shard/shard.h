#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "replication/atomic/leadership.h"
#include "replication/causal/clock.h"
#include "replication/coordinator/coordinator.h"
#include "replication/coordinator/scanner.h"
#include "replication/core/copies.h"
#include "replication/core/key_loads.h"
#include "replication/core/shard_core.h"
#include "replication/expiry/expiry_watch.h"
#include "replication/membership/cluster.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/ports/scan.h"
#include "replication/reaping/reaper.h"
#include "replication/repair/anti_entropy.h"
#include "replication/repair/departure.h"
#include "replication/repair/fill.h"
#include "replication/repair/handoff.h"
#include "replication/repair/sweep.h"
#include "replication/repair/tree_keeper.h"
#include "replication/replica/difference_answers.h"
#include "replication/replica/replica.h"
#include "replication/replica/tree_answers.h"
#include "replication/waiting/key_waits.h"

namespace kindred {

/// A copy that is not whole for every list that it is on, or goes, and how far it has come since
/// its work began (again).
struct Transfer {
  uint16_t partition = 0;
  CopyState state = CopyState::kNone;  // kFilling, kArriving, kDeparting
  NodeId source = 0;  // read from just now; 0: none. A departing copy goes to all owners
  uint64_t keys = 0;
  uint64_t bytes = 0;
};

/// One worker's share of a node: coordinates requests for, and keeps the copies of, the partitions
/// that belong to it. A plain state machine: every method is a step; what it decides comes out
/// through ShardPorts. Not thread-safe; one thread steps it. Steps don't nest: a port must not call
/// back into the shard.
class Shard {
 public:
  /// The ports outlive the shard. `large` null: the driver copies large records like any.
  Shard(const ShardConfig& config, NodeId self, ShardPorts& ports,
        LargeRecordPorts* large = nullptr);
  Shard(const Shard&) = delete;
  Shard& operator=(const Shard&) = delete;

  /// Installs the committed cluster. The first call: what is in the engine is as good as
  /// `fresh_copies` says (kWhole, kFilling). Later ones, on each change of the document (a flush
  /// stamp too): copies that the node comes to serve without having filled them before start so;
  /// those that a move brings arrive, those that no list names any more depart. New copies have new
  /// actors. Call before any other step.
  void set_cluster(std::shared_ptr<const ClusterDocument> cluster, CopyState fresh_copies, Now now);
  /// The node's opinion of a peer. A peer that goes down fails what waits for it.
  void set_alive(NodeId peer, bool alive, Now now);
  /// Requests for these keys are about to come. GCC would drop a call that only prefetches.
  [[gnu::always_inline]] void prefetch(std::span<const KeyRef> keys) const {
    for (const KeyRef& key : keys) {
      core_.prefetch(key.partition);
    }
  }
  /// Executes the requests that wait at this shard's leaders, and sends what the turn has produced.
  /// Call it at the end of each turn, with wake_clients(), until both return false.
  bool run_leaders(Now now) {
    core_.now_ms = now.cluster_ms;
    return leadership_.run(now);
  }
  /// Lets the next run_leaders() resume the partition's suspended procedures. This is not a step,
  /// so a port or a procedure may call it.
  void wake_procedure(uint16_t partition) { leadership_.wake_procedure(partition); }
  /// Takes what another shard of this node has given to ShardPorts::post(). The next run_leaders()
  /// handles it.
  void deliver(StepMail mail) { leadership_.deliver(std::move(mail)); }
  /// Orderly stop: new requests are refused (kOverloaded), running ones end.
  void drain() { core_.draining = true; }
  /// Whether a write may still arrive although its request is over. That is so for hints and, while
  /// a
  /// regrouping closes, for log entries and atomic requests on the keys that move.
  bool has_late_writes() const;
  /// Before a restart: other replicas coordinate, as long as there are any, and have the hints.
  void yield() {
    core_.yields = true;
    handoff_.on_yield();
  }
  /// Whether `now` is the cluster's time, as it is unless the driver says otherwise; see
  /// Membership::knows_time(). Before, what others pass on is refused, as lifetimes would be wrong.
  /// The driver itself submits nothing.
  void set_knows_time(bool knows_time) { core_.knows_time = knows_time; }
  /// Membership::clock_error_ms(): a lock is free twice as long after its end.
  void set_measured_clock_error(uint32_t error_ms) { core_.measured_clock_error_ms = error_ms; }
  /// The same, and no less than is configured.
  uint32_t clock_error_ms() const { return core_.clock_error_ms(); }
  /// What has become of the engine. While it is in trouble this node keeps nothing: it acknowledges
  /// no write and coordinates none that another replica can, and answers reads as before. Back from
  /// it, it must hold all that it acknowledged: an engine that may not is for another run.
  void set_storage(StorageTrouble trouble);
  /// Takes new defaults (CONFIG SET); requests under way keep theirs.
  void set_config(const ShardConfig& config) {
    core_.set_config(config);
    reaper_.config_changed();
  }

  /// A client's request on a key of this shard's partitions. Answered once through
  /// ShardPorts::reply, perhaps within this call. Those of one `connection` on one partition keep
  /// their order.
  void submit(ClientToken token, const Operation& operation, Now now,
              ConnectionId connection = kNoConnection);
  /// A page of keys in a partition of this shard, answered through ShardPorts::reply_scan.
  void submit_scan(ClientToken token, const ScanRequest& request, Now now);
  /// A client of this node waits for a key of this shard's partitions, or does so still or no more.
  /// Never answered: ShardPorts::wake() says, perhaps often, that a try may be worth it. `wait.id`
  /// has the client's worker in its top byte.
  void await(const Await& wait, Now now) { waits_.place(wait, now); }
  /// Wakes clients, of any node, whose keys have got something, and begins what woken ones
  /// ask, and what waited behind an answered request. Call it once the steps of a turn are done.
  /// True where requests began: they may have ended, too.
  bool wake_clients(Now now) {
    if (core_.awaited.any_to_look_at()) {
      waits_.wake(now);
    }
    return coordinator_.may_have_woken() && coordinator_.begin_woken(now);
  }
  /// Which CopyNews are gathered from now on. Once the records were counted.
  void want_news(bool of_expiry, bool of_late_writes, Now now) {
    expiry_.turn(of_expiry, now);
    core_.news.wants_late = of_late_writes;
  }
  /// Call every kExpiryLookMs while news of expiry are wanted.
  void look_for_expired(Now now) { expiry_.look(now); }
  static constexpr uint64_t kExpiryLookMs = 50;
  /// What has gathered. While any are wanted the driver empties it once a turn.
  CopyNews& news() {
    expiry_.tell_replaced();
    return core_.news;
  }
  /// Whether dead records are being erased, and keys counted anew.
  bool is_sweeping() const { return sweep_.active(); }
  /// Lets go what is old enough of deleted and expired keys, where all owners agree; the driver
  /// calls it as often as start_anti_entropy(), and every few seconds where that is off. While a
  /// cycle is under way, a call changes nothing.
  void start_reaping(Now now) {
    reaper_.start_cycle(now);
    waits_.drop_silent(now);
    leadership_.expire_histories(now);
  }
  /// Compares this shard's copies with the other owners', and brings together what differs; the
  /// driver calls it every anti-entropy-interval-ms. While a cycle is under way, a call changes
  /// nothing.
  void start_anti_entropy(Now now) { anti_entropy_.start_cycle(now); }
  /// The same for one partition of this shard and each of its other owners, at once. Answered
  /// through ShardPorts::reply_repair, perhaps within this call.
  void repair(uint16_t partition, RepairToken token, Now now) {
    anti_entropy_.repair(partition, token, now);
  }
  void receive(NodeId from, const Message& message, Now now);
  void stored(StoreToken token, bool ok, Now now);
  /// The engine refused a write that loads saw as `lost` until now; they see `shown`, null where
  /// that is not known or a later store() hides it. `was_promised`: its store() had said kDone.
  /// Comes before stored() of the same write.
  void lost(const KeyRef& key, bool was_promised, const State& lost, const State* shown, Now now);
  void loaded(StoreToken token, LoadStatus status, const State& state, Now now);
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries, bool done,
                  Now now);
  /// Ends what has timed out, hedges slow reads, goes on with fills and sweeps. Call every kTickMs
  /// while needs_tick().
  void tick(Now now);
  bool needs_tick() const;
  static constexpr uint64_t kTickMs = 5;

  /// Counts a record found in the engine at start, before traffic. False where a flush made it
  /// dead: it may be erased. A record of a partition that this node does not hold makes its copy
  /// depart.
  bool count_existing(const KeyRef& key, const State& state, Now now);
  /// The last step of a clean stop: nothing is stored from here on, so that what saved_copy() tells
  /// stays true.
  void seal();
  /// What to keep of a copy for the next start, after seal(); none where the copy is not known
  /// exactly. Flush stamp and number of partitions must be the same then.
  [[nodiscard]] std::optional<SavedCopy> saved_copy(uint16_t partition);
  /// Takes a copy over as saved_copy() told it, in place of count_existing() for each of its
  /// records; it is compared with them later. False: it can't be true, the records must be counted.
  [[nodiscard]] bool restore_copy(uint16_t partition, SavedCopy&& saved);
  /// The engine holds a damaged record (found by a scan): its copy is filled again.
  void found_corrupt(const KeyRef& key);

  /// As installed last.
  const ClusterDocument& cluster() const { return core_.cluster(); }
  /// Copies that are not whole, in the order of the partitions.
  std::vector<Transfer> transfers() const;
  /// Its document lets this node leave, and nothing that was its to keep is here any more: neither
  /// copies nor hints. ShardPorts::copies_changed() tells when that changes.
  bool may_go() const;
  const ShardMetrics& metrics() const { return core_.metrics; }
  const BudgetFigures& background() const { return core_.budget.figures(); }
  Copies& copies() { return core_.copies; }
  const HintBook& hints() const { return core_.hints; }
  /// Who asked for what goes by this id, in messages and in stores; null where nothing does any
  /// more. May be called within a step. Good until the next one.
  const Origin* origin_of(uint64_t id) { return coordinator_.origin_of(id); }
  size_t operations_in_flight() const { return coordinator_.in_flight() + replica_.in_flight(); }
  /// The engine has begun to read a huge collection, or has ended that.
  void set_long_load(uint64_t key_hash, bool is_under_way, Now now);
  /// What a load found, where another thread has made a collection of it. It is kept in memory
  /// unless a flush made some of it dead. False: all of it is, so its head will do for loaded().
  [[nodiscard]] bool keep_large(const KeyRef& key, const LargeKeys::Shared& collection);
  /// In place of loaded(), where the key is a large collection in memory: that is newer than what
  /// an engine shows. False, and nothing was done, where it is not.
  [[nodiscard]] bool loaded_in_memory(StoreToken token, const KeyRef& key, Now now);
  /// No stamp at or below this will be issued once a flush at it is installed.
  Stamp highest_stamp() const { return core_.clock.highest(); }

 private:
  void tell_whether_it_may_go();
  bool all_readable(std::span<const RangeEntry> entries);
  void receive_one(NodeId from, const Replicate& message, Now now);
  void receive_one(NodeId from, const ReplicateAck& message, Now now);
  void receive_one(NodeId from, const Fetch& message, Now now);
  void receive_one(NodeId from, const FetchReply& message, Now now);
  void receive_one(NodeId from, const PassOn& message, Now now);
  void receive_one(NodeId from, const PassOnReply& message, Now now);
  void receive_one(NodeId from, const FetchRange& message, Now now);
  void receive_one(NodeId from, const FetchRangeReply& message, Now now);
  void receive_one(NodeId from, const TreeFetch& message, Now now);
  void receive_one(NodeId from, const TreeReply& message, Now now);
  void receive_one(NodeId from, const KeyDigestsFetch& message, Now now);
  void receive_one(NodeId from, const KeyDigestsReply& message, Now now);
  void receive_one(NodeId from, const RoundCall& message, Now now);
  void receive_one(NodeId from, const RoundReply& message, Now now);
  void receive_one(NodeId from, const LeaderMessage& message, Now now);
  void receive_one(NodeId from, const Await& message, Now now);
  void receive_one(NodeId from, const Wake& message, Now now);
  void receive_one(NodeId from, const DifferenceFetch& message, Now now);
  void receive_one(NodeId from, const DifferenceReply& message, Now now);
  void fill_in_outline(StoreToken token, std::span<const RangeEntry> entries, bool done, Now now);
  void flush_large_keys(Now now);
  void hints_read(StoreToken token, LoadStatus status, const State& state, Now now);

  [[nodiscard]] bool place_copy(uint16_t partition, bool is_first, Epoch epoch_before,
                                CopyState fresh_copies);
  void split_copies(uint32_t known_before);
  void submit_placed(const Origin& origin, const Operation& operation, Now now);
  void note_round_known(Copy& copy, bool is_first, CopyState before);
  Copy& note_found(uint16_t partition);
  void refuse_pass_on(NodeId from, const PassOn& message, PassOnStatus status);

  ShardCore core_;
  KeyLoads loads_;
  Replica replica_;
  CatchUps catch_ups_;
  DifferenceAnswers difference_answers_;
  Leadership leadership_;
  Coordinator coordinator_;
  Fill fill_;
  Departure departure_;
  Handoff handoff_;
  Scanner scanner_;
  Sweep sweep_;
  TreeKeeper tree_keeper_;
  TreeAnswers tree_answers_;
  AntiEntropy anti_entropy_;
  Reaper reaper_;
  KeyWaits waits_;
  ExpiryWatch expiry_;
  bool could_go_ = false;
};

}  // namespace kindred
