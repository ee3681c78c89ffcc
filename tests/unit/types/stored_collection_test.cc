#include "replication/types/collections/stored_collection.h"

#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <random>
#include <set>

#include "replication/types/collections/difference.h"

namespace kindred::types {
namespace {

using pages::PageStatus;

/// Stores one collection. Writes stay pending until flush(), and the cache keeps only pinned pages.
class StoredCollectionTest : public ::testing::Test, public pages::PageReader {
 protected:
  PageStatus read_page(pages::FileId, pages::PageNumber number, bool may_wait,
                       Value* bytes) override {
    if (!may_wait) {
      return PageStatus::kWouldBlock;
    }
    if (during_read_) {
      std::exchange(during_read_, {})();
    }
    read_.insert(number);
    *bytes = stored_.contains(number) ? stored_[number] : Value();
    return bytes->size() > 0 ? PageStatus::kOk : PageStatus::kCorrupt;
  }

  Collection save(const Collection& changed) {
    StoredCollection stored(changed, *cache_, /*new_file=*/7);
    pending_.push_back(stored.publish());
    return StoredCollection::open(stored.head(), *cache_, changed.primary().limits()).value();
  }

  /// Completes the pending writes and returns their size in bytes.
  size_t flush() {
    size_t bytes = 0;
    for (; !pending_.empty(); pending_.pop_front()) {
      for (const auto& write : pending_.front().pages) {
        if (write.page != nullptr) {
          stored_[write.number] = write.page->encode();
          bytes += stored_[write.number].size();
        } else {
          EXPECT_EQ(stored_.erase(write.number), 1U);
        }
      }
    }
    cache_->set_capacity(0);
    read_.clear();
    return bytes;
  }

  Sibling field(uint64_t name, size_t value_bytes = 10) {
    Sibling element = new_element(kTypeHash, {std::to_string(name), std::string(value_bytes, 'v')});
    element.dot = {++stamp_, 1 + name % 3};
    return element;
  }

  Collection stored_hash(size_t fields) {
    Collection all(kTypeHash);
    for (size_t i = 0; i < fields; ++i) {
      const Sibling added = field(i);
      all.add(added);
      all.raise(added.dot.actor, added.dot.stamp);
    }
    all = save(all);
    flush();
    return all;
  }

