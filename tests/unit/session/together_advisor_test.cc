#include "server/session/procedures/together_advisor.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace kindred::together_advisor_test {

using testing::ElementsAre;
using testing::EndsWith;
using testing::HasSubstr;
using Names = std::vector<std::string>;

session::CommonPrefix prefix_of(const Names& names, uint8_t database = 0) {
  session::CommonPrefix prefix;
  for (const std::string& name : names) {
    prefix.add(database, name);
  }
  return prefix;
}

TEST(CommonPrefix, EndsAtAColonOrAWord) {
  EXPECT_EQ(prefix_of({"bull:mail:wait", "", "bull:mail:17", "bull:mail:"}).text(), "bull:mail:");
  EXPECT_EQ(prefix_of({"rq:queue:default", "rq:queues"}).text(), "rq:");
  EXPECT_EQ(prefix_of({"account:17", "account:12"}).text(), "account:");
  EXPECT_EQ(prefix_of({"account17", "account12"}).text(), "account");
  EXPECT_EQ(prefix_of({"user_anna", "user_andy"}).text(), "user_");
  EXPECT_EQ(prefix_of({"jobs", "jobs:working"}).text(), "jobs");
  EXPECT_EQ(prefix_of({"source", "sink"}).text(), "");
  EXPECT_EQ(prefix_of({"{a}x", "{b}x"}).text(), "");
}

TEST(CommonPrefix, FormsAValidPatternOfOneDatabase) {
  EXPECT_EQ(prefix_of({"a:*:1", "a:*:2"}).text(), "a:");
  const std::string name(1000, ':');
  session::CommonPrefix prefix = prefix_of({name, name});
  EXPECT_TRUE(validate_pattern(full_pattern(1, std::string(prefix.text()) + '*')));
  prefix.add(1, name);
  EXPECT_EQ(prefix.text(), "");
}

TEST(CommonPrefix, HasAStemForEachFirstWord) {
  const auto stems = [](const Names& names) { return prefix_of(names).stems(); };
  EXPECT_THAT(stems({"bull:mail:wait", "", "bull:sms:17"}), ElementsAre("bull:*"));
  EXPECT_THAT(stems({"queues", "queue:default", "un_acked"}),
              ElementsAre("queues", "queue:*", "un_acked"));
  EXPECT_THAT(stems({"job17", "huey.results", "12:a", "b*c"}),
              ElementsAre("job*", "huey.*", "12:*", "b*"));
  for (const char* name : {"a:{tag}", "17", "*", "fe0c5d1a-77b2-4c1e-9a40"}) {
    EXPECT_THAT(stems({"a:1", name, "a:2"}), ElementsAre()) << name;
  }
}

class TogetherAdvisorTest : public testing::Test {
 protected:
  static constexpr uint32_t kThreshold = session::TogetherAdvisor::kThreshold;

  TogetherAdvisorTest() {
    advisor_.set_log([this](std::string_view line) { lines_.emplace_back(line); });
  }
  void record(const std::string& prefix, uint32_t times = kThreshold, uint8_t database = 0) {
    for (uint32_t i = 0; i < times; ++i) {
      advisor_.record(prefix_of({prefix + "1", prefix + "2"}, database), database, keyspaces_,
                      now_ms_);
    }
  }

  session::TogetherAdvisor advisor_;
  Keyspaces keyspaces_;
  uint64_t now_ms_ = 0;
  Names lines_;
};

TEST_F(TogetherAdvisorTest, LogsAFrequentPrefixOnce) {
  for (int window = 0; window < 2; ++window, now_ms_ += session::TogetherAdvisor::kWindowMs) {
    record("rare:", kThreshold - 1);
    record("a:", 2 * kThreshold);
    record("a:narrower:");
  }
  EXPECT_THAT(lines_, ElementsAre(EndsWith("database 0: KEYSPACE SET a:* TOGETHER 0")));
}

TEST_F(TogetherAdvisorTest, PrefersAWiderPrefixThatIsInRegularUse) {
  record("rq:", kThreshold / 2);
  record("rq:job:");
  record("bull:", 1);
  record("bull:mail:");
  EXPECT_THAT(lines_, ElementsAre(HasSubstr("SET rq:* "), HasSubstr("SET bull:mail:* ")));
}

TEST_F(TogetherAdvisorTest, FindsAFrequentPrefixAmongManyRareOnes) {
  for (int i = 0; i < 3000; ++i) {
    record(std::to_string(i) + ":", 1);
    record("hot:", i > 1000 && i % 10 == 0 ? 1 : 0);
  }
  EXPECT_THAT(lines_, ElementsAre(HasSubstr("SET hot:* ")));
}

TEST_F(TogetherAdvisorTest, OffersAStemAndItsFrequentPrefixesForColocation) {
  advisor_.set_quiet(true);
  record("bull:mail:");
  record("bull:sms:", kThreshold - 1);
  record("rare:", kThreshold - 1);
  EXPECT_THAT(advisor_.take_contended(), ElementsAre(Names{"bull:*"}, Names{"bull:mail:*"}));
  EXPECT_THAT(advisor_.take_contended(), ElementsAre());
  EXPECT_THAT(lines_, ElementsAre());
}

TEST_F(TogetherAdvisorTest, LimitsTheNumberOfMessages) {
  for (size_t i = 0; i < 2 * session::TogetherAdvisor::kPatternsMax; ++i) {
    now_ms_ += session::TogetherAdvisor::kWindowMs;
    record(std::to_string(i) + ":");
  }
  EXPECT_EQ(lines_.size(), session::TogetherAdvisor::kPatternsMax);
}

TEST_F(TogetherAdvisorTest, PreservesTheSettingsOfTheKeys) {
  keyspaces_ = {{.pattern = "*", .replicas = 5, .ttl_ms = 9},
                {.pattern = "a:*", .replicas = 2, .read = 1, .together = 2},
                {.pattern = "b:x:*", .together = 0}};
  record("a:");
  record("b:x:");
  record("b:");
  record("b:", kThreshold, 3);
  ASSERT_THAT(lines_, ElementsAre(EndsWith("SET a:* n 2 r 1 TOGETHER 0"),
                                  EndsWith("SET b:* ttl 9 TOGETHER 0"),
                                  EndsWith("database 3: KEYSPACE SET b:* TOGETHER 0")));
  EXPECT_THAT(lines_[1], HasSubstr("such as b:x:*"));
}

TEST_F(TogetherAdvisorTest, EscapesUnsafeBytes) {
  record("a \n\"$\xff:");
  EXPECT_THAT(lines_, ElementsAre(EndsWith(R"(SET "a\x20\x0a\x22\x24\xff:*" TOGETHER 0)")));
}

}  // namespace kindred::together_advisor_test
