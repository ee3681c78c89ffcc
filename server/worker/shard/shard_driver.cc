#include "server/worker/shard/shard_driver.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "protocol/peer/framing/large_frame.h"
#include "protocol/peer/message_bytes.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"
#include "replication/ports/large_ports.h"
#include "server/config/resources.h"
#include "server/session/procedures/command_runner.h"
#include "server/storage/paged/page_batches.h"
#include "server/storage/saved_replicas.h"
#include "server/worker/settings.h"

namespace kindred::worker {

namespace {

/// Frames below this size are sent quickly enough that their keys need no progress reports.
constexpr size_t kReportedFrameBytes = size_t{4} << 20;

/// A node reads at most about this much user data before it serves clients.
constexpr uint64_t kStartupDataBytesMax = uint64_t{16} << 20;

/// Returns the interval at which anti-entropy and tombstone cleanup run. Tombstone cleanup runs
/// even if anti-entropy is disabled.
uint64_t cycle_interval_ms(const config::Config& config) {
  const uint32_t asked_ms = config.anti_entropy_interval_ms;
  return asked_ms != 0 ? asked_ms : std::clamp<uint64_t>(config.tombstone_grace_ms, 1000, 10'000);
}

/// Returns whether a message may need a large frame. The most common kinds take a fast path.
bool may_be_large(const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message); write != nullptr) {
    return write->record.size() > peer::kPartBytes;
  }
  if (const auto* reply = std::get_if<FetchReply>(&message); reply != nullptr) {
    return reply->record.size() > peer::kPartBytes;
  }
  return !std::holds_alternative<ReplicateAck>(message) &&
         !std::holds_alternative<Fetch>(message) &&
         peer::message_bytes_max(message) > peer::kPartBytes;
}

bool applies_log(StoreToken token) {
  return core::TableId::kind_of(token) == core::IdKind::kLogApply;
}

}  // namespace

ShardDriver::ShardDriver(const Parts& parts)
    : state_(parts.state),
      mail_(parts.mail),
      engine_(parts.engine),
      store_(parts.store),
      resolvers_(parts.resolvers),
      hub_(parts.hub),
      requests_(parts.requests),
      background_(parts.background),
      shard_(current_config(), self_, *this, this) {
  state_.driver = this;
  resize_page_cache();
  // A key's worker depends only on its slot, so the first cluster configuration remains valid here.
  const auto cluster = state_.view->cluster_config;
  store_.collector().start([cluster, partitions = cluster->partitions(), index = state_.index,
                            lanes = state_.lanes,
                            count = state_.worker_count](std::string_view stored_key) {
    KeyRef key;
    return record::decode_stored_key(stored_key, partitions, &key) &&
           worker_for_partition(key.partition, cluster->ring, lanes, count) == index;
  });
}

core::ShardConfig ShardDriver::current_config() const {
  core::ShardConfig config =
      shard_config(*state_.config, engine_capabilities_, state_.index, state_.shard_count());
  config.lanes = state_.lanes;
  config.id_seed = io::random_number();
  return config;
}

void ShardDriver::apply_cluster(core::ReplicaState initial_replica_state) {
  const std::shared_ptr<const membership::ClusterConfig>& cluster = state_.view->cluster_config;
  origin_ = {cluster->cluster_id, cluster->generation};
  messages_.set_partitions(cluster->partitions());
  store_.set_partitions(cluster->partitions());
  shard_.set_cluster(cluster, initial_replica_state, state_.now);
  shard_.set_knows_time(state_.view->ready);
  schedule_cycles();
  replicas_changed();
}

void ShardDriver::apply_config() {
  shard_.set_config(current_config());
  resize_page_cache();
  schedule_cycles();
}

void ShardDriver::resize_page_cache() {
  // An in-memory engine holds all pages already, so the cache only saves decoding them.
  constexpr uint64_t kBesideMemoryEngineBytes = uint64_t{32} << 20;
  const uint64_t share = config::memory_plan(*state_.config).collections / state_.shard_count();
  store_.page_cache().set_capacity(
      engine_capabilities_.nonblocking ? std::min(share, kBesideMemoryEngineBytes) : share);
}

