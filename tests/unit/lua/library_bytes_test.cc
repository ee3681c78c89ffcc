#include "server/lua/library_bytes.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>

namespace kindred {
namespace {

LibraryUpdate sample_update() {
  std::string defect;
  const std::shared_ptr<Library> library = make_library("#!lua name=lib\ncode", &defect);
  LibraryFunction function;
  function.name = "f";
  function.flags.are_given = true;
  function.flags.no_cluster = true;
  library->functions.push_back(function);
  function.name = "g";
  function.description = "";
  library->functions.push_back(function);
  LibraryUpdate update;
  update.flushed = {7, 8};
  update.entries["lib"] = {{9, 10}, false, library};
  update.entries["gone"] = {{11, 12}, true, nullptr};
  update.entries["told"] = {{13, 14}, false, nullptr};
  return update;
}

TEST(LibraryBytes, RoundTrip) {
  const LibraryUpdate update = sample_update();
  LibraryUpdate read;
  ASSERT_TRUE(decode_libraries(encode_libraries(update), &read));
  EXPECT_EQ(read.flushed, update.flushed);
  ASSERT_EQ(read.entries.size(), 3U);
  EXPECT_EQ(read.entries["gone"].stamp, update.entries.at("gone").stamp);
  EXPECT_TRUE(read.entries["gone"].is_deleted);
  EXPECT_FALSE(read.entries["told"].is_deleted);
  const Library& library = *read.entries["lib"].library;
  EXPECT_EQ(library.code(), "\ncode");
  ASSERT_EQ(library.functions.size(), 2U);
  EXPECT_TRUE(library.functions[0].flags.no_cluster);
  EXPECT_FALSE(library.functions[0].flags.no_writes);
  EXPECT_FALSE(library.functions[0].description);
  EXPECT_EQ(library.functions[1].description, "");
}

TEST(LibraryBytes, DamagedOnesAreRefused) {
  const std::string bytes = encode_libraries(sample_update());
  const std::string file = encode_libraries_file(sample_update());
  LibraryUpdate read;
  EXPECT_TRUE(decode_libraries_file(file, &read));
  for (size_t size = 0; size < file.size(); ++size) {
    EXPECT_FALSE(decode_libraries(bytes.substr(0, std::min(size, bytes.size() - 1)), &read));
    EXPECT_FALSE(decode_libraries_file(file.substr(0, size), &read));
    std::string altered = file;
    altered[size] = static_cast<char>(altered[size] ^ 1);
    EXPECT_FALSE(decode_libraries_file(altered, &read));
  }
}

}  // namespace
}  // namespace kindred
