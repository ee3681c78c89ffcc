#include "server/storage/salvage.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <string>
#include <vector>

#include "plugins/rocksdb/rocksdb_engine.h"
#include "protocol/record/key.h"
#include "replication/ring/slot.h"
#include "replication/types/collections/stored_collection.h"
#include "server/storage/layout.h"
#include "server/storage/paged/engine_page_reader.h"
#include "server/storage/paged/page_batches.h"
#include "tests/unit/storage/store_fixture.h"

namespace kindred {
namespace {

constexpr uint32_t kPartitions = 16;

class SalvageTest : public testing::Test {
 protected:
  SalvageTest() {
    std::string pattern = testing::TempDir() + "kindred-salvage-XXXXXX";
    EXPECT_NE(::mkdtemp(pattern.data()), nullptr);
    root_ = pattern;
    EXPECT_TRUE(
        registry_.register_engine("rocksdb", plugins::rocks::rocksdb_engine_factory()).ok());
    options_.dir = root_ + "/engine";
    options_.host_layout = storage::kHostLayout;
  }
  ~SalvageTest() override { std::filesystem::remove_all(root_); }

  std::string root_;
  plugins::Registry registry_;
  plugins::OpenOptions options_;
};

std::string stored_name(const KeyRef& key) {
  std::string stored;
  record::encode_stored_key(key, &stored);
  return stored;
}

plugins::Status write_large_set(plugins::Engine& engine, const KeyRef& key, pages::FileId file) {
  storage::EnginePageReader reader(engine);
  const auto cache = std::make_shared<pages::PageCache>(reader, size_t{1} << 20);
  types::StoredCollection stored(types::Collection(set_state(1000)), *cache, file);
  std::string bytes;
  record::encode_record(key, stored.head(), &bytes);
  plugins::WriteBatch batch;
  storage::add_pages(stored_name(key), stored.publish(), &batch);
  batch.put(stored_name(key), bytes);
  return engine.apply(batch, plugins::Durability::kAsync);
}

// Salvage must keep every kind of record. A replica without its reaping round mark would look
// stale, and its salvaged data would be erased.
TEST_F(SalvageTest, RecordsHintsRoundMarksAndLogsAreKept) {
  const KeyRef record = record::make_key("key", kPartitions);
  KeyRef hint = record;
  hint.hint_for = 7;
  const KeyRef mark = KeyRef::round_mark(record.partition, kPartitions);
  const KeyRef log = KeyRef::log_record(record.partition, kPartitions, (uint64_t{1} << 32) | 2);
  const std::vector<std::string> names = {stored_name(record), stored_name(hint), stored_name(mark),
                                          stored_name(log)};
  {
    plugins::OpenedEngine opened = registry_.open("rocksdb", options_);
    ASSERT_TRUE(opened.status.ok()) << opened.status.text();
    plugins::WriteBatch batch;
    for (const std::string& name : names) {
      batch.put(name, "of " + name);
    }
    ASSERT_TRUE(opened.engine->apply(batch, plugins::Durability::kGroup).ok());
    ASSERT_TRUE(opened.engine->close().ok());
  }
  const storage::Salvage salvage = storage::salvage_engine(registry_, "rocksdb", options_).value();
  EXPECT_EQ(salvage.records, names.size());
  EXPECT_EQ(salvage.ranges_lost, 0U);
  EXPECT_TRUE(std::filesystem::exists(salvage.quarantine_dir));
  const storage::Salvage again = storage::salvage_engine(registry_, "rocksdb", options_).value();
  EXPECT_NE(again.quarantine_dir, salvage.quarantine_dir) << "within the same second";
  plugins::OpenedEngine opened = registry_.open("rocksdb", options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  for (const std::string& name : names) {
    std::string value;
    EXPECT_TRUE(opened.engine->get(name, &value).ok());
    EXPECT_EQ(value, "of " + name);
  }
  EXPECT_TRUE(opened.engine->close().ok());
}

TEST_F(SalvageTest, ACollectionKeepsItsReadablePages) {
  const KeyRef intact = record::make_key("intact", kPartitions);
  const KeyRef damaged = record::make_key("damaged", kPartitions);
  {
    const plugins::OpenedEngine opened = registry_.open("rocksdb", options_);
    ASSERT_TRUE(write_large_set(*opened.engine, damaged, 1).ok());
    const record::StoredKeyRange rows = record::kind_range(record::StoredKind::kPage);
    std::string page;
    ASSERT_TRUE(opened.engine
                    ->scan(rows.begin, rows.end,
                           [&page](std::string_view key, std::string_view) {
                             page = key;
                             return true;  // The last page is a leaf.
                           })
                    .ok());
    ASSERT_TRUE(opened.engine->put(page, "damage", plugins::Durability::kAsync).ok());
    ASSERT_TRUE(write_large_set(*opened.engine, intact, 2).ok());
  }
  EXPECT_EQ(storage::salvage_engine(registry_, "rocksdb", options_).value().ranges_lost, 1U);
  const plugins::OpenedEngine opened = registry_.open("rocksdb", options_);
  std::string bytes;
  State state;
  ASSERT_TRUE(opened.engine->get(stored_name(damaged), &bytes).ok());
  ASSERT_TRUE(record::decode_record(damaged, bytes, &state));
  storage::EnginePageReader reader(*opened.engine);
  const auto cache = std::make_shared<pages::PageCache>(reader, 0);
  size_t readable = 0;
  pages::Inspection read{.visit = [&readable](Sibling&&) { ++readable; }};
  types::StoredCollection::open(state, *cache).value().primary().inspect(&read);
  ASSERT_EQ(read.gaps.size(), 1U);
  EXPECT_GT(readable, 0U);
  EXPECT_EQ(readable + read.gaps.front().count, 1000U);
  ASSERT_TRUE(opened.engine->get(stored_name(intact), &bytes).ok());
  ASSERT_TRUE(record::decode_record(intact, bytes, &state));
  ASSERT_TRUE(storage::OfflineCollections(*opened.engine).expand(&state));
  EXPECT_EQ(state, set_state(1000));
}

}  // namespace
}  // namespace kindred