storage::Inventory ShardDriver::take_inventory(const std::optional<record::ShutdownMarker>& marker,
                                               const std::function<void(uint64_t)>& progress) {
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
           shard_.restore_replica(partition, std::move(saved));
  };
  visitor.found = [&](const KeyRef& key, const State& state) {
    shard_.count_existing(key, state, at_start);
  };
  visitor.damaged = [&](const KeyRef& key) { damaged.emplace_back(key.key, key); };
  visitor.progress = progress;
  visitor.is_assigned = [&](uint32_t partition) {
    return shard_.cluster().holds(partition, self_);
  };
  visitor.skipped = [&](uint32_t partition) {
    shard_.count_later(static_cast<uint16_t>(partition));
  };
  visitor.data_bytes_max = kStartupDataBytesMax / state_.shard_count();
  storage::Inventory inventory =
      kindred::storage::take_inventory(engine_, state_.view->cluster_config->partitions(), visitor);
  shard_.finish_inventory();
  if (!inventory.status.ok()) {
    // The scan failed partway, so do not report the damaged records to the shard. The shard would
    // respond by rewriting the partition's stored tombstone cleanup state, which it may not have
    // read yet.
    damaged.clear();
  }
  for (auto& [bytes, key] : damaged) {
    key.key = bytes;
    shard_.found_corrupt(key);
  }
  store_.flush();
  replicas_changed();
  return inventory;
}

std::optional<entropy::SavedReplica> ShardDriver::saved_replica(uint16_t partition) {
  const bool is_known = state_.is_startup_scan_done && store_.failed_writes() == 0;
  return is_known ? shard_.saved_replica(partition) : std::nullopt;
}

// Timers and reports.

void ShardDriver::end_iteration() {
  // The startup scan may find data that still has to be handed to other nodes.
  if (state_.is_startup_scan_done && std::exchange(is_progress_due_, false)) {
    mail_.post_to_main([&events = state_.node.replicas, index = state_.index,
                        report = shard_.progress()]() mutable {
      events.report_replica_progress(index, std::move(report));
    });
  }
  if (state_.is_startup_scan_done && store_.collector().has_work() && !collector_timer_.active()) {
    collector_timer_.start(storage::PageCollector::kRoundMs);
  }
  busy_reporter_.schedule();
  if (!store_.has_deferred_writes()) {
    deferred_writes_timer_.stop();
  } else if (!deferred_writes_timer_.active()) {
    deferred_writes_timer_.start(storage::StateStore::kDeferMs);
  }
  if (!tick_.active() && shard_.needs_tick()) {
    tick_.start(shard::Shard::kTickMs, shard::Shard::kTickMs);
  }
  if (shard_.needs_slow_tick() && !slow_tick_.active()) {
    slow_tick_.start(shard::Shard::kSlowTickMs);
  }
  if (!large_work_.empty() && !large_work_timer_.active()) {
    constexpr uint64_t kIntervalMs = timing::kProgressIntervalUs / 1000;
    large_work_timer_.start(kIntervalMs, kIntervalMs);
  }
}

void ShardDriver::tick() {
  busy_reporter_.poll();
  shard_.tick(state_.refresh_now());
  update_bootstrap_count();
  const uint64_t rebuilt = shard_.metrics().corrected_replicas;
  if (const uint64_t added = rebuilt - std::exchange(rebuilt_trees_reported_, rebuilt);
      added != 0) {
    state_.node.log.warning("Rebuilt stale Merkle trees and key counts for " +
                            std::to_string(added) + " partitions");
  }
  if (!shard_.needs_tick()) {
    tick_.stop();
  }
}

/// Starts or adjusts the timer for anti-entropy and tombstone cleanup.
void ShardDriver::schedule_cycles() {
  const uint64_t interval_ms = cycle_interval_ms(*state_.config);
  if (std::exchange(cycle_interval_ms_, interval_ms) != interval_ms) {
    cycle_timer_.start(interval_ms, interval_ms);
  }
}

void ShardDriver::start_cycle() {
  // A node without room learns of deletions only through anti-entropy.
  if (state_.config->anti_entropy_interval_ms != 0 || !shard_.accepts_writes()) {
    shard_.start_anti_entropy(state_.refresh_now());
  }
  shard_.start_reaping(state_.refresh_now());
}

