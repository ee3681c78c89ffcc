#include "server/storage/state_store.h"

#include <gtest/gtest.h>

#include <atomic>
#include <future>
#include <map>

#include "tests/decorators/fault_engine.h"
#include "tests/unit/storage/slow_engine.h"
#include "tests/unit/storage/store_fixture.h"

namespace kindred {
namespace {

using plugins::EngineCall;

/// Tests a store whose engine may block.
class BlockingEngineTest : public testing::Test {
 protected:
  BlockingEngineTest() {
    auto slow = std::make_unique<SlowEngine>();
    slow_ = slow.get();
    engine_ = std::make_unique<plugins::FaultEngine>(std::move(slow), plan_);
    store_ = std::make_unique<storage::StateStore>(*engine_, [this] { wakes_.wake(); });
    store_->set_partitions(kTestPartitions);
  }
  ~BlockingEngineTest() override {
    plan_->clear();
    store_->stop();
  }

  KeyRef key(std::string_view name) { return record::make_key(name, kTestPartitions); }
  StoreStatus store(std::string_view name, std::string_view value, Durability durability,
                    StoreToken token) {
    return store_->store(key(name), record_of(key(name), value, token), durability, token);
  }
  void deliver_stores(size_t count) {
    wakes_.deliver_until(*store_, client_, [&] { return client_.stores.size() >= count; });
  }
  void deliver_loads(size_t count) {
    wakes_.deliver_until(*store_, client_, [&] { return client_.loads.size() >= count; });
  }
  /// Blocks the first engine call of kind `held` until `go` is ready.
  void hold(EngineCall held, std::promise<void>& reached, std::shared_future<void> go) {
    plan_->set_hook(
        [&reached, held, go, first = std::make_shared<std::atomic<bool>>(true)](EngineCall call) {
          if (call == held && first->exchange(false)) {
            reached.set_value();
            go.wait();
          }
        });
  }

  std::shared_ptr<plugins::FaultPlan> plan_ = std::make_shared<plugins::FaultPlan>();
  SlowEngine* slow_ = nullptr;
  std::unique_ptr<plugins::Engine> engine_;
  WakeCounter wakes_;
  RecordingClient client_;
  std::unique_ptr<storage::StateStore> store_;
};

TEST_F(BlockingEngineTest, LoadsSeePendingWrites) {
  State state;
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kPending);
  EXPECT_EQ(store("k", "one", Durability::kSynced, 1), StoreStatus::kPending);
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kLoaded);
  EXPECT_EQ(value_in(state), "one");
  EXPECT_EQ(store("k", "two", Durability::kSynced, 2), StoreStatus::kPending);
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kLoaded);
  EXPECT_EQ(value_in(state), "two");
  deliver_stores(2);
  EXPECT_EQ(client_.stores, (std::vector<RecordingClient::Stored>{{1, true}, {2, true}}));
  store_->load(key("k"), 9);
  deliver_loads(1);
  EXPECT_EQ(client_.loads, (std::vector<RecordingClient::Loaded>{{9, LoadStatus::kLoaded, "two"}}));
}

TEST_F(BlockingEngineTest, ALongQueueIsCountedAndSlowsDownUnloggedWrites) {
  static std::atomic<size_t> queued{0};
  store_->queue().share(queued, 1 << 20);
  const std::string value(100'000, 'v');
  for (StoreToken token = 1; token <= 20; ++token) {
    EXPECT_EQ(store(std::to_string(token), value, Durability::kSynced, token),
              StoreStatus::kPending);
    store_->flush();
  }
  EXPECT_TRUE(store_->queue().is_full());
  EXPECT_EQ(store("k", "v", Durability::kMemory, 21), StoreStatus::kPending);
  deliver_stores(21);
  EXPECT_EQ(queued, 0U);
  for (StoreToken token = 1; token <= 20; ++token) {
    store_->load(key(std::to_string(token)), token);
    deliver_loads(token);
    EXPECT_EQ(client_.loads.back(), (RecordingClient::Loaded{token, LoadStatus::kLoaded, value}));
  }
  EXPECT_EQ(store("k", "v", Durability::kMemory, 22), StoreStatus::kDone);
}

TEST_F(BlockingEngineTest, LoadsOfAKeyStayOrdered) {
  State state;
  store_->load(key("k"), 1);
  slow_->tried = plugins::TryGet::kNotFound;
  EXPECT_EQ(store_->try_load(key("other"), &state), LoadStatus::kLoaded);
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kPending);
  deliver_loads(1);
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kLoaded);
}

