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
#include "server/node/admin_server.h"
#include "server/node/background_thread.h"
#include "server/node/boot.h"
#include "server/node/key_counts.h"
#include "server/node/node_directory.h"
#include "server/node/node_shared.h"
#include "server/node/notification_service.h"
#include "server/node/peer_links.h"
#include "server/node/worker.h"
#include "server/routing/migration_driver.h"
#include "server/storage/held_writes.h"

namespace kindred {

/// The state passed to the next Node when the node restarts within the same process.
struct NextRun {
  bool replicas_bootstrapping = false;  // The replicas may have lost acknowledged writes.
  bool salvages = false;  // The engine's files are damaged, so readable records must be salvaged.
};

/// A cluster node. It owns the data directory, storage engine, workers, peer links and membership.
/// Each process has one, which runs on the main thread together with worker 0.
class Node final : public NodeControl,
                   public MembershipPorts,
                   public PeerLinkEvents,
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
  struct ActorQuery {
    Requester requester;
    std::vector<ActorId> actors;
    /// For each writer ID in `actors`, the name of the node that uses it, or an empty string if
    /// that is unknown.
    std::vector<std::string> names;
    size_t answers_missing = 0;
    uint64_t deadline_us = 0;
  };
  struct BackupQuery {
    Requester requester;
    std::string name;
    std::vector<NodeId> missing;  // The members that have not answered yet.
    RingMetrics metrics_snapshot;
    uint64_t deadline_us = 0;
  };

  explicit Node(Setup setup);

  // Opening storage at startup (node_start.cc).
  std::string open_engines();
  std::string open_engine(unsigned index, const plugins::OpenOptions& options);
  std::string record_startup(const BootSituation& situation);
  std::string start_read_only(const std::string& error);
  std::string record_bootstrap_needed(bool is_needed);
  std::string erase_former_cluster_data();
  bool are_writes_held() const { return held_writes_ && held_writes_->is_held(); }

  // Starting and stopping (node.cc).
  std::string listen();
  void make_workers();
  void accept(int socket, bool with_tls);
  std::string load_tls(const Config& config);
  void reload_tls();
  bool is_untrusted(int socket) const;
  void finish_install(const Inventory& inventory);
  void begin_serving();
  void announce_when_ready();
  void notify_manager(std::string_view state);
  std::string adopt_saved_trees(const BootSituation& situation);
  void save_replicas();
  void delete_saved_trees();
  std::string close_engines();
  void post_to_all(const std::function<void(Worker&)>& run);
  void stop_workers(void (Worker::*part)(uint64_t, std::function<void()>),
                    std::function<void()> next);
  void write_pidfile();