void ShardDriver::poll_evictor() {
  constexpr uint64_t kBusyPollMs = 1;
  if (!state_.is_startup_scan_done) {
    return;
  }
  eviction::Evictor& evictor = shard_.evictor();
  if (!evictor.needs_polls() && !eviction_timer_.active()) {
    return;
  }
  if (state_.refresh_now().mono_us < next_eviction_us_) {
    return;
  }
  next_eviction_us_ = state_.now.mono_us + kBusyPollMs * 1000;
  NodeShared& shared = state_.shared;
  if (!evictor.needs_polls()) {
    shared.publish_memory(state_.index, {});  // The status would be outdated when next used.
    return eviction_timer_.stop();
  }
  const eviction::MemoryStatus node = shared.publish_memory(
      state_.index, evictor.poll(shared.memory_without(state_.index), state_.now));
  const bool is_evicting = node.can_evict && evictor.excess_of(node.live_bytes) != 0;
  const uint64_t interval_ms = is_evicting ? kBusyPollMs : eviction::Evictor::kPollMs;
  eviction_timer_.start(interval_ms, interval_ms);
}

void ShardDriver::replicas_changed() {
  update_bootstrap_count();
  is_progress_due_ = true;
}

void ShardDriver::update_bootstrap_count() {
  const bool is_any = shard_.replicas().count(core::ReplicaState::kBootstrapping) != 0;
  if (state_.is_bootstrapping.exchange(is_any, std::memory_order_relaxed) != is_any) {
    mail_.post_to_main([&events = state_.node.replicas] { events.replicas_changed(); });
  }
}

bool ShardDriver::is_watched(const KeyRef& key) {
  return state_.shared.sessions.watched_names.contains(key_name(key.key));
}

void ShardDriver::request_cluster_config(NodeId holder) {
  mail_.post_to_main(
      [&events = state_.node.replicas, holder] { events.fetch_config_from(holder); });
}

// Frames.

void ShardDriver::handle(InboundFrame& inbound) {
  receive_frame(inbound.from, peer::open_frame(inbound.bytes));
}

void ShardDriver::handle(InboundLargeFrame& inbound) {
  receive_large(inbound.from, peer::frame_in(*inbound.assembled), inbound.assembled);
}

/// Adds the messages of another worker's frame to the next frame for the same peer.
void ShardDriver::handle(OutboundFrame& outbound) {
  const peer::Frame frame = peer::open_frame(outbound.bytes);
  PeerOutput& output = output_for(outbound.to);
  if (!output.builder.append_encoded(frame.payload, frame.header.message_count)) {
    finish_frame(output);
    static_cast<void>(output.builder.append_encoded(frame.payload, frame.header.message_count));
  }
}

void ShardDriver::handle(OutboundLargeFrame& outbound) {
  finish_frame(output_for(outbound.to));  // The worker's earlier messages may be there.
  deliver_large(outbound.to, std::move(outbound.frame));
}

// Handling messages one by one would incur a cache miss per key, so single-key messages are batched
// and their keys are prefetched together.
void ShardDriver::receive_frame(NodeId from, const peer::Frame& frame) {
  const Now now = state_.refresh_now();
  state_.shared.large_value_throttle.note_small_request(now.mono_us);
  const bool is_large = frame.payload.size() > peer::kPartBytes;
  messages_.start(frame);
  while (const Message* message = messages_.next()) {
    if (shed_if_behind(from, *message)) {
      continue;
    }
    if (is_large) [[unlikely]] {
      note_large(from, *message);
    }
    if (prefetch_batch_.take(*message)) {
      if (prefetch_batch_.is_full()) {
        receive_prefetched(from, now);
      }
      continue;
    }
    if (!prefetch_batch_.messages().empty()) {
      receive_prefetched(from, now);
    }
    shard_.receive(from, *message, now);
  }
  receive_prefetched(from, now);
}

void ShardDriver::receive_prefetched(NodeId from, Now now) {
  if (const std::span<const KeyRef> keys = prefetch_batch_.keys(); keys.size() > 1) {
    shard_.prefetch(keys);
    store_.prefetch(keys);
  }
  for (const Message& message : prefetch_batch_.messages()) {
    shard_.receive(from, message, now);
  }
  prefetch_batch_.clear();
}

