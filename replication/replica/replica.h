#pragma once

#include <optional>
#include <span>
#include <string>

#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred {

/// Serves what coordinators on other nodes (and this one's read repair) ask of this node's copies.
class Replica {
 public:
  explicit Replica(ShardCore& core);

  void on_replicate(NodeId from, const Replicate& message, Now now);
  void on_fetch(NodeId from, const Fetch& message, Now now);
  void on_fetch_range(NodeId from, const FetchRange& message, Now now);
  /// Keys may be of other partitions than before: those of what waits for the engine are, too.
  void on_new_partitions();
  void on_stored(uint64_t id, bool ok);
  void on_loaded(uint64_t id, LoadStatus status, const State& state, Now now);
  /// In its place, where the key is a large collection in memory by now.
  void on_large_loaded(uint64_t id, Now now);
  void on_hints_read(uint64_t id, LoadStatus status, const State& state);
  void on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done);
  size_t in_flight() const { return table_.size(); }

  // The rules by which copies take part.

  enum class Agreement : uint8_t { kSame, kStale, kBehind, kNotHeld };
  /// Whether a request made under epoch `theirs` may be served.
  Agreement agreement(NodeId from, uint16_t partition, Epoch theirs) const;
  static AckStatus ack_status(Agreement agreed);
  static FetchStatus fetch_status(Agreement agreed);
  /// What it says of a write that it holds.
  AckStatus held_status(uint16_t partition) const;
  /// How safely a write is held for which `asked` was wanted.
  Durability promised(Durability asked) const;
  /// A state that came, without what is dead.
  struct Incoming {
    State state;
    bool is_changed = false;  // its record is not as it came
    bool is_flushed = false;  // it was dead: refused
  };
  /// kStored, or why it can't be taken in.
  [[nodiscard]] AckStatus read(const KeyRef& key, std::string_view record, Incoming* incoming,
                               Now now);
  /// Above all that the last flush made dead.
  Dot flush_dot() const;
  /// Stores what the copy makes of what it holds and what came. `record`: of `incoming`, as it
  /// came.
  [[nodiscard]] StoreStatus merge_in(const KeyRef& key, const State& held, const Incoming& incoming,
                                     std::string_view record, Durability durability,
                                     StoreToken token, Now now);
  /// The same where the copy may hold a large collection: of that only what changes is stored.
  [[nodiscard]] StoreStatus merge_in(const KeyRef& key, HeldKey& held, const Incoming& incoming,
                                     std::string_view record, Durability durability,
                                     StoreToken token, Now now);

 private:
  /// Tasks that may wait for the engine; beyond, peers are told that this node is overloaded.
  static constexpr size_t kTasksMax = 100'000;

  /// What waits for the engine.
  struct Task {
    enum class Kind : uint8_t { kReplicate, kStoring, kFetch, kRange };
    uint64_t id = 0;
    Kind kind = Kind::kReplicate;
    NodeId from = 0;
    KeyHolder key;
    Value record;
    Replicate replicate;
    Fetch fetch;
    FetchRange range;
    Rounds rounds;    // kRange: when it was asked for
    LogPosition log;  // kRange: FetchRangeReply::log
    ReplicateAck ack;

    void reset() {}
    void let_go() { record = Value{}; }
  };

  void apply(NodeId from, const Replicate& message, const State& held, Now now);
  void apply_to_large(NodeId from, const Replicate& message, Collection& large, Now now);
  void apply_when_loaded(NodeId from, const Replicate& message);
  void apply_hint(NodeId from, const Replicate& message, const State& held, Now now);
  bool refuse_unclean(NodeId from, const Replicate& message);
  bool take_in(NodeId from, const Replicate& message, Incoming* incoming, Now now);
  ReplicateAck ack_of(const Replicate& message, const State& held) const;
  Durability durability_of(Durability asked) const;
  void end_store(Task& task, StoreStatus status, const ReplicateAck& ack);
  void end_actor(const KeyRef& key);
  void read_copy(NodeId from, const Fetch& message);
  void read_when_decided(NodeId from, const Fetch& message, const PartitionLogs::Pending& entries);
  void read_range(Task& task);
  void fetch_from_hints(NodeId from, const Fetch& message);
  void answer_from_hints(NodeId from, const Fetch& message, const State& state);
  void acknowledge(NodeId to, const ReplicateAck& ack);
  FetchReply begin_reply(const Fetch& message) const;
  void tell_digest(NodeId from, const Fetch& message, Digest digest);
  void answer_of_large(NodeId from, const Fetch& message, const Collection& large);
  void answer_with_state(NodeId from, const Fetch& message, const State& state);
  void answer_fetch(NodeId from, const Fetch& message, const State& state);
  /// Null where too many are under way already: the asker has been told then.
  Task* begin_fetch(NodeId from, const Fetch& message);
  void fail_fetch(NodeId from, MessageId id, FetchStatus status);

  ShardCore& core_;
  OpTable<Task> table_;
};

}  // namespace kindred
