#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "plugins/api/registry.h"
#include "replication/membership/membership.h"
#include "server/config/config.h"
#include "server/io/loop.h"
#include "server/io/tcp.h"
#include "server/log/log.h"
#include "server/lua/library_store.h"
#include "server/metrics/gossip_count.h"
#include "server/metrics/metrics.h"
#include "server/node/actor_names.h"
#include "server/node/admin_server.h"
#include "server/node/background_thread.h"
#include "server/node/backups.h"
#include "server/node/checkpoints.h"
#include "server/node/control_channel.h"
#include "server/node/key_counts.h"
#include "server/node/library_sync.h"
#include "server/node/node_shared.h"
#include "server/node/notification_service.h"
#include "server/node/peer_links.h"
#include "server/node/script_sync.h"
#include "server/node/storage_lifecycle.h"
#include "server/node/task_runner.h"
#include "server/node/user_directory.h"
#include "server/node/worker.h"
#include "server/routing/migration_driver.h"

namespace kindred {

/// A cluster node. It owns the storage, workers, peer links and membership, and connects them.
/// Each process has one, which runs on the main thread together with worker 0.
class Node final : public NodeControl,
                   public MembershipPorts,
                   public PeerLinkEvents,
                   private ControlChannel,
                   private TaskRunner,
                   private UserDirectoryPorts,
                   private KeyCountPorts,
                   private MigrationDriverPorts {
 public:
  struct Setup {
    Config config;
    std::string version;
    /// The two registries and the log must outlive the node.
    const plugins::Registry* engines = nullptr;
    const plugins::ResolverRegistry* resolvers = nullptr;
    Log* log = nullptr;
    NextRun inherited;
  };

  /// Locks the data directory, opens the engine and starts listening. Returns null and sets `error`
  /// on failure.
  static std::unique_ptr<Node> open(Setup setup, std::string* error);
  ~Node() override;

  /// Serves requests until SIGTERM, SIGINT or SHUTDOWN, or until the node leaves its cluster.
  /// Returns the process exit code.
  int run();
  /// After run() has returned, holds a value if the node must be reopened and run again.
  const std::optional<NextRun>& next_run() const { return next_run_; }

 private:
  explicit Node(Setup setup);

  // Starting and stopping.
  std::string listen();
  void make_components();
  void make_workers();
  void accept(int socket, bool with_tls);
  std::string load_tls(const Config& config);
  void reload_tls();
  bool is_untrusted(int socket) const;
  void finish_install(const Inventory& inventory);
  void begin_serving();
  void announce_when_ready();
  void notify_manager(std::string_view state);
  void save_replicas();
  void post_to_all(const std::function<void(Worker&)>& run);
  void stop_workers(void (Worker::*part)(uint64_t, std::function<void()>),
                    std::function<void()> next);
  void write_pidfile();

  // Keyspace and database changes in the cluster configuration.
  /// Proposes a change to the cluster configuration. `done` receives an error reply, or an empty
  /// string and the epoch (version number) of the changed configuration.
  void edit_cluster_config(
      Membership::ConfigEdit edit,
      std::function<void(std::string_view error, uint64_t epoch)> done) override;
  void begin_key_migration(Requester requester, Keyspaces wanted, uint64_t count);
  void tick_key_migration();
  void answer_once_known(Requester requester, uint64_t epoch, uint64_t deadline_us);
  std::shared_ptr<const ClusterConfig> document() override { return document_; }
  NodeId driver_for(NodeId named) override;
  void ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) override;
  void migrate_all(std::function<void(bool ok, uint64_t keys)> done) override;
  void log_notice(std::string_view text) override { log_.notice(text); }
  void after_all_workers(const std::function<void()>& done) override;
  void answer_count(Requester requester, const std::string& error, uint64_t count);
  /// Logs a warning for each keyspace that was given a conflict resolver that this node does not
  /// have. `is_first` is true for the first cluster configuration after startup. In that case, it
  /// also warns about local `keyspace` directives that differ from the cluster's settings.
  void warn_about_keyspaces(const Keyspaces& before, bool is_first);

