// Runs the backup protocol on real shards, whose nodes take their checkpoints at different times.

#include <gtest/gtest.h>

#include <functional>
#include <random>
#include <span>

#include "replication/base/fields.h"
#include "replication/snapshot/backup.h"
#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

class BackupScenario : public TransactionCluster {
 protected:
  using Step = snapshot::Step;

  struct Member final : snapshot::LocalSteps {
    Member(BackupScenario& scenario, NodeId node) : test(scenario), id(node) {
      surveys.serve(survey::Topic::kBackupStep, [this](NodeId from, const survey::Request& request,
                                                       const survey::Respond& respond) {
        participant.receive(from, codec::decode<snapshot::Request>(request.body).value(), respond,
                            test.now_ms());
      });
    }

    std::shared_ptr<const membership::ClusterConfig> cluster_config() {
      return std::make_shared<membership::ClusterConfig>(test.shard(id).cluster());
    }
    void send(std::span<const NodeId> nodes, const survey::Message& message) {
      for (const NodeId to : nodes) {
        test.mail_.push_back({id, to, message});
      }
    }
    void perform(Step step, const snapshot::Plan& plan, const Done& done) override {
      shard::Shard& own = test.shard(id);
      if ((step == Step::kPause && !own.pause_procedures(plan.participants)) ||
          (step == Step::kSettle && !own.settle_logs()) || step == test.stalled_step_) {
        return done({});
      }
      if (step == Step::kCapture) {
        for (const size_t key : {size_t{0}, kRemote, kThird}) {
          test.backup_[key] = merge(test.backup_[key], test.stored(id, key));
          test.backup_[key].own();
        }
      }
      if (step == Step::kResume && !own.resume_procedures()) {
        return done(snapshot::StepResult::failure("disturbed"));
      }
      done({snapshot::StepResult::Status::kDone});
    }
    void abandon(bool /*keeps_part*/) override { test.shard(id).resume_procedures(); }

    BackupScenario& test;
    const NodeId id;
    survey::Surveys surveys{0, std::bind_front(&Member::send, this)};
    snapshot::BackupParticipant participant{surveys, [this] { return cluster_config(); }, *this};
  };

  BackupScenario() {
    for (NodeId node = 1; node <= kNodes; ++node) {
      members_.emplace_back(*this, node);
    }
  }

