#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/node/admin_port.h"
#include "server/node/catalog_service.h"
#include "server/node/cluster/health_host.h"
#include "server/node/cluster/keyspace_changes.h"
#include "server/node/cluster/membership_host.h"
#include "server/node/cluster/peer_channel.h"
#include "server/node/cluster/peer_dispatcher.h"
#include "server/node/cluster/tls_roster.h"
#include "server/node/cluster/view_publisher.h"
#include "server/node/disk/backups.h"
#include "server/node/disk/checkpoints.h"
#include "server/node/disk/disk_space.h"
#include "server/node/disk/node_record_writer.h"
#include "server/node/disk/storage_lifecycle.h"
#include "server/node/disk/storage_monitor.h"
#include "server/node/listeners.h"
#include "server/node/node_context.h"
#include "server/node/node_status.h"
#include "server/node/notification_service.h"
#include "server/node/report/cluster_reporter.h"
#include "server/node/report/local_reporter.h"
#include "server/node/runtime_config.h"
#include "server/node/task_runner.h"
#include "server/node/user_directory.h"
#include "server/node/worker_service.h"

namespace kindred::node {

/// A cluster node. It creates and connects the node's parts, and takes them through startup and
/// shutdown. Each process has one, which runs on the main thread together with worker 0.
class Node final : private MembershipListener, private TaskRunner, private UserDirectoryPorts {
 public:
  /// The two registries and the log must outlive the node.
  Node(const config::Config& config, std::string version, const plugins::Registry& engines,
       const plugins::ResolverRegistry& resolvers, logging::Log& log, const NextRun& inherited);

  /// Locks the data directory, opens the engine and starts listening. After a failure, the node can
  /// only be destroyed.
  Result<> open();
  /// Serves requests until SIGTERM, SIGINT or SHUTDOWN, or until the node leaves its cluster.
  /// Returns the process exit code.
  int run();
  /// After run() has returned, holds a value if the node must be reopened and run again.
  const std::optional<NextRun>& next_run() const { return next_run_; }
  /// Returns the settings, including changes made while the node ran.
  const config::Config& current_config() const { return *config_; }

 private:
  // Startup, in order.
  Result<> start_users(const membership::NodeRecord& record);
  void make_components();
  void make_workers();
  void start();
  void write_pidfile();
  /// Runs on the thread of `worker`, once it has its first cluster configuration.
  void run_startup_scan(worker::Worker& worker);
  void finish_startup_scan(const storage::Inventory& inventory);
  bool has_current_config() const;
  void confirm_users();
  void announce_when_ready();
  Result<> check_ready();
  void notify_manager(std::string_view state);

  // Shutdown.
  void stop();
  void stop_workers(void (worker::Worker::*phase)(uint64_t, std::function<void()>),
                    const std::function<void()>& next);
  void restart_node(const NextRun& next, const std::string& why);
  void save_trees();

  // Membership events.
  void cluster_changed(const membership::ClusterConfig* before,
                       bool replicas_bootstrapping) override;
  void alive_changed(NodeId member, bool is_up) override;
  void distance_changed(NodeId member, uint64_t distance_us) override;
  void membership_stepped() override;
  void left(std::string_view why, bool restarts_empty) override;
  void fatal(std::string_view text) override;

  // TaskRunner and UserDirectoryPorts.
  bool has_background_thread() const override { return background_.has_value(); }
  void run_in_background(std::function<void()> task) override {
    background_->post(std::move(task));
  }
  void run_on_main(std::function<void()> task) override {
    workers_.main().post_job(std::move(task));
  }
  std::shared_ptr<const membership::ClusterConfig> cluster_config() override {
    return channel_.cluster_config();
  }
  void edit_cluster_config(membership::ConfigEdit edit, membership::ChangeDone done) override {
    membership_.edit_cluster_config(std::move(edit), std::move(done));
  }
  void publish_users(std::shared_ptr<const access::Users> users, access::Replacement why) override;
  bool has_peers() override;
  bool may_have_old_users() override;
  void once_known(uint64_t epoch, const std::function<void()>& done) override {
    membership_.once_known(epoch, done);
  }

  const std::string version_;
  const uint64_t started_us_ = io::Loop::mono_us();
  const plugins::ResolverRegistry& resolvers_;
  logging::Log& log_;
  std::shared_ptr<const config::Config> config_;
  const uint8_t worker_count_;
  RunState state_;
  worker::NodeShared shared_;
  StorageLifecycle storage_;
  std::shared_ptr<access::AccessLog> access_log_ = std::make_shared<access::AccessLog>();
  std::deque<WorkerService> services_;  // One per worker.
  worker::WorkerPool workers_{worker_count_};

  // The parts below use the main event loop, so they must be destroyed before `workers_`.
  const NodeContext context_{config_, state_, log_, shared_, workers_, *this};
  UserDirectory users_{config_, *this, *this, log_};
  PeerChannel channel_{context_};
  TlsRoster tls_roster_{channel_, [this] { views_.refresh(); }};
  Listeners listeners_{context_, channel_, users_, tls_roster_};
  StorageMonitor monitor_{context_, storage_, channel_, std::bind_front(&Node::restart_node, this)};
  NodeRecordWriter record_writer_;
  MembershipHost membership_{context_, channel_, record_writer_, *this};
  HealthHost health_{context_, channel_, membership_.state(), tls_roster_,
                     [this] { views_.refresh(); }};
  DiskSpace disk_{context_, storage_, health_};
  ViewPublisher views_{context_, channel_, membership_.state(), health_.state(), tls_roster_};
  NotificationService notifications_{
      workers_, shared_, channel_.surveys(),
      std::bind_front(&RuntimeConfig::adopt_event_classes, &runtime_config_)};
  KeyspaceChanges keyspaces_;
  RuntimeConfig runtime_config_;

  // These parts are created once the data directory is open.
  std::optional<CatalogService> catalog_;
  std::optional<Checkpoints> checkpoints_;
  std::optional<Backups> backups_;
  std::optional<LocalReporter> local_reporter_;
  std::optional<ClusterReporter> cluster_reporter_;
  std::optional<PeerDispatcher> dispatcher_;
  std::optional<NodeStatus> status_;
  std::optional<AdminPort> admin_;

  std::deque<io::SignalWatcher> signals_;
  io::Timer ready_timer_{workers_.main_loop(), [this] { announce_when_ready(); }};
  /// Runs while a node that has loaded its data waits to hear from a majority.
  io::Timer majority_timer_{workers_.main_loop(), [this] { membership_.replicas_changed(); }};
  bool is_confirming_users_ = false;
  bool was_one_of_several_ = false;        // Whether the stored configuration has other members.
  uint8_t scans_missing_ = worker_count_;  // The workers that have yet to scan their records.
  uint64_t startup_scan_done_us_ = 0;
  /// The number of replicas restored at startup without scanning their records.
  uint64_t restored_replicas_ = 0;
  std::optional<NextRun> next_run_;
  bool has_logged_damage_ = false;
  std::optional<io::BackgroundThread> background_;
};

}  // namespace kindred::node
