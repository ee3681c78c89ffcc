#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include <optional>
#include "replication/ports/ports.h"
#include "server/notifications/changes.h"
#include "server/session/key_events.h"

namespace kindred {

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
  void asked(uint32_t wanted, ClientToken token, const CommandSpec& spec,
             const Operation& operation, Writer writer, uint64_t now_ms);
  /// Records an operation's outcome. The operation may have been submitted before notifications
  /// were enabled.
  void answered(uint32_t wanted, ClientToken token, const Outcome& outcome);
  /// Collects the events of one operation within a procedure.
  void note_action(uint32_t wanted, const CommandSpec& spec, const Operation& action,
                   const Outcome& outcome, uint64_t now_ms);
  bool any_in_flight() const { return !under_way_.empty() || !deferred_events_.empty(); }
  /// Returns the changes collected since the caller last cleared them.
  Changes& gathered() { return gathered_; }

 private:
  struct Asked {
    KeyEvents events;
    std::optional<std::string> written;
    Writer writer;
    bool is_procedure = false;  // A procedure reports its events and keys in its own result.
  };

  void add_events(uint32_t wanted, ClientToken token, const KeyEvents& of, const Outcome& outcome);

  std::unordered_map<ClientToken, Asked> under_way_;
  /// Events that are deferred until the command's next operation. See
  /// KeyEvents::is_deferred_event().
  std::unordered_map<ClientToken, KeyEvent> deferred_events_;
  Changes gathered_;
};

}  // namespace kindred
