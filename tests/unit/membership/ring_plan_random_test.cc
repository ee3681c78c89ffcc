#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/move_driver.h"
#include "replication/membership/changes/ring_plan.h"
#include "tests/unit/membership/ring_plans.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

/// Applies random ring changes to a cluster with lagging members and bootstrapping replicas.
class RandomChanges {
 public:
  explicit RandomChanges(uint64_t prng_seed) : prng_(prng_seed) {
    const auto members = 1 + below(6);
    cluster_config_ = founded(members, 16 << below(2), static_cast<uint32_t>(1 + below(4)));
    next_id_ = members + 1;
    for (Member& member : cluster_config_.members) {
      member.zone = std::to_string(below(3));
      member.weight = static_cast<uint32_t>(1 + below(3));
    }
  }

  void act() {
    ClusterConfig next = next_config(cluster_config_);
    bool changes = false;
    if (below(15) == 0) {
      next.log_groups.per_replica_set = static_cast<uint32_t>(1 + below(4));
      changes = true;
    } else if (below(6) == 0) {
      changes = has_groups_to_merge(next);
      merge_groups(&next);
    } else if (below(12) == 0) {
      changes = change_replicas(&next);
    } else if (below(3) == 0) {
      changes = apply_change(random_change(), below(4) == 0, &next).has_value();
    } else if (below(4) == 0) {
      changes = stage_change(random_change(), &next).has_value();
    } else if (below(6) == 0) {
      changes = apply_staged(&next).has_value();
    } else {
      changes = advance_moves(random_progress(), 2, &next);
    }
    if (changes) {
      install(next);
    }
  }

  void settle() {
    for (int epoch = 0; epoch < 100; ++epoch) {
      ClusterConfig next = next_config(cluster_config_);
      start_moves(&next);
      if (!next.moves.empty() || next.ring != cluster_config_.ring) {
        install(next);
      } else if (advance_moves(all_done(cluster_config_), 2, &next)) {
        install(next);
      } else {
        break;
      }
      next = next_config(cluster_config_);
      if (cluster_config_.moves.empty() || !advance_moves(all_done(cluster_config_), 2, &next)) {
        continue;
      }
      install(next);
    }
  }

  const ClusterConfig& cluster_config() const { return cluster_config_; }

 private:
  uint64_t below(uint64_t bound) { return prng_() % bound; }

  bool change_replicas(ClusterConfig* next) {
    constexpr const char* kPatterns[] = {"a*", "ab*", "abc", "b*"};
    const Keyspaces before = next->keyspaces;
    EXPECT_TRUE(put_keyspace(next->keyspaces,
                             with_replicas(kPatterns[below(4)], static_cast<uint8_t>(below(6)))));
    if (!add_layers(next).has_value()) {
      next->keyspaces = before;
      return false;
    }
    return next->keyspaces != before;
  }

  NodeId random_member() {
    return cluster_config_.members[below(cluster_config_.members.size())].id;
  }

  Member newcomer() {
    Member member = sample_member(next_id_++);
    member.zone = std::to_string(below(3));
    member.weight = static_cast<uint32_t>(below(4));
    return member;
  }

  StagedChange random_change() {
    switch (below(5)) {
      case 0:
        return leave_of(random_member());
      case 1:
        return remove_of(random_member());
      case 2:
        return {ChangeKind::kReplace, random_member(), newcomer()};
      default:
        return {ChangeKind::kJoin, 0, newcomer()};
    }
  }

  Progress random_progress() {
    Progress progress;
    for (const Member& member : cluster_config_.members) {
      if (below(8) == 0) {
        continue;
      }
      MemberProgress& reported = progress[member.id];
      reported.epoch =
          cluster_config_.epoch - std::min(cluster_config_.epoch - 1, below(2) * below(4));
      reported.is_handing_off = below(2) == 0;
      if (below(6) == 0) {
        reported.released = all_done(cluster_config_)[member.id].released;
      }
      for (PartitionIndex p = 0; p < cluster_config_.ring.partition_count(); ++p) {
        if (below(8) == 0) {
          reported.not_bootstrapped.push_back(p);
        }
      }
    }
    return progress;
  }

  /// A group's partitions must be interchangeable, and on the same nodes and thread as its sources.
  static void check_groups(const ClusterConfig& next) {
    const LogGroups& groups = next.log_groups;
    const auto is_beside = [&](PartitionIndex a, PartitionIndex b) {
      const uint32_t per_layer = next.ring.slot_partitions();
      return std::ranges::is_permutation(next.ring.owners(a), next.ring.owners(b)) &&
             std::ranges::is_permutation(next.serving_replicas(a), next.serving_replicas(b)) &&
             a % per_layer % groups.lanes == b % per_layer % groups.lanes;
    };
    for (PartitionIndex p = 0; p < next.ring.partition_count(); ++p) {
      const uint16_t group = groups.group_of(p);
      ASSERT_TRUE(is_beside(p, group));
      ASSERT_EQ(next.epoch_of(p), next.epoch_of(group));
      for (const Member& member : next.members) {
        ASSERT_EQ(next.holds(p, member.id), next.holds(group, member.id));
      }
      for (const uint16_t source : groups.log(group).sources) {
        ASSERT_TRUE(is_beside(p, source));
      }
    }
  }

