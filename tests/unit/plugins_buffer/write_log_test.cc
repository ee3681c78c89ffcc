#include "plugins/buffer/write_log.h"

#include <fcntl.h>
#include <gtest/gtest.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <vector>

namespace kindred::plugins::buffer {
namespace {

class WriteLogTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string name = testing::TempDir() + "/kindred-write-log-XXXXXX";
    ASSERT_NE(::mkdtemp(name.data()), nullptr);
    dir_ = name;
    path_ = log_path(dir_, 7);
    ends_ = write_anew({"a", "b", "c"}, /*syncs=*/true);
  }
  /// Writes a new log with one batch per key. Returns the end offset of each batch.
  std::vector<uint64_t> write_anew(const std::vector<std::string>& written, bool syncs) {
    std::filesystem::remove(path_);
    std::unique_ptr<WriteLog> log;
    EXPECT_TRUE(WriteLog::create(path_, &log).ok());
    std::vector<uint64_t> ends;
    for (const std::string& key : written) {
      WriteBatch batch;
      batch.put(key, "value");
      batch.remove("another");
      EXPECT_TRUE(log->append(batch).ok());
      EXPECT_TRUE(!syncs || log->sync(log->bytes()).ok());
      ends.push_back(log->bytes());
    }
    return ends;
  }
  void TearDown() override { std::filesystem::remove_all(dir_); }

  /// Replays the log and returns its keys, concatenated.
  std::string keys(bool tolerate_corruption, Status* status) {
    std::string found;
    *status = read_log(path_, {.must_exist = true, .salvages = tolerate_corruption},
                       [&](const WriteBatch& batch) {
                         EXPECT_EQ(batch.size(), 2U);
                         EXPECT_EQ(batch[0].value, "value");
                         EXPECT_EQ(batch[1].kind, WriteBatch::Kind::kDelete);
                         found += batch[0].key;
                       });
    return found;
  }
  void damage(uint64_t at) {
    std::fstream file(path_, std::ios::in | std::ios::out | std::ios::binary);
    file.seekg(static_cast<std::streamoff>(at));
    const char byte = static_cast<char>(file.get() ^ 1);
    file.seekp(static_cast<std::streamoff>(at));
    file.put(byte);
  }
  void zero(uint64_t at, uint64_t size) {
    std::fstream file(path_, std::ios::in | std::ios::out | std::ios::binary);
    file.seekp(static_cast<std::streamoff>(at));
    file << std::string(size, '\0');
  }

  std::string dir_;
  std::string path_;
  std::vector<uint64_t> ends_;
};

TEST_F(WriteLogTest, ReplaysAppendedBatches) {
  Status status;
  EXPECT_EQ(keys(false, &status), "abc");
  EXPECT_TRUE(status.ok()) << status.text();
  std::vector<std::string> paths;
  EXPECT_TRUE(list_logs(dir_, &paths).ok());
  EXPECT_EQ(paths, std::vector<std::string>{path_});
  EXPECT_EQ(log_number(path_), 7U);
}

TEST_F(WriteLogTest, EndsWhereACrashLeftOutASector) {
  const std::string key(2000, 'b');
  for (uint64_t sector = 0; sector < 5; ++sector) {
    const std::vector<uint64_t> ends = write_anew({"a", key}, /*syncs=*/false);
    const uint64_t begin = std::max(ends[0], SyncMark::kBytes + 512 * sector);
    zero(begin, 512 - begin % 512);
    Status status;
    ASSERT_EQ(keys(false, &status), "a");
    ASSERT_TRUE(status.ok()) << status.text();
  }
}

TEST_F(WriteLogTest, StopsAtATruncatedUnsyncedTail) {
  const std::vector<uint64_t> ends = write_anew({"a", "b", "c"}, /*syncs=*/false);
  for (uint64_t bytes = ends[2] - 1; bytes >= ends[1]; --bytes) {
    std::filesystem::resize_file(path_, bytes);
    Status status;
    ASSERT_EQ(keys(false, &status), "ab");
    ASSERT_TRUE(status.ok()) << status.text();
  }
}

TEST_F(WriteLogTest, DetectsTruncationOfSyncedData) {
  for (uint64_t bytes = ends_[2] - 1; bytes >= ends_[1]; --bytes) {
    std::filesystem::resize_file(path_, bytes);
    Status status;
    keys(false, &status);
    ASSERT_EQ(status.code, StatusCode::kCorruption) << bytes;
    ASSERT_EQ(keys(true, &status), "ab");
    ASSERT_TRUE(status.ok()) << status.text();
  }
}

TEST_F(WriteLogTest, ReportsAFlippedBitInAnyBatch) {
  for (uint64_t at = SyncMark::kBytes; at < ends_[2]; ++at) {
    damage(at);
    Status status;
    keys(false, &status);
    ASSERT_EQ(status.code, StatusCode::kCorruption) << at;
    damage(at);
  }
}

TEST_F(WriteLogTest, DetectsZerosInPlaceOfSyncedBatches) {
  for (const uint64_t begin : {ends_[1], ends_[0], uint64_t{SyncMark::kBytes}, uint64_t{0}}) {
    zero(begin, ends_[2] - begin);
    Status status;
    keys(false, &status);
    EXPECT_EQ(status.code, StatusCode::kCorruption) << begin;
  }
}

