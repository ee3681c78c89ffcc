#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>

#include "server/report/traffic.h"

namespace kindred::report {

/// The traffic of each step, by the step's start time.
using TrafficSeries = std::map<uint64_t, Traffic>;

/// Keeps one node's traffic of the last hour, in less than half a megabyte. Times are cluster times
/// in Unix milliseconds, so the steps of all nodes coincide. The class is not thread-safe.
class TrafficHistory {
 public:
  static constexpr uint64_t kStepMs = 5000;
  static constexpr uint64_t kLengthMs = 3'600'000;

  /// Adds traffic to the step that contains `time_ms`. If the clock was set back, the later steps
  /// are discarded.
  void add(uint64_t time_ms, const Traffic& traffic);

  /// Encodes the steps that start at or after `since_ms`, including the unfinished one.
  std::string encode_since(uint64_t since_ms) const;
  /// Adds the result of any node's encode_since() to `series`. Returns false if it is malformed, in
  /// which case only a part may have been added.
  [[nodiscard]] static bool merge(std::string_view encoded, TrafficSeries* series);

 private:
  struct Step {
    uint64_t start_ms = 0;
    std::string traffic;  // The encoded form is about a tenth of the size of the struct.

    static void fields(auto& io, auto& self) { io(self.start_ms, self.traffic); }
  };

  std::deque<Step> steps_;  // Oldest first.
};

}  // namespace kindred::report