/// Refuses a write and returns true if the storage queue is full. A quorum does not wait for its
/// slowest replica, so nothing else limits that replica's queue. On kBehind, the sender repeats the
/// write while its quorum needs it, and otherwise stores a hint.
bool ShardDriver::shed_if_behind(NodeId from, const Message& message) {
  const auto* write = std::get_if<Replicate>(&message);
  if (write == nullptr ||
      !(write->key.hint_for == 0 ? store_.replica_queue() : store_.queue()).is_full()) [[likely]] {
    return false;
  }
  if (core::TableId::kind_of(write->id) == core::IdKind::kExchangedKey) {
    return false;  // A repair waits for its writes, so it slows down by itself.
  }
  const NodeId sender = shard_.pass_on(from, message, state_.now);
  if (write->id != 0) {
    send(sender, ReplicateAck{.id = write->id, .status = AckStatus::kBehind});
  }
  state_.shared.shed_writes.fetch_add(1, std::memory_order_relaxed);
  return true;
}

void ShardDriver::receive(NodeId from, const Message& message) {
  if (shed_if_behind(from, message)) {
    return;
  }
  note_large(from, message);
  shard_.receive(from, message, state_.now);
}

// Frames are sent before the storage batch is submitted. Submitting wakes the storage thread, which
// could preempt this thread and delay the frames.
void ShardDriver::flush() {
  for (PeerOutput& output : outputs_) {
    finish_frame(output);
  }
  store_.flush();
  large_key_hash_ = 0;
}

void ShardDriver::finish_frame(PeerOutput& output) {
  if (output.builder.message_count() > 0) {
    deliver_frame(output.node, output.builder.finish(origin_));
    output.builder.clear();
  }
}

void ShardDriver::deliver_frame(NodeId to, std::string_view frame) {
  if (state_.index == 0) {
    state_.node.peers.send_frame(to, frame);
  } else {
    mail_.send_to(0, OutboundFrame{to, std::string(frame), state_.index, state_.busy_clients});
  }
}

void ShardDriver::deliver_large(NodeId to, peer::LargeFrame frame) {
  if (state_.index == 0) {
    state_.node.peers.send_large(to, std::move(frame));
  } else {
    mail_.send_to(0, OutboundLargeFrame{to, std::move(frame)});
  }
}

ShardDriver::PeerOutput& ShardDriver::output_for(NodeId to) {
  const auto found = std::ranges::find(outputs_, to, &PeerOutput::node);
  return found != outputs_.end() ? *found : outputs_.emplace_back(PeerOutput{to, {}});
}

std::string_view ShardDriver::encode(const KeyRef& key, const State& state) {
  if (record::has_large_value(state)) [[unlikely]] {
    large_key_hash_ = key.hash;
    return large_records_.encode(key, state);
  }
  return record::encode_record_in(key, state, &record_);
}

bool ShardDriver::decode_stored(const KeyRef& key, std::string_view record, State* state) {
  return record.size() < kLargeValueBytes ? record::decode_record(key, record, state)
                                          : large_records_.decode(key, record, state);
}

bool ShardDriver::decode_concurrently(const KeyRef& key, std::string_view record, State* state) {
  return record::decode_record(key, record, state) &&
         std::ranges::count(state->siblings, kTypeHead, &Sibling::type) == 0;
}

StoreStatus ShardDriver::store(const KeyRef& key, std::string_view record, Durability durability,
                               StoreToken token) {
  return record.size() <= peer::kPartBytes ? store_.store(key, record, durability, token)
                                           : store_large(key, record, durability, token);
}

StoreStatus ShardDriver::store_state(const KeyRef& key, const State& state, Durability durability,
                                     StoreToken token) {
  const size_t bytes = record::state_bytes_max(state);
  if (bytes <= kLargeRecordBytes || !record::has_large_value(state) ||
      !large_records_.find(key, state).empty() ||
      (key.hint_for == 0 && !is_slow_to_encode(key, state))) {
    return store(key, encode(key, state), durability, token);
  }
  if (!has_space_for(bytes, applies_log(token))) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_unencoded(key, state, durability, token), token, bytes);
}

