#include "replication/colocation/auto_colocation.h"

#include <algorithm>
#include <cctype>
#include <iterator>
#include <tuple>
#include <utility>

#include "replication/base/text.h"
#include "replication/membership/changes/key_edits.h"

namespace kindred::colocation {

namespace {

constexpr uint64_t kWatchIntervalMs = 1000;
constexpr size_t kSamplePages = 32;
constexpr uint32_t kSamplePageKeys = 256;
constexpr uint64_t kScanPositions = uint64_t{1} << ScanRequest::kCursorBits;
constexpr uint64_t kRefusalMs = 60'000;
constexpr size_t kRefusalsMax = 128;
// The pause after a migration doubles while migrations follow each other within kCalmMs of its end.
constexpr uint64_t kPauseMsMin = 1000;
constexpr uint64_t kPauseMsMax = 600'000;
constexpr uint64_t kCalmMs = 60'000;
constexpr uint64_t kSpreadMsMin = 600'000;

bool overlap(std::string_view one, std::string_view other) {
  return is_within(one, other) || is_within(other, one);
}

std::string patterns_text(const Patterns& patterns) {
  std::string text;
  for (const std::string& pattern : patterns) {
    text.append(text.empty() ? "" : " ").append(pattern_argument(pattern));
  }
  return text;
}

/// Returns `rules` with all keys of `patterns` in one slot. That is the slot of an overlapping
/// rule, or else `free_slot`. The keys that are colocated with any of them follow.
Colocations with_patterns(Colocations rules, const Patterns& patterns, SlotIndex free_slot) {
  std::vector<SlotIndex> joined;
  for (const Colocation& rule : rules) {
    if (std::ranges::any_of(patterns, std::bind_front(overlap, rule.pattern))) {
      joined.push_back(rule.slot);
    }
  }
  const SlotIndex slot = joined.empty() ? free_slot : joined.front();
  for (Colocation& rule : rules) {
    rule.slot = std::ranges::count(joined, rule.slot) != 0 ? slot : rule.slot;
  }
  for (const std::string& pattern : patterns) {
    if (!is_colocated(rules, pattern)) {
      std::erase_if(rules, [&](const auto& rule) { return is_within(rule.pattern, pattern); });
      rules.push_back({pattern, slot});
    }
  }
  return rules;
}

/// Returns the sizes of the first layer's partitions, including the same slots of other layers.
std::map<PartitionIndex, uint64_t> slot_sizes(const Ring& ring, const ReplicaSizes& sizes) {
  std::map<PartitionIndex, uint64_t> bytes;
  for (const auto& [partition, data] : sizes) {
    if (const auto first = static_cast<uint16_t>(partition % ring.slot_partitions());
        sizes.contains(first)) {
      bytes[first] += data.bytes + data.keys * AutoColocation::kBytesPerKey;
    }
  }
  return bytes;
}

bool has_rule(const Ring& ring, const Colocations& rules, PartitionIndex partition) {
  return std::ranges::any_of(
      rules, [&](const Colocation& rule) { return ring.partition_of(rule.slot) == partition; });
}

/// Returns rules that would keep those of `keys` in their slots that `wanted` moves.
Colocations pins_for(const membership::ClusterConfig& cluster, const Colocations& wanted,
                     const LargeKeys& keys) {
  const KeyGroups before = cluster.key_groups();
  const KeyGroups after(cluster.keyspaces, wanted);
  Colocations pins;
  for (const std::string& key : keys) {
    const DatabaseId database = database_of(key);
    if (const SlotIndex slot = before.slot_of(database, key_name(key));
        slot != after.slot_of(database, key_name(key))) {
      pins.push_back({full_pattern(database, key_name(key)), slot});
    }
  }
  return pins;
}

}  // namespace

std::string pattern_argument(std::string_view pattern) {
  constexpr std::string_view kPunctuation = ":_-./@=+{}*";
  const std::string_view name = key_name(pattern);
  std::string text;
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0 || kPunctuation.find(c) != std::string_view::npos) {
      text += c;
    } else {
      text += escaped_byte(c);
    }
  }
  return text == name ? text : '"' + text + '"';
}

