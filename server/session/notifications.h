#pragma once

#include <cstdint>
#include <string>
#include <unordered_map>
#include <vector>

#include <optional>
#include "replication/ports/ports.h"
#include "server/news/changes.h"
#include "server/session/key_events.h"

namespace kindred {

/// Gathers what one worker's clients change: remembers operations on their way, and makes events
/// and changed keys of those that came to something. `wanted`: see kWantChangedKeys. One thread.
class Notifications {
 public:
  struct Writer {
    uint64_t client_id = 0;
    bool is_met_by_reads = true;  // by its quorum: R + W > N
  };

  /// An operation is asked for under `token`.
  void asked(uint32_t wanted, ClientToken token, const CommandSpec& spec,
             const Operation& operation, Writer writer, uint64_t now_ms);
  /// Also for those that were asked for while nothing was wanted.
  void answered(uint32_t wanted, ClientToken token, const Outcome& outcome);
  /// The events of one operation of a procedure.
  void note_action(uint32_t wanted, const CommandSpec& spec, const Operation& action,
                   const Outcome& outcome, uint64_t now_ms);
  bool any_under_way() const { return !under_way_.empty() || !put_off_.empty(); }
  /// Since it was last emptied.
  Changes& gathered() { return gathered_; }

 private:
  struct Asked {
    KeyEvents events;
    std::optional<std::string> written;
    Writer writer;
    bool is_procedure = false;  // its result lists its events and keys
  };

  void add_events(uint32_t wanted, ClientToken token, const KeyEvents& of, const Outcome& outcome);

  std::unordered_map<ClientToken, Asked> under_way_;
  std::unordered_map<ClientToken, KeyEvent> put_off_;  // KeyEvents::is_told_after_next()
  Changes gathered_;
};

}  // namespace kindred
