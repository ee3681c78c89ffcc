// A failed checkpoint undoes applied log entries. Until the disk recovers, they are only in the
// log, where a range read does not find them.

#include <gtest/gtest.h>

#include "tests/scenarios/leader_cluster.h"

namespace kindred::leader_test {
namespace {

/// Nodes 1 and 3 hold a key that node 2 has missed. The parameter is the node that runs the scan.
class FailedCheckpoint : public LeaderCluster, public testing::WithParamInterface<NodeId> {
 protected:
  FailedCheckpoint() {
    world_.peer(3).stalls_checkpoints = true;
    take_down(2);
    run(1, increment());
    pass_ms(1000);
    heal();
    world_.drops = [](NodeId, NodeId to, const Message& message) {
      return to == 2 && !std::holds_alternative<FetchRange>(message) &&
             !std::holds_alternative<FetchRangeReply>(message);
    };
  }
  ~FailedCheckpoint() override { world_.drops = nullptr; }

  void install() {
    ++world_.cluster_config.epoch;
    world_.install_config(world_.peer(2));
    world_.install_config(world_.peer(3));
  }
  std::string scan_for_key() {
    const KeyRef key = get().key;
    const ClientToken token = ++world_.tokens;
    const auto& pages = world_.peer(GetParam()).pages;
    shard(GetParam())
        .submit_scan(token, {.cursor = uint64_t{key.slot} << ScanRequest::kHashBits, .count = 10},
                     world_.now);
    EXPECT_TRUE(run_until([&] { return pages.contains(token); }));
    const ScanPage& page = pages.at(token);
    const bool is_found = std::ranges::count(page.keys, key.key, &ScannedKey::key) != 0;
    return !page.ok ? "refused" : is_found ? "found" : "missed";
  }
};

TEST_P(FailedCheckpoint, AScanAsksAnotherReplica) {
  world_.peer(3).fail_checkpoint();
  EXPECT_EQ(scan_for_key(), "found");
}

TEST_P(FailedCheckpoint, AScanWithoutAnotherReplicaIsRefusedUntilTheDiskRecovers) {
  take_down(1);
  world_.peer(3).fail_checkpoint();
  EXPECT_EQ(scan_for_key(), "refused");
  shard(3).set_storage(StorageFault::kNone);
  EXPECT_EQ(scan_for_key(), "found");
}

TEST_P(FailedCheckpoint, AScanDiscardsThePageThatWasBeingRead) {
  take_down(1);
  world_.peer(3).fails_checkpoint_in_range_read = true;
  EXPECT_EQ(scan_for_key(), "refused");
}

TEST_P(FailedCheckpoint, OnlyAScanOfSloppyKeysMayMissTheKey) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  take_down(1);
  world_.peer(3).fail_checkpoint();
  EXPECT_EQ(scan_for_key(), "missed");
  world_.cluster_config.keyspaces = {{.pattern = "strict:*", .sloppy = false}};
  install();
  EXPECT_EQ(scan_for_key(), "refused");
  world_.cluster_config.keyspaces = {};
  world_.cluster_config.key_migration.phase = membership::KeyMigration::Phase::kMigrating;
  install();
  EXPECT_EQ(scan_for_key(), "refused");
}

TEST_F(FailedCheckpoint, ABootstrapIsRefusedEvenIfAllKeysAreSloppy) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  take_down(1);
  world_.peer(3).fail_checkpoint();
  const auto is_served = [&](core::IdKind kind) {
    const FetchRange range{.id = core::first_id(0, kind),
                           .epoch = world_.cluster_config.epoch,
                           .partition = kPartition,
                           .from_hash = 1,  // A later page, which needs no log position.
                           .after_key = {},
                           .entries_max = 10,
                           .bytes_max = 4096};
    std::optional<FetchStatus> status;
    world_.drops = [&](NodeId, NodeId to, const Message& message) {
      if (const auto* reply = std::get_if<FetchRangeReply>(&message)) {
        status = reply->status;
      }
      return to == 2;
    };
    shard(3).receive(2, range, world_.now);
    EXPECT_TRUE(run_until([&] { return status.has_value(); }));
    world_.drops = nullptr;
    return status == FetchStatus::kOk;
  };
  EXPECT_TRUE(is_served(core::IdKind::kScan));
  EXPECT_FALSE(is_served(core::IdKind::kBootstrap));
}

INSTANTIATE_TEST_SUITE_P(AtEachReplica, FailedCheckpoint, testing::Values(2, 3));

}  // namespace
}  // namespace kindred::leader_test
