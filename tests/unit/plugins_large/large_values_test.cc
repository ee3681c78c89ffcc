#include "plugins/large/large_values.h"

#include <gtest/gtest.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

#include "plugins/buffer/buffered_engine.h"
#include "plugins/rocksdb/rocksdb_engine.h"
#include "tests/decorators/fault_engine.h"

namespace kindred::plugins::large {
namespace {

namespace fs = std::filesystem;

/// Stores values of 1,000 bytes or more in files, in front of an engine with injectable faults.
class LargeValuesTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = testing::TempDir() + "/kindred-large-XXXXXX";
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    root_ = name;
    engine_ = open("data");
  }
  void TearDown() override {
    engine_.reset();
    fs::remove_all(root_);
  }

  std::unique_ptr<Engine> open(const std::string& name) {
    EngineFactory factory = buffer::with_buffer(rocks::rocksdb_engine_factory());
    factory.open = [this, open = factory.open](const OpenOptions& options) {
      OpenedEngine opened = open(options);
      opened.engine = std::make_unique<FaultEngine>(std::move(opened.engine), plan_);
      return opened;
    };
    OpenOptions options;
    options.dir = root_ + "/" + name;
    options.settings = {{"file-value-bytes", "1000"}};
    OpenedEngine opened = with_large_values(factory).open(options);
    EXPECT_TRUE(opened.status.ok()) << opened.status.text();
    return std::move(opened.engine);
  }
  /// Closes and reopens the engine. A clean close removes all unreferenced files.
  void reopen() {
    EXPECT_TRUE(engine_->close().ok());
    engine_ = open("data");
  }
  Status put(const std::string& key, const std::string& value) {
    return engine_->put(key, value, Durability::kGroup);
  }
  std::string get(const std::string& key) {
    std::string value;
    const Status status = engine_->get(key, &value);
    return status.ok() ? value : status.text();
  }
  std::vector<fs::path> files(const std::string& name = "data") const {
    std::vector<fs::path> found;
    const std::string dir = root_ + "/" + name + "/large-values";
    if (fs::exists(dir)) {
      for (const fs::directory_entry& entry : fs::directory_iterator(dir)) {
        found.push_back(entry.path());
      }
    }
    return found;
  }

  const std::string large_ = std::string(5000, 'l');
  const std::string larger_ = std::string(7000, 'm');
  std::string root_;
  std::shared_ptr<FaultPlan> plan_ = std::make_shared<FaultPlan>();
  std::unique_ptr<Engine> engine_;
};

TEST_F(LargeValuesTest, OnlyLargeValuesHaveFilesAndTheyAreThereAfterARestart) {
  ASSERT_TRUE(put("small", "1").ok());
  EXPECT_TRUE(files().empty());
  ASSERT_TRUE(put("large", large_).ok());
  EXPECT_EQ(files().size(), 1U);
  reopen();
  EXPECT_EQ(get("large"), large_);
  EXPECT_EQ(get("small"), "1");
  EXPECT_EQ(files().size(), 1U);
}

TEST_F(LargeValuesTest, AFileIsDeletedWithItsValue) {
  for (const char* key : {"overwritten", "shrunk", "removed", "erased", "kept"}) {
    ASSERT_TRUE(put(key, large_).ok());
  }
  ASSERT_TRUE(put("overwritten", larger_).ok());
  ASSERT_TRUE(put("shrunk", "1").ok());
  WriteBatch batch;
  batch.remove("removed");
  ASSERT_TRUE(engine_->apply(batch, Durability::kAsync).ok());
  ASSERT_TRUE(engine_->erase("e", "f").ok());
  reopen();
  EXPECT_EQ(files().size(), 2U);
  EXPECT_EQ(get("overwritten"), larger_);
  EXPECT_EQ(get("shrunk"), "1");
  EXPECT_EQ(get("removed"), "not found");
  EXPECT_EQ(get("erased"), "not found");
  EXPECT_EQ(get("kept"), large_);
}