TEST_F(BlockingEngineTest, ALoadSeesAWriteThatWasInFlightWhenItBegan) {
  std::promise<void> applying;
  std::promise<void> read;
  std::promise<void> stored;
  hold(EngineCall::kApply, applying, read.get_future().share());
  slow_->after_get = [&read, go = stored.get_future().share()] {
    read.set_value();
    go.wait();
  };
  EXPECT_EQ(store("k", "new", Durability::kSynced, 1), StoreStatus::kPending);
  store_->load(key("k"), 2);
  deliver_stores(1);
  stored.set_value();
  deliver_loads(1);
  EXPECT_EQ(client_.loads.back().value, "new");
}

TEST_F(BlockingEngineTest, AKeyIsKnownToBeAbsentUntilItIsWritten) {
  State state;
  slow_->tried = plugins::TryGet::kNotFound;
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kLoaded);
  slow_->tried = plugins::TryGet::kWouldBlock;
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kLoaded);
  KeyRef hint = key("k");
  hint.hint_for = 7;
  EXPECT_EQ(store_->try_load(hint, &state), LoadStatus::kPending);
  EXPECT_EQ(store("k", "v", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kPending);
}

TEST_F(BlockingEngineTest, ABatchUsesTheStrongestRequestedDurability) {
  EXPECT_EQ(store("a", "1", Durability::kMemory, 1), StoreStatus::kDone);
  EXPECT_EQ(store("b", "2", Durability::kLogged, 2), StoreStatus::kPending);
  EXPECT_EQ(store("c", "3", Durability::kSynced, 3), StoreStatus::kPending);
  deliver_stores(2);
  EXPECT_EQ(store("d", "4", Durability::kLogged, 4), StoreStatus::kPending);
  deliver_stores(3);
  const auto applied = slow_->applied();
  ASSERT_EQ(applied.size(), 2U);
  EXPECT_EQ(applied[0], (std::pair<size_t, plugins::Durability>(3, plugins::Durability::kGroup)));
  EXPECT_EQ(applied[1], (std::pair<size_t, plugins::Durability>(1, plugins::Durability::kAsync)));
}

TEST_F(BlockingEngineTest, WritesThatWaitForASyncShareTheNext) {
  std::promise<void> reached;
  std::promise<void> go;
  hold(EngineCall::kApply, reached, go.get_future().share());
  EXPECT_EQ(store("a", "1", Durability::kSynced, 1), StoreStatus::kPending);
  store_->flush();
  reached.get_future().wait();
  for (StoreToken token = 2; token <= 6; ++token) {
    EXPECT_EQ(store("k" + std::to_string(token), "v", Durability::kSynced, token),
              StoreStatus::kPending);
    store_->flush();
  }
  EXPECT_TRUE(client_.stores.empty());
  go.set_value();
  deliver_stores(6);
  const auto applied = slow_->applied();
  ASSERT_EQ(applied.size(), 2U);
  EXPECT_EQ(applied[1].first, 5U);
}

TEST_F(BlockingEngineTest, NobodyWaitsForALargeRecord) {
  const std::string large(size_t{2} << 20, 'l');
  std::promise<void> reached;
  std::promise<void> go;
  hold(EngineCall::kApply, reached, go.get_future().share());
  EXPECT_EQ(store("k", large, Durability::kSynced, 1), StoreStatus::kPending);
  store_->flush();
  reached.get_future().wait();
  EXPECT_EQ(store("k", "after it", Durability::kSynced, 2), StoreStatus::kPending);
  EXPECT_EQ(store("other", "v", Durability::kSynced, 3), StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(client_.stores, (std::vector<RecordingClient::Stored>{{3, true}}));
  go.set_value();
  deliver_stores(3);
  EXPECT_EQ(client_.stores,
            (std::vector<RecordingClient::Stored>{{3, true}, {1, true}, {2, true}}));
  store_->load(key("k"), 4);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].value, "after it");
}

