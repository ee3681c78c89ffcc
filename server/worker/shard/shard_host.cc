#include "server/worker/shard/shard_host.h"

#include <algorithm>
#include <filesystem>
#include <string>
#include <utility>
#include <vector>

#include "protocol/peer/framing/part_reader.h"
#include "protocol/record/key.h"
#include "replication/atomic/progress_ids.h"
#include "server/config/resources.h"
#include "server/io/random_number.h"
#include "server/log/crash_report.h"
#include "server/session/scripting/command_runner.h"
#include "server/storage/saved_replicas.h"
#include "server/worker/settings.h"

namespace kindred::worker {
namespace {

/// A node reads at most about this much user data before it serves clients.
constexpr uint64_t kStartupDataBytesMax = uint64_t{16} << 20;

/// Returns the interval at which anti-entropy and tombstone cleanup run. Tombstone cleanup runs
/// even if anti-entropy is disabled.
uint64_t cycle_interval_ms(const config::Config& config) {
  const uint32_t asked_ms = config.anti_entropy_interval_ms;
  return asked_ms != 0 ? asked_ms : std::clamp<uint64_t>(config.tombstone_grace_ms, 1000, 10'000);
}

/// Opens a frame that another worker has built.
peer::Frame frame_of(std::string_view bytes) {
  peer::Frame frame{.header = {}, .payload = bytes.substr(peer::kFrameHeaderBytes)};
  const auto error = peer::read_frame_header(bytes, peer::kFramePayloadBytesMax, &frame.header);
  KINDRED_ASSERT(error == peer::FrameError::kNone, "Workers exchange only valid frames.");
  return frame;
}

/// Attributes a job for another thread to the request that is starting it.
std::function<void()> for_current_request(std::function<void()> job) {
  return [tag = current_request(), run = std::move(job)] {
    logging::report_crashes_of_thread();
    const RequestScope scope(tag);
    run();
  };
}

}  // namespace

void ShardHost::apply_cluster(core::ReplicaState initial_replica_state) {
  if (!driver_) {
    const bool is_pinned = engine_capabilities_.thread_bound && engine_capabilities_.persistent;
    state_.lanes = is_pinned ? state_.worker_count : state_.view->cluster_config->log_groups.lanes;
    core::ShardConfig config = current_config();
    config.id_seed = io::random_number();
    ShardOutlet& outlet = *this;
    state_.driver = &driver_.emplace(config, state_, store_, resolvers_, requests_, outlet);
    resize_page_cache();
    start_collector();
  }
  driver_->set_cluster(state_.view->cluster_config, initial_replica_state);
  driver_->shard().set_knows_time(state_.view->ready);
  schedule_cycles();
}

void ShardHost::apply_config() {
  if (!syncs_all(*state_.config, engine_capabilities_)) {
    store_.expect_unsynced();
  }
  if (driver_) {
    driver_->shard().set_config(current_config());
    resize_page_cache();
  }
  schedule_cycles();
}

void ShardHost::resize_page_cache() {
  // An in-memory engine holds all pages already, so the cache only saves decoding them.
  constexpr uint64_t kBesideMemoryEngineBytes = uint64_t{32} << 20;
  const uint64_t share = config::memory_plan(*state_.config).collections / state_.shard_count();
  store_.page_cache().set_capacity(
      engine_capabilities_.nonblocking ? std::min(share, kBesideMemoryEngineBytes) : share);
}

// A key's worker depends only on its slot, so the first cluster configuration remains valid here.
void ShardHost::start_collector() {
  const auto cluster = state_.view->cluster_config;
  store_.collector().start([cluster, partitions = cluster->partitions(), index = state_.index,
                            lanes = state_.lanes,
                            count = state_.worker_count](std::string_view stored_key) {
    KeyRef key;
    return record::decode_stored_key(stored_key, partitions, &key) &&
           worker_for_partition(key.partition, cluster->ring, lanes, count) == index;
  });
}

storage::Inventory ShardHost::take_inventory(const std::optional<record::ShutdownMarker>& marker,
                                             const std::function<void(uint64_t)>& progress) {
  shard::Shard& shard = driver_->shard();
  const Now at_start = state_.refresh_now();
  const bool has_saved_trees = marker && storage::fits(*marker, *state_.view->cluster_config);
  std::vector<std::pair<std::string, KeyRef>> damaged;
  storage::InventoryVisitor visitor;
  visitor.wanted = [this](uint32_t partition) {
    return state_.worker_of(static_cast<uint16_t>(partition)) == state_.index;
  };
  visitor.knows = [&](uint32_t wanted) {
    const auto partition = static_cast<uint16_t>(wanted);
    entropy::SavedReplica saved;
    return has_saved_trees && storage::load_saved_replica(engine_, *marker, partition, &saved) &&
           shard.restore_replica(partition, std::move(saved));
  };
  visitor.found = [&](const KeyRef& key, const State& state) {
    shard.count_existing(key, state, at_start);
  };
  visitor.damaged = [&](const KeyRef& key) { damaged.emplace_back(key.key, key); };
  visitor.progress = progress;
  visitor.is_assigned = [&](uint32_t partition) {
    return shard.cluster().holds(partition, state_.view->self);
  };
  visitor.skipped = [&](uint32_t partition) {
    shard.count_later(static_cast<uint16_t>(partition));
  };
  visitor.data_bytes_max = kStartupDataBytesMax / state_.shard_count();
  storage::Inventory inventory =
      kindred::storage::take_inventory(engine_, state_.view->cluster_config->partitions(), visitor);
  shard.finish_inventory();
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
  store_.flush();
  return inventory;
}

void ShardHost::schedule_timers() {
  page_threads_.flush();
  if (state_.is_startup_scan_done && store_.collector().has_work() && !collector_timer_.active()) {
    collector_timer_.start(storage::PageCollector::kRoundMs);
  }
  if (driver_) {
    busy_reporter_.schedule();
  }
  if (!store_.has_deferred_writes()) {
    deferred_writes_timer_.stop();
  } else if (!deferred_writes_timer_.active()) {
    deferred_writes_timer_.start(storage::StateStore::kDeferMs);
  }
  if (driver_ && !tick_.active() && driver_->shard().needs_tick()) {
    tick_.start(shard::Shard::kTickMs, shard::Shard::kTickMs);
  }
  if (driver_ && driver_->shard().needs_slow_tick() && !slow_tick_.active()) {
    slow_tick_.start(shard::Shard::kSlowTickMs);
  }
  if (driver_ && !driver_->large_work().empty() && !large_work_timer_.active()) {
    constexpr uint64_t kIntervalMs = LargeRequests::kReportIntervalUs / 1000;
    large_work_timer_.start(kIntervalMs, kIntervalMs);
  }
}

void ShardHost::close_storage() {
  if (driver_) {
    driver_->shard().seal();
  }
  // Background jobs may read from the engine, which is about to be closed.
  page_threads_.stop();
  background_thread_.reset();
  store_.stop();
}

std::optional<entropy::SavedReplica> ShardHost::saved_replica(uint16_t partition) {
  const bool is_known = state_.is_startup_scan_done && store_.failed_writes() == 0;
  return is_known ? driver_->shard().saved_replica(partition) : std::nullopt;
}

void ShardHost::receive_frame(NodeId from, const peer::Frame& frame) {
  if (driver_) {
    state_.shared.large_value_throttle.note_small_request(state_.refresh_now().mono_us);
    driver_->receive_frame(from, frame);
  }
}

void ShardHost::receive_large(NodeId from, const peer::Frame& frame,
                              const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (driver_) {
    state_.refresh_now();
    driver_->receive_large(from, frame, assembled);
  }
}

void ShardHost::handle(InboundFrame& inbound) {
  receive_frame(inbound.from, frame_of(inbound.bytes));
}

void ShardHost::handle(OutboundFrame& outbound) {
  if (driver_) {
    driver_->share_frame(outbound.to, frame_of(outbound.bytes));
  }
}

void ShardHost::handle(OutboundLargeFrame& outbound) {
  if (driver_) {
    driver_->send_buffered(outbound.to);  // The worker's earlier messages may be there.
    deliver_large(outbound.to, std::move(outbound.frame));
  }
}

void ShardHost::handle(InboundLargeFrame& inbound) {
  receive_large(inbound.from, peer::frame_in(*inbound.assembled), inbound.assembled);
}

void ShardHost::run_in_background(std::function<void()> job, std::function<void()> done) {
  if (!background_thread_) {
    background_thread_.emplace();
  }
  background_thread_->post(
      [this, job = for_current_request(std::move(job)), done = std::move(done)] {
        job();
        mail_.post(Job{[this, done] {
          state_.refresh_now();
          done();
        }});
      });
}

void ShardHost::run_page_work(std::function<void()> work, std::function<void(Now)> then) {
  page_threads_.add(
      [this, job = for_current_request(std::move(work)), done = std::move(then)]() mutable {
        std::exchange(job, nullptr)();
        mail_.post(Job{[this, finish = std::move(done)] { finish(state_.now); }});
      });
}

core::ShardConfig ShardHost::current_config() const {
  core::ShardConfig config =
      shard_config(*state_.config, engine_capabilities_, state_.index, state_.shard_count());
  config.lanes = state_.lanes;
  return config;
}

void ShardHost::tick() {
  busy_reporter_.poll();
  driver_->shard().tick(state_.refresh_now());
  reporter_.update_bootstrap_count();
  reporter_.check_rebuilt_trees();
  if (!driver_->shard().needs_tick()) {
    tick_.stop();
  }
}

/// Starts or adjusts the timer for anti-entropy and tombstone cleanup. Does nothing until the shard
/// has been created.
void ShardHost::schedule_cycles() {
  const uint64_t interval_ms = driver_ ? cycle_interval_ms(*state_.config) : 0;
  if (interval_ms == cycle_interval_ms_) {
    return;
  }
  cycle_interval_ms_ = interval_ms;
  cycle_timer_.start(interval_ms, interval_ms);
}

void ShardHost::start_cycle() {
  if (state_.config->anti_entropy_interval_ms != 0) {
    driver_->shard().start_anti_entropy(state_.refresh_now());
  }
  driver_->shard().start_reaping(state_.refresh_now());
}

void ShardHost::report_large_work() {
  const uint64_t now_us = state_.refresh_now().mono_us;
  if (!state_.shared.large_value_throttle.is_disk_progressing(now_us)) {
    driver_->large_work().expire(now_us);
  }
  if (driver_->is_disk_awaited()) {
    state_.shared.large_value_throttle.suspend_disk_throttle(now_us);
  }
  const LargeRequests& work = driver_->large_work();
  if (work.bytes_for(state_.view->self) + work.bytes_for(LargeRequests::kAnyNode) >=
      peers::LargeValueThrottle::kValueBytesMin) {
    state_.node.peers.note_key_progress(atomic::kVeryLargeProgressId);
  }
  driver_->large_work().for_each([this, now_us](NodeId waiter, MessageId id, uint64_t key_hash) {
    state_.node.peers.note_key_progress(key_hash);
    if (waiter == state_.view->self) {
      state_.shared.transfers.record(id, now_us);
    } else if (waiter != LargeRequests::kAnyNode) {
      mail_.post_to_main(
          [&peers = state_.node.peers, waiter, id] { peers.send_progress_notice(waiter, id); });
    }
  });
  if (driver_->large_work().empty()) {
    large_work_timer_.stop();
  }
}

std::unique_ptr<Procedure> ShardHost::make_procedure(const Operation& operation) {
  return session::make_leader_procedure(
      hub_, operation,
      [this, partition = operation.key.partition] { driver_->shard().wake_procedure(partition); });
}

void ShardHost::deliver_frame(NodeId to, std::string_view frame) {
  if (state_.index == 0) {
    state_.node.peers.send_frame(to, frame);
  } else {
    mail_.send_to(0, OutboundFrame{to, std::string(frame), state_.index, state_.busy_clients});
  }
}

void ShardHost::deliver_large(NodeId to, peer::LargeFrame frame) {
  if (state_.index == 0) {
    state_.node.peers.send_large(to, std::move(frame));
  } else {
    mail_.send_to(0, OutboundLargeFrame{to, std::move(frame)});
  }
}

uint64_t ShardHost::spare_disk_bytes() {
  constexpr uint64_t kReservedBytesMax = uint64_t{256} << 20;
  constexpr uint64_t kReservedShare = 20;
  if (!engine_capabilities_.persistent || engine_capabilities_.thread_bound) {
    return UINT64_MAX;  // The engine does not use the local disk.
  }
  std::error_code unknown;
  const std::filesystem::space_info disk = std::filesystem::space(state_.config->dir, unknown);
  const uint64_t reserved = std::min<uint64_t>(disk.capacity / kReservedShare, kReservedBytesMax);
  return unknown ? UINT64_MAX : std::max<uint64_t>(disk.available, reserved) - reserved;
}

void ShardHost::fetch_config_from(NodeId holder) {
  mail_.post_to_main(
      [&events = state_.node.replicas, holder] { events.fetch_config_from(holder); });
}

void ShardHost::storage_changed(StorageFault storage_fault, std::string_view text) {
  mail_.post_to_main(
      [&events = state_.node.storage, index = state_.index, storage_fault,
       message = std::string(text)] { events.storage_changed(index, storage_fault, message); });
}

void ShardHost::engine_damaged(std::string_view text) {
  mail_.post_to_main([&events = state_.node.storage, message = std::string(text)] {
    events.engine_damaged(message);
  });
}

}  // namespace kindred::worker