  // Notifications between nodes.
  void open_notifications();
  void refresh_notifications_peers();

  // Services for the node's components.
  NodeId self_id() const override { return self_; }
  std::vector<MemberStatus> member_statuses() const override { return shared_.member_statuses(); }
  const Address* peer_address_of(NodeId peer) const override;
  FrameOrigin origin() const override;
  void send_to(const Address& to, std::string_view frame) override { links_->send(to, frame); }
  bool has_background_thread() const override { return background_.has_value(); }
  void run_in_background(std::function<void()> task) override {
    background_->post(std::move(task));
  }
  void run_on_main(std::function<void()> task) override {
    workers_.front()->post_job(std::move(task));
  }
  void publish_users(std::shared_ptr<const Users> users, bool disconnect_changed) override;
  void after_pending_writes(const std::function<void()>& done);

  // The admin pages.
  std::string open_admin();
  void answer_admin(AdminPage page, const AdminServer::Respond& respond);
  std::string why_not_ready() const;
  std::string ring_status(const RingMetrics& sum) const;

  // Driving the membership state machine.
  static LocalTime local_time();
  Address announced(uint16_t announce_port, uint16_t port) const;
  MembershipConfig membership_config() const;
  void after_membership_step();
  /// Requests a ring change, such as a node joining or leaving. `done` receives an error reply, or
  /// an empty string and the epoch (version number) of the changed configuration.
  void change_ring(const RingChange& change,
                   std::function<void(std::string_view error, uint64_t epoch)> done);
  void commit_ring(std::function<void(std::string_view error, uint64_t epoch)> done);
  void clear_ring(std::function<void(std::string_view error, uint64_t epoch)> done);
  void refresh_view();
  bool all_replicas_bootstrapped() const;
  struct LiveMembers {
    std::vector<NodeId> live;
    std::vector<NodeId> whole;
    friend bool operator==(const LiveMembers&, const LiveMembers&) = default;
  };
  LiveMembers live_members() const;
  std::vector<NodeId> first_live_holders(const LiveMembers& members) const;
  void update_hello();
  bool is_member_drained(NodeId member) const;
  void announce_drain();
  void sum_ring_metrics(const std::function<void(Worker&, const MetricsAnswer&)>& ask,
                        const MetricsAnswer& done);
  MetricsAnswer to_requester(Requester requester);
  void sum_worker_metrics(const std::function<void(const WorkerMetrics&)>& done);
  void receive_drain_notice(NodeId member);

  // Queries that span workers or nodes.
  std::vector<NodeId> reachable_replicas(uint16_t partition) override;
  bool is_node_reachable(NodeId node) override;
  void ask_count(NodeId holder, uint64_t question, DatabaseId database,
                 std::vector<uint16_t> partitions) override;
  void counted(Requester requester, uint64_t keys) override;
  void count_failed(Requester requester, std::string_view error) override;
  void count_own_keys(DatabaseId database, const std::vector<uint16_t>& partitions,
                      const std::function<void(uint64_t)>& done);
  void find_own_actors(const std::vector<ActorId>& actors,
                       const std::function<void(const std::vector<ActorId>&)>& done);
  void answer_status(Requester requester, const std::string& error);
  void stop_idle_timer();
  void expire_queries();
  void answer_control(const LinkHello& from, const ControlMessage& message);
  void compare_catalogs();
  NodeMetrics metrics_snapshot(const WorkerMetrics& sum) const;

