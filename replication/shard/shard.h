#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "replication/atomic/leadership.h"
#include "replication/base/timing.h"
#include "replication/causal/clock.h"
#include "replication/coordinator/coordinator.h"
#include "replication/coordinator/read/scanner.h"
#include "replication/core/expiry/expiry_watch.h"
#include "replication/core/replicas/local_replicas.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/key_loads.h"
#include "replication/core/waiting/key_waits.h"
#include "replication/eviction/evictor.h"
#include "replication/maintenance/damage_repair.h"
#include "replication/maintenance/element_expirer.h"
#include "replication/maintenance/reaper.h"
#include "replication/maintenance/replica_eraser.h"
#include "replication/maintenance/tree_keeper.h"
#include "replication/membership/changes/move_progress.h"
#include "replication/membership/cluster.h"
#include "replication/ports/messages.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"
#include "replication/ports/scan.h"
#include "replication/replica/key_sync.h"
#include "replication/replica/replica.h"
#include "replication/sync/anti_entropy.h"
#include "replication/sync/bootstrap.h"
#include "replication/sync/hinted_handoff.h"
#include "replication/sync/ownership_handoff.h"
#include "replication/sync/site_repair.h"

namespace kindred::shard {

/// The progress of a local replica that is bootstrapping or being handed off. The counters restart
/// with each attempt.
struct Transfer {
  uint16_t partition = 0;
  core::ReplicaState state =
      core::ReplicaState::kNone;  // One of `kBootstrapping`, `kArriving` and `kHandingOff`.
  /// The node that a bootstrap is currently reading from, or 0. A handoff has no source.
  NodeId source = 0;
  uint64_t keys = 0;
  uint64_t bytes = 0;
};

/// One worker thread's share of a node. It holds the replicas of its partitions and coordinates
/// their requests. The shard is a deterministic state machine: each call is one step, and all I/O
/// goes through ShardPorts. It is neither thread-safe nor reentrant, so a port must not call back
/// into it.
class Shard {
 public:
  /// The ports must outlive the shard. If `large` is null, large records are copied like any
  /// others.
  Shard(const core::ShardConfig& config, NodeId self, ShardPorts& ports,
        LargeRecordPorts* large = nullptr);
  Shard(const Shard&) = delete;
  Shard& operator=(const Shard&) = delete;

  /// Installs a committed cluster configuration. Call this before anything else, and again after
  /// each change, including a flush.
  ///
  /// Replicas that exist at startup, or that the node gains without a partition move, start in
  /// `initial_replica_state` (`kBootstrapped` or `kBootstrapping`). Replicas gained by a move start
  /// as `kArriving`, and those no longer assigned to this node are handed off. Each new replica
  /// gets a new writer id.
  void set_cluster(std::shared_ptr<const membership::ClusterConfig> cluster,
                   core::ReplicaState initial_replica_state, Now now);
  /// Reports whether that configuration lists this node's data directory. Call it right after
  /// set_cluster().
  void set_admitted(bool is_admitted) { core_.is_admitted = is_admitted; }
  /// Reports whether the failure detector considers a peer alive. Work that waits for a dead peer
  /// is retried or fails.
  void set_alive(NodeId peer, bool alive, Now now);
  /// Reports the network's round-trip time to a peer, or 0 for a peer on the same LAN. Call it only
  /// when the value has changed noticeably, because it recomputes the routes of all partitions.
  void set_distance(NodeId peer, uint64_t distance_us) {
    const bool was_near = core_.topology.distance_us(peer) == 0;
    core_.topology.set_distance(peer, distance_us);
    if (was_near) {
      leadership_.on_distance_changed();
    }
  }
  /// Reports that a node, which may be this one, is working through a backlog. This restarts the
  /// timeouts of the requests that wait for it.
  void note_busy(NodeId node, Now now) { core_.peers.note_busy(node, now.mono_us); }
  /// Prefetches the partition data that upcoming requests will read.
  void prefetch(std::span<const KeyRef> keys) const;
  /// Executes the requests queued at this shard's partition leaders and sends the resulting
  /// messages. At the end of each event loop iteration, call this and wake_clients() until both
  /// return false.
  bool run_leaders(Now now) {
    core_.now_ms = now.cluster_ms;
    return leadership_.run(now);
  }
  /// Lets the next run_leaders() resume the partition's suspended scripts and transactions. Unlike
  /// most methods, this may be called from within a ShardPorts or Procedure method.
  void wake_procedure(uint16_t partition) { leadership_.wake_procedure(partition); }
  /// Queues a two-phase commit message that another local shard passed to ShardPorts::post(). The
  /// next run_leaders() handles it.
  void deliver(StepMail mail) { leadership_.deliver(std::move(mail)); }
  /// Starts a graceful shutdown. New requests are refused with kOverloaded, and running ones
  /// finish.
  void drain() { core_.draining = true; }
  /// Returns true if a write could still take effect after its request has ended. That is the case
  /// if any hint is undelivered, or if a key that is about to be migrated has a pending log entry
  /// or atomic command.
  bool has_late_writes() const;

