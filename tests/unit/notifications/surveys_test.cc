#include "replication/survey/surveys.h"

#include <gtest/gtest.h>

#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kindred::survey {
namespace {

/// Acts as node 1 of a cluster whose node 2 is up and whose node 3 is down.
class SurveysTest : public testing::Test {
 protected:
  SurveysTest() {
    surveys_.set_members(1, {{2, true}, {3, false}});
    surveys_.serve(Topic::kStatus, [](NodeId, const Request& request, const Respond& respond) {
      respond(request.body);
    });
  }

  uint64_t ask(Question question) {
    question.body = "own";
    question.deadline_us = 1'000'000;
    const uint64_t id = surveys_.ask(std::move(question), [this](Answers answers, uint64_t) {
      results_.push_back(std::move(answers));
    });
    surveys_.tick(0);
    return id;
  }
  void answer(NodeId from, uint64_t id, std::string body, Topic topic = Topic::kStatus) {
    surveys_.receive(from, Reply{id, topic, std::move(body)}, 0);
  }

  std::vector<NodeId> recipients_;
  std::vector<Answers> results_;
  Surveys surveys_{/*id_seed=*/6, [this](std::span<const NodeId> nodes, const Message&) {
                     recipients_.insert(recipients_.end(), nodes.begin(), nodes.end());
                   }};
};

TEST_F(SurveysTest, EndsOnceWhenAllLiveMembersHaveAnswered) {
  const uint64_t id = ask({});
  answer(2, id - 1, "stale");
  answer(9, id, "stranger");
  EXPECT_TRUE(results_.empty());
  answer(2, id, "peer");
  answer(2, id, "duplicate");
  ASSERT_EQ(results_.size(), 1U);
  EXPECT_EQ(results_[0], (Answers{{1, "own"}, {2, "peer"}}));
  surveys_.tick(1);
  EXPECT_EQ(surveys_.next_deadline_us(), kNever);
}

TEST_F(SurveysTest, RepeatsTheRequestAndOmitsSilentMembersAtTheDeadline) {
  ask({});
  surveys_.set_members(1, {{2, true}, {3, true}});
  surveys_.tick(999'999);
  EXPECT_EQ(recipients_, (std::vector<NodeId>{2, 2, 3}));
  EXPECT_TRUE(results_.empty());
  surveys_.tick(1'000'000);
  EXPECT_EQ(results_.at(0), (Answers{{1, "own"}}));
}

TEST_F(SurveysTest, BacksOffWhileAMemberIsSilent) {
  ask({.repeat_us = 2'000, .backs_off = true});
  surveys_.tick(2'000);
  EXPECT_EQ(recipients_.size(), 2U);
  while (results_.empty()) {
    surveys_.tick(surveys_.next_deadline_us());
  }
  EXPECT_LT(recipients_.size(), 30U);
}

TEST_F(SurveysTest, ASurveyOfOneNodeInvolvesNoOther) {
  ask({.nodes = {1}});
  EXPECT_TRUE(recipients_.empty());
  EXPECT_EQ(results_.size(), 1U);
  answer(2, ask({.nodes = {2}}), "peer");
  EXPECT_EQ(results_.at(1), (Answers{{2, "peer"}}));
}

TEST_F(SurveysTest, DoesNotWaitForAMemberThatWentDown) {
  ask({});
  surveys_.set_members(1, {{2, false}, {3, false}});
  EXPECT_EQ(surveys_.next_deadline_us(), 0U);
  surveys_.tick(1);
  EXPECT_EQ(results_.size(), 1U);
}

TEST_F(SurveysTest, OmitsTheAnswerOfAMemberThatHasBeenRemovedSince) {
  surveys_.set_members(1, {{2, true}, {3, true}});
  const uint64_t id = ask({});
  answer(2, id, "removed");
  surveys_.set_members(1, {{3, true}});
  answer(3, id, "peer");
  EXPECT_EQ(results_.at(0), (Answers{{1, "own"}, {3, "peer"}}));
}

TEST_F(SurveysTest, AnOrderedRequestIsNeverRepeated) {
  const uint64_t id = ask({.topic = Topic::kWorkers, .nodes = {2}});
  surveys_.tick(999'999);
  surveys_.tick(1'000'000);
  EXPECT_EQ(recipients_.size(), 1U);
  EXPECT_TRUE(surveys_.is_overdue(2));
  answer(2, id, "late", Topic::kWorkers);
  EXPECT_FALSE(surveys_.is_overdue(2));
  EXPECT_EQ(results_.size(), 1U);
}

TEST_F(SurveysTest, ACallbackMayCancelItsSurvey) {
  uint64_t id = 0;
  id = ask({.nodes = {2}, .on_answer = [&](NodeId, std::string_view, uint64_t) {
              surveys_.cancel(id);
              return true;
            }});
  answer(2, id, "peer");
  surveys_.tick(1'000'000);
  EXPECT_TRUE(results_.empty());
}

}  // namespace
}  // namespace kindred::survey
