#include "plugins/memory/ordered_index.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <new>
#include <utility>

namespace kindred::plugins::memory {
namespace {

constexpr std::ptrdiff_t kCacheLineBytes = 64;
// The number of elements that are searched around an interpolated guess, to find a chunk and an
// entry respectively. For uniformly distributed keys, each window covers 2.5 standard deviations of
// the guess's error on either side, assuming 500 chunks per group and 90 entries per chunk.
constexpr std::size_t kFirstsWindow = 16;
constexpr std::size_t kEntriesWindow = 24;
constexpr std::size_t kAtOnce = 16;  // The number of keys that are prefetched together.

// Returns the first eight bytes of the key as a big-endian number, padded with zeros.
std::uint64_t prefix_of(std::string_view key) {
  static_assert(std::endian::native == std::endian::little);
  std::uint64_t bytes = 0;
  if (key.size() >= sizeof(bytes)) [[likely]] {
    std::memcpy(&bytes, key.data(), sizeof(bytes));
  } else if (!key.empty()) {
    std::memcpy(&bytes, key.data(), key.size());
  }
  return __builtin_bswap64(bytes);
}

// Prefetches four cache lines, enough for a record with a 100-byte value. All of them are needed
// because readers verify the checksum of the entire record.
void prefetch_record(const char* record) {
  for (std::ptrdiff_t line = 0; line < 4; ++line) {
    __builtin_prefetch(record + line * kCacheLineBytes);
  }
}

// Estimates the index of `value` in a sorted array of `count` numbers spread evenly from `low` to
// `high`.
std::size_t interpolate(std::uint64_t value, std::uint64_t low, std::uint64_t high,
                        std::size_t count) {
  if (value <= low || count == 0) {
    return 0;
  }
  if (value >= high) {
    return count - 1;
  }
  // Halve both differences so that they fit in int64_t, which the CPU converts to double faster
  // than uint64_t.
  const auto offset = static_cast<double>(static_cast<std::int64_t>((value - low) >> 1));
  const auto width = static_cast<double>(static_cast<std::int64_t>((high - low) >> 1) + 1);
  const auto guess = static_cast<std::size_t>(offset / width * static_cast<double>(count));
  return std::min(guess, count - 1);
}

// Returns the first index i with number_at(i) >= `value`, using an exponential search from `guess`.
template <typename NumberAt>
std::size_t gallop(std::size_t guess, std::size_t count, std::uint64_t value, NumberAt number_at) {
  std::size_t low = 0;
  std::size_t high = count;
  if (number_at(guess) < value) {
    low = guess + 1;
    for (std::size_t stride = 8; low + stride < high; stride *= 2) {
      if (number_at(low + stride) >= value) {
        high = low + stride;
        break;
      }
      low += stride + 1;
    }
  } else {
    high = guess;
    for (std::size_t stride = 8; stride < high; stride *= 2) {
      if (number_at(high - stride) < value) {
        low = high - stride + 1;
        break;
      }
      high -= stride;
    }
  }
  while (low < high) {
    const std::size_t middle = low + (high - low) / 2;
    if (number_at(middle) < value) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

// Returns the first index i with number_at(i) >= `value`, and is tuned for arrays that are in the
// CPU cache. It uses a branchless binary search in a window around `guess`, and falls back to
// gallop() in the rare case that the result lies outside the window.
template <std::size_t kWindow, typename NumberAt>
std::size_t halve_near(std::size_t guess, std::size_t count, std::uint64_t value,
                       NumberAt number_at) {
  static_assert((kWindow & (kWindow - 1)) == 0);
  if (count <= kWindow) {
    return gallop(guess, count, value, number_at);
  }
  const std::size_t start = std::min(guess - std::min(guess, kWindow / 2), count - kWindow);
  const bool settled_below = start == 0 || number_at(start) < value;
  const bool settled_above = start + kWindow == count || number_at(start + kWindow - 1) >= value;
  if (!settled_below || !settled_above) [[unlikely]] {
    return gallop(guess, count, value, number_at);
  }
  std::size_t low = start;
  for (std::size_t half = kWindow / 2; half > 0; half /= 2) {
    low += number_at(low + half - 1) < value ? half : 0;
  }
  return low + (number_at(low) < value ? 1 : 0);
}

// Counts the numbers below `value` at positions `start`, `start` + kStride and so on. The loop is
// unrolled at compile time.
template <std::size_t kStride, typename NumberAt, std::size_t... kOffsets>
std::size_t count_below(std::size_t start, std::uint64_t value, NumberAt number_at,
                        std::index_sequence<kOffsets...>) {
  return (... + static_cast<std::size_t>(number_at(start + kStride * kOffsets) < value));
}

// Returns the first index i with number_at(i) >= `value`, and is tuned for arrays that are not in
// the CPU cache. It counts the smaller elements in a window around `guess`, and falls back to
// gallop() in the rare case that the result lies outside the window. Counting avoids unpredictable
// branches, so the CPU can run ahead during a cache miss, which halves the time of a lookup.
template <std::size_t kWindow, typename NumberAt>
std::size_t lower_bound_near(std::size_t guess, std::size_t count, std::uint64_t value,
                             NumberAt number_at) {
  if (count <= kWindow) {
    std::size_t below = 0;
    for (std::size_t i = 0; i < count; ++i) {
      below += number_at(i) < value ? 1 : 0;
    }
    return below;
  }
  const std::size_t start = std::min(guess - std::min(guess, kWindow / 2), count - kWindow);
  // Divide the window into groups of four elements. Pick the group by comparing the last element of
  // each, then search within that group.
  constexpr std::size_t kRun = 4;
  static_assert(kWindow % kRun == 0);
  std::size_t below = kRun * count_below<kRun>(start + kRun - 1, value, number_at,
                                               std::make_index_sequence<kWindow / kRun - 1>());
  below += count_below<1>(start + below, value, number_at, std::make_index_sequence<kRun>());
  const bool settled_below = below > 0 || start == 0;
  const bool settled_above = below < kWindow || start + kWindow == count;
  if (settled_below && settled_above) [[likely]] {
    return start + below;
  }
  return gallop(guess, count, value, number_at);
}

// Returns the index of the last element of `firsts` that is <= `prefix`, or 0 if there is none.
std::size_t last_not_above(const boost::container::vector<std::uint64_t>& firsts,
                           std::uint64_t prefix) {
  const std::size_t count = firsts.size();
  if (count <= 1 || prefix < firsts[0]) {
    return 0;
  }
  if (prefix >= firsts[count - 1]) {
    return count - 1;
  }
  const std::size_t guess = interpolate(prefix, firsts[0], firsts[count - 1], count);
  return halve_near<kFirstsWindow>(guess, count, prefix + 1,
                                   [&](std::size_t i) { return firsts[i]; }) -
         1;
}

// Refines `candidate`, the result of last_not_above(), by comparing full keys when prefixes are
// equal.
template <typename KeyAt>
std::size_t settle_by_key(std::size_t candidate,
                          const boost::container::vector<std::uint64_t>& firsts,
                          std::uint64_t prefix, std::string_view key, KeyAt key_at) {
  if (candidate == 0 || firsts[candidate] != prefix || key_at(candidate) <= key) {
    return candidate;
  }
  std::size_t low = 0;
  std::size_t high = candidate;
  while (low < high) {
    const std::size_t middle = low + (high - low) / 2;
    if (firsts[middle] < prefix || (firsts[middle] == prefix && key_at(middle) <= key)) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low == 0 ? 0 : low - 1;
}

}  // namespace

OrderedIndex::OrderedIndex() = default;

OrderedIndex::~OrderedIndex() {
  if (!records_.any_large()) {
    return;
  }
  for (Group& group : groups_) {
    for (Chunk& chunk : group.chunks) {
      for (Entry& entry : chunk) {
        records_.free(entry.record);
      }
    }
  }
}

std::size_t OrderedIndex::group_of(std::uint64_t prefix, std::string_view key) const {
  return settle_by_key(last_not_above(group_firsts_, prefix), group_firsts_, prefix, key,
                       [this](std::size_t i) { return first_key(groups_[i]); });
}

std::size_t OrderedIndex::chunk_of(std::size_t group, std::uint64_t prefix,
                                   std::string_view key) const {
  const Group& in = groups_[group];
  return settle_by_key(last_not_above(in.firsts, prefix), in.firsts, prefix, key,
                       [&in](std::size_t i) { return first_key(in.chunks[i]); });
}

// Estimates the index of `prefix` within a chunk. It interpolates between the first key prefixes of
// this chunk and the next, which avoids a cache miss on the chunk's entries.
std::size_t OrderedIndex::guess_entry(std::size_t group, std::size_t chunk,
                                      std::uint64_t prefix) const {
  const Group& in = groups_[group];
  const Chunk& entries = in.chunks[chunk];
  std::uint64_t next = 0;
  if (chunk + 1 < in.firsts.size()) {
    next = in.firsts[chunk + 1];
  } else if (group + 1 < group_firsts_.size()) {
    next = group_firsts_[group + 1];
  } else {
    next = entries.back().prefix;
  }
  return interpolate(prefix, in.firsts[chunk], next, entries.size());
}

// Tries the cached result of an earlier lookup before searching the index. The cached result is
// used only if the entries around it confirm that the key is stored there or would be inserted
// there.
OrderedIndex::Position OrderedIndex::lower_bound(std::string_view key) const {
  const std::uint64_t prefix = prefix_of(key);
  const Hint& hint = hint_slot(prefix);
  if (hint.prefix == prefix && hint.layout == layout_) {
    const Chunk& entries = groups_[hint.group].chunks[hint.chunk];
    const std::size_t entry = hint.entry;
    if (entry <= entries.size() && (entry == 0 || entries[entry - 1].prefix < prefix)) {
      if (entry == entries.size() || entries[entry].prefix > prefix) {
        return {hint.group, hint.chunk, entry, false};
      }
      if (record_key(entries[entry].record) == key) {
        return {hint.group, hint.chunk, entry, true};
      }
    }
  }
  return search(prefix, key);
}

OrderedIndex::Position OrderedIndex::search(std::uint64_t prefix, std::string_view key) const {
  Position position;
  if (groups_.empty()) {
    return position;
  }
  position.group = group_of(prefix, key);
  position.chunk = chunk_of(position.group, prefix, key);
  const Chunk& entries = groups_[position.group].chunks[position.chunk];
  const Entry* data = entries.data();
  const std::size_t count = entries.size();
  std::size_t low =
      lower_bound_near<kEntriesWindow>(guess_entry(position.group, position.chunk, prefix), count,
                                       prefix, [data](std::size_t i) { return data[i].prefix; });
  if (low < count && data[low].prefix == prefix) {
    prefetch_record(data[low].record);
    int order = key.compare(record_key(data[low].record));
    if (order > 0) {
      std::size_t high = count;
      ++low;
      while (low < high) {
        const std::size_t middle = low + (high - low) / 2;
        if (data[middle].prefix == prefix && key.compare(record_key(data[middle].record)) > 0) {
          low = middle + 1;
        } else {
          high = middle;
        }
      }
      order =
          low < count && data[low].prefix == prefix && key == record_key(data[low].record) ? 0 : -1;
    }
    position.found = order == 0;
  }
  position.entry = low;
  remember(prefix, position);
  return position;
}

// Caches where a key prefix was found, to speed up the next lookup. Nothing is cached if a chunk
// starts with this prefix, because keys with the prefix may then span two chunks.
void OrderedIndex::remember(std::uint64_t prefix, const Position& position) const {
  const Group& in = groups_[position.group];
  const bool shared =
      in.firsts[position.chunk] == prefix ||
      (position.chunk + 1 < in.firsts.size() ? in.firsts[position.chunk + 1] == prefix
                                             : position.group + 1 < group_firsts_.size() &&
                                                   group_firsts_[position.group + 1] == prefix);
  if (!shared) {
    hint_slot(prefix) = Hint{prefix, layout_, static_cast<std::uint32_t>(position.group),
                             static_cast<std::uint16_t>(position.chunk),
                             static_cast<std::uint16_t>(position.entry)};
  }
}

Record OrderedIndex::find(std::string_view key) const {
  const Position position = lower_bound(key);
  return position.found ? at(position) : nullptr;
}

void OrderedIndex::prefetch(std::span<const std::string_view> keys) const {
  for (std::size_t i = 0; i < keys.size() && !groups_.empty(); i += kAtOnce) {
    prefetch_few(keys.subspan(i, std::min(kAtOnce, keys.size() - i)));
  }
}

// Prefetches in two passes, because a record's address is known only once its entry is loaded.
void OrderedIndex::prefetch_few(std::span<const std::string_view> keys) const {
  struct Search {
    Position position;
    std::size_t guess;
    std::uint64_t prefix;
  };
  std::array<Search, kAtOnce> searches;
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const std::uint64_t prefix = prefix_of(keys[i]);
    const std::size_t group = group_of(prefix, keys[i]);
    const std::size_t chunk = chunk_of(group, prefix, keys[i]);
    const std::size_t guess = guess_entry(group, chunk, prefix);
    searches[i] = {{group, chunk, 0, false}, guess, prefix};
    const auto* at = reinterpret_cast<const char*>(groups_[group].chunks[chunk].data() + guess);
    constexpr std::ptrdiff_t kHalfWindowBytes = kEntriesWindow / 2 * sizeof(Entry);
    for (std::ptrdiff_t offset = -kHalfWindowBytes; offset <= kHalfWindowBytes;
         offset += kCacheLineBytes) {
      __builtin_prefetch(at + offset);
    }
  }
  for (std::size_t i = 0; i < keys.size(); ++i) {
    Position& position = searches[i].position;
    const Chunk& entries = groups_[position.group].chunks[position.chunk];
    const std::size_t entry = lower_bound_near<kEntriesWindow>(
        searches[i].guess, entries.size(), searches[i].prefix,
        [data = entries.data()](std::size_t at) { return data[at].prefix; });
    position.entry = entry;
    remember(searches[i].prefix, position);
    if (entry < entries.size() && entries[entry].prefix == searches[i].prefix) {
      prefetch_record(entries[entry].record);
    }
  }
}

bool OrderedIndex::normalize(Position* position) const {
  if (groups_.empty()) {
    return false;
  }
  if (position->entry < groups_[position->group].chunks[position->chunk].size()) {
    return true;
  }
  position->entry = 0;
  if (++position->chunk == groups_[position->group].chunks.size()) {
    position->chunk = 0;
    ++position->group;
  }
  return position->group < groups_.size();
}

void OrderedIndex::insert(Position position, Record record) {
  const Entry fresh{prefix_of(record_key(record)), record};
  if (groups_.empty()) {
    Group group;
    group.chunks.resize(1);
    group.chunks[0].reserve(kChunkGrain);
    group.firsts.push_back(fresh.prefix);
    group_firsts_.reserve(1);
    groups_.push_back(std::move(group));
    group_firsts_.push_back(fresh.prefix);
  } else if (groups_[position.group].chunks[position.chunk].size() == kChunkEntriesMax) {
    position = split(position);
  }
  Chunk& entries = groups_[position.group].chunks[position.chunk];
  if (entries.size() == entries.capacity()) {
    entries.reserve(std::min(entries.capacity() + kChunkGrain, kChunkEntriesMax));
  }
  entries.insert(entries.begin() + static_cast<std::ptrdiff_t>(position.entry), fresh);
  ++size_;
  if (position.entry == 0) {
    refresh_first(position.group, position.chunk);
  }
}

Record OrderedIndex::replace(Position position, Record record) {
  Entry& entry = groups_[position.group].chunks[position.chunk][position.entry];
  return std::exchange(entry.record, record);
}

// Splits a full chunk in half. An insert at the very end of the index starts an almost empty chunk
// instead, so that ascending inserts leave full chunks.
OrderedIndex::Position OrderedIndex::split(Position position) {
  if (groups_[position.group].chunks.size() == kGroupChunksMax) {
    split_group(position.group);
    const std::size_t half = groups_[position.group].chunks.size();
    if (position.chunk >= half) {
      ++position.group;
      position.chunk -= half;
    }
  }
  Group& group = groups_[position.group];
  Chunk& full = group.chunks[position.chunk];
  const bool at_the_end = position.entry == full.size() &&
                          position.chunk + 1 == group.chunks.size() &&
                          position.group + 1 == groups_.size();
  const std::size_t kept = at_the_end ? kChunkEntriesMax - 1 : kChunkEntriesMax / 2;

  Chunk upper;
  upper.reserve(kChunkEntriesMax - kept + kChunkGrain);
  upper.assign(full.begin() + static_cast<std::ptrdiff_t>(kept), full.end());
  Chunk lower;
  lower.reserve(at_the_end ? kept : kept + kChunkGrain);
  lower.assign(full.begin(), full.begin() + static_cast<std::ptrdiff_t>(kept));
  insert_chunk(position.group, position.chunk + 1, std::move(upper));
  groups_[position.group].chunks[position.chunk] = std::move(lower);

  if (position.entry > kept) {
    ++position.chunk;
    position.entry -= kept;
  }
  return position;
}

void OrderedIndex::insert_chunk(std::size_t group, std::size_t chunk, Chunk&& fresh) {
  ++layout_;
  Group& in = groups_[group];
  if (in.chunks.size() == in.chunks.capacity()) {
    in.chunks.reserve(in.chunks.size() + in.chunks.size() / 2 + 4);
  }
  in.firsts.insert(in.firsts.begin() + static_cast<std::ptrdiff_t>(chunk), fresh[0].prefix);
  in.chunks.insert(in.chunks.begin() + static_cast<std::ptrdiff_t>(chunk), std::move(fresh));
}

void OrderedIndex::split_group(std::size_t group) {
  ++layout_;
  group_firsts_.reserve(group_firsts_.size() + 1);
  groups_.reserve(groups_.size() + 1);
  Group& lower = groups_[group];
  const auto half = static_cast<std::ptrdiff_t>(lower.chunks.size() / 2);
  Group upper;
  upper.firsts.reserve(kGroupChunksMax);
  upper.chunks.reserve(kGroupChunksMax);
  upper.firsts.assign(lower.firsts.begin() + half, lower.firsts.end());
  for (auto it = lower.chunks.begin() + half; it != lower.chunks.end(); ++it) {
    upper.chunks.push_back(std::move(*it));
  }
  lower.firsts.erase(lower.firsts.begin() + half, lower.firsts.end());
  lower.chunks.erase(lower.chunks.begin() + half, lower.chunks.end());
  const auto place = static_cast<std::ptrdiff_t>(group + 1);
  group_firsts_.insert(group_firsts_.begin() + place, upper.firsts[0]);
  groups_.insert(groups_.begin() + place, std::move(upper));
}

Record OrderedIndex::erase(Position position) {
  Chunk& entries = groups_[position.group].chunks[position.chunk];
  const Record record = entries[position.entry].record;
  entries.erase(entries.begin() + static_cast<std::ptrdiff_t>(position.entry));
  --size_;
  settle_after_erase(position.group, position.chunk);
  return record;
}

OrderedIndex::Erased OrderedIndex::erase_in_chunk(Position position, std::string_view end,
                                                  bool* done) {
  Erased erased;
  *done = !normalize(&position);
  if (*done) {
    return erased;
  }
  Chunk& entries = groups_[position.group].chunks[position.chunk];
  std::size_t last = position.entry;
  for (; last < entries.size(); ++last) {
    const RecordView view = view_record(entries[last].record);
    if (!end.empty() && view.key >= end) {
      *done = true;
      break;
    }
    erased.data_bytes += view.key.size() + view.value.size();
    records_.free(entries[last].record);
  }
  erased.records = last - position.entry;
  size_ -= erased.records;
  entries.erase(entries.begin() + static_cast<std::ptrdiff_t>(position.entry),
                entries.begin() + static_cast<std::ptrdiff_t>(last));
  if (erased.records > 0) {
    settle_after_erase(position.group, position.chunk);
  }
  return erased;
}

// Restores the index's invariants after entries were erased from a chunk. It removes the chunk if
// it is empty. Otherwise it updates the chunk's first key prefix and merges a small chunk with its
// neighbour. It never throws, because the merge is skipped if memory runs out.
void OrderedIndex::settle_after_erase(std::size_t group, std::size_t chunk) {
  Group& in = groups_[group];
  if (in.chunks[chunk].empty()) {
    remove_chunk(group, chunk);
    return;
  }
  refresh_first(group, chunk);
  if (in.chunks[chunk].size() >= kChunkEntriesMin || in.chunks.size() == 1) {
    return;
  }
  const std::size_t left = chunk == 0 ? 0 : chunk - 1;
  Chunk& lower = in.chunks[left];
  Chunk& upper = in.chunks[left + 1];
  if (lower.size() + upper.size() > kChunkEntriesMax - kChunkEntriesMin) {
    return;
  }
  try {
    lower.reserve(lower.size() + upper.size() + kChunkGrain);
  } catch (const std::bad_alloc&) {
    return;
  }
  lower.insert(lower.end(), upper.begin(), upper.end());
  remove_chunk(group, left + 1);
}

void OrderedIndex::remove_chunk(std::size_t group, std::size_t chunk) {
  ++layout_;
  Group& in = groups_[group];
  in.chunks.erase(in.chunks.begin() + static_cast<std::ptrdiff_t>(chunk));
  in.firsts.erase(in.firsts.begin() + static_cast<std::ptrdiff_t>(chunk));
  if (in.chunks.empty()) {
    groups_.erase(groups_.begin() + static_cast<std::ptrdiff_t>(group));
    group_firsts_.erase(group_firsts_.begin() + static_cast<std::ptrdiff_t>(group));
  } else if (chunk == 0) {
    group_firsts_[group] = in.firsts[0];
  }
}

void OrderedIndex::refresh_first(std::size_t group, std::size_t chunk) {
  Group& in = groups_[group];
  const std::uint64_t first = in.chunks[chunk][0].prefix;
  if (in.firsts[chunk] != first) {
    ++layout_;
    in.firsts[chunk] = first;
  }
  group_firsts_[group] = in.firsts[0];
}

std::size_t OrderedIndex::memory_bytes() const {
  std::size_t bytes = groups_.capacity() * sizeof(Group) + group_firsts_.capacity() * 8;
  for (const Group& group : groups_) {
    bytes += group.firsts.capacity() * 8 + group.chunks.capacity() * sizeof(Chunk);
    for (const Chunk& chunk : group.chunks) {
      bytes += chunk.capacity() * sizeof(Entry) + sizeof(std::size_t);
    }
  }
  return bytes;
}

}  // namespace kindred::plugins::memory
