#include "server/node/node.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <cstring>
#include <fstream>
#include <memory>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <utility>
#include <variant>
#include <vector>

#include "protocol/command/keyspace_events.h"
#include "protocol/membership/message_codec.h"
#include "protocol/membership/node_record_codec.h"
#include "protocol/peer/frame.h"
#include "protocol/record/key.h"
#include "protocol/resp/ascii.h"
#include "replication/atomic/progress_ids.h"
#include "replication/keyspace/key_groups.h"
#include "replication/keyspace/keyspace_parser.h"
#include "replication/membership/key_edits.h"
#include "replication/ring/ring.h"
#include "server/config/directives.h"
#include "server/config/rewrite.h"
#include "server/config/value_text.h"
#include "server/lua/library_bytes.h"
#include "server/metrics/process_metrics.h"
#include "server/node/backup_files.h"
#include "server/node/boot.h"
#include "server/node/random_number.h"
#include "server/node/service_manager.h"
#include "server/session/ring_view.h"

namespace kindred {

namespace {

constexpr uint64_t kReadyCheckMs = 20;
constexpr uint64_t kReadyWaitUsMax = 2'000'000;
constexpr uint64_t kStopSlackMs = 500;
constexpr uint64_t kPersistRetryMs = 200;
constexpr std::string_view kTooManyClients = "-ERR max number of clients reached\r\n";
constexpr std::string_view kProtected =
    "-DENIED Kindred is running in protected mode because protected mode is enabled and no "
    "password is set for the default user. In this mode connections are only accepted from the "
    "loopback interface. If you want to connect from external computers you may adopt one of the "
    "following solutions: 1) Disable protected mode by sending the command 'CONFIG SET "
    "protected-mode no' from the loopback interface by connecting from the same host the server "
    "is running, however MAKE SURE it is not publicly accessible from internet if you do so. 2) "
    "Set the protected-mode option to 'no' in the configuration file, and restart the server. 3) "
    "Set up an authentication password for the default user. NOTE: You only need to do one of the "
    "above things in order for the server to start accepting connections from the outside.\r\n";

/// Returns the number of worker threads. By default, workers get three quarters of the cores, which
/// leaves the rest to the storage threads. Two kinds of engine get one worker per core. A
/// non-blocking engine has no storage threads. An engine with one instance per worker divides its
/// data by worker, so its default worker count must not change.
uint8_t workers_wanted(const Config& config, const plugins::EngineFactory* engine) {
  const uint32_t cores = std::max(1U, std::thread::hardware_concurrency());
  const bool takes_all =
      engine != nullptr && (engine->capabilities.nonblocking || engine->capabilities.thread_bound);
  const uint32_t usual = takes_all ? cores : std::max(1U, cores * 3 / 4);
  return static_cast<uint8_t>(std::min(config.workers == 0 ? usual : config.workers, 64U));
}

constexpr uint64_t kReopenCheckMs = 500;
constexpr char kProbeFile[] = "probe";

TlsFiles::PeerVerification peer_verification(TlsClients clients) {
  switch (clients) {
    case TlsClients::kNo:
      return TlsFiles::PeerVerification::kNeedsNoCertificate;
    case TlsClients::kOptional:
      return TlsFiles::PeerVerification::kMayHaveCertificate;
    case TlsClients::kYes:
      break;
  }
  return TlsFiles::PeerVerification::kNeedsCertificate;
}

/// Rewrites the configuration file. Returns an error reply, or an empty string on success. May be
/// called from any thread.
std::string rewrite_file(const Config& config) {
  constexpr std::string_view kFailed = "ERR Rewriting config file: ";
  const std::string& path = config.config_file;
  std::ifstream stream(path, std::ios::binary);
  std::ostringstream text;
  // An empty file sets failbit, which is not an error here.
  if (!stream || (!(text << stream.rdbuf()) && stream.bad())) {
    return std::string(kFailed) + std::strerror(errno);
  }
  std::string rewritten;
  const std::string wrong = rewrite_config(path, text.str(), config, &rewritten);
  const std::string error = wrong.empty() ? replace_file(path, rewritten) : wrong;
  return error.empty() ? "" : std::string(kFailed) + error;
}

constexpr uint64_t kLinkSweepUs = 10'000'000;

// A peer counts as drained (RING DRAIN) for this long after it last announced that state.
constexpr uint64_t kDrainNoticeUs = 4 * Membership::kHeartbeatUs;

std::string known_names(const plugins::ResolverRegistry& resolvers) {
  std::string names;
  for (const std::string& name : resolvers.names()) {
    names += " " + name;
  }
  return names;
}

/// Applies a KEYSPACE command and sets `*count` to the number of keyspaces affected. Returns an
/// error reply, or an empty string on success.
std::string apply_request(const KeyspaceRequest& request, Keyspaces* keyspaces, uint64_t* count) {
  *count = 0;
  if (request.kind == KeyspaceRequest::kSet) {
    *count = 1;
    return put_keyspace(*keyspaces, request.keyspace)
               ? ""
               : "ERR there are " + std::to_string(kKeyspacesMax) + " keyspaces already";
  }
  for (const std::string& pattern : request.patterns) {
    *count += remove_keyspace(*keyspaces, pattern) ? 1 : 0;
  }
  return "";
}

constexpr uint64_t kQueryCheckMs = 50;

/// Returns the worker that must handle a message. Requests go to the worker of their partition.
/// Replies carry the index of the requesting shard in their ID.
template <typename WorkerOf>
uint8_t receiver_of(const Message& message, const WorkerOf& worker_of) {
  return std::visit(
      [&worker_of](const auto& content) -> uint8_t {
        using Content = std::decay_t<decltype(content)>;
        if constexpr (std::is_same_v<Content, Replicate> || std::is_same_v<Content, Fetch> ||
                      std::is_same_v<Content, Await> || std::is_same_v<Content, DifferenceFetch>) {
          return worker_of(content.key.partition);
        } else if constexpr (std::is_same_v<Content, Forward>) {
          return worker_of(content.operation->key.partition);
        } else if constexpr (std::is_same_v<Content, FetchRange> ||
                             std::is_same_v<Content, TreeFetch> ||
                             std::is_same_v<Content, KeyDigestsFetch> ||
                             std::is_same_v<Content, RoundCall> ||
                             std::is_same_v<Content, LeaderMessage>) {
          return worker_of(content.partition);
        } else {
          return TableId::shard_of(content.id);
        }
      },
      message);
}

constexpr uint64_t kBackupCheckMs = 100;

/// The interval at which a node compares its libraries and scripts with a random peer.
constexpr uint64_t kCompareUs = 1'000'000;

}  // namespace

// Starting and stopping.

Node::Node(Setup setup)
    : version_(std::move(setup.version)),
      resolvers_(*setup.resolvers),
      log_(*setup.log),
      config_(std::make_shared<const Config>(std::move(setup.config))),
      worker_count_(workers_wanted(*config_, setup.engines->find(config_->storage_engine))),
      users_(config_, *this, *this, log_),
      storage_(config_, *setup.engines, worker_count_, setup.inherited, log_),
      view_(std::make_shared<const ClusterView>()) {}

Node::~Node() = default;

std::unique_ptr<Node> Node::open(Setup setup, std::string* error) {
  std::unique_ptr<Node> node(new Node(std::move(setup)));
  *error = node->users_.load();
  if (error->empty()) {
    *error = node->storage_.open(
        [&opened = *node](const plugins::Progress& progress) { opened.between_chunks(progress); });
  }
  if (error->empty()) {
    node->users_.start(node->storage_.loaded_record().document.get());
    node->make_components();
    node->access_log_->set_entries_max(node->config_->acllog_max_len);
    node->scripts_->load();
    node->libraries_->load();
    node->make_workers();
    *error = node->listen();
  }
  return error->empty() ? std::move(node) : nullptr;
}

// Creates the components that need the open data directory.
void Node::make_components() {
  ControlChannel& channel = *this;
  TaskRunner& tasks = *this;
  scripts_.emplace(storage_.directory(), channel, tasks, log_, [this] {
    post_to_all([](Worker& worker) { worker.hub().scripts().engine().forget_compiled(); });
  });
  libraries_.emplace(storage_.directory(), channel, tasks, log_);
  Checkpoints::Sources sources;
  sources.after_pending_writes = [this](const std::function<void()>& done) {
    after_pending_writes(done);
  };
  sources.node_record = [this] {
    std::string record;
    encode_node_record(membership_->record(), &record);
    return record;
  };
  sources.libraries_file = [this] { return encode_libraries_file(libraries_->store()->all()); };
  sources.scripts_file = [this] { return scripts_->file_contents(); };
  checkpoints_.emplace(storage_, std::move(sources), shared_.last_save_s, tasks, log_);
  backups_.emplace(storage_.directory(), *checkpoints_, channel);
}

void Node::make_workers() {
  shared_.sessions.advisor.set_log([this](std::string_view advice) { log_.notice(advice); });
  for (uint8_t i = 0; i < worker_count_; ++i) {
    Worker::Setup setup;
    setup.index = i;
    setup.worker_count = worker_count_;
    setup.config = config_;
    setup.users = users_.current();
    setup.resolvers = &resolvers_;
    setup.access_log = access_log_;
    setup.log_client_closed = [this](std::string_view reason) {
      if (!reason.empty()) {
        log_.notice("Client closed: " + std::string(reason));
      }
    };
    setup.scripts = scripts_->store();
    setup.libraries = libraries_->store();
    setup.log_script = [this](int level, std::string_view text) {
      log_.write(static_cast<LogVerbosity>(level), text);
    };
    setup.held_writes = storage_.held_writes();
    plugins::Engine& engine = storage_.engine_of(i);
    workers_.push_back(std::make_unique<Worker>(setup, engine, shared_, *this, workers_));
  }
}

std::string Node::listen() {
  Loop& loop = workers_.front()->loop();
  links_.emplace(loop, config_->bind.front(), *this);
  links_->set_secret(config_->cluster_secret);
  std::string error = load_tls(*config_);
  const auto open = [&](const std::string& host, uint16_t port, std::function<void(int)> serve) {
    if (error.empty() && port != 0) {
      listeners_.push_back(TcpListener::open(loop, {host, port}, std::move(serve), &error));
    }
  };
  for (const std::string& host : config_->bind) {
    open(host, config_->port, [this](int socket) { accept(socket, false); });
    open(host, config_->tls_port, [this](int socket) { accept(socket, true); });
    open(host, config_->effective_peer_port(), [this](int socket) { links_->serve(socket); });
  }
  return error.empty() ? open_admin() : error;
}

void Node::accept(int socket, bool with_tls) {
  if (shared_.client_count.load(std::memory_order_relaxed) >= config_->maxclients) {
    ++rejected_connections_;
    refuse_socket(socket, kTooManyClients);
    return;
  }
  if (is_untrusted(socket)) {
    ++rejected_connections_;
    refuse_socket(socket, kProtected);
    return;
  }
  shared_.client_count.fetch_add(1, std::memory_order_relaxed);
  Worker& worker = *workers_[next_worker_++ % workers_.size()];
  NewClient client{socket, with_tls ? client_tls_ : nullptr};
  if (worker.index() == 0) {
    worker.serve(client);
  } else {
    worker.post(std::move(client));
  }
}

// Returns true if protected mode rejects the client: it is remote and no password is required.
bool Node::is_untrusted(int socket) const {
  return config_->protected_mode && users_.current()->default_user().needs_no_password() &&
         !is_loopback(peer_of(socket).host);
}

void Node::post_to_all(const std::function<void(Worker&)>& run) {
  for (const auto& worker : workers_) {
    worker->post_job([run, &target = *worker] { run(target); });
  }
}

int Node::run() {
  Worker& main_worker = *workers_.front();
  Loop& loop = main_worker.loop();
  background_.emplace();
  checkpoints_->start_thread();
  for (const int number : {SIGTERM, SIGINT}) {
    signals_.push_back(std::make_unique<SignalWatcher>(loop, number, [this] { stop(); }));
  }
  signals_.push_back(std::make_unique<SignalWatcher>(loop, SIGHUP, [this] { reload_tls(); }));
  membership_timer_.emplace(loop, [this] {
    membership_->tick(local_time());
    after_membership_step();
  });
  ready_timer_.emplace(loop, [this] { announce_when_ready(); });
  persist_retry_.emplace(loop, [this] { persist_next(); });
  reopen_check_.emplace(loop, [this] { reopen_when_writable(); });
  query_timer_.emplace(loop, [this] { expire_queries(); });
  migration_timer_.emplace(loop, [this] { tick_key_migration(); });
  open_notifications();
  startup_bytes_ = process_metrics().used_bytes;
  write_pidfile();
  for (const auto& worker : workers_) {
    if (worker->index() != 0) {
      worker->start_thread();
    }
  }
  membership_.emplace(membership_config(), *this);
  // Until a worker has reported its progress, assume that its partition transfers to and from other
  // nodes are unfinished.
  worker_progress_.assign(workers_.size(), MemberProgress{0, {}, true});
  membership_->set_progress(worker_progress_.front(), local_time());
  membership_->start(storage_.take_loaded_record(), local_time());
  after_membership_step();
  is_running_ = true;
  loop.run();
  is_running_ = false;
  // Close the peer links before the engine, so that other nodes stop forwarding requests here. Such
  // requests would get no answer, and their clients could not tell whether they had taken effect.
  links_.reset();

  for (const auto& worker : workers_) {
    if (worker->index() != 0) {
      worker->post_job([&target = *worker] {
        target.close_storage();
        target.quit();
      });
      worker->join();
    }
  }
  main_worker.close_storage();
  save_replicas();
  checkpoints_->stop_thread();
  background_.reset();
  const bool may_have_lost_writes = next_run_ && next_run_->replicas_bootstrapping;
  const std::string error = storage_.close(exit_code_ == 0 && !may_have_lost_writes);
  if (!error.empty() && !may_have_lost_writes) {
    log_.warning(error);
    exit_code_ = 1;
  }
  if (!config_->pidfile.empty()) {
    ::unlink(config_->pidfile.c_str());
  }
  if (exit_code_ == 0 && !next_run_) {
    log_.notice("Kindred is now ready to exit, bye bye...");
  }
  return exit_code_;
}

void Node::write_pidfile() {
  if (!config_->pidfile.empty()) {
    std::ofstream stream(config_->pidfile);
    stream << ::getpid() << '\n';
    if (!stream.flush()) {
      log_.warning("can't write the pidfile '" + config_->pidfile + "'");
    }
  }
}

// Handles the result of one worker's startup scan of its stored records. After the last worker's
// result, the node starts processing data frames from peers. Runs on the main thread.
void Node::finish_install(const Inventory& inventory) {
  inventory_damaged_ += inventory.damaged;
  if (inventory.status.code == plugins::StatusCode::kCorruption) {
    engine_damaged(inventory.status.text());
    return;
  }
  if (!inventory.status.ok()) {
    fatal("can't read the stored records: " + inventory.status.text());
    return;
  }
  if (inventory.damaged > 0) {
    log_.warning(std::to_string(inventory.damaged) + " damaged records were quarantined");
  }
  restored_replicas_ += inventory.known_replicas;
  if (--installs_missing_ == 0) {
    storage_.delete_saved_trees(restored_replicas_);
    is_startup_scan_done_ = true;
    startup_scan_done_us_ = Loop::mono_us();
    after_membership_step();  // This may start serving clients.
    replay_early_frames();
  }
}

// Starts serving clients. This is called once the stored records have been scanned and the clock
// has been synchronized with the cluster. Before that, a wrong local clock could produce wrong
// expiry times.
void Node::begin_serving() {
  ready_ = true;
  ready_timer_->start(0, kReadyCheckMs);
}

// Logs "Ready to accept connections". It first waits briefly for the other members, so that clients
// that connect immediately afterwards find a quorum.
void Node::announce_when_ready() {
  refresh_view();
  const bool all_up = membership_->members_up() == document_->members.size();
  if (all_up || Loop::mono_us() > startup_scan_done_us_ + kReadyWaitUsMax) {
    ready_timer_->stop();
    log_.notice("Node " + membership_->record().name + " sees " +
                std::to_string(membership_->members_up()) + " of " +
                std::to_string(document_->members.size()) + " members, itself included");
    log_.notice("Ready to accept connections on port " + std::to_string(config_->client_port()));
    notify_manager("READY=1");
  }
}

void Node::notify_manager(std::string_view state) {
  if (!notify_service_manager(state)) {
    log_.warning("can't send the service manager " + std::string(state) + " through NOTIFY_SOCKET");
  }
}

void Node::stop() {
  if (stopping_) {
    return;
  }
  stopping_ = true;
  log_.notice("Shutting down: finishing the requests in flight");
  notify_manager("STOPPING=1");
  ready_timer_->stop();
  listeners_.clear();
  // Shut down in two phases. A command in progress on one worker may need keys that belong to
  // another, so no worker may refuse requests until all workers have finished their commands.
  stop_workers(&Worker::finish_in_flight,
               [this] { stop_workers(&Worker::drain, [this] { workers_.front()->quit(); }); });
}

/// Runs one shutdown phase on every worker, then calls `next` on worker 0.
void Node::stop_workers(void (Worker::*part)(uint64_t, std::function<void()>),
                        std::function<void()> next) {
  stops_missing_ = workers_.size();
  const auto done = [this, then = std::move(next)] {
    workers_.front()->post_job([this, then] {
      if (--stops_missing_ == 0) {
        then();
      }
    });
  };
  const uint64_t timeout_ms = config_->request_timeout_ms + kStopSlackMs;
  post_to_all([part, timeout_ms, done](Worker& worker) { (worker.*part)(timeout_ms, done); });
}

void Node::persist(const NodeRecord& record, PersistToken token) {
  Persisting next;
  next.token = token;
  encode_node_record(record, &next.bytes);
  persisting_.push_back(std::move(next));
  if (persisting_.size() == 1) {
    persist_next();
  }
}

// Saves the oldest queued NodeRecord (the node's identity and membership state) to disk, and then
// notifies `membership_`. A failed write is retried until it succeeds, because the disk may
// recover.
void Node::persist_next() {
  background_->post([this, content = persisting_.front().bytes] {
    const std::string error = storage_.directory().write(kNodeRecordFile, content);
    workers_.front()->post_job([this, error] {
      if (!error.empty()) {
        if (!is_persist_failing_) {
          log_.warning(error + "; trying again");
        }
        is_persist_failing_ = true;
        persist_retry_->start(kPersistRetryMs);
        return;
      }
      is_persist_failing_ = false;
      const PersistToken token = persisting_.front().token;
      persisting_.pop_front();
      if (!persisting_.empty()) {
        persist_next();
      }
      membership_->persisted(token, local_time());
      after_membership_step();
    });
  });
}

// Storage.

// Runs on a storage thread between the chunks of a large value. It reports progress and yields the
// CPU to the workers.
void Node::between_chunks(const plugins::Progress& progress) {
  note_key_progress(hash_in_stored_key(progress.key));
  if (progress.value_bytes >= LargeValueThrottle::kValueBytesMin) {
    note_key_progress(kVeryLargeProgressId);
  }
  uint64_t pause_ms = 0;
  if (!progress.is_awaited && progress.value_bytes >= LargeValueThrottle::kValueBytesMin) {
    pause_ms =
        progress.written_bytes == 0
            ? shared_.large_value_throttle.read_pause_ms(Loop::mono_us())
            : shared_.large_value_throttle.disk_pause_ms(progress.written_bytes, Loop::mono_us());
  }
  pause_ms != 0 ? std::this_thread::sleep_for(std::chrono::milliseconds(pause_ms))
                : std::this_thread::yield();
}

void Node::storage_changed(uint8_t worker, StorageFault storage_fault, const std::string& text) {
  storage_.set_fault(worker, storage_fault, text);
  if (storage_fault != StorageFault::kNone) {
    schedule_reopen_if_unsynced();
  }
}

void Node::schedule_reopen_if_unsynced() {
  if (storage_.needs_reopen()) {
    reopen_check_->start(kReopenCheckMs, kReopenCheckMs);
  }
}

// Restarts the node if the disk is writable again. Reopening the engine may lose writes that were
// acknowledged but not synced to disk, so the restarted node copies its data from other replicas.
void Node::reopen_when_writable() {
  if (stopping_ || !storage_.directory().write(kProbeFile, std::string(1 << 16, '\0')).empty()) {
    return;
  }
  reopen_check_->stop();
  static_cast<void>(storage_.directory().remove(kProbeFile));
  NextRun next;
  next.replicas_bootstrapping = true;
  restart_node(next, "The disk accepts writes again, but unsynced writes may have been lost");
}

void Node::engine_damaged(const std::string& text) {
  NextRun next;
  next.replicas_bootstrapping = true;
  next.salvages = true;
  restart_node(next, "The storage engine's files are damaged: " + text);
}

void Node::restart_node(const NextRun& next, const std::string& why) {
  if (next_run_ || stopping_ || exit_code_ != 0) {
    return;
  }
  log_.warning(why + "; restarting the node");
  next_run_ = next;
  stop();
}

// Saves the Merkle trees and key counts. All workers must have stopped writing.
void Node::save_replicas() {
  const bool is_clean_exit = exit_code_ == 0 && !next_run_ && installs_missing_ == 0;
  if (document_ == nullptr || !is_clean_exit || storage_.are_writes_held() ||
      !can_save_replicas(storage_.capabilities())) {
    return;
  }
  const ShutdownMarker mark{random(), document_->ring.partition_count(), document_->flush_stamp};
  const plugins::Status status = kindred::save_replicas(
      storage_.engine_of(0), mark,
      [this](uint16_t partition) { return workers_[worker_of(partition)]->saved_copy(partition); });
  if (!status.ok()) {
    log_.warning("Could not save the Merkle trees, so the next startup will scan all records: " +
                 status.text());
  }
}

void Node::report_rebuilt_trees(uint64_t copies) {
  log_.warning("Rebuilt stale Merkle trees and key counts for " + std::to_string(copies) +
               " partitions");
}

// TLS certificates.

/// Loads the TLS files for new connections. Existing connections are unaffected. On failure,
/// returns an error and changes nothing.
std::string Node::load_tls(const Config& config) {
  if (!config.uses_tls()) {
    return "";
  }
  TlsFiles files;
  files.certificate = config.tls_cert_file;
  files.key = config.tls_key_file;
  files.key_password = config.tls_key_file_pass;
  files.authorities = config.tls_ca_cert_file;
  files.authorities_folder = config.tls_ca_cert_dir;
  const bool asks_for_certificates = config.tls_peers || config.tls_auth_clients != TlsClients::kNo;
  if (asks_for_certificates && files.authorities.empty() && files.authorities_folder.empty()) {
    return "tls-ca-cert-file or tls-ca-cert-dir must be given with tls-peers, and with tls-port "
           "unless tls-auth-clients is 'no'";
  }
  std::string error;
  std::shared_ptr<const TlsContext> for_peers;
  if (config.tls_peers) {
    for_peers = TlsContext::load(files, &error);
  }
  std::shared_ptr<const TlsContext> for_clients;
  if (error.empty() && config.tls_port != 0) {
    files.peer_verification = peer_verification(config.tls_auth_clients);
    for_clients = TlsContext::load(files, &error);
  }
  if (error.empty()) {
    client_tls_ = std::move(for_clients);
    links_->set_tls(std::move(for_peers));
  }
  return error;
}

void Node::reload_tls() {
  const std::string error = load_tls(*config_);
  if (!error.empty()) {
    log_.warning("Could not reload the TLS certificates; keeping the previous ones: " + error);
  } else if (config_->uses_tls()) {
    log_.notice("Reloaded the TLS certificates and keys");
  }
}

// CONFIG SET and CONFIG REWRITE.

void Node::set_config(Requester requester,
                      std::vector<std::pair<std::string, std::string>> settings) {
  Config changed = *config_;
  std::string error = set_at_runtime(changed, settings);
  const auto sets = [&settings](std::string_view name) {
    return std::ranges::any_of(settings,
                               [name](const auto& set) { return lower_case(set.first) == name; });
  };
  const bool sets_password = sets("requirepass");
  const bool sets_events = sets("notify-keyspace-events");
  if (error.empty() && sets_password && document_ != nullptr &&
      std::ranges::find(document_->users, kDefaultUser, &CommittedUser::name) !=
          document_->users.end()) {
    error =
        "ERR CONFIG SET failed (possibly related to argument 'requirepass') - the default user is "
        "set for the whole cluster, by ACL SETUSER or ACL LOAD";
  }
  const DurabilityDirective durability =
      effective_durability(changed.durability, storage_.capabilities());
  if (error.empty() && durability < storage_.least_durability() && storage_.are_writes_held()) {
    error =
        "ERR CONFIG SET failed (possibly related to argument 'durability') - the disk is "
        "not writable";
  }
  if (error.empty() && durability < storage_.least_durability()) {
    record_durability(requester, std::move(settings), durability);
    return;
  }
  const auto touched_tls = std::find_if(settings.begin(), settings.end(), [](const auto& set) {
    return lower_case(set.first).starts_with("tls-");
  });
  if (error.empty() && touched_tls != settings.end()) {
    const std::string wrong = load_tls(changed);
    if (!wrong.empty()) {
      error = "ERR CONFIG SET failed (possibly related to argument '" + touched_tls->first +
              "') - Unable to update TLS configuration: " + wrong;
    }
  }
  if (error.empty()) {
    config_ = std::make_shared<const Config>(std::move(changed));
    log_.set_level(config_->loglevel);
    access_log_->set_entries_max(config_->acllog_max_len);
    membership_->set_read_quorum(config_->read_quorum, local_time());
    after_membership_step();
    post_to_all([config = config_](Worker& worker) { worker.set_config(config); });
    if (sets_password) {
      users_.apply_requirepass();
    }
    notifications_->set_config(*config_, sets_events);
    if (sets_events) {
      return notifications_->poll(
          PollQuery{}, [this, requester](const Tally&, bool) { answer_status(requester, ""); });
    }
  }
  answer_status(requester, error);
}

// Handles a CONFIG SET that weakens `durability`: saves the new level in the boot file, and only
// then applies the settings. After a crash, that file tells the node whether acknowledged writes
// may have been lost, so it must be updated before any write uses the weaker level.
void Node::record_durability(Requester requester,
                             std::vector<std::pair<std::string, std::string>> settings,
                             DurabilityDirective durability) {
  background_->post([this, requester, wanted = std::move(settings), durability,
                     record = storage_.prepare_durability(durability)] {
    const std::string error = storage_.directory().write(kBootFile, record);
    workers_.front()->post_job([this, requester, wanted, durability, error] {
      if (error.empty()) {
        storage_.commit_durability(durability);
        schedule_reopen_if_unsynced();
        set_config(requester, wanted);
        return;
      }
      answer_status(requester,
                    "ERR CONFIG SET failed (possibly related to argument 'durability') - " + error);
    });
  });
}

void Node::rewrite_config(Requester requester) {
  if (config_->config_file.empty()) {
    return answer_status(requester, "ERR The server is running without a config file");
  }
  background_->post([this, requester, config = config_] {
    const std::string error = rewrite_file(*config);
    workers_.front()->post_job([this, requester, error] {
      if (error.empty()) {
        log_.notice("CONFIG REWRITE executed with success.");
      } else {
        log_.warning("CONFIG REWRITE failed: " + error);
      }
      answer_status(requester, error);
    });
  });
}

// The admin pages.

std::string Node::open_admin() {
  if (config_->admin_port == 0) {
    return "";
  }
  AdminServer::Setup setup;
  setup.hosts = config_->bind;
  setup.port = config_->admin_port;
  const bool beyond_loopback =
      !std::all_of(config_->bind.begin(), config_->bind.end(), is_loopback);
  setup.access = [this, beyond_loopback] {
    return AdminAccess{users_.current().get(), beyond_loopback && users_.current()->login_needed()};
  };
  setup.is_untrusted = [this](int socket) { return is_untrusted(socket); };
  setup.ask = [this](AdminPage page, const AdminServer::Respond& respond) {
    answer_admin(page, respond);
  };
  std::string error;
  admin_ = AdminServer::open(workers_.front()->loop(), std::move(setup), &error);
  return error;
}

void Node::answer_admin(AdminPage page, const AdminServer::Respond& respond) {
  switch (page) {
    case AdminPage::kIndex:
      return respond(index_page());
    case AdminPage::kHealth:
      return respond(health_page());
    case AdminPage::kReadiness:
      return respond(readiness_page(why_not_ready()));
    case AdminPage::kMetrics:
      return sum_worker_metrics([this, respond](const WorkerMetrics& sum) {
        respond(metrics_page(metrics_snapshot(sum)));
      });
    case AdminPage::kRing:
      return sum_ring_metrics(
          [](Worker& worker, const MetricsAnswer& answer) { answer(worker.ring_metrics()); },
          [this, respond](RingMetrics&& sum) { respond(ring_page(ring_status(sum))); });
  }
}

/// Returns the reason that /readyz reports to load balancers, or an empty string if the node is
/// ready.
std::string Node::why_not_ready() const {
  if (stopping_) {
    return "stopping";
  }
  if (is_drained_) {
    return "drained: other nodes coordinate";
  }
  if (document_ == nullptr) {
    return "not in a cluster yet";
  }
  if (!is_startup_scan_done_) {
    return "loading: the stored records are being checked";
  }
  if (!ready_) {
    return "waiting for the clocks of other members";
  }
  return ready_timer_->active() ? "waiting for the other members" : "";
}

/// Returns the RESP3 reply to RING STATUS, or an empty string if the node has not joined a cluster.
std::string Node::ring_status(const RingMetrics& sum) const {
  if (document_ == nullptr) {
    return "";
  }
  ReplyWriter reply(RespVersion::kResp3);
  const RingView view{document_.get(), self_, shared_.member_statuses(), Loop::mono_us() / 1000};
  write_ring_status(reply, view,
                    {.read_quorum = config_->read_quorum,
                     .write_quorum = config_->write_quorum,
                     .sloppy_quorum = config_->sloppy_quorum,
                     .hints = hint_count(sum)});
  return std::string(reply.view());
}

// Membership and incoming frames.

LocalTime Node::local_time() {
  return {Loop::mono_us(), Loop::unix_ms()};
}

Address Node::announced(uint16_t announce_port, uint16_t port) const {
  return {config_->announce_host.empty() ? config_->bind.front() : config_->announce_host,
          announce_port != 0 ? announce_port : port};
}

MembershipConfig Node::membership_config() const {
  MembershipConfig config;
  config.name = config_->node_name;
  config.client_address = announced(config_->announce_port, config_->client_port());
  config.peer_address = announced(config_->announce_peer_port, config_->effective_peer_port());
  config.zone = config_->zone;
  config.weight = config_->weight;
  for (const SeedAddress& seed : config_->seeds) {
    config.seeds.push_back({seed.host, seed.port});
  }
  config.partition_count = config_->ring_partitions;
  config.replicas = config_->replicas;
  config.read_quorum = config_->read_quorum;
  config.request_timeout_ms = config_->request_timeout_ms;
  config.auto_join = config_->auto_join;
  for (const Keyspace& keyspace : config_->keyspaces) {
    static_cast<void>(put_keyspace(config.keyspaces, keyspace));
  }
  return config;
}

// Runs after each call into the Membership state machine. It passes queued link events to
// Membership, publishes the new state to the workers and schedules the next tick.
void Node::after_membership_step() {
  while (!link_changes_.empty()) {
    const auto changes = std::move(link_changes_);
    link_changes_.clear();
    for (const auto& [address, is_up] : changes) {
      if (is_up) {
        membership_->link_up(address, local_time());
      } else {
        membership_->link_down(address, local_time());
      }
    }
  }
  if (exit_code_ != 0) {
    return;
  }
  if (self_ == 0 && membership_->self() != 0) {
    update_hello();
  }
  const ClockSetting& clock = membership_->clock_setting();
  shared_.clock_offset_ms.store(clock.offset_ms, std::memory_order_relaxed);
  shared_.clock_base_ms.store(clock.base_ms, std::memory_order_relaxed);
  shared_.clock_error_ms.store(membership_->clock_error_ms(), std::memory_order_relaxed);
  if (document_ != nullptr) {
    announce_drain();
    if (is_startup_scan_done_) {
      membership_->set_bootstrapped(all_replicas_bootstrapped(), local_time());
    }
    if (is_startup_scan_done_ && !ready_ && !stopping_ && membership_->knows_time()) {
      begin_serving();
    }
    refresh_view();
    refresh_notifications_peers();
    compare_catalogs();
  }
  const uint64_t now_us = Loop::mono_us();
  gossip_.sample(now_us);
  if (now_us > links_swept_us_ + kLinkSweepUs) {
    links_swept_us_ = now_us;
    links_->forget_unused();
  }
  const uint64_t deadline_us = membership_->next_deadline_us();
  if (deadline_us == Liveness::kNever) {
    membership_timer_->stop();
  } else {
    membership_timer_->start(deadline_us > now_us ? (deadline_us - now_us) / 1000 + 1 : 0);
  }
}

void Node::replicas_changed() {
  if (membership_ && exit_code_ == 0) {
    after_membership_step();
  }
}

// Records one worker's progress in transferring partitions, and reports the combined progress to
// Membership. The node has finished only when all of its workers have.
void Node::report_replica_progress(uint8_t worker, MemberProgress progress) {
  worker_progress_[worker] = std::move(progress);
  MemberProgress sum = worker_progress_.front();
  for (size_t i = 1; i < worker_progress_.size(); ++i) {
    const MemberProgress& each = worker_progress_[i];
    sum.epoch = std::min(sum.epoch, each.epoch);
    sum.not_bootstrapped.insert(sum.not_bootstrapped.end(), each.not_bootstrapped.begin(),
                                each.not_bootstrapped.end());
    sum.is_departing |= each.is_departing;
  }
  std::sort(sum.not_bootstrapped.begin(), sum.not_bootstrapped.end());
  if (membership_ && exit_code_ == 0) {
    membership_->set_progress(std::move(sum), local_time());
    membership_timer_->start(0);
  }
}

void Node::change_ring(const RingChange& change,
                       std::function<void(std::string_view error, uint64_t epoch)> done) {
  const ChangeToken token = ++last_query_id_;
  ring_changes_[token] = std::move(done);
  membership_->request_change(token, change, local_time());
  after_membership_step();
}

void Node::commit_ring(std::function<void(std::string_view error, uint64_t epoch)> done) {
  const ChangeToken token = ++last_query_id_;
  ring_changes_[token] = std::move(done);
  membership_->commit_staged(token, local_time());
  after_membership_step();
}

void Node::clear_ring(std::function<void(std::string_view error, uint64_t epoch)> done) {
  const ChangeToken token = ++last_query_id_;
  ring_changes_[token] = std::move(done);
  membership_->clear_staged(token, local_time());
  after_membership_step();
}

void Node::change_done(ChangeToken token, std::string_view error, uint64_t epoch) {
  const auto found = ring_changes_.find(token);
  if (found != ring_changes_.end()) {
    const auto done = std::move(found->second);
    ring_changes_.erase(found);
    done(error, epoch);
  }
}

void Node::left(std::string_view why, bool restarts_empty) {
  log_.warning(why);
  if (restarts_empty) {
    next_run_.emplace();
  }
  stop();
}

void Node::fetch_config_from(NodeId holder) {
  if (membership_ && exit_code_ == 0) {
    membership_->fetch_config_from(holder, local_time());
  }
}

void Node::update_hello() {
  links_->set_hello({membership_->self(),
                     announced(config_->announce_peer_port, config_->effective_peer_port())});
}

bool Node::all_replicas_bootstrapped() const {
  return std::all_of(workers_.begin(), workers_.end(),
                     [](const auto& worker) { return worker->filling_copies() == 0; });
}

Node::LiveMembers Node::live_members() const {
  LiveMembers members;
  members.live.push_back(self_);
  if (all_replicas_bootstrapped() && !is_member_drained(self_)) {
    members.whole.push_back(self_);
  }
  for (const MemberView& member : membership_->others()) {
    if (member.is_up) {
      members.live.push_back(member.id);
      if (member.is_whole && !is_member_drained(member.id)) {
        members.whole.push_back(member.id);
      }
    }
  }
  return members;
}

std::vector<NodeId> Node::first_live_holders(const LiveMembers& members) const {
  const auto first_of = [](std::span<const NodeId> owners, const std::vector<NodeId>& among) {
    const auto found = std::find_first_of(owners.begin(), owners.end(), among.begin(), among.end());
    return found == owners.end() ? NodeId{0} : *found;
  };
  const Ring& ring = document_->ring;
  std::vector<NodeId> holders(ring.partition_count());
  for (uint32_t partition = 0; partition < ring.partition_count(); ++partition) {
    const std::span<const NodeId> owners = document_->serving_replicas(partition);
    const NodeId whole_holder = first_of(owners, members.whole);
    holders[partition] = whole_holder != 0 ? whole_holder : first_of(owners, members.live);
  }
  return holders;
}

void Node::refresh_view() {
  std::vector<MemberStatus> statuses = {{.id = self_,
                                         .up = true,
                                         .word = SwimState::kAlive,
                                         .incarnation = membership_->incarnation()}};
  for (const MemberView& member : membership_->others()) {
    statuses.push_back({.id = member.id,
                        .up = member.is_up,
                        .ping_sent_ms = static_cast<int64_t>(member.ping_sent_ms),
                        .pong_received_ms = static_cast<int64_t>(member.pong_received_ms),
                        .answered_ms = member.answered_us / 1000,
                        .word = member.word.state,
                        .incarnation = member.word.incarnation,
                        .phi = member.phi});
  }
  shared_.set_member_statuses(std::move(statuses));

  // Building the view iterates over all partitions, so skip it if its inputs are unchanged, as they
  // usually are.
  LiveMembers members = live_members();
  if (members_of_view_ == members && view_->document == document_ && view_->ready == ready_) {
    return;
  }
  ClusterView view{document_, self_, first_live_holders(members), ready_};
  members_of_view_ = std::move(members);
  if (view.document == view_->document && view.ready == view_->ready &&
      view.first_live_holders == view_->first_live_holders) {
    return;
  }
  view_ = std::make_shared<const ClusterView>(std::move(view));
  workers_.front()->set_view(view_);
  for (size_t i = 1; i < workers_.size(); ++i) {
    workers_[i]->post_job([&worker = *workers_[i], shown = view_] { worker.set_view(shown); });
  }
}

void Node::installed(std::shared_ptr<const ClusterConfig> document, NodeId self,
                     bool replicas_bootstrapping) {
  const bool is_first = document_ == nullptr;
  const auto before = std::exchange(document_, std::move(document));
  self_ = self;
  for (const Member& member : document_->members) {
    peer_addresses_[member.id] = member.peer_address;
  }
  links_->set_cluster(document_->cluster_id);
  update_hello();
  if (is_first) {
    migration_driver_.emplace(self_, static_cast<MigrationDriverPorts&>(*this));
    installs_missing_ = worker_count_;
    if (worker_count_ > 1) {
      // A key's worker depends only on its hash slot. The router therefore needs only the base
      // partition count, without the extra partitions of keyspaces that have their own replica
      // count.
      router_.emplace(document_->ring.slot_partitions());
      routed_.resize(worker_count_);
    }
  }
  if (document_->key_migration.is_under_way()) {
    migration_timer_->start(0, MigrationDriver::kTickMs);
  }
  warn_about_keyspaces(is_first ? Keyspaces{} : before->keyspaces, is_first);
  if (is_first || before->users != document_->users) {
    users_.refresh();
  }
  view_ = std::make_shared<const ClusterView>(ClusterView{document_, self_, {}, ready_});
  members_of_view_.reset();
  const ReplicaState fresh =
      replicas_bootstrapping ? ReplicaState::kBootstrapping : ReplicaState::kBootstrapped;
  const auto install = [this, is_first, fresh, view = view_](Worker& worker) {
    worker.set_cluster(view, fresh);
    if (is_first) {
      const Inventory inventory =
          worker.take_inventory(storage_.shutdown_marker(), [this](uint64_t records) {
            log_.notice("Checked " + std::to_string(records) + " stored records so far");
          });
      workers_.front()->post_job([this, inventory] { finish_install(inventory); });
    }
  };
  for (const auto& worker : workers_) {
    if (worker->index() == 0) {
      install(*worker);
    } else {
      worker->post_job([install, &target = *worker] { install(target); });
    }
  }
}

void Node::alive_changed(NodeId member, bool is_up) {
  if (const auto address = peer_addresses_.find(member);
      !is_up && address != peer_addresses_.end()) {
    links_->drop_large(address->second);
  } else if (address != peer_addresses_.end()) {
    scripts_->resync(member);
  }
  for (const auto& worker : workers_) {
    if (worker->index() == 0) {
      worker->set_alive(member, is_up);
    } else {
      worker->post_job([&target = *worker, member, is_up] { target.set_alive(member, is_up); });
    }
  }
}

// Finds the highest write timestamp on any worker and passes it to Membership. The query goes
// through the workers' mailboxes, so each worker first installs any cluster configuration that was
// sent to it earlier.
void Node::collect_stamp(StampToken token) {
  struct Gathering {
    size_t missing;
    Stamp highest = 0;
  };
  const auto collection = std::make_shared<Gathering>(Gathering{workers_.size()});
  post_to_all([this, token, collection](Worker& worker) {
    const Stamp highest = worker.driver() != nullptr ? worker.driver()->shard().highest_stamp() : 0;
    workers_.front()->post_job([this, token, collection, highest] {
      collection->highest = std::max(collection->highest, highest);
      if (--collection->missing == 0) {
        membership_->stamp_collected(token, collection->highest, local_time());
        after_membership_step();
      }
    });
  });
}

void Node::send(const Address& to, const MembershipMessage& message) {
  std::string payload;
  std::string frame;
  encode_membership(message, &payload);
  encode_frame(FrameKind::kMembership, {}, payload, &frame);
  if (std::holds_alternative<Gossip>(message)) {
    gossip_.sent(frame.size());
  }
  links_->send(to, frame);
}

void Node::log(kindred::LogLevel level, std::string_view text) {
  switch (level) {
    case kindred::LogLevel::kDebug:
      log_.debug(text);
      break;
    case kindred::LogLevel::kNotice:
      log_.notice(text);
      break;
    case kindred::LogLevel::kWarning:
      log_.warning(text);
      break;
  }
}

void Node::fatal(std::string_view text) {
  log_.warning("Fatal: " + std::string(text));
  exit_code_ = 1;
  workers_.front()->quit();
}

uint64_t Node::random() {
  return random_number();
}

void Node::link_up(const Address& address) {
  link_changes_.emplace_back(address, true);
  membership_timer_->start(0);
}

void Node::link_down(const Address& address) {
  link_changes_.emplace_back(address, false);
  membership_timer_->start(0);
}

/// Buffers a data frame that arrives before the workers have installed a cluster configuration.
void Node::buffer_early_frame(const LinkHello& from, const Frame& frame) {
  if (early_bytes_ + frame.payload.size() > kEarlyBytesMax) {
    return;  // The buffer is full, so drop the frame. Senders already tolerate lost frames.
  }
  early_bytes_ += frame.payload.size();
  early_frames_.push_back({from, frame.header, std::string(frame.payload)});
}

void Node::replay_early_frames() {
  early_bytes_ = 0;
  for (const EarlyFrame& early : std::exchange(early_frames_, {})) {
    if (early.header.origin.cluster_id == document_->cluster_id) {
      // Treat a malformed buffered frame as lost.
      static_cast<void>(frame_arrived(early.from, Frame{early.header, early.payload}));
    }
  }
}

bool Node::frame_arrived(const LinkHello& from, const Frame& frame) {
  if (known_peers_.size() < kPeersKnownMax && known_peers_.insert(from.node).second) {
    scripts_->request_missing(from);
    libraries_->send_digest(from.peer_address);
  }
  const bool is_data = frame.header.kind == FrameKind::kData;
  if (is_data && (document_ == nullptr || installs_missing_ > 0)) {
    buffer_early_frame(from, frame);
    return true;
  }
  if (document_ == nullptr && frame.header.kind != FrameKind::kMembership) {
    // Until this node has joined a cluster, it ignores everything except membership frames.
    return true;
  }
  switch (frame.header.kind) {
    case FrameKind::kData:
      // A new member may send requests before this node learns that it joined. Remember its address
      // for the replies.
      if (peer_addresses_.size() < kPeersKnownMax) {
        peer_addresses_.try_emplace(from.node, from.peer_address);
      }
      if (workers_.size() == 1) {
        workers_.front()->receive_frame(from.node, frame);
      } else {
        route_data(from.node, frame);
      }
      return true;
    case FrameKind::kMembership: {
      const std::optional<MembershipMessage> message = decode_membership(frame.payload);
      if (!message) {
        return false;
      }
      if (std::holds_alternative<Gossip>(*message)) {
        gossip_.received(kFrameHeaderBytes + frame.payload.size());
      }
      membership_->receive(from.peer_address, *message, local_time());
      after_membership_step();
      return true;
    }
    case FrameKind::kControl: {
      ControlMessage message;
      if (!decode_control(frame.payload, &message)) {
        return false;
      }
      answer_control(from, message);
      return true;
    }
    case FrameKind::kPublication:
      return notifications_->receive(from.node, frame.payload);
    case FrameKind::kHello:
    case FrameKind::kPart:
    case FrameKind::kPartsKept:
    case FrameKind::kPartsSkipped:
      break;  // PeerLinks handles these frames itself.
    case FrameKind::kChallenge:
    case FrameKind::kAnswer:
    case FrameKind::kWelcome:
      return false;  // These frames are valid only during the handshake.
  }
  return true;
}

void Node::frame_rejected(const std::string& from, std::string_view why) {
  log_.warning("Closed the link from " + from + ": " + std::string(why));
}

// The RING commands.

void Node::report_ring_metrics(Requester requester) {
  sum_ring_metrics(
      [](Worker& worker, const MetricsAnswer& answer) { answer(worker.ring_metrics()); },
      to_requester(requester));
}

void Node::repair(Requester requester, std::optional<PartitionIndex> partition) {
  sum_ring_metrics([partition](Worker& worker,
                               const MetricsAnswer& answer) { worker.repair(partition, answer); },
                   to_requester(requester));
}

MetricsAnswer Node::to_requester(Requester requester) {
  return [&asking = *workers_[requester.worker], token = requester.token](RingMetrics&& sum) {
    const auto taken = std::make_shared<RingMetrics>(std::move(sum));
    asking.post_job(
        [&asking, token, taken] { asking.hub().ring_metrics_done(token, std::move(*taken)); });
  };
}

// Runs `ask` on each worker's thread and passes the sum of the answers to `done` on this thread.
// Workers may answer asynchronously.
void Node::sum_ring_metrics(const std::function<void(Worker&, const MetricsAnswer&)>& ask,
                            const MetricsAnswer& done) {
  struct Sum {
    size_t missing;
    RingMetrics metrics_snapshot;
  };
  const auto sum = std::make_shared<Sum>(Sum{workers_.size(), {}});
  post_to_all([this, done, sum, ask](Worker& worker) {
    ask(worker, [this, done, sum](RingMetrics&& metrics_snapshot) {
      const auto taken = std::make_shared<RingMetrics>(std::move(metrics_snapshot));
      workers_.front()->post_job([done, sum, taken] {
        sum->metrics_snapshot.add(*taken);
        if (--sum->missing == 0) {
          done(std::move(sum->metrics_snapshot));
        }
      });
    });
  });
}

void Node::ask_ring_change(Requester requester, const RingRequest& request) {
  Worker& worker = *workers_[requester.worker];
  const auto done = [&worker, token = requester.token](std::string_view error, uint64_t epoch) {
    worker.post_job([&worker, token, text = std::string(error), epoch] {
      if (text.empty()) {
        worker.hub().number_done(token, epoch);
      } else {
        worker.hub().status_done(token, std::string(text));
      }
    });
  };
  RingChange change;
  change.node = request.node;
  change.replacement = request.replacement;
  change.now = request.now;
  change.force = request.force;
  switch (request.kind) {
    case RingRequest::kCommit:
      return commit_ring(done);
    case RingRequest::kClear:
      return clear_ring(done);
    case RingRequest::kJoin:
      change.kind = ChangeKind::kJoin;
      break;
    case RingRequest::kLeave:
      change.kind = ChangeKind::kLeave;
      break;
    case RingRequest::kRemove:
      change.kind = ChangeKind::kRemove;
      break;
    case RingRequest::kReplace:
      change.kind = ChangeKind::kReplace;
      break;
  }
  change_ring(change, done);
}

// Implements RING DRAIN. The peers are notified immediately, so that they direct cluster clients to
// other nodes before this node stops.
void Node::drain_node(Requester requester) {
  is_drained_ = true;
  post_to_all([](Worker& worker) {
    if (worker.driver() != nullptr) {
      worker.driver()->shard().yield();
    }
  });
  announce_drain();
  refresh_view();
  log_.notice("Drained: other nodes will coordinate requests from now on");
  answer_status(requester, "");
}

void Node::clear_gossip(Requester requester) {
  membership_->clear_gossip();
  after_membership_step();
  log_.notice("Cleared the gossip state of all members");
  answer_status(requester, "");
}

void Node::receive_drain_notice(NodeId member) {
  drained_until_us_[member] = Loop::mono_us() + kDrainNoticeUs;
  refresh_view();
}

// Tells the peers that RING DRAIN is in effect on this node. The announcement expires unless it is
// repeated, so the peers use the node again after it restarts.
void Node::announce_drain() {
  const uint64_t now_us = Loop::mono_us();
  if (!is_drained_ || now_us < drain_announced_us_ + kDrainNoticeUs / 4) {
    return;
  }
  drain_announced_us_ = now_us;
  std::string frame;
  encode_frame(FrameKind::kControl, origin(), encode_control(DrainNotice{}), &frame);
  for (const NodeId peer : live_members().live) {
    if (peer != self_) {
      send_frame(peer, frame);
    }
  }
}

bool Node::is_member_drained(NodeId member) const {
  const auto found = drained_until_us_.find(member);
  return member == self_ ? is_drained_
                         : found != drained_until_us_.end() && found->second > Loop::mono_us();
}

// Keyspace and database changes.

void Node::edit_cluster_config(Membership::ConfigEdit edit,
                               std::function<void(std::string_view error, uint64_t epoch)> done) {
  const ChangeToken token = ++last_query_id_;
  ring_changes_[token] = std::move(done);
  membership_->request_edit(token, std::move(edit), local_time());
  after_membership_step();
}

// Sets or deletes keyspaces. The client is answered once every worker uses the new cluster
// configuration.
void Node::change_keyspaces(Requester requester, const KeyspaceRequest& request) {
  const std::string& resolver = request.keyspace.resolver;
  if (request.kind == KeyspaceRequest::kSet && !resolvers_.knows(resolver)) {
    return answer_count(
        requester, "ERR unknown resolver '" + resolver + "'; known:" + known_names(resolvers_), 0);
  }
  const auto count = std::make_shared<uint64_t>(0);
  Keyspaces wanted = document_->keyspaces;
  if (apply_request(request, &wanted, count.get()).empty() &&
      KeyGroups(wanted) != KeyGroups(document_->keyspaces)) {
    return begin_key_migration(requester, std::move(wanted), *count);
  }
  edit_cluster_config(
      [request, count](ClusterConfig* next) {
        Keyspaces changed = next->keyspaces;
        std::string error = apply_request(request, &changed, count.get());
        if (next->key_migration.is_under_way() ||
            KeyGroups(changed) != KeyGroups(next->keyspaces)) {
          return std::string(kKeyMigrationUnderWay);
        }
        next->keyspaces = std::move(changed);
        return error;
      },
      [this, requester, count](std::string_view error, uint64_t /*epoch*/) {
        after_all_workers([this, requester, count, text = std::string(error)] {
          answer_count(requester, text, *count);
        });
      });
}

void Node::begin_key_migration(Requester requester, Keyspaces wanted, uint64_t count) {
  migration_driver_->begin(
      std::move(wanted),
      [this, requester, count](std::string_view error) {
        answer_count(requester, std::string(error), count);
      },
      Loop::mono_us() / 1000);
  migration_timer_->start(0, MigrationDriver::kTickMs);
}

void Node::tick_key_migration() {
  if (stopping_ || migration_driver_->is_idle()) {
    migration_timer_->stop();
  } else if (ready_) {
    migration_driver_->tick(Loop::mono_us() / 1000);
  }
}

NodeId Node::driver_for(NodeId named) {
  return is_node_reachable(named) ? named : std::ranges::min(live_members().live);
}

void Node::ask_members(uint64_t epoch, std::function<void(const MembersState&)> done) {
  notifications_->poll(
      {.kind = PollQuery::Kind::kState, .number = epoch},
      [then = std::move(done)](Tally tally, bool all_answered) {
        then({all_answered, tally[worker_state::kBehind] != 0, tally[worker_state::kWrites] != 0,
              tally[worker_state::kSweeps] != 0});
      });
}

void Node::migrate_all(std::function<void(bool ok, uint64_t keys)> done) {
  workers_.front()->hub().router().migrator().migrate_all(std::move(done));
}

void Node::swap_databases(Requester requester, uint8_t one, uint8_t other) {
  edit_cluster_config(
      [one, other, seen = std::make_shared<std::optional<ClusterConfig>>()](ClusterConfig* next) {
        // The edit may be retried. Remember the configuration of the first attempt, so that a retry
        // can recognise that its swap has already been applied.
        const ClusterConfig& first = *seen ? **seen : seen->emplace(*next);
        return kindred::swap_databases(one, other, first, next);
      },
      [this, requester](std::string_view error, uint64_t epoch) {
        if (!error.empty()) {
          return answer_status(requester, std::string(error));
        }
        answer_once_known(requester, epoch,
                          Loop::mono_us() + uint64_t{config_->request_timeout_ms} * 1000);
      });
}

// Replies to the client once the other members have version `epoch` of the cluster configuration,
// so that the change is visible on all nodes. If they are still behind at the deadline, it replies
// anyway.
void Node::answer_once_known(Requester requester, uint64_t epoch, uint64_t deadline_us) {
  ask_members(epoch, [this, requester, epoch, deadline_us](const MembersState& members) {
    if (members.any_behind && Loop::mono_us() < deadline_us) {
      return answer_once_known(requester, epoch, deadline_us);
    }
    answer_status(requester, "");
  });
}

// Calls `done` once all workers have processed the messages that are now in their mailboxes.
void Node::after_all_workers(const std::function<void()>& done) {
  const auto missing = std::make_shared<size_t>(workers_.size());
  post_to_all([this, missing, done](Worker&) {
    workers_.front()->post_job([missing, done] {
      if (--*missing == 0) {
        done();
      }
    });
  });
}

void Node::answer_count(Requester requester, const std::string& error, uint64_t count) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job([&worker, token = requester.token, error, count] {
    if (error.empty()) {
      worker.hub().number_done(token, count);
    } else {
      worker.hub().status_done(token, std::string(error));
    }
  });
}

