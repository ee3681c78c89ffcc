#include "replication/repair/tree_keeper.h"

#include "replication/core/op_table.h"
#include "replication/core/store/local_key_state.h"

namespace kindred::repair {

namespace {

constexpr uint32_t kBuildPageEntriesMax = 256;
constexpr uint32_t kBuildPageBytesMax = 1U << 20;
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
  if (partition_ == kNone || is_check_) {
    // A rebuild preempts a running verification.
    const bool is_found = core_.replicas.may_need_tree_rebuild && find_tree_to_rebuild();
    if (!is_found && partition_ == kNone && has_unchecked_) {
      find_unchecked();
    }
  }
  if (partition_ != kNone && request_ == 0 && (!is_check_ || now.mono_us >= paused_until_us_)) {
    read(now);
  }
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
  cursor_.seek_to_first(static_cast<uint16_t>(partition), core_.topology.partitions());
  request_ = 0;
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
    if (replica.state == core::ReplicaState::kNone ||
        !replica.tree.fit(core_.replicas.tree_level_max())) {
      continue;
    }
    next_ = p + 1;
    if (is_check_ && partition_ != kNone) {
      core_.replicas.at(static_cast<uint16_t>(partition_)).tree.abandon_build();
    }
    replica.tree.begin_build(core_.replicas.tree_level_max());
    is_check_ = false;
    begin(p);
    return true;
  }
  core_.replicas.may_need_tree_rebuild = false;
  return false;
}

void TreeKeeper::read(Now now) {
  core::ReplicaTree& tree = core_.replicas.at(static_cast<uint16_t>(partition_)).tree;
  if (tree.building() == nullptr) {
    partition_ = kNone;  // The tree was invalidated again, or the replica was removed.
    return;
  }
  if (!core_.budget.may_begin(entropy::BackgroundWork::kRebuilds, now.mono_us)) {
    return;  // The next tick tries again.
  }
  const uint64_t id = core::counted_id(core_.config.shard_index, core::IdKind::kTree, ++counter_);
  FetchRange range = cursor_.range(static_cast<uint16_t>(partition_), id);
  range.entries_max = kBuildPageEntriesMax;
  range.bytes_max = kBuildPageBytesMax;
  range.values_wanted = false;
  request_ = range.id;
  requested_us_ = now.mono_us;
  tree.building()->begin_page();
  core_.ports.read_range(range, range.id);
}

void TreeKeeper::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done,
                               Now now) {
  if (id != request_ || partition_ == kNone) {
    return;
  }
  request_ = 0;
  core::ReplicaTree& tree = core_.replicas.at(static_cast<uint16_t>(partition_)).tree;
  if (tree.building() == nullptr) {
    partition_ = kNone;
    return;
  }
  if (!ok) {
    return;  // The next tick retries the read.
  }
  for (const RangeEntry& entry : entries) {
    core_.budget.spend(entropy::BackgroundWork::kRebuilds,
                       entropy::BackgroundBudget::kBytesPerKey + entry.record.size());
    State state;
    if (!core_.ports.decode(entry.key, entry.record, &state)) {
      core_.store.quarantine(entry.key);  // This also aborts the rebuild.
      partition_ = kNone;
      return;
    }
    core_.topology.drop_flushed(entry.key, state);
    const core::KeyStats stats = core::key_stats(entry, state);
    const entropy::KeyPosition position{entry.key.slot, entry.key.hash};
    if (!tree.building()->is_replaced(position)) {
      core_.replicas.size_ranking().note(entry.key, stats, now.cluster_ms);
    }
    tree.building()->add(position, stats.digest);
  }
  if (done) {
    tree.building()->end_last_page();
    return finish_scan();
  }
  if (!entries.empty()) {
    const KeyRef& last = entries.back().key;
    cursor_.seek_after(last);
    tree.building()->end_page({last.slot, last.hash});
  }
  if (is_check_) {
    paused_until_us_ = now.mono_us + kCheckPauseFactor * (now.mono_us - requested_us_);
  } else {
    read(now);
  }
}

void TreeKeeper::finish_scan() {
  const auto partition = static_cast<uint16_t>(partition_);
  core::ReplicaTree& tree = core_.replicas.at(partition).tree;
  partition_ = kNone;
  if (!is_check_) {
    return tree.finish_build();
  }
  is_check_ = false;
  ++core_.metrics.verified_replicas;
  if (!tree.finish_check()) {
    ++core_.metrics.corrected_replicas;
    sweep_.recount_keys(partition);
  }
}

}  // namespace kindred::repair
