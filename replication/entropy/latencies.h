#pragma once

#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace kindred::entropy {

/// A histogram of durations with logarithmic buckets, accurate to 12.5 %. Durations above about an
/// hour fall into the last bucket.
class Latencies {
 public:
  void add(uint64_t us) {
    ++counts_[bucket_of(us)];
    ++count_;
  }
  uint64_t count() const { return count_; }
  /// Returns the upper bound of the bucket that holds the given quantile, such as 990 for p99.
  uint64_t percentile_us(uint64_t per_mille) const;
  void clear() { *this = Latencies(); }

 private:
  static constexpr unsigned kOctaveBits = 3;  // Each power of two has 8 buckets.
  static constexpr uint64_t kBucketsPerOctave = uint64_t{1} << kOctaveBits;
  static constexpr size_t kBuckets = 30 * kBucketsPerOctave;

  static size_t bucket_of(uint64_t us) {
    if (us < kBucketsPerOctave) {
      return us;
    }
    const auto shift = static_cast<unsigned>(std::bit_width(us)) - 1 - kOctaveBits;
    const size_t bucket =
        (size_t{shift} + 1) * kBucketsPerOctave + ((us >> shift) & (kBucketsPerOctave - 1));
    return bucket < kBuckets ? bucket : kBuckets - 1;
  }
  static uint64_t end_of(size_t bucket) {
    if (bucket < kBucketsPerOctave) {
      return bucket;
    }
    const auto shift = static_cast<unsigned>(bucket / kBucketsPerOctave - 1);
    return ((kBucketsPerOctave + bucket % kBucketsPerOctave + 1) << shift) - 1;
  }

  std::array<uint32_t, kBuckets> counts_{};
  uint64_t count_ = 0;
};

}  // namespace kindred::entropy
