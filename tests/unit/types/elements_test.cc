#include "replication/types/collections/elements.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <random>
#include <string>
#include <vector>

#include "replication/types/data_type.h"
#include "tests/unit/types/key_replica.h"
#include "tests/unit/types/nearly_full_key.h"

namespace kindred::elements_test {

using namespace types;

namespace {

TEST(Elements, AddsSurviveANetworkPartition) {
  KeyReplica a(1);
  KeyReplica b(2);
  EXPECT_EQ(a.set({"milk", "1", "bread", "2"}), "2");
  exchange(a, b);
  a.set({"milk", "3"});
  a.set({"eggs", "6"});
  b.set({"salt", "1"});
  EXPECT_EQ(b.call({"HDEL", "k", "bread", "nothing"}), "1");
  exchange(a, b);
  EXPECT_EQ(a.shown(), "eggs=6 milk=3 salt=1");
}

TEST(Elements, RemovalAffectsOnlyObservedVersions) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "old"});
  exchange(a, b);
  b.call({"HDEL", "k", "f"}, kNowMs + 1);
  a.set({"f", "new"});
  exchange(a, b);
  EXPECT_EQ(b.shown(), "f=new");
}

TEST(Elements, DeleteAffectsOnlyObservedElements) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "1", "g", "1"});
  exchange(a, b);
  EXPECT_EQ(b.simple(Modification::kDelete, 0, kNowMs + 1).integer, 1);
  EXPECT_EQ(b.shown(), "");
  a.set({"h", "1"});
  exchange(a, b);
  EXPECT_EQ(b.shown(), "h=1");
}

TEST(Elements, SetReplacesOlderElementsOnAllReplicas) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "1"});
  Operation set;
  set.modification = Modification::kSet;
  set.value = Value::borrowed("text");
  b.run(set, kNowMs + 1);
  // After SET and DEL on one replica, the old hash of another replica must not come back.
  KeyReplica lagging = a;
  KeyReplica deleting = b;
  deleting.simple(Modification::kDelete);
  exchange(lagging, deleting);
  EXPECT_EQ(lagging.shown(), "");
  exchange(a, b);
  EXPECT_EQ(a.shown(), "");
  ASSERT_NE(winner(a.state, kNowMs), nullptr);
  EXPECT_EQ(winner(a.state, kNowMs)->value.bytes(), "text");
}

TEST(Elements, ExpiryRemovesEarlierWrites) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "1"});
  exchange(a, b);
  EXPECT_EQ(a.simple(StringCall::kExpire, kNowMs + 100).integer, 1);
  b.set({"g", "1"}, kNowMs + 50);   // Replica b has not seen the TTL.
  b.set({"h", "1"}, kNowMs + 150);  // This is written after the key expires.
  exchange(a, b);
  EXPECT_EQ(a.shown(kNowMs + 99), "f=1 g=1 h=1");
  EXPECT_EQ(a.shown(kNowMs + 100), "h=1");
}

TEST(Elements, WritesFromAFastClockStillExpire) {
  KeyReplica a(1);
  a.set({"f", "1"}, kNowMs + 500);
  a.simple(StringCall::kExpire, kNowMs + 100);
  EXPECT_EQ(a.shown(kNowMs + 600), "");
}

TEST(Elements, ExpiredElementsStayExpired) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "1"});
  exchange(a, b);
  a.simple(StringCall::kExpire, kNowMs + 100);
  b.set({"g", "1"}, kNowMs + 50);
  a.set({"h", "1"}, kNowMs + 200);
  exchange(a, b);
  EXPECT_EQ(a.shown(kNowMs + 200), "h=1");
}

TEST(Elements, RemovingTheLastElementClearsTheTtl) {
  KeyReplica a(1);
  a.set({"f", "1"});
  a.simple(StringCall::kExpire, kNowMs + 100);
  EXPECT_EQ(collection_of(a.state, kNowMs)->expire_at_ms, kNowMs + 100);
  EXPECT_EQ(a.run({"HDEL", "k", "f"}).effects, effect::kRemoved);
  // A leftover TTL would expire elements that an isolated replica adds.
  EXPECT_TRUE(a.state.siblings.empty());
  a.set({"g", "1"});
  EXPECT_EQ(a.shown(kNowMs + 200), "g=1");
  EXPECT_EQ(collection_of(a.state, kNowMs)->expire_at_ms, 0U);
}

