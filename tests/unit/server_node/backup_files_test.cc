#include "server/node/disk/backup_files.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <fstream>

#include "plugins/api/identity.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/scripts/catalog_bytes.h"
#include "server/node/disk/node_restore.h"
#include "tests/unit/membership/samples.h"

namespace kindred {

using namespace node;

namespace {

namespace fs = std::filesystem;

/// An engine whose checkpoint writes one file or returns the given error.
class FakeEngine final : public plugins::Engine {
 public:
  explicit FakeEngine(plugins::Status status = {}) : status_(std::move(status)) {}
  plugins::Capabilities capabilities() const override { return {.checkpoint = true}; }
  plugins::Status get(std::string_view, std::string*) override { return {}; }
  plugins::Status apply(const plugins::WriteBatch&, plugins::Durability) override { return {}; }
  plugins::Status scan(std::string_view, std::string_view, plugins::ScanVisitor) override {
    return {};
  }
  plugins::Status erase(std::string_view, std::string_view) override { return {}; }
  plugins::EngineStats stats() override { return {}; }
  plugins::Status checkpoint(const std::string& dir) override {
    fs::create_directory(dir);
    std::ofstream(dir + "/records") << "all of them";
    EXPECT_TRUE(plugins::write_identity(dir, {"fake", 1, 1}).ok());
    return status_;
  }

 private:
  plugins::Status status_;
};

std::string content(const std::string& path) {
  std::ifstream stream(path);
  return {std::istreambuf_iterator<char>(stream), {}};
}

std::string some_record() {
  std::string bytes;
  peer::encode_node_record(membership_test::sample_record(), &bytes);
  return bytes;
}

std::string some_libraries() {
  return scripts::encode_catalog_file({catalog::CatalogKind::kLibraries});
}

std::string restore_backup(const std::string& backup, const std::string& dir,
                           const std::string& engine) {
  plugins::EngineFactory factory;
  factory.open = [](const plugins::OpenOptions&) {
    return plugins::OpenedEngine{{}, std::make_unique<FakeEngine>()};
  };
  plugins::Registry engines;
  EXPECT_TRUE(engines.register_engine("fake", factory).ok());
  config::Config config;
  config.restore = backup;
  config.dir = dir;
  config.storage_engine = engine;
  fs::create_directories(dir);
  return restore_node(config, engines);
}

class BackupFilesTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = testing::TempDir() + "kindred-backup-XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    base_ = pattern;
    std::string error;
    directory_ = NodeDirectory::open(base_ + "/node", &error);
    ASSERT_NE(directory_, nullptr) << error;
    engines_.push_back(std::make_unique<FakeEngine>());
  }
  void TearDown() override { fs::remove_all(base_); }

  std::string back_up(const std::string& name) {
    return write_backup(base_ + "/node/backups/" + name, "fake", engines_, some_record(),
                        some_libraries(),
                        scripts::encode_catalog_file({catalog::CatalogKind::kScripts}));
  }

  std::string base_;
  std::unique_ptr<NodeDirectory> directory_;
  std::vector<std::unique_ptr<plugins::Engine>> engines_;
};

TEST_F(BackupFilesTest, ABackupIsRestoredOnceWithoutItsMembership) {
  EXPECT_EQ(back_up("monday"), "");
  EXPECT_EQ(back_up("monday"), "there is a backup '" + base_ + "/node/backups/monday' already");
  const std::string backup = base_ + "/node/backups/monday";
  const std::string fresh = base_ + "/fresh";
  EXPECT_EQ(restore_backup(backup, fresh, "fake"), "");
  EXPECT_EQ(content(fresh + "/functions"), some_libraries());
  EXPECT_EQ(content(fresh + "/data-fake/records"), "all of them");
  membership::NodeRecord record;
  ASSERT_EQ(peer::decode_node_record(content(fresh + "/node"), &record),
            peer::NodeRecordBytes::kValid);
  EXPECT_EQ(record.cluster_config, nullptr);
  ASSERT_NE(record.restored_config, nullptr);
  EXPECT_NE(record.restored_config->find_member(record.node_id)->directory, record.directory_id);
  EXPECT_FALSE(fs::exists(fresh + "/boot"));
  std::ofstream(fresh + "/node") << "a later record";
  EXPECT_EQ(restore_backup(backup, fresh, "fake"), "") << "a later start says it again";
  EXPECT_EQ(content(fresh + "/node"), "a later record");
}

