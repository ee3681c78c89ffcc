// For each versioning rule, the shortest history that would lose an acknowledged write or return a
// wrong one without it (docs/design/testing.md).

#include <gmock/gmock.h>

#include <string>
#include <vector>

#include "replication/causal/state.h"
#include "replication/causal/write.h"

namespace kindred {
namespace {

constexpr ActorId kAlice = 1;
constexpr ActorId kBob = 2;
constexpr ActorId kCarol = 3;
constexpr ActorId kAliceReborn = 4;

NewVersion version(Dot dot, const std::string& value) {
  NewVersion result;
  result.dot = dot;
  result.value = Value::copied(value);
  return result;
}

ClientContext put(State& state, const ClientContext& context, Dot dot, const std::string& value) {
  const NewVersion one = version(dot, value);
  apply_put(state, context, dot, &one);
  return context_of_put(context, state, dot);
}

void remove(State& state, const ClientContext& context, Dot dot) {
  apply_put(state, context, dot, nullptr);
}

void set(State& state, Dot dot, const std::string& value) {
  const NewVersion one = version(dot, value);
  apply_register(state, dot, &one);
}

std::vector<std::string> values(const State& state) {
  std::vector<std::string> result;
  for (const Sibling& sibling : state.siblings) {
    result.emplace_back(sibling.value.bytes());
  }
  return result;
}

using testing::ElementsAre;
using testing::IsEmpty;

// A replica that has lost writes must use a new actor, or its version vector would cover the lost
// writes.
TEST(VersionScenarios, RolledBackReplicaNeedsANewActor) {
  State forgotten;
  put(forgotten, {}, Dot{10, kAlice}, "acknowledged by others");
  State same_actor;
  put(same_actor, {}, Dot{20, kAlice}, "after the rollback");
  // The acknowledged write is lost.
  EXPECT_THAT(values(merge(forgotten, same_actor)), ElementsAre("after the rollback"));

  State new_actor;
  put(new_actor, {}, Dot{20, kAliceReborn}, "after the rollback");
  EXPECT_THAT(values(merge(forgotten, new_actor)),
              ElementsAre("acknowledged by others", "after the rollback"));
}

// Plain writes replicate the full state. A new version alone would carry a version vector that
// covers the omitted siblings.
TEST(VersionScenarios, ReplicationNeedsTheFullState) {
  State coordinator;
  put(coordinator, {}, Dot{10, kAlice}, "first");
  put(coordinator, {}, Dot{20, kAlice}, "second");
  State delta = coordinator;
  delta.siblings.erase(delta.siblings.begin());
  const State replica = merge(State{}, delta);
  EXPECT_THAT(values(merge(replica, coordinator)), ElementsAre("second"));  // "first" is lost
  EXPECT_THAT(values(merge(merge(State{}, coordinator), coordinator)),
              ElementsAre("first", "second"));
}

// DPUT's context covers its own dot, not the same actor's earlier versions that its client never
// saw.
TEST(VersionScenarios, ContextOfAPutIsExact) {
  State state;
  put(state, {}, Dot{10, kAlice}, "another client's");
  const ClientContext mine = put(state, {}, Dot{20, kAlice}, "mine");
  put(state, mine, Dot{30, kAlice}, "mine again");
  EXPECT_THAT(values(state), ElementsAre("another client's", "mine again"));
}

// A version that a write's context covers is dropped even if it arrives after that write.
TEST(VersionScenarios, CoveredVersionIsDroppedWhenItArrivesLate) {
  State first;
  const ClientContext seen = put(first, {}, Dot{10, kAlice}, "replaced");
  State elsewhere;
  put(elsewhere, seen, Dot{20, kBob}, "new");
  EXPECT_THAT(values(merge(elsewhere, first)), ElementsAre("new"));
}

// The actor breaks ties between equal timestamps, so an acknowledgement must report the full dot.
TEST(VersionScenarios, ActorBreaksTimestampTies) {
  State held;
  set(held, Dot{10, kCarol}, "older");
  State late;
  set(late, Dot{10, kAlice}, "newer");
  // The replica reports this higher dot, so the write is repeated.
  EXPECT_GT(held.highest_dot(), (Dot{10, kAlice}));
  const CausalContext first_try = late.context;
  const NewVersion again = version(Dot{11, kAlice}, "newer");
  apply_restamp(late, first_try, again.dot, &again);
  EXPECT_THAT(values(merge(held, late)), ElementsAre("newer"));
}

// The reported dot must include the siblings, or GET would return an older DPUT with a higher
// timestamp.
TEST(VersionScenarios, HighestDotIncludesSiblings) {
  State held;
  put(held, {}, Dot{100, kAlice}, "older version");
  EXPECT_TRUE(held.floor.is_zero());
  EXPECT_EQ(held.highest_dot(), (Dot{100, kAlice}));
}

// A write that is repeated with a higher timestamp covers only what its first attempt covered.
TEST(VersionScenarios, RepeatedWriteDoesNotCoverAConcurrentOne) {
  State state;
  set(state, Dot{10, kAlice}, "register");
  const CausalContext first_try = state.context;
  State other;
  put(other, {}, Dot{15, kBob}, "in between");
  state = merge(state, other);
  const NewVersion again = version(Dot{20, kAlice}, "register");
  apply_restamp(state, first_try, again.dot, &again);
  EXPECT_THAT(values(state), ElementsAre("in between", "register"));
}

// The floor is stored, so a losing SET stays hidden after a client that never saw it deletes the
// winner.
TEST(VersionScenarios, AStaleRegisterStaysUnderTheFloor) {
  State stale;
  set(stale, Dot{8, kAlice}, "stale");
  State winner;
  set(winner, Dot{10, kBob}, "winner");
  const ClientContext seen = context_of_read(winner);
  State deleted = stale;
  remove(deleted, seen, Dot{20, kCarol});
  EXPECT_THAT(values(deleted), IsEmpty());
  EXPECT_THAT(values(merge(merge(winner, deleted), stale)), IsEmpty());
  EXPECT_EQ(merge(merge(winner, stale), deleted), merge(winner, merge(stale, deleted)));
}

// A DPUT concurrent with a SET is not dropped by the floor.
TEST(VersionScenarios, AConcurrentVersionSurvivesASet) {
  State one;
  put(one, {}, Dot{10, kAlice}, "version");
  State other;
  set(other, Dot{20, kBob}, "register");
  EXPECT_THAT(values(merge(one, other)), ElementsAre("version", "register"));
}

}  // namespace
}  // namespace kindred