void AutoColocation::tick(uint64_t limit, uint64_t now_ms) {
  now_ms_ = now_ms;
  const auto cluster = ports_.cluster_config();
  note_spread(cluster->colocations, limit);
  if (const membership::KeyMigration& running = cluster->key_migration; running.is_under_way()) {
    if (std::exchange(last_migration_, running.since_epoch) != running.since_epoch) {
      pause_ms_ = std::clamp(now_ms < resume_at_ms_ + kCalmMs ? 2 * pause_ms_ : 0, kPauseMsMin,
                             kPauseMsMax);
    }
    resume_at_ms_ = now_ms + pause_ms_;
  }
  if (review_ && (!review_->sizes || review_->pages_awaited != 0 ||
                  (review_->is_sampled && !review_->large_keys))) {
    return;
  }
  if (now_ms < resume_at_ms_ || !ports_.may_migrate()) {
    return review_.reset();
  }
  if (!review_) {
    std::set<Patterns> candidates = ports_.take_contended();
    std::erase_if(candidates,
                  [&](const Patterns& one) { return limit == 0 || !is_candidate(*cluster, one); });
    const auto is_watched = [&](const Colocation& rule) { return watches(*cluster, rule); };
    if (!candidates.empty() ||
        (now_ms >= watch_at_ms_ && std::ranges::any_of(cluster->colocations, is_watched))) {
      watch_at_ms_ = now_ms + kWatchIntervalMs;
      review_ = Review{std::move(candidates)};
      ports_.measure([this](ReplicaSizes sizes) { review_->sizes = std::move(sizes); });
    }
  } else if (review_->is_sampled) {
    if (!spread_outgrown(*cluster, limit)) {
      colocate_small(*cluster, limit);
    }
    review_.reset();
  } else if (review_->candidates.empty() &&
             without_outgrown(*cluster, limit) == cluster->colocations) {
    review_.reset();
  } else {
    sample(*cluster);
    ports_.find_large_keys(kMovedKeyBytesMax,
                           [this](LargeKeys keys) { review_->large_keys = std::move(keys); });
  }
}

/// A pattern that has outgrown the limit may soon look small again, as a queue does. It stays
/// spread for a time that doubles whenever this recurs.
void AutoColocation::note_spread(const Colocations& current, uint64_t limit) {
  if (last_rules_ == current) {
    return;
  }
  std::erase_if(spread_, [this](const auto& one) {
    return now_ms_ > one.second.until_ms + 4 * one.second.for_ms;
  });
  for (const Colocation& rule : std::exchange(last_rules_, current)) {
    if (limit != 0 && !is_colocated(current, rule.pattern)) {
      Spread& spread = spread_[rule.pattern];
      spread.for_ms = std::max(kSpreadMsMin, 2 * spread.for_ms);
      spread.until_ms = now_ms_ + spread.for_ms;
    }
  }
}

/// A migration needs a majority, so it must not touch keys that are meant to work without one. Keys
/// with a small W would need all their replicas.
bool AutoColocation::is_candidate(const membership::ClusterConfig& cluster,
                                  const Patterns& patterns) const {
  const auto forbids = [&](const Keyspace* keyspace, std::string_view pattern) {
    const core::QuorumDefaults quorum = core::with_keyspace(ports_.quorum_defaults(), keyspace);
    const uint32_t replicas = replication_factor_for(cluster.keyspaces, pattern, cluster.replicas);
    return quorum.is_sloppy() || quorum.scope == QuorumScope::kLocal ||
           quorum_size(quorum.write, replicas) <= replicas / 2;
  };
  for (const std::string& pattern : patterns) {
    const auto conflicts = [&](const Keyspace& other) {
      return (other.together && overlap(other.pattern, pattern)) ||
             (is_within(other.pattern, pattern) && forbids(&other, other.pattern));
    };
    const auto stays_spread = [&](const auto& one) {
      return now_ms_ < one.second.until_ms && is_within(one.first, pattern);
    };
    if (std::ranges::any_of(spread_, stays_spread) ||
        forbids(covering_keyspace(cluster.keyspaces, pattern), pattern) ||
        std::ranges::any_of(cluster.keyspaces, conflicts)) {
      return false;
    }
  }
  const auto refusal = refused_.find(patterns);
  const Colocations wanted = with_patterns(cluster.colocations, patterns, 0);
  return (refusal == refused_.end() || now_ms_ >= refusal->second) &&
         wanted != cluster.colocations && is_valid(wanted);
}

bool AutoColocation::watches(const membership::ClusterConfig& cluster,
                             const Colocation& rule) const {
  const auto replicas = cluster.serving_replicas(cluster.ring.partition_of(rule.slot));
  return !replicas.empty() && replicas.front() == self_;
}

/// Returns the rules without those of the slots that exceed the limit. Their size is the amount by
/// which the slot's partition exceeds a typical one.
Colocations AutoColocation::without_outgrown(const membership::ClusterConfig& cluster,
                                             uint64_t limit) const {
  const auto sizes = slot_sizes(cluster.ring, *review_->sizes);
  std::vector<uint64_t> others;
  for (const auto& [partition, bytes] : sizes) {
    if (!has_rule(cluster.ring, cluster.colocations, partition)) {
      others.push_back(bytes);
    }
  }
  std::ranges::sort(others);
  const uint64_t typical = others.empty() ? 0 : others[others.size() / 2];
  Colocations kept = cluster.colocations;
  std::erase_if(kept, [&](const Colocation& rule) {
    const auto size = sizes.find(cluster.ring.partition_of(rule.slot));
    return limit == 0 || (watches(cluster, rule) && size != sizes.end() &&
                          size->second - std::min(size->second, typical) > limit);
  });
  return kept;
}

