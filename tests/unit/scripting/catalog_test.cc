#include "replication/catalog/catalog.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

namespace kindred {

using namespace catalog;

namespace {

using Policy = Catalog::Policy;

std::shared_ptr<const Library> library(const std::string& name,
                                       const std::vector<std::string>& functions) {
  auto library = std::make_shared<Library>();
  library->name = name;
  library->body = "#!lua name=" + name + "\n";
  library->functions.reserve(functions.size());
  for (const std::string& function : functions) {
    library->functions.push_back({function, {}, {}});
  }
  return library;
}

CatalogDigest libraries_digest(const Catalog& catalog) {
  return catalog_digest(catalog, CatalogKind::kLibraries);
}

/// Lists the callable functions as "library.function".
std::string callable(const Catalog& store) {
  std::string text;
  for (const auto& [name, function] : store.table()->functions) {
    text += function.library->name + "." + name + " ";
  }
  return text;
}

TEST(CatalogLibraries, TakesAllOrNothing) {
  Catalog store;
  EXPECT_TRUE(store.add_libraries({library("a", {"f", "G"})}, Policy::kAppend, {10, 1}).is_done());
  EXPECT_EQ(store.table()->find("F")->function->name, "f");
  EXPECT_EQ(
      store.add_libraries({library("b", {"h"}), library("a", {"i"})}, Policy::kAppend, {10, 1})
          .library,
      "a");
  EXPECT_EQ(store.add_libraries({library("b", {"g"})}, Policy::kReplace, {10, 1}).function, "g");
  EXPECT_EQ(callable(store), "a.f a.g ");
  EXPECT_TRUE(store.add_libraries({library("a", {"i"})}, Policy::kReplace, {10, 1}).is_done());
  EXPECT_EQ(callable(store), "a.i ");
  EXPECT_TRUE(store.add_libraries({library("b", {"i"})}, Policy::kFlush, {10, 1}).is_done());
  EXPECT_EQ(callable(store), "b.i ");
}

TEST(CatalogLibraries, RefusesOneNameForTwoLibrariesOfAPayload) {
  for (const Policy policy : {Policy::kAppend, Policy::kReplace, Policy::kFlush}) {
    Catalog store;
    EXPECT_EQ(
        store.add_libraries({library("a", {"f"}), library("a", {"g"})}, policy, {10, 1}).library,
        "a");
    EXPECT_EQ(callable(store), "");
  }
}

// Redis Cluster clients send each library change to every node.
TEST(CatalogLibraries, RepeatingAnotherNodesChangeSucceeds) {
  const auto loaded = library("a", {"f"});
  Catalog first;
  Catalog second;
  second.merge(first.add_libraries({loaded}, Policy::kAppend, {10, 1}).update);
  EXPECT_TRUE(second.was_loaded_elsewhere(*loaded, 2));
  EXPECT_TRUE(second.add_libraries({loaded}, Policy::kAppend, {11, 2}).is_done());
  EXPECT_EQ(first.add_libraries({loaded}, Policy::kAppend, {11, 1}).library, "a") << "by itself";
  second.merge(*first.delete_library("a", {12, 1}));
  EXPECT_TRUE(second.delete_library("a", {13, 2}));
  EXPECT_FALSE(second.delete_library("a", {60'000, 2})) << "that was another request";
  EXPECT_FALSE(second.delete_library("b", {13, 2}));
}

TEST(CatalogLibraries, ADeletedLibraryDoesNotReturn) {
  Catalog store;
  Catalog away;
  away.merge(
      store.add_libraries({library("a", {"f"}), library("b", {"g"})}, Policy::kAppend, {10, 1})
          .update);
  EXPECT_TRUE(store.delete_library("a", {5, 1}));  // by a clock that was set back
  EXPECT_FALSE(store.delete_library("a", {5, 1}));
  EXPECT_FALSE(store.merge(away.section(CatalogKind::kLibraries).contents).has_changed);
  EXPECT_EQ(callable(store), "b.g ");
  EXPECT_TRUE(away.merge(store.section(CatalogKind::kLibraries).contents).has_changed);
  EXPECT_EQ(callable(away), "b.g ");

  static_cast<void>(store.flush_libraries({5, 1}));
  EXPECT_FALSE(store.merge(away.section(CatalogKind::kLibraries).contents).has_changed);
  EXPECT_TRUE(away.merge(store.section(CatalogKind::kLibraries).contents).has_changed);
  EXPECT_EQ(callable(away), "");
  EXPECT_EQ(libraries_digest(store), libraries_digest(away));
}

TEST(CatalogLibraries, ReportsEntriesThatAPeerLacks) {
  Catalog one;
  Catalog other;
  static_cast<void>(one.add_libraries({library("a", {"f"})}, Policy::kAppend, {10, 1}));
  static_cast<void>(other.add_libraries({library("b", {"g"})}, Policy::kAppend, {10, 2}));
  CatalogSync sync;
  const auto inventory = sync.answer(other, 1, libraries_digest(one), 0);
  const auto replies = sync.answer(one, 2, inventory.at(0), 0);
  other.merge(std::get<CatalogUpdate>(replies.at(0)));
  const auto last = sync.answer(other, 1, replies.at(1), 0);
  ASSERT_EQ(last.size(), 1U);
  EXPECT_EQ(std::get<CatalogUpdate>(last[0]).entries.size(), 1U);
  one.merge(std::get<CatalogUpdate>(last[0]));
  EXPECT_EQ(callable(one), "a.f b.g ");
  EXPECT_EQ(libraries_digest(one), libraries_digest(other));
}

TEST(CatalogSync, DoesNotResendALargeEntryThatMayBeInTransit) {
  auto large = std::make_shared<Script>();
  large->body.resize(2'000'000);
  Catalog catalog;
  CatalogSync sync;
  EXPECT_EQ(sync.push(2, catalog.load_script(large, 10).value(), 0).size(), 1U);
  const CatalogInventory empty{false, Catalog::kBytesMax, {}};
  EXPECT_TRUE(sync.answer(catalog, 2, empty, 500'000).empty());
  EXPECT_EQ(sync.answer(catalog, 2, empty, 1'500'000).size(), 1U);
  EXPECT_TRUE(sync.answer(catalog, 3, CatalogInventory{false, 100, {}}, 0).empty()) << "no space";
}

TEST(CatalogLibraries, NewestLibraryWinsAFunctionNameConflict) {
  Catalog one;
  Catalog other;
  static_cast<void>(one.add_libraries({library("a", {"f", "x"})}, Policy::kAppend, {10, 1}));
  static_cast<void>(other.add_libraries({library("b", {"F", "y"})}, Policy::kAppend, {11, 2}));
  EXPECT_EQ(one.merge(other.section(CatalogKind::kLibraries).contents).superseded,
            std::vector<std::string>{"a"});
  EXPECT_EQ(callable(one), "b.f b.y ");
  static_cast<void>(one.delete_library("b", {12, 1}));
  EXPECT_TRUE(one.add_libraries({library("a", {"f"})}, Policy::kAppend, {12, 1}).is_done());
}

TEST(CatalogLibraries, RejectsAnOversizedLibrary) {
  Catalog store;
  auto large = std::make_shared<Library>(*library("large", {"f"}));
  large->body.resize(Catalog::kBytesMax + 1);
  EXPECT_FALSE(store.add_libraries({large}, Policy::kAppend, {10, 1}).fits);
  EXPECT_EQ(callable(store), "");
}

// Under every policy, the limit covers the remaining code, descriptions and deleted names.
TEST(CatalogLibraries, SizeLimitCoversAllRetainedData) {
  const auto half = [](const std::string& name) {
    auto made = std::make_shared<Library>(*library(name, {"of_" + name}));
    made->functions.front().description.emplace(Catalog::kBytesMax / 2, 'x');
    return made;
  };
  Catalog store;
  EXPECT_TRUE(store.add_libraries({half("a")}, Policy::kAppend, {10, 1}).is_done());
  EXPECT_FALSE(store.add_libraries({half("b")}, Policy::kAppend, {10, 1}).fits);
  EXPECT_FALSE(store.add_libraries({half("a"), half("b")}, Policy::kFlush, {10, 1}).fits);
  EXPECT_EQ(callable(store), "a.of_a ") << "a flush that is refused deletes nothing";
  EXPECT_TRUE(store.add_libraries({half("a")}, Policy::kReplace, {10, 1}).is_done());
}

TEST(CatalogLibraries, TheDigestShowsEveryChangeThatWasMissed) {
  Catalog store;
  Catalog away;
  away.merge(store.add_libraries({library("a", {"f"})}, Policy::kAppend, {10, 1}).update);
  EXPECT_EQ(libraries_digest(store), libraries_digest(away));
  EXPECT_TRUE(store.add_libraries({library("a", {"g"})}, Policy::kReplace, {11, 1}).is_done());
  EXPECT_NE(libraries_digest(store), libraries_digest(away));
  away.merge(store.section(CatalogKind::kLibraries).contents);
  EXPECT_TRUE(store.delete_library("a", {12, 1}));
  EXPECT_NE(libraries_digest(store), libraries_digest(away));
}

}  // namespace
}  // namespace kindred