TEST_F(BlockingEngineTest, ALargeRecordThatIsRefusedIsReportedAndNotSeen) {
  plan_->fail_next(EngineCall::kApply, 1, {plugins::Status(plugins::StatusCode::kNoSpace)});
  EXPECT_EQ(store("k", std::string(size_t{2} << 20, 'l'), Durability::kSynced, 1),
            StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(client_.stores, (std::vector<RecordingClient::Stored>{{1, false}}));
  EXPECT_EQ(client_.troubles.front(), StorageFault::kFull);
  store_->load(key("k"), 2);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].value, "(none)");
}

TEST_F(BlockingEngineTest, LoadsWaitForALargeRecordToBeEncodedUnlessItIsAHint) {
  const State state = state_of(std::string(kLargeValueBytes, 'l'), 1);
  EXPECT_EQ(store_->store_unencoded(key("k"), state, Durability::kSynced, 1),
            StoreStatus::kPending);
  State seen;
  EXPECT_EQ(store_->try_load(key("k"), &seen), LoadStatus::kPending);
  store_->load(key("k"), 2);
  KeyRef hint = key("k");
  hint.hint_for = 7;
  EXPECT_EQ(store_->store_unencoded(hint, state, Durability::kSynced, 3), StoreStatus::kPending);
  ASSERT_EQ(store_->try_load(hint, &seen), LoadStatus::kLoaded);
  EXPECT_EQ(seen.siblings[0].value.bytes().data(), state.siblings[0].value.bytes().data());
  deliver_stores(2);
  deliver_loads(1);
  EXPECT_TRUE(client_.loads[0].value == value_in(state));
  EXPECT_TRUE(client_.was_load_owned);
}

TEST_F(BlockingEngineTest, AStopWritesALargeStateThatWaitsBehindAnother) {
  const std::string large(kLargeValueBytes, 'l');
  for (const Stamp stamp : {1, 2}) {
    EXPECT_EQ(store_->store_unencoded(key("k"), state_of(large, stamp), Durability::kSynced, stamp),
              StoreStatus::kPending);
  }
  store_->stop();
  store_ = std::make_unique<storage::StateStore>(*engine_, [this] { wakes_.wake(); });
  std::string stored_key;
  std::string record;
  record::encode_stored_key(key("k"), &stored_key);
  ASSERT_TRUE(engine_->get(stored_key, &record).ok());
  EXPECT_TRUE(record == record_of(key("k"), large, 2));
}

TEST_F(BlockingEngineTest, ALargeRecordThatIsDamagedIsDetected) {
  std::string record = record_of(key("k"), std::string(kLargeValueBytes, 'l'), 1);
  record.back() = 'x';
  std::string stored_key;
  record::encode_stored_key(key("k"), &stored_key);
  ASSERT_TRUE(engine_->put(stored_key, record, plugins::Durability::kNone).ok());
  store_->load(key("k"), 2);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].status, LoadStatus::kCorrupt);
}

TEST_F(BlockingEngineTest, ARefusedWriteIsReportedAndNotSeen) {
  plan_->fail_next(EngineCall::kApply, 1, {plugins::Status(plugins::StatusCode::kIoError)});
  EXPECT_EQ(store("k", "lost", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(client_.stores, (std::vector<RecordingClient::Stored>{{1, false}}));
  EXPECT_EQ(store_->failed_writes(), 1U);
  store_->load(key("k"), 2);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].value, "(none)");
}

