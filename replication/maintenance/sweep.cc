#include "replication/maintenance/sweep.h"

#include "replication/core/op_table.h"

namespace kindred::maintenance {

namespace {

constexpr core::ScanOptions kSweepScan{
    .work = entropy::BackgroundWork::kSweeps, .bytes_max = 4U << 20, .skips_corrupt = true};

}  // namespace

void Sweep::start(DatabaseSet databases, DatabaseSet flushed) {
  partitions_.clear();
  scanner_.cancel();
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
    scanner_.cancel();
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
  if (partitions_.empty() || scanner_.is_reading()) {
    return;
  }
  const core::SweepProgress& progress = *core_.replicas.at(partitions_.back()).sweep;
  scanner_.start(core_, partitions_.back(), {progress.slot, progress.hash, progress.key});
  scanner_.read(kSweepScan, now, std::bind_front(&Sweep::on_page, this));
}

void Sweep::end_partition() {
  core_.replicas.at(partitions_.back()).sweep.reset();
  partitions_.pop_back();
}

/// Counts a record, or erases it if it was flushed. Returns false if the erase fails.
bool Sweep::take(const core::VisitedKey& key, core::SweepProgress& progress, Now now) {
  const RangeEntry& entry = key.entry;
  if (progress.written.contains(entry.key.hash)) {
    // Skip a key that was written after the sweep started. That write already updated the key
    // count, and `entry` may hold the record from before the write.
    return true;
  }
  if (!key.state.never_written()) {
    const DatabaseId database = database_of(entry.key.key);
    if (has_database(progress.recounted_databases, database)) {
      core_.replicas.at(entry.key.partition)
          .count.of(database)
          .change(entry.key.key, core::KeyStats(), key.stats(), now.cluster_ms);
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

/// After a failure, the next tick continues the scan.
void Sweep::on_page(const core::ScannedPage& page, Now now) {
  core::LocalReplica& replica = core_.replicas.at(partitions_.back());
  core::SweepProgress& progress = *replica.sweep;
  if (replica.state == core::ReplicaState::kNone && progress.recounted_databases.any()) {
    end_partition();  // The replica has been removed in the meantime.
    return;
  }
  bool is_stuck = !page.ok;
  const bool has_ended = scanner_.visit(page, [&](const core::VisitedKey& key) {
    is_stuck = !take(key, progress, now);
    if (!is_stuck) {
      progress.advance_to(key.entry.key);
    }
    return !is_stuck;
  });
  if (has_ended) {
    end_partition();
  } else if (!is_stuck && !page.entries.empty()) {
    progress.advance_to(page.entries.back().key);  // The last record may have been corrupt.
  }
  if (!is_stuck) {
    tick(now);
  }
}

}  // namespace kindred::maintenance
