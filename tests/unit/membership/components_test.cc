// Tests the components of Membership in isolation.

#include <gtest/gtest.h>

#include "replication/membership/changes/admissions.h"
#include "replication/membership/changes/change_queue.h"
#include "replication/membership/changes/move_driver.h"
#include "replication/membership/clock/clock_sync.h"
#include "replication/membership/consensus/config_proposer.h"
#include "replication/membership/flush/flush_coordinator.h"
#include "replication/membership/formation/joiner.h"
#include "replication/membership/record_store.h"
#include "replication/ring/claim.h"
#include "tests/unit/membership/samples.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

struct ComponentPorts final : MembershipPorts {
  void send(const Address&, const MembershipMessage& message) override { sent.push_back(message); }
  void persist(const NodeRecord&, PersistToken) override {}
  void installed(std::shared_ptr<const ClusterConfig>, NodeId, bool) override {}
  void addresses_changed(std::shared_ptr<const ClusterConfig>) override {}
  void distance_changed(NodeId, uint64_t) override {}
  void alive_changed(NodeId, bool) override {}
  void collect_stamp(StampToken, const std::vector<NodeId>&) override {}
  void flush_done(FlushToken, std::string_view error) override { last_error = error; }
  void change_done(ChangeToken, std::string_view error, uint64_t) override { last_error = error; }
  void left(std::string_view, bool) override {}
  void log(LogLevel, std::string_view) override {}
  void fatal(std::string_view) override {}
  uint64_t random() override { return 1; }

  std::vector<MembershipMessage> sent;
  std::string last_error;
};

/// Provides the state of member 1 of three. It has not heard from the other two.
class MembershipComponents : public testing::Test {
 protected:
  NodeRecord record_ = sample_record();
  LocalMember self_{&record_, &record_.cluster_config};
  Liveness liveness_;
  ComponentPorts ports_;
};

TEST_F(MembershipComponents, ChangeQueueCompletesAChangeOnlyWhenItsOwnProposalWins) {
  uint64_t committed_epoch = 0;
  PendingConfigChange change;
  change.apply = [](ClusterConfig* config) {
    ++config->flush_stamp;
    return std::string();
  };
  change.done = [&](std::string_view, uint64_t epoch) { committed_epoch = epoch; };
  ChangeQueue queue;
  queue.push(change);
  ClusterConfig next = self_.config();
  queue.apply(1, &next);
  queue.config_installed(2, false);
  EXPECT_EQ(committed_epoch, 0U);
  queue.apply(2, &next);
  queue.config_installed(3, true);
  EXPECT_EQ(committed_epoch, 3U);
}

/// Provides a proposer that always has a change to propose.
class ConfigProposerTest : public MembershipComponents {
 protected:
  ConfigProposer::Callbacks callbacks() {
    ConfigProposer::Callbacks callbacks;
    callbacks.is_running = [] { return true; };
    callbacks.compose = [this](LocalTime) {
      return std::make_shared<ClusterConfig>(next_config(self_.config()));
    };
    callbacks.persist_vote = [this](MembershipMessage vote) { votes_.push_back(std::move(vote)); };
    return callbacks;
  }

  std::vector<MembershipMessage> votes_;
  Acceptor acceptor_;
  ConfigProposer proposer_{self_, acceptor_, ports_, callbacks()};
};

TEST_F(ConfigProposerTest, SendsPrepareOnlyAfterItsOwnPromiseIsSynced) {
  proposer_.propose({});
  EXPECT_TRUE(ports_.sent.empty());
  ASSERT_EQ(votes_.size(), 1U);
  proposer_.receive(std::get<Prepared>(votes_[0]));
  EXPECT_EQ(ports_.sent.size(), 2U);
}