StoreStatus ShardDriver::store_paged(const KeyRef& key, const State& head, pages::PageWrites writes,
                                     Durability durability, StoreToken token) {
  const size_t bytes = storage::page_bytes(writes);
  const bool is_large = bytes > peer::kPartBytes;
  if (is_large && !has_space_for(bytes, applies_log(token))) {
    return StoreStatus::kFailed;
  }
  const StoreStatus status = store_.store_paged(key, record::encode_record_in(key, head, &head_),
                                                std::move(writes), durability, token);
  return is_large ? note_large_store(key, status, token, bytes) : status;
}

void ShardDriver::read_range(const FetchRange& range, StoreToken token) {
  if (core::TableId::kind_of(range.id) == core::IdKind::kScan && !large_work_.empty()) {
    // The scan has to wait for the pending large writes. Remember it, so that those writes are not
    // throttled meanwhile.
    waiting_scans_.push_back(token);
  }
  store_.read_range(range, token);
}

// A range read waits for all earlier writes, so it serves as a write barrier.
void ShardDriver::after_writes(std::function<void()> done) {
  barriers_.emplace(++last_barrier_, std::move(done));
  FetchRange range;
  range.last_slot = 0;  // Keep the range minimal, because the result is not used.
  range.last_hash = 0;
  range.entries_max = 1;
  range.bytes_max = 1;
  range.values_wanted = false;
  store_.read_range(range, last_barrier_);
}

void ShardDriver::send(NodeId to, const Message& message) {
  if (!large_work_.empty()) [[unlikely]] {
    end_large_work(to, message);
  }
  if (may_be_large(message)) [[unlikely]] {
    return send_large(to, message);
  }
  PeerOutput& output = output_for(to);
  if (!output.builder.append(message)) {
    finish_frame(output);  // The frame is full, so send it and start a new one.
    // A message that cannot be encoded is dropped, and its sender times out.
    static_cast<void>(output.builder.append(message));
  }
}

void ShardDriver::repair(uint16_t partition, RepairAnswer answer) {
  repairs_.emplace(++last_repair_, std::move(answer));
  shard_.scrub_and_repair(partition, last_repair_, state_.now);
}

bool ShardDriver::verify_file(
    const FileCursor& cursor,
    const std::function<void(bool ok, const FileCursor& next, Now now)>& then) {
  const auto next = std::make_shared<FileCursor>(cursor);
  const auto status = std::make_shared<plugins::Status>();
  run_page_work([&store = store_, next, status] { *status = store.verify_file(next.get()); },
                [this, next, status, then](Now now) {
                  if (status->code == plugins::StatusCode::kCorruption) {
                    engine_damaged(status->text());
                  }
                  then(status->ok(), *next, now);
                });
  return true;
}

std::unique_ptr<Procedure> ShardDriver::make_procedure(const Operation& operation) {
  return session::make_leader_procedure(
      hub_, operation,
      [this, partition = operation.key.partition] { shard_.wake_procedure(partition); });
}

void ShardDriver::reply_repair(RepairToken token, const RepairReport& report) {
  const auto answer = repairs_.extract(token);
  if (!answer.empty()) {
    answer.mapped()(report);
  }
}

bool ShardDriver::resolve(std::string_view resolver, const KeyRef& key,
                          std::span<const std::string_view> values, std::string* resolved) {
  const plugins::Resolver* found = resolvers_.find(resolver);
  return found != nullptr && found->resolve(key_name(key.key), values, resolved).ok();
}

void ShardDriver::stored(StoreToken token, bool ok) {
  if (!large_work_.empty()) {
    large_work_.end(self_, token);
  }
  shard_.stored(token, ok, state_.now);
}

void ShardDriver::range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                             bool done) {
  std::erase(waiting_scans_, token);
  if (const auto barrier = barriers_.extract(token); !barrier.empty()) {
    barrier.mapped()();
  } else {
    shard_.range_read(token, ok, entries, done, state_.now);
  }
}

void ShardDriver::storage_changed(StorageFault storage_fault, std::string_view text) {
  shard_.set_storage(storage_fault);
  mail_.post_to_main(
      [&events = state_.node.storage, index = state_.index, storage_fault,
       message = std::string(text)] { events.storage_changed(index, storage_fault, message); });
}

void ShardDriver::engine_damaged(std::string_view text) {
  mail_.post_to_main([&events = state_.node.storage, message = std::string(text)] {
    events.engine_damaged(message);
  });
}

