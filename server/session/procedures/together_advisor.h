#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/colocation/auto_colocation.h"
#include "replication/keyspace/keyspace.h"

namespace kindred::session {

/// Finds the common prefix of a transaction's key names. TogetherAdvisor uses it to suggest a key
/// pattern whose keys should be stored in one partition.
class CommonPrefix {
 public:
  void add(uint8_t database, std::string_view name);

  /// The prefix up to its last colon or, if it has none, up to its last complete word. It is empty
  /// if the keys have no useful prefix or are in different databases.
  std::string_view text() const;
  /// Patterns that cover all the keys, one for each first word of their names, such as "queue:*"
  /// and "queues". There are none if the keys have hash tags, are in different databases, or need
  /// too many patterns.
  const std::vector<std::string>& stems() const { return stems_; }
  uint8_t database() const { return database_.value_or(0); }

 private:
  void add_stem(uint8_t database, std::string_view name);

  std::optional<uint8_t> database_;
  std::string shared_;
  std::vector<std::string> stems_;
};

struct TogetherAdvice {
  std::string reason;
  std::string command;  // The KEYSPACE SET command, quoted for the redis-cli prompt.
};

/// Returns how to colocate the keys that match `pattern`, a full_pattern(). Returns nullopt if they
/// are colocated already, or if no more keyspaces can be added.
[[nodiscard]] std::optional<TogetherAdvice> together_advice(const std::string& pattern,
                                                            const Keyspaces& keyspaces);

/// Suggests to the operator which keys to store in one partition. It counts, by key prefix, the
/// cross-partition transactions that competed for locks. When a prefix becomes frequent, it logs
/// the KEYSPACE command that would colocate its keys, once per prefix. It also finds the candidates
/// for automatic colocation. All workers of a node share one advisor.
class TogetherAdvisor {
 public:
  /// Advice is logged for a key prefix once it has this many contended transactions within
  /// kWindowMs.
  static constexpr uint32_t kThreshold = 100;
  static constexpr uint64_t kWindowMs = 60'000;
  /// The maximum number of key patterns that are counted at a time, and also the maximum number for
  /// which advice is ever logged.
  static constexpr size_t kPatternsMax = 128;

  using Log = std::function<void(std::string_view)>;
  /// Must be called before the workers start. Without a log, the advisor gives no advice.
  void set_log(Log log) { log_ = std::move(log); }

  /// Keeps advice out of the log, because the cluster acts by itself. Thread-safe.
  void set_quiet(bool is_quiet) { is_quiet_ = is_quiet; }

  /// Counts one transaction. `database` is the id of the prefix's database. Thread-safe.
  void record(const CommonPrefix& prefix, DatabaseId database, const Keyspaces& keyspaces,
              uint64_t mono_ms);

  /// Returns the patterns that have reached kThreshold since the node started. Thread-safe.
  std::vector<std::string> patterns();
  /// Returns the sets of patterns that have reached kThreshold since the last call. Thread-safe.
  std::set<colocation::Patterns> take_contended();

 private:
  void count_candidate(const colocation::Patterns& patterns);
  std::string widest_in_use(std::string pattern) const;

  Log log_;
  std::atomic<bool> is_quiet_ = false;
  std::mutex mutex_;
  uint64_t window_end_ms_ = 0;
  std::map<std::string, uint32_t> counts_;  // Keyed by full_pattern().
  std::vector<std::string> advised_;
  std::map<colocation::Patterns, uint32_t> candidate_counts_;
  std::set<colocation::Patterns> contended_;
};

}  // namespace kindred::session
