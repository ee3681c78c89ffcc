#include "server/worker/worker.h"

#include <string>
#include <utility>
#include <variant>

#include "replication/membership/clock/cluster_clock.h"
#include "server/io/random_number.h"
#include "server/storage/state_store.h"
#include "server/worker/settings.h"
#include "server/worker/shard/shard_driver.h"

namespace kindred::worker {

namespace {

constexpr uint64_t kIdleCheckMs = 1000;

}  // namespace

Now WorkerState::refresh_now() {
  now.mono_us = io::Loop::mono_us();
  const membership::ClockSetting clock{shared.clock_offset_ms.load(std::memory_order_relaxed),
                                       shared.clock_base_ms.load(std::memory_order_relaxed)};
  now.cluster_ms = clock.cluster_ms({now.mono_us, io::Loop::unix_ms()});
  if (driver) {
    driver->shard().set_measured_clock_error(shared.clock_error_ms.load(std::memory_order_relaxed));
  }
  return now;
}

Worker::Worker(const Setup& setup, uint8_t index, uint8_t worker_count, io::Loop& loop,
               std::vector<WorkerMail*>& all_mail)
    : state_{index, worker_count, loop, setup.shared, setup.node, setup.config},
      mail_(loop, worker_count, all_mail, [this] { take_mail(); }),
      engine_(setup.engine),
      resolvers_(setup.resolvers),
      // The store may recover from a storage error by itself only if every write is synced to disk
      // before it is acknowledged. Otherwise the error may have lost acknowledged writes, so the
      // node must restart and copy its data from other replicas.
      store_(std::make_unique<storage::StateStore>(
          engine_, [this] { mail_.wake(); }, syncs_all(*setup.config, engine_.capabilities()),
          setup.held_writes)),
      settings_(session_settings(*setup.config, engine_.capabilities(), worker_count)),
      hub_(settings_, setup.shared.sessions, io::random_number()),
      clients_(
          loop, hub_, setup.shared.large_value_throttle, [this] { key_changes_.before_commands(); },
          std::bind_front(&Worker::client_closed, this)) {
  store_->queue().share(setup.shared.sessions.storage_queue_bytes,
                        settings_.storage_queue_bytes_max, worker_count);
  store_->replica_queue().share(setup.shared.replica_queue_bytes, settings_.storage_queue_bytes_max,
                                worker_count);
  state_.refresh_now();
  update_throttle();
  watch_idle_clients();
}

void Worker::set_cluster(std::shared_ptr<const ClusterView> view,
                         core::ReplicaState initial_replica_state) {
  state_.view = std::move(view);
  state_.refresh_now();
  if (!driver_) {
    const plugins::Capabilities capabilities = engine_.capabilities();
    const bool is_pinned = capabilities.thread_bound && capabilities.persistent;
    state_.lanes = is_pinned ? state_.worker_count : state_.view->cluster_config->log_groups.lanes;
    driver_.emplace(ShardDriver::Parts{state_, mail_, engine_, *store_, resolvers_, hub_, requests_,
                                       background_});
  }
  driver_->apply_cluster(initial_replica_state);
  hub_.refresh();
  hub_.watch_audit().run();
  hub_.renew_waits();
  key_changes_.refresh();
}

void Worker::set_view(std::shared_ptr<const ClusterView> view) {
  KINDRED_ASSERT(state_.driver != nullptr, "set_cluster() must precede set_view().");
  state_.view = std::move(view);
  state_.driver->shard().set_knows_time(state_.view->ready);
}

void Worker::set_config(std::shared_ptr<const config::Config> config) {
  state_.config = std::move(config);
  settings_ = session_settings(*state_.config, engine_.capabilities(), state_.worker_count);
  update_throttle();
  watch_idle_clients();
  if (!syncs_all(*state_.config, engine_.capabilities())) {
    store_->expect_unsynced();
  }
  if (driver_) {
    driver_->apply_config();
  }
}

void Worker::set_alive(NodeId peer, bool alive) {
  if (state_.driver) {
    state_.driver->shard().set_alive(peer, alive, state_.refresh_now());
    hub_.renew_waits();
  }
}

storage::Inventory Worker::take_inventory(const std::optional<record::ShutdownMarker>& marker,
                                          const std::function<void(uint64_t)>& progress) {
  KINDRED_ASSERT(!state_.is_startup_scan_done, "Stored records must be counted only once.");
  storage::Inventory inventory = driver_->take_inventory(marker, progress);
  state_.is_startup_scan_done = true;
  requests_.deliver_early_steps();
  key_changes_.refresh();
  return inventory;
}

void Worker::close_storage() {
  if (driver_) {
    driver_->shard().seal();
  }
  background_.stop();  // Its jobs may read from the engine, which is about to be closed.
  store_->stop();
}

session::Session* Worker::serve(const NewClient& client) {
  return clients_.serve(client.socket, client.tls.get(), state_.config->tcp_keepalive_s,
                        client.is_sentinel);
}

void Worker::prefetch(std::span<const KeyRef> keys) {
  if (state_.worker_count == 1) {
    if (state_.driver) {
      state_.driver->shard().prefetch(keys);
    }
    store_->prefetch(keys);
  }
}

notifications::Tally Worker::answer(const notifications::PollQuery& query) {
  notifications::Tally tally = hub_.answer(query);
  if (query.kind == notifications::PollQuery::Kind::kState && state_.driver) {
    tally[notifications::worker_state::kWrites] += state_.driver->shard().has_late_writes() ? 1 : 0;
    tally[notifications::worker_state::kSweeps] += state_.driver->shard().is_sweeping() ? 1 : 0;
  } else if (query.kind == notifications::PollQuery::Kind::kLargeKeys && state_.driver) {
    for (const auto& [hash, entry] : state_.driver->shard().largest_keys(1, state_.now).entries()) {
      if (entry.size.bytes >= query.bytes_min) {
        ++tally[entry.key];
      }
    }
  }
  return tally;
}

void Worker::finish_in_flight(uint64_t max_wait_ms, std::function<void()> done) {
  clients_.stop_reading();
  hub_.start_stop();
  auto is_over = [this, max_wait_ms, responses = uint64_t{0},
                  progress_us = io::Loop::mono_us()]() mutable {
    const uint64_t now_us = io::Loop::mono_us();
    if (std::exchange(responses, hub_.gate().responses()) != hub_.gate().responses()) {
      progress_us = now_us;
    }
    return !hub_.sessions().any_unfinished() || now_us >= progress_us + max_wait_ms * 1000;
  };
  poll_until(is_over, std::move(done));
}

void Worker::drain(uint64_t timeout_ms, std::function<void()> done) {
  if (state_.driver) {
    state_.driver->shard().drain();
  }
  const auto is_over = [this, deadline_us = io::Loop::mono_us() + timeout_ms * 1000] {
    return (clients_.is_quiet() &&
            (!state_.driver || state_.driver->shard().operations_in_flight() == 0)) ||
           io::Loop::mono_us() >= deadline_us;
  };
  poll_until(is_over, std::move(done));
}

/// `done` must not start another poll before it returns.
void Worker::poll_until(std::function<bool()> is_over, std::function<void()> done) {
  constexpr uint64_t kCheckMs = 5;
  shutdown_check_.emplace(state_.loop,
                          [this, has_ended = std::move(is_over), finished = std::move(done)] {
                            if (has_ended()) {
                              shutdown_check_->stop();
                              finished();
                            }
                          });
  shutdown_check_->start(0, kCheckMs);
}

void Worker::take_mail() {
  key_changes_.take_changed_keys();
  mail_.take(&arrived_);
  if (arrived_.empty()) {
    return;
  }
  state_.refresh_now();
  for (WorkerMessage& message : arrived_) {
    std::visit([this](auto& content) { handle(content); }, message);
  }
  arrived_.clear();
}

// Finishes an event loop iteration. Completed storage operations produce replies, which let waiting
// sessions issue new commands, which may in turn complete immediately. The steps below therefore
// repeat until none of them has work left.
void Worker::end_iteration() {
  state_.iterations.store(state_.iterations.load(std::memory_order_relaxed) + 1,
                          std::memory_order_relaxed);
  if (driver_) {
    driver_->busy_reporter().note_stalls();
  }
  clients_.process_gathered();
  state_.busy_clients = clients_.batch_delay().busy_clients(state_.now.mono_us);
  const bool waits =
      clients_.batch_delay().waits_for_more(state_.now.mono_us, state_.config->batch_delay_us);
  if (waits) {
    iteration_hook_.nap();
  }
  if (driver_) {
    driver_->poll_evictor();
  }
  bool again = true;
  while (again) {
    again = state_.driver != nullptr && state_.driver->deliver_storage();
    key_changes_.collect_from_shard();
    hub_.resume();
    if (state_.driver) {
      again = state_.driver->shard().run_leaders(state_.now) || again;
      again = state_.driver->shard().wake_clients(state_.now) || again;
      if (!waits) {
        state_.driver->flush();
      }
    }
    again = clients_.pump() || again;
  }
  mail_.flush();
  background_.flush();
  if (driver_) {
    driver_->end_iteration();
  }
}

/// Applies large-value-rate. Disk writes are throttled only if clients wait for them to be synced.
/// Otherwise clients could write faster than the throttled rate, and their writes would pile up in
/// memory.
void Worker::update_throttle() {
  state_.shared.large_value_throttle.set_rate(state_.config->large_value_bytes_per_s,
                                              syncs_all(*state_.config, engine_.capabilities()));
}

void Worker::watch_idle_clients() {
  if (state_.config->timeout_s == 0) {
    idle_check_.stop();
  } else {
    idle_check_.start(kIdleCheckMs, kIdleCheckMs);
  }
}

void Worker::close_idle_clients() {
  clients_.close_idle(state_.refresh_now().cluster_ms - uint64_t{state_.config->timeout_s} * 1000);
}

void Worker::client_closed(std::string_view reason) {
  state_.shared.client_count.fetch_sub(1, std::memory_order_relaxed);
  if (!reason.empty()) {
    state_.node.log.write_limited(config::LogVerbosity::kNotice,
                                  "Client closed: " + std::string(reason));
  }
}

}  // namespace kindred::worker
