#include "plugins/buffer/buffered_engine.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdlib>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "plugins/api/sync_marks.h"
#include "plugins/buffer/write_log.h"
#include "plugins/rocksdb/rocksdb_engine.h"
#include "tests/decorators/fault_engine.h"

namespace kindred::plugins::buffer {
namespace {

constexpr std::size_t kEver = 1'000'000;

/// Puts a 4 KiB write buffer in front of an engine with injectable faults.
class BufferedEngineTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = testing::TempDir() + "/kindred-buffer-XXXXXX";
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    options_.dir = name;
    options_.settings = {{"buffer-bytes", "4096"}};
    open();
  }
  void TearDown() override {
    engine_.reset();
    std::filesystem::remove_all(options_.dir);
  }

  void open() {
    EngineFactory factory = rocks::rocksdb_engine_factory();
    factory.open = [this, open = factory.open](const OpenOptions& options) {
      OpenedEngine opened = open(options);
      opened.engine = std::make_unique<FaultEngine>(std::move(opened.engine), plan_);
      return opened;
    };
    OpenedEngine opened = with_buffer(factory).open(options_);
    ASSERT_TRUE(opened.status.ok()) << opened.status.text();
    engine_ = std::move(opened.engine);
  }
  void refuse() {
    plan_->fail_next(EngineCall::kApply, kEver, {Status(StatusCode::kNoSpace, "full"), false});
  }
  Status put(const std::string& key, const std::string& value) {
    WriteBatch batch;
    batch.put(key, value);
    return engine_->apply(batch, Durability::kGroup);
  }
  std::string get(const std::string& key) {
    std::string value;
    const Status status = engine_->get(key, &value);
    return status.ok() ? value : status.text();
  }
  size_t logs() const {
    const std::string dir = options_.dir + "/write-log";
    size_t count = 0;
    if (std::filesystem::exists(dir)) {
      for ([[maybe_unused]] const auto& entry : std::filesystem::directory_iterator(dir)) {
        ++count;
      }
    }
    return count;
  }

  OpenOptions options_;
  std::shared_ptr<FaultPlan> plan_ = std::make_shared<FaultPlan>();
  std::unique_ptr<Engine> engine_;
};

TEST_F(BufferedEngineTest, LeavesNoLogBehindAnOrderlyClose) {
  ASSERT_TRUE(put("a", "1").ok());
  EXPECT_EQ(logs(), 1U);
  EXPECT_TRUE(engine_->close().ok());
  EXPECT_EQ(logs(), 0U);
  open();
  EXPECT_EQ(get("a"), "1");
}

TEST_F(BufferedEngineTest, UnflushedWritesSurviveARestart) {
  refuse();
  ASSERT_TRUE(put("a", "1").ok());
  ASSERT_TRUE(put("a", "2").ok());
  EXPECT_FALSE(engine_->close().ok()) << "the engine refused";
  engine_.reset();
  EXPECT_EQ(logs(), 1U);
  open();  // The engine still rejects writes, but all data is readable.
  EXPECT_EQ(get("a"), "2");
  plan_->clear();
  EXPECT_TRUE(engine_->close().ok());
  EXPECT_EQ(logs(), 0U);
  open();
  EXPECT_EQ(get("a"), "2");
}

TEST_F(BufferedEngineTest, ALogStaysListedUntilAllOlderOnesAreRemoved) {
  refuse();
  ASSERT_TRUE(put("a", std::string(5000, '1')).ok());
  ASSERT_TRUE(put("a", "2").ok());
  engine_.reset();
  ASSERT_EQ(logs(), 2U);
  options_.is_established = true;
  open();
  const std::string oldest = log_path(options_.dir + "/write-log", 1);
  std::filesystem::remove(oldest);
  std::filesystem::create_directory(oldest);  // unlink() fails for a directory.
  plan_->clear();
  EXPECT_FALSE(engine_->close().ok());
  SyncedFiles listed(options_.dir + kListOfWriteLogs);
  ASSERT_TRUE(listed.load().ok());
  EXPECT_TRUE(listed.entries().contains(2));
}

TEST_F(BufferedEngineTest, RefusesWhileItsEngineDoesAndLosesNothing) {
  refuse();
  std::vector<std::string> kept;
  Status status;
  for (int i = 0; i < 1000 && status.ok(); ++i) {
    const std::string key = "key " + std::to_string(i);
    status = put(key, std::string(100, 'x'));
    if (status.ok()) {
      kept.push_back(key);
    }
  }
  EXPECT_EQ(status.code, StatusCode::kNoSpace) << "the buffer has an end";
  EXPECT_GT(kept.size(), 10U);
  plan_->clear();
  EXPECT_TRUE(put("later", "1").ok()) << "the engine takes writes again";
  for (const std::string& key : kept) {
    ASSERT_EQ(get(key).size(), 100U) << key;
  }
}

TEST_F(BufferedEngineTest, ReturnsTheNewestValue) {
  for (const char* key : {"a", "b", "c", "d"}) {
    ASSERT_TRUE(put(key, "old").ok());
  }
  ASSERT_TRUE(engine_->erase("x", "y").ok());  // This flushes the buffer.
  ASSERT_TRUE(put("b", "new").ok());
  ASSERT_TRUE(put("bb", "new").ok());
  WriteBatch batch;
  batch.remove("c");
  ASSERT_TRUE(engine_->apply(batch, Durability::kAsync).ok());
  std::string seen;
  EXPECT_TRUE(engine_
                  ->scan("a", "e",
                         [&](std::string_view key, std::string_view value) {
                           seen.append(key).append("=").append(value).append(" ");
                           return true;
                         })
                  .ok());
  EXPECT_EQ(seen, "a=old b=new bb=new d=old ");
}

// Recently written or read keys are served without calling the engine.
TEST_F(BufferedEngineTest, ServesStoredRecordsFromTheCache) {
  ASSERT_TRUE(put("a", "1").ok());
  ASSERT_TRUE(engine_->erase("x", "y").ok());  // This flushes the buffer and clears the cache.
  EXPECT_EQ(get("a"), "1");
  plan_->fail_next(EngineCall::kGet, kEver, {Status(StatusCode::kIoError, "asked"), false});
  EXPECT_EQ(get("a"), "1") << "it was read";
  ASSERT_TRUE(put("a", "2").ok());
  const std::string copy = options_.dir + "-copy";
  ASSERT_TRUE(engine_->checkpoint(copy).ok());  // This flushes the buffer.
  EXPECT_EQ(get("a"), "2") << "it was written";
  EXPECT_EQ(get("b"), "I/O error: asked");
  std::filesystem::remove_all(copy);
}

// The engine may lose an unlogged write, so the cache must not keep serving it.
TEST_F(BufferedEngineTest, AnswersNothingFromMemoryThatWasNotLogged) {
  WriteBatch batch;
  batch.put("a", "1");
  ASSERT_TRUE(engine_->apply(batch, Durability::kNone).ok());
  const std::string copy = options_.dir + "-copy";
  ASSERT_TRUE(engine_->checkpoint(copy).ok());  // This flushes the buffer.
  plan_->fail_next(EngineCall::kGet, kEver, {Status(StatusCode::kIoError, "asked"), false});
  EXPECT_EQ(get("a"), "I/O error: asked");
  std::filesystem::remove_all(copy);
}

}  // namespace
}  // namespace kindred::plugins::buffer
