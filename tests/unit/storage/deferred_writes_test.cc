#include <gtest/gtest.h>

#include "replication/core/op_table.h"
#include "server/storage/threaded/threaded_store.h"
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
    write(key_, record_of(key_, "applied", 1), kApply);
    write(log_key_, "", kLog);
    store_.flush();
    EXPECT_TRUE(store_.has_deferred_writes());
  }

  void write(const KeyRef& key, std::string_view record, StoreToken token) {
    EXPECT_EQ(store_.store(key, record, Durability::kSynced, token), StoreStatus::kPending);
  }
  void expect_one_batch(size_t writes) {
    store_.flush();
    ASSERT_FALSE(store_.has_deferred_writes());
    wakes_.deliver_until(store_, client_, [&] { return client_.stores.size() == writes; });
    store_.stop();
    EXPECT_EQ(engine_.applied().size(), 1U);
  }

  const KeyRef key_ = record::make_key("key", kTestPartitions);
  const KeyRef log_key_ = KeyRef::log_record(key_.partition, kTestPartitions, 0);
  SlowEngine engine_;
  WakeCounter wakes_;
  RecordingClient client_;
  storage::ThreadedStore store_{engine_, 1, [this] { wakes_.wake(); }};
};

TEST_F(DeferredWritesTest, ShareTheSyncOfTheNextLogRecord) {
  write(log_key_, record_of(log_key_, "entry", 1), kLog + 1);
  expect_one_batch(3);
}

TEST_F(DeferredWritesTest, AreVisibleBeforeTheyAreReleased) {
  State state;
  EXPECT_EQ(store_.try_load(key_, &state), LoadStatus::kLoaded);
  EXPECT_EQ(value_in(state), "applied");
  store_.release_deferred_writes();
  expect_one_batch(2);
}

TEST_F(DeferredWritesTest, AreSubmittedForARangeRead) {
  store_.read_range(FetchRange{}, 1);
  expect_one_batch(2);
}

TEST_F(DeferredWritesTest, AreSubmittedForALoadThatWaitsForThem) {
  EXPECT_EQ(store_.store_unencoded(key_, state_of("large", 9), Durability::kSynced, kApply + 1),
            StoreStatus::kPending);
  store_.load(key_, 1);
  wakes_.deliver_until(store_, client_, [this] { return !client_.loads.empty(); });
  EXPECT_EQ(client_.loads.front().value, "large");
}

TEST_F(DeferredWritesTest, AreWrittenByAStop) {
  store_.stop();
  EXPECT_EQ(engine_.applied().size(), 1U);
}

}  // namespace
}  // namespace kindred
