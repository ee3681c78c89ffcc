#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "replication/membership/formation/formation.h"

namespace kindred::membership_test {

using namespace membership;

namespace {

using testing::HasSubstr;

Address address_of(uint64_t node) {
  return {"127.0.0.1", static_cast<uint16_t>(17000 + node)};
}

/// The node with id `node` in its first directory.
Member member(uint64_t node) {
  Member listed;
  listed.id = node;
  listed.directory = 100 + node;
  listed.client_address = {"127.0.0.1", 7000};
  listed.peer_address = address_of(node);
  return listed;
}

Promise promise_to(uint64_t node) {
  return {node, 100 + node, address_of(node)};
}

/// Tests the decisions of node 5 when nodes 3, 5 and 8 list each other as seeds.
class FormationRules : public testing::Test {
 protected:
  static constexpr uint64_t kNowUs = 10'000'000;

  static std::vector<Address> all() { return {address_of(3), address_of(5), address_of(8)}; }

  static Hello hello(const Member& from, const Promise& promise) {
    return {{from.id, from.directory, 0}, true, from.peer_address, from, all(), promise};
  }
  void hears(uint64_t node, const Promise& promise = {}) {
    formation_.heard(address_of(node), hello(member(node), promise), kNowUs);
  }
  template <typename Wanted>
  Wanted decides(const Promise& own = {}) {
    formation_.watch(own);
    const FormationDecision decision = formation_.decide(own, kNowUs);
    EXPECT_TRUE(std::holds_alternative<Wanted>(decision)) << decision.index();
    const Wanted* wanted = std::get_if<Wanted>(&decision);
    return wanted ? *wanted : Wanted{};
  }

  Formation formation_{member(5), all()};
};

TEST_F(FormationRules, NothingHappensBeforeAllAreHeard) {
  hears(3);
  EXPECT_EQ(decides<FormationWait>().reason, "no answer yet from 127.0.0.1:17008");
  hears(8);
  formation_.lost(address_of(3));
  EXPECT_EQ(decides<FormationWait>().reason, "no answer yet from 127.0.0.1:17003");
}

TEST_F(FormationRules, StaleHellosAreIgnored) {
  hears(3);
  hears(8);
  const FormationDecision decision = formation_.decide({}, kNowUs + Formation::kFreshUsMax + 1);
  EXPECT_TRUE(std::holds_alternative<FormationWait>(decision));
}

TEST_F(FormationRules, PromisesToTheLowestId) {
  hears(3);
  hears(8);
  EXPECT_EQ(decides<FormationPromise>().promise, promise_to(3));
}

TEST_F(FormationRules, SkipsCandidatesThatPromisedAnotherNode) {
  hears(3, promise_to(1));
  hears(8);
  EXPECT_THAT(decides<FormationWait>().reason,
              HasSubstr("to form the cluster yet from node 0000000000000003"));
}

TEST_F(FormationRules, RequiresAllPromisesForTheCurrentDirectory) {
  hears(3, promise_to(5));
  hears(8, {5, 999, address_of(5)});
  EXPECT_THAT(decides<FormationWait>().reason,
              HasSubstr("to form the cluster yet from node 0000000000000008"));
  hears(8, promise_to(5));
  EXPECT_EQ(decides<FormationReady>().members.size(), 3u);
}

TEST_F(FormationRules, NodeThatPromisedNeverFormsACluster) {
  hears(3, promise_to(5));
  hears(8, promise_to(5));
  decides<FormationWait>(promise_to(3));
}

TEST_F(FormationRules, PromiseIsKeptWhileItsCandidateIsViable) {
  hears(3);
  hears(8);
  EXPECT_THAT(decides<FormationWait>(promise_to(8)).reason,
              HasSubstr("will form the cluster once"));
}

TEST_F(FormationRules, PromiseMovesOnceItsNodePromisedAnother) {
  hears(3);
  hears(8, promise_to(3));
  EXPECT_EQ(decides<FormationPromise>(promise_to(8)).promise, promise_to(3));
}

TEST_F(FormationRules, PromiseMovesOnceItsDirectoryIsGone) {
  hears(3);
  hears(8);
  Promise gone = promise_to(8);
  gone.node = 2;
  gone.directory = 102;  // was at the address where node 8 is now
  EXPECT_EQ(decides<FormationPromise>(gone).promise, promise_to(3));
}

TEST_F(FormationRules, PromiseStaysWhileItsNodeIsUnresponsive) {
  hears(3);
  hears(8);
  EXPECT_THAT(decides<FormationWait>(promise_to(1)).reason,
              HasSubstr("127.0.0.1:17001, which does not answer"));
}

TEST_F(FormationRules, ExistingClusterPreventsFormation) {
  hears(3, promise_to(5));
  hears(8, promise_to(5));
  Hello member_of_one = hello(member(8), {});
  member_of_one.sender.cluster = 77;
  formation_.heard(address_of(8), member_of_one, kNowUs);
  EXPECT_THAT(decides<FormationWait>().reason, HasSubstr("is in cluster 000000000000004d"));
}

TEST_F(FormationRules, LowestIdRestartsToBreakADeadlock) {
  hears(6);
  formation_ = Formation(member(5), {address_of(8)});
  Hello bound = hello(member(8), promise_to(5));
  bound.seeds = {};
  formation_.heard(address_of(8), bound, kNowUs);
  decides<FormationRenewal>(Promise{8, 555, address_of(8)});

  formation_ = Formation(member(9), {address_of(8)});
  formation_.heard(address_of(8), bound, kNowUs);
  EXPECT_THAT(decides<FormationWait>(Promise{8, 555, address_of(8)}).reason,
              HasSubstr("will restart cluster formation"));
}

TEST_F(FormationRules, IgnoresHellosFromALostDirectory) {
  hears(3);
  hears(8);
  Member renewed = member(8);
  renewed.id = 4;
  renewed.directory = 400;
  formation_.heard(address_of(8), hello(renewed, {}), kNowUs);
  EXPECT_TRUE(formation_.is_superseded(108));
  hears(8);
  EXPECT_TRUE(formation_.is_node_of_closure(4, kNowUs));
  EXPECT_FALSE(formation_.is_node_of_closure(8, kNowUs));
}

TEST_F(FormationRules, TwoNodesAtOneAddressAreAMistake) {
  hears(3, promise_to(5));
  Member twin = member(8);
  twin.peer_address = address_of(3);
  formation_.heard(address_of(8), hello(twin, promise_to(5)), kNowUs);
  EXPECT_THAT(decides<FormationWait>().reason, HasSubstr("two nodes announce themselves as"));
}

}  // namespace
}  // namespace kindred::membership_test
