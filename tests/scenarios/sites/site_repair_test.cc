// Hints, anti-entropy, bootstraps and tombstone cleanup between sites (docs/design/datacenters.md).
#include "tests/scenarios/sites/site_cluster.h"

namespace kindred::site_test {
namespace {

class RepairBetweenSites : public SiteCluster {
 protected:
  static constexpr size_t kFirstKey = 4;

  /// Writes new keys in all partitions.
  void write_keys(NodeId node, size_t count) {
    for (size_t i = 0; i < count; ++i) {
      add_key(static_cast<uint16_t>(i % kPartitions));
      run(node, set("value", end_key_++));
    }
  }
  core::SiteBacklog backlog(NodeId node, const std::string& site = "west") {
    return shard(node).site_backlogs()[site];
  }
  bool is_caught_up() {
    core::SiteBacklog sum;
    for (NodeId node = 1; node <= node_count(); ++node) {
      for (const auto& [site, one] : shard(node).site_backlogs()) {
        sum.add(one);
      }
    }
    return sum.oldest_ms + sum.writes + sum.partitions_to_repair == 0;
  }
  void expect_convergence() {
    EXPECT_TRUE(run_until([&] { return is_caught_up(); }, 20'000));
    for (size_t key = 0; key < end_key_; ++key) {
      ASSERT_TRUE(replicas_agree(key)) << "key " << key;
    }
  }
  void count_wan_records() {
    drops_ = [this](NodeId from, NodeId to, const Message& message) {
      if (site_of(from) != site_of(to)) {
        const auto* fetched = std::get_if<FetchReply>(&message);
        const auto* page = std::get_if<FetchRangeReply>(&message);
        wan_records_ += std::holds_alternative<Replicate>(message) ? 1 : 0;
        wan_records_ += fetched != nullptr && fetched->has_record ? 1 : 0;
        wan_records_ += page != nullptr && !page->digests_only ? page->entries.size() : 0;
      }
      return false;
    };
  }
  void move_all_to(const std::vector<NodeId>& replicas) {
    for (PartitionIndex partition = 0; partition < kPartitions; ++partition) {
      world_.cluster_config.moves.push_back({.partition = partition, .new_replicas = replicas});
    }
    advance_epoch();
  }
  /// Writes key 0 at `writer` so that only `witness` receives it, and stops anti-entropy.
  void write_to_two(NodeId writer, NodeId witness) {
    drops_ = [witness](NodeId, NodeId to, const Message& message) {
      return (std::holds_alternative<Replicate>(message) && to != witness) ||
             std::holds_alternative<TreeFetch>(message);
    };
    run(writer, set("acknowledged"));
  }

  size_t end_key_ = kFirstKey;
  size_t wan_records_ = 0;
};

TEST_F(RepairBetweenSites, AMissedWriteIsStoredOnceAndCrossesTheWanOnce) {
  config_.quorum.sloppy = SloppyQuorum::kYes;
  start({.nodes = {4, 4}, .replicas = {3, 3}, .round_trip_ms = 150});
  black_hole();
  write_keys(2, 50);
  EXPECT_EQ(backlog(2).writes, 50U);
  cut_off();
  write_keys(2, 450);
  pass_ms(3000);
  EXPECT_EQ(shard(2).hints().pending_count(), 500U);
  EXPECT_EQ(shard(4).hints().pending_count(), 0U);
  heal();
  count_wan_records();
  expect_convergence();
  EXPECT_EQ(wan_records_, 500U);
}

TEST_F(RepairBetweenSites, WritesWithoutHintsCrossTheWanOnce) {
  config_.hint_bytes_max = 1;
  start({.round_trip_ms = 150});
  write_keys(1, 1000);
  pass_ms(1000);
  cut_off();
  write_keys(2, 200);
  write_keys(6, 200);
  EXPECT_EQ(backlog(2).writes, 200U);
  pass_ms(3000);
  heal();
  count_wan_records();
  expect_convergence();
  EXPECT_EQ(wan_records_, 400U);
}

TEST_F(RepairBetweenSites, ARepairSpreadsInASiteThatNoticedNoOutage) {
  start();
  pass_ms(5000);
  expect_convergence();
  drops_ = [this](NodeId, NodeId to, const Message& message) {
    const auto* write = std::get_if<Replicate>(&message);
    return write != nullptr && !write->is_repair && site_of(to) == kWest;
  };
  run(1, set(std::string(20'000, 'v')));  // The record is too large for a hint.
  EXPECT_FALSE(replicas_agree());
  EXPECT_TRUE(run_until([&] { return replicas_agree(); }, 20'000));
}

TEST_F(RepairBetweenSites, AFullBacklogLeavesRoomForLocalHints) {
  config_.hint_bytes_max = 80'000;
  start();
  cut_off();
  write_keys(1, 1000);
  EXPECT_LE(backlog(1).hint_bytes, 40'000U);
  const uint64_t hints = shard(1).hints().pending_count();
  kill(3);
  mark_down(3);
  write_keys(1, 100);
  pass_ms(100);
  EXPECT_EQ(shard(1).hints().pending_count(), hints + 100);
}

TEST_F(RepairBetweenSites, TheLagSurvivesHintExpiryAndARestart) {
  config_.hint_ttl_ms = 1000;
  start({.nodes = {1, 1}});
  cut_off();
  pass_ms(1000);
  EXPECT_EQ(backlog(1).oldest_ms, 0U);
  write_keys(1, 10);
  pass_ms(8000);
  EXPECT_EQ(shard(1).hints().pending_count(), 0U);
  restart(1);
  pass_ms(1000);
  EXPECT_NEAR(static_cast<double>(backlog(1).lag_ms(world_.now.cluster_ms)), 9000, 500);
  heal();
  expect_convergence();
}

TEST_F(RepairBetweenSites, AtomicWritesCountTowardsTheLag) {
  start({.nodes = {1, 1, 1}});
  cut_off(kNorth);
  run(1, increment());
  pass_ms(2000);
  EXPECT_GE(backlog(2, "north").lag_ms(world_.now.cluster_ms), 1500U);
  heal();
  expect_convergence();
}

TEST_F(RepairBetweenSites, TheSiteDeliversTheWritesOfACrashedCoordinator) {
  start();
  black_hole();
  run(1, set("acknowledged"));
  kill(1);
  pass_ms(100);
  heal();
  mark_down(1);
  EXPECT_TRUE(run_until([&] { return shown(stored(4)) == "acknowledged"; }));
  start_anti_entropy();
  EXPECT_TRUE(run_until([&] { return replicas_agree(); }));
}

TEST_F(RepairBetweenSites, ALargeValueInTransitIsNotSentAgain) {
  config_.request_timeout_ms = 60'000;
  start({.nodes = {1, 1}});
  delay([](NodeId, NodeId, const Message& message) {
    return std::holds_alternative<Replicate>(message);
  });
  count_wan_records();
  run(1, set(std::string(kLargeRecordBytes, 'v')));
  for (int cycle = 0; cycle < 3; ++cycle) {
    start_anti_entropy();
    pass_ms(2000);
  }
  EXPECT_EQ(wan_records_, 1U);
}

TEST_F(RepairBetweenSites, AReplicaOfANewSiteWaitsForThePeerThatCopiesAcrossTheWan) {
  start({.replicas = {3, 0}});
  write_keys(1, 10);
  delay([](NodeId, NodeId to, const Message& message) {
    return to == 4 && std::holds_alternative<FetchRangeReply>(message);
  });
  move_all_to({1, 4, 2, 5, 3, 6});
  pass_ms(3000);
  for (uint16_t partition = 0; partition < kPartitions; ++partition) {
    EXPECT_EQ(shard(5).replicas().at(partition).state, core::ReplicaState::kArriving);
  }
  heal();
  EXPECT_TRUE(run_until([&] { return shard(5).transfers().empty(); }));
  EXPECT_EQ(shown(stored(5, end_key_ - 1)), "value");
}

TEST_F(RepairBetweenSites, TombstonesOutlastAnOutage) {
  config_.tombstone_grace_ms = config_.hint_ttl_ms = 100;
  start();
  write_keys(1, 200);
  pass_ms(1000);
  cut_off();
  for (size_t key = kFirstKey; key < end_key_; ++key) {
    run(2, modify(Modification::kDelete, {}, key));
  }
  const auto reap = [&] {
    pass_ms(1000);
    shard(1).start_reaping(world_.now);
    shard(4).start_reaping(world_.now);
    pass_ms(3000);
    return total(&core::ShardMetrics::reaped_keys);
  };
  EXPECT_EQ(reap(), 0U);
  heal();
  expect_convergence();
  EXPECT_EQ(reap(), 6 * 200U);
  EXPECT_EQ(read(5, kFirstKey), "nil");
}

TEST_F(RepairBetweenSites, AWipedReplicaOverlapsTheWriteQuorumsOfItsSite) {
  start();
  write_to_two(2, 3);
  kill(2);
  restart_with_empty_disk(3);
  mark_down(2);
  const auto serves = [&] { return shard(3).replicas().serves(kPartition); };
  EXPECT_FALSE(run_until(serves, 5000));
  restart(2);
  EXPECT_TRUE(run_until(serves));
  EXPECT_EQ(shown(stored(3)), "acknowledged");
}

TEST_F(RepairBetweenSites, TheRemainingSiteCopiesTheWritesOfALeavingOne) {
  start();
  write_to_two(5, 6);
  move_all_to({1, 2, 3});
  EXPECT_TRUE(run_until([&] { return shard(2).transfers().empty(); }));
  EXPECT_EQ(shown(stored(2)), "acknowledged");
}

TEST_F(RepairBetweenSites, OnlyOneReplicaOfANewSiteCopiesAcrossTheWan) {
  start({.replicas = {3, 0}});
  write_keys(1, 100);
  pass_ms(100);
  count_wan_records();
  move_all_to({1, 4, 2, 5, 3, 6});
  for (const NodeId node : nodes_of(kWest)) {
    EXPECT_TRUE(run_until([&] { return shard(node).transfers().empty(); }));
    EXPECT_EQ(shown(stored(node, end_key_ - 1)), "value");
  }
  EXPECT_EQ(wan_records_, 200U) << "one replica reads N-W+1 sources";
}

}  // namespace
}  // namespace kindred::site_test
