#include "server/storage/range_scan.h"

#include <algorithm>
#include <set>

#include "protocol/record/key.h"
#include "protocol/record/record.h"
#include "replication/types/collections/stored_collection.h"

namespace kindred::storage {

namespace {

constexpr char kQuarantinedRecord = '\x7f';
constexpr char kQuarantinedHint = '\x7e';
// The key prefix for corrupt records of tombstone cleanup state and of partition logs.
constexpr char kQuarantinedMark = '\x7d';
constexpr uint64_t kRecordsBetweenProgress = 100'000;

// Strips the values from a record, for readers that need only keys and metadata. A corrupt record
// is returned unchanged, so that the reader detects the corruption. So is the head of a paged
// collection, whose value is metadata.
std::string without_values(const KeyRef& key, std::string_view record, KeySize* full_size) {
  State state;
  if (!record::decode_record(key, record, &state) || types::StoredCollection::is_head(state)) {
    return std::string(record);
  }
  *full_size = key_size(state);
  strip_values(state);
  std::string bare;
  record::encode_record(key, state, &bare);
  return bare;
}

class InventoryScan {
 public:
  InventoryScan(plugins::Engine& engine, const KeyPartitions& partitions,
                const InventoryVisitor& visitor)
      : engine_(engine), partitions_(partitions), visitor_(visitor) {}

  Inventory run() {
    for (uint32_t slots = 0; slots < partitions_.slot_partitions(); ++slots) {
      if (inventory_.status.ok() && visitor_.wanted(slots)) {
        scan_data(slots);
      }
    }
    const auto visit = [this](std::string_view stored_key, std::string_view record) {
      report(stored_key, record, visitor_.wanted);
      return true;
    };
    for (const record::StoredKeyRange& range : {record::kind_range(record::StoredKind::kRoundMark),
                                                record::kind_range(record::StoredKind::kLogRecord),
                                                record::kind_range(record::StoredKind::kHint)}) {
      if (inventory_.status.ok()) {
        inventory_.status = engine_.scan(range.begin, range.end, visit);
      }
    }
    return inventory_;
  }

 private:
  bool is_over_limit() const { return data_bytes_ >= visitor_.data_bytes_max; }

  // Scans one range of hash slots. It has a default partition, and one more for each keyspace with
  // its own replica count.
  void scan_data(uint32_t slots) {
    std::set<uint32_t> unknown;
    for (uint32_t layer = 0; layer < partitions_.layers(); ++layer) {
      if (const uint32_t partition = partitions_.in_layer(slots, layer);
          visitor_.knows(partition)) {
        ++inventory_.known_replicas;
      } else {
        unknown.insert(partition);
      }
    }
    // Records of a partition that has moved away need a handoff. Even over the limit, the scan
    // therefore checks whether the range of an unassigned partition is empty.
    bool is_skipped = is_over_limit() && std::ranges::all_of(unknown, visitor_.is_assigned);
    const auto visit = [&](std::string_view stored_key, std::string_view record) {
      is_skipped = is_over_limit();
      if (!is_skipped) {
        data_bytes_ += stored_key.size() + record.size();
        report(stored_key, record, [&](uint32_t partition) { return unknown.contains(partition); });
      }
      return !is_skipped;
    };
    if (!is_skipped && !unknown.empty()) {
      const record::StoredKeyRange bounds = record::partition_range(slots, partitions_);
      inventory_.status = engine_.scan(bounds.begin, bounds.end, visit);
    }
    if (is_skipped) {
      std::ranges::for_each(unknown, visitor_.skipped);
    }
  }

  void report(std::string_view stored_key, std::string_view record,
              const std::function<bool(uint32_t partition)>& is_wanted) {
    KeyRef key;
    if (!record::decode_stored_key(stored_key, partitions_, &key)) {
      ++inventory_.damaged;
    } else if (!is_wanted(key.partition)) {
      return;
    } else if (!record::decode_record(key, record, &state_)) {
      ++inventory_.damaged;
      visitor_.damaged(key);
    } else {
      visitor_.found(key, state_);
    }
    if (++inventory_.records % kRecordsBetweenProgress == 0) {
      visitor_.progress(inventory_.records);
    }
  }

