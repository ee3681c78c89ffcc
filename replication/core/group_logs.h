#pragma once

#include <cstdint>
#include <functional>

#include "replication/causal/clock.h"
#include "replication/causal/dot.h"
#include "replication/ports/messages.h"

namespace kindred::core {

/// The interface through which quorum reads, direct writes and repairs consult the log groups'
/// replicated logs (docs/design/leader.md). All calls are made on the shard's thread.
class GroupLogs {
 public:
  /// Identifies log entries that may have been acknowledged to a client but that this replica has
  /// not applied yet. Reads must wait for them.
  struct Pending {
    uint16_t group = 0;
    LogIndex through = 0;

    /// True if a two-phase transaction is prepared on the key. Reads must wait for it, because it
    /// may already have committed in other partitions. It is also true if this replica has dropped
    /// a write of the key, whose outcome it does not know either.
    bool is_prepared = false;
    KeyRef key = {};  // A view of the key being read. Its hash is 0 in a wait for all keys.

    explicit operator bool() const { return through != 0 || is_prepared; }
    Pending ignoring_prepared_if(bool ignores) const {
      return {group, through, is_prepared && !ignores, key};
    }
  };
  /// The callback of wait(). `is_decided` is false if the wait was abandoned, because no leader
  /// could commit or discard the entries, or because a transaction stayed prepared for too long.
  using Callback = std::function<void(bool is_decided, Now now)>;

  virtual ~GroupLogs() = default;

  virtual Pending pending(const KeyRef& key) const = 0;
  virtual Pending pending(uint16_t partition) const = 0;
  /// Calls `then` asynchronously, once the entries have been applied or discarded.
  virtual void wait(const Pending& entries, Callback then) = 0;

  /// Merges into `state` the key's committed log entries that cannot be applied because the storage
  /// engine refuses writes. wait() does not wait for such entries. Returns true if there are any.
  /// `state` may be null.
  virtual bool merge_stranded(const KeyRef& key, State* state) const = 0;

  /// Returns the key's newest version that storage does not show yet. A direct write that replaces
  /// the key needs a higher timestamp.
  virtual Dot highest_logged(const KeyRef& key) const = 0;
  /// Returns the latest term of the partition's group that this replica has accepted, or 0.
  virtual Term term_of(uint16_t partition) const = 0;
  /// Makes sure that the group's leader learns of a direct write, which is one that bypasses the
  /// log. Call it once loads return the write, and before acknowledging it.
  virtual void note_direct_write(const KeyRef& key, const Dot& dot, Now now) = 0;
  /// Called when something other than a log entry has changed the key's stored state.
  virtual void on_key_changed(const KeyRef& key) = 0;
  /// Returns true if this replica may still apply a log entry for the key, now or after a restart.
  virtual bool may_apply(const KeyRef& key) const = 0;
  /// Returns whether a backup has paused the procedures, so that the nodes can make checkpoints.
  virtual bool is_paused() const = 0;

  /// Sets `position` to the log position that a replica must reach after copying its data from this
  /// one. If no entry is known to be committed in the current term, requests a leader and returns
  /// false.
  [[nodiscard]] virtual bool bootstrap_position(uint16_t partition, LogPosition* position,
                                                Now now) = 0;
  /// Returns true if this replica has durably stored the log up to `position`. If not, it requests
  /// the missing entries from the leader.
  [[nodiscard]] virtual bool has_reached(uint16_t partition, const LogPosition& position,
                                         Now now) = 0;
};

}  // namespace kindred::core
