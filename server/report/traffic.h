#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <optional>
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

}  // namespace kindred::report