  /// Keeps this shard's leaders from starting scripts, transactions and multi-key commands, while
  /// `nodes` take a backup (docs/design/tools.md). Returns true if none is still running. Call it
  /// again until it does.
  bool pause_procedures(const std::vector<NodeId>& nodes) {
    return leadership_.pause_procedures(nodes);
  }
  /// Returns true once the writes that were in the logs at the first call of this pause have been
  /// applied or discarded.
  bool settle_logs() { return leadership_.settle_logs(); }
  /// Ends the pause, if any. Returns false if checkpoints that were made during it may contain part
  /// of a transaction.
  bool resume_procedures() { return leadership_.resume_procedures(); }

  /// Prepares for a restart by leaving coordination to other replicas whenever possible, and by
  /// handing off leaderships and hints. Passing false returns the shard to normal service.
  void yield(bool yields = true) {
    core_.yields = yields;
    hinted_handoff_.hurry(/*target=*/0);
    leadership_.on_yield();
  }
  /// Counts the log groups that this shard leads and that have another live replica to succeed it.
  size_t transferable_leaderships() const { return leadership_.count_transferable(); }
  /// Returns true if this shard considers itself the leader of the partition's log group.
  bool leads(uint16_t partition) const { return leadership_.leads(partition); }
  /// Sets the members that are about to stop. Requests are forwarded to them only as a last resort.
  void set_departing(std::vector<NodeId> members) {
    core_.topology.set_departing(std::move(members));
  }
  /// Sets the members with full or failing disks. Other replicas then lead tombstone cleanup.
  void set_refusing(std::vector<NodeId> members) {
    core_.topology.set_refusing(std::move(members));
  }
  /// Fetches the writes that this node has missed. A later tick() calls `done`, which must not call
  /// into the shard. Do not call this again before then.
  void catch_up(std::function<void()> done) { anti_entropy_.resync(std::move(done)); }
  /// Sets whether the cluster clock is synchronised, which is assumed by default (see
  /// Membership::knows_time()). Until it is, forwarded requests are refused, because TTLs would be
  /// wrong, and the caller must not submit any.
  void set_knows_time(bool knows_time) { core_.knows_time = knows_time; }
  /// Sets the clock error that Membership::clock_error_ms() measured, which prolongs new TTLs.
  void set_measured_clock_error(uint64_t error_ms) { core_.measured_clock_error_ms = error_ms; }
  /// Reports the health of the storage engine. During a storage error, this node still answers
  /// reads, but acknowledges no writes and forwards them to other replicas. Report a recovery only
  /// if the engine still has every acknowledged write; otherwise the node must restart.
  void set_storage(StorageFault storage_fault);
  /// See StorageHealth for these two.
  void set_uses_reserve(bool is_on) { core_.storage.uses_reserve = is_on; }
  void set_deleting_only(bool is_on) { core_.storage.is_deleting_only = is_on; }
  bool accepts_writes() const { return core_.storage.accepts_writes(); }
  /// Applies new settings after CONFIG SET. Requests in progress keep their old settings.
  void set_config(const core::ShardConfig& config) {
    core_.set_config(config);
    evictor_.reconfigure();
    reaper_.config_changed();
  }

