#include <gtest/gtest.h>

#include "protocol/record/page_record.h"
#include "replication/base/bytes.h"
#include "replication/core/op_table.h"
#include "server/storage/paged/page_batches.h"
#include "server/storage/state_store.h"
#include "tests/decorators/fault_engine.h"
#include "tests/unit/storage/slow_engine.h"
#include "tests/unit/storage/store_fixture.h"

namespace kindred::storage {
namespace {

/// Returns a page whose encoding ends with these bytes.
pages::SharedPage leaf_of(std::string_view bytes) {
  auto page = std::make_shared<pages::Page>();
  page->entries = Value::copied(bytes);
  return page;
}

using plugins::EngineCall;

/// Stores pages with arbitrary contents. The parameter says whether the engine may block.
class PagedStoreTest : public testing::TestWithParam<bool> {
 protected:
  static constexpr size_t kManyPages = 3000;  // These need several batches.

  PagedStoreTest() { open(); }
  ~PagedStoreTest() override { store_->stop(); }

  void open() {
    slow_.is_nonblocking = !GetParam();
    store_ = std::make_unique<StateStore>(
        engine_, [this] { wakes_.wake(); }, /*probes=*/false);
    store_->set_partitions(kTestPartitions);
    store_->collector().start([this](std::string_view) { return owns_; });
  }

  std::shared_ptr<pages::FileSnapshot> use(pages::FileId file) {
    return std::make_shared<pages::FileSnapshot>(store_->page_cache().shared_from_this(), file, 0);
  }
  void save(pages::FileId file, bool is_new, size_t count, char fill, StoreToken token_base = 0) {
    pages::PageWrites writes{file, is_new, {}, use(file)};
    for (pages::PageNumber number = 1; number <= count; ++number) {
      writes.pages.push_back({number, leaf_of(std::string(1000, fill))});
    }
    std::string description;
    ByteWriter(&description).u64(file);
    State head = state_of(description + fill, ++writes_);
    head.siblings.front().type = kTypeHead;
    std::string bytes;
    record::encode_record(key_, head, &bytes);
    note(store_->store_paged(key_, bytes, std::move(writes), Durability::kSynced,
                             token_base + writes_));
  }
  void erase_key(Durability durability = Durability::kSynced) {
    note(store_->store(key_, "", durability, ++writes_));
  }
  void note(StoreStatus status) {
    if (status != StoreStatus::kPending) {
      client_.stored(writes_, status == StoreStatus::kDone);
    }
  }
  void settle() {
    wakes_.deliver_until(*store_, client_, [this] {
      return client_.stores.size() == writes_ && !store_->is_storing(key_);
    });
  }
  bool collect() {
    PageCollector& collector = store_->collector();
    bool ok = true;
    for (collector.begin_round(); !collector.is_round_done();) {
      ok = collector.erase_some().ok() && ok;
    }
    return ok;
  }
  /// Makes the engine reject one batch after accepting `count` more.
  void fail_after(int count) {
    plan_->set_hook([this, left = std::make_shared<int>(count)](EngineCall call) {
      if (call == EngineCall::kApply && (*left)-- == 0) {
        plan_->fail_next(call, 1, {plugins::Status(plugins::StatusCode::kIoError)});
      }
    });
  }

  size_t rows() {
    size_t count = 0;
    EXPECT_TRUE(
        engine_.scan("", "", [&count](std::string_view, std::string_view) { return ++count > 0; })
            .ok());
    return count;
  }
  char page(pages::FileId file, pages::PageNumber number) {
    Value bytes;
    const pages::PageStatus status =
        EnginePageReader(engine_).read_page(file, number, /*may_wait=*/true, &bytes);
    return status == pages::PageStatus::kOk ? bytes.bytes().back() : '?';
  }
  char head() {
    client_.loads.clear();
    store_->load(key_, 1);
    wakes_.deliver_until(*store_, client_, [this] { return !client_.loads.empty(); });
    return client_.loads.front().value.back();
  }