void Node::warn_about_keyspaces(const Keyspaces& before, bool is_first) {
  for (const Keyspace& keyspace : document_->keyspaces) {
    const Keyspace* earlier = find_pattern(before, keyspace.pattern);
    const bool is_new = earlier == nullptr || earlier->resolver != keyspace.resolver;
    if ((is_new || is_first) && !resolvers_.knows(keyspace.resolver)) {
      log_.warning("Keyspace '" + std::string(key_name(keyspace.pattern)) +
                   "' names the resolver '" + keyspace.resolver +
                   "', which this node does not know: siblings of its keys stay unresolved here; "
                   "known:" +
                   known_names(resolvers_));
    }
  }
  if (!is_first) {
    return;
  }
  for (const Keyspace& keyspace : config_->keyspaces) {
    const Keyspace* committed = find_pattern(document_->keyspaces, keyspace.pattern);
    if (committed == nullptr || *committed != keyspace) {
      log_.warning("The cluster's settings for keyspace '" + keyspace.pattern +
                   "' differ from this node's directive, which applies only when forming a new "
                   "cluster; use KEYSPACE SET to change them");
    }
  }
}

// Notifications between nodes.

void Node::open_notifications() {
  NotificationService::Outlets outlets;
  outlets.send = [this](NodeId to, std::string_view payload) {
    std::string frame;
    encode_frame(FrameKind::kPublication, origin(), payload, &frame);
    send_frame(to, frame);
  };
  outlets.send_large = [this](NodeId to, std::string_view begin, const Value& rest) {
    send_large(to, large_frame_of(FrameKind::kPublication, origin(), begin, rest));
  };
  outlets.adopt_classes = [this](uint32_t classes) {
    if (classes == config_->notify_events) {
      return;
    }
    log_.notice("notify-keyspace-events is '" + event_classes_text(classes) +
                "' now, as it was set at another node");
    auto changed = std::make_shared<Config>(*config_);
    changed->notify_events = classes;
    config_ = std::move(changed);
    post_to_all([config = config_](Worker& worker) { worker.set_config(config); });
  };
  notifications_.emplace(workers_, shared_, std::move(outlets));
  notifications_->set_config(*config_, /*sets_events_for_all=*/false);
}

