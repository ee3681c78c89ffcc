#include "server/report/traffic.h"

#include <numeric>
#include <vector>

#include "replication/base/fields.h"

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

void TrafficHistory::add(uint64_t time_ms, const Traffic& traffic) {
  const uint64_t start_ms = time_ms - time_ms % kStepMs;
  Traffic sum = traffic;
  for (; !steps_.empty() && steps_.back().start_ms >= start_ms; steps_.pop_back()) {
    if (steps_.back().start_ms == start_ms) {
      sum.add(codec::decode<Traffic>(steps_.back().traffic).value());
    }
  }
  steps_.push_back({start_ms, codec::encode(sum)});
  steps_.back().traffic.shrink_to_fit();
  while (steps_.front().start_ms + kLengthMs < start_ms) {
    steps_.pop_front();
  }
}

std::string TrafficHistory::encode_since(uint64_t since_ms) const {
  const auto first = std::ranges::lower_bound(steps_, since_ms, {}, &Step::start_ms);
  return codec::encode(std::vector<Step>(first, steps_.end()));
}

bool TrafficHistory::merge(std::string_view encoded, TrafficSeries* series) {
  const auto steps = codec::decode<std::vector<Step>>(encoded);
  if (!steps || steps->size() > kLengthMs / kStepMs + 1) {
    return false;
  }
  for (const Step& step : *steps) {
    const auto traffic = codec::decode<Traffic>(step.traffic);
    if (!traffic) {
      return false;
    }
    (*series)[step.start_ms].add(*traffic);
  }
  return true;
}

}  // namespace kindred::report
