// Locking and expiry in transactions across partitions (docs/design/transactions.md).
#include "tests/scenarios/transaction_cluster.h"

namespace kindred::leader_test {
namespace {

class TransactionLocks : public TransactionCluster {
 protected:
  void set_with_ttl(size_t key, uint64_t ttl_ms) {
    Operation operation = set("10", key);
    operation.expire_at_ms = world_.now.cluster_ms + ttl_ms;
    run(3, operation);
  }
};

TEST_F(TransactionLocks, ReplyFollowsTheEffectsAtAllLeaders) {
  const uint64_t began_ms = now_ms();
  EXPECT_EQ(run(3, increment_all()).integer, 1);
  EXPECT_EQ(now_ms(), began_ms) << "no step waits for a timer";
  EXPECT_EQ(shown(stored(1)) + shown(stored(4, kRemote)) + shown(stored(5, kThird)), "111");
  EXPECT_EQ(total(&core::ShardMetrics::cross_partition_commits), 1U);
  expect_idle_after_healing();
}

TEST_F(TransactionLocks, RollbackAppliesNothing) {
  procedure_ending_ = Procedure::Status::kRollback;
  EXPECT_EQ(run(3, increment_all()).integer, 1);
  EXPECT_EQ(read_all(), "nil nil nil");
  expect_idle_after_healing();
}

TEST_F(TransactionLocks, AProcedureThatCouldOvertakeItsPipelineUsesNoUndeclaredGroup) {
  procedure_position_ = {.id = 1, .is_ordered = false};
  EXPECT_EQ(run(3, increment_all()).integer, ListedProcedure::kGivenBack);
  EXPECT_EQ(read_all(), "nil nil nil");
  EXPECT_EQ(run(3, procedure({increment()})).integer, 1);
  expect_idle_after_healing();
}

TEST_F(TransactionLocks, AProcedureRunsOnlyAfterItsPredecessorHasCommitted) {
  procedure_position_ = {.id = 2, .predecessor = 1};
  EXPECT_EQ(run(3, procedure({increment()})).integer, ListedProcedure::kGivenBack);
  procedure_position_ = {.id = 1};
  EXPECT_EQ(run(3, procedure({increment()})).integer, 1);
  procedure_position_ = {.id = 2, .predecessor = 1};
  EXPECT_EQ(run(3, procedure({increment()})).integer, 2);
}

TEST_F(TransactionLocks, ASloppyReadOfAKeyInDoubtDoesNotRunAfterALaterWriteOfItsPipeline) {
  configure_quorum({.sloppy = SloppyQuorum::kYes});
  leave_in_doubt(increment_all());
  submit(3, increment(kNeighbour), /*connection=*/1);
  const ClientToken reader = submit(3, get(kRemote), /*connection=*/1);
  const ClientToken writer = submit(3, increment(kNeighbour), /*connection=*/1);
  EXPECT_EQ(await(writer).integer, 2);
  EXPECT_NE(await(reader).code, OutcomeCode::kOk);
}

TEST_F(TransactionLocks, LargeKeyStaysAtItsLeader) {
  for (int field = 0; field < 20; ++field) {
    run(4, set_field(std::to_string(field), std::string(2000, 'v'), kRemote));
  }
  pass_ms(1000);
  world_.bytes = 0;
  run(1, procedure({increment(), set_field("new", "short", kRemote)}));
  EXPECT_LT(world_.bytes, 10'000U);
  EXPECT_EQ(stored(4, kRemote).siblings.size(), 21U);
}

TEST_F(TransactionLocks, OppositeLockOrdersDoNotDeadlock) {
  const ClientToken first = submit(1, procedure({increment(), increment(kRemote)}));
  const ClientToken second = submit(4, procedure({increment(kRemote), increment()}, kRemote));
  ASSERT_TRUE(run_until([&] { return is_answered(first) && is_answered(second); }, 50));
  EXPECT_EQ(read_all(), "2 2 nil");
  EXPECT_EQ(total(&core::ShardMetrics::transaction_restarts), 1U);
}

TEST_F(TransactionLocks, WriteWaitsForAPreparedKey) {
  submit(3, increment_all());
  run_until_prepared();
  EXPECT_EQ(run(4, increment(kRemote)).integer, 2);
}

TEST_F(TransactionLocks, OtherKeysOfAParticipantStayWritable) {
  const ClientToken transaction = submit_suspended({increment(kRemote)});
  const ClientToken waiter = submit(5, increment(kRemote));
  EXPECT_EQ(run(5, increment(kNeighbour)).integer, 1);
  pass_ms(3000);
  resume_procedure();
  EXPECT_EQ(await(transaction).integer, 1);
  EXPECT_EQ(await(waiter).integer, 2);
}

TEST_F(TransactionLocks, ReadSeesWhatAnotherKeyHasShown) {
  delay([](const Message& message) { return is_step(message, StepKind::kCommit); });
  submit(3, increment_all());
  pass_ms(20);
  EXPECT_EQ(read_all(), "1 1 1");
}

TEST_F(TransactionLocks, SetOfAPreparedKeyFollowsTheTransaction) {
  submit(3, increment_all());
  run_until_prepared();
  EXPECT_TRUE(run(5, set("7", kRemote)).strict);
  EXPECT_EQ(read_all(), "1 7 1");
}

TEST_F(TransactionLocks, KeyThatExpiredBeforeItWasLockedStaysExpired) {
  set_with_ttl(kRemote, 200);
  const ClientToken transaction = submit_suspended({increment(), increment(kRemote)});
  pass_ms(400);
  EXPECT_EQ(read(5, kRemote), "nil");
  resume_procedure();
  EXPECT_EQ(await(transaction).integer, 1);
  EXPECT_EQ(read_all(), "1 1 nil");
}

TEST_F(TransactionLocks, LockedKeyIsNotSeenExpiredAndThenRevived) {
  set_with_ttl(kRemote, 200);
  const ClientToken transaction = submit_suspended({modify(StringCall::kPersist, {}, kRemote)});
  pass_ms(250);
  const ClientToken reader = submit(5, get(kRemote));
  pass_ms(50);
  resume_procedure();
  EXPECT_TRUE(await(transaction).applied);
  EXPECT_EQ(shown(await(reader).state), "10");
}

// If the SET were answered, a GET of the home key could follow it and still miss the transaction.
TEST_F(TransactionLocks, ReadKeysStayLockedUntilTheDecisionIsCommitted) {
  for (const size_t written : {kThird, kNeighbour}) {
    world_.drops = [](NodeId from, NodeId, const Message& sent) {
      return from == 1 && carries_entries(sent);
    };
    const ClientToken transaction =
        submit(1, procedure({increment(), increment(written), get(kRemote)}));
    pass_ms(20);
    const ClientToken writer = submit(5, set("later", kRemote));
    pass_ms(20);
    EXPECT_FALSE(is_answered(writer));
    heal();
    EXPECT_EQ(await(transaction).code, OutcomeCode::kOk);
    EXPECT_EQ(await(writer).code, OutcomeCode::kOk);
  }
  expect_idle_after_healing();
}

TEST_F(TransactionLocks, ReadKeysStayLockedAtTheirNextLeader) {
  world_.drops = [](NodeId from, NodeId, const Message& sent) {
    return from == 1 && carries_entries(sent);
  };
  const ClientToken transaction = submit(1, procedure({increment(), get(kRemote)}));
  pass_ms(20);
  EXPECT_EQ(read(5, kRemote), "nil") << "a plain read does not wait for such a key";
  take_down(4);
  const ClientToken writer = submit(5, set("later", kRemote));
  pass_ms(150);
  EXPECT_FALSE(is_answered(writer));
  heal();
  EXPECT_EQ(shown(await(transaction).state), "nil");
  EXPECT_EQ(await(writer).code, OutcomeCode::kOk);
  expect_idle_after_healing();
}

TEST_F(TransactionLocks, AKeyThatIsLockedLateExpiresTogetherWithTheOthers) {
  for (const auto& [late, early] : {std::pair{kOther, size_t{0}}, {kRemote, 0}, {0, kRemote}}) {
    set_with_ttl(late, 200);
    set_with_ttl(early, 200);
    const ClientToken script = submit_suspended({get(early), get(late), get(early)});
    pass_ms(400);
    EXPECT_EQ(read(3, late), "nil");
    resume_procedure();
    EXPECT_EQ(value_bytes(await(script).state), 0U);
  }
  EXPECT_EQ(total(&core::ShardMetrics::transaction_restarts), 3U);
}

TEST_F(TransactionLocks, WaitingTransactionsCheckATtlAgainstTheirStart) {
  set_with_ttl(kRemote, 200);
  const ClientToken holder = submit_suspended({increment(kRemote)});
  const ClientToken early = submit(5, procedure({increment(kRemote)}, kThird));
  pass_ms(400);
  const ClientToken late = submit(3, increment(kRemote));
  resume_procedure();
  EXPECT_EQ(await(holder).integer, 11);
  // `early` may come before the expiry or after `late`, but `late` began after the expiry.
  const int64_t early_sum = await(early).integer;
  EXPECT_TRUE(early_sum == 12 || early_sum == 2) << early_sum;
  EXPECT_EQ(await(late).integer, 1);
}

}  // namespace
}  // namespace kindred::leader_test
