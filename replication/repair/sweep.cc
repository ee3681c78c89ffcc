#include "replication/repair/sweep.h"

#include "replication/core/op_table.h"

namespace kindred::repair {

namespace {

constexpr uint32_t kSweepPageEntriesMax = 256;
constexpr uint32_t kSweepPageBytesMax = 4U << 20;

}  // namespace

void Sweep::start(DatabaseSet databases, DatabaseSet flushed) {
  partitions_.clear();
  request_ = 0;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(p));
    // Also restart any recount that an earlier sweep left unfinished.
    const DatabaseSet to_recount =
        databases | (replica.sweep ? replica.sweep->recounted_databases : DatabaseSet());
    DatabaseSet empty = replica.sweep ? replica.sweep->empty_databases : DatabaseSet();
    replica.count.for_each([&](DatabaseId database, core::LiveCount& count) {
      empty[database] = empty[database] && count.live(core_.now_ms) == 0;
    });
    replica.sweep.reset();
    if (replica.state != core::ReplicaState::kNone) {
      replica.count.reset(to_recount);
      replica.sweep.emplace().recounted_databases = to_recount;
      replica.sweep->empty_databases = empty | flushed;
      partitions_.push_back(static_cast<uint16_t>(p));
    }
  }
}

void Sweep::recount_keys(uint16_t partition) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  const bool was_sweeping = replica.sweep.has_value();
  replica.count.reset();
  replica.sweep.reset();
  if (was_sweeping && partitions_.back() == partition) {
    request_ = 0;
  }
  if (replica.state == core::ReplicaState::kNone) {
    if (was_sweeping) {
      std::erase(partitions_, partition);
    }
    return;
  }
  replica.sweep.emplace().recounted_databases = kAllDatabases;
  if (!was_sweeping) {
    partitions_.insert(partitions_.begin(), partition);
  }
}

void Sweep::add(uint16_t partition) {
  if (core::LocalReplica& replica = core_.replicas.at(partition); !replica.sweep) {
    replica.sweep.emplace();
    partitions_.insert(partitions_.begin(), partition);
  }
}

void Sweep::tick(Now now) {
  if (!partitions_.empty() && request_ == 0) {
    read(now);
  }
}

void Sweep::end_partition() {
  core_.replicas.at(partitions_.back()).sweep.reset();
  partitions_.pop_back();
}

void Sweep::read(Now now) {
  if (!core_.budget.may_begin(entropy::BackgroundWork::kSweeps, now.mono_us)) {
    return;  // The next tick tries again.
  }
  const uint16_t partition = partitions_.back();
  const core::SweepProgress& progress = *core_.replicas.at(partition).sweep;
  FetchRange range;
  range.id = core::counted_id(core_.config.shard_index, core::IdKind::kSweep, ++counter_);
  range.partition = partition;
  range.from_slot =
      progress.has_begun ? progress.slot : core_.topology.partitions().slots_of(partition).first;
  range.from_hash = progress.hash;
  range.after_key = progress.key;
  range.entries_max = kSweepPageEntriesMax;
  range.bytes_max = kSweepPageBytesMax;
  range.values_wanted = false;
  request_ = range.id;
  core_.ports.read_range(range, range.id);
}

/// Counts a record, or erases it if it was flushed. Returns false if the erase fails.
bool Sweep::take(const RangeEntry& entry, core::SweepProgress& progress, Now now) {
  if (progress.written.contains(entry.key.hash)) {
    // Skip a key that was written after the sweep started. That write already updated the key
    // count, and `entry` may hold the record from before the write.
    return true;
  }
  State state;
  if (!core_.ports.decode(entry.key, entry.record, &state)) {
    return true;  // Leave the corrupt record to DamageRepair.
  }
  core_.topology.drop_flushed(entry.key, state);
  if (!state.never_written()) {
    const DatabaseId database = database_of(entry.key.key);
    if (has_database(progress.recounted_databases, database)) {
      core_.replicas.at(entry.key.partition)
          .count.of(database)
          .change(entry.key.key, core::KeyStats(), core::key_stats(entry, state), now.cluster_ms);
    }
    return true;
  }
  // A flushed record stays dead if a crash restores it. One that a key migration has left behind
  // would come alive when the key migrates back.
  const bool is_durable = core_.topology.dead().is_left_behind(entry.key);
  const StoreToken token =
      is_durable ? core::counted_id(core_.config.shard_index, core::IdKind::kSweep, ++counter_) : 0;
  const StoreStatus status =
      core_.store.commit(entry.key, {.file = entry.file}, core::KeyStats(), std::string_view(),
                         is_durable ? core_.config.durability : Durability::kMemory, token, now);
  if (is_durable && status == StoreStatus::kPending) {
    unsynced_.emplace(token, entry.key.partition);
  }
  return status != StoreStatus::kFailed;
}

void Sweep::on_stored(StoreToken token, bool ok) {
  if (const auto erased = unsynced_.extract(token); !erased.empty() && !ok) {
    recount_keys(erased.mapped());
  }
}

void Sweep::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done,
                          Now now) {
  if (id != request_ || partitions_.empty()) {
    return;
  }
  request_ = 0;
  if (!ok) {
    return;  // The next tick retries the read.
  }
  core::LocalReplica& replica = core_.replicas.at(partitions_.back());
  core::SweepProgress& progress = *replica.sweep;
  if (replica.state == core::ReplicaState::kNone && progress.recounted_databases.any()) {
    end_partition();  // The replica has been removed in the meantime.
    return;
  }
  for (const RangeEntry& entry : entries) {
    core_.budget.spend(entropy::BackgroundWork::kSweeps,
                       entropy::BackgroundBudget::kBytesPerKey + entry.record.size());
    if (!take(entry, progress, now)) {
      return;  // The next tick retries from this record.
    }
    progress.advance_to(entry.key);
  }
  if (done) {
    end_partition();
  }
  tick(now);
}

}  // namespace kindred::repair
