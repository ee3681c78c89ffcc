#pragma once

#include <map>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred::replica {

class KeySync;

/// Serves reads and writes of the local replicas and hints, on behalf of remote coordinators and
/// local read repair.
class Replica {
 public:
  /// `key_sync` may be constructed later.
  Replica(core::ShardCore& core, KeySync& key_sync);

  void on_replicate(NodeId from, const Replicate& message, Now now);
  void on_fetch(NodeId from, const Fetch& message, Now now);
  void on_fetch_range(NodeId from, const FetchRange& message, Now now);
  /// Recomputes the partitions of the tasks that are waiting for storage, after partitions were
  /// split.
  void on_new_partitions();
  void on_stored(uint64_t id, bool ok);
  void on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done);
  size_t in_flight() const { return table_.size(); }

  // The following checks are shared with other components of the shard.

  enum class Agreement : uint8_t { kSame, kStale, kBehind, kNotHeld };
  /// Checks whether the local replica may serve a peer's request. `theirs` is the sender's version
  /// of the partition's configuration, which must match this node's.
  Agreement agreement(NodeId from, uint16_t partition, Epoch theirs) const;
  static FetchStatus fetch_status(Agreement agreed);
  /// A received state from which flushed versions have been removed.
  struct Incoming {
    State state;
    bool is_changed = false;  // True if `state` no longer matches the received record.
    bool is_flushed = false;  // True if the state was refused because all of it had been flushed.
  };
  /// Decodes and filters a received record. Returns kStored if it may be merged, or else the reason
  /// for refusing it.
  [[nodiscard]] AckStatus read(const KeyRef& key, std::string_view record, Incoming* incoming,
                               Now now);

 private:
  /// The maximum number of tasks waiting for storage. Further requests are answered with
  /// kOverloaded.
  static constexpr size_t kTasksMax = 100'000;

  /// A peer's request that is waiting for the storage engine.
  struct Task {
    enum class Kind : uint8_t { kReplicate, kStoring, kFetch, kRange };
    uint64_t id = 0;
    Kind kind = Kind::kReplicate;
    NodeId from = 0;
    KeyHolder key;
    Value record;
    Value locators;
    Replicate replicate;
    Fetch fetch;
    FetchRange range;
    Rounds rounds;      // For a range read, the tombstone cleanup progress when it was requested.
    LogPosition log;    // For a range read, the log position to return in FetchRangeReply::log.
    ActorId actor = 0;  // For a range read, the replica's actor when it was requested.
    ReplicateAck ack;
    Stamp written = 0;  // For a write, its highest timestamp.
    Dot direct;         // See Replicate::direct.
    bool is_repair = false;
    bool is_early = false;  // True if a deferred delta turned out to lack its predecessors.

    /// Copies the message into `replicate`.
    void keep(const Replicate& message);
    size_t bytes() const {
      return sizeof(Task) + key.ref().key.size() + record.size() + locators.size();
    }
    void release_buffers() {
      record = Value{};
      locators = Value{};
    }
  };

  using DeltaSource = std::pair<std::string, NodeId>;  // A key and the sender of its deltas.

  static AckStatus ack_status(Agreement agreed);
  AckStatus admit(NodeId from, const Replicate& message);
  Task& make_task(Task::Kind kind, NodeId from);
  AckStatus stored_status(uint16_t partition) const;
  void refuse(NodeId from, const Replicate& message, AckStatus status) {
    acknowledge(from, {.id = message.id, .status = status});
  }
  void apply(NodeId from, const Replicate& message, const core::LocalKeyState& held, Now now);
  void hold_early_delta(Task& task, Now now);
  void release_early_deltas(const DeltaSource& source, bool is_fetched, Now now);
  void describe_key(Task& task, const core::LocalKeyState& held) const;
  bool may_store_deferred(Task& task, const core::LocalKeyState& held) const;
  void on_merged(Task& task, const core::Updated& updated, Now now);
  void apply_when_loaded(NodeId from, const Replicate& message);
  void apply_hint(NodeId from, const Replicate& message, const State& held, Now now);
  bool refuse_unclean(NodeId from, const Replicate& message);
  bool decode_or_refuse(NodeId from, const Replicate& message, Incoming* incoming, Now now);
  ReplicateAck ack_of(const Replicate& message, const Dot& highest) const;
  Durability durability_of(Durability asked) const;
  void end_store(Task& task, StoreStatus status, ReplicateAck ack);
  void read_replica(NodeId from, const Fetch& message);
  void answer_loaded(const Task& task, bool ok, const core::LocalKeyState& held, Now now);
  void read_range(Task& task);
  void fetch_from_hints(NodeId from, const Fetch& message);
  void answer_from_hints(NodeId from, const Fetch& message, State state);
  void acknowledge(NodeId to, const ReplicateAck& ack);
  FetchReply begin_reply(const Fetch& message) const;
  void send_state(NodeId from, const Fetch& message, const State& state, FetchReply reply);
  void answer_fetch(NodeId from, const Fetch& message, const core::LocalKeyState& held);
  void answer_in_full(NodeId from, const Fetch& message, const core::SharedCollection& large);
  void send_large_state(Task& task, State state, FetchReply reply);
  /// Creates a task for an asynchronous read. If there are too many tasks, it replies kOverloaded
  /// and returns null.
  Task* begin_fetch(NodeId from, const Fetch& message);
  void fail_fetch(NodeId from, MessageId id, FetchStatus status);

  core::ShardCore& core_;
  KeySync& key_sync_;
  core::OpTable<Task> table_;
  size_t loading_bytes_ = 0;  // The memory of the writes that wait for a load.
  std::map<DeltaSource, std::vector<Task*>> early_deltas_;
  size_t early_bytes_ = 0;
};

}  // namespace kindred::replica