TEST_F(BlockingEngineTest, ALoadSeesAWriteThatOvertookIt) {
  EXPECT_EQ(store("k", "old", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  std::promise<void> reached;
  std::promise<void> go;
  hold(EngineCall::kGet, reached, go.get_future().share());
  store_->load(key("k"), 2);
  store_->load(key("k"), 3);
  store_->flush();
  reached.get_future().wait();
  EXPECT_EQ(store("k", "new", Durability::kSynced, 4), StoreStatus::kPending);
  deliver_stores(2);
  go.set_value();
  deliver_loads(2);
  EXPECT_EQ(client_.loads, (std::vector<RecordingClient::Loaded>{{2, LoadStatus::kLoaded, "new"},
                                                                 {3, LoadStatus::kLoaded, "new"}}));
}

TEST_F(BlockingEngineTest, ALoadSeesWritesFromThePreviousCallback) {
  const auto write_at_first = [this](StoreToken token) {
    if (token == 2) {
      EXPECT_EQ(store("k", "of the first", Durability::kSynced, 4), StoreStatus::kPending);
    }
  };
  client_.on_loaded = write_at_first;
  store_->load(key("k"), 2);
  store_->load(key("k"), 3);
  deliver_loads(2);
  EXPECT_EQ(client_.loads[0].value, "(none)");
  EXPECT_EQ(client_.loads[1].value, "of the first");
}

TEST_F(BlockingEngineTest, APromisedWriteThatIsRefusedIsReported) {
  EXPECT_EQ(store("k", "kept", Durability::kMemory, 1), StoreStatus::kDone);
  EXPECT_EQ(store("other", "synced", Durability::kSynced, 2), StoreStatus::kPending);
  deliver_stores(1);
  plan_->fail_next(EngineCall::kApply, 1, {plugins::Status(plugins::StatusCode::kIoError)});
  EXPECT_EQ(store("k", "lost", Durability::kMemory, 3), StoreStatus::kDone);
  EXPECT_EQ(store("other", "refused", Durability::kSynced, 4), StoreStatus::kPending);
  deliver_stores(2);
  EXPECT_EQ(client_.losses,
            (std::vector<RecordingClient::Loss>{{"k", true, "lost", "kept"},
                                                {"other", false, "refused", "synced"}}));
}

TEST_F(BlockingEngineTest, FailureOfASupersededWriteDoesNotAffectLoads) {
  std::promise<void> reached;
  std::promise<void> go;
  hold(EngineCall::kApply, reached, go.get_future().share());
  plan_->fail_next(EngineCall::kApply, 1, {plugins::Status(plugins::StatusCode::kIoError)});
  EXPECT_EQ(store("k", "first", Durability::kSynced, 1), StoreStatus::kPending);
  store_->flush();
  reached.get_future().wait();
  EXPECT_EQ(store("k", "second", Durability::kSynced, 2), StoreStatus::kPending);
  store_->flush();
  go.set_value();
  deliver_stores(2);
  EXPECT_EQ(client_.stores, (std::vector<RecordingClient::Stored>{{1, false}, {2, true}}));
  EXPECT_TRUE(client_.losses.empty());
  store_->load(key("k"), 3);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].value, "second");
}

TEST_F(BlockingEngineTest, ALoadIgnoresAFailedWriteThatOvertookIt) {
  std::promise<void> reached;
  std::promise<void> go;
  hold(EngineCall::kGet, reached, go.get_future().share());
  store_->load(key("k"), 2);
  store_->flush();
  reached.get_future().wait();
  plan_->fail_next(EngineCall::kApply, 1, {plugins::Status(plugins::StatusCode::kIoError)});
  EXPECT_EQ(store("k", "refused", Durability::kSynced, 4), StoreStatus::kPending);
  deliver_stores(1);
  go.set_value();
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0], (RecordingClient::Loaded{2, LoadStatus::kLoaded, "(none)"}));
}

