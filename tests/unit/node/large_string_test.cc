#include <gtest/gtest.h>

#include <string>
#include <utility>

#include "tests/unit/node/node.h"

// Requests on very large strings wait while data is being transferred, and fail if it does not fit.

namespace kindred {
namespace {

using namespace node_test;

class LargeString : public ::testing::Test {
 protected:
  static constexpr int64_t kBytes = 5 << 20;

  ClientToken append() { return node_.submit(Node::modify(StringCall::kAppend, 0, "!")); }

  /// Runs the one job that the node has given to another thread.
  static void finish_job(Node& node) {
    const auto jobs = std::exchange(node.ports.asides, {});
    ASSERT_EQ(jobs.size(), 1U);
    jobs[0].compute(
        [&](uint64_t, const State& state) { return Value::copied(node.ports.records.add(state)); });
    jobs[0].then(node.now);
    node.pass_ms(5);
  }
  static ClientToken append_large(Node& node) {
    return node.submit(Node::modify(StringCall::kAppend, 0, std::string(kBytes, 'v')));
  }

  Node node_;
};

TEST_F(LargeString, RequestsWaitWhileTheKeyIsInTransfer) {
  const ClientToken read = node_.submit(Node::read());
  for (int tenth = 0; tenth < 50; ++tenth) {
    node_.ports.moved[Node::key("k").hash] = node_.now.mono_us;
    node_.pass_ms(100);
  }
  EXPECT_FALSE(node_.replied(read));
  node_.pass_ms(3100);
  EXPECT_EQ(node_.outcome(read).code, OutcomeCode::kNoQuorumRead);
}

TEST_F(LargeString, LostRequestTimesOutDespiteOtherTransfers) {
  const ClientToken read = node_.submit(Node::read());
  const ClientToken changed = append();
  node_.shard().submit_scan(99, ScanRequest{}, node_.now);
  for (int half = 0; half < 2 * 65; ++half) {
    node_.ports.moved[Node::key("k").hash] = node_.now.mono_us;
    node_.ports.moved[LargeRecordPorts::kAnyKey] = node_.now.mono_us;
    node_.pass_ms(500);
  }
  EXPECT_TRUE(node_.replied(read));
  EXPECT_TRUE(node_.replied(changed));
  EXPECT_TRUE(node_.ports.scanned(99));
}

TEST_F(LargeString, ReplicaOutOfSpaceKeepsItsActor) {
  node_.ports.room_bytes = 0;
  const ActorId actor = node_.actor();
  const std::string record = node_.ports.records.add(
      register_state({stamp_ms_from(node_.now, -5), 9}, std::string(kBytes, 'v')));
  node_.shard().receive(2, Replicate{5, kEpoch, {}, Node::key("k"), record}, node_.now);
  EXPECT_EQ(node_.ports.take<ReplicateAck>().at(0).as<ReplicateAck>()->status, AckStatus::kFailed);
  EXPECT_EQ(node_.actor(), actor);
}

TEST_F(LargeString, ALeaderComputesAndEncodesItOnAnotherThreadInOrder) {
  Node leader({1});
  core::ShardConfig unsplit = Node::default_config();
  unsplit.paging.chunk_bytes = kBytes;
  leader.shard().set_config(unsplit);
  const ClientToken first = append_large(leader);
  const ClientToken second = leader.submit(Node::modify(StringCall::kAppend, 0, "!"));
  leader.pass_ms(3000);
  finish_job(leader);
  EXPECT_FALSE(leader.replied(first));
  finish_job(leader);
  EXPECT_EQ(leader.outcome(first).integer, kBytes);
  finish_job(leader);
  finish_job(leader);
  EXPECT_EQ(leader.outcome(second).integer, kBytes + 1);
}

TEST_F(LargeString, AJobThatOutlivesItsLeaderChangesNothing) {
  for (const bool is_encoding : {false, true}) {
    Node leader({1});
    const ClientToken token = append_large(leader);
    if (is_encoding) {
      finish_job(leader);
    }
    leader.shard().set_storage(StorageFault::kFull);
    leader.pass_ms(1100);
    EXPECT_NE(leader.outcome(token).code, OutcomeCode::kOk);
    leader.shard().set_storage(StorageFault::kNone);
    finish_job(leader);
    EXPECT_TRUE(leader.ports.stores.empty());
  }
}

TEST_F(LargeString, ScanWaitsWhileAnyKeyIsInTransfer) {
  constexpr ClientToken kToken = 99;
  node_.shard().submit_scan(kToken, ScanRequest{}, node_.now);
  for (int tenth = 0; tenth < 30; ++tenth) {
    node_.ports.moved[LargeRecordPorts::kAnyKey] = node_.now.mono_us;
    node_.pass_ms(100);
  }
  EXPECT_FALSE(node_.ports.scanned(kToken));
  node_.pass_ms(1100);
  EXPECT_FALSE(node_.ports.page(kToken).ok);
}

TEST_F(LargeString, IsRefusedBeforeAnythingIsStoredWhenTheDiskHasNoRoomForIt) {
  node_.ports.room_bytes = kBytes / 2;
  const std::string value(kBytes, 'v');
  EXPECT_EQ(node_.outcome(node_.submit(Node::put(value))).code, OutcomeCode::kNoSpaceForRecord);
  Node leader({1});
  leader.ports.room_bytes = kBytes * 3 / 2;  // The log needs room too.
  const ClientToken conditional = leader.submit(Node::modify(Modification::kSet, 0, value));
  finish_job(leader);
  EXPECT_EQ(leader.outcome(conditional).code, OutcomeCode::kNoSpaceForRecord);
  EXPECT_TRUE(leader.ports.stores.empty());
  EXPECT_TRUE(node_.ports.stores.empty());
  EXPECT_TRUE(node_.ports.take<Replicate>().empty());
}

}  // namespace
}  // namespace kindred
