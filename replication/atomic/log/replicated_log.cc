#include "replication/atomic/log/replicated_log.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::atomic {

const SharedEntry& ReplicatedLog::at(LogIndex index) const {
  KINDRED_ASSERT(index > base_.position.index && index <= last().index,
                 "Only entries that are still in the log are accessed.");
  return entries_[index - base_.position.index - 1];
}

LogPosition ReplicatedLog::position_of(LogIndex index) const {
  return index == base_.position.index ? base_.position : at(index)->position;
}

bool ReplicatedLog::contains(const LogPosition& position) const {
  return position.index >= base_.position.index && position.index <= last().index &&
         position_of(position.index) == position;
}

std::vector<SharedEntry> ReplicatedLog::entries_after(LogIndex index) const {
  std::vector<SharedEntry> entries;
  while (index < last().index) {
    entries.push_back(at(++index));
  }
  return entries;
}

Stamp ReplicatedLog::highest_stamp() const {
  Stamp highest = 0;
  const auto raise = [&highest](const auto& logged) {
    for (const KeyEffect& effect : logged.effects) {
      highest = std::max({highest, effect.highest.stamp, effect.through.stamp});
    }
  };
  for (const SharedEntry& entry : entries_) {
    raise(*entry);
    std::ranges::for_each(entry->prepared, raise);
  }
  return highest;
}

void ReplicatedLog::append(SharedEntry entry) {
  KINDRED_ASSERT(follows(*entry, last()), "A log has no gaps and its terms do not decrease.");
  bytes_ += entry->bytes();
  entries_.push_back(std::move(entry));
}

void ReplicatedLog::discard_from(LogIndex index) {
  KINDRED_ASSERT(index > committed_, "A committed entry is never discarded.");
  while (last().index >= index) {
    bytes_ -= entries_.back()->bytes();
    entries_.pop_back();
  }
}

const SharedEntry& ReplicatedLog::commit_next() {
  return at(++committed_);
}

LogIndex ReplicatedLog::truncation_point(LogIndex index) const {
  // A leader that resigns leaves its run unfinished. That is certain once the next entry commits.
  while (index > base_.position.index && at(index)->fragment.has_more &&
         (index >= committed_ || at(index + 1)->fragment.continues)) {
    --index;
  }
  return index;
}

void ReplicatedLog::truncate_through(LogIndex index) {
  KINDRED_ASSERT(index <= committed_, "Only committed entries are truncated.");
  while (base_.position.index < index) {
    const LogEntry& entry = *entries_.front();
    base_.position = entry.position;
    base_.horizon.raise(horizon_of(entry));
    bytes_ -= entry.bytes();
    entries_.pop_front();
  }
}

bool follows(const LogEntry& entry, const LogPosition& previous) {
  return entry.position.index == previous.index + 1 && entry.previous_term == previous.term &&
         entry.position.term >= previous.term;
}

bool is_chain(LogPosition previous, std::span<const SharedEntry> entries, Term term) {
  // Larger indexes are rejected, so that arithmetic on them cannot overflow.
  constexpr LogIndex kIndexMax = LogIndex{1} << 62;
  if (previous.index > kIndexMax) {
    return false;
  }
  for (const SharedEntry& entry : entries) {
    if (!follows(*entry, std::exchange(previous, entry->position))) {
      return false;
    }
  }
  return previous.term <= term;
}

const KeyEffect* find_effect(std::span<const KeyEffect> effects, const KeyRef& key) {
  const auto hash_of = [](const KeyEffect& effect) { return effect.key.hash(); };
  for (auto effect = std::ranges::lower_bound(effects, key.hash, {}, hash_of);
       effect != effects.end() && effect->key.hash() == key.hash; ++effect) {
    if (effect->key.ref().key == key.key) {
      return &*effect;
    }
  }
  return nullptr;
}

bool mentions(const LogEntry& entry, const KeyRef& key) {
  const auto has_key = [&key](const auto& effects) { return find_effect(effects, key) != nullptr; };
  return has_key(entry.effects) ||
         std::ranges::any_of(entry.prepared, has_key, &PrepareRecord::effects);
}

bool mentions_any(const LogEntry& entry, const std::function<bool(const KeyRef&)>& matches) {
  const auto has_match = [&matches](const auto& effects) {
    return std::ranges::any_of(effects,
                               [&](const KeyEffect& one) { return matches(one.key.ref()); });
  };
  return has_match(entry.effects) ||
         std::ranges::any_of(entry.prepared, has_match, &PrepareRecord::effects);
}

HistoryHorizon horizon_of(const LogEntry& entry) {
  HistoryHorizon horizon;
  for (const LoggedReply& reply : entry.replies) {
    horizon.raise({.requests = reply.request.sequence});
  }
  for (const Dot& dot : entry.observed_sets) {
    horizon.raise({.sets = dot.stamp});
  }
  return horizon;
}

}  // namespace kindred::atomic
