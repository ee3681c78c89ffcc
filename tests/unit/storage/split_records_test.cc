#include "server/storage/split/split_records.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <atomic>
#include <map>
#include <memory>
#include <random>
#include <thread>

#include "plugins/memory/memory_engine.h"
#include "protocol/record/record.h"
#include "replication/types/collections/collection.h"
#include "replication/types/collections/elements.h"
#include "server/storage/direct_store.h"
#include "server/storage/threaded/threaded_store.h"
#include "tests/decorators/fault_engine.h"
#include "tests/unit/storage/store_fixture.h"

namespace kindred {

using namespace record;

namespace {

using plugins::WriteBatch;

constexpr ActorId kActor = 7;

/// A thread-safe wrapper that lets successive stores share one engine, as if they reopened a
/// directory.
class SharedEngine final : public plugins::Engine {
 public:
  explicit SharedEngine(std::shared_ptr<plugins::Engine> engine) : engine_(std::move(engine)) {}
  plugins::Capabilities capabilities() const override { return {.persistent = true}; }
  plugins::Status get(std::string_view key, std::string* value) override {
    const std::lock_guard lock(mutex());
    return engine_->get(key, value);
  }
  plugins::Status apply(const WriteBatch& batch, plugins::Durability durability) override {
    const std::lock_guard lock(mutex());
    return engine_->apply(batch, durability);
  }
  /// The scan is not a snapshot, because the lock is released between records.
  plugins::Status scan(std::string_view begin, std::string_view end,
                       plugins::ScanVisitor visitor) override {
    std::string from(begin);
    while (true) {
      std::string key;
      std::string value;
      {
        const std::lock_guard lock(mutex());
        static_cast<void>(engine_->scan(from, end, [&](std::string_view its, std::string_view of) {
          key.assign(its);
          value.assign(of);
          return false;
        }));
      }
      if (key.empty() || !visitor(key, value)) {
        return {};
      }
      from = key + '\0';
    }
  }
  plugins::Status erase(std::string_view begin, std::string_view end) override {
    const std::lock_guard lock(mutex());
    return engine_->erase(begin, end);
  }
  plugins::EngineStats stats() override { return engine_->stats(); }

 private:
  static std::mutex& mutex() {
    static std::mutex all;
    return all;
  }
  std::shared_ptr<plugins::Engine> engine_;
};

Sibling element(Stamp stamp, std::string_view name) {
  Sibling sibling = types::new_element(kTypeSet, {name, {}});
  sibling.dot = {stamp, kActor};
  return sibling;
}

class SplitRecordsTest : public testing::Test {
 protected:
  SplitRecordsTest() : engine_(plugins::memory::memory_engine_factory().open({}).engine) { open(); }

  void open() {
    auto opened = storage::SplitRecords::open(std::make_unique<SharedEngine>(engine_));
    ASSERT_TRUE(opened.status.ok());
    records_.reset(static_cast<storage::SplitRecords*>(opened.engine.release()));
  }

  static KeyRef key(std::string_view name) { return make_key(name, kTestPartitions); }
  static std::string stored(std::string_view name) {
    std::string bytes;
    encode_stored_key(key(name), &bytes);
    return bytes;
  }

  static State many(size_t count, Stamp from = 1) {
    State state;
    for (size_t i = 0; i < count; ++i) {
      state.siblings.push_back(element(from + i, "element " + std::to_string(from + i)));
    }
    state.context.raise(kActor, from + count - 1);
    return state;
  }

  void put(std::string_view name, const State& state) {
    std::string record;
    encode_record(key(name), state, &record);
    WriteBatch batch;
    if (record.empty()) {
      batch.remove(stored(name));
    } else {
      batch.put(stored(name), record);
    }
    EXPECT_TRUE(records_->apply(batch, plugins::Durability::kNone).ok());
  }

  /// Adds a change to `batch` that removes the first `removed` elements and adds `added` new ones.
  static void add_change(std::string_view name, State* state, size_t removed, size_t added,
                         WriteBatch* batch) {
    std::vector<Dot> gone;
    for (size_t i = 0; i < std::min(removed, state->siblings.size()); ++i) {
      gone.push_back(state->siblings[i].dot);
    }
    const State fresh = many(added, state->highest_stamp() + 1);
    std::vector<const Sibling*> come;
    for (const Sibling& sibling : fresh.siblings) {
      come.push_back(&sibling);
    }
    State head;
    head.context = state->context;
    head.context.raise(kActor, state->highest_stamp() + std::max<Stamp>(added, 1));
    const CollectionChange what{head, gone, come};
    std::string bytes;
    encode_collection_change(key(name), what, &bytes);
    batch->put(change_key(stored(name)), bytes);
    what.apply_to(state);
  }

