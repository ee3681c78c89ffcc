#include "server/session/transactions/together_advisor.h"

#include <algorithm>
#include <cctype>
#include <iterator>

#include "replication/keyspace/keyspace_parser.h"

namespace kindred::session {

namespace {

/// Returns the pattern as an argument for the redis-cli prompt. Clients choose key names, so every
/// byte that a terminal or a shell might interpret is escaped.
std::string pattern_argument(std::string_view pattern) {
  constexpr std::string_view kPunctuation = ":_-./@=+{}*";
  constexpr std::string_view kHex = "0123456789abcdef";
  const std::string_view name = key_name(pattern);
  std::string text;
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalnum(byte) != 0 || kPunctuation.find(c) != std::string_view::npos) {
      text += c;
    } else {
      text += {'\\', 'x', kHex[byte >> 4], kHex[byte & 0xf]};
    }
  }
  return text == name ? text : '"' + text + '"';
}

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
  if (!log_ || prefix.text().empty()) {
    return;
  }
  std::string pattern = full_pattern(database, std::string(prefix.text()) + '*');
  const auto covers = [&](const std::string& other) { return is_within(pattern, other); };
  const std::lock_guard lock(mutex_);
  if (advised_.size() == kPatternsMax || std::ranges::any_of(advised_, covers) ||
      count(pattern, mono_ms) < kThreshold) {
    return;
  }
  pattern = advised_.emplace_back(widest_in_use(pattern));
  if (const auto advice = together_advice(pattern, keyspaces)) {
    log_(advice->reason + " To move the keys, run in database " +
         std::to_string(prefix.database()) + ": " + advice->command);
  }
}

std::vector<std::string> TogetherAdvisor::patterns() {
  const std::lock_guard lock(mutex_);
  return advised_;
}

// This is the frequent-items algorithm of Misra and Gries (1982).
uint32_t TogetherAdvisor::count(const std::string& pattern, uint64_t mono_ms) {
  if (mono_ms >= window_end_ms_) {
    window_end_ms_ = mono_ms + kWindowMs;
    counts_.clear();
  }
  if (counts_.size() < kPatternsMax || counts_.contains(pattern)) {
    return ++counts_[pattern];
  }
  for (auto at = counts_.begin(); at != counts_.end();) {
    at = --at->second == 0 ? counts_.erase(at) : std::next(at);
  }
  return 0;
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
