#include "replication/coordinator/write/leaderless_writes.h"

#include <gtest/gtest.h>

#include <string_view>
#include <utility>
#include <vector>

#include "replication/types/collections/elements.h"
#include "replication/types/element_request.h"
#include "replication/types/list/list_commands.h"
#include "replication/types/zset/sorted_set.h"
#include "tests/unit/node/node.h"

namespace kindred {

using namespace types;

namespace {

using What = ElementRequest::What;

bool goes_on(uint8_t type, What what, std::vector<std::string_view> arguments,
             uint64_t cursor = 0) {
  ElementRequest request;
  request.type = type;
  request.what = what;
  request.arguments = std::move(arguments);
  request.cursor = cursor;
  return leaderless_mode(node_test::Node::modify(
             Modification::kElements, 0, encode_request(request))) != LeaderlessMode::kRefused;
}

TEST(LeaderlessWrites, AllowUnconditionalWrites) {
  const std::string score = score_bytes(1);
  EXPECT_TRUE(goes_on(kTypeHash, What::kPut, {"f", "1"}));
  EXPECT_TRUE(goes_on(kTypeHash, What::kRemove, {"f"}));
  EXPECT_TRUE(goes_on(kTypeString, What::kPutVersion, {"f", "1"}));
  EXPECT_TRUE(goes_on(kTypeString, What::kRemoveVersion, {"f"}));
  EXPECT_TRUE(goes_on(kTypeSet, What::kPut, {"m"}));
  EXPECT_TRUE(goes_on(kTypeSet, What::kRemove, {"m"}));
  EXPECT_TRUE(goes_on(kTypeSortedSet, What::kAddScored, {score, "m"}));
  EXPECT_TRUE(goes_on(kTypeSortedSet, What::kAddScored, {score, "m"}, score_flag::kCountChanged));
  EXPECT_TRUE(goes_on(kTypeList, What::kPush, {"e"}));
  EXPECT_TRUE(goes_on(kTypeList, What::kPush, {"e"}, push_flag::kAtFirst));
}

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
    ElementRequest put;
    put.what = What::kPut;
    put.arguments = {"f", value};
    node.submit(Node::modify(Modification::kElements, 0, encode_request(put)));
  }
  ASSERT_EQ(node.ports.take<Fetch>().size(), 1U);  // The second request is queued.
  node.reown({1, 3, 2}, node.epoch() + 1);
  for (int batch = 0; batch < 2; ++batch) {
    node.answer(node.ports.take<Fetch>().at(0), State(), FetchStatus::kNoHint);
    node.ack(node.ports.take<Replicate>().at(0));
    node.run_leaders();
  }
  const State held = node.ports.held("k");
  ASSERT_EQ(held.siblings.size(), 1U);
  EXPECT_TRUE(held.siblings[0].value.bytes().ends_with("last"));
}

TEST(LeaderlessWrites, ExcludeWritesThatDependOnCurrentState) {
  const std::string score = score_bytes(1);
  EXPECT_FALSE(goes_on(kTypeHash, What::kPutIfAbsent, {"f", "1"}));
  EXPECT_FALSE(goes_on(kTypeHash, What::kIncrement, {"f"}));
  EXPECT_FALSE(goes_on(kTypeSet, What::kTake, {}));
  EXPECT_FALSE(goes_on(kTypeSortedSet, What::kRemove, {"m"}));
  EXPECT_FALSE(goes_on(kTypeList, What::kPush, {"e"}, push_flag::kIfListExists));
  for (const What what :
       {What::kPop, What::kSetAt, What::kInsertAt, What::kRemoveEqual, What::kTrim}) {
    EXPECT_FALSE(goes_on(kTypeList, what, {"e", "f"}));
  }
  for (const uint64_t option :
       {score_flag::kIfAbsent, score_flag::kIfPresent, score_flag::kIfGreater, score_flag::kIfLess,
        score_flag::kIncrement}) {
    EXPECT_FALSE(goes_on(kTypeSortedSet, What::kAddScored, {score, "m"}, option)) << option;
  }
}

}  // namespace
}  // namespace kindred
