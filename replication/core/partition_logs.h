#pragma once

#include <cstdint>
#include <functional>

#include "replication/causal/bug_bank.h"
#include "replication/causal/clock.h"
#include "replication/ports/messages.h"

namespace kindred {

/// The actor of the entries that a replica writes as leader. If they used the replica's own actor,
/// a plain write would cover the dots of entries that are not applied yet.
inline ActorId log_actor_of(ActorId replica_actor) {
  return KINDRED_BUG(leader_shares_actor) ? replica_actor : ~replica_actor;
}

/// The interface through which quorum reads, plain writes and repairs consult the partitions'
/// replicated logs (docs/design/leader.md). All calls are made on the shard's thread.
class PartitionLogs {
 public:
  /// Entries that may have been acknowledged to a client but are not in this replica's store yet.
  struct Pending {
    uint16_t partition = 0;
    LogIndex through = 0;

    /// True if a prepared transaction may already have committed in other partitions.
    bool is_prepared = false;
    uint64_t key_hash = 0;  // The hash of the key being read, or 0 for all keys.

    explicit operator bool() const { return through != 0 || is_prepared; }
    Pending ignoring_prepared_if(bool ignores) const {
      return {partition, through, is_prepared && !ignores, key_hash};
    }
  };
  /// `is_decided` is false if the wait ended because no leader could decide the entries, or
  /// because a transaction stayed prepared for too long.
  using Then = std::function<void(bool is_decided, Now now)>;

  virtual ~PartitionLogs() = default;

  virtual Pending pending(const KeyRef& key) const = 0;
  virtual Pending pending(uint16_t partition) const = 0;
  /// Calls `then` asynchronously, once the entries have been applied or discarded.
  virtual void wait(const Pending& entries, Then then) = 0;

  /// While the engine takes no writes, committed effects are stranded in the log and wait() does
  /// not wait for them. This merges them into `state`, unless that is null, and returns whether any
  /// exist.
  virtual bool merge_stranded(const KeyRef& key, State* state) const = 0;

  /// Sets the term in the acknowledgement of a plain write with timestamps up to `written`, and
  /// raises its highest dot to that of unapplied entries. Call it before merging the write.
  virtual void annotate(const KeyRef& key, Stamp written, ReplicateAck* ack) const = 0;
  /// The stored state of the key was changed by something other than a log entry.
  virtual void on_key_changed(const KeyRef& key) = 0;
  /// Whether an entry for the key may still be applied here, now or after a restart.
  virtual bool may_apply(const KeyRef& key) const = 0;

  /// Gives the position that the log of a replica bootstrapped from this one must reach. Returns
  /// false, and asks for a leader, if nothing is known to be committed in the current term.
  [[nodiscard]] virtual bool bootstrap_position(uint16_t partition, LogPosition* position,
                                                Now now) = 0;
  /// Whether this replica's durable log has reached `position`. If not, it asks the leader for it.
  [[nodiscard]] virtual bool has_reached(uint16_t partition, const LogPosition& position,
                                         Now now) = 0;
};

}  // namespace kindred
