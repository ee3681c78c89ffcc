#include "server/node/worker.h"
#include "replication/membership/cluster_clock.h"

#include <algorithm>
#include <utility>

#include "protocol/record/key.h"
#include "server/config/machine_memory.h"
#include "server/node/boot.h"
#include "server/node/random_number.h"
#include "server/storage/direct_store.h"
#include "server/storage/threaded_store.h"

namespace kindred {

namespace {

constexpr unsigned kReadersPerWorker = 2;
constexpr uint64_t kIdleCheckMs = 1000;
constexpr uint32_t kLoginDelayMs = 100;
/// The cached large collections of all workers may use at most 1/kLargeShare of the memory.
constexpr uint64_t kLargeShare = 8;
// Cached huge collections (kHugeElements or more) have a separate limit of 1/kHugeShare of the
// memory.
constexpr uint64_t kHugeShare = 4;

bool syncs_all(const Config& config, const plugins::Capabilities& engine) {
  return effective_durability(config.durability, engine) == DurabilityDirective::kGroup;
}

/// Creates the worker's store. The store may recover from a storage error by itself only if every
/// write is synced to disk before it is acknowledged. Otherwise the error may have lost
/// acknowledged writes, so the node must restart and copy its data from other replicas.
std::unique_ptr<StateStore> make_store(plugins::Engine& engine, const Config& config,
                                       HeldWrites* held, std::function<void()> wake,
                                       DirectStore::RunInBackground run_in_background) {
  const plugins::Capabilities capabilities = engine.capabilities();
  if (capabilities.nonblocking) {
    auto store =
        std::make_unique<DirectStore>(engine, std::move(wake), std::move(run_in_background));
    // With the memory engine, large collections can stay outside the engine, which avoids
    // serializing them. They would then escape the engine's size limit (its only setting), so do
    // this only if no limit is set.
    if (config.storage_engine == "memory" && config.engine_settings.empty()) {
      store->keep_collections();
    }
    return store;
  }
  return std::make_unique<ThreadedStore>(engine, kReadersPerWorker, std::move(wake),
                                         syncs_all(config, capabilities), held);
}

Durability durability_of(const Config& config, const plugins::Capabilities& engine) {
  switch (effective_durability(config.durability, engine)) {
    case DurabilityDirective::kNone:
      return Durability::kMemory;
    case DurabilityDirective::kAsync:
      return Durability::kLogged;
    case DurabilityDirective::kGroup:
      return Durability::kSynced;
  }
  return Durability::kMemory;
}

/// Returns the bits of a request token that identify the client connection: its worker and its
/// session. The token must have been tagged by with_origin().
ConnectionId connection_of(ClientToken token) {
  return token >> (TokenParts::kSlotBits + TokenParts::kPartBits);
}

/// Returns the interval at which anti-entropy and tombstone cleanup run. Tombstone cleanup runs
/// even if anti-entropy is disabled.
uint64_t cycle_interval_ms(const Config& config) {
  const uint32_t asked_ms = config.anti_entropy_interval_ms;
  return asked_ms != 0 ? asked_ms : std::clamp<uint64_t>(config.tombstone_grace_ms, 1000, 10'000);
}

}  // namespace

Worker::Worker(const Setup& setup, plugins::Engine& engine, NodeShared& shared,
               NodeControl& control, std::vector<std::unique_ptr<Worker>>& workers)
    : setup_(setup),
      engine_(engine),
      shared_(shared),
      control_(control),
      workers_(workers),
      config_(setup.config),
      view_(std::make_shared<ClusterView>()),
      engine_capabilities_(engine.capabilities()),
      wakeup_(loop_,
              [this] {
                take_changed_keys();
                take_mail();
              }),
      mailbox_([this] { wakeup_.wake(); }),
      changed_keys_([this] { wakeup_.wake(); }),
      outboxes_(setup.worker_count),
      store_(make_store(
          engine, *setup.config, setup.held_writes, [this] { wakeup_.wake(); },
          std::bind_front(&Worker::run_in_background, this))),
      settings_(session_settings()),
      hub_(settings_, shared.sessions, random_number()),
      service_(*this),
      clients_(
          loop_, hub_, shared.large_value_throttle, [this] { before_commands(); },
          [this](std::string_view reason) {
            shared_.client_count.fetch_sub(1, std::memory_order_relaxed);
            setup_.log_client_closed(reason);
          }),
      tick_(loop_,
            [this] {
              driver_->shard().tick(refresh_now());
              update_bootstrap_count();
              check_rebuilt_trees();
              if (!driver_->shard().needs_tick()) {
                tick_.stop();
              }
            }),
      idle_check_(loop_,
                  [this] {
                    const uint64_t timeout_ms = uint64_t{config_->timeout_s} * 1000;
                    clients_.close_idle(refresh_now().cluster_ms - timeout_ms);
                  }),
      cycle_time_(loop_,
                  [this] {
                    if (config_->anti_entropy_interval_ms != 0) {
                      driver_->shard().start_anti_entropy(refresh_now());
                    }
                    driver_->shard().start_reaping(refresh_now());
                  }),
      pause_end_(loop_, [this] { hub_.end_pause(); }),
      notifications_time_(loop_, [this] { on_notifications_time(); }),
      deferred_writes_time_(loop_, [this] { store_->release_deferred_writes(); }),
      large_work_time_(loop_, [this] { report_large_work(); }),
      iteration_hook_(loop_, [this] { end_turn(); }) {
  refresh_now();
  hub_.attach(service_);
  hub_.share_access_log(setup.access_log);
  hub_.share_scripts(setup.scripts, setup.libraries, setup.log_script);
  hub_.set_users(setup.users);
  update_throttle();
  watch_idle_clients();
}

/// Applies large-value-rate. Disk writes are throttled only if clients wait for them to be synced.
/// Otherwise clients could write faster than the throttled rate, and their writes would pile up in
/// memory.
void Worker::update_throttle() {
  shared_.large_value_throttle.set_rate(config_->large_value_bytes_per_s, syncs_writes());
}

bool Worker::syncs_writes() const {
  return syncs_all(*config_, engine_capabilities_);
}

void Worker::watch_idle_clients() {
  if (config_->timeout_s == 0) {
    idle_check_.stop();
  } else {
    idle_check_.start(kIdleCheckMs, kIdleCheckMs);
  }
}

/// Starts or adjusts the timer for anti-entropy and tombstone cleanup. Does nothing until the shard
/// has been created.
void Worker::schedule_cycles() {
  const uint64_t interval_ms = driver_ ? cycle_interval_ms(*config_) : 0;
  if (interval_ms == cycle_interval_ms_) {
    return;
  }
  cycle_interval_ms_ = interval_ms;
  cycle_time_.start(interval_ms, interval_ms);
}

Worker::~Worker() {
  join();
}

void Worker::start_thread() {
  thread_ = std::thread([this] { loop_.run(); });
}

void Worker::join() {
  if (thread_.joinable()) {
    thread_.join();
  }
}

Now Worker::refresh_now() {
  now_.mono_us = Loop::mono_us();
  const ClockSetting clock{shared_.clock_offset_ms.load(std::memory_order_relaxed),
                           shared_.clock_base_ms.load(std::memory_order_relaxed)};
  now_.cluster_ms = clock.cluster_ms({now_.mono_us, Loop::unix_ms()});
  if (driver_) {
    driver_->shard().set_measured_clock_error(
        shared_.clock_error_ms.load(std::memory_order_relaxed));
  }
  return now_;
}

SessionSettings Worker::session_settings() const {
  SessionSettings settings;
  settings.request_limits.proto_max_bulk_len =
      static_cast<int64_t>(config_->proto_max_bulk_len_bytes);
  settings.request_limits.query_buffer_limit = config_->client_query_buffer_limit_bytes;
  settings.login_delay_ms = kLoginDelayMs;
  const auto& [normal, replica, pubsub] = config_->output_limits;
  settings.output_limit = {normal.hard_bytes, normal.soft_bytes, normal.soft_s};
  settings.pubsub_output_limit = {pubsub.hard_bytes, pubsub.soft_bytes, pubsub.soft_s};
  settings.client_bytes_max = client_bytes_max(*config_);
  settings.notify_events = config_->notify_events;
  settings.tracked_keys_max = config_->tracking_table_max_keys;
  settings.workers = setup_.worker_count;
  settings.read_quorum = static_cast<uint8_t>(config_->read_quorum);
  settings.durable_quorum = static_cast<uint8_t>(config_->durable_quorum);
  settings.write_quorum = static_cast<uint8_t>(config_->write_quorum);
  settings.slow_log_us = config_->slowlog_log_slower_than_us;
  settings.slow_log_length_max = config_->slowlog_max_len;
  settings.request_timeout_ms = config_->request_timeout_ms;
  settings.sloppy_quorum = config_->sloppy_quorum;
  settings.strict_pipeline_order = config_->strict_pipeline_order;
  settings.busy_script_ms = config_->busy_reply_threshold_ms;
  return settings;
}

void Worker::set_config(std::shared_ptr<const Config> config) {
  config_ = std::move(config);
  settings_ = session_settings();
  update_throttle();
  watch_idle_clients();
  if (!syncs_writes()) {
    store_->expect_unsynced();
  }
  if (driver_) {
    driver_->shard().set_config(shard_config());
  }
  schedule_cycles();
}

ShardConfig Worker::shard_config() const {
  ShardConfig config;
  config.shard_index = setup_.index;
  config.shard_count = setup_.worker_count;
  config.quorum.read = static_cast<uint8_t>(config_->read_quorum);
  config.quorum.write = static_cast<uint8_t>(config_->write_quorum);
  config.quorum.durable = static_cast<uint8_t>(config_->durable_quorum);
  config.quorum.is_sloppy = config_->sloppy_quorum;
  config.tombstone_grace_ms = config_->tombstone_grace_ms;
  config.hint_ttl_ms = config_->hint_ttl_ms;
  config.hint_bytes_max = config_->hint_store_bytes_max;
  config.hint_bytes_per_s = config_->hint_bytes_per_s;
  config.background_bytes_per_s = config_->background_bytes_per_s;
  config.background_p99_target_us = config_->background_p99_target_us;
  config.durability = durability_of(*config_, engine_capabilities_);
  config.engine_can_sync = engine_capabilities_.can_sync;
  config.request_timeout_ms = config_->request_timeout_ms;
  config.siblings_max = config_->max_siblings;
  config.value_bytes_max = config_->proto_max_bulk_len_bytes;
  config.large_bytes_max = std::min<uint64_t>(
      config.large_bytes_max, usable_memory_bytes() / (kLargeShare * setup_.worker_count));
  config.huge_bytes_max = usable_memory_bytes() / (kHugeShare * setup_.worker_count);
  return config;
}

void Worker::set_cluster(std::shared_ptr<const ClusterView> view,
                         ReplicaState initial_replica_state) {
  view_ = std::move(view);
  refresh_now();
  if (!driver_) {
    ShardConfig config = shard_config();
    config.id_seed = random_number();
    driver_.emplace(config, view_->self, *store_, *setup_.resolvers, *this);
  }
  driver_->set_cluster(view_->document, initial_replica_state);
  driver_->shard().set_knows_time(view_->ready);
  hub_.refresh();
  hub_.renew_waits();
  refresh_notifications();
  update_bootstrap_count();
  report_transfer_progress();
  schedule_cycles();
}

Inventory Worker::take_inventory(const std::optional<ShutdownMarker>& save,
                                 const std::function<void(uint64_t)>& progress) {
  Shard& shard = driver_->shard();
  const Now at_start = refresh_now();
  const bool has_save = save && fits(*save, *view_->document);
  std::vector<std::pair<std::string, KeyRef>> damaged;
  InventoryVisitor taker;
  taker.wanted = [this](uint32_t partition) {
    return worker_of(static_cast<uint16_t>(partition)) == setup_.index;
  };
  taker.knows = [&](uint32_t wanted) {
    const auto partition = static_cast<uint16_t>(wanted);
    SavedReplica saved;
    return has_save && load_saved_replica(engine_, *save, partition, &saved) &&
           shard.restore_replica(partition, std::move(saved));
  };
  taker.found = [&](const KeyRef& key, const State& state) {
    shard.count_existing(key, state, at_start);
  };
  taker.damaged = [&](const KeyRef& key) { damaged.emplace_back(key.key, key); };
  taker.progress = progress;
  Inventory inventory = kindred::take_inventory(engine_, view_->document->partitions(), taker);
  if (!inventory.status.ok()) {
    // The scan failed partway, so do not report the damaged records to the shard. The shard would
    // respond by rewriting the partition's stored tombstone cleanup state, which it may not have
    // read yet.
    damaged.clear();
  }
  for (auto& [bytes, key] : damaged) {
    key.key = bytes;
    shard.found_corrupt(key);
  }
  store_->flush();
  update_bootstrap_count();
  is_inventory_taken_ = true;
  for (StepMail& mail : std::exchange(early_steps_, {})) {
    handle(mail);
  }
  refresh_notifications();
  report_transfer_progress();
  return inventory;
}

// Reports the progress of this worker's partition transfers to the node. Nothing is reported until
// the stored records have been scanned at startup, because the scan may find data that still has to
// be handed to other nodes.
void Worker::report_transfer_progress() {
  is_progress_due_ = false;
  if (!is_inventory_taken_) {
    return;
  }
  MemberProgress progress;
  progress.epoch = view_->document->epoch;
  progress.is_departing = !driver_->shard().is_ready_to_leave();
  for (const Transfer& transfer : driver_->shard().transfers()) {
    if (transfer.state != ReplicaState::kHandingOff) {
      progress.not_bootstrapped.push_back(transfer.partition);
    }
  }
  workers_.front()->post_job(
      [&control = control_, index = setup_.index, told = std::move(progress)]() mutable {
        control.report_replica_progress(index, std::move(told));
      });
}

void Worker::update_bootstrap_count() {
  const uint32_t filling = driver_->shard().copies().count(ReplicaState::kBootstrapping);
  const uint32_t before = filling_copies_.exchange(filling, std::memory_order_relaxed);
  if ((before == 0) != (filling == 0)) {
    workers_.front()->post_job([&control = control_] { control.replicas_changed(); });
  }
}

void Worker::close_storage() {
  if (driver_) {
    driver_->shard().seal();
  }
  store_->stop();
}

std::optional<SavedReplica> Worker::saved_copy(uint16_t partition) {
  const bool is_known = is_inventory_taken_ && store_->failed_writes() == 0;
  return is_known ? driver_->shard().saved_copy(partition) : std::nullopt;
}

void Worker::check_rebuilt_trees() {
  const uint64_t mended = driver_->shard().metrics().mended_copies;
  if (const uint64_t newly_rebuilt = mended - std::exchange(rebuilt_trees_reported_, mended);
      newly_rebuilt != 0) {
    workers_.front()->post_job(
        [&control = control_, newly_rebuilt] { control.report_rebuilt_trees(newly_rebuilt); });
  }
}

void Worker::storage_changed(StorageFault storage_fault, std::string_view text) {
  workers_.front()->post_job(
      [&control = control_, index = setup_.index, storage_fault, words = std::string(text)] {
        control.storage_changed(index, storage_fault, words);
      });
}

void Worker::engine_damaged(std::string_view text) {
  workers_.front()->post_job(
      [&control = control_, words = std::string(text)] { control.engine_damaged(words); });
}

void Worker::set_alive(NodeId peer, bool alive) {
  if (driver_) {
    driver_->shard().set_alive(peer, alive, refresh_now());
    hub_.renew_waits();
  }
}

void Worker::receive_frame(NodeId from, const Frame& frame) {
  if (driver_) {
    shared_.large_value_throttle.note_small_request(refresh_now().mono_us);
    static_cast<void>(driver_->receive_frame(from, frame));
  }
}

void Worker::send_to(uint8_t worker, WorkerMessage message) {
  outboxes_[worker].push_back(std::move(message));
}

void Worker::submit(ClientToken token, const Operation& operation) {
  const uint8_t owner = worker_of(operation.key.partition);
  if (owner != setup_.index) {
    send_to(owner, ForwardedOperation(with_origin(token, setup_.index), operation));
  } else if (driver_) {
    const ClientToken own = with_origin(token, setup_.index);
    driver_->shard().submit(own, operation, now_, connection_of(own));
  } else {
    Outcome outcome;
    outcome.code = OutcomeCode::kNoReplicas;
    hub_.operation_done(token, std::move(outcome));
  }
}

void Worker::submit_scan(ClientToken token, const ScanRequest& request) {
  const auto slot = static_cast<SlotIndex>(request.cursor >> ScanRequest::kHashBits);
  const uint8_t owner =
      slot < kSlotCount && view_->document != nullptr
          ? worker_of(static_cast<uint16_t>(view_->document->ring.partition_of(slot)))
          : setup_.index;
  if (owner != setup_.index) {
    send_to(owner, ForwardedScan{with_origin(token, setup_.index), request});
  } else if (driver_) {
    driver_->shard().submit_scan(with_origin(token, setup_.index), request, now_);
  } else {
    ScanPage page;
    page.no_replicas = true;
    hub_.scan_done(token, std::move(page));
  }
}

void Worker::list_slot_keys(ClientToken token, uint16_t slot, uint32_t limit) {
  if (view_->document == nullptr) {
    hub_.keys_done(token, {});
    return;
  }
  const auto partition = static_cast<uint16_t>(view_->document->ring.partition_of(slot));
  Worker& owner = other(worker_of(partition));
  const auto answer = [this, token](std::vector<std::string>&& keys) {
    const auto kept = std::make_shared<std::vector<std::string>>(std::move(keys));
    post_job([this, token, kept] { hub_.keys_done(token, std::move(*kept)); });
  };
  owner.post_job([&owner, partition, slot, limit, answer] {
    if (owner.driver_) {
      owner.driver_->list_slot_keys(partition, slot, limit, answer);
    } else {
      answer({});
    }
  });
}

void Worker::visit_hubs(ClientToken token, const NodeService::HubVisit& visit) {
  struct Said {
    size_t missing;
    std::vector<std::string> texts;
  };
  const auto said = std::make_shared<Said>(Said{workers_.size(), {}});
  for (const auto& worker : workers_) {
    worker->post_job([this, token, visit, said, &visited = *worker] {
      post_job([this, token, said, text = visit(visited.hub_)] {
        said->texts.push_back(text);
        if (--said->missing == 0) {
          hub_.keys_done(token, std::move(said->texts));
        }
      });
    });
  }
}

void Worker::run_at_hubs(const std::function<void(SessionHub&)>& run) {
  for (const auto& worker : workers_) {
    worker->post_job([run, &visited = *worker] { run(visited.hub_); });
  }
}

/// Prefetches keys only if the node has a single worker. With several workers, most of the keys
/// belong to other workers, so prefetching them on this thread would not help.
void Worker::prefetch(std::span<const KeyRef> keys) {
  if (setup_.worker_count == 1) {
    if (driver_) {
      driver_->shard().prefetch(keys);
    }
    store_->prefetch(keys);
  }
}

void Worker::take_mail() {
  mailbox_.take(&arrived_);
  if (arrived_.empty()) {
    return;
  }
  refresh_now();
  for (WorkerMessage& message : arrived_) {
    std::visit([this](auto& content) { handle(content); }, message);
  }
  arrived_.clear();
}

void Worker::handle(ForwardedOperation& asked) {
  if (driver_) {
    driver_->shard().submit(asked.token, asked.settle(), now_, connection_of(asked.token));
    return;
  }
  Outcome outcome;
  outcome.code = OutcomeCode::kNoReplicas;
  deliver_outcome(asked.token, std::move(outcome));
}

void Worker::handle(ForwardedScan& asked) {
  if (driver_) {
    driver_->shard().submit_scan(asked.token, asked.request, now_);
    return;
  }
  ScanPage page;
  page.no_replicas = true;
  deliver_page(asked.token, std::move(page));
}

void Worker::handle(ForwardedOutcome& answer) {
  hub_.operation_done(answer.token, std::move(answer.outcome));
}

void Worker::handle(ForwardedPage& answer) {
  hub_.scan_done(answer.token, std::move(answer.page));
}

void Worker::handle(StepMail& mail) {
  if (is_inventory_taken_) {
    driver_->shard().deliver(std::move(mail));
  } else {
    early_steps_.push_back(std::move(mail));
  }
}

void Worker::handle(NewClient& client) {
  serve(client);
}

void Worker::handle(Job& posted_job) {
  posted_job.run();
}

void Worker::deliver_outcome(ClientToken token, Outcome&& outcome) {
  const uint8_t origin = origin_of(token);
  if (origin == setup_.index) {
    hub_.operation_done(without_origin(token), std::move(outcome));
    return;
  }
  outcome.value.own();
  outcome.state.own();
  send_to(origin, ForwardedOutcome{without_origin(token), std::move(outcome)});
}

void Worker::deliver_page(ClientToken token, ScanPage&& page) {
  const uint8_t origin = origin_of(token);
  if (origin == setup_.index) {
    hub_.scan_done(without_origin(token), std::move(page));
  } else {
    send_to(origin, ForwardedPage{without_origin(token), std::move(page)});
  }
}

// Passes a transaction message to the worker that owns its partition. The message can cross threads
// without a deep copy, because its contents are immutable and have atomic reference counts.
void Worker::deliver_step(StepMail mail) {
  const uint8_t owner = worker_of(mail.to);
  send_to(owner, std::move(mail));
}

void Worker::fetch_config_from(NodeId holder) {
  workers_.front()->post_job([&control = control_, holder] { control.fetch_config_from(holder); });
}

}  // namespace kindred
