#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "replication/types/collections/elements.h"
#include "tests/unit/node/node.h"

// Tests how large collections are paged, and written during a network partition.

namespace kindred {
namespace {

using namespace node_test;

constexpr ActorId kWriter = 77;
constexpr size_t kElements = 300;

State many_elements(const Node& node) {
  State state;
  for (size_t i = 0; i < kElements; ++i) {
    Sibling element = types::new_element(kTypeSet, {"e" + std::to_string(i), {}});
    element.dot = {stamp_ms_from(node.now, -1000) + i, kWriter};
    state.siblings.push_back(element);
  }
  state.context.raise(kWriter, state.siblings.back().dot.stamp);
  return state;
}

Operation put(std::string_view name) {
  return Node::typed({.what = calls::What::kPut, .type = kTypeSet, .arguments = {name}});
}

Operation count_members() {
  return Node::typed({.what = calls::What::kCount, .type = kTypeSet});
}

class LargeCollection : public ::testing::Test {
 protected:
  LargeCollection() : state_(many_elements(node_)) { node_.ports.hold("k", state_); }

  Node node_;
  State state_;
  ClientToken token_ = 0;
};

TEST_F(LargeCollection, DigestNeedsNoPagesButTheFullStateDoes) {
  Fetch fetch{6, kEpoch, Node::key("k")};
  node_.shard().receive(2, fetch, node_.now);
  node_.pass_ms(100);
  node_.ports.are_pages_cold = true;
  node_.shard().receive(2, fetch, node_.now);
  EXPECT_EQ(node_.ports.take<FetchReply>().at(1).as<FetchReply>()->digest, digest(state_));
  fetch.full_state = true;
  node_.shard().receive(2, fetch, node_.now);
  node_.ports.asides.at(0).compute({});
  node_.ports.asides.at(0).then(node_.now);
  State sent;
  ASSERT_TRUE(node_.ports.records.read(
      node_.ports.take<FetchReply>().at(0).as<FetchReply>()->record, &sent));
  EXPECT_TRUE(sent == state_);
}

TEST_F(LargeCollection, ReadDoesNotSeeALaterPipelinedWrite) {
  token_ = node_.submit(count_members(), 1);
  node_.submit(Node::set("text"), 1);
  while (!node_.replied(token_)) {
    node_.answer(node_.ports.take<Fetch>().at(0), node_.ports.held("k"));
  }
  EXPECT_EQ(node_.outcome(token_).code, OutcomeCode::kOk);
  EXPECT_EQ(node_.outcome(token_).integer, int64_t{kElements});
}

TEST_F(LargeCollection, AnIdleReplicaAsksForTheTickThatPagesAPackedRecord) {
  node_.pass_ms(100);
  ASSERT_FALSE(node_.shard().needs_tick());
  node_.shard().receive(2, Fetch{6, kEpoch, Node::key("k")}, node_.now);
  EXPECT_TRUE(node_.shard().needs_tick());
  node_.pass_ms(100);
  EXPECT_FALSE(node_.shard().needs_tick());
  EXPECT_EQ(node_.ports.files.size(), 1U);
}

/// The other owners are down, and three members are added at once, one of them twice.
class LargeCollectionWithoutMajorityTest : public ::testing::Test {
 protected:
  LargeCollectionWithoutMajorityTest() {
    node_.ports.hold("k", many_elements(node_));
    node_.shard().set_alive(2, false, node_.now);
    node_.shard().set_alive(3, false, node_.now);
    for (const char* name : {"a", "b", "c", "b"}) {
      tokens_.push_back(node_.submit(put(name)));
    }
  }

  static core::ShardConfig sloppy() {
    core::ShardConfig config = Node::default_config();
    config.quorum.sloppy = SloppyQuorum::kYes;
    return config;
  }

  /// Answers one read from the fallback node, then acknowledges the write with `status`.
  void serve_turn(AckStatus status) {
    const std::vector<Sent> asked = node_.ports.take<Fetch>();
    ASSERT_EQ(asked.size(), 1U);
    node_.answer(asked.front(), State{}, FetchStatus::kNoHint);
    EXPECT_FALSE(node_.replied(tokens_.back()));
    for (const Sent& hint : node_.ports.take<Replicate>()) {
      node_.ack(hint, status);
    }
    node_.pass_ms(shard::Shard::kTickMs);
  }

  Node node_{{1, 2, 3}, sloppy()};
  std::vector<ClientToken> tokens_;
};

TEST_F(LargeCollectionWithoutMajorityTest, QueuedWritesAreBatched) {
  serve_turn(AckStatus::kStored);
  serve_turn(AckStatus::kStored);
  for (const ClientToken token : tokens_) {
    EXPECT_EQ(node_.outcome(token).code, OutcomeCode::kOk);
    EXPECT_EQ(node_.outcome(token).integer, token == tokens_.back() ? 0 : 1);
  }
  EXPECT_EQ(node_.ports.expanded(node_.ports.held("k")).siblings.size(), kElements + 3);
}

TEST_F(LargeCollectionWithoutMajorityTest, BatchedWritesFailTogether) {
  serve_turn(AckStatus::kStored);
  serve_turn(AckStatus::kFailed);
  node_.pass_ms(2000);
  for (size_t i = 1; i < tokens_.size(); ++i) {
    EXPECT_EQ(node_.outcome(tokens_[i]).code, OutcomeCode::kNoQuorumWrite);
  }
}

TEST_F(LargeCollectionWithoutMajorityTest, NewWritesGoToALeaderOnceAMajorityIsBack) {
  node_.shard().set_alive(2, true, node_.now);
  node_.submit(put("d"));
  EXPECT_FALSE(node_.ports.take<LeaderMessage>().empty());
}

}  // namespace
}  // namespace kindred
