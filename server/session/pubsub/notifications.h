#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>

#include <optional>
#include "replication/notifications/changes.h"
#include "replication/ports/ports.h"
#include "server/session/pubsub/key_events.h"

namespace kindred::session {

/// Collects the keyspace events and changed keys of one worker's clients. It remembers each
/// operation until its outcome arrives. The `wanted` arguments are bit masks; see kWantChangedKeys.
/// Not thread-safe.
class Notifications {
 public:
  struct Writer {
    uint64_t client_id = 0;
    bool overlaps_read_quorum = true;  // Whether every read quorum sees the write (R + W > N).
  };

  /// Records that an operation was submitted with `token`.
  void note_submitted(uint32_t wanted, ClientToken token, const commands::CommandSpec& spec,
                      const Operation& operation, Writer writer, uint64_t now_ms);
  /// Collects the keyspace events and cache invalidations that a completed operation causes.
  /// note_submitted() may not have been called for it, if notifications were enabled while it was
  /// in flight.
  void note_outcome(uint32_t wanted, ClientToken token, const Outcome& outcome);
  /// Collects the keyspace events of one operation that a script, transaction or multi-key command
  /// has executed at the partition leader.
  void note_action(uint32_t wanted, const commands::CommandSpec& spec, const Operation& action,
                   const Outcome& outcome, uint64_t now_ms);
  bool any_in_flight() const { return !in_flight_.empty() || !deferred_events_.empty(); }
  /// Returns the changes collected since the caller last cleared them.
  notifications::Changes& gathered() { return gathered_; }

 private:
  struct Pending {
    KeyEvents events;
    std::optional<std::string> written;
    Writer writer;
    /// Whether the operation is a whole script, transaction or multi-key command. Its result
    /// already lists its events and changed keys, so they are not derived here.
    bool is_procedure = false;
  };

  void add_events(uint32_t wanted, ClientToken token, const KeyEvents& of, const Outcome& outcome);

  std::unordered_map<ClientToken, Pending> in_flight_;
  /// The "rename_to" and "move_to" events that are held back until the command has deleted its
  /// source key, so that events appear in Redis's order.
  std::unordered_map<ClientToken, notifications::KeyEvent> deferred_events_;
  notifications::Changes gathered_;
};

}  // namespace kindred::session
