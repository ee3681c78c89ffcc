#include "replication/repair/tree_keeper.h"

#include "replication/core/local_key_state.h"
#include "replication/core/op_table.h"

namespace kindred {

namespace {

constexpr uint32_t kBuildPageEntriesMax = 256;
constexpr uint32_t kBuildPageBytesMax = 1U << 20;
/// After each page, a verification pauses for this multiple of the time that the page took.
constexpr uint64_t kCheckRest = 19;

}  // namespace

void TreeKeeper::on_new_cluster() {
  for (uint32_t p = 0; p < core_.partitions().count(); ++p) {
    ReplicaTree& tree = core_.copies.at(static_cast<uint16_t>(p)).tree;
    if (core_.is_mine(static_cast<uint16_t>(p)) && !tree.is_shaped()) {
      tree.shape(core_.partitions().slots_of(p));
    }
  }
}

void TreeKeeper::tick(Now now) {
  if (!core_.has_cluster()) {
    return;
  }
  if (partition_ == kNone || is_check_) {
    find_work();
  }
  if (partition_ != kNone && request_ == 0 && (!is_check_ || now.mono_us >= rests_until_us_)) {
    read(now);
  }
}

/// Picks the next tree to scan. A rebuild preempts a running verification.
void TreeKeeper::find_work() {
  const bool is_found = core_.may_need_tree_rebuild && find_unfit();
  if (!is_found && partition_ == kNone && has_unchecked_) {
    find_unchecked();
  }
}

void TreeKeeper::begin(uint32_t partition) {
  partition_ = partition;
  place_.seek_to_first(static_cast<uint16_t>(partition), core_.partitions());
  request_ = 0;
}

void TreeKeeper::find_unchecked() {
  for (uint32_t p = 0; p < core_.copies.size(); ++p) {
    ReplicaTree& tree = core_.copies.at(static_cast<uint16_t>(p)).tree;
    if (tree.is_unchecked()) {
      tree.begin_check();
      is_check_ = true;
      return begin(p);
    }
  }
  has_unchecked_ = false;
}

bool TreeKeeper::find_unfit() {
  for (uint32_t looked = 0; looked < core_.copies.size(); ++looked) {
    const uint32_t p = (next_ + looked) % core_.copies.size();
    LocalReplica& copy = core_.copies.at(static_cast<uint16_t>(p));
    if (copy.state == ReplicaState::kNone || !copy.tree.fit(core_.tree_level_max())) {
      continue;
    }
    next_ = p + 1;
    if (is_check_ && partition_ != kNone) {
      core_.copies.at(static_cast<uint16_t>(partition_)).tree.abandon_build();
    }
    copy.tree.begin_build(core_.tree_level_max());
    is_check_ = false;
    begin(p);
    return true;
  }
  core_.may_need_tree_rebuild = false;
  return false;
}

void TreeKeeper::read(Now now) {
  ReplicaTree& tree = core_.copies.at(static_cast<uint16_t>(partition_)).tree;
  if (tree.building() == nullptr) {
    partition_ = kNone;  // The tree was invalidated again, or the replica was removed.
    return;
  }
  if (!core_.budget.may_begin(BackgroundWork::kRebuilds, now.mono_us)) {
    return;  // The next tick tries again.
  }
  const uint64_t id = counted_id(core_.config.shard_index, IdKind::kTree, ++counter_);
  FetchRange range = place_.range(static_cast<uint16_t>(partition_), id);
  range.entries_max = kBuildPageEntriesMax;
  range.bytes_max = kBuildPageBytesMax;
  range.values_wanted = false;
  range.takes_outlines = true;
  request_ = range.id;
  asked_us_ = now.mono_us;
  tree.building()->begin_page();
  core_.ports.read_range(range, range.id);
}

void TreeKeeper::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done,
                               Now now) {
  if (id != request_ || partition_ == kNone) {
    return;
  }
  request_ = 0;
  ReplicaTree& tree = core_.copies.at(static_cast<uint16_t>(partition_)).tree;
  if (tree.building() == nullptr) {
    partition_ = kNone;
    return;
  }
  if (!ok) {
    return;  // The next tick retries the page.
  }
  for (const RangeEntry& entry : entries) {
    core_.budget.spend(BackgroundWork::kRebuilds,
                       BackgroundBudget::kBytesPerKey + entry.record.size());
    State state;
    if (!core_.ports.decode(entry.key, entry.record, &state)) {
      core_.quarantine(entry.key);  // This also aborts the rebuild.
      partition_ = kNone;
      return;
    }
    core_.filter(entry.key, state);
    tree.building()->add({entry.key.slot, entry.key.hash}, key_stats(entry, state).digest);
  }
  if (done) {
    tree.building()->end_last_page();
    return walk_done();
  }
  if (!entries.empty()) {
    const KeyRef& last = entries.back().key;
    place_.seek_after(last);
    tree.building()->end_page({last.slot, last.hash});
  }
  page_taken(now);
}

void TreeKeeper::page_taken(Now now) {
  if (is_check_) {
    rests_until_us_ = now.mono_us + kCheckRest * (now.mono_us - asked_us_);
  } else {
    read(now);
  }
}

void TreeKeeper::walk_done() {
  const auto partition = static_cast<uint16_t>(partition_);
  ReplicaTree& tree = core_.copies.at(partition).tree;
  partition_ = kNone;
  if (!is_check_) {
    return tree.finish_build();
  }
  is_check_ = false;
  ++core_.metrics.checked_copies;
  if (!tree.finish_check()) {
    ++core_.metrics.mended_copies;
    sweep_.recount_keys(partition);
  }
}

}  // namespace kindred
