#include "tests/sim/world/shard_driver.h"

#include <algorithm>

#include "plugins/resolvers/builtin.h"
#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/atomic/log/log_record.h"
#include "replication/core/op_table.h"
#include "tests/sim/world/cluster.h"
#include "tests/sim/world/message_text.h"

namespace kindred::sim {

using namespace core;
using namespace record;

namespace {

/// How long the writes that a read has seen are remembered, for the read repair that may follow.
constexpr uint64_t kReadingKeptUs = 5'000'000;

}  // namespace

SimShardDriver::SimShardDriver(SimNode& node, const ShardConfig& config)
    : node_(node),
      cluster_(node.cluster()),
      index_(config.shard_index),
      pages_(node),
      shard_(config, node.id(), *this) {
  repeat(cluster_.plan().exchange_every_ms, &SimShardDriver::start_exchanges);
  repeat(cluster_.plan().reap_every_ms, &SimShardDriver::start_reaping);
  repeat(3 * cluster_.plan().page_damage_every_ms, &SimShardDriver::start_repair);
  if (config.cache.evicts()) {
    node_.later(0, [this] { poll_evictor(); });
  }
}

void SimShardDriver::poll_evictor() {
  constexpr uint64_t kIntervalUs = 25'000;
  if (node_.is_ready()) {
    eviction::MemoryStatus others;
    for (const SimShardDriver* driver : node_.shards()) {
      others.add(driver != this ? driver->memory_ : eviction::MemoryStatus());
    }
    begin(Step{});
    memory_ = shard_.evictor().poll(others, node_.now());
    end();
  }
  node_.later(kIntervalUs, [this] { poll_evictor(); });
}

void SimShardDriver::start_reaping() {
  begin(Step{});
  shard_.start_reaping(node_.now());
  end();
}

/// Calls `start` at random intervals until the healing phase begins.
void SimShardDriver::repeat(uint32_t every_ms, void (SimShardDriver::*start)()) {
  const uint64_t every_us = uint64_t{every_ms} * 1000;
  if (every_us == 0) {
    return;
  }
  node_.later(cluster_.prng(RandomPurpose::kEngine).between(every_us / 2, every_us * 2),
              [this, every_ms, start] {
                if (!cluster_.is_healing()) {
                  (this->*start)();
                  repeat(every_ms, start);
                }
              });
}

void SimShardDriver::start_exchanges() {
  begin(Step{});
  shard_.start_anti_entropy(node_.now());
  end();
}

/// Does what RING REPAIR does for one partition.
void SimShardDriver::start_repair() {
  if (node_.is_ready()) {
    const uint64_t key = cluster_.prng(RandomPurpose::kEngine).below(cluster_.keys().size());
    const uint16_t partition = key_at(static_cast<uint32_t>(key)).partition;
    node_.shard_of_partition(partition).repair(partition);
  }
}

void SimShardDriver::repair(uint16_t partition) {
  begin(Step{});
  shard_.scrub_and_repair(partition, 0, node_.now());
  end();
}

void SimShardDriver::begin(Step step) {
  step_ = std::move(step);
}

void SimShardDriver::end() {
  step_ = Step{};
  for (bool has_worked = true; has_worked;) {
    has_worked = shard_.run_leaders(node_.now());
    has_worked = shard_.wake_clients(node_.now()) || has_worked;
  }
  pages_.check_released();
  if (!tick_due_ && shard_.needs_tick()) {
    tick_due_ = true;
    node_.later(shard::Shard::kTickMs * 1000, [this] { tick(); });
  }
  if (shard_.needs_slow_tick() && !std::exchange(slow_tick_due_, true)) {
    node_.later(shard::Shard::kSlowTickMs * 1000, [this] {
      slow_tick_due_ = false;
      if (!tick_due_) {
        tick();
      }
    });
  }
  const uint32_t before = bootstrapping_replicas_;
  bootstrapping_replicas_ = shard_.replicas().count(ReplicaState::kBootstrapping);
  if (before != bootstrapping_replicas_) {
    node_.note_emptying(shard_.replicas());
  }
  if ((before == 0) != (bootstrapping_replicas_ == 0)) {
    node_.replicas_changed();
  }
}

uint32_t SimShardDriver::disk_index_of(const KeyRef& key) const {
  if (key.is_internal()) {
    return node_.disk().disk_index_of_internal(key);
  }
  return node_.disk().disk_index_of(cluster_.key_index(key), key.hint_for);
}

KeyRef SimShardDriver::key_at(uint32_t disk_index) const {
  KeyRef key = node_.key_at(disk_index);
  if (!key.is_internal()) {
    key.partition = static_cast<uint16_t>(partitions_.of(key.key, key.slot));
  }
  return key;
}

/// Reports that the engine failed to store a record that loads had already returned.
void SimShardDriver::lost(uint32_t disk_index, const State& lost, const State& shown) {
  begin(Step{});
  shard_.lost(key_at(disk_index), /*was_promised=*/false, lost, &shown, node_.now());
  // As in the server, the shard learns of all failed stores before it continues.
  node_.later(0, [this] { end(); });
}

void SimShardDriver::set_cluster(
    const std::shared_ptr<const membership::ClusterConfig>& cluster_config, ReplicaState fresh) {
  begin(Step{});
  shard_.set_cluster(cluster_config, fresh, node_.now());
  config_epoch_ = cluster_config->epoch;
  partitions_ = cluster_config->partitions();
  end();
}

void SimShardDriver::submit(ClientToken token, const Operation& operation, uint32_t write,
                            coordinator::ConnectionId connection, bool shares_iteration) {
  Step step;
  step.write = write;
  step.key = cluster_.key_index(operation.key);
  asked_[token] = write;
  shard_.evictor().note_use(operation.key.partition, {.key_hash = operation.key.hash}, node_.now());
  begin(step);
  shard_.submit(token, operation, node_.now(), connection);
  if (!shares_iteration) {
    end();
  }
}

void SimShardDriver::await(const Await& wait) {
  shard_.await(wait, node_.now());
  end();
}

void SimShardDriver::wake(MessageId wait) {
  node_.wake(wait);
}

void SimShardDriver::wake_procedure(uint16_t partition) {
  shard_.wake_procedure(partition);
  end();
}

std::unique_ptr<Procedure> SimShardDriver::make_procedure(const Operation& operation) {
  return std::make_unique<ProgramRun>(node_, operation);
}

void SimShardDriver::trace(const std::string& text) {
  cluster_.trace().add(cluster_.queue().now_us(),
                       "node " + std::to_string(node_.number()) + " " + text);
}

void SimShardDriver::submit_scan(ClientToken token, const ScanRequest& request) {
  begin(Step{});
  shard_.submit_scan(token, request, node_.now());
  end();
}

void SimShardDriver::loaded(StoreToken token, uint32_t disk_index) {
  auto waiting = loading_.find(token);
  if (waiting == loading_.end()) {
    return;
  }
  Step step = waiting->second;
  loading_.erase(waiting);
  if (TableId::kind_of(token) != IdKind::kLoad) {
    step.id = token;
  }
  begin(step);
  range_metadata_ = step.entries;
  const KeyRef key = key_at(disk_index);
  DiskKey& kept = node_.disk().at(disk_index);
  State state;
  LoadStatus status = read_record(key, kept, &state);
  if (status == LoadStatus::kLoaded && !cluster_.is_healing() &&
      cluster_.prng(RandomPurpose::kEngine).chance(cluster_.plan().load_failure_chance)) {
    cluster_.probes().add("load_failed");
    status = LoadStatus::kFailed;
    state = State();
  }
  // Copied because the step may overwrite the record.
  const std::string bytes = kept.visible.stored();
  if (status == LoadStatus::kLoaded) {
    (void)decode_record(key, bytes, &state);
  }
  cluster_.probes().add("load_pending");
  shard_.loaded(token, status, state, node_.now());
  range_metadata_.clear();
  end();
}

void SimShardDriver::stored(StoreToken token, bool ok) {
  Step step;
  step.id = token;
  begin(step);
  shard_.stored(token, ok, node_.now());
  end();
}

void SimShardDriver::set_alive(NodeId peer, bool is_up) {
  begin(Step{});
  shard_.set_alive(peer, is_up, node_.now());
  end();
}

void SimShardDriver::set_distance(NodeId peer, uint64_t distance_us) {
  begin(Step{});
  shard_.set_distance(peer, distance_us);
  end();
}

void SimShardDriver::set_storage(StorageFault storage_fault) {
  begin(Step{});
  shard_.set_storage(storage_fault);
  end();
}

void SimShardDriver::set_deleting_only(bool is_on) {
  begin(Step{});
  shard_.set_deleting_only(is_on);
  end();
}

void SimShardDriver::tick() {
  tick_due_ = false;
  const uint64_t now_us = cluster_.queue().now_us();
  const uint64_t kept_us = kReadingKeptUs + (cluster_.plan().hangs ? Plan::kHangUs : 0);
  while (!reading_order_.empty()) {
    auto disk_index = reading_.find(reading_order_.front());
    if (disk_index != reading_.end()) {
      const uint64_t began_us = disk_index->second.began_us;
      if (began_us + kept_us + cluster_.paused_since(began_us) > now_us) {
        break;  // The read may still be running.
      }
    }
    reading_.erase(reading_order_.front());
    reading_order_.pop_front();
  }
  begin(Step{});
  shard_.tick(node_.now());
  end();
}

std::string_view SimShardDriver::encode(const KeyRef& key, const State& state) {
  encode_record(key, state, &record_);
  return record_;
}

bool SimShardDriver::decode_stored(const KeyRef& key, std::string_view record, State* state) {
  return decode_record(key, record, state);
}

/// Returns how long a new load of the key must queue behind earlier ones.
uint64_t SimShardDriver::load_left_us(const KeyRef& key) {
  const uint64_t now_us = cluster_.queue().now_us();
  return cluster_.plan().keeps_request_order
             ? std::max(load_ends_us_[disk_index_of(key)], now_us) - now_us
             : 0;
}

LoadStatus SimShardDriver::try_load(const KeyRef& key, State* state) {
  if (load_left_us(key) != 0) {
    return LoadStatus::kPending;
  }
  DiskKey& kept = node_.disk().at(disk_index_of(key));
  if (!cluster_.is_healing() &&
      cluster_.prng(RandomPurpose::kEngine).chance(cluster_.plan().load_pending_chance)) {
    return LoadStatus::kPending;
  }
  return read_record(key, kept, state);
}

/// Flips a random bit of a damaged record, and checks that decoding detects it.
LoadStatus SimShardDriver::read_record(const KeyRef& key, const DiskKey& kept, State* state) {
  if (kept.is_damaged) {
    std::string bytes = kept.visible.stored();
    if (bytes.empty()) {
      return LoadStatus::kCorrupt;
    }
    const uint64_t bit = cluster_.prng(RandomPurpose::kEngine).below(bytes.size() * 8);
    bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << bit % 8));
    if (decode_record(key, bytes, state)) {
      cluster_.oracle().fail("a flipped bit in a record was not detected");
    }
    return LoadStatus::kCorrupt;
  }
  if (!decode_record(key, kept.visible.stored(), state)) {
    cluster_.oracle().fail("an engine holds a record that can't be read");
  }
  return LoadStatus::kLoaded;
}

