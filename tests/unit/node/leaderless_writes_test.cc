#include "replication/coordinator/write/leaderless_writes.h"

#include <gtest/gtest.h>

#include "tests/unit/node/node.h"

namespace kindred {

namespace {

TEST(LeaderlessWrites, KeepTheirOrderUnderANewEpoch) {
  using node_test::Node;
  core::ShardConfig config = Node::default_config();
  config.quorum.sloppy = SloppyQuorum::kYes;
  Node node({1, 2, 3}, config);
  // These reads finish in order, so the next two requests reuse their table slots in reverse.
  node.submit(Node::read());
  node.submit(Node::read());
  for (const auto& fetch : node.ports.take<Fetch>()) {
    node.answer(fetch, State());
  }
  node.shard().set_alive(2, false, node.now);
  node.shard().set_alive(3, false, node.now);
  for (const char* value : {"first", "last"}) {
    node.submit(Node::typed({.what = calls::What::kPut, .arguments = {"f", value}}));
  }
  ASSERT_EQ(node.ports.take<Fetch>().size(), 1U);  // The second request is queued.
  node.set_owners({1, 3, 2}, node.epoch() + 1);
  for (int batch = 0; batch < 2; ++batch) {
    node.answer(node.ports.take<Fetch>().at(0), State(), FetchStatus::kNoHint);
    node.ack(node.ports.take<Replicate>().at(0));
    node.run_leaders();
  }
  const State held = node.ports.held("k");
  ASSERT_EQ(held.siblings.size(), 1U);
  EXPECT_TRUE(held.siblings[0].value.bytes().ends_with("last"));
}

}  // namespace
}  // namespace kindred
