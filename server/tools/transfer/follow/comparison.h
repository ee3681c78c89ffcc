#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/tools/transfer/follow/import_target.h"

namespace kindred::transfer {

struct Difference {
  uint64_t database = 0;
  std::string key;  // The name of a key or function library.
  std::string reason;
};

struct ComparisonResult {
  /// The comparison ends early when it has found this many differences.
  static constexpr size_t kDifferencesMax = 100;

  uint64_t keys = 0;  // The number of the source's keys that were compared.
  std::vector<Difference> differences;
};

/// Applies the stream up to exactly the given position. Returns false if that is impossible.
using CatchUp = std::function<bool(const StreamPosition&)>;

/// Compares all data of the source, which may be receiving writes, with the target. `on_progress`
/// gets the number of keys so far. Returns nullopt if `catch_up` or the import fails.
std::optional<ComparisonResult> compare_servers(RetryingClient& source, ImportTarget& target,
                                                const CatchUp& catch_up,
                                                const std::function<void(uint64_t)>& on_progress);

/// Returns those of the keys that differ, which they may do only because they are being written.
std::vector<std::string> differing_keys(RetryingClient& source, RetryingClient& target,
                                        uint64_t database, const std::vector<std::string>& keys);

using KeysByDatabase = std::map<uint64_t, std::set<std::string>>;
/// Compares the function libraries and some keys that receive no writes.
std::optional<ComparisonResult> explain_differences(RetryingClient& source, RetryingClient& target,
                                                    const KeysByDatabase& keys);

/// Returns those of the keys that the server does not have.
std::vector<std::string> missing_keys(RetryingClient& server, uint64_t database,
                                      const std::vector<std::string>& keys);

}  // namespace kindred::transfer