void SimShardDriver::load(const KeyRef& key, StoreToken token) {
  const uint32_t index = cluster_.key_index(key);
  Step& waiting = loading_[token];
  waiting = step_;
  waiting.entries = range_metadata_;
  if (key.hint_for != 0) {
    waiting.gathered = held(index);
    waiting.gathered_key = index;
  }
  waiting.brought = join(waiting.brought, read_by_step(index));
  for (const auto& [entry_key, seen_writes] : range_metadata_) {
    if (entry_key == index) {
      waiting.brought = join(waiting.brought, seen_writes);
    }
  }
  // The node may be delivering a hint to itself, and that hint may be gone before the load ends.
  for (uint32_t disk_index = 0; disk_index < node_.disk().size(); ++disk_index) {
    if (node_.disk().key_of(disk_index) == index && node_.disk().target_of(disk_index) != 0) {
      waiting.brought = join(waiting.brought, node_.disk().at(disk_index).visible.seen_writes);
    }
  }
  const uint64_t stall_us = cluster_.plan().stall_us_max * 4 / 5;
  Prng& prng = cluster_.prng(RandomPurpose::kEngine);
  uint64_t delay_us = load_left_us(key);
  if (delay_us == 0) {
    delay_us = prng.one_in(20) ? prng.between(10'000, stall_us) : prng.between(50, 5'000);
  }
  load_ends_us_[disk_index_of(key)] = cluster_.queue().now_us() + delay_us;
  node_.later(delay_us,
              [this, token, disk_index = disk_index_of(key)] { loaded(token, disk_index); });
}