void Node::refresh_notifications_peers() {
  std::vector<NotificationPeer> peers;
  for (const MemberView& member : membership_->others()) {
    peers.push_back({member.id, member.is_up});
  }
  notifications_->set_peers(std::move(peers));
}

// Frame routing, and queries that span workers or nodes.

const Address* Node::peer_address_of(NodeId peer) const {
  const auto found = peer_addresses_.find(peer);
  return found != peer_addresses_.end() ? &found->second : nullptr;
}

void Node::send_frame(NodeId to, std::string_view frame) {
  const auto address = peer_addresses_.find(to);
  if (address != peer_addresses_.end()) {
    links_->send(address->second, frame);
  }
}

void Node::send_large(NodeId to, LargeFrame frame) {
  const auto address = peer_addresses_.find(to);
  if (address != peer_addresses_.end()) {
    links_->send_large(address->second, std::move(frame));
  }
}

void Node::send_progress_notice(NodeId waits, MessageId id) {
  send_frame(waits, control_frame(origin(), ProgressNotice{id}));
}

// Records that work on a key's large record is progressing, so that requests waiting for the key do
// not time out. All peers are notified, because any of them may have such a request.
void Node::note_key_progress(uint64_t key_hash) {
  if (key_hash == 0 || !shared_.transfers.key_moved(key_hash, Loop::mono_us()) || !is_running_) {
    return;
  }
  workers_.front()->post_job([this, key_hash] {
    for (const auto& [peer, address] : peer_addresses_) {
      send_progress_notice(peer, key_hash);
    }
  });
}

