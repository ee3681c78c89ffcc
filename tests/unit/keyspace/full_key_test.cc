#include "replication/keyspace/full_key.h"

#include <gtest/gtest.h>

#include "replication/keyspace/keyspace.h"

namespace kindred {
namespace {

bool round_trips(DatabaseId database, SlotIndex slot, std::string_view name) {
  const std::string key = full_key(database, slot, name);
  return database_of(key) == database && key_slot(key) == slot && key_name(key) == name;
}

TEST(FullKey, EverySlotHasBothPrefixes) {
  for (SlotIndex slot = 0; slot < kSlotCount; ++slot) {
    ASSERT_TRUE(round_trips(1, slot, "\1name")) << slot;
    ASSERT_TRUE(round_trips(17, slot, "name")) << slot;
  }
}

TEST(FullKey, EveryDatabaseHasKeysAndPatterns) {
  for (unsigned index = 0; index < kDatabases; ++index) {
    const auto id = static_cast<DatabaseId>(index);
    EXPECT_TRUE(round_trips(id, 77, "")) << index;
    EXPECT_TRUE(round_trips(id, 77, "a{b}")) << index;
    EXPECT_TRUE(round_trips(id, 77, full_key(200, 77, "forged"))) << index;
    EXPECT_TRUE(validate_pattern(full_pattern(id, "a*"))) << index;
    EXPECT_TRUE(fits(full_pattern(id, "a*"), full_key(id, 77, "ab"))) << index;
    EXPECT_FALSE(fits(full_pattern(id, "*"), full_key(id ^ 16, 77, "ab"))) << index;
  }
}

TEST(FullKey, TheShortPrefixKeepsItsStoredForm) {
  EXPECT_EQ(full_key(15, 0, "k"), std::string("\xff\xfeKdb\x0f{\0\0}k", 11));
  const std::string name = "\xff\xfeKdb\x20{ab}k";
  EXPECT_EQ(full_key(0, key_slot(name), name), name);
  EXPECT_TRUE(round_trips(0, key_slot(name), name));
}

}  // namespace
}  // namespace kindred
