#include "server/session/transactions/together_advisor.h"

#include <algorithm>
#include <iterator>

#include "replication/keyspace/keyspace_parser.h"

namespace kindred::session {

namespace {

using colocation::pattern_argument;

/// Builds the KEYSPACE SET command that stores all keys matching `pattern` in one partition.
/// KEYSPACE SET resets omitted options to their defaults, so the command repeats the settings that
/// apply to these keys now. The replica count N of a wider pattern is left out, because it is
/// inherited.
std::string together_command(const std::string& pattern, const Keyspaces& keyspaces) {
  Keyspace settings;
  for (const Keyspace& other : keyspaces) {
    if (is_within(pattern, other.pattern) && other.pattern.size() > settings.pattern.size()) {
      settings = other;
    }
  }
  if (settings.pattern != pattern) {
    settings.replicas = 0;
    settings.leader_datacenter.clear();
  }
  settings.pattern = pattern_argument(pattern);
  settings.together.reset();
  return "KEYSPACE SET " + keyspace_text(settings) + " TOGETHER 0";
}

/// Counts one transaction and returns the item's count. This is the frequent-items algorithm of
/// Misra and Gries (1982).
template <typename Item>
uint32_t count_frequent(std::map<Item, uint32_t>& counts, const Item& item) {
  if (counts.size() < TogetherAdvisor::kPatternsMax || counts.contains(item)) {
    return ++counts[item];
  }
  for (auto at = counts.begin(); at != counts.end();) {
    at = --at->second == 0 ? counts.erase(at) : std::next(at);
  }
  return 0;
}

}  // namespace

std::optional<TogetherAdvice> together_advice(const std::string& pattern,
                                              const Keyspaces& keyspaces) {
  const Keyspace* existing = find_pattern(keyspaces, pattern);
  if (existing != nullptr ? existing->together == 0 : keyspaces.size() >= kKeyspacesMax) {
    return std::nullopt;
  }
  std::string text = "Cross-partition transactions on the keys " + pattern_argument(pattern) +
                     " often wait for each other. They run faster in one partition, provided that "
                     "these keys fit on one node.";
  const auto narrower = std::ranges::find_if(keyspaces, [&](const Keyspace& other) {
    return other.pattern != pattern && is_within(other.pattern, pattern) &&
           (other.together || other.replicas != 0 || !other.leader_datacenter.empty());
  });
  if (narrower != keyspaces.end()) {
    text += " Narrower keyspaces with their own placement, such as " +
            pattern_argument(narrower->pattern) + ", stay apart until they are removed.";
  }
  return TogetherAdvice{text, together_command(pattern, keyspaces)};
}

void TogetherAdvisor::record(const CommonPrefix& prefix, DatabaseId database,
                             const Keyspaces& keyspaces, uint64_t mono_ms) {
  std::string pattern = full_pattern(database, std::string(prefix.text()) + '*');
  colocation::Patterns stems;
  for (const std::string& stem : prefix.stems()) {
    stems.push_back(full_pattern(database, stem));
  }
  std::ranges::sort(stems);
  const std::lock_guard lock(mutex_);
  if (mono_ms >= window_end_ms_) {
    window_end_ms_ = mono_ms + kWindowMs;
    counts_.clear();
    candidate_counts_.clear();
  }
  if (!stems.empty()) {
    count_candidate(stems);
  }
  if (stems.size() == 1 && pattern != stems.front() && is_within(pattern, stems.front())) {
    count_candidate({pattern});  // This may be small enough if the whole stem is not.
  }
  const auto covers = [&](const std::string& other) { return is_within(pattern, other); };
  if (!log_ || prefix.text().empty() || advised_.size() == kPatternsMax ||
      std::ranges::any_of(advised_, covers) || count_frequent(counts_, pattern) < kThreshold) {
    return;
  }
  pattern = advised_.emplace_back(widest_in_use(pattern));
  if (const auto advice = together_advice(pattern, keyspaces); advice && !is_quiet_) {
    log_(advice->reason + " To move the keys, run in database " +
         std::to_string(prefix.database()) + ": " + advice->command);
  }
}

void TogetherAdvisor::count_candidate(const colocation::Patterns& patterns) {
  if (count_frequent(candidate_counts_, patterns) == kThreshold) {
    candidate_counts_.erase(patterns);
    if (contended_.size() < kPatternsMax) {
      contended_.insert(patterns);
    }
  }
}

std::set<colocation::Patterns> TogetherAdvisor::take_contended() {
  const std::lock_guard lock(mutex_);
  return std::exchange(contended_, {});
}

std::vector<std::string> TogetherAdvisor::patterns() {
  const std::lock_guard lock(mutex_);
  return advised_;
}

// Returns the widest pattern that contains `pattern` and has a significant number of contended
// transactions itself. For example, if some transactions use only "rq:job:*" and others use all of
// "rq:*", colocating "rq:*" helps both groups.
std::string TogetherAdvisor::widest_in_use(std::string pattern) const {
  constexpr uint32_t kInUseMin = kThreshold / 10;
  for (const auto& [other, transactions] : counts_) {
    if (transactions >= kInUseMin && is_within(pattern, other)) {
      pattern = other;
    }
  }
  return pattern;
}

}  // namespace kindred::session