  /// Submits a client request for a key in one of this shard's partitions. ShardPorts::reply() is
  /// called exactly once, possibly before this returns. Requests from one connection to one
  /// partition take effect in order.
  void submit(ClientToken token, const Operation& operation, Now now,
              coordinator::ConnectionId connection = coordinator::kNoConnection);
  /// Requests one SCAN page from a partition of this shard. The result goes to
  /// ShardPorts::reply_scan().
  void submit_scan(ClientToken token, const ScanRequest& request, Now now);
  using KeysAnswer = std::function<void(std::vector<std::string>&&)>;
  /// Calls `answer` once, with up to `limit` of the slot's live keys that this node stores. It must
  /// not call into the shard. `partition` is the slot's partition in the first layer.
  void list_slot_keys(uint16_t partition, uint16_t slot, uint32_t limit, KeysAnswer answer,
                      Now now);
  /// Reports that a local client has started, continues or has stopped blocking on a key. There is
  /// no reply, but ShardPorts::wake() is called whenever the client should retry. The top byte of
  /// `wait.id` is the index of the client's worker.
  void await(const Await& wait, Now now) {
    wait.stop != WaitStop::kNone ? leadership_.stop_wait(wait.ticket, wait.stop, now)
                                 : waits_.submit(wait, now);
  }
  /// Wakes the blocked clients, on any node, whose keys have new elements, and starts the pipelined
  /// requests whose predecessors have finished. Call it at the end of each event loop iteration.
  /// Returns true if any request started.
  bool wake_clients(Now now) {
    if (core_.key_changes.has_keys_to_check()) {
      waits_.wake(now);
    }
    return coordinator_.begin_woken(now);
  }
  /// Selects which notifications are collected. Call it only after the stored records have been
  /// counted at startup.
  void want_notifications(bool of_expiry, bool of_late_writes, Now now) {
    expiry_.set_enabled(of_expiry, now);
    core_.notifications.wants_late = of_late_writes;
  }
  /// Looks for expired keys. Call it every kExpiryPollMs while expiry notifications are enabled.
  void poll_expired(Now now) { expiry_.poll(now); }
  static constexpr uint64_t kExpiryPollMs = 50;
  /// Returns the collected notifications. While any are enabled, the caller must drain them in each
  /// event loop iteration.
  core::ReplicaNotifications& notifications() {
    expiry_.report_replaced();
    return core_.notifications;
  }
  /// Returns true while records are being erased after a flush or a key migration, or a crash could
  /// restore one that a key migration has left behind.
  bool is_sweeping() const;
  /// Starts a cycle that removes old tombstones and expired keys on which all replicas agree,
  /// unless one is already running. Call it as often as start_anti_entropy(), or every few seconds
  /// if anti-entropy is disabled.
  void start_reaping(Now now) {
    reaper_.start_cycle(now);
    waits_.drop_unresponsive(now);
    leadership_.expire_histories(now);
  }
  /// Starts a cycle that compares this shard's replicas with their peers and repairs the
  /// differences, unless one is already running. Call it every `anti-entropy-interval-ms`.
  void start_anti_entropy(Now now) {
    anti_entropy_.start_cycle(now);
    site_repair_.start_cycle();
  }
  /// Runs anti-entropy immediately between one local partition and all its other replicas. The
  /// result goes to ShardPorts::reply_repair(), possibly before this returns.
  void repair(uint16_t partition, RepairToken token, Now now) {
    anti_entropy_.repair(partition, token, {.ok = true}, now);
  }
  /// Like repair(), but first has every replica verify its stored data and repair any damage.
  void scrub_and_repair(uint16_t partition, RepairToken token, Now now) {
    scrubber_.request(partition, /*everywhere=*/true,
                      std::bind_front(&sync::AntiEntropy::repair, &anti_entropy_, partition, token),
                      now);
  }
  /// Verifies the stored data of all local replicas as soon as possible.
  void scrub_all(Now now);
  core::ScrubStatus scrub_status(Now now) const { return scrubber_.status(now); }
  void receive(NodeId from, const Message& message, Now now);
  /// Call this instead of receive() for a message that this node refuses, because other nodes may
  /// depend on it to relay the message. Returns the node to reply to.
  NodeId pass_on(NodeId from, const Message& message, Now now) {
    return core_.relay.receive(from, message, now);
  }
  void stored(StoreToken token, bool ok, Now now);
  /// Reports that the storage engine failed to persist a write that was already visible to loads.
  /// `lost` is the state that was not written. `shown` is the state that loads return now, or null
  /// if that is unknown or the key has been written again. `was_promised` is true if store() had
  /// already reported success (kDone). Call this before stored() for the same write.
  void lost(const KeyRef& key, bool was_promised, const State& lost, const State* shown, Now now);
  void loaded(StoreToken token, LoadStatus status, const State& state, Now now);
  void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries, bool done,
                  Now now);
  /// Handles timeouts, sends slow reads to additional replicas and advances background work. Call
  /// it every kTickMs while needs_tick() is true.
  void tick(Now now);
  bool needs_tick() const;
  static constexpr uint64_t kTickMs = timing::kTickUs / 1000;
  /// While this is true, call tick() at least every kSlowTickMs, so that later work starts on time.
  bool needs_slow_tick() const {
    return element_expirer_.has_future_work() || core_.config.scrub_period_ms != 0;
  }
  static constexpr uint64_t kSlowTickMs = timing::kSlowTickUs / 1000;

