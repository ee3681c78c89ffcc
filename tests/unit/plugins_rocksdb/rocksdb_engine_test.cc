#include "plugins/rocksdb/rocksdb_engine.h"

#include <gtest/gtest.h>

#include <fcntl.h>
#include <sys/uio.h>
#include <unistd.h>
#include <cstdlib>
#include <filesystem>
#include <future>
#include <string>
#include <utility>

namespace kindred::plugins::rocks {
namespace {

class RocksdbEngineTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_NE(::mkdtemp(options_.dir.data()), nullptr); }
  void TearDown() override { std::filesystem::remove_all(options_.dir); }

  OpenOptions options_{.dir = testing::TempDir() + "/kindred-rocksdb-XXXXXX",
                       .settings = {{"write-buffer-bytes", "262144"}, {"compression", "none"}}};
};

TEST_F(RocksdbEngineTest, SortedLoadIsOrderedWithOtherWritesAcrossARestart) {
  OpenedEngine opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  for (const char* key : {"a", "b", "c", "d"}) {
    ASSERT_TRUE(opened.engine->put(key, "1", Durability::kAsync).ok());
  }
  WriteBatch loaded;
  loaded.put("a", "2");
  loaded.remove("b");
  loaded.put("c", "2");
  const Status status = opened.engine->load_sorted([&](WriteBatch* batch) {
    *batch = std::exchange(loaded, WriteBatch());
    return !batch->empty();
  });
  ASSERT_TRUE(status.ok()) << status.text();
  ASSERT_TRUE(opened.engine->put("c", "3", Durability::kAsync).ok());
  ASSERT_TRUE(opened.engine->close().ok());

  opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  std::string found;
  const auto collect = [&](std::string_view key, std::string_view value) {
    found.append(key).append(value);
    return true;
  };
  ASSERT_TRUE(opened.engine->scan("", "", collect).ok());
  EXPECT_EQ(found, "a2c3d1");
}

TEST_F(RocksdbEngineTest, CompactionOfTwoDistantKeysNeedsLittleSpace) {
  options_.settings.emplace_back("compaction-bytes-max", "1048576");
  const OpenedEngine opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  std::atomic<bool> stop = false;
  for (int number = 10'000; number < 13'000; ++number) {
    const std::string value(10'000, 'v');
    ASSERT_TRUE(opened.engine->put(std::to_string(number), value, Durability::kNone).ok());
  }
  ASSERT_TRUE(opened.engine->compact(&stop).ok());
  ASSERT_TRUE(opened.engine->put("10000", "first", Durability::kNone).ok());
  ASSERT_TRUE(opened.engine->put("12999", "last", Durability::kNone).ok());

  const auto disk_bytes = [this] {
    uintmax_t bytes = 0;
    for (const auto& file : std::filesystem::directory_iterator(options_.dir)) {
      std::error_code deleted;
      const uintmax_t size = file.file_size(deleted);
      bytes += deleted ? 0 : size;
    }
    return bytes;
  };
  const uintmax_t before = disk_bytes();
  uintmax_t peak = before;
  auto compacted = std::async(std::launch::async, [&] { return opened.engine->compact(&stop); });
  while (compacted.wait_for(std::chrono::milliseconds(1)) != std::future_status::ready) {
    peak = std::max(peak, disk_bytes());
  }
  EXPECT_TRUE(compacted.get().ok());
  EXPECT_LT(peak - before, 4U << 20);
}

TEST_F(RocksdbEngineTest, NonBlockingReadUsesTheKernelsCacheButNotTheDisk) {
  OpenedEngine opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  WriteBatch loaded;
  loaded.put("cached", std::string(50'000, 'c'));
  loaded.put("huge", std::string(1'000'000, 'h'));
  ASSERT_TRUE(opened.engine
                  ->load_sorted([&](WriteBatch* batch) {
                    *batch = std::exchange(loaded, WriteBatch());
                    return !batch->empty();
                  })
                  .ok());
  ASSERT_TRUE(opened.engine->close().ok());  // Loading fills the block cache in RocksDB 9.
  opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  std::string value;
  ASSERT_TRUE(opened.engine->get("d", &value).not_found());  // This opens the table file.

  PinnedValue pinned;
  EXPECT_EQ(opened.engine->try_get("huge", &pinned), TryGet::kWouldBlock);
  const int file = ::open((options_.dir + "/CURRENT").c_str(), O_RDONLY | O_CLOEXEC);
  const iovec first{value.assign(1, 0).data(), 1};
  const bool is_supported = ::preadv2(file, &first, 1, 0, RWF_NOWAIT) == 1;
  ::close(file);
  EXPECT_EQ(opened.engine->try_get("cached", &pinned),
            is_supported ? TryGet::kFound : TryGet::kWouldBlock);
}

// RocksDB opens only 16 table files at startup. Ascending keys produce many more, because files
// that do not overlap are not merged.
TEST_F(RocksdbEngineTest, NonBlockingReadOfAnUnopenedTableFileReturnsNoWrongValue) {
  const std::string value(100'000, 'v');
  OpenedEngine opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  for (int key = 100; key < 300; ++key) {
    ASSERT_TRUE(opened.engine->put(std::to_string(key), value, Durability::kGroup).ok());
  }
  ASSERT_TRUE(opened.engine->close().ok());

  opened = open_rocksdb_engine(options_);
  ASSERT_TRUE(opened.status.ok()) << opened.status.text();
  for (int key = 100; key < 300; ++key) {
    PinnedValue pinned;
    if (opened.engine->try_get(std::to_string(key), &pinned) != TryGet::kWouldBlock) {
      ASSERT_EQ(pinned.view().size(), value.size()) << "key " << key;
    }
  }
}

}  // namespace
}  // namespace kindred::plugins::rocks