  plugins::Status change(std::string_view name, State* state, size_t removed, size_t added) {
    State changed = *state;
    WriteBatch batch;
    add_change(name, &changed, removed, added, &batch);
    plugins::Status status = records_->apply(batch, plugins::Durability::kNone);
    if (status.ok()) {
      *state = changed;
    }
    return status;
  }

  State held(std::string_view name) {
    std::string record;
    State state;
    if (records_->get(stored(name), &record).ok()) {
      EXPECT_TRUE(decode_record(key(name), record, &state)) << name;
      state.own();
    }
    return state;
  }

  size_t element_records() {
    size_t count = 0;
    const StoredKeyRange all = all_elements_range();
    static_cast<void>(
        engine_->scan(all.begin, all.end, [&count](std::string_view, std::string_view) {
          ++count;
          return true;
        }));
    return count;
  }

  std::shared_ptr<plugins::Engine> engine_;
  std::unique_ptr<storage::SplitRecords> records_;
};

TEST_F(SplitRecordsTest, SmallCollectionsAreNotSplit) {
  put("k", many(255));
  EXPECT_EQ(records_->split_count(), 0U);
  EXPECT_EQ(element_records(), 0U);
  EXPECT_EQ(held("k"), many(255));
}

TEST_F(SplitRecordsTest, WritesOnlyChangedElements) {
  State state = many(1000);
  put("k", state);
  EXPECT_EQ(element_records(), 1000U);
  EXPECT_TRUE(change("k", &state, 3, 2).ok());
  EXPECT_EQ(element_records(), 999U);
  EXPECT_EQ(held("k"), state);
  open();
  EXPECT_EQ(records_->split_count(), 1U);
  EXPECT_TRUE(change("k", &state, 0, 1).ok());
  EXPECT_EQ(held("k"), state);
}

TEST_F(SplitRecordsTest, UpdatesLegacyUnsplitRecords) {
  State state = many(400);
  std::string record;
  encode_record(key("k"), state, &record);
  EXPECT_TRUE(engine_->put(stored("k"), record, plugins::Durability::kNone).ok());
  EXPECT_EQ(held("k"), state);
  EXPECT_TRUE(change("k", &state, 1, 1).ok());
  EXPECT_EQ(held("k"), state);
  EXPECT_EQ(element_records(), 400U);
}

TEST_F(SplitRecordsTest, UpdatesToAnUnsplitRecordInOneBatchAccumulate) {
  const std::string name(500, 'k');  // This key is too long for a split record.
  State state = many(300);
  std::string record;
  encode_record(key(name), state, &record);
  WriteBatch batch;
  batch.put(stored(name), record);
  for (int i = 0; i < 2; ++i) {
    add_change(name, &state, 1, 2, &batch);
    add_change(name, &state, 1, 2, &batch);
    EXPECT_TRUE(records_->apply(batch, plugins::Durability::kNone).ok());
    EXPECT_EQ(held(name), state);
    batch.clear();
  }
}

TEST_F(SplitRecordsTest, RepeatedDeletesDoNotAccumulateGarbage) {
  for (Stamp round = 0; round < 5; ++round) {
    put("k", many(2000, 1 + round * 2000));
    put("k", State{});
  }
  EXPECT_LE(element_records(), 2000U);
}

TEST_F(SplitRecordsTest, AFullOverwriteRepairsAMissingElement) {
  put("k", many(300));
  std::string element_key;
  encode_element_key(stored("k"), 1, {5, kActor}, &element_key);
  WriteBatch batch;
  batch.remove(element_key);
  EXPECT_TRUE(engine_->apply(batch, plugins::Durability::kNone).ok());
  put("k", many(301));
  EXPECT_EQ(held("k"), many(301));
}

TEST_F(SplitRecordsTest, MatchesUnsplitRecordsAndLeavesNoGarbage) {
  const std::vector<std::string> names = {"a", "b", "c", "d"};
  std::map<std::string, State> model;  // by stored key
  std::mt19937 random(1);
  for (int step = 0; step < 600; ++step) {
    const std::string& name = names[random() % names.size()];
    State& state = model[stored(name)];
    const Stamp from = state.highest_stamp() + 1;
    switch (random() % 8) {
      case 0:
        state = many(random() % 2 == 0 ? 3 : 300 + random() % 300, from);
        put(name, state);
        break;
      case 1:
        state = State{};
        put(name, state);
        break;
      case 2:
        open();
        break;
      case 3: {
        const KeyRef erased = key(name);
        const StoredKeyRange range = partition_range(erased.partition, kTestPartitions);
        EXPECT_TRUE(records_->erase(range.begin, range.end).ok());
        std::erase_if(model, [&range](const auto& one) {
          return one.first >= range.begin && one.first < range.end;
        });
        break;
      }
      default:
        if (state.siblings.size() >= 256) {
          EXPECT_TRUE(change(name, &state, random() % 3, random() % 3).ok());
        }
    }
    std::map<std::string, State> found;
    EXPECT_TRUE(records_
                    ->scan("\x01", "\x02",
                           [&found](std::string_view its, std::string_view record) {
                             KeyRef of;
                             State& its_state = found[std::string(its)];
                             EXPECT_TRUE(decode_stored_key(its, kTestPartitions, &of) &&
                                         decode_record(of, record, &its_state));
                             its_state.own();
                             return true;
                           })
                    .ok());
    std::erase_if(model, [](const auto& one) { return one.second.never_written(); });
    ASSERT_EQ(found, model) << "step " << step;
  }
  for (const std::string& name : names) {
    put(name, State{});
  }
  for (int i = 0; i < 500; ++i) {
    put("other", many(1));  // Each write cleans up some deleted elements.
  }
  EXPECT_EQ(element_records(), 0U);
}

TEST_F(SplitRecordsTest, ReadsAreConsistentSnapshots) {
  constexpr size_t kLength = 500;
  State queue = many(kLength);
  put("queue", queue);
  std::atomic<bool> is_over{false};
  std::atomic<int> reads{0};
  std::thread reader([&] {
    while (!is_over) {
      const State seen = held("queue");
      // Every change preserves the length, and the last element must match the context.
      EXPECT_EQ(seen.siblings.size(), kLength);
      EXPECT_EQ(seen.siblings.back().dot.stamp, seen.context.stamp_of(kActor));
      EXPECT_EQ(seen.siblings.front().dot.stamp + kLength - 1, seen.siblings.back().dot.stamp);
      ++reads;
    }
  });
  for (int i = 0; reads < 20 || i < 2000; ++i) {
    ASSERT_TRUE(change("queue", &queue, 1, 1).ok());
  }
  is_over = true;
  reader.join();
  EXPECT_EQ(held("queue"), queue);
}

TEST_F(SplitRecordsTest, StaysAsItWasIfTheEngineRefuses) {
  const auto plan = std::make_shared<plugins::FaultPlan>();
  auto opened = storage::SplitRecords::open(
      std::make_unique<plugins::FaultEngine>(std::make_unique<SharedEngine>(engine_), plan));
  records_.reset(static_cast<storage::SplitRecords*>(opened.engine.release()));
  State state = many(300);
  put("k", state);
  plan->fail_next(plugins::EngineCall::kApply, 1,
                  {plugins::Status(plugins::StatusCode::kNoSpace, "full")});
  EXPECT_FALSE(change("k", &state, 1, 1).ok());
  EXPECT_EQ(held("k"), state);
  EXPECT_TRUE(change("k", &state, 2, 1).ok());
  EXPECT_EQ(held("k"), state);
}

TEST_F(SplitRecordsTest, ResolvesAWriteWithUnknownOutcome) {
  const auto plan = std::make_shared<plugins::FaultPlan>();
  auto opened = storage::SplitRecords::open(
      std::make_unique<plugins::FaultEngine>(std::make_unique<SharedEngine>(engine_), plan));
  records_.reset(static_cast<storage::SplitRecords*>(opened.engine.release()));
  for (const bool came_through : {true, false}) {
    const plugins::Fault fault{plugins::Status(plugins::StatusCode::kIoError), came_through};
    State state = many(300);
    put("k", state);
    // Fail an incremental change.
    plan->fail_next(plugins::EngineCall::kApply, 1, fault);
    State changed = state;
    EXPECT_FALSE(change("k", &changed, 2, 0).ok());
    state = held("k");
    EXPECT_EQ(state.siblings.size(), came_through ? 298U : 300U);
    EXPECT_TRUE(change("k", &state, 1, 3).ok());
    EXPECT_EQ(held("k"), state);
    // Fail a replacement of the collection, whose elements are written before its head record.
    std::string record;
    encode_record(key("k"), many(40'000, 1000), &record);
    int calls = 0;
    plan->set_hook([&](plugins::EngineCall call) {
      if (call == plugins::EngineCall::kApply && ++calls == 2) {
        plan->fail_next(plugins::EngineCall::kApply, 1, fault);
      }
    });
    EXPECT_FALSE(records_->put(stored("k"), record, plugins::Durability::kNone).ok());
    plan->set_hook(nullptr);
    state = held("k");
    EXPECT_TRUE(change("k", &state, 1, 1).ok());
    EXPECT_EQ(held("k"), state);
  }
  for (int i = 0; i < 400; ++i) {
    put("other", many(1));
  }
  EXPECT_EQ(element_records(), held("k").siblings.size());
}

TEST_F(SplitRecordsTest, CanFreeSpaceWhenFull) {
  auto opened = storage::SplitRecords::open(
      plugins::memory::open_memory_engine({.settings = {{"memory-bytes-max", "700000"}}}).engine);
  records_.reset(static_cast<storage::SplitRecords*>(opened.engine.release()));
  put("k", many(3000));
  std::string record;
  encode_record(key("text"), state_of(std::string(500'000, 'x'), 5), &record);
  EXPECT_FALSE(records_->put(stored("text"), record, plugins::Durability::kNone).ok());
  put("k", State{});
  EXPECT_TRUE(records_->put(stored("text"), record, plugins::Durability::kNone).ok());
}

TEST_F(SplitRecordsTest, AHugeCollectionIsMadeAndReadByOtherThreads) {
  const State state = many(kHugeElements);
  WakeCounter wakes;
  RecordingClient client;
  storage::ThreadedStore store(*records_, 1, [&wakes] { wakes.wake(); });
  store.set_partitions(KeyPartitions(kTestPartitions));
  const auto all = std::make_shared<types::Collection>(state);
  EXPECT_EQ(store.store_collection(key("k"), all, Durability::kLogged, 1), StoreStatus::kPending);
  all->remove(all->by_dot().last());  // This must not affect the earlier write.
  store.load(key("k"), 2);
  wakes.deliver_until(store, client, [&client] { return !client.loads.empty(); });
  store.stop();
  ASSERT_NE(client.collection, nullptr);
  EXPECT_TRUE(client.collection->full_state() == state);
  const auto is_omitted = [](std::string_view, std::string_view record) {
    EXPECT_EQ(record, kRecordOmitted);
    return true;
  };
  EXPECT_TRUE(records_->scan_without_huge("\x01", "\x02", is_omitted).ok());
}

TEST_F(SplitRecordsTest, AnInMemoryCollectionUsesNoSpaceInTheEngine) {
  put("k", many(300));
  RecordingClient client;
  storage::DirectStore store(*records_, [] {});
  store.keep_collections();
  EXPECT_EQ(store.store_collection(key("k"), std::make_shared<types::Collection>(many(301)),
                                   Durability::kMemory, 1),
            StoreStatus::kDone);
  store.flush();
  EXPECT_EQ(element_records(), 0U);
  store.load(key("k"), 2);
  store.deliver(client);
  EXPECT_EQ(std::exchange(client.collection, nullptr)->size(), 301U);
  EXPECT_EQ(store.store(key("k"), "", Durability::kMemory, 3), StoreStatus::kDone);
  store.load(key("k"), 4);
  store.deliver(client);
  EXPECT_EQ(client.collection, nullptr);
}

TEST_F(SplitRecordsTest, ALostElementMakesTheRecordDamaged) {
  put("k", many(300));
  std::string element_key;
  encode_element_key(stored("k"), 1, {5, kActor}, &element_key);
  WriteBatch batch;
  batch.remove(element_key);
  EXPECT_TRUE(engine_->apply(batch, plugins::Durability::kNone).ok());
  std::string record;
  State state;
  EXPECT_TRUE(records_->get(stored("k"), &record).ok());
  EXPECT_FALSE(decode_record(key("k"), record, &state));
}

}  // namespace
}  // namespace kindred
