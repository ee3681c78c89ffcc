#include "server/node/node.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>
#include <thread>

#include "protocol/membership/node_record_codec.h"
#include "server/metrics/process_metrics.h"
#include "server/node/backup_files.h"
#include "server/node/boot.h"
#include "server/node/service_manager.h"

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

}  // namespace

Node::Node(Setup setup)
    : version_(std::move(setup.version)),
      registry_(*setup.engines),
      resolvers_(*setup.resolvers),
      log_(*setup.log),
      config_(std::make_shared<const Config>(std::move(setup.config))),
      worker_count_(workers_wanted(*config_, registry_.find(config_->storage_engine))),
      view_(std::make_shared<const ClusterView>()),
      inherited_(setup.inherited) {}

Node::~Node() = default;

std::unique_ptr<Node> Node::open(Setup setup, std::string* error) {
  std::unique_ptr<Node> node(new Node(std::move(setup)));
  *error = node->make_users();
  if (error->empty()) {
    *error = node->open_engines();
  }
  if (error->empty()) {
    node->users_ = node->effective_users(node->loaded_record_.document.get());
    node->note_saved();
    node->access_log_->set_entries_max(node->config_->acllog_max_len);
    node->load_scripts();
    node->load_libraries();
    node->make_workers();
    *error = node->listen();
  }
  return error->empty() ? std::move(node) : nullptr;
}

void Node::make_workers() {
  shared_.sessions.advisor.set_log([this](std::string_view advice) { log_.notice(advice); });
  troubles_.assign(worker_count_, StorageFault::kNone);
  for (uint8_t i = 0; i < worker_count_; ++i) {
    Worker::Setup setup;
    setup.index = i;
    setup.worker_count = worker_count_;
    setup.config = config_;
    setup.users = users_;
    setup.resolvers = &resolvers_;
    setup.access_log = access_log_;
    setup.log_client_closed = [this](std::string_view reason) {
      if (!reason.empty()) {
        log_.notice("Client closed: " + std::string(reason));
      }
    };
    setup.scripts = scripts_;
    setup.libraries = libraries_;
    setup.log_script = [this](int level, std::string_view text) {
      log_.write(static_cast<LogVerbosity>(level), text);
    };
    setup.held_writes = held_writes_ ? &*held_writes_ : nullptr;
    plugins::Engine& engine = *engines_[engines_.size() > 1 ? i : 0];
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
  return config_->protected_mode && users_->default_user().needs_no_password() &&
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
  backup_thread_.emplace();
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
  membership_->start(std::move(loaded_record_), local_time());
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
  backup_thread_.reset();
  background_.reset();
  const std::string error = close_engines();
  if (!error.empty() && (!next_run_ || !next_run_->replicas_bootstrapping)) {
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
  known_copies_ += inventory.known_replicas;
  if (--installs_missing_ == 0) {
    delete_saved_trees();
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

// Syncs and closes the engines. A shutdown is recorded as clean only after all writes are on disk,
// regardless of the durability setting.
std::string Node::close_engines() {
  // If the disk has been unwritable since startup, nothing has changed. There is then nothing to
  // sync, and the existing boot file is still accurate.
  const bool has_new_writes = !are_writes_held();
  for (const auto& engine : engines_) {
    plugins::Status status;
    if (engine_capabilities_.can_sync && has_new_writes) {
      status = engine->apply(plugins::WriteBatch(), plugins::Durability::kGroup);
    }
    if (status.ok()) {
      status = engine->close();
    }
    if (!status.ok()) {
      return "closing the storage engine: " + status.text();
    }
  }
  if (exit_code_ != 0 || !has_new_writes || (next_run_ && next_run_->replicas_bootstrapping)) {
    return "";
  }
  BootRecord clean = boot_record(least_durability_);
  clean.clean_stop = true;
  return directory_->write(kBootFile, encode_boot_record(clean));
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
    const std::string error = directory_->write(kNodeRecordFile, content);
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

}  // namespace kindred
