#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::sim {

/// The hash field that holds the counter in the `fields` workload.
inline constexpr std::string_view kCountedField = "count";

/// One operation of a request on one key, with the result that the client received in `returned`.
/// Values are numbers.
struct Effect {
  enum class Kind : uint8_t {
    kRead,       // Returns the value or nil.
    kAdd,        // Returns the new value.
    kSet,        // Has no result.
    kSetAbsent,  // SET NX. This and the next two kinds return 1 or 0.
    kDelete,
    kExpire,
  };
  Kind kind = Kind::kRead;
  uint32_t key = 0;         // An index into the keys that are checked together.
  int64_t value = 0;        // The number to add or set.
  uint64_t ttl_us = 0;      // The TTL to set, or 0 for none.
  bool is_watched = false;  // If true, the request takes effect only if the key holds `watched`.
  std::optional<int64_t> watched;
  std::optional<int64_t> returned;

  friend bool operator==(const Effect&, const Effect&) = default;
};

/// A request on one or several keys, all of whose effects happen at once.
struct Call {
  static constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();

  uint32_t write = 0;  // The number that the Oracle assigned to the write.
  uint32_t client = 0;
  uint32_t node = 0;  // The node that received the request.
  uint64_t began_us = 0;
  /// kNever means that the outcome is unknown, so the call may take effect at any time or never.
  uint64_t ended_us = kNever;
  /// A call of unknown outcome cannot follow a call that began after this time.
  uint64_t latest_us = kNever;
  /// When the node started the call, possibly after a pause. 0 means `began_us`.
  uint64_t taken_us = 0;
  bool is_last = false;  // True for the final read, after all other calls have ended.
  std::vector<Effect> effects;
  std::string dot;  // Used only in failure messages.

  bool is_known() const { return ended_us != kNever; }
  bool writes() const;
};

/// Describes a call and its result for failure messages.
[[nodiscard]] std::string describe(const Call& call);

/// The result of the linearizability check.
struct LinearizabilityResult {
  enum class Verdict : uint8_t { kLinearizable, kNotLinearizable, kTooMany };
  Verdict verdict = Verdict::kLinearizable;
  /// For kNotLinearizable, the longest order found and the calls that cannot follow it.
  std::string text;
  uint64_t at_us = 0;  // The time at which that order ends.
  size_t farthest_step = 0;
};

/// Checks linearizability: searches for an order of the calls that respects real time and in which
/// a single server would return the same results. The search is that of Wing and Gong with Lowe's
/// memoisation. A read-only call is exempt if a write of unknown outcome may have been visible
/// temporarily. A key may expire up to `error_us` early or late.
[[nodiscard]] LinearizabilityResult find_order(std::vector<Call> calls, uint32_t keys,
                                               uint64_t error_us);

}  // namespace kindred::sim