  void flush(Requester requester, DatabaseSet databases) override;
  void swap_databases(Requester requester, uint8_t one, uint8_t other) override;
  void count_keys(Requester requester, DatabaseId database) override;
  void name_actors(Requester requester, std::vector<ActorId> actors) override;
  void report_info(Requester requester, std::vector<std::string> sections) override;
  void report_ring_metrics(Requester requester) override;
  void repair(Requester requester, std::optional<PartitionIndex> partition) override;
  void backup(Requester requester, const BackupRequest& request) override;
  void save(Requester requester, bool in_background) override;
  void ask_ring_change(Requester requester, const RingRequest& request) override;
  void drain_node(Requester requester) override;
  void clear_gossip(Requester requester) override;
  void change_keyspaces(Requester requester, const KeyspaceRequest& request) override;
  void change_users(Requester requester, const UserChange& change) override;
  void set_config(Requester requester,
                  std::vector<std::pair<std::string, std::string>> settings) override;
  void rewrite_config(Requester requester) override;
  void poll(Requester requester, PollQuery question) override {
    notifications_->poll(requester, std::move(question));
  }
  void publish_changes(Changes changes) override {
    notifications_->publish_changes(std::move(changes));
  }
  void keep_script(const Script& script) override;
  void replicate_script_flush() override;
  void replicate_libraries(Requester requester, const LibraryUpdate& update) override;
  void stop() override;
  void replicas_changed() override;
  void report_replica_progress(uint8_t worker, MemberProgress progress) override;
  void fetch_config_from(NodeId holder) override;
  void storage_changed(uint8_t worker, StorageFault storage_fault,
                       const std::string& text) override;
  void engine_damaged(const std::string& text) override;
  void report_rebuilt_trees(uint64_t copies) override;
  void restart_node(const NextRun& next, const std::string& why);
  void schedule_reopen_if_unsynced();
  void reopen_when_writable();
  void record_durability(Requester requester,
                         std::vector<std::pair<std::string, std::string>> settings,
                         DurabilityDirective durability);
  void persist_next();
  void send_frame(NodeId to, std::string_view frame) override;
  void send_large(NodeId to, LargeFrame frame) override;
  void send_progress_notice(NodeId waits, MessageId id) override;
  void note_key_progress(uint64_t key_hash) override;

  void send(const Address& to, const MembershipMessage& message) override;
  void persist(const NodeRecord& record, PersistToken token) override;
  void installed(std::shared_ptr<const ClusterConfig> document, NodeId self,
                 bool replicas_bootstrapping) override;
  void alive_changed(NodeId member, bool is_up) override;
  void collect_stamp(StampToken token) override;
  void flush_done(FlushToken token, std::string_view error) override;
  void change_done(ChangeToken token, std::string_view error, uint64_t epoch) override;
  void left(std::string_view why, bool restarts_empty) override;
  void log(kindred::LogLevel level, std::string_view text) override;
  void fatal(std::string_view text) override;
  uint64_t random() override;

  void link_up(const Address& address) override;
  void link_down(const Address& address) override;
  uint64_t large_pause_ms(size_t bytes) override {
    return shared_.large_value_throttle.pause_ms(bytes, Loop::mono_us());
  }
  void note_frame_progress(MessageId id) override { shared_.transfers.moved(id, Loop::mono_us()); }
  [[nodiscard]] bool frame_arrived(const LinkHello& from, const Frame& frame) override;
  [[nodiscard]] bool large_frame_arrived(const LinkHello& from, const Frame& frame,
                                         const boost::intrusive_ptr<ByteBlock>& assembled) override;
  void buffer_early_frame(const LinkHello& from, const Frame& frame);
  void replay_early_frames();
  void frame_rejected(const std::string& from, std::string_view why) override;
  void between_chunks(const plugins::Progress& progress);
  void route_data(NodeId from, const Frame& frame);
  uint8_t worker_of(uint16_t partition) const {
    return Worker::worker_of(partition, document_->ring, worker_count_);
  }

  const std::string version_;
  const plugins::ResolverRegistry& resolvers_;
  Log& log_;
  std::shared_ptr<const Config> config_;
  uint8_t worker_count_ = 1;
  UserDirectory users_;
  std::shared_ptr<const TlsContext> client_tls_;  // Null unless tls-port is set.
  std::shared_ptr<AccessLog> access_log_ = std::make_shared<AccessLog>();
  std::optional<ScriptSync> scripts_;
  std::optional<LibrarySync> libraries_;
  uint64_t catalogs_compared_us_ = 0;
  std::chrono::steady_clock::time_point started_ = std::chrono::steady_clock::now();

