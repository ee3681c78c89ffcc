// Tests edits to the parts of the cluster configuration other than the ring.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/membership/world.h"

namespace kindred::membership_test {
namespace {

using testing::StartsWith;

class Edits : public testing::Test {
 protected:
  void found(const Keyspaces& at_formation = {}) {
    for (std::size_t node = 0; node < 3; ++node) {
      world_.add({0, 1, 2});
      world_.config(node).keyspaces = at_formation;
    }
    for (std::size_t node = 0; node < 3; ++node) {
      world_.start(node);
    }
    ASSERT_TRUE(world_.run_until([&] { return world_.all_see_each_other({0, 1, 2}); }, 5'000));
  }
  ChangeToken put(std::size_t node, const Keyspace& keyspace) {
    return world_.request_edit(node, [keyspace](membership::ClusterConfig* next) {
      return put_keyspace(next->keyspaces, keyspace) ? Result<>()
                                                     : Result<>(make_error("ERR too many"));
    });
  }
  const membership::ClusterConfig& cluster_config(std::size_t node) {
    return *world_.driver(node).installed;
  }

  World world_{77};
};

Keyspace with_resolver(const std::string& pattern) {
  Keyspace keyspace;
  keyspace.pattern = pattern;
  keyspace.resolver = "union";
  return keyspace;
}

Keyspace with_write_quorum(const std::string& pattern) {
  Keyspace keyspace;
  keyspace.pattern = pattern;
  keyspace.write = 3;
  return keyspace;
}

TEST_F(Edits, AreCommittedAndKnownToAll) {
  found();
  const ChangeToken asked = put(1, with_resolver("a*"));
  EXPECT_EQ(world_.change_outcome(1, asked), "ok");
  EXPECT_EQ(cluster_config(1).keyspaces, Keyspaces{with_resolver("a*")});
  EXPECT_TRUE(world_.run_until(
      [&] {
        return cluster_config(0).keyspaces.size() == 1 && cluster_config(2).keyspaces.size() == 1;
      },
      2'000));
}

TEST_F(Edits, AnInvalidResultIsRefusedAndLaterEditsCommit) {
  found();
  const membership::ConfigEdit invalid[] = {
      [](membership::ClusterConfig* next) {
        next->users.push_back({"", "on"});
        return Result<>();
      },
      [](membership::ClusterConfig* next) {
        next->settings.push_back({"name", std::string(membership::kNameBytesMax + 1, 'v')});
        return Result<>();
      },
  };
  for (std::size_t node = 0; node < std::size(invalid); ++node) {
    EXPECT_THAT(world_.change_outcome(node, world_.request_edit(node, invalid[node])),
                StartsWith("ERR the cluster configuration cannot store this change"));
  }
  EXPECT_EQ(world_.change_outcome(2, put(2, with_resolver("a*"))), "ok");
  EXPECT_TRUE(cluster_config(2).users.empty());
  EXPECT_TRUE(cluster_config(2).settings.empty());
}

TEST_F(Edits, ConcurrentEditsBothApply) {
  found();
  const ChangeToken first = put(0, with_resolver("a*"));
  const ChangeToken second = put(2, with_resolver("b*"));
  EXPECT_EQ(world_.change_outcome(0, first), "ok");
  EXPECT_EQ(world_.change_outcome(2, second), "ok");
  EXPECT_TRUE(world_.run_until([&] { return cluster_config(1).keyspaces.size() == 2; }, 2'000));
}

TEST_F(Edits, NoOpKeepsTheEpoch) {
  found();
  EXPECT_EQ(world_.change_outcome(0, put(0, with_resolver("a*"))), "ok");
  const uint64_t epoch = cluster_config(0).epoch;
  EXPECT_EQ(world_.change_outcome(0, put(0, with_resolver("a*"))), "ok");
  EXPECT_EQ(cluster_config(0).epoch, epoch);
}

TEST_F(Edits, WithoutAMajorityNothingChanges) {
  found();
  world_.crash(1);
  world_.crash(2);
  world_.run_ms(3'000);
  EXPECT_THAT(world_.change_outcome(0, put(0, with_resolver("a*"))), StartsWith("NOMAJORITY "));
  EXPECT_TRUE(cluster_config(0).keyspaces.empty());
}

TEST_F(Edits, RejectedEditReturnsItsError) {
  found();
  const ChangeToken asked = world_.request_edit(
      0, [](membership::ClusterConfig*) { return Result<>(make_error("ERR not this")); });
  EXPECT_EQ(world_.change_outcome(0, asked), "ERR not this");
}

// A quorum must not mix replicas that use different quorum settings.
TEST_F(Edits, QuorumChangeAdvancesEveryPartitionEpoch) {
  found();
  EXPECT_EQ(world_.change_outcome(0, put(0, with_resolver("a*"))), "ok");
  EXPECT_LT(cluster_config(0).epoch_of(0), cluster_config(0).epoch)
      << "a resolver asks nothing of replicas";
  EXPECT_EQ(world_.change_outcome(0, put(0, with_write_quorum("b*"))), "ok");
  for (PartitionIndex p = 0; p < cluster_config(0).ring.partition_count(); ++p) {
    EXPECT_EQ(cluster_config(0).epoch_of(p), cluster_config(0).epoch);
  }
}

TEST_F(Edits, NewClusterUsesTheConfiguredKeyspaces) {
  found({with_resolver("a*")});
  for (std::size_t node = 0; node < 3; ++node) {
    EXPECT_EQ(cluster_config(node).keyspaces, Keyspaces{with_resolver("a*")});
  }
}

}  // namespace
}  // namespace kindred::membership_test
