#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string_view>

#include "protocol/record/saved_replica.h"
#include "server/io/background_thread.h"
#include "server/io/thread_pool.h"
#include "server/storage/range_scan.h"
#include "server/worker/shard/busy_reporter.h"
#include "server/worker/shard/eviction_driver.h"
#include "server/worker/shard/replica_reporter.h"
#include "server/worker/shard/shard_driver.h"
#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// Owns a worker's shard, which is its share of the node's data. It creates the shard, runs its
/// timers, and relays its frames and reports to the main thread.
class ShardHost final : private ShardOutlet {
 public:
  ShardHost(WorkerState& state, WorkerMail& mail, plugins::Engine& engine,
            storage::StateStore& store, const plugins::ResolverRegistry& resolvers,
            session::SessionHub& hub, ShardRequests& requests, ReplicaReporter& reporter)
      : state_(state),
        mail_(mail),
        engine_(engine),
        store_(store),
        resolvers_(resolvers),
        hub_(hub),
        requests_(requests),
        reporter_(reporter) {}
  ~ShardHost() override { state_.driver = nullptr; }

  /// Passes the worker's current cluster configuration to the shard. The first call creates the
  /// shard.
  void apply_cluster(core::ReplicaState initial_replica_state);
  /// Applies the worker's current directives.
  void apply_config();
  /// Feeds the stored records to the shard. See Worker::take_inventory().
  storage::Inventory take_inventory(const std::optional<record::ShutdownMarker>& marker,
                                    const std::function<void(uint64_t)>& progress);
  /// Starts the background jobs and timers that pending work needs. Call this at the end of each
  /// event loop iteration.
  void schedule_timers();
  EvictionDriver& eviction() { return eviction_; }
  BusyReporter& busy_reporter() { return busy_reporter_; }
  void close_storage();
  /// Returns a replica's Merkle tree and key counts to save for the next startup
  /// (Shard::saved_replica()). Any thread may call this after close_storage().
  std::optional<entropy::SavedReplica> saved_replica(uint16_t partition);

  void receive_frame(NodeId from, const peer::Frame& frame);
  void receive_large(NodeId from, const peer::Frame& frame,
                     const boost::intrusive_ptr<ByteBlock>& assembled);
  void handle(InboundFrame& inbound);
  void handle(InboundLargeFrame& inbound);
  void handle(OutboundFrame& outbound);
  void handle(OutboundLargeFrame& outbound);

  void run_in_background(std::function<void()> job, std::function<void()> done) override;
  void run_page_work(std::function<void()> work, std::function<void(Now)> then) override;

 private:
  core::ShardConfig current_config() const;
  void tick();
  void start_collector();
  void resize_page_cache();
  void schedule_cycles();
  void start_cycle();
  void report_large_work();

  std::unique_ptr<Procedure> make_procedure(const Operation& operation) override;
  void deliver_frame(NodeId to, std::string_view frame) override;
  void deliver_large(NodeId to, peer::LargeFrame frame) override;
  uint64_t spare_disk_bytes() override;
  void fetch_config_from(NodeId holder) override;
  void replicas_changed() override { reporter_.replicas_changed(); }
  void storage_changed(StorageFault storage_fault, std::string_view text) override;
  void engine_damaged(std::string_view text) override;

  WorkerState& state_;
  WorkerMail& mail_;
  plugins::Engine& engine_;
  storage::StateStore& store_;
  const plugins::ResolverRegistry& resolvers_;
  session::SessionHub& hub_;
  ShardRequests& requests_;
  ReplicaReporter& reporter_;
  const plugins::Capabilities engine_capabilities_ = engine_.capabilities();
  std::optional<ShardDriver> driver_;
  BusyReporter busy_reporter_{state_, mail_, store_};
  EvictionDriver eviction_{state_};
  io::Timer tick_{state_.loop, [this] { tick(); }};
  io::Timer slow_tick_{state_.loop, [this] { tick(); }};
  io::Timer cycle_timer_{state_.loop, [this] { start_cycle(); }};
  uint64_t cycle_interval_ms_ = 0;  // The current interval of `cycle_timer_`.
  io::Timer deferred_writes_timer_{state_.loop, [this] { store_.age_deferred_writes(); }};
  io::Timer large_work_timer_{state_.loop, [this] { report_large_work(); }};
  io::Timer collector_timer_{state_.loop, [this] { store_.collect_pages(); }};
  io::ThreadPool page_threads_;
  std::optional<io::BackgroundThread> background_thread_;  // Started for the first job.
};

}  // namespace kindred::worker
