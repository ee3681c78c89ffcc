#include "server/lua/script_store.h"

#include <algorithm>
#include <array>
#include <utility>

#include "protocol/record/hash.h"
#include "protocol/resp/ascii.h"
#include "server/lua/script_bugs.h"

namespace kindred {

namespace {

constexpr size_t kBytesMax = size_t{64} << 20;
constexpr size_t kScriptsMax = 10'000;
constexpr size_t kShaDigits = 40;
/// How far the timestamp is backdated when SCRIPT LOAD loads a script that is already loaded. Other
/// nodes are not told the new timestamp. Without backdating, a later SCRIPT FLUSH on a node with a
/// slower clock could appear older than the load, and the script would survive it.
constexpr uint64_t kLoadedAgainBackMs = 1000;

size_t script_bytes_of(const Script& script) {
  return sizeof(Script) + script.sha.size() + script.body.size();
}

}  // namespace

ScriptStore::Entries::iterator ScriptStore::find_entry(std::string_view sha) {
  if (sha.size() != kShaDigits) {
    return entries_.end();
  }
  std::array<char, kShaDigits> small{};
  for (size_t i = 0; i < kShaDigits; ++i) {
    small[i] = ascii_lower(sha[i]);
  }
  return entries_.find(std::string_view(small.data(), small.size()));
}

ScriptStore::Known ScriptStore::find(std::string_view sha) {
  const std::scoped_lock lock(mutex_);
  const auto found = find_entry(sha);
  if (found == entries_.end()) {
    return nullptr;
  }
  Entry& entry = found->second;
  if (entry.stamp_ms == 0) {
    uses_.splice(uses_.begin(), uses_, entry.use);
  }
  return entry.script;
}

bool ScriptStore::has(std::string_view sha) {
  const std::scoped_lock lock(mutex_);
  return find_entry(sha) != entries_.end();
}

ScriptStore::Kept ScriptStore::kept() {
  const std::scoped_lock lock(mutex_);
  Kept kept{flushed_ms_, {}};
  for (const auto& [sha, entry] : entries_) {
    if (entry.stamp_ms != 0) {
      kept.scripts.push_back({entry.script, entry.stamp_ms});
    }
  }
  return kept;
}

uint64_t ScriptStore::stamp_of(std::string_view sha) {
  const std::scoped_lock lock(mutex_);
  const auto found = find_entry(sha);
  return found != entries_.end() ? found->second.stamp_ms : 0;
}

uint64_t ScriptStore::flushed_ms() {
  const std::scoped_lock lock(mutex_);
  return flushed_ms_;
}

uint64_t ScriptStore::digest() {
  const std::scoped_lock lock(mutex_);
  uint64_t digest = flushed_ms_;
  for (const auto& [sha, entry] : entries_) {
    digest ^= entry.stamp_ms != 0 ? hash64(sha) : 0;
  }
  return digest;
}

size_t ScriptStore::room_bytes() {
  const Kept all = kept();
  size_t taken = sizeof(Script) + kShaDigits - 1;
  for (const Stamped& one : all.scripts) {
    taken += script_bytes_of(*one.script);
  }
  return all.scripts.size() < kScriptsMax && taken < kBytesMax ? kBytesMax - taken : 0;
}

bool ScriptStore::add(Known script) {
  const std::scoped_lock lock(mutex_);
  return put(std::move(script), 0);
}

bool ScriptStore::load(Known script, uint64_t now_ms) {
  const std::scoped_lock lock(mutex_);
  const auto found = entries_.find(script->sha);
  if (found != entries_.end() && found->second.stamp_ms != 0) {
    now_ms -= std::min(now_ms, kLoadedAgainBackMs);
  }
  const uint64_t lowest_ms = KINDRED_SCRIPT_BUG(loaded_below_a_flush) ? 1 : flushed_ms_ + 1;
  return put(std::move(script), std::max(now_ms, lowest_ms));
}

bool ScriptStore::hear(Stamped told) {
  const std::scoped_lock lock(mutex_);
  return (told.stamp_ms > flushed_ms_ || KINDRED_SCRIPT_BUG(flushed_script_returns)) &&
         put(std::move(told.script), told.stamp_ms);
}

bool ScriptStore::put(Known script, uint64_t stamp_ms) {
  const std::string_view sha = script->sha;
  const size_t size = script_bytes_of(*script);
  const auto [place, is_new] = entries_.try_emplace(sha);
  Entry& entry = place->second;
  if (is_new) {
    entry.script = std::move(script);
    uses_.push_front(sha);
    entry.use = uses_.begin();
    bytes_ += size;
    forget_unused();
  }
  if (stamp_ms != 0 && entry.stamp_ms == 0) {
    uses_.erase(entry.use);
  }
  entry.stamp_ms = std::max(entry.stamp_ms, stamp_ms);
  highest_ms_ = std::max(highest_ms_, stamp_ms);
  if (bytes_ <= kBytesMax && entries_.size() <= kScriptsMax) {
    return true;
  }
  // The remaining scripts cannot be evicted, so reject the new one.
  if (entry.stamp_ms == 0) {
    uses_.erase(entry.use);
  }
  entries_.erase(place);
  bytes_ -= size;
  return false;
}

/// Evicts the least recently used scripts until the cache fits. The newest is never evicted.
void ScriptStore::forget_unused() {
  while ((bytes_ > kBytesMax || entries_.size() > kScriptsMax) && uses_.size() > 1) {
    const auto unused = entries_.find(uses_.back());
    uses_.pop_back();
    bytes_ -= script_bytes_of(*unused->second.script);
    entries_.erase(unused);
  }
}

void ScriptStore::flush(uint64_t now_ms) {
  const std::scoped_lock lock(mutex_);
  flush_up_to(std::max({now_ms, highest_ms_, flushed_ms_ + 1}));
}

bool ScriptStore::merge_flush(uint64_t flushed_ms) {
  const std::scoped_lock lock(mutex_);
  const bool is_newer = flushed_ms > flushed_ms_;
  if (is_newer) {
    flush_up_to(flushed_ms);
  }
  return is_newer;
}

void ScriptStore::flush_up_to(uint64_t stamp_ms) {
  flushed_ms_ = stamp_ms;
  uses_.clear();
  std::erase_if(entries_, [stamp_ms](const auto& one) { return one.second.stamp_ms <= stamp_ms; });
  bytes_ = 0;
  for (const auto& [sha, entry] : entries_) {
    bytes_ += script_bytes_of(*entry.script);
  }
}

size_t ScriptStore::size() {
  const std::scoped_lock lock(mutex_);
  return entries_.size();
}

size_t ScriptStore::bytes() {
  const std::scoped_lock lock(mutex_);
  return bytes_;
}

}  // namespace kindred