  /// Counts a record found in storage at startup, before any requests. Returns false if the record
  /// is obsolete and may be erased. A record of a partition that this node no longer owns starts a
  /// handoff.
  bool count_existing(const KeyRef& key, const State& state, Now now);
  /// Call this once, after the last count_existing().
  void finish_inventory() { leadership_.finish_restoring(); }
  /// Reports at startup that a partition may have records that were not passed to count_existing().
  /// The shard serves the partition at once and counts its keys in the background. If this node no
  /// longer owns the partition, a handoff starts.
  void count_later(uint16_t partition) {
    note_found(partition);
    tree_keeper_.count_later(partition);
  }
  /// Calls `done` once those keys have been counted, possibly before this returns. It must not call
  /// into the shard.
  void when_counted(std::function<void()> done) { tree_keeper_.when_counted(std::move(done)); }
  /// Stops all further writes at the end of a clean shutdown, so that the results of
  /// saved_replica() remain accurate.
  void seal();
  /// Returns a replica's Merkle tree and key counts for the next startup, or nullopt if they may be
  /// inaccurate. Call it after seal(). The result is valid only for the same flush timestamp and
  /// number of partitions.
  [[nodiscard]] std::optional<entropy::SavedReplica> saved_replica(uint16_t partition);
  /// Restores the result of saved_replica(), which avoids calling count_existing() for each record.
  /// It is verified against storage later. Returns false if it is inconsistent, in which case the
  /// records must be counted.
  [[nodiscard]] bool restore_replica(uint16_t partition, entropy::SavedReplica&& saved);
  /// Reports a corrupt record that a storage scan found. The affected replica is bootstrapped
  /// again.
  void found_corrupt(const KeyRef& key);

