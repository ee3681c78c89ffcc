#include <gtest/gtest.h>

#include <set>

#include "replication/causal/dot.h"
#include "replication/core/replicas/local_replicas.h"

namespace kindred::core {
namespace {

// A repeated writer id would give two writes the same version, and one of them would be lost.
TEST(WriterIds, SuccessorsNameTheirNodeAndDoNotRepeat) {
  const uint64_t node_id = 0x1234'5678'9abc'def0;
  for (const uint64_t random_bits : {0ULL, 1ULL, 0x8000'0000ULL, ~0ULL, 0xfedc'ba98'7654'3210ULL}) {
    std::set<ActorId> seen_ids;
    ActorId writer_id = make_actor(node_id, random_bits);
    for (int step = 0; step < 1000; ++step) {
      ASSERT_TRUE(may_be_actor_of(node_id, writer_id));
      ASSERT_TRUE(seen_ids.insert(writer_id).second);
      writer_id = successor_of(writer_id);
    }
  }
}

TEST(WriterIds, OnlyZeroIsFollowedByZero) {
  EXPECT_EQ(successor_of(0), 0U);
  for (int bit = 0; bit < 64; ++bit) {
    EXPECT_NE(successor_of(make_actor(0, ~(1ULL << bit))), 0U);
  }
}

}  // namespace
}  // namespace kindred::core
