#pragma once

#include <cstdint>
#include <limits>
#include <string>
#include <vector>

// The strict serializability checker (docs/design/testing.md). It sees only what clients sent and
// received, and shares no code with the product.
namespace kindred::sim {

/// Every value that is set or pushed is a token: a unique positive multiple of this number. So a
/// value identifies the write that it descends from, also after increments. 0 stands for nil.
inline constexpr int64_t kTokenSpacing = 1'000'000;

/// One command on one key, which holds either a number or a list.
struct Command {
  enum class Kind : uint8_t {
    kGet,
    kSet,
    kGetSet,
    kSetIfAbsent,
    kGetDelete,
    kIncrement,
    kPush,
    kPop,
    kRange,
  };
  Kind kind = Kind::kGet;
  uint32_t key = 0;
  int64_t token = 0;  // the value to set or push
  int64_t seen =
      0;  // the number before the command, the popped element, or the length after a push
  std::vector<int64_t> elements = {};  // the result of kRange
  bool is_optional = false;            // True if an unanswered script may have skipped it.
};

/// A request whose commands take effect atomically. Refused requests are not part of a history.
struct Transaction {
  static constexpr uint64_t kUnknown = std::numeric_limits<uint64_t>::max();

  uint64_t began_us = 0;
  uint64_t ended_us = kUnknown;  // If kUnknown, the request may take effect at any time, or never.
  std::vector<Command> commands;
  /// True for a plain read of a key whose W is below a majority. Such reads of one pipeline run in
  /// any order.
  bool overlaps_reads = false;
  bool is_plain = false;       // True for a lone GET, LRANGE or SET.
  bool is_leaderless = false;  // True if the request may have run without a leader.
  /// If not 0, transactions with this number take effect in the order of their `id`.
  uint64_t pipeline = 0;
  uint64_t id = 0;
  uint32_t node = 0;

  bool is_known() const { return ended_us != kUnknown; }
};

[[nodiscard]] std::string describe(const Transaction& transaction);

struct SerialVerdict {
  std::string violation;  // empty if the history is strictly serializable
  uint64_t at_us = Transaction::kUnknown;
  uint64_t checked = 0;  // The number of acknowledged requests that had to fit the serial order.
  uint64_t exempt = 0;   // The number of leaderless requests, and of GETs that saw one.
};

/// Searches for a serial order that respects real time and pipelines and explains every result. The
/// last transaction must read all keys after all others have ended. A search that exceeds its
/// budget is reported as a violation.
[[nodiscard]] SerialVerdict check_serializable(const std::vector<Transaction>& history,
                                               uint32_t keys);

}  // namespace kindred::sim
