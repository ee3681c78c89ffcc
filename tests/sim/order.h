#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::sim {

/// Where a counter lies that is a part of a hash.
inline constexpr std::string_view kCountedField = "count";

/// One thing that a request does to one key, as Redis would do it alone, and what its client was
/// told. Values are numbers.
struct Effect {
  enum class Kind : uint8_t {
    kRead,       // told: the value, or none
    kAdd,        // told: the sum
    kSet,        // told nothing
    kSetAbsent,  // SET NX; told 1 or 0, as the next two
    kDelete,
    kExpire,
  };
  Kind kind = Kind::kRead;
  uint32_t key = 0;         // of those that are judged together
  int64_t value = 0;        // that is added or set
  uint64_t lives_us = 0;    // of what is set, or from now on; 0: for ever
  bool is_watched = false;  // nothing of the request happens unless the key has `watched`
  std::optional<int64_t> watched;
  std::optional<int64_t> told;

  friend bool operator==(const Effect&, const Effect&) = default;
};

/// A request on one or several keys, all of whose effects happen at once.
struct Call {
  static constexpr uint64_t kNever = std::numeric_limits<uint64_t>::max();

  uint32_t write = 0;  // the oracle's number
  uint32_t client = 0;
  uint32_t node = 0;  // that it was asked at
  uint64_t began_us = 0;
  uint64_t ended_us = kNever;  // kNever: its outcome is unknown, it may happen at any time or never
  uint64_t latest_us = kNever;  // of one that may happen or not: not once what began later has
  uint64_t taken_us = 0;        // by its node, which may have been halted; 0: as it began
  bool is_last = false;         // it sees what is left, once nothing is under way
  std::vector<Effect> effects;
  std::string dot;  // for people

  bool is_known() const { return ended_us != kNever; }
  bool writes() const;
};

/// For people: what was asked, where, when, and what was told.
[[nodiscard]] std::string describe(const Call& call);

/// What was found out about a history.
struct OrderFound {
  enum class Verdict : uint8_t { kExplained, kUnexplained, kTooMany };
  Verdict verdict = Verdict::kExplained;
  std::string text;    // of kUnexplained: how far an order got, and what does not fit
  uint64_t at_us = 0;  // where that is
  size_t farthest_step = 0;
};

/// Whether there is one order of all calls, each at some moment between its beginning and its end,
/// in which a single server would have told each client what it was told (linearizability; the
/// search is that of Wing and Gong, with the memory of Lowe). What only looked is not judged by
/// what it was told where a write of unknown outcome may have shown and gone again. `error_us`: by
/// how much a key's end may come early or late.
[[nodiscard]] OrderFound find_order(std::vector<Call> calls, uint32_t keys, uint64_t error_us);

}  // namespace kindred::sim
