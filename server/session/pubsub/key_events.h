#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/notifications/changes.h"
#include "replication/ports/operation.h"

namespace kindred::session {

/// Derives the keyspace events of one operation, with the same names and order as Redis 7.0.
/// Source: the "Keyspace notifications" page of the Redis manual.
class KeyEvents {
 public:
  KeyEvents(const commands::CommandSpec& spec, const Operation& operation, uint64_t now_ms);

  /// Appends the events that the outcome caused. A write with an unknown outcome causes none.
  void add_to(std::vector<notifications::KeyEvent>* events, const Outcome& outcome) const;
  /// Returns true if the operation writes the destination of RENAME or MOVE. Its event must be held
  /// back until the source has been deleted: Kindred writes the destination first, but Redis emits
  /// the source's event first.
  bool is_deferred_event() const { return is_deferred_event_; }

 private:
  bool has_changed(const Outcome& outcome) const;

  uint8_t database_;
  std::string key_;
  uint64_t now_ms_;
  /// The name of the operation's main event, such as "set", or empty if it has none.
  std::string_view name_;
  uint32_t class_ = 0;
  bool reads_ = false;
  bool may_miss_ = false;
  bool sets_expiry_ = false;
  bool is_of_elements_ = false;
  bool reports_field_changes_ = false;  // Whether Outcome::integer has field_change bits.
  bool is_deferred_event_ = false;
};

/// Returns whether the command counts towards keyspace_hits and keyspace_misses.
[[nodiscard]] bool looks_keys_up(const commands::CommandSpec& spec);
[[nodiscard]] bool is_hit(const Outcome& outcome, uint64_t now_ms);

}  // namespace kindred::session