StoreStatus SimShardDriver::store(const KeyRef& key, std::string_view record, Durability durability,
                                  StoreToken token) {
  if (key.is_internal()) {
    return store_internal(key, record, durability, token);
  }
  return store_record(key, {std::string(record), nullptr, nullptr}, durability, token);
}

StoreStatus SimShardDriver::store_record(const KeyRef& key, DiskRecord next, Durability durability,
                                         StoreToken token) {
  const uint32_t index = cluster_.key_index(key);
  const uint32_t disk_place = disk_index_of(key);
  const bool is_hint = key.hint_for != 0;
  DiskKey& kept = node_.disk().at(disk_place);
  if (!cluster_.is_healing() &&
      cluster_.prng(RandomPurpose::kEngine).chance(cluster_.plan().store_refusal_chance)) {
    cluster_.probes().add("store_refused");
    return StoreStatus::kFailed;
  }
  if (node_.disk_fault() != StorageFault::kNone) {
    cluster_.probes().add("store_during_disk_fault");
    const bool waits = durability != Durability::kMemory || !kept.pending.empty();
    if (!waits || cluster_.plan().stores_in_groups ||
        cluster_.prng(RandomPurpose::kEngine).one_in(2)) {
      node_.note_refused_write();
      return StoreStatus::kFailed;
    }
  }
  State state;
  if (!decode_record(key, next.bytes, &state)) {
    cluster_.oracle().fail("a shard stores a record that can't be read back");
    return StoreStatus::kFailed;
  }
  const uint32_t write = write_of(token);
  StoreCause cause;
  if (write != kNone) {
    const Write& asked = cluster_.oracle().write(write);
    cause.put = asked.is_put() ? write : kNone;
    cause.modify = asked.kind == OpKind::kModify ? write : kNone;
  }
  cause.restamped_dot = restamped_dot(write);
  cause.seen_writes = join(join(held(index), step_.brought), read_by_step(index));
  if (const auto reverted = reverted_.find(index);
      write != kNone && reverted != reverted_.end() &&
      cluster_.oracle().write(write).invoked_us <= reverted->second.began_us) {
    cause.seen_writes = join(cause.seen_writes, reverted->second.seen_writes);
  }
  if (is_hint && TableId::kind_of(token) == IdKind::kReplica) {
    // The hint may hold a record that this node sent earlier.
    cause.seen_writes = join(cause.seen_writes, sent_of_key_[index]);
  }
  for (const auto& [entry_key, seen_writes] : range_metadata_) {
    if (entry_key == index) {
      cause.seen_writes = join(cause.seen_writes, seen_writes);
    }
  }
  if (TableId::kind_of(token) == IdKind::kCatchUp) {
    cause.seen_writes = join(cause.seen_writes, catch_up_received_[token]);
  } else if (TableId::kind_of(token) == IdKind::kLogApply) {
    cause.seen_writes = cluster_.oracle().with_covered(index, cause.seen_writes,
                                                       logged_writes_[index], state.context);
  } else if (step_.follows_page_work || keys_with_deltas_.contains(index)) {
    cause.seen_writes = cluster_.oracle().with_covered(
        index, cause.seen_writes, join(received_writes_[index], loadable_writes_[index]),
        state.context);
  }
  cause.shown_before = shown(index, is_hint);
  const ActorId actor =
      is_hint ? shard_.hints().actor(key) : shard_.replicas().at(key.partition).actor;
  next.seen_writes = cluster_.oracle().stored(index, state, actor, cause);
  loadable_writes_[index] = join(loadable_writes_[index], next.seen_writes);
  next.shown = cluster_.oracle().shown(index, state);
  if (is_hint) {
    gather(index, next.seen_writes);
  }
  note_dot(write, index, state, actor);
  if (cluster_.trace().on()) {
    std::string line = "node " + std::to_string(node_.number()) + " stores key " +
                       std::to_string(index) +
                       (is_hint ? " for " + node_.name_of(key.hint_for) : "") + ": floor " +
                       text(state.floor) + ", siblings";
    for (const Sibling& sibling : state.siblings) {
      line += " " + text(sibling.dot) + (sibling.is_register ? "r" : "") + " '" +
              shortened(sibling.value.bytes()) + "'" +
              (sibling.expire_at_ms == 0 ? "" : " until " + std::to_string(sibling.expire_at_ms));
    }
    line += " (for " + std::to_string(static_cast<int>(TableId::kind_of(token))) + ")";
    cluster_.trace().add(cluster_.queue().now_us(), line);
  }
  const LocalReplica& copy = shard_.replicas().at(key.partition);
  if (state.never_written() && !is_hint && copy.state == ReplicaState::kBootstrapped) {
    State gone;
    (void)decode_record(key, kept.visible.bytes, &gone);
    cluster_.oracle().reaped(index, gone, kept.visible.seen_writes, cluster_.queue().now_us());
  }
  // An erased replica or hint forgets the writes that it had seen.
  const bool forgets = state.never_written() && (is_hint || copy.missed_round != 0);
  pages_.note_replaced(kept.visible, next);
  kept.visible = forgets ? DiskRecord{} : std::move(next);
  return keep(disk_place, durability, token);
}

