#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <type_traits>
#include <utility>
#include <vector>

#include "server/storage/held_writes.h"
#include "server/worker/client_connections.h"
#include "server/worker/key_change_relay.h"
#include "server/worker/node_shared.h"
#include "server/worker/shard/shard_driver.h"
#include "server/worker/worker_mail.h"
#include "server/worker/worker_state.h"

namespace kindred::worker {

/// An event loop that serves a share of the node's partitions and clients. Other threads may only
/// post messages to it, unless noted otherwise. Worker 0 runs on the main thread.
class Worker {
 public:
  /// Everything that is referenced here must exist for as long as the worker runs.
  struct Setup {
    std::shared_ptr<const config::Config> config;
    plugins::Engine& engine;
    storage::HeldWrites*
        held_writes;  // Blocks writes if the disk was unwritable at startup. May be null.
    const plugins::ResolverRegistry& resolvers;
    NodeShared& shared;
    NodePorts node;
  };

  /// The caller must attach a NodeService to hub() before running `loop`.
  Worker(const Setup& setup, uint8_t index, uint8_t worker_count, io::Loop& loop,
         std::vector<WorkerMail*>& all_mail);

  uint8_t index() const { return state_.index; }
  /// Queues a job for this worker's thread. May be called from any thread.
  void post_job(std::function<void()> run) { mail_.post(Job{std::move(run)}); }

  /// Installs a cluster configuration. The first call creates the shard. Changes in readiness and
  /// liveness arrive later through set_view().
  void set_cluster(std::shared_ptr<const ClusterView> view,
                   core::ReplicaState initial_replica_state);
  void set_view(std::shared_ptr<const ClusterView> view);
  void set_config(std::shared_ptr<const config::Config> config);
  void set_alive(NodeId peer, bool alive);
  /// Counts and validates the stored records. Call this after the first set_cluster() and before
  /// serving requests. `marker` identifies the last clean shutdown, if any. Replicas whose
  /// Merkle trees were saved at that shutdown are not scanned.
  storage::Inventory take_inventory(const std::optional<record::ShutdownMarker>& marker,
                                    const std::function<void(uint64_t)>& progress);
  void close_storage();
  /// See ClientConnections::serve().
  session::Session* serve(const NewClient& client);
  /// Prefetches keys only if the node has a single worker. With several workers, most of the keys
  /// belong to other workers, so prefetching them on this thread would not help.
  void prefetch(std::span<const KeyRef> keys);
  /// Returns this worker's answer to a query that is sent to all workers, such as a count of
  /// subscribers.
  notifications::Tally answer(const notifications::PollQuery& query);

  /// Runs the first shutdown phase, which stops reading from clients and starting new commands on
  /// keys. Calls `done` once all transactions and multi-stage writes have finished, or after
  /// `max_wait_ms` without progress. Those commands may need keys of other workers, so all workers
  /// must keep serving requests until then.
  void finish_in_flight(uint64_t max_wait_ms, std::function<void()> done);
  /// Runs the second shutdown phase. Calls `done` once no requests are in flight or the timeout
  /// expires. Call WorkerPool::close() afterwards.
  void drain(uint64_t timeout_ms, std::function<void()> done);

  WorkerState& state() { return state_; }
  /// Returns the shard driver, or null if the node has not joined a cluster yet.
  ShardDriver* driver() { return state_.driver; }
  WorkerMail& mail() { return mail_; }
  plugins::Engine& engine() { return engine_; }
  storage::StateStore& store() { return *store_; }
  session::SessionHub& hub() { return hub_; }
  ClientConnections& clients() { return clients_; }
  ShardRequests& requests() { return requests_; }
  BackgroundJobs& background() { return background_; }
  KeyChangeRelay& key_changes() { return key_changes_; }

 private:
  void take_mail();
  void handle(Job& job) { job.run(); }
  /// Passes any other message to the part that has a handler for it.
  template <typename Content>
  void handle(Content& content) {
    if constexpr (std::is_same_v<Content, OutboundFrame>) {
      clients_.batch_delay().note_frame(content.worker, content.busy_clients, state_.now.mono_us);
    }
    if constexpr (requires(ShardRequests & router) { router.handle(content); }) {
      requests_.handle(content);
    } else if (driver_) {
      driver_->handle(content);
    }
  }
  void end_iteration();
  void poll_until(std::function<bool()> is_over, std::function<void()> done);
  void update_throttle();
  void watch_idle_clients();
  void close_idle_clients();
  void client_closed(std::string_view reason);

  WorkerState state_;
  WorkerMail mail_;
  std::vector<WorkerMessage> arrived_;
  plugins::Engine& engine_;
  const plugins::ResolverRegistry& resolvers_;
  std::unique_ptr<storage::StateStore> store_;
  session::SessionSettings settings_;
  session::SessionHub hub_;
  ClientConnections clients_;
  ShardRequests requests_{state_, mail_, hub_};
  std::optional<ShardDriver> driver_;
  BackgroundJobs background_{state_, mail_};
  KeyChangeRelay key_changes_{state_, mail_, hub_};
  std::optional<io::Timer> shutdown_check_;
  io::Timer idle_check_{state_.loop, [this] { close_idle_clients(); }};
  io::IterationHook iteration_hook_{state_.loop, [this] { end_iteration(); }};
};

}  // namespace kindred::worker