  std::shared_ptr<pages::PageCache> cache_ = std::make_shared<pages::PageCache>(*this, 0);
  std::map<pages::PageNumber, Value> stored_;
  std::deque<pages::PageWrites> pending_;
  std::set<pages::PageNumber> read_;
  std::function<void()> during_read_;
  Stamp stamp_ = 0;
};

void expect_contents(const Collection& all, const State& expected) {
  ASSERT_TRUE(all.full_state() == expected);
  EXPECT_EQ(all.digest(), digest(expected));
  EXPECT_EQ(all.count(), Elements(expected, kTypeHash, 0).size());
  const pages::ElementTree& tree = all.primary();
  EXPECT_EQ(tree.root().oldest, expected.siblings.front().dot);
  EXPECT_EQ(tree.root().newest, expected.siblings.back().dot);
  size_t rank = tree.size();
  uint64_t sum = tree.root().sum;
  tree.visit_reverse(rank, [&](const Sibling& element) {
    sum -= digest_of(element.dot);
    if (--rank % 16 == 0) {
      EXPECT_EQ(tree.sum_before(rank), sum);
      EXPECT_LE(tree.lower_bound(tree.key_at(rank)), rank);
      EXPECT_GT(tree.upper_bound(tree.key_at(rank)), rank);
    }
    return true;
  });
}

TEST_F(StoredCollectionTest, SnapshotsSurviveLaterSavesAndNoPageLeaks) {
  std::mt19937_64 random(1);
  Collection all(kTypeHash, {.leaf_bytes = 200, .children = 8});
  State model;
  std::map<uint64_t, std::pair<Collection, State>> snapshots;
  for (int round = 0; round < 600 && !HasFailure(); ++round) {
    const Collection before = all;
    const uint64_t additions_in_ten = round / 150 % 2 == 0 ? 8 : 1;
    for (uint64_t changes = 1 + random() % 12; changes > 0; --changes) {
      if (model.siblings.size() < 2 || random() % 10 < additions_in_ten) {
        const size_t bytes = random() % 20 == 0 ? 500 : 5;
        all.add(model.siblings.emplace_back(field(random() % 900, bytes)));
      } else {
        const auto gone =
            model.siblings.begin() + static_cast<int64_t>(random() % model.siblings.size());
        all.remove(*gone);
        model.siblings.erase(gone);
      }
    }
    // A replica repeats the changes on its own copy.
    const Difference changed = difference(before, all);
    snapshots.insert_or_assign(random() % 30, std::pair(std::exchange(all, before), model));
    std::ranges::for_each(changed.added, [&](const Sibling& one) { all.add(one); });
    std::ranges::for_each(changed.removed, [&](const Sibling& one) { all.remove(one); });
    all = save(all);
    expect_contents(snapshots.begin()->second.first, snapshots.begin()->second.second);
    if (random() % 3 == 0) {
      flush();
      expect_contents(all, model);
    }
  }
  snapshots.clear();
  flush();
  expect_contents(all, model);
  EXPECT_EQ(read_.size(), stored_.size());
}

TEST_F(StoredCollectionTest, ADeltaReadsAndWritesOnePath) {
  Collection all = stored_hash(50'000);
  const Sibling removed = all.primary().at(12'345);
  State delta;
  delta.context.add_dot(removed.dot);
  all.join(delta, locators_of({&removed, 1}));
  EXPECT_EQ(save(all).count(), 49'999U);
  EXPECT_LE(read_.size(), 5U);
  EXPECT_LT(flush(), 5000U);
}

TEST_F(StoredCollectionTest, ConsecutiveIdsChangeFewPages) {
  Collection all = stored_hash(50'000);
  for (uint64_t id = 50'000; id < 51'000; ++id) {
    all.add(field(id));
  }
  save(all);
  EXPECT_LT(pending_.back().pages.size(), 120U);
}

TEST_F(StoredCollectionTest, AReadMayRaceWithTheSaveThatOverwritesItsPage) {
  const Collection old = stored_hash(10);
  during_read_ = [&] {
    Collection changed = old;
    changed.add(field(10));
    save(changed);
    flush();
  };
  EXPECT_EQ(old.full_state().siblings.size(), 10U);
  EXPECT_FALSE(during_read_);
}

TEST_F(StoredCollectionTest, ColdOrLongWorkIsInterrupted) {
  const Collection all = stored_hash(1000);
  const auto read_all = [&all] { EXPECT_EQ(all.full_state().siblings.size(), 1000U); };
  cache_->set_capacity(1 << 20);
  EXPECT_EQ(pages::try_without_blocking(read_all), PageStatus::kWouldBlock);
  EXPECT_EQ(pages::run_blocking(read_all), PageStatus::kOk);
  EXPECT_EQ(pages::try_without_blocking(read_all), PageStatus::kOk);
  EXPECT_EQ(pages::try_without_blocking(read_all, 500), PageStatus::kWouldBlock);
}

TEST_F(StoredCollectionTest, AScanOfManyLeavesDoesNotEvictTheBranches) {
  const Collection all = stored_hash(50'000);
  cache_->set_capacity(512 << 10);
  EXPECT_EQ(all.full_state().siblings.size(), 50'000U);
  const uint64_t before = cache_->metrics().misses;
  for (size_t rank = 0; rank < 10'000; rank += 1000) {
    static_cast<void>(all.primary().at(rank));
  }
  EXPECT_EQ(cache_->metrics().misses - before, 10U);
  EXPECT_LE(cache_->metrics().cached_bytes, 512U << 10);
}

TEST_F(StoredCollectionTest, ALostPageWriteIsDetected) {
  Collection all = stored_hash(1000);
  all.add(field(1000));
  all = save(all);
  pending_.back().pages.pop_back();
  flush();
  EXPECT_EQ(pages::run_blocking([&all] { static_cast<void>(all.full_state()); }),
            PageStatus::kCorrupt);
}

TEST_F(StoredCollectionTest, ALongSortedSetMemberIsStoredOnceInEachTree) {
  Sibling member = new_element(kTypeSortedSet, {std::string(1000, 'm'), std::string(8, 0)});
  member.dot = {1, 1};
  Collection all(kTypeSortedSet);
  all.add(member);
  all = save(all);
  EXPECT_LT(flush(), 2100U);
  EXPECT_TRUE(all.secondary().at(0) == member);
}

TEST(ElementTree, PushesAtBothEndsFillTheirLeaves) {
  pages::ElementTree tree(kTypeList, {.leaf_bytes = 280, .children = 100});
  for (uint64_t i = 0; i < 500; ++i) {
    std::string key;
    ByteWriter(&key).sortable(i % 2 == 0 ? 1000 + i : 1000 - i);
    tree.insert(key, {.dot = {i + 1, 1}, .value = {}});
  }
  EXPECT_EQ(tree.at(0).dot.stamp, 500U);
  EXPECT_EQ(tree.at(499).dot.stamp, 499U);
  EXPECT_LE(tree.root().unsaved->children.size(), 51U);  // Ten elements fit into a leaf.
}

TEST(ElementTree, ElementsOfAKilobyteShareTheirLeaves) {
  pages::ElementTree tree(kTypeList, {});
  for (uint64_t i = 0; i < 48; ++i) {
    std::string key;
    ByteWriter(&key).sortable(i);
    tree.insert(key, {.dot = {i + 1, 1}, .value = Value::copied(std::string(1024, 'v'))});
  }
  EXPECT_EQ(tree.root().unsaved->children.size(), 12U);
}

}  // namespace
}  // namespace kindred::types
