#include "server/lua/library_store.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <random>
#include <string>
#include <vector>

namespace kindred {
namespace {

using Policy = LibraryStore::Policy;
using Libraries = std::vector<std::shared_ptr<const Library>>;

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

/// Lists the callable functions as "library.function".
std::string callable(const LibraryStore& store) {
  std::string text;
  for (const auto& [name, function] : store.table()->functions) {
    text += function.library->name + "." + name + " ";
  }
  return text;
}

TEST(LibraryStore, TakesAllOrNothing) {
  LibraryStore store;
  EXPECT_TRUE(store.add({library("a", {"f", "G"})}, Policy::kAppend, {10, 1}).is_done());
  EXPECT_EQ(store.table()->find("F")->function->name, "f");
  EXPECT_EQ(store.add({library("b", {"h"}), library("a", {"i"})}, Policy::kAppend, {10, 1}).library,
            "a");
  EXPECT_EQ(store.add({library("b", {"g"})}, Policy::kReplace, {10, 1}).function, "g");
  EXPECT_EQ(callable(store), "a.f a.g ");
  EXPECT_TRUE(store.add({library("a", {"i"})}, Policy::kReplace, {10, 1}).is_done());
  EXPECT_EQ(callable(store), "a.i ");
  EXPECT_TRUE(store.add({library("b", {"i"})}, Policy::kFlush, {10, 1}).is_done());
  EXPECT_EQ(callable(store), "b.i ");
}

TEST(LibraryStore, RefusesOneNameForTwoLibrariesOfAPayload) {
  for (const Policy policy : {Policy::kAppend, Policy::kReplace, Policy::kFlush}) {
    LibraryStore store;
    EXPECT_EQ(store.add({library("a", {"f"}), library("a", {"g"})}, policy, {10, 1}).library, "a");
    EXPECT_EQ(callable(store), "");
  }
}

// Redis Cluster clients send each library change to every node.
TEST(LibraryStore, RepeatingAnotherNodesChangeSucceeds) {
  const auto loaded = library("a", {"f"});
  LibraryStore first;
  LibraryStore second;
  second.hear(first.add({loaded}, Policy::kAppend, {10, 1}).update);
  EXPECT_TRUE(second.has_from_others(*loaded, 2));
  EXPECT_TRUE(second.add({loaded}, Policy::kAppend, {11, 2}).is_done());
  EXPECT_EQ(first.add({loaded}, Policy::kAppend, {11, 1}).library, "a") << "by itself";
  second.hear(*first.remove("a", {12, 1}));
  EXPECT_TRUE(second.remove("a", {13, 2}));
  EXPECT_FALSE(second.remove("a", {60'000, 2})) << "that was another request";
  EXPECT_FALSE(second.remove("b", {13, 2}));
}

TEST(LibraryStore, WhatIsDeletedDoesNotComeBack) {
  LibraryStore store;
  LibraryStore away;
  away.hear(store.add({library("a", {"f"}), library("b", {"g"})}, Policy::kAppend, {10, 1}).update);
  EXPECT_TRUE(store.remove("a", {5, 1}));  // by a clock that was set back
  EXPECT_FALSE(store.remove("a", {5, 1}));
  EXPECT_FALSE(store.hear(away.all()).has_changed);
  EXPECT_EQ(callable(store), "b.g ");
  EXPECT_TRUE(away.hear(store.all()).has_changed);
  EXPECT_EQ(callable(away), "b.g ");

  static_cast<void>(store.flush({5, 1}));
  EXPECT_FALSE(store.hear(away.all()).has_changed);
  EXPECT_TRUE(away.hear(store.all()).has_changed);
  EXPECT_EQ(callable(away), "");
  EXPECT_EQ(store.digest(), away.digest());
}

TEST(LibraryStore, ReportsEntriesThatAPeerLacks) {
  LibraryStore one;
  LibraryStore other;
  static_cast<void>(one.add({library("a", {"f"})}, Policy::kAppend, {10, 1}));
  static_cast<void>(other.add({library("b", {"g"})}, Policy::kAppend, {10, 2}));
  EXPECT_TRUE(one.lacks(other.stamps()));
  EXPECT_EQ(one.missing_in(other.stamps()).entries.size(), 1U);
  other.hear(one.missing_in(other.stamps()));
  EXPECT_FALSE(other.lacks(one.stamps()));
  one.hear(other.missing_in(one.stamps()));
  EXPECT_EQ(callable(one), "a.f b.g ");
  EXPECT_EQ(one.digest(), other.digest());
}

TEST(LibraryStore, NewestLibraryWinsAFunctionNameConflict) {
  LibraryStore one;
  LibraryStore other;
  static_cast<void>(one.add({library("a", {"f", "x"})}, Policy::kAppend, {10, 1}));
  static_cast<void>(other.add({library("b", {"F", "y"})}, Policy::kAppend, {11, 2}));
  EXPECT_EQ(one.hear(other.all()).superseded, std::vector<std::string>{"a"});
  EXPECT_EQ(callable(one), "b.f b.y ");
  static_cast<void>(one.remove("b", {12, 1}));
  EXPECT_TRUE(one.add({library("a", {"f"})}, Policy::kAppend, {12, 1}).is_done());
}

// Nodes make random changes and receive each other's updates in random order.
TEST(LibraryStore, AllNodesConverge) {
  std::mt19937 random(7);  // NOLINT(bugprone-random-generator-seed): the same each time
  const auto below = [&](unsigned end) { return static_cast<unsigned>(random() % end); };
  for (int round = 0; round < 300; ++round) {
    std::vector<LibraryStore> nodes(3);
    std::vector<LibraryUpdate> told;
    for (int step = 0; step < 12; ++step) {
      const uint64_t node = below(3);
      const LibraryStamp now{100 + below(5), node};
      const std::string name(1, static_cast<char>('a' + below(4)));
      const std::vector<std::string> functions = {
          std::string(1, static_cast<char>('f' + below(4)))};
      const unsigned what = below(10);
      if (what < 6) {
        told.push_back(nodes[node].add({library(name, functions)}, Policy::kReplace, now).update);
      } else if (what < 8) {
        told.push_back(nodes[node].remove(name, now).value_or(LibraryUpdate{}));
      } else if (what == 8) {
        told.push_back(nodes[node].flush(now));
      }
      if (!told.empty()) {
        nodes[below(3)].hear(told[below(static_cast<unsigned>(told.size()))]);
      }
    }
    for (int exchange = 0; exchange < 4; ++exchange) {
      for (LibraryStore& node : nodes) {
        for (LibraryStore& other : nodes) {
          node.hear(other.missing_in(node.stamps()));
        }
      }
    }
    EXPECT_EQ(nodes[0].digest(), nodes[1].digest());
    EXPECT_EQ(nodes[0].digest(), nodes[2].digest());
    EXPECT_EQ(callable(nodes[0]), callable(nodes[1]));
    EXPECT_EQ(callable(nodes[0]), callable(nodes[2]));
  }
}

TEST(LibraryStore, RefusesWhatItHasNoRoomFor) {
  LibraryStore store;
  auto large = std::make_shared<Library>(*library("large", {"f"}));
  large->body.resize(LibraryStore::kBytesMax + 1);
  EXPECT_FALSE(store.add({large}, Policy::kAppend, {10, 1}).has_room);
  EXPECT_EQ(callable(store), "");
}

// Under every policy, the limit covers the remaining code, descriptions and deleted names.
TEST(LibraryStore, SizeLimitCoversAllRetainedData) {
  const auto half = [](const std::string& name) {
    auto made = std::make_shared<Library>(*library(name, {"of_" + name}));
    made->functions.front().description.emplace(LibraryStore::kBytesMax / 2, 'x');
    return made;
  };
  LibraryStore store;
  EXPECT_TRUE(store.add({half("a")}, Policy::kAppend, {10, 1}).is_done());
  EXPECT_FALSE(store.add({half("b")}, Policy::kAppend, {10, 1}).has_room);
  EXPECT_FALSE(store.add({half("a"), half("b")}, Policy::kFlush, {10, 1}).has_room);
  EXPECT_EQ(callable(store), "a.of_a ") << "a flush that is refused deletes nothing";
  EXPECT_TRUE(store.add({half("a")}, Policy::kReplace, {10, 1}).is_done());
}

TEST(LibraryStore, TheDigestShowsEveryChangeThatWasMissed) {
  LibraryStore store;
  LibraryStore away;
  away.hear(store.add({library("a", {"f"})}, Policy::kAppend, {10, 1}).update);
  EXPECT_EQ(store.digest(), away.digest());
  EXPECT_TRUE(store.add({library("a", {"g"})}, Policy::kReplace, {11, 1}).is_done());
  EXPECT_NE(store.digest(), away.digest());
  away.hear(store.all());
  EXPECT_TRUE(store.remove("a", {12, 1}));
  EXPECT_NE(store.digest(), away.digest());
}

}  // namespace
}  // namespace kindred