  plugins::Engine& engine_;
  const KeyPartitions& partitions_;
  const InventoryVisitor& visitor_;
  Inventory inventory_;
  uint64_t data_bytes_ = 0;
  State state_;
};

}  // namespace

void RangeContent::entries(const KeyPartitions& partitions, record::LargeRecords* verified,
                           std::vector<RangeEntry>* out) const {
  for (const record::CheckedRecord& checked : large) {
    verified->add(checked);
  }
  out->clear();
  std::string_view rest = bytes;
  for (const Piece& piece : pieces) {
    RangeEntry entry;
    entry.full_size = piece.full_size;
    const bool follows = piece.record == nullptr;
    entry.record = {follows ? rest.data() + piece.key_size : piece.record, piece.record_size};
    if (record::decode_stored_key(rest.substr(0, piece.key_size), partitions, &entry.key)) {
      // Keyspace rules may have changed since the read and moved the key to another partition.
      if (is_of_all_layers || entry.key.partition == partition) {
        out->push_back(entry);
      }
    }
    rest.remove_prefix(piece.key_size + (follows ? piece.record_size : 0));
  }
}

void RangeRead::add(std::string_view stored_key, std::string_view record,
                    const KeyPartitions& partitions) {
  content_bytes_ += stored_key.size() + record.size();
  content_.bytes.append(stored_key);
  content_.pieces.push_back({stored_key.size(), record.size()});
  KeyRef key;
  if (record.size() < kLargeValueBytes ||
      !record::decode_stored_key(stored_key, partitions, &key)) {
    content_.bytes.append(record);
    return;
  }
  content_.unchecked.push_back({key.hash, record::copy_of_record(record)});
  content_.pieces.back().record = content_.unchecked.back().record.bytes().data();
}

void RangeContent::check_large() {
  for (const record::CheckedRecord& one : unchecked) {
    KeyRef key;
    key.hash = one.key_hash;
    const std::string_view record = one.record.bytes();
    if (!record::verify_large_record(key, record)) {
      continue;  // The corruption is reported when the record is decoded.
    }
    large.push_back(one);
    if (Value delivered = record::record_without_round(key, record); delivered.size() != 0) {
      large.push_back({key.hash, std::move(delivered), record.data() + record.size()});
    }
  }
}

bool RangeRead::advance(plugins::Engine& engine, const KeyPartitions& partitions) {
  FetchRange range = range_;
  range.after_key = after_key_;
  content_.partition = range.partition;
  content_.is_of_all_layers = range.hint_for != 0;
  const bool has_others = partitions.layers() > 1 && !content_.is_of_all_layers;
  const record::StoredKeyRange bounds = record::fetch_range(range, partitions);
  const std::string& begin = next_.empty() ? bounds.begin : next_;
  if (begin >= bounds.end) {
    content_.done = true;
    return true;
  }
  size_t others = 0;
  bool is_full = false;
  bool pauses = false;
  const auto visit = [&](std::string_view stored_key, std::string_view record) {
    std::string bare;
    KeyRef key;
    const bool is_readable = (has_others || !range.values_wanted) &&
                             record::decode_stored_key(stored_key, partitions, &key);
    if (has_others && is_readable && key.partition != range.partition) {
      pauses = ++others > kOthersAtOnceMax;
      if (pauses) {
        next_.assign(stored_key);
      }
      return !pauses;
    }
    is_full = !content_.pieces.empty() &&
              (content_.pieces.size() >= range.entries_max ||
               content_bytes_ + stored_key.size() + record.size() > range.bytes_max);
    if (is_full) {
      return false;
    }
    KeySize full_size;
    if (!range.values_wanted && is_readable) {
      bare = without_values(key, record, &full_size);
      record = bare;
    }
    add(stored_key, record, partitions);
    content_.pieces.back().full_size = full_size;
    return true;
  };
  content_.status = engine.scan(begin, bounds.end, visit);
  content_.done = content_.status.ok() && !is_full && !pauses;
  return !pauses || !content_.status.ok();
}

Inventory take_inventory(plugins::Engine& engine, const KeyPartitions& partitions,
                         const InventoryVisitor& visitor) {
  return InventoryScan(engine, partitions, visitor).run();
}

std::string quarantine_key(std::string_view stored_key) {
  std::string key(stored_key);
  const bool is_hint = key[0] == static_cast<char>(record::StoredKind::kHint);
  const bool is_mark = key[0] == static_cast<char>(record::StoredKind::kRoundMark) ||
                       key[0] == static_cast<char>(record::StoredKind::kLogRecord);
  key[0] = is_hint ? kQuarantinedHint : is_mark ? kQuarantinedMark : kQuarantinedRecord;
  return key;
}

}  // namespace kindred::storage