TEST_F(LargeValuesTest, OrphanedFilesAreRemoved) {
  ASSERT_TRUE(put("kept", large_).ok());
  const fs::path kept = files().front();
  EXPECT_TRUE(engine_->close().ok());
  // Simulate a complete file that the engine does not reference, and a half-written file.
  fs::copy_file(kept, kept.parent_path() / "17.value");
  fs::copy_file(kept, kept.parent_path() / "unfinished");
  engine_ = open("data");
  reopen();
  EXPECT_EQ(files(), std::vector<fs::path>{kept});
  ASSERT_TRUE(put("next", larger_).ok());
  EXPECT_EQ(get("kept"), large_);
  EXPECT_EQ(get("next"), larger_);
}

TEST_F(LargeValuesTest, ABatchThatTheEngineRefusesLeavesNoFile) {
  ASSERT_TRUE(put("key", large_).ok());
  plan_->fail_next(EngineCall::kApply, 1, {Status(StatusCode::kNoSpace, "full"), false});
  EXPECT_EQ(put("key", larger_).code, StatusCode::kNoSpace);
  EXPECT_EQ(files().size(), 1U);
  EXPECT_EQ(get("key"), large_);
}

TEST_F(LargeValuesTest, AWriteWhoseOutcomeIsUnknownMayShowAndHasItsFile) {
  plan_->fail_next(EngineCall::kApply, 1, {Status(StatusCode::kIoError, "lost"), true});
  EXPECT_EQ(put("key", large_).code, StatusCode::kIoError);
  EXPECT_EQ(get("key"), large_);
  reopen();
  EXPECT_EQ(get("key"), large_);
}

TEST_F(LargeValuesTest, NothingIsStoredIfNoFileCanBeWritten) {
  std::ofstream(root_ + "/data/large-values") << "in the way";
  EXPECT_EQ(put("key", large_).code, StatusCode::kIoError);
  EXPECT_EQ(get("key"), "not found");
  EXPECT_TRUE(put("key", "small").ok());
}

TEST_F(LargeValuesTest, ACheckpointKeepsItsFilesWhateverIsWrittenLater) {
  ASSERT_TRUE(put("key", large_).ok());
  ASSERT_TRUE(engine_->checkpoint(root_ + "/copy").ok());
  ASSERT_TRUE(put("key", larger_).ok());
  reopen();
  EXPECT_EQ(files().size(), 1U);
  const std::unique_ptr<Engine> copy = open("copy");
  std::string value;
  ASSERT_TRUE(copy->get("key", &value).ok());
  EXPECT_EQ(value, large_);
  EXPECT_EQ(get("key"), larger_);
}

// A value that looks like an internal file reference must be returned unchanged.
TEST_F(LargeValuesTest, AValueThatReadsAsAReferenceIsAValue) {
  ASSERT_TRUE(put("key", large_).ok());
  std::string reference;
  EXPECT_TRUE(engine_->close().ok());
  engine_.reset();
  {
    OpenOptions options;
    options.dir = root_ + "/data";
    const OpenedEngine below = buffer::with_buffer(rocks::rocksdb_engine_factory()).open(options);
    ASSERT_TRUE(below.status.ok());
    ASSERT_TRUE(below.engine->get("key", &reference).ok());
  }
  EXPECT_LT(reference.size(), 100U);
  engine_ = open("data");
  ASSERT_TRUE(put("copied", reference).ok());
  EXPECT_EQ(get("copied"), reference);
}

TEST_F(LargeValuesTest, ADamagedFileCostsOneValue) {
  for (const char* key : {"a", "b", "c"}) {
    ASSERT_TRUE(put(key, large_).ok());
  }
  std::vector<fs::path> found = files();
  fs::resize_file(*std::min_element(found.begin(), found.end()), 100);
  std::string seen;
  EXPECT_TRUE(engine_
                  ->scan("", "",
                         [&](std::string_view key, std::string_view value) {
                           seen.append(key).append(value == large_ ? "=" : "?");
                           return true;
                         })
                  .ok());
  EXPECT_EQ(seen, "a?b=c=");
  std::string value;
  EXPECT_EQ(engine_->get("a", &value).code, StatusCode::kCorruption);
}

}  // namespace
}  // namespace kindred::plugins::large