// Splits a peer's data frame into one frame per destination worker.
void Node::route_data(NodeId from, const Frame& frame) {
  if (!router_) {
    return;
  }
  const auto hand_over = [&](size_t worker) {
    if (routed_[worker].message_count() > 0) {
      std::string bytes(routed_[worker].finish(frame.header.origin));
      routed_[worker].clear();
      workers_.front()->send_to(static_cast<uint8_t>(worker), InboundFrame{from, std::move(bytes)});
    }
  };
  ShardDriver* own = workers_.front()->driver();
  if (own != nullptr && own->partitions().layers() > 1) {
    // Messages for worker 0 are not decoded a second time, so their keys need exact partition
    // numbers here. That requires the full partition map if some keyspaces have partitions of their
    // own.
    router_->set_partitions(own->partitions());
  }
  router_->start(frame);
  workers_.front()->refresh_now();
  const auto worker_of = [this](uint16_t partition) { return this->worker_of(partition); };
  while (const Message* message = router_->next()) {
    const uint8_t receiver = receiver_of(*message, worker_of);
    if (receiver == 0 && own != nullptr) {
      own->receive(from, *message);
    } else if (receiver != 0 && receiver < worker_count_ && !routed_[receiver].append(*message)) {
      hand_over(receiver);
      static_cast<void>(routed_[receiver].append(*message));
    }
  }
  for (size_t worker = 1; worker < workers_.size(); ++worker) {
    hand_over(worker);
  }
}

