#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/keyspace/keyspace.h"
#include "server/session/common_prefix.h"

namespace kindred {

/// Counts contended cross-partition transactions by key prefix. For a frequent prefix it logs,
/// once, the KEYSPACE command that puts its keys in one partition. All workers of a node share it.
class TogetherAdvisor {
 public:
  /// A prefix is frequent if it has this many transactions in one window.
  static constexpr uint32_t kThreshold = 100;
  static constexpr uint64_t kWindowMs = 60'000;
  /// Limits both the patterns that are counted and those that are logged.
  static constexpr size_t kPatternsMax = 128;

  using Log = std::function<void(std::string_view)>;
  /// Must be called before the workers start. Without a log, the advisor does nothing.
  void set_log(Log log) { log_ = std::move(log); }

  /// Counts one transaction. `database` is the id of the prefix's database. Thread-safe.
  void record(const CommonPrefix& prefix, DatabaseId database, const Keyspaces& keyspaces,
              uint64_t mono_ms);

 private:
  /// Returns the pattern's new count.
  uint32_t count(const std::string& pattern, uint64_t mono_ms);
  std::string widest_in_use(std::string pattern) const;

  Log log_;
  std::mutex mutex_;
  uint64_t window_end_ms_ = 0;
  std::map<std::string, uint32_t> counts_;  // Keyed by full_pattern().
  std::vector<std::string> advised_;
};

}  // namespace kindred
