#include "server/node/disk/node_directory.h"

#include <gtest/gtest.h>
#include <stdlib.h>

#include <filesystem>

namespace kindred {
namespace {

class NodeDirectoryTest : public testing::Test {
 protected:
  void SetUp() override {
    std::string pattern = testing::TempDir() + "kindred-node-XXXXXX";
    ASSERT_NE(::mkdtemp(pattern.data()), nullptr);
    base_ = pattern;
  }
  void TearDown() override { std::filesystem::remove_all(base_); }

  std::string base_;
};

TEST_F(NodeDirectoryTest, FilesAreReplacedAtomically) {
  std::string error;
  const auto directory = node::NodeDirectory::open(base_ + "/d", &error);
  ASSERT_NE(directory, nullptr) << error;
  EXPECT_FALSE(directory->read("file", &error).has_value());
  EXPECT_EQ(error, "");
  EXPECT_EQ(directory->write("file", "one"), "");
  EXPECT_EQ(directory->write("file", std::string("two\0three", 9)), "");
  EXPECT_EQ(directory->read("file", &error), std::string("two\0three", 9));
  EXPECT_FALSE(std::filesystem::exists(directory->path_of("file.new")));
}

TEST_F(NodeDirectoryTest, OneProcessPerDirectory) {
  std::string error;
  auto first = node::NodeDirectory::open(base_ + "/d", &error);
  ASSERT_NE(first, nullptr) << error;
  EXPECT_EQ(node::NodeDirectory::open(base_ + "/d", &error), nullptr);
  EXPECT_EQ(error, "the directory '" + base_ + "/d' is in use by another kindred-server");
  first.reset();
  EXPECT_NE(node::NodeDirectory::open(base_ + "/d", &error), nullptr);
}

TEST_F(NodeDirectoryTest, AMissingParentIsAnError) {
  std::string error;
  EXPECT_EQ(node::NodeDirectory::open(base_ + "/no/d", &error), nullptr);
  EXPECT_EQ(error, "can't create the directory '" + base_ + "/no/d': No such file or directory");
}

}  // namespace
}  // namespace kindred