/// Spreads the keys that exceed the limit, and returns true if there are any. Each large key stays
/// where it is, under a rule of its own.
bool AutoColocation::spread_outgrown(const membership::ClusterConfig& cluster, uint64_t limit) {
  Colocations kept = without_outgrown(cluster, limit);
  std::ranges::move(pins_for(cluster, kept, *review_->large_keys), std::back_inserter(kept));
  Patterns outgrown;
  for (const Colocation& rule : cluster.colocations) {
    if (std::ranges::count(kept, rule) == 0) {
      outgrown.push_back(rule.pattern);
    }
  }
  if (outgrown.empty() || !is_valid(kept)) {
    return false;
  }
  ports_.log_notice("The keys " + patterns_text(outgrown) +
                    (limit == 0 ? " are to be spread, because auto-colocation is off"
                                : " have outgrown auto-colocation-limit"));
  propose(std::move(kept));
  return true;
}

/// Reads the first page of some local partitions. Keys without a hash tag are spread evenly over
/// the cursor positions, so these pages show the size of a pattern's keys in a store of any size.
void AutoColocation::sample(const membership::ClusterConfig& cluster) {
  std::vector<uint64_t> cursors;
  for (const auto& [partition, bytes] : slot_sizes(cluster.ring, *review_->sizes)) {
    cursors.push_back(
        scan_position_of(slot_range(partition, cluster.ring.slot_partitions()).first, 0));
  }
  for (const Patterns& candidate : review_->candidates) {
    for (const std::string& pattern : candidate) {
      review_->sampled_bytes[pattern] = 0;
    }
  }
  const size_t pages = review_->candidates.empty() ? 0 : std::min(kSamplePages, cursors.size());
  review_->is_sampled = true;
  review_->pages_awaited = pages;
  for (size_t i = 0; i < pages; ++i) {
    const uint64_t cursor = cursors[samples_++ % cursors.size()];
    ports_.scan({.cursor = cursor, .count = kSamplePageKeys}, [this, cursor](const ScanPage& page) {
      --review_->pages_awaited;
      review_->positions +=
          page.ok ? (page.cursor != 0 ? page.cursor : kScanPositions) - cursor : 0;
      for (const ScannedKey& key : page.keys) {
        const std::string_view name = key_name(key.key);
        if (has_hash_tag(name) || key_slot(name) != key_slot(key.key)) {
          continue;  // The key is not spread by its name.
        }
        for (auto& [pattern, bytes] : review_->sampled_bytes) {
          bytes += fits(pattern, key.key) ? key.key.size() + key.bytes + kBytesPerKey : 0;
        }
      }
    });
  }
}

void AutoColocation::colocate_small(const membership::ClusterConfig& cluster, uint64_t limit) {
  if (review_->positions == 0) {
    return;  // No page could be read. The candidates return if their contention lasts.
  }
  const auto sizes = slot_sizes(cluster.ring, *review_->sizes);
  Colocations wanted = cluster.colocations;
  for (const Patterns& candidate : review_->candidates) {
    if (limit == 0 || !is_candidate(cluster, candidate)) {
      continue;
    }
    double bytes = 0;
    for (const std::string& pattern : candidate) {
      bytes += static_cast<double>(review_->sampled_bytes[pattern]) * kScanPositions /
               static_cast<double>(review_->positions);
    }
    const auto best = std::ranges::min_element(sizes, {}, [&](const auto& size) {
      return std::tuple(has_rule(cluster.ring, wanted, size.first),
                        cluster.find_move(size.first) != nullptr, size.second);
    });
    Colocations more = with_patterns(wanted, candidate,
                                     slot_range(best->first, cluster.ring.slot_partitions()).first);
    if (bytes * kHeadroom > static_cast<double>(limit) ||
        !pins_for(cluster, more, *review_->large_keys).empty()) {
      if (refused_.size() == kRefusalsMax) {
        refused_.clear();
      }
      if (refused_.insert_or_assign(candidate, now_ms_ + kRefusalMs).second) {
        ports_.log_notice("Transactions on the keys " + patterns_text(candidate) +
                          " often wait for each other, but they are too large or too many for "
                          "auto-colocation; see KEYSPACE ADVICE");
      }
      continue;
    }
    if (is_valid(more)) {
      wanted = std::move(more);
    }
  }
  if (wanted != cluster.colocations) {
    propose(std::move(wanted));
  }
}

void AutoColocation::propose(Colocations wanted) {
  ports_.colocate(std::move(wanted), [this](const Result<>& begun) {
    resume_at_ms_ = std::max(resume_at_ms_, now_ms_ + kPauseMsMin);
    if (!begun && begun.error() != membership::kKeyMigrationUnderWay) {
      ports_.log_notice("Automatic colocation will try again later: " + begun.error());
    }
  });
}

}  // namespace kindred::colocation