TEST_F(ConfigProposerTest, TriesAgainIfARivalThatHasItsPromiseFails) {
  proposer_.propose({});
  Prepared promise = std::get<Prepared>(votes_.at(0));
  proposer_.receive(promise);
  const Member& other = self_.config().members.back();
  const Ballot rival{promise.ballot.number + 1, other.id};
  ASSERT_TRUE(acceptor_.prepare(promise.instance, rival));
  promise.sender.node = other.id;
  promise.sender.directory = other.directory;
  proposer_.receive(promise);

  LocalTime later;
  later.mono_us = proposer_.next_deadline_us();
  ASSERT_NE(later.mono_us, Liveness::kNever);
  proposer_.tick(later);
  ASSERT_EQ(votes_.size(), 2U);
  EXPECT_GT(std::get<Prepared>(votes_[1]).ballot, rival);
}

TEST_F(MembershipComponents, RecordStoreRunsAnActionOnlyAfterItsSyncAndWhileRunning) {
  RecordStore store(ports_, [] { return 0; });
  store.open(record_);
  int actions = 0;
  store.persist([&](LocalTime) { ++actions; });
  store.persist([&](LocalTime) { ++actions; });
  EXPECT_EQ(actions, 0);
  store.persisted(1, {});
  EXPECT_EQ(actions, 1);
  store.leave({}, false, "removed");
  store.persisted(2, {});
  EXPECT_EQ(actions, 1);
}

TEST_F(MembershipComponents, ConfigWithAnOversizedReplicationFactorIsInvalid) {
  ClusterConfig config = self_.config();
  ASSERT_TRUE(is_valid(config));
  config.replicas = kReplicasMax + 1;
  EXPECT_FALSE(is_valid(config));
}

TEST_F(MembershipComponents, JoinerFailsAnUnansweredRequestAtItsDeadline) {
  Joiner joiner(self_, ports_);
  joiner.request_join(7, sample_member(2).peer_address, sample_member(1), true, 100);
  joiner.tick({99, 0});
  EXPECT_TRUE(ports_.last_error.empty());
  joiner.tick({100, 0});
  EXPECT_TRUE(ports_.last_error.starts_with("NOMAJORITY"));
}

TEST_F(MembershipComponents, AdmissionsRecordsANewDataDirectoryAfterADelay) {
  Admissions admissions(self_, ports_);
  admissions.note_directory(2, 5000, {});
  ClusterConfig next = self_.config();
  admissions.admit({}, &next);
  EXPECT_EQ(next.members[1].directory, 1002U);
  admissions.admit({admissions.next_deadline_us(), 0}, &next);
  EXPECT_EQ(next.members[1].directory, 5000U);
}

TEST_F(MembershipComponents, MoveDriverIgnoresARepeatedReport) {
  int proposals = 0;
  MoveDriver driver(self_, liveness_, ports_, 2, [&](LocalTime) { ++proposals; });
  ProgressReport report;
  report.sender.node = 2;
  report.progress.epoch = 5;
  driver.receive(report, {});
  driver.receive(report, {});
  EXPECT_EQ(proposals, 1);
}

TEST_F(MembershipComponents, ClockSyncStopsWaitingAtTheStartupDeadline) {
  ClockSync clock_sync(self_, liveness_, ports_, [] {});
  clock_sync.set_startup_deadline(100);
  EXPECT_FALSE(clock_sync.knows_time());
  EXPECT_EQ(clock_sync.next_deadline_us(), 100U);
  clock_sync.await_time({100, 0});
  EXPECT_TRUE(clock_sync.knows_time());
}

TEST_F(MembershipComponents, FlushCoordinatorRefusesToFlushWithoutAMajority) {
  ClusterClock cluster_clock;
  const VoterCensus census(self_, liveness_);
  FlushCoordinator flusher(self_, liveness_, census, cluster_clock, ports_, 1000, nullptr);
  flusher.begin(7, {}, {});
  EXPECT_TRUE(ports_.last_error.starts_with("NOMAJORITY"));
}

}  // namespace
}  // namespace kindred::membership_test
