#include "protocol/scripts/catalog_bytes.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include "protocol/scripts/script.h"

namespace kindred {

using namespace catalog;

namespace {

CatalogUpdate sample_update() {
  const std::shared_ptr<Library> library = scripts::make_library("#!lua name=lib\ncode").value();
  LibraryFunction function;
  function.name = "f";
  function.flags.are_given = true;
  function.flags.no_cluster = true;
  library->functions.push_back(function);
  function.name = "g";
  function.description = "";
  library->functions.push_back(function);
  CatalogUpdate update{CatalogKind::kLibraries};
  update.flushed = {7, 8};
  update.entries["lib"] = {{9, 10}, false, library};
  update.entries["gone"] = {{11, 12}, true, nullptr};
  update.entries["listed"] = {{13, 14}, false, nullptr};
  return update;
}

TEST(CatalogBytes, RoundTrip) {
  const CatalogUpdate update = sample_update();
  CatalogUpdate read{CatalogKind::kLibraries};
  ASSERT_TRUE(scripts::decode_catalog_file(scripts::encode_catalog_file(update), &read));
  EXPECT_EQ(read.flushed, update.flushed);
  ASSERT_EQ(read.entries.size(), 3U);
  EXPECT_EQ(read.entries["gone"].stamp, update.entries.at("gone").stamp);
  EXPECT_TRUE(read.entries["gone"].is_deleted);
  EXPECT_FALSE(read.entries["listed"].is_deleted);
  const Library& library = *read.entries["lib"].library();
  EXPECT_EQ(library.code(), "\ncode");
  ASSERT_EQ(library.functions.size(), 2U);
  EXPECT_TRUE(library.functions[0].flags.no_cluster);
  EXPECT_FALSE(library.functions[0].flags.no_writes);
  EXPECT_FALSE(library.functions[0].description);
  EXPECT_EQ(library.functions[1].description, "");
}

TEST(CatalogBytes, DamagedFilesAreRejected) {
  const std::string file = scripts::encode_catalog_file(sample_update());
  CatalogUpdate read{CatalogKind::kLibraries};
  EXPECT_TRUE(scripts::decode_catalog_file(file, &read));
  for (size_t size = 0; size < file.size(); ++size) {
    EXPECT_FALSE(scripts::decode_catalog_file(file.substr(0, size), &read));
    std::string altered = file;
    altered[size] = static_cast<char>(altered[size] ^ 1);
    EXPECT_FALSE(scripts::decode_catalog_file(altered, &read));
  }
}

}  // namespace
}  // namespace kindred
