#include "replication/maintenance/tree_keeper.h"

#include <functional>
#include <optional>
#include <utility>

#include "replication/core/store/local_key_state.h"

namespace kindred::maintenance {

namespace {

/// The first count after a startup reads one such page per tick, regardless of the budget.
constexpr uint32_t kCountPageEntriesMax = 4096;
/// After each batch of records, the verification of a Merkle tree pauses for this multiple of the
/// time that the batch took, so it runs about 5 % of the time.
constexpr uint64_t kCheckPauseFactor = 19;
constexpr uint64_t kRefillIntervalUs = 60'000'000;

}  // namespace

void TreeKeeper::on_new_cluster() {
  for (uint32_t p = 0; p < core_.topology.partitions().count(); ++p) {
    core::ReplicaTree& tree = core_.replicas.at(static_cast<uint16_t>(p)).tree;
    if (core_.topology.is_mine(static_cast<uint16_t>(p)) && !tree.is_shaped()) {
      tree.shape(core_.topology.partitions().slots_of(p));
    }
  }
}

void TreeKeeper::tick(Now now) {
  if (!core_.topology.has_cluster()) {
    return;
  }
  if (is_counting_ && partition_ == kNone && core_.replicas.uncounted() == 0) {
    is_counting_ = false;
    core_.replicas.may_need_tree_rebuild = true;  // Other sweeps may have been waiting.
    for (const auto& done : std::exchange(count_waiters_, {})) {
      done();
    }
  }
  if (partition_ == kNone || is_check_) {
    // A rebuild preempts a running verification.
    const bool is_found = core_.replicas.may_need_tree_rebuild && find_tree_to_rebuild();
    if (const auto due = partition_ == kNone ? scrubber_.begin(now) : std::nullopt) {
      core_.replicas.at(*due).tree.begin_check();
      is_check_ = is_scrub_ = true;
      begin(*due);
    }
    if (!is_found && partition_ == kNone && has_unchecked_) {
      find_unchecked();
    }
  }
  if (partition_ != kNone && !scanner_.is_reading() &&
      (is_scrub_ ? !scrubber_.is_busy() : !is_check_ || now.mono_us >= paused_until_us_)) {
    read(now);
  }
}

void TreeKeeper::count_later(uint16_t partition) {
  core::LocalReplica& replica = core_.replicas.at(partition);
  replica.is_counted = false;
  replica.count.reset();
  replica.sweep.reset();
  replica.tree.reset();
  core_.replicas.invalidate_tree(partition);
  is_counting_ = true;
}

void TreeKeeper::when_counted(std::function<void()> done) {
  if (!is_counting_) {
    return done();
  }
  count_waiters_.push_back(std::move(done));
}

bool TreeKeeper::is_sweeping() const {
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    if (const core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(p));
        replica.sweep && replica.is_counted) {
      return true;
    }
  }
  return unsynced_erasures_ != 0;
}

void TreeKeeper::refill_size_ranking(Now now) {
  if (active() || now.mono_us < next_refill_us_) {
    return;
  }
  next_refill_us_ = now.mono_us + kRefillIntervalUs;
  core_.replicas.size_ranking().expect_scan();
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    core_.replicas.at(static_cast<uint16_t>(p)).tree.request_check();
  }
  has_unchecked_ = true;
}

void TreeKeeper::begin(uint32_t partition) {
  partition_ = partition;
  scanner_.start(core_, static_cast<uint16_t>(partition));
}

void TreeKeeper::find_unchecked() {
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    core::ReplicaTree& tree = core_.replicas.at(static_cast<uint16_t>(p)).tree;
    if (tree.is_unchecked()) {
      tree.begin_check();
      is_check_ = true;
      return begin(p);
    }
  }
  has_unchecked_ = false;
}

bool TreeKeeper::find_tree_to_rebuild() {
  for (uint32_t step = 0; step < core_.replicas.size(); ++step) {
    const uint32_t p = (next_ + step) % core_.replicas.size();
    core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(p));
    const uint8_t level_max = core_.replicas.tree_level_max();
    const bool needs_tree =
        replica.state != core::ReplicaState::kNone && replica.tree.fit(level_max);
    if (!needs_tree && !(replica.sweep && may_erase())) {
      continue;
    }
    next_ = p + 1;
    if (is_check_ && partition_ != kNone) {
      core_.replicas.at(static_cast<uint16_t>(partition_)).tree.abandon_build();
      abandon_scan();
    }
    if (replica.is_counted) {
      if (replica.must_recount) {
        core_.replicas.recount(static_cast<uint16_t>(p));
      }
      replica.tree.begin_build(level_max);
    } else {
      // The writes so far need not have been tracked, because the count starts only now.
      core_.replicas.recount(static_cast<uint16_t>(p));
      replica.tree.begin_build_at(level_max);
    }
    is_check_ = false;
    begin(p);
    return true;
  }
  core_.replicas.may_need_tree_rebuild = false;
  return false;
}

void TreeKeeper::read(Now now) {
  core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(partition_));
  core::ReplicaTree& tree = replica.tree;
  if (tree.building() == nullptr) {
    return abandon_scan();  // The replica needs a new scan, or was removed.
  }
  core::ScanOptions options{.values_wanted = is_counting_ || is_scrub_, .skips_corrupt = true};
  if (is_counting_) {
    options.entries_max = kCountPageEntriesMax;
  } else {
    options.work = is_scrub_       ? entropy::BackgroundWork::kScrubs
                   : replica.sweep ? entropy::BackgroundWork::kSweeps
                                   : entropy::BackgroundWork::kRebuilds;
  }
  if (scanner_.read(options, now, std::bind_front(&TreeKeeper::on_page, this))) {
    requested_us_ = now.mono_us;
    tree.building()->begin_page();
  }
}

