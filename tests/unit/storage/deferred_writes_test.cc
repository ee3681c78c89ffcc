#include <gtest/gtest.h>

#include "replication/core/op_table.h"
#include "server/storage/state_store.h"
#include "tests/unit/storage/slow_engine.h"
#include "tests/unit/storage/store_fixture.h"

namespace kindred {
namespace {

/// Starts with an applied effect and an erased log record that flush() has held back.
class DeferredWritesTest : public testing::Test {
 protected:
  static constexpr StoreToken kApply = core::first_id(0, core::IdKind::kLogApply);
  static constexpr StoreToken kLog = core::first_id(0, core::IdKind::kLog);

  DeferredWritesTest() {
    store_.set_partitions(kTestPartitions);
    write(key_, record_of(key_, applied_, 1), kApply);
    write(log_key_, "", kLog);
    store_.flush();
    EXPECT_TRUE(store_.has_deferred_writes());
  }

  void write(const KeyRef& key, std::string_view record, StoreToken token) {
    EXPECT_EQ(store_.store(key, record, Durability::kSynced, token), StoreStatus::kPending);
  }
  void wait_for_stores(size_t count) {
    store_.flush();
    wakes_.deliver_until(store_, client_, [&] { return client_.stores.size() == count; });
  }
  std::string in_engine() {
    std::string stored_key;
    record::encode_stored_key(key_, &stored_key);
    std::string record;
    return engine_.get(stored_key, &record).ok() ? record : "";
  }
  void expect_one_batch(size_t writes) {
    store_.flush();
    ASSERT_FALSE(store_.has_deferred_writes());
    wakes_.deliver_until(store_, client_, [&] { return client_.stores.size() == writes; });
    store_.stop();
    EXPECT_EQ(engine_.applied().size(), 1U);
  }

  const std::string applied_ = std::string(1000, 'a');
  const KeyRef key_ = record::make_key("key", kTestPartitions);
  const KeyRef log_key_ = KeyRef::log_record(key_.partition, kTestPartitions, 0);
  std::atomic<size_t> queued_bytes_ = 0;
  SlowEngine engine_;
  WakeCounter wakes_;
  RecordingClient client_;
  storage::StateStore store_{engine_, [this] { wakes_.wake(); }};
};

TEST_F(DeferredWritesTest, AKeyReachesTheEngineOnceForEachCheckpoint) {
  constexpr size_t kEntries = 20;
  for (size_t entry = 1; entry <= kEntries; ++entry) {
    write(log_key_, record_of(log_key_, "entry", entry), kLog + entry);
    write(key_, record_of(key_, applied_, 1 + entry), kApply + entry);
    wait_for_stores(1 + entry);
  }
  EXPECT_EQ(engine_.applied().back().first, 1U);
  EXPECT_EQ(in_engine(), "");
  store_.checkpoint();
  wait_for_stores(2 + 2 * kEntries);
  EXPECT_EQ(engine_.applied().back().first, 1U);
  EXPECT_EQ(in_engine(), record_of(key_, applied_, 1 + kEntries));
  EXPECT_FALSE(store_.has_deferred_writes());
}

TEST_F(DeferredWritesTest, ASmallRecordSharesTheSyncOfTheNextLogRecord) {
  const KeyRef small = record::make_key("small", kTestPartitions);
  write(small, record_of(small, "1", 1), kApply + 1);
  store_.flush();
  write(log_key_, record_of(log_key_, "entry", 1), kLog + 1);
  wait_for_stores(3);
  EXPECT_EQ(engine_.applied().size(), 1U);
}

TEST_F(DeferredWritesTest, AnIdleStoreTakesACheckpoint) {
  for (int calls = 0; calls < 20; ++calls) {
    store_.age_deferred_writes();
  }
  expect_one_batch(2);
}

TEST_F(DeferredWritesTest, DoNotOutgrowTheQueueThatFitsIntoTheDiskReserve) {
  store_.queue().share(queued_bytes_, 64 << 10);
  for (size_t number = 1; number < 100; ++number) {
    const std::string name = std::to_string(number);
    const KeyRef key = record::make_key(name, kTestPartitions);
    write(key, record_of(key, applied_, 1), kApply + number);
  }
  store_.flush();
  EXPECT_FALSE(store_.has_deferred_writes());
}

TEST_F(DeferredWritesTest, APlainWriteIsNotOvertakenByTheCheckpoint) {
  write(key_, record_of(key_, "plain", 2), 1);
  store_.checkpoint();
  expect_one_batch(3);
  EXPECT_EQ(in_engine(), record_of(key_, "plain", 2));
}

TEST_F(DeferredWritesTest, AreSubmittedWhenTheShardWaitsForTheirOutcome) {
  EXPECT_TRUE(store_.is_storing(key_));
  expect_one_batch(2);
}

TEST_F(DeferredWritesTest, AreVisibleBeforeTheyAreReleased) {
  State state;
  EXPECT_EQ(store_.try_load(key_, &state), LoadStatus::kLoaded);
  EXPECT_EQ(value_in(state), applied_);
  store_.checkpoint();
  expect_one_batch(2);
}

TEST_F(DeferredWritesTest, AreSubmittedForARangeRead) {
  store_.read_range(FetchRange{.partition = key_.partition, .after_key = {}}, 1);
  expect_one_batch(2);
}

TEST_F(DeferredWritesTest, AreSubmittedForALoadThatWaitsForThem) {
  EXPECT_EQ(store_.store_unencoded(key_, state_of("large", 9), Durability::kSynced, kApply + 1),
            StoreStatus::kPending);
  store_.load(key_, 1);
  wakes_.deliver_until(store_, client_, [this] { return !client_.loads.empty(); });
  EXPECT_EQ(client_.loads.front().value, "large");
}

TEST(DirtyRecordsTest, RepeatedCheckpointsReachEveryKeyAndMissNone) {
  storage::DirtyRecords dirty;
  const auto change = [&dirty](uint16_t slot, std::string_view key) {
    storage::GroupedWrite write;
    write.stored_key = key;
    dirty.add(slot, write);
  };
  change(0, "busy");
  change(kSlotCount - 1, "quiet");
  for (int step = 0; step < 2; ++step) {
    dirty.begin_checkpoint();
    EXPECT_EQ(dirty.take_due(1).size(), 1U);
    change(0, "busy");
  }
  EXPECT_EQ(dirty.find("quiet"), nullptr);
  // The second checkpoint was requested while the first was running, so it must write "busy" again.
  dirty.take_due(SIZE_MAX);
  EXPECT_TRUE(dirty.empty());
}

TEST_F(DeferredWritesTest, AreWrittenByAStop) {
  store_.stop();
  EXPECT_EQ(engine_.applied().size(), 1U);
}

}  // namespace
}  // namespace kindred
