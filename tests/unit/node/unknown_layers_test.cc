#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

// A peer may name a partition in a ring layer that this node does not know. Messages that name a
// key are not affected, because the receiver computes their partition itself.

namespace kindred {
namespace {

using namespace node_test;

class UnknownLayers : public testing::TestWithParam<uint16_t> {
 protected:
  template <typename M>
  void receive(M message) {
    message.id = 7;
    for (const Epoch epoch : {Epoch{0}, node_.epoch(), node_.epoch() + 5}) {
      if constexpr (requires { message.epoch = epoch; }) {
        message.epoch = epoch;
      }
      if constexpr (requires { message.partition = GetParam(); }) {
        message.partition = GetParam();
      }
      node_.shard().receive(2, message, node_.now);
    }
  }

  Node node_;
};

TEST_P(UnknownLayers, DoNotCrashTheNode) {
  FetchRange range;
  range.entries_max = 10;
  range.bytes_max = 1000;
  receive(range);
  receive(FetchRangeReply());
  const uint32_t root = 0;
  TreeFetch tree;
  tree.nodes = {&root, 1};
  receive(tree);
  range.digests_only = true;
  receive(range);
  receive(RoundCall());
  node_.shard().tick(node_.now);
  const ClientToken token = node_.submit(Node::put("v"));
  for (const Sent& sent : node_.ports.take<Replicate>()) {
    node_.ack(sent);
  }
  ASSERT_TRUE(node_.replied(token)) << "it serves what it knows of";
  EXPECT_EQ(node_.outcome(token).code, OutcomeCode::kOk);
}

INSTANTIATE_TEST_SUITE_P(Partitions, UnknownLayers,
                         testing::Values(uint16_t{kPartitions}, uint16_t{kPartitions + 3},
                                         uint16_t{255}, uint16_t{65535}));

}  // namespace
}  // namespace kindred