  const KeyRef key_ = record::make_key("key", kTestPartitions);
  const std::shared_ptr<plugins::FaultPlan> plan_ = std::make_shared<plugins::FaultPlan>();
  std::unique_ptr<SlowEngine> inner_ = std::make_unique<SlowEngine>();
  SlowEngine& slow_ = *inner_;
  plugins::FaultEngine engine_{std::move(inner_), plan_};
  WakeCounter wakes_;
  RecordingClient client_;
  StoreToken writes_ = 0;
  bool owns_ = true;
  std::unique_ptr<StateStore> store_;
};

INSTANTIATE_TEST_SUITE_P(BothExecutors, PagedStoreTest, testing::Bool());

TEST_P(PagedStoreTest, AChangeWaitsForTheBatchesOfANewFile) {
  save(1, true, kManyPages, 'a');
  save(1, false, 2, 'b');
  EXPECT_EQ(head(), 'b');
  settle();
  EXPECT_EQ(page(1, 2), 'b');
  EXPECT_EQ(page(1, kManyPages), 'a');
  EXPECT_GE(slow_.applied().size(), 4U);
}

TEST(PageBatchesTest, LargeRowsAreBorrowed) {
  const std::string large(kLargeValueBytes, 'l');
  const pages::PageWrites writes{1, false, {{1, leaf_of(large)}, {2, nullptr}}, nullptr};
  std::vector<Value> rows;
  plugins::WriteBatch copied;
  plugins::WriteBatch borrowed;
  add_pages("key", writes, &copied);
  add_pages("key", writes, &borrowed, 0, SIZE_MAX, &rows);
  ASSERT_EQ(rows.size(), 1U);
  ASSERT_EQ(borrowed.size(), 2U);
  EXPECT_TRUE(rows[0].contains(borrowed[0].value));
  EXPECT_EQ(borrowed[0].value, copied[0].value);
  EXPECT_EQ(borrowed[1].key, copied[1].key);
  EXPECT_EQ(borrowed[1].kind, plugins::WriteBatch::Kind::kDelete);
  EXPECT_EQ(borrowed.payload_bytes(), copied.payload_bytes());
}

// The log can redo only its own writes, so any other write must take the dirty pages along.
TEST_P(PagedStoreTest, APlainWriteIncludesTheDirtyPagesThatItBuildsOn) {
  constexpr StoreToken kApply = core::first_id(0, core::IdKind::kLogApply);
  save(1, true, 3, 'a');
  settle();
  save(1, false, 3, 'b', kApply);
  save(1, false, 2, 'c', kApply);
  EXPECT_EQ(head(), 'c');
  EXPECT_EQ(page(1, 3), GetParam() ? 'a' : 'b');
  save(1, false, 1, 'd');
  settle();
  EXPECT_EQ((std::string{head(), page(1, 1), page(1, 2), page(1, 3)}), "ddcb");
}

TEST_P(PagedStoreTest, AFailedCheckpointFailsEveryWriteInIt) {
  constexpr StoreToken kApply = core::first_id(0, core::IdKind::kLogApply);
  save(1, true, 3, 'a');
  settle();
  if (!GetParam()) {
    GTEST_SKIP() << "a non-blocking engine has no dirty pages";
  }
  save(1, false, 3, 'b', kApply);
  save(1, false, 2, 'c', kApply);
  fail_after(0);
  store_->checkpoint();
  settle();
  EXPECT_EQ((std::string{head(), page(1, 1), page(1, 3)}), "aaa");
  EXPECT_FALSE(client_.stores[1].ok || client_.stores[2].ok);
}

TEST_P(PagedStoreTest, ALargeChangeIsOneBatch) {
  save(1, true, 1, 'a');
  save(1, false, kManyPages, 'b');
  settle();
  EXPECT_EQ(slow_.applied().back().first, kManyPages + 1);
}

TEST_P(PagedStoreTest, AFailedFileFailsItsChangesAndLeavesTheOldOne) {
  save(1, true, 3, 'a');
  settle();
  EXPECT_TRUE(collect());
  fail_after(1);
  save(2, true, kManyPages, 'b');
  store_->release_file(key_, 1);
  save(2, false, 1, 'c');
  save(2, false, 1, 'd');
  settle();
  EXPECT_EQ(client_.stores,
            (std::vector<RecordingClient::Stored>{{1, true}, {2, false}, {3, false}, {4, false}}));
  EXPECT_EQ(client_.losses.size(), 3U);
  EXPECT_EQ(head(), 'a');
  EXPECT_GT(rows(), 5U);
  EXPECT_TRUE(collect());
  EXPECT_EQ(rows(), 5U);
  EXPECT_EQ(page(1, 3), 'a');
}

TEST_P(PagedStoreTest, APageUnderAnotherAddressIsCorrupt) {
  save(1, true, 2, 'a');
  settle();
  std::string row;
  ASSERT_TRUE(engine_.get(record::page_key(1, 1), &row).ok());
  ASSERT_TRUE(engine_.put(record::page_key(1, 2), row, plugins::Durability::kAsync).ok());
  EXPECT_EQ(page(1, 2), '?');
}

TEST_P(PagedStoreTest, PagesOutliveTheirKeyWhileTheyAreInUse) {
  save(1, true, kManyPages, 'a');
  settle();
  EXPECT_TRUE(collect());
  auto snapshot = use(1);
  erase_key();
  store_->release_file(key_, 1);
  settle();
  EXPECT_TRUE(collect());
  EXPECT_EQ(page(1, 1), 'a');
  snapshot.reset();
  EXPECT_TRUE(collect());
  EXPECT_EQ(rows(), 0U);
  EXPECT_FALSE(store_->collector().has_work());
}

TEST_P(PagedStoreTest, AnUnloggedDeleteBecomesDurableBeforeThePagesGo) {
  using enum plugins::Durability;
  save(1, true, 3, 'a');
  settle();
  erase_key(Durability::kMemory);
  store_->release_file(key_, 1);
  settle();
  EXPECT_TRUE(collect());
  auto batches = slow_.applied();
  batches.erase(batches.begin());
  EXPECT_EQ(batches, (decltype(batches){{1, kAsync}, {0, kGroup}, {batches.back().first, kAsync}}));
  EXPECT_EQ(rows(), 0U);
}

TEST_P(PagedStoreTest, ASearchFinishesAnInterruptedErasure) {
  save(1, true, kManyPages, 'a');
  settle();
  save(2, true, 3, 'b');
  settle();
  fail_after(2);
  EXPECT_FALSE(collect());
  store_->stop();
  open();
  owns_ = false;
  EXPECT_TRUE(collect());
  EXPECT_EQ(page(1, kManyPages), 'a') << "The file belongs to another worker.";
  owns_ = true;
  store_->collector().suspect(PageCollector::kUnknownFile);
  EXPECT_TRUE(collect());
  EXPECT_EQ(rows(), 5U);
  EXPECT_EQ(page(2, 3), 'b');
}

TEST(EnginePageReader, AHungReadIsNoticedWhileOtherReadsFinish) {
  SlowEngine engine;
  EnginePageReader reader(engine);
  const auto read = [&] {
    Value bytes;
    EXPECT_EQ(reader.read_page(1, 1, /*may_wait=*/true, &bytes), pages::PageStatus::kCorrupt);
  };
  int reads = 0;
  engine.after_get = [&] {
    if (++reads == 1) {
      read();
      EXPECT_TRUE(reader.has_waited(std::chrono::milliseconds(0)));
      EXPECT_FALSE(reader.has_waited(std::chrono::hours(1)));
    }
  };
  read();
  EXPECT_EQ(reads, 2);
  EXPECT_FALSE(reader.has_waited(std::chrono::milliseconds(0)));
}

TEST_P(PagedStoreTest, AQuarantineFreesThePages) {
  save(1, true, 3, 'a');
  settle();
  EXPECT_TRUE(collect());
  store_->quarantine(key_);
  settle();
  EXPECT_TRUE(collect());
  EXPECT_EQ(rows(), 1U);
}

}  // namespace

}  // namespace kindred::storage
