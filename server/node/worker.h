#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "plugins/api/engine.h"
#include "server/config/config.h"
#include "server/io/loop.h"
#include "server/metrics/metrics.h"
#include "server/node/background_thread.h"
#include "server/node/client_connections.h"
#include "server/node/mailbox.h"
#include "server/node/node_shared.h"
#include "server/node/shard_driver.h"
#include "server/node/worker_message.h"
#include "server/node/worker_service.h"
#include "server/session/hub.h"
#include "server/storage/held_writes.h"
#include "server/storage/range_scan.h"
#include "server/storage/saved_replicas.h"
#include "server/storage/state_store.h"

namespace kindred {

/// An event loop that serves a share of the node's partitions and clients. Except for post(),
/// index(), join() and methods marked otherwise, call its methods only on its own thread. Worker 0
/// runs on the main thread.
class Worker final : public ShardOutlet {
 public:
  struct Setup {
    uint8_t index = 0;
    uint8_t worker_count = 1;
    std::shared_ptr<const Config> config;
    std::shared_ptr<const Users> users;
    const plugins::ResolverRegistry* resolvers = nullptr;  // Must outlive the worker.
    std::shared_ptr<AccessLog> access_log;
    std::function<void(std::string_view)> log_client_closed;  // Must be thread-safe.
    std::shared_ptr<ScriptStore> scripts;
    std::shared_ptr<LibraryStore> libraries;
    ScriptEngine::Log log_script;  // Must be thread-safe.
    /// Blocks writes if the disk was unwritable at startup, and is null otherwise. It must outlive
    /// the worker.
    HeldWrites* held_writes = nullptr;
  };

  /// All reference arguments except `setup` must outlive the worker. `workers` must hold every
  /// worker at its index before any of them runs.
  Worker(const Setup& setup, plugins::Engine& engine, NodeShared& shared, NodeControl& control,
         std::vector<std::unique_ptr<Worker>>& workers);
  ~Worker() override;

  uint8_t index() const { return setup_.index; }
  Loop& loop() { return loop_; }

  /// Runs the event loop on a new thread until quit() is called. Worker 0 does not use this.
  void start_thread();
  void quit() { loop_.stop(); }
  void join();

  /// Queues a message for this worker. May be called from any thread.
  void post(WorkerMessage message) { mailbox_.post(std::move(message)); }
  void post_job(std::function<void()> run) { post(Job{std::move(run)}); }

  /// Queues a message for a worker. It is sent at the end of the current event loop iteration.
  void send_to(uint8_t worker, WorkerMessage message);

  void submit(ClientToken token, const Operation& operation);
  void submit_scan(ClientToken token, const ScanRequest& request);
  void await(ClientToken token, const Await& wait);
  void list_slot_keys(ClientToken token, uint16_t slot, uint32_t limit);
  /// Runs `visit` on every worker's SessionHub, and returns the results to the client request
  /// `token`.
  void visit_hubs(ClientToken token, const NodeService::HubVisit& visit);
  void run_at_hubs(const std::function<void(SessionHub&)>& run);
  void end_pause_after(uint64_t ms) { pause_end_.start(ms); }
  void prefetch(std::span<const KeyRef> keys);

  /// Installs a cluster configuration. The first call creates the shard. Changes in readiness and
  /// liveness arrive later through set_view().
  void set_cluster(std::shared_ptr<const ClusterView> view, ReplicaState initial_replica_state);
  void set_view(std::shared_ptr<const ClusterView> view) {
    view_ = std::move(view);
    driver_->shard().set_knows_time(view_->ready);
  }
  void set_config(std::shared_ptr<const Config> config);
  void set_users(std::shared_ptr<const Users> users, bool end_changed) {
    hub_.set_users(std::move(users), end_changed);
  }
  void set_alive(NodeId peer, bool alive);
  void receive_frame(NodeId from, const Frame& frame);
  void receive_large(NodeId from, const Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);
  void serve(const NewClient& client) {
    clients_.serve(client.socket, client.tls.get(), config_->tcp_keepalive_s);
  }