  StorageLifecycle storage_;
  NodeShared shared_;
  std::atomic<bool> is_running_{false};  // True while worker 0 accepts tasks.
  std::vector<std::unique_ptr<Worker>> workers_;

  // The members below use worker 0's event loop, so they must be destroyed before it.
  std::optional<PeerLinks> links_;
  std::vector<std::unique_ptr<TcpListener>> listeners_;
  std::unique_ptr<AdminServer> admin_;  // Null unless admin-port is set.
  std::optional<Membership> membership_;
  std::optional<Timer> membership_timer_;
  std::optional<Timer> ready_timer_;
  std::optional<Timer> query_timer_;
  std::optional<NotificationService> notifications_;
  std::optional<MigrationDriver>
      migration_driver_;  // Created with the first cluster configuration.
  std::optional<Timer> migration_timer_;
  std::vector<std::unique_ptr<SignalWatcher>> signals_;

  bool is_drained_ = false;  // Set by RING DRAIN.
  uint64_t drain_announced_us_ = 0;
  /// Limits the size of the per-peer tables, because nodes that are not cluster members can add
  /// entries to them too.
  static constexpr size_t kPeersKnownMax = 4096;
  std::set<NodeId> known_peers_;  // The peers that have sent a frame since this node started.
  /// For each peer that announced RING DRAIN, the time at which it stops counting as drained unless
  /// it repeats the announcement.
  std::map<NodeId, uint64_t> drained_until_us_;
  /// Link up (true) and down (false) events that have not been passed to `membership_` yet. They
  /// are queued because they can occur during a call into `membership_`.
  std::vector<std::pair<Address, bool>> link_changes_;
  std::map<NodeId, Address> peer_addresses_;
  struct EarlyFrame {
    LinkHello from;
    FrameHeader header;
    std::string payload;
  };
  static constexpr size_t kEarlyBytesMax = size_t{4} << 20;
  /// Frames buffered until all workers have installed the first cluster configuration.
  std::vector<EarlyFrame> early_frames_;
  size_t early_bytes_ = 0;
  std::shared_ptr<const ClusterConfig> document_;
  NodeId self_ = 0;
  std::shared_ptr<const ClusterView> view_;
  uint8_t installs_missing_ = 0;
  bool is_startup_scan_done_ = false;  // True once all workers have scanned their stored records.
  uint64_t startup_scan_done_us_ = 0;
  bool ready_ = false;  // True once the startup scan is done and the cluster time is known.
  uint64_t links_swept_us_ = 0;
  std::optional<LiveMembers> members_of_view_;  // The live members from which `view_` was built.
  GossipCount gossip_;
  uint64_t inventory_damaged_ = 0;
  /// The number of replicas restored at startup without scanning their records.
  uint64_t restored_replicas_ = 0;

  KeyCounts key_counts_{*this};
  ActorNames actor_names_{*this};
  std::map<FlushToken, Requester> flushes_;
  std::map<ChangeToken, std::function<void(std::string_view, uint64_t)>> ring_changes_;
  std::vector<MemberProgress> worker_progress_;
  uint64_t startup_bytes_ = 0;
  uint64_t last_query_id_ = 0;
  uint64_t rejected_connections_ = 0;
  size_t next_worker_ = 0;
  // Splits incoming frames among the workers. It is present only if there are several workers.
  std::optional<MessageReader> router_;
  std::vector<FrameBuilder> routed_;  // Indexed by worker.

  struct Persisting {
    PersistToken token = 0;
    std::string bytes;
  };
  /// Successive versions of the node's identity and membership state that are waiting to be saved
  /// to disk. The first one is being written.
  std::deque<Persisting> persisting_;
  std::optional<Timer> persist_retry_;
  bool is_persist_failing_ = false;
  std::optional<Timer> reopen_check_;

  std::optional<NextRun> next_run_;
  bool stopping_ = false;
  /// The number of workers that have not finished the current shutdown phase.
  size_t stops_missing_ = 0;
  int exit_code_ = 0;
  std::optional<BackgroundThread> background_;
  std::optional<Checkpoints> checkpoints_;
  std::optional<Backups> backups_;
};

}  // namespace kindred
