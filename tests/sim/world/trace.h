#pragma once

#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <deque>
#include <string>
#include <string_view>

#include "replication/causal/dot.h"

namespace kindred::sim {

/// The trace of a run. It always keeps a hash of the events, and can also print them or keep the
/// most recent lines. A failing seed is run again with the lines enabled.
class Trace {
 public:
  enum class Mode : uint8_t { kOff, kKeep, kPrint };

  explicit Trace(Mode mode) : mode_(mode) {}
  bool on() const { return mode_ != Mode::kOff; }
  /// Ignores all events after this time.
  void end_at(uint64_t time_us) { end_us_ = time_us; }
  void add(uint64_t now_us, const std::string& text) {
    if (now_us > end_us_) {
      return;
    }
    char time[32];
    std::snprintf(time, sizeof time, "%10.3f ms  ", static_cast<double>(now_us) / 1000.0);
    if (mode_ == Mode::kPrint) {
      std::printf("%s%s\n", time, text.c_str());
      return;
    }
    lines_.push_back(time + text);
    if (lines_.size() > kLinesMax) {
      lines_.pop_front();
    }
  }
  /// Adds an event to the run's hash.
  void mix(uint64_t word) {
    hash_ = (hash_ ^ word) * 0x9fb21c651e98df25ULL;
    hash_ ^= hash_ >> 32;
  }
  /// Returns the hash of the events, which must be equal for two runs of one seed.
  uint64_t hash() const { return hash_; }
  const std::deque<std::string>& lines() const { return lines_; }

 private:
  static constexpr size_t kLinesMax = 400;
  Mode mode_;
  uint64_t end_us_ = ~uint64_t{0};
  uint64_t hash_ = 0;
  std::deque<std::string> lines_;
};

/// Formats a dot as an abbreviated "milliseconds.counter@actor".
inline std::string text(const Dot& dot) {
  char buffer[64];
  std::snprintf(buffer, sizeof buffer, "%llu.%llu@%04llx",
                static_cast<unsigned long long>(stamp_unix_ms(dot.stamp) % 1'000'000),
                static_cast<unsigned long long>(dot.stamp & 0xffff),
                static_cast<unsigned long long>(dot.actor & 0xffff));
  return buffer;
}

/// Abbreviates a long value to its last characters.
inline std::string shortened(std::string_view value) {
  constexpr size_t kShown = 24;
  std::string shown(value.substr(value.size() - std::min(value.size(), kShown)));
  std::ranges::replace_if(
      shown, [](char byte) { return byte < ' ' || byte > '~'; }, '?');
  return value.size() <= kShown ? shown : "..." + shown;
}

}  // namespace kindred::sim