  void install(ClusterConfig next) {
    start_moves(&next);
    ASSERT_TRUE(may_follow(cluster_config_, next));
    check_layers_added(next);
    check_groups(next);
    for (PartitionIndex p = 0; p < cluster_config_.ring.partition_count(); ++p) {
      ASSERT_FALSE(next.ring.owners(p).empty());
      ASSERT_FALSE(next.serving_replicas(p).empty());
      const bool is_touched =
          !std::ranges::equal(next.ring.owners(p), cluster_config_.ring.owners(p)) ||
          !is_same_move(next.find_move(p), cluster_config_.find_move(p));
      ASSERT_TRUE(!is_touched || next.epoch_of(p) == next.epoch) << "partition " << p;
      check_quorum_kept(next, p);
    }
    cluster_config_ = std::move(next);
  }

  /// Checks that a new layer starts with the owners of its enclosing layer, and that the partition
  /// epochs of both advance.
  void check_layers_added(const ClusterConfig& next) {
    const uint32_t count = next.ring.slot_partitions();
    std::vector<std::string> patterns;
    for (const Layer& layer : next.layers) {
      patterns.push_back(layer.pattern);
    }
    for (PartitionIndex p = cluster_config_.ring.partition_count(); p < next.ring.partition_count();
         ++p) {
      const std::size_t added = p / count - 1;
      const uint32_t around = enclosing_layer(std::span(patterns).first(added), patterns[added]);
      const PartitionIndex from = around * count + p % count;
      ASSERT_EQ(next.epoch_of(p), next.epoch);
      ASSERT_EQ(next.epoch_of(from), next.epoch);
      ASSERT_TRUE(std::ranges::is_permutation(next.ring.owners(p), next.ring.owners(from)));
    }
  }

  static bool is_same_move(const Move* a, const Move* b) {
    return a == nullptr || b == nullptr ? a == b : *a == *b;
  }

  /// Checks that every node serving the partition in the next epoch already holds a replica, unless
  /// all previous owners were removed.
  void check_quorum_kept(const ClusterConfig& next, PartitionIndex p) {
    for (const NodeId node : next.serving_replicas(p)) {
      const bool is_gift = std::ranges::none_of(cluster_config_.ring.owners(p), [&](NodeId owner) {
        return next.find_member(owner) != nullptr;
      });
      ASSERT_TRUE(cluster_config_.holds(p, node) || is_gift) << "serves what it never held";
    }
  }

  std::mt19937_64 prng_;
  ClusterConfig cluster_config_;
  NodeId next_id_ = 1;
};

TEST(RingPlanRandom, ChangesAndStepsAlwaysEndAtTheClaimWithNoMoves) {
  for (uint64_t prng_seed = 1; prng_seed <= 300; ++prng_seed) {
    SCOPED_TRACE("prng_seed " + std::to_string(prng_seed));
    RandomChanges world(prng_seed);
    for (std::size_t act = 0; act < 10 + prng_seed % 50; ++act) {
      world.act();
      if (testing::Test::HasFatalFailure()) {
        return;
      }
    }
    world.settle();
    const ClusterConfig& end = world.cluster_config();
    ASSERT_TRUE(end.moves.empty());
    for (PartitionIndex p = 0; p < end.ring.partition_count(); ++p) {
      ASSERT_EQ(end.max_replicas_of(p), end.replicas_of(p)) << "all have caught up";
    }
    std::vector<ClaimMember> claims;
    for (const Member& member : end.members) {
      ASSERT_FALSE(member.is_leaving);
      claims.push_back({member.id, member.weight, member.zone});
    }
    const auto able = static_cast<std::size_t>(
        std::ranges::count_if(claims, [](const ClaimMember& one) { return one.weight != 0; }));
    const uint32_t count = end.ring.slot_partitions();
    const auto flat = end.ring.flat_replicas().first(std::size_t{count} * end.ring.list_length());
    const Ring first =
        *Ring::make(count, end.ring.replicas(), end.ring.list_length(), {flat.begin(), flat.end()});
    const Ring wanted = BalancedClaim().place(&first, claims, {count, end.replicas});
    for (PartitionIndex p = 0; p < end.ring.partition_count(); ++p) {
      const auto owners = end.ring.owners(p);
      const auto around = wanted.owners(p % count);
      const std::size_t length = std::min<std::size_t>(end.replicas_of(p), able);
      ASSERT_EQ(owners.size(), length);
      const std::size_t shared = std::min(length, around.size());
      ASSERT_TRUE(std::ranges::equal(owners.first(shared), around.first(shared)));
    }
  }
}

}  // namespace
}  // namespace kindred::membership_test