// The shard reports background work for as long as it runs. If the disk hangs, that would keep
// requests from timing out and leaders from handing over their partitions.
void ShardDriver::note_progress(uint64_t key_hash) {
  const std::chrono::milliseconds timeout(state_.config->request_timeout_ms);
  if (!store_.page_reader().has_waited(timeout)) {
    state_.node.peers.note_key_progress(key_hash);
  }
}

// Large records (docs/design/runtime.md).

void ShardDriver::receive_large(NodeId from, const peer::Frame& frame,
                                const boost::intrusive_ptr<ByteBlock>& assembled) {
  if (frame.header.message_count != 1) {
    return receive_frame(from, frame);
  }
  state_.refresh_now();
  messages_.start(frame);
  const Message* message = messages_.next();
  if (message == nullptr) {
    return;
  }
  if (const auto* forwarded = std::get_if<Forward>(message); forwarded != nullptr) {
    // To avoid copying the large value, its storage record is built in place, by writing a header
    // just before the value. That overwrites the key in the frame, so copy the key first.
    Operation operation = *forwarded->operation;
    const std::string key(operation.key.key);
    operation.key.key = key;
    operation.value = Value::with_room(assembled, operation.value.bytes());
    Forward request = *forwarded;
    request.operation = &operation;
    receive(from, request);
  } else if (const auto* result = std::get_if<ForwardReply>(message); result && result->outcome) {
    Outcome outcome = *result->outcome;
    record::share_strings(&outcome.state);
    ForwardReply reply = *result;
    reply.outcome = &outcome;
    receive(from, reply);
  } else {
    receive(from, *message);
  }
  messages_.release();
}

StoreStatus ShardDriver::store_large(const KeyRef& key, std::string_view record,
                                     Durability durability, StoreToken token) {
  if (!has_space_for(record.size(), applies_log(token))) {
    return StoreStatus::kFailed;
  }
  return note_large_store(key, store_.store_owned(key, Value::kept(record), durability, token),
                          token, record.size());
}

StoreStatus ShardDriver::note_large_store(const KeyRef& key, StoreStatus status, StoreToken token,
                                          size_t bytes) {
  if (status == StoreStatus::kPending) {
    state_.shared.transfers.record(token, io::Loop::mono_us());
    large_work_.begin(self_, token, bytes, state_.now.mono_us,
                      key.hint_for == kLogRecords ? log_progress_id(key.partition) : key.hash);
  }
  return status;
}

/// If the message asks this node to store or coordinate a large value, starts sending progress
/// reports to the sender so that its request does not time out.
void ShardDriver::note_large(NodeId from, const Message& message) {
  const auto begin = [&](MessageId id, size_t bytes) {
    if (bytes > peer::kPartBytes && id != 0) {
      const NodeId origin = relayed_for(message);
      large_work_.begin(origin != 0 ? origin : from, id, bytes, state_.now.mono_us);
    }
  };
  if (const auto* write = std::get_if<Replicate>(&message)) {
    begin(write->id, write->record.size());
  } else if (const auto* request = std::get_if<Forward>(&message); request && request->operation) {
    begin(request->id, request->operation->value.size());
  }
}

void ShardDriver::end_large_work(NodeId to, const Message& answer) {
  if (const auto* ack = std::get_if<ReplicateAck>(&answer); ack != nullptr) {
    large_work_.end(to, ack->id);
  } else if (const auto* reply = std::get_if<ForwardReply>(&answer); reply != nullptr) {
    large_work_.end(to, reply->id);
  }
}

