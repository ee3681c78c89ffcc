// Tests the components of Membership in isolation.

#include <gtest/gtest.h>

#include "replication/membership/membership.h"
#include "replication/ring/claim.h"
#include "tests/unit/membership/samples.h"
#include "tests/unit/membership/world.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

struct ComponentPorts final : MembershipPorts {
  void send(const Address&, const MembershipMessage& message) override { sent.push_back(message); }
  void persist(const NodeRecord&, Synced synced) override { writes.push_back(std::move(synced)); }
  void installed(std::shared_ptr<const ClusterConfig>, NodeId, bool) override {}
  void addresses_changed(std::shared_ptr<const ClusterConfig>) override {}
  void distance_changed(NodeId, uint64_t) override {}
  void alive_changed(NodeId, bool) override {}
  void collect_stamp(const std::vector<NodeId>&, StampCollected) override {}
  void left(std::string_view, bool) override {}
  void log(LogLevel, std::string_view) override {}
  void fatal(std::string_view) override {}
  uint64_t random() override { return 1; }

  std::vector<MembershipMessage> sent;
  std::vector<Synced> writes;
};

/// Provides the components of member 1 of three. It has not heard from the other two, and always
/// has a change to propose.
class MembershipComponents : public testing::Test {
 protected:
  MembershipComponents() {
    self_.open(sample_record());
    self_.record.acceptor = {};
    self_.install(self_.record.cluster_config);
  }

  ComponentPorts ports_;
  LocalMember self_{{}, ports_};
  VoterCensus census_{self_};
  Admissions admissions_{self_};
  Discovery discovery_{self_, nullptr};
  int proposals_ = 0;
  ConfigSync sync_{self_, consensus_, nullptr};
  Consensus consensus_{self_, sync_, [this](LocalTime) {
                         ++proposals_;
                         return std::make_shared<ClusterConfig>(next_config(self_.config()));
                       }};
  ChangeRequests changes_{self_, census_, admissions_, discovery_, consensus_, sync_};
};

TEST_F(MembershipComponents, AChangeCompletesOnlyWhenItsOwnProposalWins) {
  bool is_committed = false;
  const auto edit = [](ClusterConfig* config) {
    ++config->protocol_version;
    return Result<>();
  };
  changes_.submit(edit, [&](const Result<uint64_t>& epoch) { is_committed = epoch.has_value(); },
                  100, {});
  ClusterConfig next = self_.config();
  changes_.apply(&next);
  changes_.config_installed(/*is_own=*/false);
  EXPECT_FALSE(is_committed);
  changes_.apply(&next);
  changes_.config_installed(/*is_own=*/true);
  EXPECT_TRUE(is_committed);
}

TEST_F(MembershipComponents, PrepareIsSentOnlyAfterTheOwnPromiseIsSynced) {
  consensus_.propose({});
  EXPECT_TRUE(ports_.sent.empty());
  ASSERT_EQ(ports_.writes.size(), 1U);
  ports_.writes[0]({});
  EXPECT_EQ(ports_.sent.size(), 2U);
}

TEST_F(MembershipComponents, AProposerTriesAgainIfARivalThatHasItsPromiseFails) {
  consensus_.propose({});
  ports_.writes.at(0)({});
  Acceptor& acceptor = self_.record.acceptor;
  const Member& other = self_.config().members.back();
  const Prepared promise{{other.id, other.directory, self_.config().cluster_id},
                         acceptor.instance,
                         acceptor.promised,
                         {},
                         nullptr};
  const Ballot rival{promise.ballot.number + 1, other.id};
  ASSERT_TRUE(acceptor.prepare(promise.instance, rival));
  consensus_.receive(promise);

  LocalTime later;
  later.mono_us = consensus_.next_deadline_us();
  ASSERT_NE(later.mono_us, Liveness::kNever);
  consensus_.tick(later);
  EXPECT_EQ(ports_.writes.size(), 2U);
  EXPECT_GT(acceptor.promised, rival);
}

TEST_F(MembershipComponents, AnActionRunsOnlyAfterItsSyncAndWhileRunning) {
  int actions = 0;
  self_.persist([&](LocalTime) { ++actions; });
  self_.persist([&](LocalTime) { ++actions; });
  EXPECT_EQ(actions, 0);
  ports_.writes[0]({});
  EXPECT_EQ(actions, 1);
  self_.leave({}, false, "removed");
  ports_.writes[1]({});
  EXPECT_EQ(actions, 1);
}

TEST_F(MembershipComponents, ConfigWithAnOversizedReplicationFactorIsInvalid) {
  ClusterConfig config = self_.config();
  ASSERT_TRUE(is_valid(config));
  config.replicas = kReplicasMax + 1;
  EXPECT_FALSE(is_valid(config));
}

TEST(JoinRequests, AnUnansweredRequestFailsAtItsDeadline) {
  World world(44);
  world.add({});
  world.config(world.add({0})).auto_join = false;
  world.start_growable(0);
  world.start(1);
  world.run_ms(3'000);
  world.hang(0, true);
  const ChangeToken asked = world.request_change(1, {.node = World::text(0), .now = true});
  EXPECT_EQ(world.change_outcome(1, asked, 999), "pending");
  EXPECT_TRUE(world.change_outcome(1, asked, 2).starts_with("NOMAJORITY no answer"));
}

TEST_F(MembershipComponents, AdmissionsRecordsANewDataDirectoryAfterADelay) {
  admissions_.note_directory(2, 5000, {});
  ClusterConfig next = self_.config();
  admissions_.admit({}, &next);
  EXPECT_EQ(next.members[1].directory, 1002U);
  admissions_.admit({admissions_.next_deadline_us(), 0}, &next);
  EXPECT_EQ(next.members[1].directory, 5000U);
}

TEST_F(MembershipComponents, MoveDriverIgnoresARepeatedReport) {
  MoveDriver driver(self_, consensus_);
  ProgressReport report;
  report.sender.node = 2;
  report.progress.epoch = 5;
  driver.receive(report, {});
  consensus_.abandon();
  driver.receive(report, {});
  EXPECT_EQ(proposals_, 1);
}

TEST_F(MembershipComponents, ClockSyncStopsWaitingAtTheStartupDeadline) {
  ClockSync clock_sync(self_);
  clock_sync.set_startup_deadline(100);
  EXPECT_FALSE(clock_sync.knows_time());
  EXPECT_EQ(clock_sync.next_deadline_us(), 100U);
  clock_sync.await_time({100, 0});
  EXPECT_TRUE(clock_sync.knows_time());
}

TEST_F(MembershipComponents, FlushCoordinatorRefusesToFlushWithoutAMajority) {
  self_.liveness.set_members(self_.config(), self_.id(), 1);
  FlushCoordinator flusher(self_, census_, changes_);
  std::string error;
  flusher.begin({}, [&](const Result<>& result) { error = result ? "" : result.error(); }, {});
  EXPECT_TRUE(error.starts_with("NOMAJORITY"));
}

}  // namespace
}  // namespace kindred::membership_test