// A large frame holds a single message, so it is passed to its worker without copying.
bool Node::large_frame_arrived(const LinkHello& from, const Frame& frame,
                               const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (frame.header.kind != FrameKind::kData || document_ == nullptr || installs_missing_ > 0) {
    return frame_arrived(from, frame);
  }
  uint8_t receiver = 0;
  if (router_) {
    if (ShardDriver* own = workers_.front()->driver(); own != nullptr) {
      router_->set_partitions(own->partitions());
    }
    router_->start(frame);
    const Message* message = router_->next();
    if (message == nullptr || frame.header.message_count != 1) {
      return frame_arrived(from, frame);
    }
    receiver = receiver_of(*message, [this](uint16_t partition) { return worker_of(partition); });
    router_->release();
  }
  if (receiver == 0) {
    workers_.front()->receive_large(from.node, frame, assembled);
  } else if (receiver < worker_count_) {
    workers_.front()->send_to(receiver, InboundLargeFrame{from.node, assembled});
  }
  return true;
}

FrameOrigin Node::origin() const {
  return document_ == nullptr ? FrameOrigin{}
                              : FrameOrigin{document_->cluster_id, document_->generation};
}

void Node::flush(Requester requester, DatabaseSet databases) {
  const FlushToken token = ++last_query_id_;
  flushes_[token] = requester;
  membership_->request_flush(token, local_time(), databases);
  after_membership_step();
}

