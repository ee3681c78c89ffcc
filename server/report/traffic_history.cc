#include "server/report/traffic_history.h"

#include <vector>

#include "replication/base/fields.h"

namespace kindred::report {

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
