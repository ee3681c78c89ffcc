#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace kindred::transfer {

/// Prints transfer progress to stderr once per second, and lists the failed keys at the end.
class Progress {
 public:
  /// `expected` is the estimated number of keys, or 0 if unknown.
  explicit Progress(uint64_t expected) : expected_(expected) {}

  void expect(uint64_t keys) { expected_ = keys; }
  void moved(uint64_t bytes);
  /// Records a key that was left as it is in the target.
  void kept() { ++kept_; }
  void failed(std::string_view key, std::string_view why);
  /// Records a failure that does not concern a particular key.
  void failed(std::string_view why) { failed({}, why); }
  /// Prints the final totals and the failures.
  void finish();

  uint64_t failures() const { return failures_; }

 private:
  void show(bool is_last);

  using Clock = std::chrono::steady_clock;
  const Clock::time_point started_ = Clock::now();
  Clock::time_point shown_ = started_;
  uint64_t expected_;
  uint64_t kept_ = 0;
  uint64_t keys_ = 0;
  uint64_t bytes_ = 0;
  uint64_t failures_ = 0;
  std::vector<std::string> reasons_;  // The messages of the first kReasonsMax failures.
};

/// Formats a key for display. Long names are truncated, and unprintable bytes and backslashes are
/// hex-escaped.
[[nodiscard]] std::string printable_key(std::string_view name);
/// Formats a duration as, for example, "2h05m", "3m20s" or "12s".
[[nodiscard]] std::string format_duration(uint64_t seconds);

}  // namespace kindred::transfer
