#include "replication/types/hll/hyperloglog.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/unit/types/key_replica.h"

namespace kindred::elements_test {

using namespace types;

namespace {

HyperLogLog of(int first, int last) {
  HyperLogLog log;
  for (int i = first; i < last; ++i) {
    log.add("e" + std::to_string(i));
  }
  return log;
}

HyperLogLog read(std::string_view payload) {
  HyperLogLog log;
  EXPECT_TRUE(log.merge(payload));
  return log;
}

TEST(HyperLogLog, CountsAsRedisDoes) {
  EXPECT_EQ(of(0, 0).count(), 0U);
  EXPECT_EQ(of(0, 1).count(), 1U);
  EXPECT_EQ(of(0, 100).count(), 100U);
  EXPECT_EQ(of(0, 1000).count(), 1008U);
  EXPECT_EQ(of(0, 5000).count(), 4968U);
  EXPECT_EQ(of(0, 100'000).count(), 100'853U);
}

TEST(HyperLogLog, IsSparseWhileThatIsShort) {
  EXPECT_EQ(of(0, 0).payload().size(), 18U);
  EXPECT_EQ(of(0, 100).payload().size(), 285U);
  EXPECT_FALSE(HyperLogLog::is_dense_payload(of(0, 1000).payload()));
  EXPECT_TRUE(HyperLogLog::is_dense_payload(of(0, 5000).payload()));
  EXPECT_EQ(of(0, 5000).payload().size(), 12'304U);
}

TEST(HyperLogLog, ReadsBothEncodings) {
  for (const int count : {0, 1, 1000, 5000}) {
    const HyperLogLog log = of(0, count);
    EXPECT_EQ(read(log.payload()).registers(), log.registers()) << count;
  }
}

TEST(HyperLogLog, StaysDenseIfAnInputWasDense) {
  HyperLogLog log = read(of(0, 5000).payload());
  EXPECT_TRUE(HyperLogLog::is_dense_payload(log.payload()));
}

TEST(HyperLogLog, RefusesCorruptedPayloads) {
  const std::string good = of(0, 100).payload();
  for (const std::string& bad : {std::string("HYLL"), "XYLL" + good.substr(4), good + "x",
                                 good.substr(0, good.size() - 1), of(0, 5000).payload() + "x"}) {
    HyperLogLog log;
    EXPECT_FALSE(log.merge(bad));
  }
  EXPECT_EQ(count_of_hyperloglog("text"), kNoHyperLogLog);
  EXPECT_EQ(count_of_hyperloglog(good + "x"), kCorrupted);
}

// The remaining tests cover HyperLogLogs stored in replicated keys.

std::string add(KeyReplica& copy, Words elements) {
  elements.insert(elements.begin(), {"PFADD", "k"});
  return copy.call(elements);
}

std::optional<Sibling> shown(const KeyReplica& copy, uint64_t now_ms = kNowMs) {
  return collection_of(copy.state, now_ms);
}

int64_t count(const KeyReplica& copy) {
  return count_of_hyperloglog(shown(copy)->value.bytes());
}

TEST(HyperLogLogs, CountWhatBothSidesAdded) {
  KeyReplica a(1);
  KeyReplica b(2);
  add(a, {"x"});
  exchange(a, b);
  add(a, {"y"});
  add(b, {"z", "z2"});
  exchange(a, b);
  EXPECT_EQ(count(a), 4);
  EXPECT_EQ(add(a, {"x", "y", "z"}), "0");
  EXPECT_EQ(add(a, {"w"}), "1");
  EXPECT_EQ(a.state.siblings.size(), 1U);
  exchange(a, b);
  EXPECT_EQ(count(b), 5);
}

TEST(HyperLogLogs, AreShownAsStrings) {
  KeyReplica copy(1);
  add(copy, {"x"});
  EXPECT_EQ(shown(copy)->type, kTypeString);
  EXPECT_TRUE(HyperLogLog::is_payload(shown(copy)->value.bytes()));
  const auto size = static_cast<int64_t>(shown(copy)->value.size());
  Operation append;
  append.value = Value::borrowed("!");
  calls::set_change(&append, StringCall::kAppend);
  EXPECT_EQ(copy.run(append).integer, size + 1);
  EXPECT_FALSE(shown(copy));
  EXPECT_EQ(add(copy, {"y"}), "-INVALIDOBJ Corrupted HLL object detected");
}

TEST(HyperLogLogs, AcceptPayloadsWrittenBySet) {
  KeyReplica copy(1);
  const std::string payload = of(0, 10).payload();
  Operation set;
  set.modification = Modification::kSet;
  set.value = Value::borrowed(payload);
  set.expire_at_ms = kNowMs + 1000;
  copy.run(set);
  EXPECT_EQ(add(copy, {"e1"}), "0");
  EXPECT_EQ(add(copy, {"new"}), "1");
  EXPECT_EQ(count(copy), 11);
  EXPECT_EQ(shown(copy)->expire_at_ms, kNowMs + 1000);
  EXPECT_FALSE(shown(copy, kNowMs + 1000));
}

TEST(HyperLogLogs, RefuseOtherStringsAndTypes) {
  KeyReplica text(1);
  Operation set;
  set.modification = Modification::kSet;
  set.value = Value::borrowed("text");
  text.run(set);
  EXPECT_EQ(add(text, {"x"}), "-WRONGTYPE Key is not a valid HyperLogLog string value.");
  KeyReplica hash(1);
  hash.set({"f", "1"});
  EXPECT_EQ(add(hash, {"x"}), failure_text(OutcomeCode::kWrongType));
}

TEST(HyperLogLogs, KeepWhatAnotherSideAddedBeforeAnExpiryWasSet) {
  KeyReplica a(1);
  KeyReplica b(2);
  add(a, {"x"});
  exchange(a, b);
  add(b, {"y"});
  a.simple(StringCall::kExpire, kNowMs + 60'000, kNowMs + 5);
  exchange(a, b);
  EXPECT_EQ(count(a), 2);
  EXPECT_EQ(shown(a)->expire_at_ms, kNowMs + 60'000);
}

}  // namespace
}  // namespace kindred::elements_test
