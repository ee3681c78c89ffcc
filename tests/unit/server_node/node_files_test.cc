#include "server/node/disk/node_directory.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>

#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/record/hash.h"
#include "replication/base/bytes.h"
#include "tests/unit/membership/samples.h"

namespace kindred {

using namespace node;

namespace {

class NodeFilesTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = testing::TempDir() + "kindred-files-XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    base_ = pattern;
    directory_ = NodeDirectory::open(base_ + "/node").value();
    peer::encode_node_record(membership_test::sample_record(), &record_);
    boot_ = sync::encode_boot_record({true, "d7-43", Durability::kSynced, "rocksdb"});
    ASSERT_TRUE(directory_->write(kNodeRecordFile, record_));
    ASSERT_TRUE(directory_->write(kBootFile, boot_));
  }
  void TearDown() override { std::filesystem::remove_all(base_); }

  std::string refusal() const {
    const auto files = directory_->read_node_files();
    return files ? "" : files.error();
  }
  static std::string flipped(std::string bytes, size_t place) {
    bytes[place] = static_cast<char>(bytes[place] ^ 1 << place % 8);
    return bytes;
  }

  std::string base_;
  std::unique_ptr<NodeDirectory> directory_;
  std::string record_;
  std::string boot_;
};

TEST_F(NodeFilesTest, AnEmptyDirectoryIsThatOfANewNode) {
  ASSERT_TRUE(directory_->remove(kNodeRecordFile));
  ASSERT_TRUE(directory_->remove(kBootFile));
  const NodeFiles files = directory_->read_node_files().value();
  EXPECT_EQ(files.record.node_id, 0U);
  EXPECT_FALSE(files.boot.has_value());
  EXPECT_EQ(files.warning, "");
}

TEST_F(NodeFilesTest, ACorruptRecordIsReportedWithAdvice) {
  for (size_t place = 0; place < record_.size(); ++place) {
    ASSERT_TRUE(directory_->write(kNodeRecordFile, flipped(record_, place)));
    const std::string error = refusal();
    EXPECT_TRUE(
        error.starts_with("'" + base_ + "/node/node', the node's identity file, is damaged"))
        << place << ": " << error;
    EXPECT_NE(error.find("start with an empty one"), std::string::npos);
    EXPECT_EQ(error.find('\n'), std::string::npos);
  }
}

TEST_F(NodeFilesTest, ARecordFromBeforeKindred010IsRefusedWithAdvice) {
  record_ = "KINDREDN";
  ByteWriter(&record_).u16(2);
  ByteWriter(&record_).u64(record::hash64(record_));
  ASSERT_TRUE(directory_->write(kNodeRecordFile, record_));
  EXPECT_NE(refusal().find("before 0.10"), std::string::npos);
}

TEST_F(NodeFilesTest, AnUnfinishedRestoreOfKindred010IsRefusedWithAdvice) {
  std::string restoring = record_.substr(0, record_.size() - sizeof(uint64_t));
  restoring[std::string_view("KINDREDN").size()] = 3;  // This is the format of 0.10.
  restoring += '\1';                                   // The backup's configuration follows.
  ByteWriter(&restoring).u64(record::hash64(restoring));
  ASSERT_TRUE(directory_->write(kNodeRecordFile, restoring));
  EXPECT_NE(refusal().find("finish the restore with 0.10"), std::string::npos) << refusal();

  ASSERT_TRUE(directory_->remove(kNodeRecordFile));
  ASSERT_TRUE(directory_->write("restoring", "backup\n"));
  EXPECT_EQ(refusal(), "") << "The boot file shows that the node has run since then.";
  ASSERT_TRUE(directory_->remove(kBootFile));
  EXPECT_NE(refusal().find("finish the restore with 0.10"), std::string::npos) << refusal();
}

// A corrupt boot file must not mark replicas as fully bootstrapped if the intact file would not.
TEST_F(NodeFilesTest, ADamagedBootFileNeverSkipsBootstrap) {
  for (const bool is_clean : {true, false}) {
    for (const auto durability : {Durability::kMemory, Durability::kLogged, Durability::kSynced}) {
      const sync::BootRecord sound{is_clean, "d7-43", durability, "rocksdb"};
      const std::string bytes = sync::encode_boot_record(sound);
      sync::BootSituation situation{true, sound, "d7-43", "rocksdb", true, true};
      const bool needed = sync::replicas_need_bootstrap(situation);
      for (size_t place = 0; place < bytes.size(); ++place) {
        ASSERT_TRUE(directory_->write(kBootFile, flipped(bytes, place)));
        const NodeFiles files = directory_->read_node_files().value();
        EXPECT_EQ(files.warning.empty(), files.boot.has_value());
        situation.has_record = files.boot.has_value();
        situation.before = files.boot.value_or(sync::BootRecord{});
        EXPECT_TRUE(sync::replicas_need_bootstrap(situation) || !needed) << place;
      }
    }
  }
}

}  // namespace
}  // namespace kindred
