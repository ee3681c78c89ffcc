#include "server/session/procedures/together_advisor.h"

#include <algorithm>
#include <cctype>
#include <iterator>

#include "replication/keyspace/key_groups.h"
#include "replication/keyspace/keyspace_parser.h"

namespace kindred::session {

namespace {

/// The longest usable prefix. It leaves room for the database marker and the trailing '*' that are
/// added to make it a keyspace pattern.
constexpr size_t kCommonPrefixBytesMax = kPatternBytesMax - kLongKeyPrefixBytes - 1;

bool has_letter_at(std::string_view text, size_t index) {
  return index < text.size() && std::isalpha(static_cast<unsigned char>(text[index])) != 0;
}

/// Returns the pattern for the name's first word, or an empty string if the name begins with
/// something like a unique id.
std::string stem_of(std::string_view name) {
  constexpr size_t kRandomIdBytesMin = 16;
  size_t end = 1;
  while (has_letter_at(name, end) || (end < name.size() && name[end] == '_')) {
    ++end;
  }
  const size_t hex_digits = name.find_first_not_of("0123456789abcdefABCDEF-");
  if (std::min(hex_digits, name.size()) >= kRandomIdBytesMin) {
    return {};
  }
  if (std::isdigit(static_cast<unsigned char>(name.front())) != 0) {
    end = name.find(':');
  }
  if (end >= kCommonPrefixBytesMax || name.substr(0, end).find('*') != std::string_view::npos) {
    return {};
  }
  if (end == name.size()) {
    return std::string(name);
  }
  const bool has_separator = name[end] != '*' && std::ispunct(static_cast<uint8_t>(name[end])) != 0;
  return std::string(name.substr(0, end + (has_separator ? 1 : 0))) + '*';
}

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

void CommonPrefix::add_stem(uint8_t database, std::string_view name) {
  constexpr size_t kStemsMax = 8;
  if (database_ && (stems_.empty() || database != *database_)) {
    return stems_.clear();
  }
  const bool is_tagged = has_hash_tag(name);
  const auto covers = [name](const std::string& stem) { return matches_key_name(stem, name); };
  if (!is_tagged && std::ranges::any_of(stems_, covers)) {
    return;
  }
  stems_.push_back(stem_of(name));
  if (is_tagged || stems_.back().empty() || stems_.size() > kStemsMax) {
    stems_.clear();
  }
}

void CommonPrefix::add(uint8_t database, std::string_view name) {
  if (name.empty()) {
    // Ignore empty names, which some client libraries pass to their scripts for unused KEYS
    // entries.
    return;
  }
  add_stem(database, name);
  if (!database_) {
    database_ = database;
    // Cut the name at its first '*', because a keyspace pattern cannot contain a literal '*'.
    shared_ = name.substr(0, std::min(name.find('*'), kCommonPrefixBytesMax));
    return;
  }
  auto length = static_cast<size_t>(std::ranges::mismatch(shared_, name).in1 - shared_.begin());
  if (has_letter_at(shared_, length) || has_letter_at(name, length)) {
    while (length > 0 && has_letter_at(name, length - 1)) {
      --length;
    }
  }
  shared_.resize(database == *database_ ? length : 0);
}

std::string_view CommonPrefix::text() const {
  const size_t colon = shared_.rfind(':');
  const size_t last = colon != std::string::npos ? colon : shared_.find_last_not_of("{0123456789");
  return std::string_view(shared_).substr(0, last == std::string::npos ? 0 : last + 1);
}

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