  /// Counts and validates the stored records. Call this after the first set_cluster() and before
  /// serving requests. `save` is the marker of the last clean shutdown, if any. Replicas whose
  /// Merkle trees were saved at that shutdown are not scanned.
  Inventory take_inventory(const std::optional<ShutdownMarker>& save,
                           const std::function<void(uint64_t)>& progress);

  /// Runs the first shutdown phase, which stops reading from clients and starting new commands on
  /// keys. Calls `done` once all transactions and multi-stage writes have finished, or after
  /// `max_wait_ms` without progress. Those commands may need keys of other workers, so all workers
  /// must keep serving requests until then.
  void finish_in_flight(uint64_t max_wait_ms, std::function<void()> done);
  /// Runs the second shutdown phase. Calls `done` once no requests are in flight or the timeout
  /// expires. Call close_storage() afterwards.
  void drain(uint64_t timeout_ms, std::function<void()> done);
  void close_storage();
  /// Returns a replica's Merkle tree and key counts to save for the next startup
  /// (Shard::saved_copy()). Any thread may call this after close_storage().
  std::optional<SavedReplica> saved_copy(uint16_t partition);

  /// Returns this worker's answer to a query that is sent to all workers, such as a count of
  /// subscribers.
  Tally answer(const PollQuery& question);
  /// Tells the shard whether to report expired and changed keys. Call this when
  /// SharedCounters::wanted_changes has changed.
  void refresh_notifications();
  /// Sends cache invalidations to the other workers. Call this before replying to the writes that
  /// caused them.
  void post_changed_keys(const Changes& changes);

  WorkerMetrics metrics_snapshot();
  /// Returns this worker's statistics for RING HINTS and RING TRANSFERS.
  RingMetrics ring_metrics();
  /// Runs RING REPAIR on the partition `wanted`, or on all of this worker's partitions if none is
  /// given. Calls `answer` once, possibly before returning.
  void repair(std::optional<PartitionIndex> wanted, const MetricsAnswer& answer);
  /// Returns the number of bootstrapping replicas, which may be slightly stale. May be called from
  /// any thread.
  uint32_t filling_copies() const { return filling_copies_.load(std::memory_order_relaxed); }

  const ClusterView& view() const { return *view_; }
  const Config& config() const { return *config_; }
  Now now() override { return now_; }
  Now refresh_now();

  /// Returns the shard driver, or null if the node has not joined a cluster yet.
  ShardDriver* driver() { return driver_ ? &*driver_ : nullptr; }
  SessionHub& hub() { return hub_; }
  StateStore& store() { return *store_; }
  NodeControl& control() { return control_; }
  NodeShared& shared() { return shared_; }
  Worker& other(uint8_t index) { return *workers_[index]; }
  uint8_t worker_of(uint16_t partition) const {
    if (setup_.worker_count == 1) {
      return 0;  // Avoid the division below.
    }
    return view_->document == nullptr
               ? static_cast<uint8_t>(partition % setup_.worker_count)
               : worker_of(partition, view_->document->ring, setup_.worker_count);
  }
  /// Returns the worker that serves a partition. Keyspaces with their own replica count have extra
  /// partitions over the same slots, and all partitions of a slot map to the same worker.
  static uint8_t worker_of(uint16_t partition, const Ring& ring, uint8_t worker_count) {
    const uint32_t slots = ring.slot_partitions();
    const uint32_t first = partition < slots ? partition : partition % slots;
    return static_cast<uint8_t>(first % worker_count);
  }
  void run_in_background(std::function<void()> job, std::function<void()> then) override;

