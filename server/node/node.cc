#include "server/node/node.h"

#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <fstream>
#include <thread>
#include <vector>

#include "protocol/peer/membership/node_record_codec.h"
#include "server/config/directives.h"
#include "server/config/resources.h"
#include "server/config/secrets.h"
#include "server/log/crash_report.h"
#include "server/node/disk/redis_files.h"
#include "server/node/process.h"
#include "server/storage/saved_replicas.h"

namespace kindred::node {
namespace {

constexpr uint64_t kReadyCheckMs = 20;
constexpr uint64_t kReadyWaitUsMax = 2'000'000;
constexpr uint64_t kStopSlackMs = 500;

/// Returns the number of worker threads. A persistent engine with one instance per worker divides
/// its data by worker for good, although a log group must be on one worker. It therefore gets one
/// worker, unless it has data that is already divided.
uint8_t workers_wanted(const config::Config& config, const plugins::EngineFactory* engine) {
  const plugins::Capabilities can =
      engine != nullptr ? engine->capabilities : plugins::Capabilities{};
  const uint8_t required = workers_required_by_data(config, can);
  if (can.thread_bound && can.persistent && required <= 1) {
    return 1;
  }
  return config.workers == 0 && required != 0
             ? required
             : config::worker_count(config, config::usable_cores(), !can.nonblocking);
}

bool has_other_members(const membership::NodeRecord& record) {
  return record.cluster_config != nullptr && record.cluster_config->members.size() > 1;
}

std::string client_endpoints(const config::Config& config) {
  if (config.client_port() == 0) {
    return "at " + config.unixsocket;
  }
  return "on port " + std::to_string(config.client_port()) +
         (config.unixsocket.empty() ? "" : " and at " + config.unixsocket);
}

/// Fails if the node would evict keys that its own `keyspace` directives exempt.
Result<> check_eviction_exemptions(const config::Config& config, const Keyspaces& committed) {
  for (const Keyspace& keyspace : config.keyspaces) {
    if (config.cache.evicts() && !keyspace.evict.value_or(true) &&
        is_evictable(committed, keyspace.pattern)) {
      return make_error(
          "keys that match '" + keyspace.pattern +
          "' would be evicted, because the keyspace directive applies only to a new cluster; "
          "start without that directive and without maxmemory, run KEYSPACE SET " +
          keyspace.pattern + " EVICT OFF, and then restore them");
    }
  }
  return {};
}

}  // namespace

Node::Node(const config::Config& config, std::string version, const plugins::Registry& engines,
           const plugins::ResolverRegistry& resolvers, logging::Log& log, const NextRun& inherited)
    : version_(std::move(version)),
      resolvers_(resolvers),
      log_(log),
      config_(std::make_shared<const config::Config>(config)),
      worker_count_(workers_wanted(config, engines.find(config.storage_engine))),
      storage_(config_, engines, worker_count_, inherited, log_),
      record_writer_(workers_.main_loop(), *this, log_,
                     [this](const std::string& bytes) {
                       return storage_.directory().write(kNodeRecordFile, bytes);
                     }),
      keyspaces_(context_, channel_, membership_, notifications_, resolvers_),
      runtime_config_(context_, config_,
                      {channel_, storage_, monitor_, listeners_, membership_, users_, *access_log_,
                       notifications_, health_, tls_roster_}) {}

Result<> Node::open() {
  KINDRED_TRY(users_.load());
  KINDRED_TRY(storage_.open(std::bind_front(&Node::start_users, this),
                            std::bind_front(&StorageMonitor::between_chunks, &monitor_)));
  logging::set_reported_users(users_.current()->names());
  make_components();
  access_log_->set_entries_max(config_->acllog_max_len);
  catalog_->load();
  make_workers();
  channel_.require_secret(users_.current()->is_restricted());
  channel_.open(*dispatcher_);
  KINDRED_TRY(listeners_.listen());
  KINDRED_TRY(admin_.emplace(context_, listeners_, users_, *status_).open());
  return set_redis_files_aside(*config_, log_);  // A start that fails leaves them alone.
}

int Node::run() {
  start();
  workers_.main_loop().run();
  // Close the peer links before the engine, so that other nodes stop forwarding requests here. Such
  // requests would get no answer, and their clients could not tell whether they had taken effect.
  channel_.close();
  disk_.stop();
  workers_.close();
  save_trees();
  backups_->stop();
  checkpoints_->stop_thread();
  background_.reset();
  const bool may_have_lost_writes = next_run_ && next_run_->replicas_bootstrapping;
  const Result<> closed = storage_.close(!state_.has_failed && !may_have_lost_writes);
  if (!closed && !may_have_lost_writes) {
    log_.warning(closed.error());
    state_.has_failed = true;
  }
  if (!config_->pidfile.empty()) {
    ::unlink(config_->pidfile.c_str());
  }
  if (!state_.has_failed && !next_run_) {
    log_.notice("Kindred is now ready to exit, bye bye...");
  }
  return state_.has_failed ? 1 : 0;
}

/// Applies the stored users. Returns an error if the node may not connect to the other members.
Result<> Node::start_users(const membership::NodeRecord& record) {
  users_.start(record.cluster_config.get());
  was_one_of_several_ = has_other_members(record);
  if (!was_one_of_several_) {
    return {};
  }
  const bool is_exposed =
      users_.current()->is_restricted() && config_->cluster_secret.value.empty();
  return is_exposed ? make_error(std::string(config::kUsersNeedSecret))
                    : config::check_peer_port(*config_);
}

// Creates the components that need the open data directory.
void Node::make_components() {
  TaskRunner& tasks = *this;
  catalog_.emplace(storage_.directory(), channel_.surveys(), tasks, log_, [this] {
    workers_.post_to_all(
        [](worker::Worker& worker) { worker.hub().scripts().engine().close_idle_runners(); });
  });
  Checkpoints::Sources sources;
  sources.after_pending_writes = [this](const std::function<void()>& done) {
    workers_.after_pending_writes(done);
  };
  sources.node_record = [this] {
    std::string record;
    peer::encode_node_record(membership_.state().record(), &record);
    return record;
  };
  sources.libraries_file = [this] {
    return catalog_->file_contents(catalog::CatalogKind::kLibraries);
  };
  sources.scripts_file = [this] { return catalog_->file_contents(catalog::CatalogKind::kScripts); };
  checkpoints_.emplace(context_, storage_, std::move(sources));
  backups_.emplace(context_, storage_, *checkpoints_, channel_);
  local_reporter_.emplace(
      context_, LocalReporter::Sources{version_, started_us_, membership_.state(), health_,
                                       *backups_, channel_, storage_, resolvers_});
  cluster_reporter_.emplace(context_, channel_.surveys(), membership_.state(), health_.state(),
                            tls_roster_);
  dispatcher_.emplace(context_, channel_, membership_, *catalog_);
  status_.emplace(context_, channel_,
                  NodeStatus::Sources{version_, started_us_, membership_, health_.state(), storage_,
                                      *checkpoints_, *backups_, listeners_, tls_roster_, *catalog_,
                                      [this] { return check_ready(); }});
}

void Node::make_workers() {
  shared_.sessions.audit = std::bind_front(&logging::Log::audit, &log_);
  shared_.sessions.is_directive = config::is_directive;
  shared_.sessions.recent_log = [this] { return log_.recent(); };
  shared_.sessions.advisor.set_log([this](std::string_view advice) { log_.notice(advice); });
  const worker::NodePorts ports{channel_, membership_, monitor_, log_};
  const WorkerService::NodeParts parts{
      membership_,       health_,       disk_,  *backups_,       *cluster_reporter_, keyspaces_,
      notifications_,    *checkpoints_, users_, runtime_config_, *status_,           *catalog_,
      [this] { stop(); }};
  const auto log_script = [this](int level, std::string_view text) {
    log_.write_limited(static_cast<config::LogVerbosity>(level), text);
  };
  for (uint8_t i = 0; i < workers_.size(); ++i) {
    worker::Worker& worker = workers_.add(
        {config_, storage_.engine_of(i), storage_.held_writes(), resolvers_, shared_, ports});
    session::SessionHub& hub = worker.hub();
    hub.attach(services_.emplace_back(worker, workers_, parts));
    hub.share_access_log(access_log_);
    hub.share_scripts(catalog_->store(), log_script);
    hub.set_users(users_.current());
  }
}

void Node::start() {
  background_.emplace();
  checkpoints_->start_thread();
  backups_->start();
  local_reporter_->start();
  for (const int number : {SIGTERM, SIGINT}) {
    signals_.emplace_back(workers_.main_loop(), number, [this] { stop(); });
  }
  signals_.emplace_back(workers_.main_loop(), SIGHUP, [this] { runtime_config_.reload_files(); });
  if (take_deferred_hangup()) {
    run_on_main([this] { runtime_config_.reload_files(); });
  }
  notifications_.set_config(*config_, /*sets_events_for_all=*/false);
  status_->record_startup_memory();
  write_pidfile();
  if (!config_->seeds.empty() || has_other_members(storage_.loaded_record())) {
    detach_daemon();  // Readiness depends on other nodes, which the caller may start only next.
  }
  workers_.start_threads();
  membership_.start(storage_.take_loaded_record());
  channel_.start();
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

void Node::run_startup_scan(worker::Worker& worker) {
  const storage::Inventory inventory =
      worker.take_inventory(storage_.shutdown_marker(), [this](uint64_t records) {
        log_.detail("Checked " + std::to_string(records) + " stored records so far");
      });
  if (storage_.salvaged_ranges_lost() != 0) {
    // A salvaged collection may lack pages, which a bootstrap does not notice.
    worker.driver()->shard().scrub_all(worker.state().now);
  }
  run_on_main([this, inventory] { finish_startup_scan(inventory); });
}

// Handles the result of one worker's startup scan of its stored records. After the last worker's
// result, the node starts processing data frames from peers. Runs on the main thread.
void Node::finish_startup_scan(const storage::Inventory& inventory) {
  KINDRED_ASSERT(scans_missing_ > 0, "Each worker must report its startup scan only once.");
  status_->add_damaged_records(inventory.damaged);
  if (inventory.status.code == plugins::StatusCode::kCorruption) {
    monitor_.engine_damaged(inventory.status.text());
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
  if (--scans_missing_ == 0) {
    storage_.delete_saved_trees(restored_replicas_);
    startup_scan_done_us_ = io::Loop::mono_us();
    majority_timer_.start(kReadyWaitUsMax / 1000);
    // Make `membership_` call membership_stepped(), which checks whether the node can now serve
    // clients.
    membership_.replicas_changed();
    disk_.start();
    dispatcher_->open_for_data();
  }
}

// Returns whether no member in reach has a newer cluster configuration. The wait for a majority
// begins after the startup scan, because no message is read during that.
bool Node::has_current_config() const {
  const membership::ConfigNumber own = membership::number_of(*channel_.cluster_config());
  size_t heard = 1;
  for (const membership::MemberView& member : membership_.state().others()) {
    if (member.is_up && member.config > own) {
      return false;
    }
    heard += member.is_up && member.config != membership::ConfigNumber{} ? 1 : 0;
  }
  return heard > channel_.cluster_config()->members.size() / 2 || !majority_timer_.active();
}

void Node::confirm_users() {
  is_confirming_users_ = true;
  workers_.after_queued_jobs([this] {
    // The caller may be a step of Membership, which must not be entered again.
    run_on_main([this] {
      state_.knows_users = true;
      users_.reconcile_requirepass();
      membership_.replicas_changed();
    });
  });
}

// Logs "Ready to accept connections". It first waits briefly for the other members, so that clients
// that connect immediately afterwards find a quorum.
void Node::announce_when_ready() {
  views_.refresh();
  const bool all_up = membership_.state().members_up() == channel_.cluster_config()->members.size();
  if (all_up || io::Loop::mono_us() > startup_scan_done_us_ + kReadyWaitUsMax) {
    ready_timer_.stop();
    log_.detail("Node " + membership_.state().record().name + " sees " +
                std::to_string(membership_.state().members_up()) + " of " +
                std::to_string(channel_.cluster_config()->members.size()) +
                " members, itself included");
    log_.detail("Ready to accept connections " + client_endpoints(*config_));
    notify_manager("READY=1");
    notify_upstart();
    detach_daemon();
  }
}

/// Fails with the reason that /readyz reports to load balancers, unless the node is ready.
Result<> Node::check_ready() {
  if (state_.is_stopping) {
    return make_error("stopping");
  }
  if (channel_.cluster_config() == nullptr) {
    return make_error("not in a cluster yet");
  }
  if (scans_missing_ != 0) {
    return make_error("loading: the stored records are being checked");
  }
  if (!state_.is_ready) {
    return make_error(membership_.state().knows_time() ? "waiting for the other members"
                                                       : "waiting for the clocks of other members");
  }
  return ready_timer_.active() ? make_error("waiting for the other members")
                               : health_.check_ready();
}

void Node::notify_manager(std::string_view state) {
  if (!notify_service_manager(state)) {
    log_.warning("can't send " + std::string(state) +
                 " to the service manager through NOTIFY_SOCKET");
  }
}

void Node::stop() {
  if (state_.is_stopping) {
    return;
  }
  state_.is_stopping = true;
  log_.notice("Shutting down: finishing the requests in flight");
  notify_manager("STOPPING=1");
  membership_.announce_stop();
  ready_timer_.stop();
  listeners_.close();
  // Shut down in two phases. A command in progress on one worker may need keys that belong to
  // another, so no worker may refuse requests until all workers have finished their commands.
  stop_workers(&worker::Worker::finish_in_flight, [this] {
    health_.announce_stop(
        [this] { stop_workers(&worker::Worker::drain, [this] { workers_.main_loop().stop(); }); });
  });
}

/// Runs one shutdown phase on every worker, then calls `next` on worker 0.
void Node::stop_workers(void (worker::Worker::*phase)(uint64_t, std::function<void()>),
                        const std::function<void()>& next) {
  const uint64_t timeout_ms = config_->request_timeout_ms + kStopSlackMs;
  workers_.await_all([phase, timeout_ms](worker::Worker& worker,
                                         const auto& done) { (worker.*phase)(timeout_ms, done); },
                     next);
}

void Node::restart_node(const NextRun& next, const std::string& why) {
  if (next_run_ || state_.is_stopping || state_.has_failed) {
    return;
  }
  if (const Result<> allowed = storage_.check_may_salvage(channel_.cluster_config().get());
      next.salvages && !allowed) {
    // A running node continues, because only the reads of the damaged parts fail.
    if (scans_missing_ != 0) {
      fatal(why + "; " + allowed.error());
    } else if (!std::exchange(has_logged_damage_, true)) {
      log_.warning(why + "; " + allowed.error());
    }
    return;
  }
  log_.warning(why + "; restarting the node");
  next_run_ = next;
  stop();
}

// Saves the Merkle trees and key counts. All workers must have stopped writing.
void Node::save_trees() {
  const bool is_clean_exit = !state_.has_failed && !next_run_ && scans_missing_ == 0;
  if (!is_clean_exit || storage_.are_writes_held() ||
      !storage::can_save_replicas(storage_.capabilities())) {
    return;
  }
  const record::ShutdownMarker mark{io::random_number(),
                                    channel_.cluster_config()->ring.partition_count(),
                                    channel_.cluster_config()->flush_stamp};
  const plugins::Status status =
      storage::save_replicas(storage_.engine_of(0), mark, [this](uint16_t partition) {
        const uint8_t owner = workers_.main().state().worker_of(partition);
        worker::ShardDriver* driver = workers_[owner].driver();
        return driver != nullptr ? driver->saved_replica(partition) : std::nullopt;
      });
  if (!status.ok()) {
    log_.warning("Could not save the Merkle trees, so the next startup will scan all records: " +
                 status.text());
  }
}

void Node::cluster_changed(const membership::ClusterConfig* before, bool replicas_bootstrapping) {
  const bool is_first = before == nullptr;
  keyspaces_.cluster_changed(before);
  if (is_first || before->settings != channel_.cluster_config()->settings ||
      before->log_groups.per_replica_set != channel_.cluster_config()->log_groups.per_replica_set) {
    runtime_config_.adopt_cluster_settings();
  }
  if (is_first) {
    if (const Result<> exempt = check_eviction_exemptions(*config_, cluster_config()->keyspaces);
        !exempt) {
      fatal(exempt.error());
    }
  }
  if (is_first || before->users != channel_.cluster_config()->users) {
    users_.refresh(state_.knows_users ? access::Replacement::kEdit : access::Replacement::kJoin);
  }
  const core::ReplicaState initial = replicas_bootstrapping ? core::ReplicaState::kBootstrapping
                                                            : core::ReplicaState::kBootstrapped;
  workers_.run_on_all([this, is_first, initial, is_admitted = membership_.state().is_admitted(),
                       view = views_.reset()](worker::Worker& worker) {
    worker.set_cluster(view, initial);
    worker.driver()->shard().set_admitted(is_admitted);
    if (is_first) {
      run_startup_scan(worker);
    }
  });
}

void Node::alive_changed(NodeId member, bool is_up) {
  if (const membership::Address* address = channel_.peer_address_of(member)) {
    if (is_up) {
      catalog_->resync(member);
    } else {
      channel_.links().drop_large(*address);
      health_.member_down(member);
    }
  }
  workers_.run_on_all([member, is_up](worker::Worker& worker) { worker.set_alive(member, is_up); });
}

void Node::distance_changed(NodeId member, uint64_t distance_us) {
  channel_.set_distance(member, distance_us);
  const auto network_ms = static_cast<uint32_t>(membership::kRoundTripsPerRequest *
                                                membership_.state().farthest_us() / 1000);
  workers_.run_on_all([member, distance_us, network_ms](worker::Worker& worker) {
    worker.hub().set_network_time(network_ms);
    if (worker.driver() != nullptr) {
      worker.driver()->shard().set_distance(member, distance_us);
    }
  });
}

void Node::membership_stepped() {
  users_.adopt_committed(
      membership_.state().record().cluster_config,
      state_.knows_users ? access::Replacement::kEdit : access::Replacement::kJoin);
  if (scans_missing_ == 0) {
    membership_.set_bootstrapped(workers_.all_replicas_bootstrapped());
    if (!is_confirming_users_ && has_current_config()) {
      confirm_users();
    }
    if (!state_.is_ready && !state_.is_stopping && !state_.has_failed && state_.knows_users &&
        membership_.state().knows_time()) {
      // Clients are served only once the clock is synchronized with the cluster, because a wrong
      // local clock would produce wrong expiry times.
      state_.is_ready = true;
      ready_timer_.start(0, kReadyCheckMs);
    }
  }
  std::vector<survey::Peer> peers;
  for (const membership::MemberView& member : membership_.state().others()) {
    peers.push_back({member.id, member.is_up, member.distance.is_remote()});
  }
  if (channel_.surveys().set_members(channel_.self_id(), std::move(peers))) {
    notifications_.peers_changed();
    tls_roster_.peers_changed();
  }
  notifications_.set_distance(membership_.state().farthest_us());
  health_.refresh();
  catalog_->compare_periodically();
}

void Node::left(std::string_view why, bool restarts_empty) {
  log_.warning(why);
  if (restarts_empty) {
    next_run_.emplace();
  }
  stop();
}

void Node::fatal(std::string_view text) {
  log_.warning("Fatal: " + std::string(text));
  state_.has_failed = true;
  workers_.main_loop().stop();
}

void Node::publish_users(std::shared_ptr<const access::Users> users, access::Replacement why) {
  logging::set_reported_users(users->names());
  if (admin_) {
    admin_->users_changed();
  }
  // This can close links, so it must not happen while one of them is delivering a frame.
  run_on_main([this, users] { channel_.require_secret(users->is_restricted()); });
  workers_.post_to_all(
      [users, why](worker::Worker& worker) { worker.hub().set_users(users, why); });
}

bool Node::may_have_old_users() {
  if (state_.knows_users || config_->cluster_secret.value.empty()) {
    return false;  // A cluster without a secret has no users.
  }
  // A node that awaits its admission is protected by its own password, if it has one.
  return was_one_of_several_ || (!config_->seeds.empty() && !users_.current()->login_needed());
}

bool Node::has_peers() {
  return !config_->seeds.empty() || has_other_members(membership_.state().record()) ||
         !membership_.state().waiting_nodes().empty();
}

}  // namespace kindred::node
