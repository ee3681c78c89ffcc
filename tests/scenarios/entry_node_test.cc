#include "replication/health/lifecycle.h"

#include <gtest/gtest.h>

#include <vector>

namespace kindred::health {
namespace {

TEST(EntryNode, FollowsTheOrderOfPreference) {
  std::vector<EntryCandidate> worst_first = {
      {.id = 1, .lifecycle = Lifecycle::kStarting},
      {.id = 2, .lifecycle = Lifecycle::kStopping},
      {.id = 5, .lifecycle = Lifecycle::kDrained},
      {.id = 4, .refuses_writes = true},
      {.id = 3, .is_leaving = true},
      {.id = 6, .is_remote = true},
      {.id = 7, .is_bootstrapping = true},
      {.id = 8, .incarnation = 2},
      {.id = 10, .incarnation = 1},
      {.id = 9, .lifecycle = Lifecycle::kDrainRequested, .incarnation = 1},
  };
  for (; worst_first.size() > 2; worst_first.pop_back()) {
    const std::vector best_first(worst_first.rbegin(), worst_first.rend());
    EXPECT_EQ(choose_entry_node(worst_first), worst_first.back().id);
    EXPECT_EQ(choose_entry_node(best_first), worst_first.back().id);
  }
  EXPECT_EQ(choose_entry_node(worst_first), 0U);
}

}  // namespace
}  // namespace kindred::health
