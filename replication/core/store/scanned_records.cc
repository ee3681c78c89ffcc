#include "replication/core/store/scanned_records.h"

#include <utility>

namespace kindred::core {

void ScannedRecords::convert(ShardCore& core, std::span<const RangeEntry> stored,
                             bool passes_corrupt, Now now, Callback then) {
  const auto records = std::make_shared<ScannedRecords>(core, stored, std::move(then));
  bool are_readable = true;
  for (size_t i = 0; i < stored.size(); ++i) {
    if (!records->open(i)) {
      core.store.quarantine(stored[i].key);
      are_readable = false;
    }
  }
  if (!are_readable && !passes_corrupt) {
    return records->then_(/*ok=*/false, {}, now);
  }
  if (!records->unloaded_.empty()) {
    for (RangeEntry& entry : records->entries_) {
      entry.key.key = records->kept_.emplace_back(Value::kept(entry.key.key)).bytes();
      entry.record = records->kept_.emplace_back(Value::kept(entry.record)).bytes();
      entry.head = records->kept_.emplace_back(Value::kept(entry.head)).bytes();
    }
  }
  records->load_remaining(now);
}

/// Returns false if the entry's record is corrupt.
bool ScannedRecords::open(size_t index) {
  RangeEntry& entry = entries_[index];
  LocalKeyState held;
  if (!core_.ports.decode_stored(entry.key, entry.record, &held.state)) {
    return false;
  }
  if (!types::StoredCollection::is_head(held.state)) {
    return true;
  }
  const LoadStatus status = core_.store.open(entry.key, &held);
  if (status == LoadStatus::kPending) {
    unloaded_.push_back(index);
  } else if (status == LoadStatus::kLoaded) {
    summarize(entry, held);
  }
  return status != LoadStatus::kCorrupt;
}

void ScannedRecords::summarize(RangeEntry& entry, const LocalKeyState& held) {
  const State shown = held.large != nullptr ? held.large->summary() : held.state;
  entry.head = held.large != nullptr ? entry.record : std::string_view();
  entry.record = kept_.emplace_back(core_.store.encode_owned(entry.key, shown)).bytes();
  entry.file = held.file;
  if (held.large != nullptr) {
    entry.full_digest = held.stats().digest;
    entry.full_size = held.large->key_size();
  }
}

void ScannedRecords::load_remaining(Now now) {
  if (unloaded_.empty()) {
    return then_(/*ok=*/true, entries_, now);
  }
  const auto then = [this, self = shared_from_this(),
                     version = core_.topology.cluster_config_version()](
                        bool ok, const KeyRef&, const LocalKeyState& held, Now later) {
    // Another flush or a split of the partition would invalidate the other entries.
    if (!ok || version != core_.topology.cluster_config_version()) {
      return then_(/*ok=*/false, {}, later);
    }
    summarize(entries_[unloaded_.back()], held);
    unloaded_.pop_back();
    load_remaining(later);
  };
  core_.loads.load_one(entries_[unloaded_.back()].key, now, then);
}

}  // namespace kindred::core