TEST(Elements, OneReplicaCannotExpireAKeyThatAQuorumKeeps) {
  KeyReplica quorum(1);
  KeyReplica part(2);
  quorum.set({"a", "1"});
  quorum.simple(StringCall::kExpire, kNowMs + 100);
  exchange(quorum, part);
  quorum.simple(StringCall::kPersist);
  quorum.set({"b", "1"}, kNowMs + 10);
  EXPECT_EQ(part.call({"HSET", "k", "c", "1"}, kNowMs + 200, ReadCoverage::kPart), "1");
  EXPECT_EQ(part.shown(kNowMs + 200), "c=1");
  exchange(quorum, part);
  EXPECT_EQ(part.shown(kNowMs + 200), "a=1 b=1 c=1");
}

TEST(Elements, ALeftoverTtlSparesNewElements) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "1"});
  exchange(a, b);
  a.simple(StringCall::kExpire, kNowMs + 1000);
  b.simple(Modification::kDelete);
  exchange(a, b);
  EXPECT_EQ(a.shown(), "");
  EXPECT_EQ(a.set({"g", "1"}), "1");
  EXPECT_EQ(a.shown(kNowMs + 2000), "g=1");
}

TEST(Elements, ExpireOnARecreatedKeyRevivesNothing) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"old", "1"});
  exchange(a, b);
  a.simple(StringCall::kExpire, kNowMs + 100);
  b.set({"new", "1"}, kNowMs + 150);
  exchange(a, b);
  EXPECT_EQ(a.shown(kNowMs + 200), "new=1");
  EXPECT_EQ(a.simple(StringCall::kExpire, kNowMs + 9000, kNowMs + 200).integer, 1);
  EXPECT_EQ(a.shown(kNowMs + 300), "new=1");
  EXPECT_EQ(a.shown(kNowMs + 9000), "");
}

TEST(Elements, WritesAfterExpiryAreVisible) {
  for (uint64_t late_ms = 0; late_ms < 3; ++late_ms) {
    KeyReplica a(1);
    a.set({"f", "1"});
    a.simple(StringCall::kExpire, kNowMs + 100);
    EXPECT_EQ(a.set({"g", "1", "h", "2"}, kNowMs + 100 + late_ms), "2");
    EXPECT_EQ(a.shown(kNowMs + 100 + late_ms), "g=1 h=2");
  }
}

TEST(Elements, ExpireOnAStringIgnoresDeadElements) {
  KeyReplica a(1);
  a.set({"f", "1"});
  a.simple(StringCall::kExpire, kNowMs + 100);
  NewVersion version;
  version.dot = {stamp_at_ms(kNowMs + 200), 1};
  version.value = Value::copied("x");
  apply_put(a.state, ClientContext{}, version.dot, &version);
  EXPECT_EQ(living_strings(a.state, kNowMs + 300), 1U);
  apply_expiry(a.state, 1, stamp_at_ms(kNowMs + 300), kNowMs + 9000, kNowMs + 300);
  EXPECT_FALSE(collection_of(a.state, kNowMs + 300));
  EXPECT_EQ(winner(a.state, kNowMs + 300)->value.bytes(), "x");
}

TEST(Elements, TooManyAreRefusedAndNothingChanges) {
  KeyReplica a(1);
  a.call({"SADD", "k", "7", "8", "9"});
  NearlyFullKey full(a.state, kElementsMax);
  EXPECT_EQ(full.call({"SADD", "k", "7", "8"}), "0");
  const Digest before = full.digest();
  EXPECT_EQ(full.call({"SADD", "k", "7", "one more"}), failure_text(OutcomeCode::kTooManyElements));
  EXPECT_EQ(full.digest(), before);
}