void Node::flush_done(FlushToken token, std::string_view error) {
  const auto found = flushes_.find(token);
  if (found == flushes_.end()) {
    return;
  }
  Worker& worker = *workers_[found->second.worker];
  worker.post_job([&worker, token = found->second.token, text = std::string(error)] {
    worker.hub().status_done(token, std::string(text));
  });
  flushes_.erase(found);
}

void Node::count_keys(Requester requester, DatabaseId database) {
  query_timer_->start(kQueryCheckMs, kQueryCheckMs);
  const uint32_t partitions = document_ != nullptr ? document_->ring.partition_count() : 0;
  key_counts_.begin(requester, database, partitions, config_->request_timeout_ms, Loop::mono_us());
}

// Returns the live nodes that store the partition. Nodes that are still copying their data come
// last, because their key counts may be incomplete. So do drained nodes.
std::vector<NodeId> Node::reachable_replicas(uint16_t partition) {
  const LiveMembers members = live_members();
  const std::span<const NodeId> owners = document_->serving_replicas(partition);
  std::vector<NodeId> in_reach;
  for (const std::vector<NodeId>* wanted : {&members.whole, &members.live}) {
    for (const NodeId owner : owners) {
      const bool is_new = std::find(in_reach.begin(), in_reach.end(), owner) == in_reach.end();
      if (is_new && std::find(wanted->begin(), wanted->end(), owner) != wanted->end()) {
        in_reach.push_back(owner);
      }
    }
  }
  return in_reach;
}