TEST_F(BlockingEngineTest, AnEmptyRecordErases) {
  EXPECT_EQ(store("k", "v", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(store_->store(key("k"), "", Durability::kSynced, 2), StoreStatus::kPending);
  deliver_stores(2);
  std::string stored_key;
  record::encode_stored_key(key("k"), &stored_key);
  std::string record;
  EXPECT_TRUE(slow_->get(stored_key, &record).not_found());
}

TEST_F(BlockingEngineTest, AHintInFlightIsNotTheReplica) {
  KeyRef hint = key("k");
  hint.hint_for = 9;
  EXPECT_EQ(store("k", "copy", Durability::kSynced, 1), StoreStatus::kPending);
  EXPECT_EQ(store_->store(hint, record_of(hint, "hint", 2), Durability::kSynced, 2),
            StoreStatus::kPending);
  State state;
  EXPECT_EQ(store_->try_load(key("k"), &state), LoadStatus::kLoaded);
  EXPECT_EQ(value_in(state), "copy");
  EXPECT_EQ(store_->try_load(hint, &state), LoadStatus::kLoaded);
  EXPECT_EQ(value_in(state), "hint");
  deliver_stores(2);
  store_->load(hint, 3);
  deliver_loads(1);
  store_->load(key("k"), 4);
  deliver_loads(2);
  EXPECT_EQ(client_.loads[0].value, "hint");
  EXPECT_EQ(client_.loads[1].value, "copy");
}

TEST_F(BlockingEngineTest, AFailedLoadIsNoMissingKey) {
  plan_->fail_next(EngineCall::kGet, 1, {plugins::Status(plugins::StatusCode::kIoError)});
  store_->load(key("k"), 1);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].status, LoadStatus::kFailed);
}

TEST_F(BlockingEngineTest, ARangeSeesTheWritesBeforeIt) {
  for (int i = 0; i < 5; ++i) {
    EXPECT_EQ(store("{t}" + std::to_string(i), "v", Durability::kMemory, 1), StoreStatus::kDone);
  }
  FetchRange range;
  range.partition = key("{t}").partition;
  range.from_slot = key("{t}").slot;
  range.entries_max = 100;
  range.bytes_max = 1 << 20;
  store_->read_range(range, 8);
  wakes_.deliver_until(*store_, client_, [&] { return !client_.ranges.empty(); });
  EXPECT_EQ(client_.ranges[0].token, 8U);
  EXPECT_TRUE(client_.ranges[0].ok);
  EXPECT_TRUE(client_.ranges[0].done);
  EXPECT_EQ(client_.ranges[0].keys.size(), 5U);
}

TEST_F(BlockingEngineTest, ASparseLayerIsReadToItsEnd) {
  const std::vector<std::string> layers = {"few:*"};
  const KeyPartitions partitions(kTestPartitions, layers);
  store_->set_partitions(partitions);
  constexpr size_t kOthers = 2 * storage::RangeRead::kOthersAtOnceMax + 100;
  for (size_t i = 0; i < kOthers; ++i) {
    EXPECT_EQ(store("{t}" + std::to_string(i), "v", Durability::kMemory, 1), StoreStatus::kDone);
  }
  EXPECT_EQ(store("few:{t}", "v", Durability::kMemory, 1), StoreStatus::kDone);
  FetchRange range;
  range.partition = record::make_key("few:{t}", partitions).partition;
  range.entries_max = 100;
  range.bytes_max = 1 << 20;
  store_->read_range(range, 8);
  wakes_.deliver_until(*store_, client_, [&] { return !client_.ranges.empty(); });
  EXPECT_TRUE(client_.ranges[0].ok && client_.ranges[0].done);
  EXPECT_EQ(client_.ranges[0].keys, std::vector<std::string>{"few:{t}"});
}

TEST_F(BlockingEngineTest, QuarantineTakesTheRecordAway) {
  const KeyRef damaged = key("k");
  EXPECT_EQ(store_->store(damaged, "nonsense", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  store_->load(damaged, 2);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].status, LoadStatus::kCorrupt);
  store_->quarantine(damaged);
  State state;
  EXPECT_EQ(store_->try_load(damaged, &state), LoadStatus::kLoaded);
  EXPECT_TRUE(state.never_written());
  EXPECT_EQ(store("other", "v", Durability::kSynced, 3), StoreStatus::kPending);
  deliver_stores(2);
  store_->load(damaged, 4);
  deliver_loads(2);
  EXPECT_EQ(client_.loads[1], (RecordingClient::Loaded{4, LoadStatus::kLoaded, "(none)"}));
}

