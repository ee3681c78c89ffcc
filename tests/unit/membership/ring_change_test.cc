#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "replication/membership/changes/ring_plan.h"
#include "tests/unit/membership/ring_plans.h"
#include "tests/unit/membership/world.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

using testing::HasSubstr;
using testing::StartsWith;
using Nodes = std::vector<std::size_t>;

RingChange change(ChangeKind kind, const std::string& node, bool now = true) {
  RingChange asked;
  asked.kind = kind;
  asked.node = node;
  asked.now = now;
  return asked;
}

RingChange replacement(const std::string& gone, const std::string& next) {
  RingChange asked = change(ChangeKind::kReplace, gone);
  asked.replacement = next;
  return asked;
}

class RingChanges : public testing::Test {
 protected:
  ~RingChanges() override {
    EXPECT_EQ(world_.violation(), "");
    EXPECT_EQ(world_.config_violation(), "");
  }

  /// Forms a cluster of `count` nodes that list each other as seeds.
  Nodes found(std::size_t count) {
    Nodes all;
    for (std::size_t i = 0; i < count; ++i) {
      all.push_back(i);
    }
    for (std::size_t i = 0; i < count; ++i) {
      world_.config(world_.add(all)).partition_count = partition_count_;
    }
    for (const std::size_t node : all) {
      count == 1 ? world_.start_growable(node) : world_.start(node);
    }
    EXPECT_TRUE(world_.run_until([&] { return world_.all_see_each_other(all); }, 5'000));
    world_.run_ms(1'000);
    return all;
  }
  /// A node that joins as soon as it finds the cluster, or waits for RING JOIN.
  std::size_t start_newcomer(bool auto_join = true) {
    const std::size_t node = world_.add({0, 1});
    world_.config(node).auto_join = auto_join;
    world_.start(node);
    return node;
  }
  bool settles(const Nodes& nodes, uint64_t ms_max = 15'000) {
    return world_.run_until([&] { return world_.is_settled(nodes); }, ms_max);
  }
  const ClusterConfig& cluster_config(std::size_t node) { return *world_.driver(node).installed; }
  std::size_t replicas_on(std::size_t node) {
    const auto owners = cluster_config(node).ring.flat_replicas();
    return static_cast<std::size_t>(std::ranges::count(owners, world_.machine(node).self()));
  }
  /// Returns the node with the lowest id, which proposes the phases of partition moves.
  std::size_t driver_of(const Nodes& nodes) {
    return *std::ranges::min_element(nodes, {},
                                     [&](std::size_t node) { return world_.machine(node).self(); });
  }
  /// Stops the node's automatic progress reports, so that the test controls them.
  void report_manually(std::size_t node) {
    world_.step(node, [](Membership& machine, LocalTime now) { machine.set_progress({}, now); });
  }
  /// Node 0 proposes a staged change and crashes before it learns that a peer accepted it.
  void crash_proposer_once_accepted() {
    const auto has_accepted = [&](std::size_t node) {
      return world_.disk(node)->acceptor.cluster_config != nullptr;
    };
    world_.request_change(0, change(ChangeKind::kLeave, World::text(2), false));
    ASSERT_TRUE(world_.run_until([&] { return has_accepted(1) || has_accepted(2); }, 1'000));
    world_.crash(0);
    EXPECT_FALSE(has_staged(1) || has_staged(2));
  }
  bool has_staged(std::size_t node) {
    const auto& cluster_config = world_.driver(node).installed;
    return cluster_config != nullptr && !cluster_config->staged.empty();
  }

  World world_{61};
  uint32_t partition_count_ = 16;
};

TEST_F(RingChanges, ANodeWithASeedJoinsAndGetsItsShare) {
  found(3);
  const std::size_t joining = start_newcomer();
  ASSERT_TRUE(settles({0, 1, 2, 3}, 5'000));
  EXPECT_EQ(replicas_on(joining), 12u);
  EXPECT_FALSE(world_.driver(joining).is_bootstrapping);
  EXPECT_TRUE(world_.run_until([&] { return world_.all_see_each_other({0, 1, 2, 3}); }, 1'000));
  EXPECT_TRUE(world_.disk(joining)->promised_to.is_none());
}

// Shards assume that a new member is up, so membership must report it if it is down.
TEST_F(RingChanges, NewMemberIsUpUntilItCrashes) {
  found(3);
  const std::size_t joining = start_newcomer();
  const NodeId newcomer = world_.machine(joining).self();
  const auto is_reported_up = [&](std::size_t node) {
    const auto reported = world_.driver(node).alive.find(newcomer);
    return reported != world_.driver(node).alive.end() && reported->second;
  };
  for (const std::size_t node : {0, 1, 2}) {
    ASSERT_TRUE(world_.run_until(
        [&] { return cluster_config(node).find_member(newcomer) != nullptr; }, 5'000));
    EXPECT_TRUE(world_.driver(node).alive.contains(newcomer)) << "node " << node;
    if (node == 0) {
      EXPECT_TRUE(is_reported_up(0));
      world_.crash(joining);
    }
  }
  EXPECT_TRUE(world_.run_until(
      [&] { return !is_reported_up(0) && !is_reported_up(1) && !is_reported_up(2); }, 10'000));
}

// A member that hung for long may not have heard that the node at this address was removed.
TEST_F(RingChanges, WaitingNodeIgnoresAStaleConfig) {
  found(4);
  const auto old = world_.driver(0).installed;
  world_.crash(3);
  world_.run_ms(3'000);
  const auto asked = world_.request_change(0, change(ChangeKind::kRemove, World::text(3)));
  ASSERT_EQ(world_.change_outcome(0, asked), "ok");
  ASSERT_TRUE(settles({0, 1, 2}));
  world_.wipe(3);
  world_.config(3).auto_join = false;
  world_.start(3);
  ASSERT_TRUE(world_.run_until([&] { return world_.has_logged(3, "auto-join is off"); }, 5'000));
  world_.inject(3, World::address(0), ConfigOffer{world_.sender(0), old});
  world_.run_ms(1'000);
  EXPECT_EQ(world_.driver(3).installed, nullptr);
  EXPECT_FALSE(world_.driver(3).left.has_value());
}

TEST_F(RingChanges, TwoThatJoinAtOnceGoInTogether) {
  found(1);
  start_newcomer();
  start_newcomer();
  ASSERT_TRUE(settles({0, 1, 2}));
  EXPECT_EQ(cluster_config(0).epoch, 4u) << "one for both, two for the steps";
}

TEST_F(RingChanges, FiveJoinOneAfterTheOther) {
  found(1);
  Nodes all = {0};
  for (int i = 0; i < 5; ++i) {
    all.push_back(start_newcomer());
    world_.run_ms(150);
  }
  EXPECT_TRUE(settles(all));
}

TEST_F(RingChanges, PendingChangesAreBounded) {
  constexpr int kWaitingMax = 256;
  const Nodes all = found(3);
  world_.part({0}, {1, 2}, true);
  for (int asked = 0; asked < kWaitingMax; ++asked) {
    const ChangeToken token = world_.request_change(0, change(ChangeKind::kRemove, World::text(2)));
    EXPECT_EQ(world_.change_outcome(0, token, 0), "pending") << asked;
  }
  const ChangeToken refused = world_.request_change(0, change(ChangeKind::kRemove, World::text(2)));
  EXPECT_THAT(world_.change_outcome(0, refused, 0), StartsWith("TRYAGAIN"));
  world_.part({0}, {1, 2}, false);
  EXPECT_TRUE(world_.run_until([&] { return world_.all_see_each_other({0, 1}); }, 10'000));
}

TEST_F(RingChanges, WithoutAutoJoinANodeWaitsForRingJoinAtAMember) {
  found(3);
  const std::size_t waiting = start_newcomer(false);
  world_.run_ms(4'000);
  EXPECT_FALSE(world_.machine(waiting).cluster_config());
  ASSERT_EQ(world_.machine(0).waiting_nodes().size(), 1u);
  const auto asked = world_.request_change(2, change(ChangeKind::kJoin, World::text(waiting)));
  EXPECT_EQ(world_.change_outcome(2, asked), "ok") << "though it has not spoken to this one yet";
  EXPECT_TRUE(settles({0, 1, 2, 3}));
}

TEST_F(RingChanges, AWaitingNodeIsAdmittedByRingJoinAtItself) {
  found(3);
  const std::size_t waiting = start_newcomer(false);
  world_.run_ms(2'000);
  const auto staged =
      world_.request_change(waiting, change(ChangeKind::kJoin, World::text(2), false));
  EXPECT_EQ(world_.change_outcome(waiting, staged), "ok");
  world_.run_ms(1'000);
  EXPECT_EQ(cluster_config(0).staged.size(), 1u);
  EXPECT_FALSE(world_.machine(waiting).cluster_config());
  EXPECT_EQ(world_.change_outcome(1, world_.commit_staged(1)), "ok");
  EXPECT_TRUE(settles({0, 1, 2, 3}));
}

TEST_F(RingChanges, JoinGetsAReplyEvenIfTheConfigArrivesFirst) {
  found(3);
  const std::size_t waiting = start_newcomer(false);
  world_.run_ms(2'000);
  const auto asked = world_.request_change(waiting, change(ChangeKind::kJoin, World::text(2)));
  const auto is_proposing = [&] { return world_.disk(2)->acceptor.accepted != Ballot{}; };
  ASSERT_TRUE(world_.run_until(is_proposing, 500));
  world_.set_partitioned(2, waiting,
                         true);  // The reply is lost, but peers deliver the configuration.
  const auto is_member = [&] { return world_.machine(waiting).cluster_config() != nullptr; };
  ASSERT_TRUE(world_.run_until(is_member, 900));
  EXPECT_THAT(world_.change_outcome(waiting, asked), HasSubstr("may still take effect"));
}

TEST_F(RingChanges, LeavingMemberHandsOffAndExits) {
  found(4);
  const auto asked = world_.request_change(3, change(ChangeKind::kLeave, ""));
  EXPECT_EQ(world_.change_outcome(3, asked), "ok");
  ASSERT_TRUE(world_.run_until([&] { return world_.driver(3).left.has_value(); }, 5'000));
  EXPECT_FALSE(world_.driver(3).restarts_empty);
  EXPECT_TRUE(settles({0, 1, 2}));
  EXPECT_FALSE(world_.disk(3)->cluster_config);
  EXPECT_TRUE(world_.disk(3)->must_erase_data);
  world_.restart(3);
  world_.run_ms(20'000);
  EXPECT_TRUE(settles({0, 1, 2})) << "it stays out until it is asked";
  EXPECT_THAT(std::string(world_.machine(3).waiting_reason()), HasSubstr("kindred-ctl join"));
  const auto invited = world_.request_change(0, change(ChangeKind::kJoin, World::text(3)));
  EXPECT_EQ(world_.change_outcome(0, invited), "ok");
  EXPECT_TRUE(settles({0, 1, 2, 3}));
  EXPECT_FALSE(world_.disk(3)->has_left());
}

// If the leaving node stopped earlier, the other would lack the majority to recover the decision.
TEST_F(RingChanges, ALeavingMemberStaysUntilAnotherHasStoredItsRemoval) {
  const std::size_t leaver = driver_of(found(2));
  const std::size_t last = 1 - leaver;
  const auto asked = world_.request_change(leaver, change(ChangeKind::kLeave, ""));
  EXPECT_EQ(world_.change_outcome(leaver, asked), "ok");
  const auto has_voted_for_removal = [&] {
    const auto& voted = world_.disk(last)->acceptor.cluster_config;
    return voted != nullptr && voted->members.size() == 1;
  };
  ASSERT_TRUE(world_.run_until(has_voted_for_removal, 5'000));
  world_.set_loss(1);
  world_.run_ms(500);
  EXPECT_FALSE(world_.driver(leaver).left.has_value());
  world_.set_loss(0);
  EXPECT_TRUE(settles({last}));
  EXPECT_TRUE(world_.run_until([&] { return world_.driver(leaver).left.has_value(); }, 5'000));
}

TEST_F(RingChanges, ALeavingMemberStaysWhileItHoldsSomething) {
  found(4);
  world_.step(3, [&](Membership& machine, LocalTime now) {
    machine.set_progress({machine.cluster_config()->epoch, {}, true}, now);
  });
  const auto asked = world_.request_change(0, change(ChangeKind::kLeave, World::text(3)));
  EXPECT_EQ(world_.change_outcome(0, asked), "ok");
  for (int i = 0; i < 50; ++i) {
    world_.run_ms(100);
    world_.step(3, [&](Membership& machine, LocalTime now) {
      machine.set_progress({machine.cluster_config()->epoch, {}, true}, now);
    });
  }
  EXPECT_FALSE(world_.driver(3).left.has_value());
  EXPECT_EQ(replicas_on(3), 0u);
  world_.step(3, [&](Membership& machine, LocalTime now) {
    machine.set_progress({machine.cluster_config()->epoch, {}, false}, now);
  });
  EXPECT_TRUE(world_.run_until([&] { return world_.driver(3).left.has_value(); }, 2'000));
}

TEST_F(RingChanges, BootstrappingReplicasBlockTheNextPhase) {
  found(3);
  const std::size_t joining = start_newcomer();
  report_manually(joining);
  ASSERT_TRUE(world_.run_until([&] { return world_.is_one_cluster({0, 1, 2, 3}); }, 5'000));
  const std::vector<PartitionIndex> all = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};
  const auto report = [&](const std::vector<PartitionIndex>& not_bootstrapped) {
    world_.step(joining, [&](Membership& machine, LocalTime now) {
      machine.set_progress({machine.cluster_config()->epoch, not_bootstrapped, false}, now);
    });
  };
  report(all);
  for (int i = 0; i < 30; ++i) {
    world_.run_ms(100);
    report(all);
  }
  EXPECT_EQ(cluster_config(0).moves.size(), 12u);
  EXPECT_EQ(cluster_config(0).moves[0].phase, MovePhase::kReadOld);
  for (int i = 0; i < 30; ++i) {
    world_.run_ms(100);
    report({});
  }
  EXPECT_TRUE(world_.is_settled({0, 1, 2, 3}));
}

TEST_F(RingChanges, MembersReportTheirReadQuorum) {
  const std::size_t driver = driver_of(found(3));
  const std::size_t other = driver == 0 ? 1 : 0;
  world_.step(other, [](Membership& machine, LocalTime now) { machine.set_read_quorum(1, now); });
  const std::size_t joining = start_newcomer();
  const auto is_reported = [&] {
    // The one that joins may have the lowest id.
    return std::ranges::any_of(Nodes{driver, joining}, [&](std::size_t node) {
      const Progress& progress = world_.machine(node).progress();
      const auto reported = progress.find(world_.machine(other).self());
      return reported != progress.end() && reported->second.read_quorum == 1;
    });
  };
  EXPECT_TRUE(world_.run_until(is_reported, 5'000));
}

TEST_F(RingChanges, BootstrapProgressReportsAreBatched) {
  partition_count_ = 4'096;
  const Nodes members = {0, 1, 2, found(3).size()};
  for (const std::size_t member : {0, 1}) {
    report_manually(member);
  }
  start_newcomer();
  ASSERT_TRUE(world_.run_until([&] { return world_.is_one_cluster(members); }, 5'000));
  const std::size_t driver = driver_of(members);
  const std::size_t reporter = driver == 0 ? 1 : 0;
  std::vector<PartitionIndex> not_bootstrapped(2'000);
  std::ranges::generate(not_bootstrapped, [next = PartitionIndex{0}]() mutable { return next++; });
  const auto report = [&] {
    world_.step(reporter, [&](Membership& machine, LocalTime now) {
      machine.set_progress({machine.cluster_config()->epoch, not_bootstrapped, false}, now);
    });
  };
  report();
  world_.run_ms(1'000);
  const auto reported = [&] {
    return world_.machine(driver).progress().at(world_.machine(reporter).self());
  };
  EXPECT_EQ(reported().not_bootstrapped, not_bootstrapped);
  const uint64_t before = world_.driver(reporter).progress_reports_sent;
  for (int copies = 0; copies < 1'999; ++copies) {
    not_bootstrapped.pop_back();
    report();
    world_.run_ms(1);
  }
  EXPECT_LE(reported().not_bootstrapped.size(), 150u) << "reports are delayed only briefly";
  EXPECT_LE(world_.driver(reporter).progress_reports_sent - before, 40u);
  not_bootstrapped.clear();
  report();
  world_.run_ms(5);
  EXPECT_TRUE(reported().not_bootstrapped.empty()) << "the final report is sent at once";
}

TEST_F(RingChanges, ADeadMemberIsRemovedAndGoesWhenItComesBack) {
  found(4);
  world_.crash(2);
  world_.run_ms(3'000);
  const auto asked = world_.request_change(0, change(ChangeKind::kRemove, World::text(2)));
  EXPECT_EQ(world_.change_outcome(0, asked), "ok");
  ASSERT_TRUE(settles({0, 1, 3}));
  world_.start(2);
  ASSERT_TRUE(world_.run_until([&] { return world_.driver(2).left.has_value(); }, 3'000));
  EXPECT_THAT(*world_.driver(2).left, HasSubstr("was removed from cluster"));
}

TEST_F(RingChanges, ADeadMemberIsReplacedOneForOne) {
  found(4);
  const std::size_t next = start_newcomer(false);
  const std::size_t replica_count = replicas_on(2);
  world_.crash(2);
  world_.run_ms(3'000);
  const auto asked = world_.request_change(0, replacement(World::text(2), World::text(next)));
  EXPECT_EQ(world_.change_outcome(0, asked), "ok");
  ASSERT_TRUE(settles({0, 1, 3, next}));
  EXPECT_EQ(replicas_on(next), replica_count);
}

TEST_F(RingChanges, AWipedMemberIsReadmittedAndVotesAgain) {
  found(3);
  const NodeId id = world_.machine(2).self();
  world_.wipe(2);
  world_.start(2);
  const auto is_readmitted = [&] {
    return world_.is_running(2) && world_.driver(2).installed != nullptr &&
           cluster_config(2).find_member(id)->directory == world_.machine(2).record().directory_id;
  };
  ASSERT_TRUE(world_.run_until(is_readmitted, 5'000));
  EXPECT_EQ(world_.machine(2).self(), id);
  EXPECT_TRUE(world_.driver(2).is_bootstrapping);
  world_.crash(1);
  world_.run_ms(2'000);
  const auto asked = world_.request_change(0, change(ChangeKind::kLeave, World::text(1), false));
  EXPECT_EQ(world_.change_outcome(0, asked), "ok") << "the readmitted one makes the majority";
}

TEST_F(RingChanges, LateMessagesOfALostDirectoryTakeNoVoteAway) {
  found(3);
  Gossip late;
  late.sender = world_.sender(2);
  late.version.generation = cluster_config(2).generation;
  late.version.epoch = cluster_config(2).epoch;
  world_.wipe(2);
  world_.start(2);
  const auto listed = [&] { return cluster_config(0).find_member(late.sender.node)->directory; };
  ASSERT_TRUE(world_.run_until([&] { return listed() != late.sender.directory; }, 5'000));
  world_.hang(2, true);
  world_.run_ms(100);
  world_.inject(0, World::address(2), late);
  world_.inject(0, World::address(2),
                Accepted{late.sender, {late.version.generation, late.version.epoch + 1}, {}});
  world_.run_ms(3'000);
  EXPECT_NE(listed(), late.sender.directory);
}

TEST_F(RingChanges, AReplacedDirectoryNeverTakesPartAgain) {
  found(3);
  const NodeId id = world_.machine(2).self();
  const std::size_t next = world_.add({0, 1});
  world_.config(next).name = world_.machine(2).record().name;
  world_.part({2}, {0, 1, next}, true);
  world_.start(next);
  ASSERT_TRUE(
      world_.run_until([&] { return cluster_config(1).find_member(id)->is_replacement; }, 10'000));
  const uint64_t admitted = cluster_config(1).epoch;
  EXPECT_THAT(cluster_config(1).epochs,
              testing::AllOf(testing::SizeIs(partition_count_), testing::Each(admitted)));
  ASSERT_TRUE(
      world_.run_until([&] { return !cluster_config(1).find_member(id)->is_replacement; }, 10'000));

  world_.restart(1);
  world_.part({1}, {0, next}, true);
  world_.set_partitioned(1, 2, false);
  ASSERT_TRUE(world_.run_until([&] { return world_.driver(2).fatal.has_value(); }, 10'000));
  EXPECT_LT(cluster_config(2).epoch, admitted);
  world_.set_partitioned(1, 2, true);
  world_.restart(2);
  EXPECT_THAT(world_.driver(2).fatal.value_or(""), HasSubstr("has replaced this one"));
  EXPECT_FALSE(world_.disk(2)->must_erase_data);
  world_.part({1}, {0, next}, false);
  EXPECT_TRUE(world_.run_until([&] { return world_.all_see_each_other({0, 1, next}); }, 10'000));
}

TEST_F(RingChanges, TwoReplicasOfAPartitionAreNotReplacedWithoutTheOperator) {
  const Nodes all = found(5);
  Nodes owners;
  Nodes others;
  for (const std::size_t node : all) {
    (cluster_config(0).ring.owns(0, world_.machine(node).self()) ? owners : others).push_back(node);
  }
  world_.holds_replacements = true;
  for (const std::size_t node : {owners[0], owners[1]}) {
    world_.wipe(node);
    world_.start(node);
    world_.run_ms(5'000);
  }
  EXPECT_TRUE(world_.machine(owners[0]).is_admitted());
  EXPECT_FALSE(world_.machine(owners[1]).is_admitted());
  EXPECT_TRUE(world_.has_logged(owners[1], "run RING RECOVER"));
  const auto removal = change(ChangeKind::kRemove, World::text(owners[1]));
  EXPECT_THAT(world_.change_outcome(others[0], world_.request_change(others[0], removal)),
              HasSubstr(" FORCE"));
  EXPECT_EQ(world_.change_outcome(others[0], world_.recover(others[0])), "ok");
  EXPECT_TRUE(world_.run_until([&] { return world_.machine(owners[1]).is_admitted(); }, 1'000));
  EXPECT_EQ(cluster_config(others[0]).generation, 1u);
}

TEST_F(RingChanges, ASecondReplicaOfAPartitionIsRemovedOnlyAfterTheFirstIsRestored) {
  found(5);
  const auto remove = [this](std::size_t node) {
    const auto removal = change(ChangeKind::kRemove, World::text(node));
    return world_.change_outcome(0, world_.request_change(0, removal));
  };
  world_.hang(3, true);
  world_.hang(4, true);
  ASSERT_EQ(remove(4), "ok");
  EXPECT_THAT(remove(3), HasSubstr(" FORCE"));
  world_.hang(3, false);
  ASSERT_TRUE(settles({0, 1, 2, 3}));
  EXPECT_EQ(remove(3), "ok");
}

TEST_F(RingChanges, OneBatchDoesNotRemoveAMajorityOfTheReplicas) {
  found(3);
  ClusterConfig config = cluster_config(0);
  const StagedChange both[] = {{ChangeKind::kRemove, world_.machine(1).self(), {}},
                               {ChangeKind::kRemove, world_.machine(2).self(), {}}};
  EXPECT_THAT(error_of(apply_changes(both, /*may_lose=*/false, &config)), HasSubstr(" FORCE"));
  EXPECT_TRUE(apply_changes(both, /*may_lose=*/true, &config));
}

TEST_F(RingChanges, ADirectoryThatReturnsDoesNotVoteForItsOwnReplacement) {
  found(3);
  world_.crash(1);
  world_.crash(2);
  const auto kept = world_.disk(1);
  world_.wipe(1);
  world_.start(1);
  world_.run_ms(5'000);
  ASSERT_FALSE(world_.machine(1).is_admitted());
  world_.wipe(1, kept);
  world_.start(1);
  world_.run_ms(10'000);
  EXPECT_EQ(world_.driver(1).fatal.value_or(""), "");
  EXPECT_TRUE(world_.machine(1).is_admitted());
}

TEST_F(RingChanges, AReplacementNamesTheReplicasThatItWaitsFor) {
  found(3);
  world_.holds_replacements = true;
  world_.wipe(2);
  world_.start(2);
  ASSERT_TRUE(world_.run_until([&] { return world_.machine(2).is_admitted(); }, 5'000));
  const std::string name = world_.machine(1).record().name;
  world_.crash(1);
  EXPECT_TRUE(world_.run_until([&] { return world_.has_logged(2, "reconnect " + name); }, 5'000));
}

TEST_F(RingChanges, AWipedMemberDoesNotVoteBeforeItIsReadmitted) {
  found(3);
  world_.crash(1);
  world_.crash(2);
  world_.wipe(2);
  world_.start(2);
  world_.run_ms(5'000);
  EXPECT_EQ(cluster_config(0).epoch, 1u) << "one of three directories is no majority";
  const auto asked = world_.request_change(0, change(ChangeKind::kRemove, World::text(1)));
  EXPECT_THAT(world_.change_outcome(0, asked), StartsWith("NOMAJORITY "));
}

TEST_F(RingChanges, WithoutAMajorityNothingChangesAndTheErrorSaysSo) {
  found(3);
  world_.crash(1);
  world_.crash(2);
  world_.run_ms(3'000);
  const auto asked = world_.request_change(0, change(ChangeKind::kRemove, World::text(1)));
  EXPECT_THAT(
      world_.change_outcome(0, asked),
      StartsWith(
          "NOMAJORITY a change of the cluster needs a majority of the 3 members, up=1, nothing "
          "was changed; start the members that are down"));
  world_.start(1);
  world_.run_ms(5'000);
  EXPECT_EQ(cluster_config(0).members.size(), 3u);
}

TEST_F(RingChanges, RefusalsAreAnsweredAtOnce) {
  found(2);
  EXPECT_THAT(
      world_.change_outcome(0, world_.request_change(0, change(ChangeKind::kLeave, "nobody")), 0),
      HasSubstr("ambiguous member 'nobody'; members are node-"));
  EXPECT_THAT(world_.change_outcome(
                  0, world_.request_change(0, change(ChangeKind::kJoin, World::text(1))), 0),
              HasSubstr("is a member already"));
  EXPECT_THAT(world_.change_outcome(0, world_.commit_staged(0), 0),
              StartsWith("ERR nothing is staged"));
  EXPECT_THAT(
      world_.change_outcome(0, world_.request_change(0, change(ChangeKind::kJoin, World::text(9)))),
      HasSubstr("no waiting node answers at 127.0.0.10:17000"));
}

TEST_F(RingChanges, ConcurrentProposersMakeProgress) {
  const Nodes all = found(5);
  std::vector<ChangeToken> asked;
  for (const std::size_t node : all) {
    asked.push_back(
        world_.request_change(node, change(ChangeKind::kLeave, World::text(node), false)));
  }
  std::size_t staged = 0;
  for (const std::size_t node : all) {
    staged += world_.change_outcome(node, asked[node]) == "ok";
  }
  EXPECT_EQ(staged, 4u) << "somebody has to stay";
  world_.run_ms(2'000);
  EXPECT_EQ(cluster_config(0).staged.size(), 4u);
}

TEST_F(RingChanges, TheDriverDiesAtAnyPoint) {
  for (uint64_t after_ms = 0; after_ms < 1'400; after_ms += 35) {
    World world(100 + after_ms);
    for (int i = 0; i < 3; ++i) {
      world.add({0, 1, 2});
    }
    for (std::size_t node = 0; node < 3; ++node) {
      world.start(node);
    }
    ASSERT_TRUE(world.run_until([&] { return world.all_see_each_other({0, 1, 2}); }, 5'000));
    const std::size_t joining = world.add({0, 1, 2});
    world.start(joining);
    world.run_ms(1'000 + after_ms);
    std::size_t driver = 0;
    for (std::size_t node = 0; node < 4; ++node) {
      driver = world.machine(node).self() < world.machine(driver).self() ? node : driver;
    }
    world.crash(driver);
    world.run_ms(6'000);
    world.start(driver);
    ASSERT_TRUE(world.run_until(
        [&] {
          return world.is_settled({0, 1, 2, 3});
        },
        10'000))
        << after_ms;
    ASSERT_EQ(world.config_violation(), "");
  }
}

// The proposer never returns, and no later proposal completes the change as a side effect.
TEST_F(RingChanges, WhatWasAcceptedIsFinishedWithoutItsProposer) {
  found(3);
  crash_proposer_once_accepted();
  EXPECT_TRUE(world_.run_until([&] { return has_staged(1) && has_staged(2); }, 5'000));
}

TEST_F(RingChanges, WhatWasAcceptedIsFinishedAfterARestart) {
  found(3);
  crash_proposer_once_accepted();
  world_.restart(1);
  world_.restart(2);
  EXPECT_TRUE(world_.run_until([&] { return has_staged(1) && has_staged(2); }, 10'000));
}

TEST_F(RingChanges, JoinDuringANetworkPartitionGoesThroughOnTheMajoritysSide) {
  found(5);
  world_.part({0, 1}, {2, 3, 4}, true);
  world_.run_ms(2'000);
  const std::size_t joining = world_.add({2});
  world_.start(joining);
  world_.part({0, 1}, {joining}, true);
  world_.run_ms(5'000);
  EXPECT_EQ(cluster_config(2).members.size(), 6u);
  EXPECT_EQ(cluster_config(0).members.size(), 5u);
  world_.part({0, 1}, {2, 3, 4, joining}, false);
  EXPECT_TRUE(settles({0, 1, 2, 3, 4, joining}));
}

TEST_F(RingChanges, ForceNeedsNoMajorityAndTheOthersFollow) {
  found(4);
  world_.crash(1);
  world_.crash(3);
  world_.run_ms(3'000);
  EXPECT_EQ(world_.change_outcome(0, world_.recover(0, {World::text(1), World::text(3)})), "ok");
  EXPECT_GT(cluster_config(0).generation, 1u);
  EXPECT_EQ(cluster_config(0).members.size(), 2u);
  ASSERT_TRUE(settles({0, 2}));
  world_.start(1);
  ASSERT_TRUE(world_.run_until([&] { return world_.driver(1).left.has_value(); }, 3'000));
  EXPECT_FALSE(world_.driver(2).left) << "it grew from what this one had";
}

TEST_F(RingChanges, RecoverAtAllMembersAtOnceRestoresTheVotesAndErasesNobody) {
  const Nodes all = found(3);
  world_.wipe(1);
  world_.wipe(2);
  world_.start(1);
  world_.start(2);
  world_.run_ms(10'000);
  EXPECT_TRUE(world_.has_logged(0, "run RING RECOVER"));
  const ChangeToken tokens[] = {world_.recover(0), world_.recover(1), world_.recover(2)};
  for (const std::size_t node : all) {
    EXPECT_EQ(world_.change_outcome(node, tokens[node]), "ok");
  }
  ASSERT_TRUE(settles(all));
  for (const std::size_t node : all) {
    EXPECT_FALSE(world_.driver(node).left);
  }
  ASSERT_TRUE(world_.run_until(
      [&] { return std::ranges::none_of(cluster_config(1).members, &Member::is_replacement); },
      5'000));
  world_.crash(0);
  EXPECT_EQ(world_.change_outcome(
                1, world_.request_change(1, change(ChangeKind::kRemove, World::text(0)))),
            "ok");
}

TEST_F(RingChanges, RecoverDoesNotOverrideAMemberThatIsDown) {
  found(3);
  world_.crash(1);
  world_.wipe(2);
  world_.start(2);
  world_.run_ms(5'000);
  EXPECT_THAT(world_.change_outcome(0, world_.recover(0)), HasSubstr("run RING REMOVE "));
  EXPECT_THAT(world_.change_outcome(0, world_.recover(0, {World::text(2)})),
              HasSubstr("NOMAJORITY"));
  EXPECT_EQ(cluster_config(0).generation, 1u);
}

TEST_F(RingChanges, ForceTakesAVoteWhileAMajorityExists) {
  found(3);
  world_.crash(2);
  world_.run_ms(3'000);
  const auto concurrent =
      world_.request_change(1, change(ChangeKind::kLeave, World::text(0), false));
  ASSERT_TRUE(world_.run_until([&] { return world_.machine(1).record().cluster_config->epoch > 1; },
                               1'000));
  EXPECT_EQ(world_.change_outcome(0, world_.recover(0, {World::text(2)})), "ok");
  EXPECT_EQ(world_.change_outcome(1, concurrent), "ok");
  ASSERT_TRUE(settles({0, 1}));
  EXPECT_EQ(cluster_config(0).generation, 1u);
  EXPECT_FALSE(world_.driver(1).left);
}

TEST_F(RingChanges, TheLastSurvivorStaysEvenIfItWasLeaving) {
  found(3);
  ASSERT_EQ(world_.change_outcome(
                0, world_.request_change(0, change(ChangeKind::kLeave, World::text(0)))),
            "ok");
  world_.crash(1);
  world_.crash(2);
  world_.run_ms(3'000);
  EXPECT_EQ(world_.change_outcome(0, world_.recover(0, {World::text(1), World::text(2)})), "ok");
  EXPECT_TRUE(settles({0}));
}

TEST_F(RingChanges, ForcedRemovalResetsTheDivergedSide) {
  found(4);
  world_.part({0}, {1, 2, 3}, true);  // Node 0 does not notice this before the command.
  EXPECT_EQ(world_.change_outcome(0, world_.recover(0, {World::text(1), World::text(3)})), "ok");
  world_.run_ms(3'000);
  EXPECT_EQ(world_.change_outcome(
                1, world_.request_change(1, change(ChangeKind::kLeave, World::text(2), false))),
            "ok");
  world_.part({0}, {1, 2, 3}, false);
  ASSERT_TRUE(world_.run_until(
      [&] { return world_.driver(1).left.has_value() && world_.driver(2).left.has_value(); },
      5'000));
  EXPECT_FALSE(world_.driver(1).restarts_empty) << "removed";
  EXPECT_TRUE(world_.driver(2).restarts_empty) << "still a member, but with what this side gave up";
  world_.restart(2);
  ASSERT_TRUE(settles({0, 2}));
  EXPECT_TRUE(world_.driver(2).is_bootstrapping);
  EXPECT_EQ(world_.change_outcome(
                0, world_.request_change(0, change(ChangeKind::kLeave, World::text(2), false))),
            "ok")
      << "it votes in the new generation";
}

TEST_F(RingChanges, ForceOnBothSidesEndsInOneGeneration) {
  found(6);
  world_.part({0, 1, 2}, {3, 4, 5}, true);
  const auto name = &World::text;
  EXPECT_EQ(world_.change_outcome(0, world_.recover(0, {name(2), name(4), name(5)})), "ok");
  EXPECT_EQ(world_.change_outcome(3, world_.recover(3, {name(1), name(2), name(5)})), "ok");
  world_.run_ms(1'000);
  world_.part({0, 1, 2}, {3, 4, 5}, false);
  world_.run_ms(3'000);
  std::set<uint32_t> generations;
  for (std::size_t node = 0; node < 6; ++node) {
    if (!world_.driver(node).left) {
      generations.insert(cluster_config(node).generation);
    }
  }
  EXPECT_EQ(generations.size(), 1u);
}

TEST_F(RingChanges, AnotherWeightOrZoneIsCommittedAfterARestart) {
  found(3);
  world_.config(1).weight = 4;
  world_.config(1).zone = "east";
  world_.restart(1);
  ASSERT_TRUE(world_.run_until(
      [&] { return cluster_config(0).find_member(world_.machine(1).self())->weight == 4; }, 3'000));
  EXPECT_EQ(cluster_config(0).find_member(world_.machine(1).self())->zone, "east");
  EXPECT_TRUE(settles({0, 1, 2}));
}

}  // namespace
}  // namespace kindred::membership_test
