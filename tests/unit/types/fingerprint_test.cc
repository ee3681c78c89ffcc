#include "replication/types/execution/fingerprint.h"

#include <gtest/gtest.h>

#include "tests/unit/types/keys.h"

namespace kindred::mutation_test {

using namespace types;

namespace {

TEST(VersionFingerprint, ChangesWithEveryWriteThatIsSeen) {
  const State state = live("v");
  State rewritten = state;
  add(rewritten, {11, 1}, "v");
  State deleted;
  apply_register(deleted, {12, 1}, nullptr);
  EXPECT_EQ(version_fingerprint(state, kNowMs), version_fingerprint(live("v"), kNowMs));
  EXPECT_NE(version_fingerprint(state, kNowMs), version_fingerprint(rewritten, kNowMs));
  EXPECT_NE(version_fingerprint(missing(), kNowMs), version_fingerprint(state, kNowMs));
  EXPECT_NE(version_fingerprint(missing(), kNowMs), version_fingerprint(deleted, kNowMs))
      << "made and deleted in between";
}

TEST(VersionFingerprint, ChangesIfAnElementIsAddedAndRemovedButNotByPruning) {
  const auto write = [](State* state, const Dot& dot, Siblings left) {
    ElementsWrite elements;
    elements.left = std::move(left);
    apply_elements(*state, dot, std::move(elements));
  };
  const Sibling member{
      .dot = {}, .value = Value::copied("x"), .type = kTypeSet, .is_register = true};
  for (const Siblings& first : {Siblings(), Siblings{member}}) {
    State state;
    write(&state, {10, 1}, first);
    const State watched = state;
    Siblings more = state.siblings;
    more.push_back(member);
    write(&state, {20, 2}, more);
    write(&state, {30, 3}, watched.siblings);
    const uint64_t changed = version_fingerprint(state, kNowMs);
    EXPECT_NE(changed, version_fingerprint(watched, kNowMs));
    const ActorId in_use[] = {3};
    ASSERT_TRUE(prune(state, in_use));
    EXPECT_EQ(version_fingerprint(state, kNowMs), changed);
  }
}

TEST(VersionFingerprint, ChangesIfAValueExpires) {
  const State state = live("v", kExpiresMs);
  EXPECT_NE(version_fingerprint(state, kNowMs), version_fingerprint(state, kExpiresMs));
  EXPECT_EQ(version_fingerprint(expired("v"), kNowMs),
            version_fingerprint(expired("v"), kNowMs + 1));
}

TEST(VersionFingerprint, AMissingKeyChangesByAWriteButNotByReaping) {
  State deleted;
  apply_register(deleted, {12, 1}, nullptr);
  const uint64_t tombstone = version_fingerprint(deleted, kNowMs);
  EXPECT_TRUE(is_unchanged(tombstone, version_fingerprint(missing(), kNowMs)));
  EXPECT_FALSE(is_unchanged(version_fingerprint(missing(), kNowMs), tombstone));
  EXPECT_FALSE(is_unchanged(tombstone, version_fingerprint(live("v"), kNowMs)));

  Outcome reaped_here;
  note_reaped(/*round=*/13, &reaped_here);
  EXPECT_TRUE(is_unchanged(version_fingerprint(reaped_here, kNowMs), tombstone));
  apply_register(deleted, {14, 1}, nullptr);
  EXPECT_FALSE(
      is_unchanged(version_fingerprint(reaped_here, kNowMs), version_fingerprint(deleted, kNowMs)));
}

}  // namespace
}  // namespace kindred::mutation_test
