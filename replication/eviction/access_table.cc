#include "replication/eviction/access_table.h"

#include <algorithm>
#include <bit>
#include <utility>

namespace kindred::eviction {

void AccessTable::reserve(uint64_t keys, size_t bytes_max) {
  constexpr uint64_t kEntriesPerKey = 3;  // Few sets overflow at this load.
  const size_t wanted = std::min<size_t>(std::bit_ceil(keys * kEntriesPerKey),
                                         std::bit_floor(bytes_max / sizeof(Entry)));
  if (wanted <= entries_.size()) {
    return;
  }
  for (const Entry& entry : std::exchange(entries_, std::vector<Entry>(wanted))) {
    if (entry.is_used) {
      entry_for(entry.key_hash, 0) = entry;
    }
  }
}

const AccessTable::Entry* AccessTable::find(uint64_t key_hash) const {
  for (const Entry& entry : std::span(&entries_[first_way(key_hash)], kWays)) {
    if (entry.key_hash == key_hash && entry.is_used) {
      return &entry;
    }
  }
  return nullptr;
}

/// Returns the key's entry, or else an unused entry of its set.
AccessTable::Entry& AccessTable::entry_for(uint64_t key_hash, uint64_t now_ms) {
  if (const Entry* found = find(key_hash)) {
    return entries_[static_cast<size_t>(found - entries_.data())];
  }
  const std::span<Entry> set = set_of(key_hash);
  const auto unused = std::ranges::find_if(set, [](const Entry& entry) { return !entry.is_used; });
  if (unused != set.end()) {
    return *unused;
  }
  const auto rank = [&](const Entry& entry) { return rank_of(decayed(entry.usage(), now_ms)); };
  return *std::ranges::min_element(set, {}, rank) = Entry();
}

void AccessTable::record(const KeyUse& use, uint64_t now_ms) {
  Entry& entry = entry_for(use.key_hash, now_ms);
  KeyUsage usage{now_ms};
  if (use.kind == KeyUse::Kind::kSetIdleTime) {
    usage.accessed_ms -= 1000 * std::min<uint64_t>(use.amount, now_ms / 1000);
  } else if (use.kind == KeyUse::Kind::kSetFrequency) {
    usage.frequency = static_cast<uint8_t>(use.amount);
  } else if (entry.is_used) {
    usage.frequency = incremented(decayed(entry.usage(), now_ms).frequency, use.amount);
  } else {
    // As in Redis, the write that creates a key leaves it at the initial frequency.
    const bool creates = use.kind == KeyUse::Kind::kWrite && use.amount != 0;
    usage.frequency = incremented(usage.frequency, use.amount - (creates ? 1 : 0));
  }
  entry.key_hash = use.key_hash;
  entry.accessed_ms = usage.accessed_ms;
  entry.frequency = usage.frequency;
  entry.is_used = true;
  entry.is_backdated = use.kind == KeyUse::Kind::kSetIdleTime;
}

void AccessTable::forget(uint64_t key_hash) {
  for (Entry& entry : set_of(key_hash)) {
    if (entry.key_hash == key_hash) {
      entry = Entry();
    }
  }
}

KeyUsage AccessTable::usage_of(uint64_t key_hash, uint64_t written_ms, uint64_t now_ms) const {
  const Entry* entry = find(key_hash);
  KeyUsage usage = decayed(entry != nullptr ? entry->usage() : KeyUsage{written_ms}, now_ms);
  if (entry != nullptr && !entry->is_backdated) {
    // The report of the write may still be on its way.
    usage.accessed_ms = std::max(usage.accessed_ms, written_ms);
  }
  return usage;
}

Rank AccessTable::rank_of(const KeyUsage& usage) const {
  return settings_.is_lfu() ? Rank{usage.frequency} << 48 | usage.accessed_ms : usage.accessed_ms;
}

/// As in Redis, the decay counts minute boundaries, so it also affects keys that are in use.
KeyUsage AccessTable::decayed(KeyUsage usage, uint64_t now_ms) const {
  constexpr uint64_t kMinuteMs = 60'000;
  if (settings_.lfu_decay_minutes != 0 && now_ms > usage.accessed_ms) {
    const uint64_t periods =
        (now_ms / kMinuteMs - usage.accessed_ms / kMinuteMs) / settings_.lfu_decay_minutes;
    usage.frequency -= static_cast<uint8_t>(std::min<uint64_t>(periods, usage.frequency));
  }
  return usage;
}

/// Implements Redis's logarithmic counter, in which each step is less likely than the one before.
uint8_t AccessTable::incremented(uint8_t frequency, uint64_t accesses) {
  accesses = settings_.is_lfu() ? std::min<uint64_t>(accesses, kReportedUsesMax) : 0;
  for (; accesses > 0 && frequency < UINT8_MAX; --accesses) {
    const uint64_t steps = frequency - std::min(frequency, KeyUsage::kInitialFrequency);
    frequency += random_.below(steps * settings_.lfu_log_factor + 1) == 0 ? 1 : 0;
  }
  return frequency;
}

}  // namespace kindred::eviction