bool Node::is_node_reachable(NodeId node) {
  const std::vector<NodeId> live = live_members().live;
  return std::find(live.begin(), live.end(), node) != live.end();
}

void Node::ask_count(NodeId holder, uint64_t question, DatabaseId database,
                     std::vector<uint16_t> partitions) {
  if (holder == self_) {
    count_own_keys(database, partitions,
                   [this, question](uint64_t keys) { key_counts_.answered(question, keys); });
    return;
  }
  std::string frame;
  encode_frame(FrameKind::kControl, origin(),
               encode_control(CountKeys{question, std::move(partitions), database}), &frame);
  send_frame(holder, frame);
}

void Node::counted(Requester requester, uint64_t keys) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job(
      [&worker, token = requester.token, keys] { worker.hub().number_done(token, keys); });
}

void Node::count_failed(Requester requester, std::string_view error) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job([&worker, token = requester.token, text = std::string(error)] {
    worker.hub().status_done(token, std::string(text));
  });
}

// Counts the local live keys in `partitions`, then calls `done` asynchronously on this thread.
void Node::count_own_keys(DatabaseId database, const std::vector<uint16_t>& partitions,
                          const std::function<void(uint64_t)>& done) {
  struct Sum {
    size_t missing;
    uint64_t keys = 0;
  };
  const auto sum = std::make_shared<Sum>(Sum{workers_.size()});
  post_to_all([this, database, partitions, sum, done](Worker& worker) {
    const uint64_t keys =
        worker.driver() != nullptr ? worker.driver()->count_live_keys(database, partitions) : 0;
    workers_.front()->post_job([sum, done, keys] {
      sum->keys += keys;
      if (--sum->missing == 0) {
        done(sum->keys);
      }
    });
  });
}

void Node::expire_queries() {
  const uint64_t now_us = Loop::mono_us();
  key_counts_.tick(now_us);
  actor_names_.expire(now_us);
  backups_->expire(now_us);
  stop_idle_timer();
}

void Node::stop_idle_timer() {
  if (key_counts_.idle() && actor_names_.idle() && backups_->idle()) {
    query_timer_->stop();
  }
}

void Node::name_actors(Requester requester, std::vector<ActorId> actors) {
  const uint64_t id = ++last_query_id_;
  const uint64_t deadline_us = Loop::mono_us() + uint64_t{config_->request_timeout_ms} * 1000;
  query_timer_->start(kQueryCheckMs, kQueryCheckMs);
  const auto done = [this, requester](const std::vector<std::string>& names) {
    Worker& worker = *workers_[requester.worker];
    worker.post_job([&worker, token = requester.token, names] {
      worker.hub().keys_done(token, std::vector<std::string>(names));
    });
    stop_idle_timer();
  };
  actor_names_.begin(id, actors, deadline_us, done);
  find_own_actors(actors, [this, id](const std::vector<ActorId>& own) {
    actor_names_.add_result(id, self_, own);
  });
}

