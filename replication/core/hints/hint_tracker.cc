#include "replication/core/hints/hint_tracker.h"

#include <algorithm>

namespace kindred::core {

namespace {

// The approximate overhead of the storage key, checksum and record header.
constexpr uint64_t kHintHeadBytes = 64;
constexpr uint64_t kBytesPerDot = 16;

/// Decrements the counter for `at`. Returns false if there is no such counter.
template <typename At>
bool take_one(std::map<At, uint64_t>& counts, At at) {
  const auto it = counts.find(at);
  if (it == counts.end()) {
    return false;
  }
  if (--it->second == 0) {
    counts.erase(it);
  }
  return true;
}

}  // namespace

HintMark hint_mark(const KeyRef& hint, const State& state) {
  HintMark mark;
  mark.exists = !state.never_written();
  if (mark.exists) {
    mark.since_ms = stamp_unix_ms(state.highest_stamp());
    mark.bytes = kHintHeadBytes + hint.key.size() +
                 kBytesPerDot * (state.context.vector().size() + state.context.dots().size());
    for (const Sibling& sibling : state.siblings) {
      mark.bytes += kBytesPerDot + sibling.value.size();
    }
  }
  return mark;
}

void HintTracker::stored(const KeyRef& hint, const HintMark& before, const HintMark& after) {
  if (before.exists) {
    remove(hint, before);
    ++counts_.superseded;
  }
  if (after.exists) {
    add(hint, after);
    ++counts_.stored;
  }
}

void HintTracker::ended(const KeyRef& hint, const HintMark& before, HintRemoval why) {
  end_actor(hint);
  if (!before.exists) {
    return;
  }
  remove(hint, before);
  switch (why) {
    case HintRemoval::kDelivered:
      ++counts_.delivered;
      return;
    case HintRemoval::kSuperseded:
      ++counts_.superseded;
      return;
    case HintRemoval::kExpired:
      ++counts_.expired;
      return;
  }
}

void HintTracker::damaged(const KeyRef& hint) {
  const uint64_t before = count_;
  remove(hint, {.exists = true, .since_ms = oldest_ms(hint.hint_for)});
  counts_.expired += before - count_;
  end_actor(hint);
}

void HintTracker::reverted(const KeyRef& hint, const HintMark& lost, const HintMark& previous) {
  end_actor(hint);
  stored(hint, lost, previous);  // The lost hint counts as superseded, even if nothing replaces it.
}

ActorId HintTracker::actor(const KeyRef& hint) const {
  if (actors_.empty()) {
    return 0;
  }
  const auto it = actors_.find(name_of(hint));
  return it == actors_.end() ? 0 : it->second;
}

void HintTracker::set_actor(const KeyRef& hint, ActorId actor) {
  actors_[name_of(hint)] = actor;
}

void HintTracker::end_actor(const KeyRef& hint) {
  if (!actors_.empty()) {
    actors_.erase(name_of(hint));
  }
}

std::vector<NodeId> HintTracker::targets_in(uint16_t partition) const {
  std::vector<NodeId> targets;
  for (const auto& [target, tally] : tallies_) {
    if (tally.by_partition.contains(slots_of(partition))) {
      targets.push_back(target);
    }
  }
  return targets;
}

std::vector<NodeId> HintTracker::targets() const {
  std::vector<NodeId> targets;
  for (const auto& [target, tally] : tallies_) {
    targets.push_back(target);
  }
  return targets;
}

std::vector<uint16_t> HintTracker::partitions_of(NodeId target) const {
  std::vector<uint16_t> partitions;
  if (const auto it = tallies_.find(target); it != tallies_.end()) {
    for (const auto& [partition, count] : it->second.by_partition) {
      partitions.push_back(partition);
    }
  }
  return partitions;
}

std::vector<HintsOfTarget> HintTracker::pending() const {
  std::vector<HintsOfTarget> pending;
  for (const auto& [target, tally] : tallies_) {
    HintsOfTarget one{.target = target, .bytes = tally.bytes, .oldest_ms = oldest_ms(target)};
    for (const auto& [partition, count] : tally.by_partition) {
      one.count += count;
    }
    pending.push_back(one);
  }
  return pending;
}

uint64_t HintTracker::oldest_ms(NodeId target) const {
  const auto it = tallies_.find(target);
  if (it == tallies_.end() || it->second.by_age.empty()) {
    return 0;
  }
  return it->second.by_age.begin()->first * kAgeTickMs;
}

void HintTracker::add(const KeyRef& hint, const HintMark& mark) {
  Tally& tally = tallies_[hint.hint_for];
  tally.bytes += mark.bytes;
  ++tally.by_partition[slots_of(hint.partition)];
  ++tally.by_age[mark.since_ms / kAgeTickMs];
  ++count_;
  ++version_;
  bytes_ += mark.bytes;
}

void HintTracker::remove(const KeyRef& hint, const HintMark& mark) {
  const auto it = tallies_.find(hint.hint_for);
  if (it == tallies_.end()) {
    return;
  }
  Tally& tally = it->second;
  if (!take_one(tally.by_partition, slots_of(hint.partition))) {
    return;
  }
  take_one(tally.by_age, mark.since_ms / kAgeTickMs);
  tally.bytes -= std::min(tally.bytes, mark.bytes);
  --count_;
  bytes_ -= std::min(bytes_, mark.bytes);
  if (tally.by_partition.empty()) {
    tallies_.erase(it);
  }
}

std::string HintTracker::name_of(const KeyRef& hint) {
  std::string name(reinterpret_cast<const char*>(&hint.hint_for), sizeof(hint.hint_for));
  name.append(hint.key);
  return name;
}

}  // namespace kindred::core
