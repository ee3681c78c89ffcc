#include "replication/core/store/partition_scanner.h"

#include <utility>

#include "replication/base/assert.h"
#include "replication/core/shard_core.h"
#include "replication/core/store/scanned_records.h"

namespace kindred::core {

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
  ScannedRecords::convert(core, entries, skips_corrupt, now, deliver);
}

}  // namespace kindred::core