  /// Returns the most recently installed cluster configuration.
  const membership::ClusterConfig& cluster() const { return core_.topology.cluster(); }
  /// Returns the replicas that are bootstrapping or being handed off, in partition order.
  std::vector<Transfer> transfers() const;
  /// Returns this shard's part of the member's report on moves and transfers.
  /// ShardPorts::replicas_changed() is called when it changes.
  membership::MemberProgress progress() const;
  /// Returns the number of bytes that bootstraps have received since the shard was created.
  uint64_t bootstrapped_bytes() const { return bootstrap_.received_bytes(); }
  /// Returns true if this node is leaving the cluster and the shard has no replicas or hints left
  /// to hand off. ShardPorts::replicas_changed() is called when the result changes.
  bool is_ready_to_leave() const;
  const core::ShardMetrics& metrics() const { return core_.metrics; }
  /// Returns the number of entries that the logs have not truncated yet.
  uint64_t log_entries() const { return leadership_.count_entries(); }
  const entropy::BudgetMetrics& background() const { return core_.budget.metrics_snapshot(); }
  /// The driver must report its clients' accesses to the evictor, and poll it.
  eviction::Evictor& evictor() { return evictor_; }
  /// Returns what this shard counts towards `maxmemory`. It takes O(partitions).
  uint64_t live_bytes(Now now) { return core_.replicas.live_data(now.cluster_ms).bytes; }
  core::LocalReplicas& replicas() { return core_.replicas; }
  /// Returns, for each partition, how many replicas a scan of the whole database must read.
  std::vector<coordinator::ScanQuorum> scan_quorums(DatabaseId database) const;
  using CountsDone = std::function<void(std::vector<core::ReplicaCount>)>;
  /// Counts a database's live keys in each replica that can tell. Like a scan, it first waits for
  /// the log entries that may have been acknowledged, unless it `is_local`.
  void count_keys(DatabaseId database, bool is_local, Now now, CountsDone done);
  const core::HintTracker& hints() const { return core_.hints; }
  /// Returns what each remote site has not acknowledged of this shard's writes.
  core::SiteBacklogs site_backlogs() const;
  /// Returns the largest keys. If some of the top `count` may be missing, it also starts a
  /// background scan that finds them.
  const core::SizeRanking& largest_keys(size_t count, Now now);
  /// Returns the client or node that submitted the request with this message id or storage token,
  /// or null if the request has ended. ShardPorts methods may call this. The pointer is valid until
  /// the shard handles its next event.
  const coordinator::Origin* origin_of(uint64_t id) { return coordinator_.origin_of(id); }
  size_t operations_in_flight() const { return coordinator_.in_flight() + replica_.in_flight(); }
  /// Returns the highest timestamp in the shard's hybrid logical clock and logs. The `absent` nodes
  /// may hold uncommitted entries with higher ones, which only a new leader rules out. While one is
  /// needed, this asks for its election and returns nullopt.
  std::optional<Stamp> highest_stamp(std::span<const NodeId> absent, Now now) {
    return leadership_.highest_stamp(absent, now);
  }

 private:
  void receive_one(NodeId from, const ReplicateAck& message, Now now);
  void receive_one(NodeId from, const RoundCall& message, Now now);
  void receive_one(NodeId from, const FetchReply& message, Now now);
  void receive_one(NodeId from, const Forward& message, Now now);
  void receive_one(NodeId from, const FetchRangeReply& message, Now now);
  void revert_counts(const KeyRef& key, const State& lost, const State& shown, Now now);

  struct SlotListing {
    uint16_t slot = 0;
    uint32_t limit = 0;
    KeysAnswer answer;
    std::vector<std::string> keys = {};
    core::PartitionScanner scanner = {};
  };
  void list_page(std::list<SlotListing>::iterator listing, uint32_t partition, KeyCursor from,
                 Now now);

  void exchange_for_leader(uint16_t partition, NodeId peer, Now now,
                           std::function<void(bool ok)> done);
  void lose_log(uint16_t group);
  void split_replicas(uint32_t known_before);
  bool is_sending_to_site(uint16_t partition) const;
  core::LocalReplica& note_found(uint16_t partition);

  core::ShardCore core_;
  replica::Replica replica_;
  replica::KeySync key_sync_;
  atomic::Leadership leadership_;
  coordinator::Coordinator coordinator_;
  coordinator::Scanner scanner_;
  sync::PartitionSync sync_{core_, replica_, key_sync_};
  sync::ReplicaBootstrap bootstrap_{sync_};
  sync::OwnershipHandoff ownership_handoff_{sync_};
  sync::HintedHandoff hinted_handoff_{sync_};
  sync::AntiEntropy anti_entropy_{sync_};
  sync::SiteRepair site_repair_{
      sync_, [this](uint16_t partition) { return is_sending_to_site(partition); }};
  maintenance::Scrubber scrubber_{core_};
  maintenance::TreeKeeper tree_keeper_{core_, scrubber_};
  maintenance::DamageRepair damage_repair_{core_, key_sync_, leadership_};
  maintenance::ReplicaEraser eraser_{core_, coordinator_};
  maintenance::Reaper reaper_{core_, leadership_, key_sync_};
  maintenance::RoundLookup round_lookup_{core_};
  core::KeyWaits waits_;
  core::ExpiryWatch expiry_;
  maintenance::ElementExpirer element_expirer_{core_, leadership_, key_sync_, tree_keeper_};
  eviction::Evictor evictor_{core_, coordinator_};
  bool was_ready_to_leave_ = false;
  std::list<SlotListing> listings_;
};

}  // namespace kindred::shard