  // Keyspace and database changes in the cluster configuration (node_keyspaces.cc).
  /// Proposes a change to the cluster configuration. `done` receives an error reply, or an empty
  /// string and the epoch (version number) of the changed configuration.
  void edit_cluster_config(
      Membership::ConfigEdit edit,
      std::function<void(std::string_view error, uint64_t epoch)> done) override;
  void regroup(Requester requester, Keyspaces wanted, uint64_t count);
  void tick_key_migration();
  void answer_once_known(Requester requester, uint64_t epoch, uint64_t deadline_us);
  std::shared_ptr<const ClusterConfig> document() override { return document_; }
  NodeId driver_for(NodeId named) override;
  void ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) override;
  void migrate_all(std::function<void(bool ok, uint64_t keys)> done) override;
  void log_notice(std::string_view text) override { log_.notice(text); }
  void after_all_workers(const std::function<void()>& done);
  void answer_count(Requester requester, const std::string& error, uint64_t count);
  /// Logs a warning for each keyspace that was given a conflict resolver that this node does not
  /// have. `is_first` is true for the first cluster configuration after startup. In that case, it
  /// also warns about local `keyspace` directives that differ from the cluster's settings.
  void warn_about_keyspaces(const Keyspaces& before, bool is_first);

  // Notifications between nodes (node_notifications.cc).
  void open_notifications();
  void refresh_notifications_peers();

  // Users (node_users.cc).
  std::string make_users();
  std::shared_ptr<const Users> effective_users(const ClusterConfig* document) const;
  void apply_users();
  std::string load_acl_file(Users* users);
  void load_users_for_all(Requester requester);
  void save_acl_file(const std::function<void(const std::string& error, uint64_t)>& answer);
  void set_users(std::shared_ptr<const Users> users, bool end_changed,
                 const std::function<void()>& done);

  // The admin pages (node_admin.cc).
  std::string open_admin();
  void answer_admin(AdminPage page, const AdminServer::Respond& respond);
  std::string why_not_ready() const;
  std::string ring_status(const RingMetrics& sum) const;

  // Driving the membership state machine (node_membership.cc).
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

  // Queries that span workers or nodes (node_queries.cc).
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
  void add_actors(uint64_t id, NodeId node, const std::vector<ActorId>& own);
  void expire_actor_queries(uint64_t now_us);

  // Backups (node_backup.cc) and checkpoints (node_save.cc).
  using BackupDone = std::function<void(const std::string& error)>;
  std::string why_no_checkpoint() const;
  void make_backup(const std::string& name, const BackupDone& done);
  /// Creates the directory `target` with a checkpoint of all writes acknowledged so far.
  void make_checkpoint(const std::string& target, const BackupDone& done);
  void write_checkpoint(const std::string& target, const BackupDone& done);
  void note_saved();
  void save_done(const std::string& target, const std::string& error);
  void answer_status(Requester requester, const std::string& error);
  void add_backup(uint64_t id, NodeId member, const std::string& error,
                  const std::string& directory);
  void expire_backups(uint64_t now_us);
  void answer_backup(const LinkHello& from, const MakeBackup& asked);
  void stop_idle_timer();
  FrameOrigin origin() const;
  void expire_queries();
  void answer_control(const LinkHello& from, const ControlMessage& message);

  // Replication of scripts loaded with SCRIPT LOAD (node_scripts.cc).
  void load_scripts();
  void save_scripts();
  std::string scripts_file() const;
  void send_script(NodeId peer, const Address& to, const Script& script, uint64_t stamp_ms);
  void send_missing_scripts(NodeId peer, const Address& to, const ScriptsKnown& known);
  void resync_scripts(NodeId peer);
  void compare_scripts(NodeId peer);
  void request_scripts(const LinkHello& peer);
  void receive_script(std::string_view body, uint64_t stamp_ms);
  void receive_script_flush(uint64_t flushed_ms);
  /// Handles a script replication message. Returns false for any other message.
  bool answer_scripts(const LinkHello& from, const ControlMessage& message);

  // Replication of function libraries (node_libraries.cc).
  void load_libraries();
  void save_libraries(std::function<void(const std::string& error)> done);
  void compare_libraries();
  void send_library_digest(const Address& to);
  /// Handles a library replication message. Returns false for any other message.
  bool answer_libraries(const LinkHello& from, const ControlMessage& message);
  void answer_known(const Address& from, const LibrariesKnown& known);
  void receive_libraries(const std::string& bytes);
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
  bool takes_writes() const;
  void schedule_reopen_if_unsynced();
  void reopen_when_writable();
  BootRecord boot_record(DurabilityDirective durability) const;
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
  void between_pieces(const plugins::Progress& progress);
  void route_data(NodeId from, const Frame& frame);
  uint8_t worker_of(uint16_t partition) const {
    return Worker::worker_of(partition, document_->ring, worker_count_);
  }

  const std::string version_;
  const plugins::Registry& registry_;
  const plugins::ResolverRegistry& resolvers_;
  Log& log_;
  std::shared_ptr<const Config> config_;
  uint8_t worker_count_ = 1;
  std::shared_ptr<const Users> own_users_;  // The users from the local directives and ACL file.
  /// The users in effect: `own_users_` with the cluster-wide user definitions applied on top.
  std::shared_ptr<const Users> users_;
  uint32_t acl_loads_ = 0;                        // The number of ACL LOAD commands in progress.
  std::shared_ptr<const TlsContext> client_tls_;  // Null unless tls-port is set.
  std::shared_ptr<AccessLog> access_log_ = std::make_shared<AccessLog>();
  std::shared_ptr<ScriptStore> scripts_ = std::make_shared<ScriptStore>();
  std::atomic<bool> is_scripts_save_due_ = false;
  /// For each peer, the estimated time at which the large scripts sent to it will have arrived.
  std::map<NodeId, uint64_t> scripts_travel_until_us_;
  std::shared_ptr<LibraryStore> libraries_ = std::make_shared<LibraryStore>();
  uint64_t libraries_compared_us_ = 0;
  /// The digest of the function libraries last saved to disk, used to skip redundant saves. After
  /// startup, only the `background_` thread accesses it.
  uint64_t libraries_saved_ = 0;
  std::chrono::steady_clock::time_point started_ = std::chrono::steady_clock::now();

  std::unique_ptr<NodeDirectory> directory_;
  NodeRecord loaded_record_;
  std::vector<std::unique_ptr<plugins::Engine>> engines_;  // One shared engine, or one per worker.
  plugins::Capabilities engine_capabilities_;
  std::optional<HeldWrites> held_writes_;  // Present if the disk was not writable at startup.
  /// After starting on an unwritable disk, this is false until the first successful write.
  bool has_written_ = true;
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
  /// The marker written at the last clean shutdown, which identifies the Merkle trees saved then.
  /// It is cleared once all workers have loaded their trees.
  std::optional<ShutdownMarker> save_;
  /// The number of replicas restored at startup without scanning their records.
  uint64_t known_copies_ = 0;

  KeyCounts key_counts_{*this};
  std::map<uint64_t, ActorQuery> actor_queries_;
  std::map<uint64_t, BackupQuery> backup_queries_;
  SaveMetrics saves_;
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
  std::vector<StorageFault> troubles_;  // The current storage error of each worker.
  std::string fault_text_;
  /// The weakest `durability` setting in effect since the node started.
  DurabilityDirective least_durability_ = DurabilityDirective::kNone;
  /// The weakest `durability` setting that has been, or is being, written to the boot file. The
  /// next startup uses it to decide whether a crash lost writes.
  DurabilityDirective boot_durability_ = DurabilityDirective::kNone;
  std::optional<Timer> reopen_check_;
  uint64_t salvaged_ranges_lost_ = 0;

  const NextRun inherited_;
  std::optional<NextRun> next_run_;
  bool stopping_ = false;
  /// The number of workers that have not finished the current shutdown phase.
  size_t stops_missing_ = 0;
  int exit_code_ = 0;
  std::optional<BackgroundThread> background_;
  /// Checkpoints are slow, so they have their own thread.
  std::optional<BackgroundThread> backup_thread_;
};

}  // namespace kindred