// Finds which of the writer IDs in `actors` are used by this node's replicas, and passes them to
// `done` asynchronously on this thread.
void Node::find_own_actors(const std::vector<ActorId>& actors,
                           const std::function<void(const std::vector<ActorId>&)>& done) {
  struct Found {
    size_t missing;
    std::vector<ActorId> own;
  };
  const auto found = std::make_shared<Found>(Found{workers_.size(), {}});
  post_to_all([this, actors, found, done](Worker& worker) {
    const std::vector<ActorId> own =
        worker.driver() != nullptr ? worker.driver()->own_actors(actors) : std::vector<ActorId>();
    workers_.front()->post_job([found, done, own] {
      found->own.insert(found->own.end(), own.begin(), own.end());
      if (--found->missing == 0) {
        done(found->own);
      }
    });
  });
}

void Node::answer_control(const LinkHello& from, const ControlMessage& message) {
  if (std::holds_alternative<DrainNotice>(message)) {
    receive_drain_notice(from.node);
    return;
  }
  if (scripts_->receive(from, message) || libraries_->receive(from, message)) {
    return;
  }
  if (const auto* work = std::get_if<ProgressNotice>(&message)) {
    shared_.transfers.moved(work->id, Loop::mono_us());
    shared_.transfers.moved(LargeRecordPorts::kAnyKey, Loop::mono_us());
    return;
  }
  if (const auto* reply = std::get_if<CountKeysReply>(&message)) {
    key_counts_.answered(reply->id, reply->keys);
    return;
  }
  if (const auto* actors = std::get_if<ActorsReply>(&message)) {
    actor_names_.add_result(actors->id, from.node, actors->own);
    return;
  }
  if (const auto* asked = std::get_if<MakeBackup>(&message)) {
    return backups_->serve(from, *asked);
  }
  if (const auto* made = std::get_if<BackupReply>(&message)) {
    return backups_->add_result(made->id, from.node, made->error, made->directory);
  }
  if (const auto* asked = std::get_if<ActorsRequest>(&message)) {
    find_own_actors(asked->actors, [this, id = asked->id,
                                    address = from.peer_address](const std::vector<ActorId>& own) {
      std::string frame;
      encode_frame(FrameKind::kControl, origin(), encode_control(ActorsReply{id, own}), &frame);
      links_->send(address, frame);
    });
    return;
  }
  const CountKeys& question = std::get<CountKeys>(message);
  count_own_keys(question.database, question.partitions,
                 [this, id = question.id, address = from.peer_address](uint64_t keys) {
                   std::string frame;
                   encode_frame(FrameKind::kControl, origin(),
                                encode_control(CountKeysReply{id, keys}), &frame);
                   links_->send(address, frame);
                 });
}

void Node::report_info(Requester requester, std::vector<std::string> sections) {
  sum_worker_metrics([this, requester, sections](const WorkerMetrics& sum) {
    Worker& asking = *workers_[requester.worker];
    asking.post_job(
        [&asking, token = requester.token, text = info_text(metrics_snapshot(sum), sections)] {
          asking.hub().text_done(token, std::string(text));
        });
  });
}

// Adds up the metrics of all workers, then calls `done` asynchronously on this thread.
void Node::sum_worker_metrics(const std::function<void(const WorkerMetrics&)>& done) {
  struct Sum {
    size_t missing;
    WorkerMetrics metrics_snapshot;
  };
  const auto sum = std::make_shared<Sum>(Sum{workers_.size(), {}});
  post_to_all([this, sum, done](Worker& worker) {
    const auto taken = std::make_shared<WorkerMetrics>(worker.metrics_snapshot());
    workers_.front()->post_job([sum, taken, done] {
      sum->metrics_snapshot.add(*taken);
      if (--sum->missing == 0) {
        done(sum->metrics_snapshot);
      }
    });
  });
}

NodeMetrics Node::metrics_snapshot(const WorkerMetrics& sum) const {
  NodeMetrics metrics_snapshot;
  metrics_snapshot.sum = sum;
  metrics_snapshot.links = links_->metrics();
  metrics_snapshot.gossip = gossip_;
  metrics_snapshot.swim = membership_->gossip_metrics();
  metrics_snapshot.version = version_;
  metrics_snapshot.node_name = membership_->record().name;
  metrics_snapshot.engine = config_->storage_engine;
  metrics_snapshot.durability =
      durability_word(effective_durability(config_->durability, storage_.capabilities()));
  metrics_snapshot.node_id = membership_->self();
  if (document_ != nullptr) {
    metrics_snapshot.cluster_id = document_->cluster_id;
    metrics_snapshot.ring_epoch = document_->epoch;
    metrics_snapshot.ring_hash = ring_hash(document_->ring);
    metrics_snapshot.members_up = membership_->members_up();
    metrics_snapshot.members_down = document_->members.size() - metrics_snapshot.members_up;
    const Member* holder = document_->find_member(sum.shard.reap_held_up_by);
    metrics_snapshot.reap_held_up_by = holder != nullptr ? holder->name : std::string();
  }
  metrics_snapshot.clock_error_ms = membership_->clock_error_ms();
  metrics_snapshot.clock_offset_ms = membership_->clock_offset_ms();
  metrics_snapshot.membership_rejected =
      membership_->metrics().foreign_messages + membership_->metrics().rejected_messages;
  metrics_snapshot.uptime_s = static_cast<uint64_t>(
      std::chrono::duration_cast<std::chrono::seconds>(std::chrono::steady_clock::now() - started_)
          .count());
  metrics_snapshot.startup_bytes = startup_bytes_;
  metrics_snapshot.config_file = config_->config_file;
  metrics_snapshot.unix_ms = Loop::unix_ms();
  metrics_snapshot.maxclients = config_->maxclients;
  const std::shared_ptr<const LibraryTable> libraries = libraries_->store()->table();
  metrics_snapshot.scripts = scripts_->store()->size();
  metrics_snapshot.functions = libraries->functions.size();
  metrics_snapshot.libraries = libraries->libraries.size();
  metrics_snapshot.client_bytes = shared_.sessions.client_memory.bytes();
  metrics_snapshot.client_bytes_max = workers_.front()->hub().settings().client_bytes_max;
  metrics_snapshot.rejected_connections = rejected_connections_;
  metrics_snapshot.inventory_damaged = inventory_damaged_ + storage_.salvaged_ranges_lost();
  metrics_snapshot.storage_trouble = storage_.worst_fault();
  metrics_snapshot.storage_error = storage_.fault_text();
  metrics_snapshot.saves = checkpoints_->metrics();
  if (metrics_snapshot.saves.begun_us != 0) {
    metrics_snapshot.save_runs_s = (Loop::mono_us() - metrics_snapshot.saves.begun_us) / 1'000'000;
  }
  metrics_snapshot.port = config_->client_port();
  metrics_snapshot.workers = worker_count_;
  metrics_snapshot.loading = !ready_;
  return metrics_snapshot;
}

// Backups, scripts, function libraries and users.

void Node::backup(Requester requester, const BackupRequest& request) {
  query_timer_->start(kBackupCheckMs, kBackupCheckMs);
  backups_->begin(++last_query_id_, request, to_requester(requester));
}

// Calls `done` on this thread once every worker's pending writes have reached the engines.
void Node::after_pending_writes(const std::function<void()>& done) {
  const auto missing = std::make_shared<size_t>(workers_.size());
  post_to_all([this, missing, done](Worker& worker) {
    const auto written = [this, missing, done] {
      workers_.front()->post_job([missing, done] {
        if (--*missing == 0) {
          done();
        }
      });
    };
    if (worker.driver() != nullptr) {
      worker.driver()->after_writes(written);
    } else {
      written();
    }
  });
}

void Node::save(Requester requester, bool in_background) {
  checkpoints_->save(in_background, [this, requester](const std::string& error) {
    answer_status(requester, error);
  });
}

void Node::answer_status(Requester requester, const std::string& error) {
  Worker& worker = *workers_[requester.worker];
  worker.post_job([&worker, token = requester.token, error] {
    worker.hub().status_done(token, std::string(error));
  });
}

void Node::keep_script(const Script& script) {
  scripts_->replicate(script);
}

void Node::replicate_script_flush() {
  scripts_->replicate_flush();
}

void Node::replicate_libraries(Requester requester, const LibraryUpdate& update) {
  libraries_->replicate(update, [this, requester](const std::string& error) {
    answer_status(
        requester,
        error.empty()
            ? ""
            : "ERR the change was applied, but this node could not save it to disk: " + error);
  });
}

/// Compares libraries and scripts with a random peer, to recover updates that were missed while a
/// link or node was down.
void Node::compare_catalogs() {
  const uint64_t now_us = Loop::mono_us();
  if (now_us < catalogs_compared_us_ + kCompareUs || document_->members.size() == 1) {
    return;
  }
  catalogs_compared_us_ = now_us;
  std::vector<NodeId> live_peers;
  for (const MemberStatus& status : shared_.member_statuses()) {
    if (status.id != self_ && status.up) {
      live_peers.push_back(status.id);
    }
  }
  if (!live_peers.empty()) {
    const NodeId peer = live_peers[random() % live_peers.size()];
    scripts_->send_digest(peer);
    send_frame(peer, control_frame(origin(), LibrariesDigest{libraries_->store()->digest()}));
  }
}

void Node::change_users(Requester requester, const UserChange& change) {
  users_.execute(change, [this, requester](const std::string& error, uint64_t count) {
    answer_count(requester, error, count);
  });
}

void Node::publish_users(std::shared_ptr<const Users> users, bool disconnect_changed) {
  post_to_all(
      [users, disconnect_changed](Worker& worker) { worker.set_users(users, disconnect_changed); });
}

}  // namespace kindred
