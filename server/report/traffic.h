#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace kindred::report {

/// Counts requests, their errors and their latencies. Unlike percentiles, these counts can be added
/// up over workers, nodes and time.
struct Traffic {
  /// As in HdrHistogram, each power of two is divided into equal buckets. With eight of them, the
  /// middle of a bucket is within 6.25 % of every latency in it.
  static constexpr unsigned kSubBucketBits = 3;
  static constexpr size_t kBuckets = 200;  // The last one counts everything above two minutes.

  uint64_t requests = 0;
  uint64_t errors = 0;    // All error replies, including the clients' own mistakes.
  uint64_t failures = 0;  // The errors that mean that the cluster could not serve a valid request.
  std::array<uint64_t, kBuckets> latencies{};

  /// Only the range from the first to the last occupied bucket is encoded.
  static void fields(auto& io, auto& self) {
    size_t begin = 0;
    size_t end = kBuckets;
    while (end > 0 && self.latencies[end - 1] == 0) {
      --end;
    }
    while (begin < end && self.latencies[begin] == 0) {
      ++begin;
    }
    io.varint(self.requests, self.errors, self.failures, begin, end);
    io.check(begin <= end && end <= kBuckets);
    for (size_t i = begin; i < std::min(end, kBuckets); ++i) {
      io.varint(self.latencies[i]);
    }
  }

  void count_request(uint64_t latency_us) {
    const auto shift = static_cast<uint64_t>(std::bit_width(latency_us >> (kSubBucketBits + 1)));
    ++latencies[std::min<uint64_t>((shift << kSubBucketBits) + (latency_us >> shift),
                                   kBuckets - 1)];
    ++requests;
  }
  /// `text` is an error reply without the leading '-'. The request must be counted separately.
  void count_error(std::string_view text);
  void add(const Traffic& other);

  /// Returns the latency within which `per_mille` thousandths of the requests finished, or nullopt
  /// if none ran.
  std::optional<uint64_t> percentile_us(uint64_t per_mille) const;

  friend bool operator==(const Traffic&, const Traffic&) = default;
};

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