 private:
  void take_mail();
  void handle(ForwardedOperation& asked);
  void handle(ForwardedScan& asked);
  void handle(ForwardedOutcome& answer);
  void handle(ForwardedPage& answer);
  void handle(ForwardedWait& said);
  void handle(WokenClient& woken);
  void handle(InboundFrame& arrived);
  void handle(InboundLargeFrame& arrived);
  void handle(OutboundFrame& departing);
  void handle(OutboundLargeFrame& departing);
  void handle(StepMail& mail);
  void handle(NewClient& client);
  void handle(Job& posted_job);
  void end_turn();
  bool is_idle();
  void update_bootstrap_count();
  void check_rebuilt_trees();
  void report_transfer_progress();
  void report_large_work();
  void update_throttle();
  bool syncs_writes() const;
  void watch_idle_clients();
  void schedule_cycles();
  void take_copy_notifications();
  void on_notifications_time();
  void take_changed_keys();
  void before_commands();
  SessionSettings session_settings() const;
  ShardConfig shard_config() const;

  void deliver_outcome(ClientToken token, Outcome&& outcome) override;
  void deliver_page(ClientToken token, ScanPage&& page) override;
  void deliver_wake(MessageId wait) override;
  void deliver_step(StepMail mail) override;
  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override;
  void deliver_frame(NodeId to, std::string_view frame) override;
  void deliver_large(NodeId to, LargeFrame frame) override;
  uint64_t progress_us(MessageId id) const override { return shared_.transfers.progress_us(id); }
  void note_progress(MessageId id) override { shared_.transfers.moved(id, Loop::mono_us()); }
  void note_key_progress(uint64_t key_hash) override { control_.note_key_progress(key_hash); }
  uint64_t spare_disk_bytes() override;
  void fetch_config_from(NodeId holder) override;
  void replicas_changed() override {
    update_bootstrap_count();
    is_progress_due_ = true;
  }
  void storage_changed(StorageFault storage_fault, std::string_view text) override;
  void engine_damaged(std::string_view text) override;

  const Setup setup_;
  plugins::Engine& engine_;
  NodeShared& shared_;
  NodeControl& control_;
  std::vector<std::unique_ptr<Worker>>& workers_;
  std::shared_ptr<const Config> config_;
  std::shared_ptr<const ClusterView> view_;
  const plugins::Capabilities engine_capabilities_;
  std::atomic<uint32_t> filling_copies_{0};
  bool is_inventory_taken_ = false;
  uint64_t rebuilt_trees_reported_ = 0;
  /// Set if transfer progress must be reported at the end of this event loop iteration.
  bool is_progress_due_ = false;
  Now now_;

  Loop loop_;
  Wakeup wakeup_;
  Mailbox<WorkerMessage> mailbox_;
  /// Cache invalidations caused by the clients of other workers.
  Mailbox<std::shared_ptr<const Changes>> changed_keys_;
  std::vector<WorkerMessage> arrived_;
  std::vector<std::vector<WorkerMessage>> outboxes_;  // Indexed by destination worker.
  /// Transaction messages from other workers that arrived during startup. They are delivered once
  /// this worker has read its partition logs from disk.
  std::vector<StepMail> early_steps_;

  std::unique_ptr<StateStore> store_;
  SessionSettings settings_;
  SessionHub hub_;
  WorkerService service_;
  ClientConnections clients_;
  std::optional<ShardDriver> driver_;
  Timer tick_;
  Timer idle_check_;
  Timer cycle_time_;
  Timer pause_end_;
  /// A periodic timer that runs while expired keys must be detected for notifications, or while
  /// keys are being migrated.
  Timer notifications_time_;
  bool wants_copy_notifications_ = false;
  Timer deferred_writes_time_;
  Timer large_work_time_;           // Active while large requests need progress reports.
  uint64_t cycle_interval_ms_ = 0;  // The current interval of `cycle_time_`.
  std::optional<Timer> finish_check_;
  std::optional<Timer> drain_check_;
  IterationHook iteration_hook_;
  std::optional<BackgroundThread>
      background_thread_;  // Started when the first background job is posted.
  std::thread thread_;
};

}  // namespace kindred