TEST_F(BlockingEngineTest, AnEngineThatRefusesIsProbedUntilItTakesWrites) {
  plan_->fail_next(EngineCall::kApply, 3, {plugins::Status(plugins::StatusCode::kNoSpace)});
  EXPECT_EQ(store("k", "v", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(client_.stores[0], (RecordingClient::Stored{1, false}));
  EXPECT_EQ(client_.troubles, std::vector<StorageFault>{StorageFault::kFull});
  wakes_.deliver_until(*store_, client_, [&] { return client_.troubles.size() > 1; });
  EXPECT_EQ(client_.troubles.back(), StorageFault::kNone);
  EXPECT_EQ(plan_->faults_injected(), 3U) << "two probes failed before one came through";
}

// Held writes resume even if a recovered engine would be distrusted, because the engine has
// received no writes yet.
TEST_F(BlockingEngineTest, HeldWritesWaitForTheBootRecord) {
  std::atomic<int> tries = 0;
  std::atomic<bool> is_writable = false;
  storage::HeldWrites held([&] {
    ++tries;
    return is_writable ? plugins::Status() : plugins::Status(plugins::StatusCode::kReadOnly);
  });
  store_->stop();
  store_ = std::make_unique<storage::StateStore>(
      *engine_, [this] { wakes_.wake(); }, false, &held);
  store_->set_partitions(kTestPartitions);
  wakes_.deliver_until(*store_, client_, [&] { return !client_.troubles.empty(); });
  EXPECT_EQ(client_.troubles, std::vector<StorageFault>{StorageFault::kReadOnly})
      << "told before any write";
  EXPECT_TRUE(slow_->applied().empty());
  is_writable = true;
  wakes_.deliver_until(*store_, client_, [&] { return client_.troubles.size() > 1; });
  EXPECT_EQ(client_.troubles.back(), StorageFault::kNone);
  EXPECT_FALSE(held.is_held());
  const int needed = tries;
  EXPECT_EQ(store("k", "v", Durability::kSynced, 1), StoreStatus::kPending);
  deliver_stores(1);
  EXPECT_EQ(client_.stores[0], (RecordingClient::Stored{1, true}));
  EXPECT_EQ(tries, needed) << "noted once";
}

TEST_F(BlockingEngineTest, EngineCheckFailuresAreReportedAsCorruption) {
  plan_->fail_next(EngineCall::kGet, 1, {plugins::Status(plugins::StatusCode::kCorruption)});
  store_->load(key("k"), 1);
  deliver_loads(1);
  EXPECT_EQ(client_.loads[0].status, LoadStatus::kCorrupt);
  EXPECT_EQ(client_.damages, 0) << "one record";
  plan_->fail_next(EngineCall::kScan, 1, {plugins::Status(plugins::StatusCode::kCorruption)});
  FetchRange range;
  range.entries_max = 100;
  range.bytes_max = 1 << 20;
  store_->read_range(range, 8);
  wakes_.deliver_until(*store_, client_, [&] { return !client_.ranges.empty(); });
  EXPECT_FALSE(client_.ranges[0].ok);
  EXPECT_EQ(client_.damages, 1);
}

TEST_F(BlockingEngineTest, StopWaitsUntilTheEngineHasEverything) {
  for (int i = 0; i < 100; ++i) {
    static_cast<void>(store("k" + std::to_string(i), "v", Durability::kMemory, 1));
  }
  store_->stop();
  size_t applied = 0;
  for (const auto& [size, durability] : slow_->applied()) {
    applied += size;
  }
  EXPECT_EQ(applied, 100U);
}

}  // namespace
}  // namespace kindred