TEST_F(BackupFilesTest, AnInterruptedRestoreIsRepeated) {
  EXPECT_EQ(back_up("monday"), "");
  const std::string fresh = base_ + "/fresh";
  fs::create_directories(fresh + "/data-fake");
  std::ofstream(fresh + "/data-fake/half") << "of it";
  std::ofstream(fresh + "/node") << "half";
  std::ofstream(fresh + "/restoring") << "x";
  EXPECT_EQ(restore_backup(base_ + "/node/backups/monday", fresh, "fake"), "");
  EXPECT_FALSE(fs::exists(fresh + "/data-fake/half"));
  EXPECT_NE(content(fresh + "/node"), "half");
  EXPECT_FALSE(fs::exists(fresh + "/restoring"));
}

TEST_F(BackupFilesTest, ADirectoryInUseIsLeftAlone) {
  EXPECT_EQ(back_up("monday"), "");
  std::ofstream(base_ + "/node/node") << "mine";
  const std::string error = restore_backup(base_ + "/node/backups/monday", base_ + "/node", "fake");
  EXPECT_NE(error.find("holds a node's data already"), std::string::npos) << error;
  EXPECT_EQ(content(base_ + "/node/node"), "mine");
}

TEST_F(BackupFilesTest, InvalidBackupsAreRejected) {
  EXPECT_EQ(back_up("monday"), "");
  const std::string backup = base_ + "/node/backups/monday";
  EXPECT_NE(restore_backup(backup, base_ + "/fresh", "other").find("another storage engine"),
            std::string::npos);
  EXPECT_NE(restore_backup(base_, base_ + "/fresh", "fake").find("is not a complete backup"),
            std::string::npos);
  EXPECT_FALSE(fs::exists(base_ + "/fresh/node"));
}

TEST_F(BackupFilesTest, ADamagedBackupIsRefusedInOneLine) {
  EXPECT_EQ(back_up("monday"), "");
  const std::string backup = base_ + "/node/backups/monday";
  for (const std::string file : {"backup", "node"}) {
    const std::string sound = content(backup + "/" + file);
    for (size_t place = 0; place < sound.size(); ++place) {
      std::string damaged = sound;
      damaged[place] = static_cast<char>(damaged[place] ^ 1 << place % 8);
      std::ofstream(backup + "/" + file, std::ios::binary) << damaged;
      const std::string error = restore_backup(backup, base_ + "/fresh", "fake");
      EXPECT_NE(error.find(backup), std::string::npos) << file << " at " << place;
      EXPECT_EQ(error.find('\n'), std::string::npos) << error;
      EXPECT_FALSE(fs::exists(base_ + "/fresh/node"));
    }
    std::ofstream(backup + "/" + file, std::ios::binary) << sound;
  }
  EXPECT_EQ(restore_backup(backup, base_ + "/fresh", "fake"), "");
}

TEST_F(BackupFilesTest, AFailureLeavesNothing) {
  engines_.push_back(
      std::make_unique<FakeEngine>(plugins::Status(plugins::StatusCode::kNoSpace, "full")));
  EXPECT_EQ(back_up("monday"), "no space: full");
  EXPECT_TRUE(fs::is_empty(base_ + "/node/backups"));
}

TEST_F(BackupFilesTest, OnlyTheRetainedBackupRemains) {
  EXPECT_EQ(back_up("monday"), "");
  EXPECT_EQ(back_up("tuesday"), "");
  fs::create_directory(base_ + "/node/backups/cut-short.part");
  EXPECT_EQ(remove_other_backups(base_ + "/node/backups/tuesday"), "");
  EXPECT_FALSE(fs::exists(base_ + "/node/backups/monday"));
  EXPECT_FALSE(fs::exists(base_ + "/node/backups/cut-short.part"));
  EXPECT_EQ(restore_backup(base_ + "/node/backups/tuesday", base_ + "/fresh", "fake"), "");
  EXPECT_NE(remove_other_backups(base_ + "/nowhere/at all"), "");
}

}  // namespace
}  // namespace kindred
