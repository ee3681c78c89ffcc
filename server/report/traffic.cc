#include "server/report/traffic.h"

#include <numeric>

namespace kindred::report {

namespace {

constexpr std::string_view kFailurePrefixes[] = {"NOQUORUM", "NOREPLICAS", "TRYAGAIN",
                                                 "MISCONF",  "LOADING",    "BUSY"};

uint64_t middle_of_bucket_us(uint64_t bucket) {
  const uint64_t shift = std::max<uint64_t>(bucket >> Traffic::kSubBucketBits, 1) - 1;
  const uint64_t lowest_us = (bucket - (shift << Traffic::kSubBucketBits)) << shift;
  return lowest_us + (uint64_t{1} << shift) / 2;
}

}  // namespace

void Traffic::count_error(std::string_view text) {
  ++errors;
  failures += std::ranges::count(kFailurePrefixes, text.substr(0, text.find(' ')));
}

void Traffic::add(const Traffic& other) {
  requests += other.requests;
  errors += other.errors;
  failures += other.failures;
  for (size_t i = 0; i < kBuckets; ++i) {
    latencies[i] += other.latencies[i];
  }
}

std::optional<uint64_t> Traffic::percentile_us(uint64_t per_mille) const {
  const uint64_t total = std::reduce(latencies.begin(), latencies.end());
  uint64_t seen = 0;
  for (size_t i = 0; i < kBuckets && total != 0; ++i) {
    seen += latencies[i];
    if (seen * 1000 >= total * per_mille) {
      return middle_of_bucket_us(i);
    }
  }
  return std::nullopt;
}

}  // namespace kindred::report