void ShardDriver::send_large(NodeId to, const Message& message) {
  const auto* write = std::get_if<Replicate>(&message);
  const bool fits = write != nullptr
                        ? write->record.size() <= kRecordBytesMax
                        : peer::message_bytes_max(message) <= peer::kFramePayloadBytesMax;
  if (!fits || !peer::can_be_sent(message)) {
    return;  // Drop the message. Its sender times out.
  }
  if (write != nullptr) {
    state_.shared.transfers.record(write->id, io::Loop::mono_us());
  } else {
    finish_frame(output_for(to));
  }
  peer::LargeFrame frame = peer::large_frame_of(message, origin_);
  frame.is_relayed = relayed_for(message) != 0;
  if (frame.size() >= kReportedFrameBytes) {
    frame.key_hash = write != nullptr ? write->key.hash : large_key_hash_;
  }
  if (const auto* leader = std::get_if<LeaderMessage>(&message);
      leader != nullptr && frame.size() > peer::kPartBytes) {
    state_.shared.transfers.record(leader->id, io::Loop::mono_us());
    if (frame.size() >= kReportedFrameBytes) {
      frame.key_hash = log_progress_id(messages_.partitions().first_layer(leader->partition));
    }
  }
  state_.node.peers.note_key_progress(frame.key_hash);
  if (frame.size() <= peer::kPartBytes) {
    // The frame turned out to be small, so send it in order with the other small frames.
    peer::seal_frame(peer::header_of(frame.begin), frame.begin.data());
    return deliver_frame(to, frame.begin);
  }
  deliver_large(to, std::move(frame));
}

bool ShardDriver::is_slow_to_encode(const KeyRef& key, const State& state) {
  return record::state_bytes_max(state) >= kBackgroundBytesMin &&
         !record::can_encode_in_place(state) && large_records_.find(key, state).empty();
}

bool ShardDriver::is_queue_near_reserve() {
  constexpr size_t kCopies = 3;  // A write can be in a log, a table and a compaction at once.
  return is_disk_behind() && !has_space_for(kCopies * state_.shared.sessions.storage_queue_bytes +
                                                state_.shared.disk_reserve_bytes,
                                            /*is_committed=*/true);
}

bool ShardDriver::has_space_for(size_t bytes, bool is_committed) {
  if (!engine_capabilities_.persistent || engine_capabilities_.thread_bound) {
    return true;  // The engine does not use the local disk.
  }
  std::error_code unknown;
  const std::filesystem::space_info disk = std::filesystem::space(state_.config->dir, unknown);
  const uint64_t reserved = is_committed ? 0 : state_.shared.disk_reserve_bytes / 4;
  return unknown || bytes + large_work_.bytes_for(self_) + reserved <= disk.available;
}

void ShardDriver::report_large_work() {
  const uint64_t now_us = state_.refresh_now().mono_us;
  if (!state_.shared.large_value_throttle.is_disk_progressing(now_us)) {
    large_work_.expire(now_us);
  }
  // A scan or an urgent write may be waiting for very large records to reach the disk.
  if (!waiting_scans_.empty() ||
      large_work_.any_urgent(self_, peers::LargeValueThrottle::kValueBytesMin)) {
    state_.shared.large_value_throttle.suspend_disk_throttle(now_us);
  }
  if (large_work_.bytes_for(self_) + large_work_.bytes_for(LargeRequests::kAnyNode) >=
      peers::LargeValueThrottle::kValueBytesMin) {
    state_.node.peers.note_key_progress(kVeryLargeProgressId);
  }
  large_work_.for_each([this, now_us](NodeId waiter, MessageId id, uint64_t key_hash) {
    state_.node.peers.note_key_progress(key_hash);
    if (waiter == self_) {
      state_.shared.transfers.record(id, now_us);
    } else if (waiter != LargeRequests::kAnyNode) {
      mail_.post_to_main(
          [&peers = state_.node.peers, waiter, id] { peers.send_progress_notice(waiter, id); });
    }
  });
  if (large_work_.empty()) {
    large_work_timer_.stop();
  }
}

void ShardDriver::run_in_background(BackgroundComputation&& work) {
  const uint64_t key_hash = work.key_hash;
  large_work_.begin(LargeRequests::kAnyNode, key_hash, work.bytes, state_.now.mono_us, key_hash);
  state_.node.peers.note_key_progress(key_hash);
  background_.run_in_order(
      [compute = std::move(work.compute)] {
        compute([](uint64_t hash, const State& state) {
          KeyRef key;
          key.hash = hash;
          return record::encode_large_record(key, state);
        });
      },
      [this, key_hash, done = std::move(work.then)] {
        large_work_.end(LargeRequests::kAnyNode, key_hash);
        state_.node.peers.note_key_progress(key_hash);
        large_key_hash_ = key_hash;
        done(state_.now);
      });
}

}  // namespace kindred::worker
