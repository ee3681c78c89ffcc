// The removal of expired hash fields.

#include <gtest/gtest.h>

#include "replication/types/hash/hash.h"
#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

class FieldExpiry : public LeaderCluster {
 protected:
  using What = calls::What;
  static constexpr uint64_t kTtlMs = 5000;

  FieldExpiry() { subscribe(); }

  void subscribe() {
    for (NodeId node = 1; node <= kNodes; ++node) {
      shard(node).notifications().wants_expired_fields = true;
    }
  }
  void add_expiring(int fields) {
    std::deque<std::string> names;
    calls::TypedCall request{.what = What::kSetFields,
                             .integer = static_cast<int64_t>(world_.now.cluster_ms + kTtlMs)};
    for (int number = 0; number < fields; ++number) {
      request.arguments.insert(request.arguments.end(), 2,
                               names.emplace_back(std::to_string(number)));
    }
    run(1, typed(request));
    pass_ms(100);
  }
  /// Removes the TTL of the first field on node 3 alone, which is then down.
  void persist_in_isolation() {
    take_down(3);
    Operation persist =
        typed({.what = What::kExpireFields, .integer = types::kNoFieldTtl, .arguments = {"0"}});
    persist.quorum.r = persist.quorum.w = 1;
    ASSERT_TRUE(run(3, persist).applied);
  }
  /// Returns and clears the events of all nodes.
  std::string events() {
    std::string text;
    for (NodeId node = 1; node <= kNodes; ++node) {
      for (const auto& event : std::exchange(shard(node).notifications().expired_fields, {})) {
        text += event.is_emptied ? "hexpired del;" : "hexpired;";
      }
    }
    return text;
  }
  void expect_stored(size_t siblings) {
    for (const NodeId node : {1U, 2U, 3U}) {
      EXPECT_EQ(stored(node).siblings.size(), siblings) << node;
    }
  }
  void expect_only_renewed_field() {
    expect_stored(3);  // The field has a TTL record from each side.
    EXPECT_TRUE(stored(1).has_live_sibling(world_.now.cluster_ms));
  }
};

TEST_F(FieldExpiry, FieldsAreRemovedAndReportedOnce) {
  for (const int fields : {2, 300}) {
    add_expiring(fields);
    pass_ms(kTtlMs + 100);
    EXPECT_EQ(events(), "hexpired del;");
    pass_ms(3000);
    EXPECT_EQ(events(), "");
    expect_stored(0);
  }
}

TEST_F(FieldExpiry, DoesNotWriteAtTheOldLocationOfAMigratingKey) {
  add_expiring(2);
  const Digest before = digest(stored(1));
  world_.cluster_config.keyspaces = {{.pattern = "*", .together = 0}};
  world_.cluster_config.key_migration.phase = membership::KeyMigration::Phase::kMigrating;
  advance_epoch();
  pass_ms(kTtlMs + 3000);
  EXPECT_EQ(digest(stored(1)), before);
}

TEST_F(FieldExpiry, SurvivesARestartOfAllReplicas) {
  add_expiring(300);
  for (const NodeId node : {1U, 2U, 3U}) {
    world_.restart(node);
  }
  subscribe();
  pass_ms(kTtlMs + 3000);
  EXPECT_EQ(events(), "hexpired del;");
  expect_stored(0);
}

TEST_F(FieldExpiry, FindsKeysThatDidNotFitInMemory) {
  core::FieldExpiryQueue queue(/*bytes_max=*/1);
  queue.schedule(get(kOther).key, 200);
  queue.schedule(get().key, 100);
  EXPECT_TRUE(queue.take_incomplete(50).empty());
  EXPECT_EQ(queue.take_due(100)->hash(), get().key.hash);
  EXPECT_EQ(queue.take_incomplete(100), std::vector<uint16_t>{kPartition});
  EXPECT_TRUE(queue.empty());
}

TEST_F(FieldExpiry, ARenewalOnAnUnreachableReplicaSurvives) {
  add_expiring(2);
  persist_in_isolation();
  pass_ms(kTtlMs + 3000);
  EXPECT_EQ(events(), "hexpired del;");
  heal();
  pass_ms(5000);
  EXPECT_EQ(events(), "");
  expect_only_renewed_field();
}

TEST_F(FieldExpiry, ARenewalOnAnUnresponsiveReplicaSurvives) {
  add_expiring(2);
  persist_in_isolation();
  shard(1).set_alive(3, true, world_.now);
  pass_ms(kTtlMs + 10'000);
  EXPECT_EQ(events(), "hexpired del;");
  heal();
  pass_ms(10'000);
  expect_only_renewed_field();
}

}  // namespace
}  // namespace kindred::leader_test
