#include <gtest/gtest.h>

#include "replication/base/fields.h"
#include "server/report/node_report.h"
#include "server/report/traffic.h"

namespace kindred::report {

namespace {

Traffic traffic_of(uint64_t requests, uint64_t latency_us) {
  Traffic traffic;
  for (uint64_t i = 0; i < requests; ++i) {
    traffic.count_request(latency_us);
  }
  return traffic;
}

TrafficSeries series_of(const TrafficHistory& history, uint64_t since_ms = 0) {
  TrafficSeries series;
  EXPECT_TRUE(TrafficHistory::merge(history.encode_since(since_ms), &series));
  return series;
}

TEST(Traffic, PercentilesAreWithinASixteenth) {
  EXPECT_EQ(Traffic().percentile_us(500), std::nullopt);
  for (uint64_t us = 0; us < 120'000'000; us += us / 50 + 1) {
    const uint64_t reported = traffic_of(1, us).percentile_us(500).value();
    EXPECT_LE(std::max(us, reported) - std::min(us, reported), us / 16) << us;
  }
  EXPECT_GT(traffic_of(1, UINT64_MAX).percentile_us(500), 120'000'000U);
}

TEST(Traffic, MistakesOfClientsAreNotFailures) {
  Traffic traffic;
  for (const auto text : {"WRONGTYPE x", "BUSYGROUP x", "NOQUORUM read"}) {
    traffic.count_error(text);
  }
  EXPECT_EQ(traffic.errors, 3U);
  EXPECT_EQ(traffic.failures, 1U);
}

TEST(TrafficHistory, MergesHistogramsInsteadOfAveragingPercentiles) {
  TrafficHistory fast;
  TrafficHistory slow;
  fast.add(5000, traffic_of(500, 100));
  fast.add(9999, traffic_of(495, 100));
  slow.add(7000, traffic_of(5, 50'000));
  TrafficSeries series = series_of(fast);
  ASSERT_TRUE(TrafficHistory::merge(slow.encode_since(0), &series));
  ASSERT_EQ(series.size(), 1U);
  EXPECT_EQ(series[5000].requests, 1000U);
  EXPECT_EQ(series[5000].percentile_us(990), 100U);
  EXPECT_GT(series[5000].percentile_us(999), 45'000U);
}

TEST(TrafficHistory, KeepsOneHourAndSurvivesAClockThatIsSetBack) {
  TrafficHistory history;
  for (uint64_t ms = 0; ms <= 7'200'000; ms += 2500) {
    history.add(ms, traffic_of(1, 100));
  }
  EXPECT_EQ(series_of(history).begin()->first, 3'600'000U);
  EXPECT_EQ(series_of(history, 7'195'000).size(), 2U);
  history.add(3'605'000, {});
  EXPECT_EQ(series_of(history).size(), 2U);
}

TEST(FieldCodec, RoundTripsAReportAndWithstandsDamage) {
  NodeReport node;
  node.condition.bootstrapping = {1, 5};
  node.clock_offset_ms = -7;
  node.load.traffic = traffic_of(3, 900);
  node.waiting = {{"name", "address", "zone"}};
  const std::string bytes = codec::encode(node);
  const NodeReport decoded = codec::decode<NodeReport>(bytes).value();
  EXPECT_EQ(decoded.clock_offset_ms, -7);
  EXPECT_EQ(decoded.load.traffic, node.load.traffic);
  EXPECT_EQ(codec::encode(decoded), bytes);
  for (size_t i = 0; i < bytes.size(); ++i) {
    EXPECT_FALSE(codec::decode<NodeReport>(bytes.substr(0, i)));
    for (std::string damaged = bytes; ++damaged[i] != bytes[i];) {
      if (const auto accepted = codec::decode<NodeReport>(damaged)) {
        EXPECT_TRUE(codec::decode<NodeReport>(codec::encode(*accepted)));
      }
    }
  }
}

}  // namespace

}  // namespace kindred::report
