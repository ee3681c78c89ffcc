#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>

#include "plugins/api/engine.h"
#include "plugins/api/status.h"
#include "protocol/record/large_records.h"
#include "replication/ports/messages.h"
#include "replication/ports/ports.h"

namespace kindred {

/// Hears what a store finished; a shard's steps of the same names.
class StoreClient {
 public:
  virtual ~StoreClient() = default;
  virtual void stored(StoreToken token, bool ok) = 0;
  /// The engine refused a write, which loads of the key don't see any more. `was_promised`: store()
  /// had said kDone. `shown`: what loads see instead; null where that is not known, or a later
  /// store() of the key stands in front of it. Comes before stored() of the same write.
  virtual void lost(const KeyRef& key, bool was_promised, const State& lost,
                    const State* shown) = 0;
  virtual void loaded(StoreToken token, LoadStatus status, const State& state) = 0;
  /// In its place, where the client has the key in memory, as it has those that it amends. False
  /// where it has not.
  virtual bool loaded_in_memory(StoreToken /*token*/, const KeyRef& /*key*/) { return false; }
  /// A load of a huge collection has begun, and takes long. With 0 elements: it has ended.
  virtual void loads_huge(uint64_t /*key_hash*/, uint64_t /*elements*/) {}
  /// What it found, which is current. Comes before its loads are answered. False: it is dead, and
  /// its head will do for these.
  virtual bool loaded_collection(const KeyRef& /*key*/,
                                 const std::shared_ptr<const Collection>& /*all*/) {
    return true;
  }
  virtual void range_read(StoreToken token, bool ok, std::span<const RangeEntry> entries,
                          bool done) = 0;
  /// The engine takes no writes, for another reason than before, or takes them again (kNone).
  /// `text`: the engine's own words.
  virtual void storage_changed(StorageTrouble trouble, std::string_view text) = 0;
  /// Stored bytes fail the engine's own checks where more than one record is concerned.
  virtual void engine_damaged(std::string_view text) = 0;
};

/// What a load is told that the engine refused. What fails its checks is put aside like a record
/// that fails ours.
inline LoadStatus failed_load(const plugins::Status& status) {
  return status.code == plugins::StatusCode::kCorruption ? LoadStatus::kCorrupt
                                                         : LoadStatus::kFailed;
}

/// Keys' states over an engine, one store a worker, on the worker's thread. The first seven calls
/// are those of ShardPorts and keep their promises; a store never calls back from within them.
class StateStore {
 public:
  virtual ~StateStore() = default;

  [[nodiscard]] virtual LoadStatus try_load(const KeyRef& key, State* state) = 0;
  virtual void load(const KeyRef& key, StoreToken token) = 0;
  [[nodiscard]] virtual StoreStatus store(const KeyRef& key, std::string_view record,
                                          Durability durability, StoreToken token) = 0;
  /// The same for a record that is owned, so that it need not be copied.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): who stores later keeps it
  [[nodiscard]] virtual StoreStatus store_owned(const KeyRef& key, Value record,
                                                Durability durability, StoreToken token) {
    return store(key, record.bytes(), durability, token);
  }
  /// The same for a state with large values that has no record yet, so that the caller's thread
  /// need not copy them.
  [[nodiscard]] virtual StoreStatus store_unencoded(const KeyRef& key, const State& state,
                                                    Durability durability, StoreToken token) {
    return store_owned(key, Value::kept(large_records_.encode(key, state)), durability, token);
  }
  /// Both as LargeRecordPorts has them.
  [[nodiscard]] virtual StoreStatus store_collection(const KeyRef& key,
                                                     const std::shared_ptr<const Collection>& all,
                                                     Durability durability, StoreToken token) = 0;
  virtual bool keeps_collections() const { return false; }
  /// Adds what it holds itself to the engine's figures.
  virtual void add_own_figures(plugins::EngineStats* /*stats*/) const {}
  /// `change`: what encode_collection_change() made, of a record that is there. Needs SplitRecords.
  [[nodiscard]] virtual StoreStatus amend(const KeyRef& key, std::string_view change,
                                          Durability durability, StoreToken token) = 0;
  [[nodiscard]] virtual bool is_storing(const KeyRef& /*key*/) { return false; }
  virtual void read_range(const FetchRange& range, StoreToken token) = 0;
  virtual void quarantine(const KeyRef& key) = 0;

  /// Brings what try_load of the keys will look at near, all at the same time; may do nothing.
  virtual void prefetch(std::span<const KeyRef> keys) = 0;
  /// Hands over what was asked since the last call, as one batch. Once a loop turn.
  virtual void flush() = 0;
  /// Whether flush() has held back writes that no client waits for: applied log entries and erased
  /// log records. They share the sync of the next batch instead of causing one.
  virtual bool has_deferred_writes() const { return false; }
  /// Lets flush() submit them. The owner calls this if no other batch has come for kDeferMs.
  virtual void release_deferred_writes() {}
  static constexpr uint64_t kDeferMs = 10;
  /// Tells the client what is finished; returns whether there was anything. Outside of any step.
  virtual bool deliver(StoreClient& client) = 0;
  /// From here on writes may be acknowledged without a sync, for as long as the store lives: an
  /// engine that comes back from trouble may have forgotten some.
  virtual void expect_unsynced() {}
  /// Waits until all that was stored is with the engine. Nothing may be asked afterwards; what is
  /// not delivered is dropped.
  virtual void stop() = 0;

  /// Needed for reading ranges; before the first of them.
  void set_partitions(const KeyPartitions& partitions) { partitions_ = partitions; }
  /// Has the large records that were loaded or read in this turn; flush() clears it.
  LargeRecords& large_records() { return large_records_; }
  /// Writes that the engine refused; after stop() of all.
  uint64_t failed_writes() const { return failed_writes_; }

 protected:
  KeyPartitions partitions_;
  LargeRecords large_records_;
  uint64_t failed_writes_ = 0;
};

}  // namespace kindred
