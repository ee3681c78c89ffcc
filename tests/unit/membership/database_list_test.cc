#include <gtest/gtest.h>

#include "replication/membership/changes/key_edits.h"

namespace kindred::membership {
namespace {

TEST(DatabaseList, AFlushAffectsOnlyItsOwnDatabases) {
  ClusterConfig config;
  flush_databases(only_database(3), 100, &config);
  EXPECT_EQ(config.database_numbered(200), 200);
  for (DatabaseId id = 0; id < kBasicDatabases; ++id) {
    flush_databases(only_database(id), 200, &config);
  }
  EXPECT_EQ(config.database(200).flush_stamp, 0U);

  flush_databases(kAllDatabases, 300, &config);
  EXPECT_TRUE(config.databases.empty());
  flush_databases(only_database(3), 400, &config);
  EXPECT_EQ(config.database(200).flush_stamp, 300U);
}

}  // namespace
}  // namespace kindred::membership
