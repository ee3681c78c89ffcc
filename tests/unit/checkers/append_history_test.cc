#include "tests/sim/checkers/append_history.h"

#include <gtest/gtest.h>

namespace kindred::sim {
namespace {

class AppendHistory : public testing::Test {
 protected:
  using enum KeyUse::Kind;
  using Ids = std::vector<uint32_t>;

  AppendCall& commit(uint64_t began_us, uint64_t ended_us, std::vector<KeyUse> uses) {
    return history_.emplace_back(
        AppendCall{std::move(uses), began_us, ended_us, AppendCall::Result::kCommitted});
  }
  /// Whether the history is accepted if keys 0 and 1 end with these values.
  bool accepts(const Ids& first, const Ids& second) {
    commit(100, 100, {{kRead, 0, first}, {kRead, 1, second}});
    const std::string violation = check_appends(history_);
    history_.pop_back();
    return violation.empty();
  }

  std::vector<AppendCall> history_;
};

TEST_F(AppendHistory, AllKeysShowTheSameOrder) {
  commit(1, 5, {{kAppend, 0}, {kAppend, 1}});
  commit(2, 6, {{kAppend, 0}, {kAppend, 1}});
  EXPECT_TRUE(accepts({1, 0}, {1, 0}));
  EXPECT_FALSE(accepts({0, 1}, {1, 0}));
  history_.back().predecessor = 0;
  EXPECT_FALSE(accepts({1, 0}, {1, 0}));
}

TEST_F(AppendHistory, RejectsWriteSkew) {
  commit(1, 5, {{kRead, 1}, {kAppend, 0}});
  commit(2, 6, {{kRead, 0}, {kAppend, 1}});
  EXPECT_FALSE(accepts({0}, {1}));
  history_.back().uses.front().seen = {0};
  EXPECT_TRUE(accepts({0}, {1}));
}

TEST_F(AppendHistory, RespectsRealTime) {
  commit(1, 5, {{kAppend, 0}});
  commit(5, 7, {{kRead, 0}});
  EXPECT_TRUE(accepts({0}, {}));
  history_.back().began_us = 6;
  EXPECT_FALSE(accepts({0}, {}));
}

TEST_F(AppendHistory, UnknownOutcomeIsAllOrNothing) {
  history_.push_back({{{kAppend, 0}, {kAppend, 1}}});
  EXPECT_TRUE(accepts({}, {}));
  EXPECT_TRUE(accepts({0}, {0}));
  EXPECT_FALSE(accepts({0}, {}));
  EXPECT_FALSE(accepts({0, 0}, {0, 0}));
  history_.back().result = AppendCall::Result::kAborted;
  EXPECT_FALSE(accepts({0}, {0}));
}

TEST_F(AppendHistory, PlainReadSeesWhatAnotherKeyHasShown) {
  commit(1, 9, {{kAppend, 0}, {kAppend, 1}});
  commit(2, 3, {{kRead, 0, {0}}}).guarantee = AppendCall::Guarantee::kSeesObserved;
  commit(4, 5, {{kRead, 1}}).guarantee = AppendCall::Guarantee::kSeesObserved;
  EXPECT_FALSE(accepts({0}, {0}));
  history_.back().began_us = 2;
  EXPECT_TRUE(accepts({0}, {0}));
}

TEST_F(AppendHistory, SetReplacesEarlierValuesUnlessItIsLeaderless) {
  commit(1, 2, {{kSet, 0}});
  commit(3, 6, {{kAppend, 0}, {kRead, 0, {0, 1}}});
  commit(4, 5, {{kSet, 0}});
  EXPECT_TRUE(accepts({2}, {}));
  EXPECT_FALSE(accepts({0, 1}, {}));
  history_.back().guarantee = AppendCall::Guarantee::kUnordered;
  EXPECT_TRUE(accepts({0, 1}, {}));
}

}  // namespace
}  // namespace kindred::sim
