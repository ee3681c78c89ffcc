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
  const auto directory = node::NodeDirectory::open(base_ + "/d").value();
  EXPECT_FALSE(directory->read("file").value().has_value());
  EXPECT_TRUE(directory->write("file", "one"));
  EXPECT_TRUE(directory->write("file", std::string("two\0three", 9)));
  EXPECT_EQ(directory->read("file").value(), std::string("two\0three", 9));
  EXPECT_FALSE(std::filesystem::exists(directory->path_of("file.new")));
}

TEST_F(NodeDirectoryTest, OneProcessPerDirectory) {
  auto first = node::NodeDirectory::open(base_ + "/d").value();
  const auto second = node::NodeDirectory::open(base_ + "/d");
  ASSERT_FALSE(second);
  EXPECT_EQ(second.error(), "the directory '" + base_ + "/d' is in use by another kindred-server");
  first.reset();
  EXPECT_TRUE(node::NodeDirectory::open(base_ + "/d"));
}

TEST_F(NodeDirectoryTest, AMissingParentIsAnError) {
  const auto directory = node::NodeDirectory::open(base_ + "/no/d");
  ASSERT_FALSE(directory);
  EXPECT_EQ(directory.error(),
            "can't create the directory '" + base_ + "/no/d': No such file or directory");
}

}  // namespace
}  // namespace kindred
