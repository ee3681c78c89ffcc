#include "replication/core/store/partition_scanner.h"

#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/core/shard_core.h"

namespace kindred::core {

namespace {

/// The state of convert_scanned().
class ScannedRecords : public std::enable_shared_from_this<ScannedRecords> {
 public:
  ScannedRecords(ShardCore& core, std::span<const RangeEntry> stored, ConvertedRange then)
      : core_(core), entries_(stored.begin(), stored.end()), then_(std::move(then)) {}

  void convert(bool passes_corrupt, Now now) {
    bool are_readable = true;
    for (size_t i = 0; i < entries_.size(); ++i) {
      if (!open(i)) {
        core_.store.quarantine(entries_[i].key);
        are_readable = false;
      }
    }
    if (!are_readable && !passes_corrupt) {
      return then_(/*ok=*/false, {}, now);
    }
    if (!unloaded_.empty()) {
      for (RangeEntry& entry : entries_) {
        entry.key.key = kept_.emplace_back(Value::kept(entry.key.key)).bytes();
        entry.record = kept_.emplace_back(Value::kept(entry.record)).bytes();
        entry.head = kept_.emplace_back(Value::kept(entry.head)).bytes();
      }
    }
    load_remaining(now);
  }

 private:
  /// Returns false if the entry's record is corrupt.
  bool open(size_t index) {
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

  void summarize(RangeEntry& entry, const LocalKeyState& held) {
    const State shown = held.large != nullptr ? held.large->summary() : held.state;
    entry.head = held.large != nullptr ? entry.record : std::string_view();
    entry.record = kept_.emplace_back(core_.store.encode_owned(entry.key, shown)).bytes();
    entry.file = held.file;
    if (held.large != nullptr) {
      entry.full_digest = held.stats().digest;
      entry.full_size = held.large->key_size();
      entry.needs_folding = held.large->needs_folding();
    }
  }

  void load_remaining(Now now) {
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

  ShardCore& core_;
  std::vector<RangeEntry> entries_;
  ConvertedRange then_;
  std::vector<Value> kept_;       // Owns bytes that the entries point to.
  std::vector<size_t> unloaded_;  // The indexes of the entries that still have to be loaded.
};

}  // namespace

void convert_scanned(ShardCore& core, std::span<const RangeEntry> stored, bool passes_corrupt,
                     Now now, ConvertedRange then) {
  std::make_shared<ScannedRecords>(core, stored, std::move(then))->convert(passes_corrupt, now);
}

void PartitionScanner::start(ShardCore& core, uint16_t partition, KeyCursor from, NodeId hint_for) {
  core_ = &core;
  partition_ = partition;
  hint_for_ = hint_for;
  cursor_ = std::move(from);
  if (cursor_.slot < core.topology.partitions().slots_of(partition).first) {
    cursor_.seek_to_first(partition, core.topology.partitions());
  }
  cancel();
}

bool PartitionScanner::read(const ScanOptions& options, Now now, OnPage on_page) {
  KINDRED_ASSERT(core_ != nullptr, "A scan is started before it reads.");
  if (is_reading() || (options.work && !core_->budget.may_begin(*options.work, now.mono_us))) {
    return false;
  }
  ScannerReads& all = core_->scanner_reads;
  const StoreToken id = counted_id(core_->config.shard_index, IdKind::kScanner, ++all.counter_);
  read_ = std::make_shared<Read>(Read{/*has_arrived=*/false, options, std::move(on_page)});
  all.reads_.emplace(id, read_);
  FetchRange range = cursor_.range(partition_, id);
  range.hint_for = hint_for_;
  range.entries_max = options.entries_max;
  range.bytes_max = options.bytes_max;
  range.values_wanted = options.values_wanted;
  range.last_slot = options.last_slot;
  range.last_hash = options.last_hash;
  core_->ports.read_range(range, id);
  return true;
}

bool PartitionScanner::visit(const ScannedPage& page, FunctionRef<bool(VisitedKey& key)> visitor) {
  has_failed_ = !page.ok || (page.entries.empty() && !page.is_last);
  if (has_failed_) {
    return false;
  }
  for (const RangeEntry& entry : page.entries) {
    if (const ScanOptions& options = page.options; options.work) {
      core_->budget.spend(*options.work, entropy::BackgroundBudget::kBytesPerKey +
                                             (options.values_wanted ? 0 : entry.record.size()));
    }
    VisitedKey key{entry};
    const bool is_sound = core_->ports.decode(entry.key, entry.record, &key.state);
    if (is_sound && hint_for_ == 0) {
      key.was_partly_flushed = core_->topology.drop_flushed(entry.key, key.state);
    }
    if (!is_sound && !page.options.skips_corrupt) {
      core_->store.quarantine(entry.key);
      has_failed_ = true;
      return false;
    }
    if (is_sound && !visitor(key)) {
      return false;
    }
    cursor_.seek_after(entry.key);
  }
  return page.is_last;
}

void ScannerReads::on_range_read(ShardCore& core, StoreToken token, bool ok,
                                 std::span<const RangeEntry> entries, bool done, Now now) {
  const auto found = reads_.extract(token);
  if (found.empty() || found.mapped().expired()) {
    return;
  }
  // The conversion may have to load keys, and the scan may be cancelled meanwhile.
  const auto deliver = [waiting = found.mapped(), ok, done](
                           bool are_readable, std::span<const RangeEntry> converted, Now later) {
    if (const auto read = waiting.lock(); read != nullptr) {
      read->has_arrived = true;
      read->on_page({read->options, ok && are_readable, converted, done}, later);
    }
  };
  const bool skips_corrupt = found.mapped().lock()->options.skips_corrupt;
  convert_scanned(core, entries, skips_corrupt, now, deliver);
}

}  // namespace kindred::core
