#include "replication/core/replicas/live_count.h"

#include <algorithm>
#include <bit>
#include <tuple>
#include <utility>

#include "replication/causal/field_ttl.h"
#include "replication/causal/write.h"
#include "replication/core/replicas/replica_tree.h"
#include "replication/types/string/chunks.h"

namespace kindred::core {

namespace {

/// Returns the number of versions of a key. All elements of a collection count as one version.
size_t versions_of(const State& state) {
  if (!has_elements(state)) {
    return state.siblings.size();
  }
  size_t strings = 0;
  bool any_elements = false;
  for (const Sibling& sibling : state.siblings) {
    strings += sibling.type == kTypeString ? 1 : 0;
    any_elements =
        any_elements || (sibling.type != kTypeString && sibling.type != kTypeExpiryMarker &&
                         !is_counter_reset(sibling));
  }
  // Increments are part of the string's version.
  return has_string_counter(state) ? std::max<size_t>(strings, any_elements ? 1 : 0)
                                   : strings + (any_elements ? 1 : 0);
}

/// Returns the time at which the last sibling expires, or 0 if any sibling never expires.
uint64_t latest_expiry_ms(const State& state, const ExpiryTimes& expiry_times) {
  uint64_t last_ms = 0;
  for (const Sibling& sibling : state.siblings) {
    const uint64_t expiry_time_ms = expiry_times.removal_time_ms(sibling);
    if (expiry_time_ms == 0) {
      return 0;
    }
    last_ms = std::max(last_ms, expiry_time_ms);
  }
  return last_ms;
}

// Returns the histogram bucket for `size`. The buckets are 0, 1, 2, 3-4, 5-8, 9-16, and 17 or more.
size_t histogram_bucket(size_t size) {
  constexpr size_t kLast = std::tuple_size_v<LiveCount::SiblingHistogram> - 1;
  return size == 0 ? 0 : std::min<size_t>(1 + std::bit_width(size - 1), kLast);
}

/// Estimates the memory of a value in Redis, which packs lists, streams and small collections. It
/// stores their numbers in binary, and the field names of a stream only once. A KeySize does not
/// show the contents, so the first bytes of each element are assumed to shrink that much.
uint64_t bytes_in_redis(const KeySize& size) {
  struct Packing {
    uint64_t framing;    // The bytes of each element that only Kindred stores.
    uint64_t overhead;   // The bytes that only Redis stores.
    uint64_t shrinking;  // The number of bytes that shrink.
    uint64_t percent;    // What is left of them.
    uint64_t elements_max = UINT64_MAX;
  };
  const auto packed = [&size](const Packing& packing) {
    constexpr uint64_t kTableBytesPerElement = 16;
    const uint64_t count = size.elements;
    if (count > packing.elements_max) {
      return size.bytes + count * kTableBytesPerElement;
    }
    const uint64_t data = size.bytes - std::min(size.bytes, count * packing.framing);
    const uint64_t shrinking = std::min(data, count * packing.shrinking);
    return count * packing.overhead + shrinking * packing.percent / 100 + data - shrinking;
  };
  switch (size.type) {
    case kTypeSet:
      return packed(
          {.framing = 0, .overhead = 0, .shrinking = 20, .percent = 42, .elements_max = 512});
    case kTypeHash:
      return packed(
          {.framing = 1, .overhead = 2, .shrinking = 40, .percent = 50, .elements_max = 512});
    case kTypeSortedSet:
      return packed(
          {.framing = 8, .overhead = 3, .shrinking = 20, .percent = 50, .elements_max = 128});
    case kTypeList:
      return packed({.framing = 1, .overhead = 1, .shrinking = 20, .percent = 50});
    case kTypeStream:
      return packed({.framing = 18, .overhead = 5, .shrinking = 192, .percent = 22});
    default:
      return size.bytes;
  }
}

}  // namespace

uint64_t live_bytes_of(std::string_view key, const KeyStats& stats) {
  constexpr uint64_t kBytesPerKey = 28;
  return stats.live ? kBytesPerKey + key.size() + bytes_in_redis(stats.size) : 0;
}

uint64_t stored_bytes_of(std::string_view key, const KeySize& size) {
  constexpr uint64_t kBytesPerKey = 28;
  constexpr uint64_t kBytesPerElement = 12;
  return kBytesPerKey + key.size() + size.bytes + kBytesPerElement * size.elements;
}

KeySize as_shown(const KeySize& size) {
  if (size.type != kTypeChunk) {
    return size.type == kTypeCounter ? KeySize{size.bytes, 1, kTypeString} : size;
  }
  const uint64_t headers =
      size.elements * types::kChunkKeyBytes + types::ChunkHeader::kEncodedBytes;
  return {size.bytes - std::min(size.bytes, headers), 1, kTypeString};
}

KeyStats key_stats_of_written(const State& state) {
  KeyStats stats;
  if (state.siblings.size() == 1 && state.siblings.front().type == kTypeString) {
    stats.siblings = 1;
    stats.size = {state.siblings.front().value.size(), 1, kTypeString};
    stats.expiry_time_ms = state.siblings.front().expire_at_ms;
  } else if (!state.siblings.empty()) {
    stats.siblings = versions_of(state);
    stats.size = as_shown(key_size(state));
    const ExpiryTimes expiry(state);
    stats.expiry_time_ms = latest_expiry_ms(state, expiry);
    stats.field_expiry_ms =
        expiry.has_retired_fields() ? kRetiredFieldMs : expiry.next_field_expiry_ms();
    if (expiry.has_counters()) {
      stats.needs_folding = needs_folding(state);
      stats.field_expiry_ms =
          has_increments_without_ttl(state, 0) ? kRetiredFieldMs + 1 : stats.field_expiry_ms;
    }
  }
  if (state.floor.actor == kEvictionActor) {
    stats.evicted_up_to = state.floor.stamp;
  }
  stats.written = true;
  stats.newest = state.highest_stamp();
  stats.clock = state.context.vector().size() + state.context.dots().size();
  stats.live = stats.siblings > 0;
  stats.needs_pruning = needs_pruning(stats.clock, state.siblings.size());
  stats.digest = tree_digest(state);
  return stats;
}

void LiveCount::change(std::string_view key, const KeyStats& before, const KeyStats& after,
                       uint64_t now_ms) {
  if (before.written == after.written && before.siblings == after.siblings &&
      before.clock == after.clock && before.expiry_time_ms == after.expiry_time_ms &&
      before.size == after.size && before.needs_folding == after.needs_folding) {
    return;  // A simple overwrite changes no counter.
  }
  expire(now_ms);
  if (after.expiry_time_ms == kEndedKeyMs && before.live && before.expiry_time_ms != 0 &&
      tick_of(before.expiry_time_ms) > counts_.passed_tick) {
    ++expired_;  // The leader has recorded the expiry before this count noticed it.
  }
  counts_.stored_bytes += (after.written ? stored_bytes_of(key, after.size) : 0) -
                          (before.written ? stored_bytes_of(key, before.size) : 0);
  add(before, {-uint64_t{1}, -live_bytes_of(key, before)});
  add(after, {1, live_bytes_of(key, after)});
}

/// Adds a key to the counts, or subtracts it if `by` is negative.
void LiveCount::add(const KeyStats& stats, Amount by) {
  if (!stats.written) {
    return;
  }
  counts_.written += by.keys;
  counts_.crowded += stats.needs_pruning || stats.needs_folding ? by.keys : 0;
  counts_.by_siblings[histogram_bucket(stats.siblings)] += by.keys;
  counts_.by_clock[histogram_bucket(stats.clock)] += by.keys;
  const uint64_t tick = tick_of(stats.expiry_time_ms);
  if (!stats.live || (stats.expiry_time_ms != 0 && tick <= counts_.passed_tick)) {
    return;  // A key that has already expired is not in the other counts.
  }
  counts_.live += by.keys;
  counts_.live_bytes += by.bytes;
  if (stats.expiry_time_ms == 0) {
    return;
  }
  counts_.expiring += by.keys;
  expiry_sum_ += tick * by.keys;
  auto found = expiries_.try_emplace(tick).first;
  found->second.keys += by.keys;
  found->second.bytes += by.bytes;
  if (found->second.keys == 0) {
    expiries_.erase(found);
  }
}

uint64_t LiveCount::live(uint64_t now_ms) {
  expire(now_ms);
  return not_negative(counts_.live);
}

uint64_t LiveCount::live_bytes(uint64_t now_ms) {
  expire(now_ms);
  return not_negative(counts_.live_bytes);
}

uint64_t LiveCount::dead(uint64_t now_ms) {
  expire(now_ms);
  return not_negative(counts_.written - not_negative(counts_.live));
}

uint64_t LiveCount::expiring(uint64_t now_ms) {
  expire(now_ms);
  return not_negative(counts_.expiring);
}

uint64_t LiveCount::time_left_ms(uint64_t now_ms) {
  expire(now_ms);
  return (expiry_sum_ - (counts_.passed_tick + 1) * counts_.expiring) * kTickMs;
}

uint64_t LiveCount::expired(uint64_t now_ms) {
  expire(now_ms);
  return expired_;
}

void LiveCount::reset() {
  entropy::SavedKeyCounts none{};
  none.passed_tick = counts_.passed_tick;
  restore(none);
}

entropy::SavedKeyCounts LiveCount::saved_counts() const {
  entropy::SavedKeyCounts counts = counts_;
  for (const auto& [tick, amount] : expiries_) {
    counts.dying.push_back({tick, amount.keys, amount.bytes});
  }
  return counts;
}

void LiveCount::restore(entropy::SavedKeyCounts counts) {
  expiries_.clear();
  expiry_sum_ = 0;
  for (const auto& [tick, keys, bytes] : std::exchange(counts.dying, {})) {
    expiries_.emplace_hint(expiries_.end(), tick, Amount{keys, bytes});
    expiry_sum_ += tick * keys;
  }
  counts_ = std::move(counts);
}

void LiveCount::expire(uint64_t now_ms) {
  // If the clock jumps back, keys stay counted as expired, so that none is subtracted twice.
  counts_.passed_tick = std::max(counts_.passed_tick, now_ms / kTickMs);
  while (!expiries_.empty() && expiries_.begin()->first <= counts_.passed_tick) {
    const uint64_t tick = expiries_.begin()->first;
    const auto [keys, bytes] = expiries_.begin()->second;
    counts_.live_bytes -= bytes;
    counts_.live -= keys;
    counts_.expiring -= keys;
    expired_ += not_negative(keys);
    expiry_sum_ -= tick * keys;
    expiries_.erase(expiries_.begin());
  }
}

uint64_t ReplicaKeyCounts::live(uint64_t now_ms) {
  uint64_t sum = 0;
  for_each([&](DatabaseId, LiveCount& count) { sum += count.live(now_ms); });
  return sum;
}

uint64_t ReplicaKeyCounts::dead(uint64_t now_ms) {
  uint64_t sum = 0;
  for_each([&](DatabaseId, LiveCount& count) { sum += count.dead(now_ms); });
  return sum;
}

uint64_t ReplicaKeyCounts::crowded() {
  uint64_t sum = 0;
  for_each([&](DatabaseId, const LiveCount& count) { sum += count.crowded(); });
  return sum;
}

void ReplicaKeyCounts::reset(DatabaseSet databases) {
  for_each([databases](DatabaseId database, LiveCount& count) {
    if (has_database(databases, database)) {
      count.reset();
    }
  });
}

void ReplicaKeyCounts::save(entropy::SavedReplica* saved) const {
  saved->count = first_.saved_counts();
  for (const auto& [database, count] : others_) {
    saved->other_counts[database] = count.saved_counts();
  }
}

void ReplicaKeyCounts::restore(const entropy::SavedReplica& saved) {
  first_.restore(saved.count);
  for (const auto& [database, counts] : saved.other_counts) {
    others_[database].restore(counts);
  }
}

}  // namespace kindred::core
