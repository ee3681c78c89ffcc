#include "server/load/hot_keys.h"

#include <algorithm>
#include <bit>
#include <tuple>
#include <unordered_map>

#include "replication/keyspace/full_key.h"

namespace kindred::load {

size_t Query::partial_count() const {
  constexpr size_t kPartitionsMax = 1024;
  constexpr size_t kSpareKeys = 32;
  if (subject == Subject::kHotPartitions) {
    return kPartitionsMax;
  }
  return subject == Subject::kHotKeys ? size_t{3} * count + kSpareKeys : count;
}

void Ranking::keep_top(size_t count, bool by_bytes) {
  const auto end = rows.begin() + static_cast<ptrdiff_t>(std::min(count, rows.size()));
  std::ranges::partial_sort(rows, end, std::greater(), [&](const Row& row) {
    return std::tuple(by_bytes ? row.load.bytes : row.load.requests, row.load.bytes, row.id);
  });
  rows.erase(end, rows.end());
}

Ranking merge_rankings(std::span<const Ranking> parts, const Query& query, size_t count) {
  Ranking merged;
  std::unordered_map<uint64_t, size_t> positions;
  for (const Ranking& part : parts) {
    merged.total += part.total;
    merged.span_ms = std::max(merged.span_ms, part.span_ms);
    for (const Row& row : part.rows) {
      const auto [position, is_new] = positions.try_emplace(row.id, merged.rows.size());
      if (is_new) {
        merged.rows.push_back(row);
      } else if (Row& known = merged.rows[position->second]; query.subject != Subject::kBigKeys) {
        known.load += row.load;
      } else if (row.load.bytes > known.load.bytes) {
        known = row;
      }
    }
  }
  merged.keep_top(count, query.by_bytes);
  return merged;
}

Load HotKeys::Entry::total() const {
  Load sum = current;
  for (const Load& slice : earlier) {
    sum += slice;
  }
  return sum;
}

// The gaps are random, so that they cannot fall in step with a client's pattern of commands.
uint32_t HotKeys::take_sample() {
  constexpr uint64_t kCommandsPerStep = 16'384;
  constexpr uint64_t kMeanGapMax = 8;
  const uint32_t commands = sample_gap_;
  slice_commands_ += commands;
  const uint64_t mean_gap = std::min(slice_commands_ / kCommandsPerStep, kMeanGapMax);
  if (mean_gap > 1) {
    sample_gap_ = 1 + static_cast<uint32_t>((next_random() * (2 * mean_gap - 1)) >> 32);
  }
  until_sample_ = sample_gap_;
  return commands;
}

// As in Space-Saving, the new key inherits the weight of the key that it replaces, but here it does
// not inherit the reported load.
HotKeys::Entry* HotKeys::admit(KeyTag key, Load load) {
  Set& set = sets_[key.id % kSets];
  const auto way = static_cast<size_t>(std::ranges::min_element(set.weights) - set.weights.begin());
  set.ids[way] = key.id;
  Entry* const entry = add(key, way, load);
  entry->current = load;
  entry->earlier = {};
  entry->is_named = false;
  return entry;
}

void HotKeys::set_name(Entry& entry, const KeyRef& key) {
  entry.is_named = true;
  entry.database = key.database;
  entry.partition = key.partition;
  entry.name_length = key.key.size();
  entry.name = key.key.substr(0, kNameBytesMax);
}

void HotKeys::add_partition(uint16_t partition) {
  if (partition_count_ == 0) {
    slices_[0].first_request_ms = now_ms_;
  }
  partition_count_ = std::bit_ceil(size_t{partition} + 1);
  slices_[0].partitions.resize(partition_count_);
}

void HotKeys::begin_slice(uint64_t now_ms) {
  if (now_ms < slice_start_ms_ && slice_start_ms_ - now_ms < kSliceMs) {
    return;  // The clock was corrected slightly. A larger step back empties the window.
  }
  const uint64_t passed = (now_ms - slice_start_ms_) / kSliceMs;
  for (uint64_t i = 0; i < std::min<uint64_t>(passed, kSlices); ++i) {
    drop_oldest_slice();
  }
  slice_start_ms_ = now_ms - now_ms % kSliceMs;
  slice_commands_ = 0;
  until_sample_ = sample_gap_ = 1;
}

void HotKeys::drop_oldest_slice() {
  std::shift_right(slices_.begin(), slices_.end(), 1);
  slices_[0] = {};
  partition_count_ = 0;
  for (size_t i = 0; i < entries_.size(); ++i) {
    Entry& entry = entries_[i];
    std::shift_right(entry.earlier.begin(), entry.earlier.end(), 1);
    entry.earlier[0] = entry.current;
    entry.current = {};
    sets_[i / kWays].weights[i % kWays] = weight_of(entry.total());
  }
}

Ranking HotKeys::totals() const {
  Ranking ranking;
  for (const Slice& slice : slices_) {
    for (const Load& load : slice.partitions) {
      ranking.total += load;
    }
    if (!slice.partitions.empty()) {
      ranking.span_ms = now_ms_ - std::min(slice.first_request_ms, now_ms_);
    }
  }
  return ranking;
}

Ranking HotKeys::keys() const {
  Ranking ranking = totals();
  ranking.rows.reserve(entries_.size());
  for (size_t i = 0; i < entries_.size(); ++i) {
    const Entry& entry = entries_[i];
    if (const Load load = entry.total(); entry.is_named && load.requests != 0) {
      ranking.rows.push_back({sets_[i / kWays].ids[i % kWays], load, entry.partition,
                              entry.database, entry.name, entry.name_length});
    }
  }
  return ranking;
}

Ranking HotKeys::partitions() const {
  std::vector<Load> loads;
  for (const Slice& slice : slices_) {
    loads.resize(std::max(loads.size(), slice.partitions.size()));
    for (size_t p = 0; p < slice.partitions.size(); ++p) {
      loads[p] += slice.partitions[p];
    }
  }
  Ranking ranking = totals();
  for (size_t p = 0; p < loads.size(); ++p) {
    if (loads[p].requests != 0) {
      ranking.rows.push_back({p, loads[p], static_cast<uint16_t>(p)});
    }
  }
  return ranking;
}

}  // namespace kindred::load