  void begin() {
    for (Member& member : members_) {
      std::vector<survey::Peer> peers;
      for (const Member& other : members_) {
        if (other.id != member.id) {
          peers.push_back({other.id, !absent_.contains(other.id)});
        }
      }
      member.surveys.set_members(member.id, peers);
    }
    coordinator_.emplace(members_[2].surveys, members_[2].cluster_config(),
                         snapshot::Plan{.id = 1, .lease_ms = 2000}, core::QuorumDefaults{},
                         now_ms());
  }
  /// Advances the protocol. Unless `is_reliable_`, its messages are delayed, repeated and lost.
  void exchange() {
    for (const Mail& mail : std::exchange(mail_, {})) {
      if (!is_reliable_ && random_() % 2 == 0) {
        mail_.push_back(mail);
      }
      if (!is_reliable_ && random_() % 3 == 0) {
        continue;
      }
      members_[mail.to - 1].surveys.receive(mail.from, mail.message, now_ms() * 1000);
    }
    for (Member& member : members_) {
      member.participant.tick(now_ms());
      member.surveys.tick(now_ms() * 1000);
    }
    if (coordinator_) {
      coordinator_->tick(now_ms());
    }
  }
  /// Returns whether the backup ended in time. A reliable protocol outruns the shards' messages.
  bool advance(uint64_t limit_ms) {
    const auto has_ended = [this] {
      do {
        exchange();
      } while (is_reliable_ && (!mail_.empty() || members_[2].surveys.next_deadline_us() == 0));
      return coordinator_ && coordinator_->has_ended();
    };
    return run_until(has_ended, limit_ms);
  }
  /// Returns the error, or an empty string on success.
  std::string finish() {
    const Result<> result = advance(60'000) ? coordinator_->result() : make_error("it did not end");
    return result ? "" : result.error();
  }
  void expect_whole_transactions() {
    EXPECT_EQ(finish(), "");
    EXPECT_NE(shown(backup_[0]), "nil");
    EXPECT_EQ(shown(backup_[kRemote]), shown(backup_[0]));
    EXPECT_EQ(shown(backup_[kThird]), shown(backup_[0]));
  }

  struct Mail {
    NodeId from = 0;
    NodeId to = 0;
    survey::Message message;
  };
  std::deque<Member> members_;
  std::optional<snapshot::BackupCoordinator> coordinator_;
  std::vector<Mail> mail_;
  std::map<size_t, State> backup_;  // The merged checkpoints.
  std::set<NodeId> absent_;
  std::optional<Step> stalled_step_;
  std::minstd_rand random_;
  bool is_reliable_ = true;
};

/// The parameter is the number of hops that the transactions make before the backup begins.
class BackupDuringTransaction : public BackupScenario, public testing::WithParamInterface<int> {
 protected:
  /// Each transaction is followed by the next of its connection.
  ClientToken begin_transactions() {
    run(3, increment_all());
    ClientToken last = 0;
    for (int i = 0; i < 4; ++i) {
      last = submit(3, increment_all(), /*connection=*/7);
    }
    for (int hops = 0; hops < GetParam(); ++hops) {
      hop();
    }
    return last;
  }
};

TEST_P(BackupDuringTransaction, ContainsWholeTransactions) {
  const ClientToken last = begin_transactions();
  begin();
  expect_whole_transactions();
  EXPECT_EQ(await(last).integer, 5);
}

TEST_P(BackupDuringTransaction, ToleratesLostAndRepeatedMessages) {
  is_reliable_ = false;
  random_.seed(static_cast<unsigned>(GetParam() + 1));
  const ClientToken last = begin_transactions();
  begin();
  expect_whole_transactions();
  EXPECT_EQ(await(last).integer, 5);
}

TEST_P(BackupDuringTransaction, ContainsWholeTransactionsOfAFailedLeader) {
  const ClientToken last = begin_transactions();
  take_down(1);
  absent_ = {1};
  begin();
  expect_whole_transactions();
  EXPECT_EQ(await(last).integer, 5);
}

INSTANTIATE_TEST_SUITE_P(Hops, BackupDuringTransaction, testing::Range(0, 24));

TEST_F(BackupScenario, ALongPauseDelaysOnlyProceduresAndFailsNone) {
  stalled_step_ = Step::kCapture;
  begin();
  advance(10);
  const ClientToken transaction = submit(3, increment_all());
  const ClientToken single = submit(3, increment(kOther));
  EXPECT_FALSE(advance(5000));
  EXPECT_TRUE(is_answered(single));
  EXPECT_FALSE(is_answered(transaction));
  EXPECT_NE(finish().find("took too long"), std::string::npos);
  EXPECT_EQ(await(transaction).code, OutcomeCode::kOk);
}

TEST_F(BackupScenario, ThePauseEndsWhenTheCoordinatorFallsSilent) {
  stalled_step_ = Step::kCapture;
  begin();
  advance(10);
  coordinator_.reset();
  const ClientToken transaction = submit(3, increment_all());
  advance(2100);
  EXPECT_TRUE(is_answered(transaction));
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(BackupScenario, FailsIfANodeThatSeemedDownRunsATransaction) {
  absent_ = {1};
  stalled_step_ = Step::kCapture;
  begin();
  advance(10);
  run(1, increment_all());
  stalled_step_.reset();
  EXPECT_TRUE(finish().ends_with("disturbed"));
}

TEST_F(BackupScenario, FailsIfTheConfigurationChangesDuringThePause) {
  stalled_step_ = Step::kCapture;
  begin();
  advance(10);
  advance_epoch();
  EXPECT_NE(finish().find("configuration changed"), std::string::npos);
}

TEST_F(BackupScenario, FailsIfAScriptDoesNotFinish) {
  submit_suspended({increment()});
  begin();
  EXPECT_NE(finish().find("did not finish"), std::string::npos);
}

TEST_F(BackupScenario, FailsIfAWriteQuorumIsDown) {
  absent_ = {1, 2};
  begin();
  EXPECT_NE(finish().find("only on nodes that are down"), std::string::npos);
}

TEST_F(BackupScenario, CopyingHasNoTimeLimit) {
  stalled_step_ = Step::kStore;
  begin();
  EXPECT_FALSE(advance(30'000));
  stalled_step_.reset();
  EXPECT_EQ(finish(), "");
}

TEST(BackupSchedule, EachIntervalGetsOneBackup) {
  constexpr uint64_t kHour = 3'600'000;
  snapshot::BackupSchedule first;
  snapshot::BackupSchedule second;
  EXPECT_FALSE(first.should_start(0, 0, kHour));
  EXPECT_TRUE(first.should_start(kHour, 0, kHour));
  EXPECT_FALSE(second.should_start(kHour, 1, kHour));
  EXPECT_TRUE(second.should_start(kHour, 1, kHour + 2000));

  first.note_attempt(kHour);
  EXPECT_FALSE(first.should_start(kHour, 0, kHour + 59'000));
  EXPECT_TRUE(first.should_start(kHour, 0, kHour + 60'000));
  first.note_success({.time_ms = kHour + 60'000, .is_automatic = true}, kHour + 61'000);
  second.merge(first.history(), kHour + 62'000);
  EXPECT_FALSE(second.should_start(kHour, 0, 2 * kHour - 1));
  second.merge({99 * kHour, 99 * kHour}, 2 * kHour);
  EXPECT_TRUE(second.should_start(kHour, 0, 2 * kHour));
}

}  // namespace
}  // namespace kindred::leader_test