TEST(Elements, TheNewerTypeWinsAConflict) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.call({"SADD", "k", "member"});
  b.set({"f", "1"});
  EXPECT_EQ(b.run({"SADD", "k", "x"}).code, OutcomeCode::kWrongType);
  exchange(a, b);
  EXPECT_EQ(collection_of(a.state, kNowMs)->type, kTypeHash);
  EXPECT_EQ(a.run({"SADD", "k", "x"}).code, OutcomeCode::kWrongType);
  a.call({"HDEL", "k", "f"});
  EXPECT_FALSE(collection_of(a.state, kNowMs));
}

TEST(Elements, CanAllBeReplaced) {
  KeyReplica a(1);
  KeyReplica b(2);
  a.set({"f", "1"});
  b.call(replace_step(kTypeSet, {"x", "y"}), kNowMs + 1);
  exchange(a, b);
  EXPECT_EQ(a.shown(kNowMs + 1, kTypeSet), "x= y=");
  EXPECT_EQ(a.shown(kNowMs + 1), "");
}

/// Compares random requests with a std::map, on small collections and on large, indexed ones.
class ElementMapModelTest : public testing::TestWithParam<int> {};

TEST_P(ElementMapModelTest, RandomRequestsMatchStdMap) {
  std::mt19937 random(static_cast<unsigned>(GetParam()));
  KeyReplica copy(1);
  std::map<std::string, std::string> expected;
  const auto name = [&] {
    return "n" + std::to_string(random() % static_cast<unsigned>(GetParam()));
  };
  for (int i = 0; i < 2'000; ++i) {
    std::vector<std::string> names(1 + random() % 8);
    std::generate(names.begin(), names.end(), name);
    const std::string value = std::to_string(i);
    Words arguments;
    int64_t changed = 0;
    if (random() % 2 == 0) {
      for (const std::string& one : names) {
        changed += expected.insert_or_assign(one, value).second ? 1 : 0;
        arguments.insert(arguments.end(), {one, value});
      }
      ASSERT_EQ(copy.set(arguments), std::to_string(changed));
    } else {
      arguments = {"HDEL", "k"};
      for (const std::string& one : names) {
        changed += static_cast<int64_t>(expected.erase(one));
        arguments.push_back(one);
      }
      ASSERT_EQ(copy.call(arguments), std::to_string(changed));
    }
    const std::vector<Element> all = Elements(copy.state, kTypeHash, kNowMs).all();
    ASSERT_EQ(all.size(), expected.size());
    for (const Element& element : all) {
      ASSERT_EQ(expected.at(std::string(element.name)), element.value);
    }
  }
}

INSTANTIATE_TEST_SUITE_P(FewAndMany, ElementMapModelTest, testing::Values(3, 20, 500));

TEST(Elements, AScanReturnsEveryRemainingElement) {
  KeyReplica copy(1);
  std::vector<std::string> names;
  for (int i = 0; i < 1'000; ++i) {
    names.push_back("member:" + std::to_string(i));
  }
  Words add = {"SADD", "k"};
  add.insert(add.end(), names.begin(), names.end());
  copy.call(add);
  std::map<std::string, int> met;
  std::string cursor = "0";
  int pages = 0;
  do {
    const Words page = reply_items(copy.run({"SSCAN", "k", cursor, "COUNT", "10"}));
    cursor = page.at(0);
    for (size_t i = 1; i < page.size(); ++i) {
      ++met[page[i]];
    }
    ++pages;
    copy.call({"SREM", "k", names.at(static_cast<size_t>(pages))});
  } while (cursor != "0");
  EXPECT_GE(pages, 90);
  for (size_t i = static_cast<size_t>(pages) + 1; i < names.size(); ++i) {
    EXPECT_EQ(met[names[i]], 1) << names[i];
  }
}

TEST(Elements, RandomPopsRemoveElements) {
  KeyReplica copy(1);
  copy.call({"SADD", "k", "a", "b", "c"});
  Words taken = reply_items(copy.run({"SPOP", "k", "2"}));
  EXPECT_EQ(taken.size(), 2U);
  EXPECT_EQ(copy.call({"SCARD", "k"}), "1");
  taken.push_back(copy.call({"SPOP", "k", "5"}));
  std::ranges::sort(taken);
  EXPECT_EQ(taken, (Words{"a", "b", "c"}));
  EXPECT_EQ(copy.call({"SPOP", "k", "5"}), "");
}

}  // namespace
}  // namespace kindred::elements_test
