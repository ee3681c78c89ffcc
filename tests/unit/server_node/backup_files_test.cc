#include "server/backup/checkpoint_files.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>
#include <fstream>

#include "plugins/api/identity.h"
#include "protocol/peer/membership/node_record_codec.h"
#include "protocol/scripts/catalog_bytes.h"
#include "server/restore/backup_set.h"
#include "tests/unit/membership/samples.h"

namespace kindred {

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

/// Unpacks the backup into `dir`, and returns an error message or an empty string.
std::string unpack(const std::string& backup, const std::string& dir) {
  fs::remove_all(dir);
  const auto parts = restore::find_parts({backup});
  if (!parts) {
    return parts.error();
  }
  const auto metadata = restore::unpack_part(parts->at(0), dir);
  return metadata ? "" : metadata.error();
}

class BackupFilesTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = testing::TempDir() + "kindred-backup-XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    base_ = pattern;
  }
  void TearDown() override { fs::remove_all(base_); }

  std::string back_up(const std::string& name) {
    const std::string scripts = scripts::encode_catalog_file({catalog::CatalogKind::kScripts});
    const Result<> written =
        backup::write_checkpoint(base_ + "/node/backups/" + name, *engine_,
                                 {"fake", some_record(), some_libraries(), scripts}, [] {});
    return written ? "" : written.error();
  }

  std::string base_;
  std::unique_ptr<plugins::Engine> engine_ = std::make_unique<FakeEngine>();
};

TEST_F(BackupFilesTest, ABackupHasAllFilesAndIsNotOverwritten) {
  EXPECT_EQ(back_up("monday"), "");
  EXPECT_EQ(back_up("monday"), "there is a backup '" + base_ + "/node/backups/monday' already");
  const std::string fresh = base_ + "/fresh";
  EXPECT_EQ(unpack(base_ + "/node/backups/monday", fresh), "");
  EXPECT_EQ(content(fresh + "/functions"), some_libraries());
  EXPECT_EQ(content(fresh + "/data-fake/records"), "all of them");
  EXPECT_EQ(content(fresh + "/node"), some_record());
  EXPECT_NE(unpack(base_, fresh).find("is not a complete backup"), std::string::npos);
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
      const std::string error = unpack(backup, base_ + "/fresh");
      EXPECT_NE(error.find(backup), std::string::npos) << file << " at " << place;
      EXPECT_EQ(error.find('\n'), std::string::npos) << error;
    }
    std::ofstream(backup + "/" + file, std::ios::binary) << sound;
  }
  EXPECT_EQ(unpack(backup, base_ + "/fresh"), "");
}

TEST_F(BackupFilesTest, AFailureLeavesNothing) {
  engine_ = std::make_unique<FakeEngine>(plugins::Status(plugins::StatusCode::kNoSpace, "full"));
  EXPECT_EQ(back_up("monday"), "no space: full");
  EXPECT_TRUE(fs::is_empty(base_ + "/node/backups"));
}

TEST_F(BackupFilesTest, OnlyTheRetainedBackupRemains) {
  EXPECT_EQ(back_up("monday"), "");
  EXPECT_EQ(back_up("tuesday"), "");
  fs::create_directory(base_ + "/node/backups/cut-short.part");
  EXPECT_TRUE(backup::remove_other_checkpoints(base_ + "/node/backups/tuesday"));
  EXPECT_FALSE(fs::exists(base_ + "/node/backups/monday"));
  EXPECT_FALSE(fs::exists(base_ + "/node/backups/cut-short.part"));
  EXPECT_EQ(unpack(base_ + "/node/backups/tuesday", base_ + "/fresh"), "");
}

}  // namespace
}  // namespace kindred