StoreStatus SimShardDriver::store_paged(const KeyRef& key, const State& head,
                                        pages::PageWrites writes, Durability durability,
                                        StoreToken token) {
  DiskKey& kept = node_.disk().at(disk_index_of(key));
  std::optional<DiskRecord> next = pages_.record_after(key, kept.visible, head, writes);
  const StoreStatus status =
      next ? store_record(key, std::move(*next), durability, token) : StoreStatus::kFailed;
  if (status == StoreStatus::kPending) {
    kept.pending.back().pages = std::move(writes);
  }
  return status;
}

void SimShardDriver::release_file(const KeyRef&, pages::FileId file) {
  pages_.release(file);
}

/// Other events may happen both before the work and between the work and its callback.
void SimShardDriver::run_page_work(std::function<void()> work, std::function<void(Now)> then) {
  cluster_.probes().add("page_work_deferred");
  Step step = step_;
  step.follows_page_work = true;
  node_.later(pages_.work_delay_us(), [this, step, job = std::move(work), then] {
    job();
    node_.later(pages_.work_delay_us(), [this, step, then] {
      begin(step);
      then(node_.now());
      end();
    });
  });
}

/// Stores an internal record, such as a log record or a reap round mark.
StoreStatus SimShardDriver::store_internal(const KeyRef& key, std::string_view record,
                                           Durability durability, StoreToken token) {
  const uint32_t disk_index = disk_index_of(key);
  std::optional<atomic::LogRecord> logged;
  State state;
  if (key.hint_for == kLogRecords && !record.empty() && decode(key, record, &state)) {
    logged = atomic::decode_log_record(state).value();
  }
  // A refused entry is noted too, because the replica may have another actor when it tries again.
  const SharedEntry entry = logged ? logged->entry : nullptr;
  SeenWritesByKey effects =
      entry ? note_entry(shard_.cluster().partitions().in_layer(
                             key.partition, static_cast<uint32_t>(key.hash >> 32)),
                         *entry)
            : SeenWritesByKey();
  if (!cluster_.is_healing() &&
      cluster_.prng(RandomPurpose::kEngine).chance(cluster_.plan().store_refusal_chance)) {
    return StoreStatus::kFailed;
  }
  if (node_.disk_fault() != StorageFault::kNone) {
    node_.note_refused_write();
    return StoreStatus::kFailed;
  }
  DiskRecord& kept = node_.disk().at(disk_index).visible;
  kept = DiskRecord{std::string(record), nullptr, nullptr};
  kept.entry = entry;
  kept.effects = std::move(effects);
  if (entry != nullptr) {
    cluster_.note_log_progress(key.partition);
  }
  if (logged && cluster_.trace().on()) {
    trace("logs p" + std::to_string(key.partition) +
          " term=" + std::to_string(logged->promise.term) +
          " base=" + std::to_string(logged->base.position.index) + (entry ? describe(*entry) : ""));
  }
  return keep(disk_index, durability, token);
}

void SimShardDriver::count_existing(uint32_t disk_index, const State& state) {
  if (const SharedEntry& entry = node_.disk().at(disk_index).visible.entry; entry != nullptr) {
    cluster_.probes().add("log_entry_restored");
    note_entry(/*group=*/UINT16_MAX, *entry);  // The oracle already knows its effects.
  }
  (void)shard_.count_existing(key_at(disk_index), state, node_.now());
}

/// Writes the visible record at this index to the engine's log.
StoreStatus SimShardDriver::keep(uint32_t disk_place, Durability durability, StoreToken token) {
  const Plan& plan = cluster_.plan();
  Prng& prng = cluster_.prng(RandomPurpose::kEngine);
  DiskKey& kept = node_.disk().at(disk_place);
  if (plan.durability == Durability::kMemory) {
    return StoreStatus::kDone;
  }
  if (plan.seed % 3 == 0 && durability != Durability::kMemory &&
      core::TableId::kind_of(token) == core::IdKind::kLogApply) {
    cluster_.probes().add("store_awaits_checkpoint");
    const uint64_t dirty_us = prng.between(1'000, cluster_.is_healing() ? 100'000 : 3'000'000);
    return node_.store_later(disk_place, index_, token, dirty_us, /*is_dirty=*/true);
  }
  const bool waits = durability != Durability::kMemory || !kept.pending.empty();
  const bool is_in_fault = node_.disk_fault() != StorageFault::kNone;
  if (!waits || (durability == Durability::kLogged && kept.pending.empty() && !is_in_fault &&
                 !plan.stores_in_groups && prng.one_in(2))) {
    node_.disk().log(disk_place, kept.visible);
    return StoreStatus::kDone;
  }
  uint64_t delay_us = prng.between(50, plan.sync_us_max);
  if (prng.one_in(200) && !cluster_.is_healing()) {
    delay_us += prng.between(plan.stall_us_max / 10, plan.stall_us_max);
  }
  return node_.store_later(disk_place, index_, token, delay_us);
}