void TreeKeeper::take(core::LocalReplica& replica, const core::VisitedKey& key, Now now) {
  const RangeEntry& entry = key.entry;
  const core::KeyStats stats = key.stats();
  const entropy::KeyPosition position{entry.key.slot, entry.key.hash};
  const bool is_replaced = replica.tree.building()->is_replaced(position);
  if (!is_replaced) {
    core_.replicas.size_ranking().note(entry.key, stats, now.cluster_ms);
    if (has_lost_version(key.state)) {
      core_.store.damage().set_lost(entry.key);
    }
  }
  if (is_scrub_) {
    core_.budget.spend(entropy::BackgroundWork::kScrubs, entry.record.size());
    scrubber_.take(entry, is_replaced);
  }
  core_.field_expiries.note_change(entry.key, {}, stats, now.cluster_ms);
  replica.tree.building()->add(position, stats.digest);
  // A scan that has started again passes keys that the sweep has already handled.
  if (!is_check_ && replica.sweep && replica.sweep->is_ahead(entry.key)) {
    sweep(replica, key, now);
    replica.sweep->last.emplace(entry.key);
  }
}

/// Counts a record, or erases it if it is obsolete.
void TreeKeeper::sweep(core::LocalReplica& replica, const core::VisitedKey& key, Now now) {
  const RangeEntry& entry = key.entry;
  core::SweepProgress& progress = *replica.sweep;
  if (progress.written.contains(entry.key.hash)) {
    // Skip a key that was written after the sweep started. That write already updated the key
    // count, and `entry` may hold the record from before the write.
    return;
  }
  if (!key.state.never_written()) {
    const DatabaseId database = database_of(entry.key.key);
    if (has_database(progress.recounted_databases, database)) {
      replica.count.of(database).change(entry.key.key, {}, key.stats(), now.cluster_ms);
    }
    return;
  }
  // A flushed record stays dead if a crash restores it. One that a key migration has left behind
  // would come alive when the key migrates back.
  const bool is_durable = core_.topology.dead().is_left_behind(entry.key);
  const StoreToken token = is_durable ? core_.stores.next_token() : 0;
  const Durability durability = is_durable ? core_.config.durability : Durability::kMemory;
  const StoreStatus status = may_erase() ? core_.store.commit(entry.key, {.file = entry.file}, {},
                                                              {}, durability, token, now)
                                         : StoreStatus::kFailed;
  progress.must_repeat = progress.must_repeat || status == StoreStatus::kFailed;
  if (status != StoreStatus::kFailed && entry.file == 0) {
    core_.metrics.deleted_bytes += entry.full_size.bytes;
  }
  if (is_durable && status == StoreStatus::kPending) {
    ++unsynced_erasures_;
    core_.stores.wait(token, [this, partition = entry.key.partition](bool ok, Now) {
      --unsynced_erasures_;
      if (!ok) {
        core_.replicas.recount(partition);
      }
    });
  }
}

void TreeKeeper::on_page(const core::ScannedPage& page, Now now) {
  core::LocalReplica& replica = core_.replicas.at(static_cast<uint16_t>(partition_));
  core::ReplicaTree& tree = replica.tree;
  if (tree.building() == nullptr) {
    return abandon_scan();
  }
  if (!page.ok && is_scrub_ && scrubber_.note_failure()) {
    tree.abandon_build();
    partition_ = kNone;
    is_check_ = is_scrub_ = false;
    return scrubber_.end_scan(now);
  }
  if (!page.ok) {
    if (!is_scrub_) {
      scrubber_.note_failure_ahead();
    }
    return;  // The next tick retries the read.
  }
  const bool has_ended = scanner_.visit(page, [&](const core::VisitedKey& key) {
    take(replica, key, now);
    return true;
  });
  if (has_ended) {
    tree.building()->end_last_page();
    return finish_scan(now);
  }
  if (!page.entries.empty()) {
    const KeyRef& last = page.entries.back().key;
    tree.building()->end_page({last.slot, last.hash});
  }
  if (is_check_ && !is_scrub_) {
    paused_until_us_ = now.mono_us + kCheckPauseFactor * (now.mono_us - requested_us_);
  } else if (!is_counting_ && !(is_scrub_ && scrubber_.is_busy())) {
    read(now);
  }
}

void TreeKeeper::abandon_scan() {
  scanner_.cancel();
  partition_ = kNone;
  if (std::exchange(is_scrub_, false)) {
    scrubber_.abandon();
  }
}

void TreeKeeper::finish_scan(Now now) {
  const auto partition = static_cast<uint16_t>(partition_);
  core::LocalReplica& replica = core_.replicas.at(partition);
  core::ReplicaTree& tree = replica.tree;
  partition_ = kNone;
  if (!is_check_) {
    tree.finish_build();
    replica.is_counted = true;
    if (const auto swept = std::exchange(replica.sweep, std::nullopt)) {
      if (swept->must_repeat) {
        core_.replicas.sweep(partition);
      }
      // After a flush, many replicas are waiting, and most may be small. The first count has no
      // budget, so only the ticks pace it.
      if (!is_counting_) {
        tick(now);
      }
    }
    return;
  }
  is_check_ = false;
  core_.metrics.verified_replicas += tree.is_unchecked() ? 1 : 0;
  if (!tree.finish_check()) {
    ++core_.metrics.corrected_replicas;
    core_.replicas.recount(partition);
  }
  if (std::exchange(is_scrub_, false)) {
    scrubber_.end_scan(now);
  }
}

}  // namespace kindred::maintenance