TEST_F(WriteLogTest, SurvivesTheLossOfEitherSlotOfItsMark) {
  for (const uint64_t slot : {size_t{0}, SyncMark::kBytes / 2}) {
    ends_ = write_anew({"a", "b", "c"}, /*syncs=*/true);
    zero(slot, 512);
    Status status;
    EXPECT_EQ(keys(false, &status), "abc");
    EXPECT_TRUE(status.ok()) << status.text();
    zero(ends_[0], ends_[2] - ends_[0]);
    keys(false, &status);
    EXPECT_EQ(status.code, StatusCode::kCorruption) << "the other slot lags by at most one sync";
  }
}

TEST_F(WriteLogTest, DamageToOneSlotOfAListOfFilesDoesNotBringBackAnOlderList) {
  for (const uint64_t slot : {size_t{0}, SyncMark::kBytes / 2}) {
    SyncedFiles written(path_);
    ASSERT_TRUE(written.set(1, {10, 11}).ok());
    ASSERT_TRUE(written.set(1, {20, 21}).ok());
    zero(slot, 512);
    SyncedFiles read(path_);
    ASSERT_TRUE(read.load().ok());
    EXPECT_TRUE(read.entries() == written.entries()) << slot;
  }
}

TEST_F(WriteLogTest, AListOfFilesFromAnEarlierRunIsSavedBeforeAFileIsDeleted) {
  ASSERT_TRUE(SyncedFiles(path_).set(1, {}).ok());
  SyncedFiles list(path_);
  ASSERT_TRUE(list.load().ok());
  std::filesystem::remove(path_);  // A power failure could undo an unsynced write in this way.
  ASSERT_TRUE(list.remove(2).ok());
  EXPECT_TRUE(SyncedFiles(path_).load().ok());
}

TEST_F(WriteLogTest, ADirectoryThatCouldNotBeSyncedIsNotKept) {
  const std::string dir = path_ + ".directory";
  rlimit usual{};
  ASSERT_EQ(::getrlimit(RLIMIT_NOFILE, &usual), 0);
  const rlimit none{0, usual.rlim_max};
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &none), 0);
  const int error = make_synced_directory(dir, 0700);
  ASSERT_EQ(::setrlimit(RLIMIT_NOFILE, &usual), 0);
  EXPECT_EQ(error, EMFILE);
  EXPECT_FALSE(std::filesystem::exists(dir));
}

TEST_F(WriteLogTest, AnEmptyLogIsDamagedOnlyIfItWasSynced) {
  std::filesystem::resize_file(path_, 0);
  Status status;
  keys(false, &status);
  EXPECT_EQ(status.code, StatusCode::kCorruption);
  EXPECT_TRUE(read_log(path_, {}, [](const WriteBatch&) { FAIL(); }).ok());
}

// A reused file has valid records of an earlier log where a new one has zeros.
TEST_F(WriteLogTest, IgnoresTheRecordsOfAnEarlierLog) {
  std::string earlier;
  ASSERT_TRUE(read_stored_file(path_, &earlier).ok());
  const uint64_t end = write_anew({"x"}, /*syncs=*/true).back();
  ASSERT_EQ(write_all_at(File(path_, O_WRONLY), earlier.substr(end), end), 0);
  Status status;
  EXPECT_EQ(keys(false, &status), "x");
  EXPECT_TRUE(status.ok()) << status.text();
}

TEST_F(WriteLogTest, ReportsDamageBeforeIntactBatches) {
  for (uint64_t at = ends_[0]; at < ends_[1]; ++at) {
    damage(at);
    Status status;
    keys(false, &status);
    ASSERT_EQ(status.code, StatusCode::kCorruption) << at;
    ASSERT_EQ(keys(true, &status), "ac") << "what can be read is kept";
    ASSERT_TRUE(status.ok());
    damage(at);
  }
}

TEST_F(WriteLogTest, PowerLossIsNotCorruption) {
  const std::vector<uint64_t> ends = write_anew({"a", "b", "c"}, /*syncs=*/false);
  zero(ends[0], ends[1] - ends[0]);  // "b" never reached the device, "c" did
  Status status;
  EXPECT_EQ(keys(false, &status), "a");
  EXPECT_TRUE(status.ok()) << status.text();
}

TEST_F(WriteLogTest, ReplaysLargeRecords) {
  const std::string path = log_path(dir_, 8);
  std::unique_ptr<WriteLog> log;
  ASSERT_TRUE(WriteLog::create(path, &log).ok());
  for (size_t kilobytes = 1; kilobytes <= 1024; kilobytes *= 2) {
    WriteBatch batch;
    batch.put("k", std::string(kilobytes << 10, 'v'));
    ASSERT_TRUE(log->append(batch).ok());
  }
  size_t replayed = 0;
  EXPECT_TRUE(read_log(path, {}, [&](const WriteBatch&) { ++replayed; }).ok());
  EXPECT_EQ(replayed, 11U);
}

TEST_F(WriteLogTest, DoesNotParseValuesAsRecords) {
  std::string bytes(std::filesystem::file_size(path_), 0);
  std::ifstream(path_, std::ios::binary)
      .read(bytes.data(), static_cast<std::streamsize>(bytes.size()));
  const std::string path = log_path(dir_, 8);
  std::unique_ptr<WriteLog> log;
  ASSERT_TRUE(WriteLog::create(path, &log).ok());
  WriteBatch batch;
  batch.put("k", bytes);  // The value is itself a valid log.
  ASSERT_TRUE(log->append(batch).ok());
  std::filesystem::resize_file(path, log->bytes() - 1);
  size_t replayed = 0;
  EXPECT_TRUE(read_log(path, {.salvages = true}, [&](const WriteBatch&) { ++replayed; }).ok());
  EXPECT_EQ(replayed, 0U);
}

}  // namespace
}  // namespace kindred::plugins::buffer