void SimShardDriver::checkpoint() {
  node_.checkpoint(index_);
}

/// For every fourth seed, reports a nearly full disk half of the time, so that logs are throttled.
bool SimShardDriver::is_queue_near_reserve() {
  constexpr uint64_t kPhaseUs = 700'000;
  return cluster_.plan().seed % 4 == 3 && cluster_.queue().now_us() / kPhaseUs % 2 == 1;
}

bool SimShardDriver::is_storing(const KeyRef& key) {
  node_.write_back(disk_index_of(key));
  return !node_.disk().at(disk_index_of(key)).pending.empty();
}

void SimShardDriver::read_range(const FetchRange& range, StoreToken token) {
  FetchRange kept = range;
  kept.after_key = {};
  node_.later(cluster_.prng(RandomPurpose::kEngine).between(50, 3'000),
              [this, kept, after = std::string(range.after_key), token] {
                FetchRange asked = kept;
                asked.after_key = after;
                range_read(asked, token);
              });
}

void SimShardDriver::range_read(const FetchRange& range, StoreToken token) {
  const StoredKeyRange bounds = fetch_range(range, partitions_);
  std::vector<std::pair<std::string, uint32_t>> found;
  std::string stored;
  for (uint32_t i = 0; i < node_.disk().size(); ++i) {
    DiskKey& kept = node_.disk().at(i);
    if (node_.disk().is_internal(i)) {
      continue;
    }
    const KeyRef key = key_at(i);
    encode_stored_key(key, &stored);
    if (range.hint_for == 0 && key.partition != range.partition) {
      continue;
    }
    if (stored < bounds.begin || stored >= bounds.end) {
      continue;
    }
    if (!kept.visible.bytes.empty()) {
      found.emplace_back(stored, i);
    }
  }
  std::sort(found.begin(), found.end());
  const size_t limit =
      std::min<size_t>(range.entries_max, cluster_.prng(RandomPurpose::kEngine).between(1, 3));
  const bool done = found.size() <= limit;
  found.resize(std::min(found.size(), limit));
  std::vector<std::string> records;
  std::vector<RangeEntry> entries;
  for (const auto& [name, index] : found) {
    records.push_back(node_.disk().at(index).visible.stored());
    if (node_.disk().at(index).is_damaged) {
      std::string& bytes = records.back();
      const uint64_t bit = cluster_.prng(RandomPurpose::kEngine).below(bytes.size() * 8);
      bytes[bit / 8] = static_cast<char>(bytes[bit / 8] ^ (1 << bit % 8));
    }
  }
  for (size_t i = 0; i < found.size(); ++i) {
    entries.push_back(RangeEntry{key_at(found[i].second), records[i]});
  }
  begin(Step{});
  const bool ok = cluster_.is_healing() || !cluster_.prng(RandomPurpose::kEngine).chance(20'000);
  shard_.range_read(token, ok, ok ? entries : std::vector<RangeEntry>{}, done, node_.now());
  end();
}

void SimShardDriver::quarantine(const KeyRef& key) {
  const uint32_t index = disk_index_of(key);
  cluster_.probes().add("quarantine");
  DiskKey& kept = node_.disk().at(index);
  if (!kept.is_damaged && kept.visible.file != nullptr &&
      (!kept.visible.has_damaged_pages() || shard_.replicas().at(key.partition).is_assigned())) {
    cluster_.oracle().fail("a readable collection is quarantined");
  }
  kept.is_damaged = false;
  kept.visible = DiskRecord{};
  node_.count_is_exact = false;
  if (cluster_.plan().durability != Durability::kMemory) {
    // The round mark and the removal are written in one batch.
    node_.disk().log_now(disk_index_of(KeyRef::round_mark(key.partition, partitions_)));
  }
  node_.disk().log(index, DiskRecord{});
  if (cluster_.trace().on()) {
    cluster_.trace().add(
        cluster_.queue().now_us(),
        "node " + std::to_string(node_.number()) + " quarantines key " + std::to_string(index));
  }
}

void SimShardDriver::request_cluster_config(NodeId holder) {
  node_.fetch_config_from(holder);
}

void SimShardDriver::replicas_changed() {
  node_.report_transfer_progress(index_);
}

bool SimShardDriver::resolve(std::string_view resolver, const KeyRef& key,
                             std::span<const std::string_view> values, std::string* resolved) {
  static const plugins::ResolverRegistry kResolvers = [] {
    plugins::ResolverRegistry registry;
    const plugins::Status status = plugins::resolvers::register_builtin_resolvers(&registry);
    return status.ok() ? registry : plugins::ResolverRegistry{};
  }();
  const plugins::Resolver* found = kResolvers.find(resolver);
  return found != nullptr && found->resolve(key.key, values, resolved).ok();
}

uint64_t SimShardDriver::random() {
  return node_.random();
}

void SimShardDriver::reply(ClientToken token, Outcome&& outcome) {
  const CausalContext shown = outcome.state.context;
  node_.answer(token, std::move(outcome), [&](uint32_t key) { return seen_by_answer(key, shown); });
}

/// A repair may fail under faults. The final checks show whether it has done its work.
void SimShardDriver::reply_repair(RepairToken, const RepairReport&) {}

void SimShardDriver::reply_scan(ClientToken token, ScanPage&& page) {
  // Reply after this step, because the client requests the next page immediately.
  node_.later(0, [this, token, page = std::move(page)] { node_.scan_done(token, page); });
}

/// Returns the key's writes that this node has seen in its replica and its hints.
SeenWrites SimShardDriver::held(uint32_t key) const {
  Disk& disk = node_.disk();
  SeenWrites all = disk.at(key).visible.seen_writes;
  for (uint32_t disk_index = 0; disk_index < disk.size(); ++disk_index) {
    if (disk_index != key && disk.key_of(disk_index) == key) {
      all = join(all, disk.at(disk_index).visible.seen_writes);
    }
  }
  // While the engine takes no writes, reads merge committed effects from the log.
  if (!shard_.accepts_writes() && logged_writes_.contains(key)) {
    all = join(all, logged_writes_.at(key));
  }
  return step_.gathered_key == key ? join(all, step_.gathered) : all;
}

SeenWrites SimShardDriver::shown(uint32_t key, bool by_hints) const {
  Disk& disk = node_.disk();
  SeenWrites all;
  for (uint32_t disk_index = 0; disk_index < disk.size(); ++disk_index) {
    if (disk.key_of(disk_index) == key && (disk.target_of(disk_index) != 0) == by_hints) {
      all = join(all, disk.at(disk_index).visible.shown);
    }
  }
  return all;
}

SeenWrites SimShardDriver::seen_by_read(const Reading& reading, uint32_t key) {
  return reading.key == key ? reading.seen_writes : nullptr;
}

/// Returns the writes gathered by the read that this step continues. A step that may continue any
/// operation, such as a tick, a peer failure or a hint load, is credited with all running reads of
/// the key.
SeenWrites SimShardDriver::read_by_step(uint32_t key) const {
  if (const IdKind kind = TableId::kind_of(step_.id);
      step_.id != 0 && kind != IdKind::kHintRead && kind != IdKind::kCatchUp) {
    auto disk_index = reading_.find(step_.id);
    return disk_index == reading_.end() ? nullptr : seen_by_read(disk_index->second, key);
  }
  if (step_.write != kNone) {
    return nullptr;
  }
  SeenWrites all;
  for (const auto& [id, reading] : reading_) {
    all = join(all, seen_by_read(reading, key));
  }
  return all;
}

/// Returns the write number of a running operation, or kNone.
uint32_t SimShardDriver::write_of(uint64_t id) {
  const IdKind kind = TableId::kind_of(id);
  const coordinator::Origin* origin = kind == IdKind::kCoordinated ? shard_.origin_of(id) : nullptr;
  if (origin == nullptr || origin->is_internal) {
    return kNone;
  }
  if (origin->forwarded()) {
    const auto passed = incoming_forwards_.find({origin->forwarding_node, origin->forwarded_id});
    return passed == incoming_forwards_.end() ? kNone : passed->second.write;
  }
  const auto asked = asked_.find(origin->client);
  return asked == asked_.end() ? kNone : asked->second;
}

/// A read loads a key's hints in parallel and also merges hints that are stored meanwhile, even if
/// they are delivered before its last load ends.
void SimShardDriver::gather(uint32_t key, const SeenWrites& seen_writes) {
  for (auto& [token, waiting] : loading_) {
    if (waiting.gathered_key == key) {
      waiting.gathered = join(waiting.gathered, seen_writes);
    }
  }
}

/// Running requests may have loaded a record that the engine then failed to store.
void SimShardDriver::note_reverted(uint32_t key, const SeenWrites& seen_writes) {
  Reading& reverted = reverted_[key];
  reverted = Reading{key, join(reverted.seen_writes, seen_writes), cluster_.queue().now_us()};
}

/// A SET that is repeated with a higher timestamp descends from its first attempt.
uint32_t SimShardDriver::restamped_dot(uint32_t write) const {
  const auto first = first_dot_.find(write);
  return first == first_dot_.end() ? kNone : first->second;
}

/// Records the dot of a SET's first attempt.
void SimShardDriver::note_dot(uint32_t write, uint32_t key, const State& state, ActorId actor) {
  if (write == kNone || cluster_.oracle().write(write).kind != OpKind::kSet) {
    return;
  }
  for (const CausalContext::Entry& entry : state.context.vector()) {
    if (entry.actor == actor) {
      first_dot_.try_emplace(write, cluster_.oracle().number_of(key, Dot{entry.stamp, actor}));
    }
  }
}

/// Returns the writes that the answer to a read of `key` has seen.
SeenWrites SimShardDriver::seen_by_answer(uint32_t key, const CausalContext& shown) {
  if (step_.is_answer) {
    return step_.answer;
  }
  Oracle& oracle = cluster_.oracle();
  const auto reading = reading_.find(step_.id);
  const SeenWrites read =
      reading != reading_.end() ? seen_by_read(reading->second, key)
      : step_.key != kNone
          ? held(key)
          : oracle.with_covered(key, join(held(key), read_by_step(key)),
                                join(leader_read_writes_[key], loadable_writes_[key]), shown);
  // A leader's reply may include writes that are in its log but not yet in its storage.
  return oracle.with_covered(key, read, logged_writes_[key], shown);
}

/// Returns the events that the effect carries. The leader that logs it is always the first to get
/// here. A prepared effect has that leader's actor and past, even if a coordinator computed it.
SeenWrites SimShardDriver::note_effect(uint32_t key, const KeyEffect& effect, bool is_prepared) {
  SeenWrites& seen_writes = cluster_.oracle().events_of(key, effect);
  if (seen_writes == nullptr && cluster_.plan().keys[key] != KeyClass::kMigrated) {
    State state;
    if (!decode(effect.key.ref(), effect.record.bytes(), &state)) {
      cluster_.oracle().fail("a log entry holds an effect of " +
                             std::to_string(effect.record.size()) +
                             " bytes that cannot be decoded");
    }
    if (!effect.through.is_zero()) {
      state.context.raise(effect.through.actor, effect.through.stamp);
    }
    StoreCause cause;
    cause.seen_writes = join(join(held(key), loadable_writes_[key]), logged_writes_[key]);
    cause.shown_before = shown(key, /*by_hints=*/false);
    cause.is_prepared = is_prepared;
    seen_writes = cluster_.oracle().logged(
        key, state, log_actor_of(shard_.replicas().at(key_at(key).partition).actor), cause);
  }
  logged_writes_[key] = join(logged_writes_[key], seen_writes);
  return seen_writes;
}

/// Returns the records of the run of fragments that ends at `last`. Only its leader has them all.
std::deque<std::string> SimShardDriver::join_fragments(uint16_t group, LogPosition last) {
  std::deque<std::string> records;
  std::string record;
  while (fragments_[{group, last}].continues) {
    --last.index;
    const Fragment& fragment = fragments_[{group, last}];
    record.insert(0, fragment.bytes.bytes());
    if (fragment.offset == 0 && fragment.bytes.size() != 0) {
      records.push_front(std::exchange(record, {}));
    }
  }
  return records;
}

SimShardDriver::SeenWritesByKey SimShardDriver::note_entry(uint16_t group, const LogEntry& entry) {
  std::deque<std::string> records;
  if (entry.fragment.is_in_run()) {
    if (fragments_.insert_or_assign({group, entry.position}, entry.fragment).second) {
      cluster_.note_pause(cluster_.plan().atomic_latency_us_max());  // Each fragment is a commit.
    }
    if (!entry.fragment.has_more) {
      records = join_fragments(group, entry.position);
    }
  }
  SeenWritesByKey all;
  for (const KeyEffect& effect : entry.effects) {
    const uint32_t key = cluster_.key_index(effect.key.ref());
    if (effect.record.size() != 0) {
      all.emplace_back(key, note_effect(key, effect, /*is_prepared=*/false));
      continue;
    }
    // The record was sent in fragments, so other nodes know the effect only by its position.
    KeyEffect named = effect;
    named.record = Value::copied(std::to_string(entry.position.term) + "/" +
                                 std::to_string(entry.position.index) + text(effect.highest));
    if (!records.empty()) {
      if (SeenWrites& known = cluster_.oracle().events_of(key, named); known == nullptr) {
        cluster_.probes().add("fragmented_records");
        KeyEffect whole = effect;
        whole.record = Value::copied(records.front());
        known = note_effect(key, whole, /*is_prepared=*/false);
      }
      records.pop_front();
    }
    all.emplace_back(key, note_effect(key, named, /*is_prepared=*/false));
  }
  for (const PrepareRecord& record : entry.prepared) {
    for (const KeyEffect& effect : record.effects) {
      if (!effect.is_lock()) {
        note_effect(cluster_.key_index(effect.key.ref()), effect, /*is_prepared=*/true);
      }
    }
  }
  return all;
}

void SimShardDriver::note_entries(const Message& message) {
  if (const auto* led = std::get_if<LeaderMessage>(&message)) {
    std::visit(
        [&](const auto& body) {
          if constexpr (requires { body.entries; }) {
            for (const SharedEntry& entry : body.entries) {
              note_entry(led->partition, *entry);
            }
          }
        },
        *led->body);
  }
}

void SimShardDriver::send(NodeId to, const Message& message) {
  OracleMetadata metadata = metadata_of(to, message);
  if (!builder_.append(message)) {
    cluster_.oracle().fail("a message can't be sent");
    return;
  }
  if (const std::string line = cluster_.trace().on() ? describe(message) : ""; !line.empty()) {
    trace("-> " + node_.name_of(to) + " " + line);
  }
  // Real connections never duplicate a message. Only messages with a client's operation rely on
  // that, so the simulator may duplicate the others.
  const auto* led = std::get_if<LeaderMessage>(&message);
  const auto* request = led == nullptr ? nullptr : std::get_if<ExecuteRequest>(led->body);
  const bool may_repeat =
      !std::holds_alternative<Forward>(message) &&
      (request == nullptr || request->operation == nullptr || request->step != nullptr);
  node_.send_data(to, builder_.finish(node_.origin()), std::move(metadata), may_repeat);
}

/// Transaction steps need no `OracleMetadata`, because only the participant stores what the
/// coordinator computes from its keys.
void SimShardDriver::post(StepMail mail) {
  const auto shard = static_cast<uint8_t>(node_.index_of_partition(mail.to));
  if (shard == index_) {
    cluster_.oracle().fail("a shard posts a step to itself");
  }
  if (cluster_.trace().on()) {
    trace("posts " + describe(mail));
  }
  cluster_.probes().add("step_posted");
  node_.post(shard, [&node = node_, mail = std::move(mail)] {
    SimShardDriver& driver = node.shard_of_partition(mail.to);
    driver.shard_.deliver(mail);
    driver.end();
  });
}

void SimShardDriver::receive(NodeId from, const Message& message, const OracleMetadata& metadata) {
  note_entries(message);
  Step step;
  step.brought = metadata.seen_writes;
  if (const auto* ack = std::get_if<ReplicateAck>(&message)) {
    step.id = ack->id;
  } else if (const auto* fetched = std::get_if<FetchReply>(&message)) {
    step.id = fetched->id;
    if (auto disk_index = reading_.find(fetched->id);
        disk_index != reading_.end() && fetched->has_record) {
      disk_index->second.seen_writes = join(disk_index->second.seen_writes, metadata.seen_writes);
      SeenWrites& loadable = loadable_writes_[disk_index->second.key];
      loadable = join(loadable, metadata.seen_writes);
    }
    step.brought = nullptr;
  } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
    step.key = cluster_.key_index(fetch->key);
    fetched_[{from, fetch->id}] = step.key;
  } else if (const auto* asked = std::get_if<DifferenceFetch>(&message)) {
    step.key = cluster_.key_index(asked->key);
  } else if (const auto* page = std::get_if<DifferenceReply>(&message)) {
    step.id = page->id;
    step.brought = nullptr;
    catch_up_received_[page->id] =
        join(catch_up_received_[page->id], page->page == 0 ? metadata.seen_writes : nullptr);
  } else if (const auto* forward = std::get_if<Forward>(&message)) {
    step.write = metadata.write;
    step.key = cluster_.key_index(forward->operation->key);
    incoming_forwards_[{from, forward->id}] = IncomingForward{step.key, step.write};
  } else if (const auto* answer = std::get_if<ForwardReply>(&message)) {
    step.id = answer->id;
    step.write = write_of(answer->id);
    // Otherwise the request may now run on this node.
    step.is_answer = answer->status == ForwardStatus::kDone;
    step.answer = metadata.seen_writes;
  } else if (const auto* replicate = std::get_if<Replicate>(&message)) {
    if (replicate->delta.is_set()) {
      keys_with_deltas_.insert(cluster_.key_index(replicate->key));
    }
    SeenWrites& received = received_writes_[cluster_.key_index(replicate->key)];
    received = join(received, metadata.seen_writes);
  } else if (std::holds_alternative<FetchRangeReply>(message)) {
    for (const auto& [key, seen_writes] : metadata.entries) {
      received_writes_[key] = join(received_writes_[key], seen_writes);
    }
  } else if (std::holds_alternative<LeaderMessage>(message)) {
    for (const auto& [key, seen_writes] : metadata.entries) {
      leader_read_writes_[key] = join(leader_read_writes_[key], seen_writes);
    }
  }
  begin(step);
  range_metadata_ = metadata.entries;
  shard_.receive(from, message, node_.now());
  range_metadata_.clear();
  end();
}

OracleMetadata SimShardDriver::metadata_of(NodeId to, const Message& message) {
  note_entries(message);
  OracleMetadata metadata;
  if (relayed_for(message) != 0) {
    metadata.seen_writes = step_.brought;  // A relay passes on exactly what it has received.
  } else if (const auto* replicate = std::get_if<Replicate>(&message)) {
    const uint32_t key = cluster_.key_index(replicate->key);
    if (replicate->id != 0) {
      // A fallback node keeps the record for later hints, even if its own hint is delivered
      // meanwhile.
      SeenWrites& seen_writes = sent_writes_[replicate->id];
      seen_writes = join(seen_writes, held(key));
      sent_of_key_[key] = join(sent_of_key_[key], seen_writes);
      metadata.seen_writes = seen_writes;
    } else {
      metadata.seen_writes = read_by_step(key);
      step_.brought = join(step_.brought, metadata.seen_writes);
    }
  } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
    const uint32_t key = cluster_.key_index(fetch->key);
    auto [disk_index, is_new] = reading_.try_emplace(fetch->id);
    if (is_new) {
      disk_index->second = Reading{key, held(key), cluster_.queue().now_us()};
      reading_order_.push_back(fetch->id);
    }
  } else if (const auto* forward = std::get_if<Forward>(&message)) {
    metadata.write = write_of(forward->id);
  } else if (const auto* answer = std::get_if<ForwardReply>(&message)) {
    if (auto disk_index = incoming_forwards_.find({to, answer->id});
        disk_index != incoming_forwards_.end() && answer->outcome != nullptr) {
      metadata.seen_writes = seen_by_answer(disk_index->second.key, answer->outcome->state.context);
    }
  } else if (const auto* led = std::get_if<LeaderMessage>(&message)) {
    // The reply to a read does not name its key.
    const auto* reply = std::get_if<ExecuteReply>(led->body);
    const bool is_read =
        reply != nullptr && reply->outcome && !reply->outcome->state.never_written();
    for (uint32_t key = 0; is_read && key < cluster_.plan().common_keys(); ++key) {
      metadata.entries.emplace_back(key, seen_by_answer(key, reply->outcome->state.context));
    }
  } else if (const auto* page = std::get_if<DifferenceReply>(&message)) {
    // Accumulated, because the replica may have lost writes since the first page.
    SeenWrites& seen_writes = catch_up_sent_[{to, page->id}];
    metadata.seen_writes = seen_writes =
        join(seen_writes, step_.key == kNone ? nullptr : held(step_.key));
  } else if (const auto* fetched = std::get_if<FetchReply>(&message)) {
    metadata.seen_writes = held(fetched_.at({to, fetched->id}));
  } else if (const auto* range = std::get_if<FetchRangeReply>(&message);
             range != nullptr && !range->digests_only) {
    for (const RangeEntry& entry : range->entries) {
      const uint32_t key = cluster_.key_index(entry.key);
      metadata.entries.emplace_back(key, held(key));
    }
  }
  return metadata;
}

}  // namespace kindred::sim
