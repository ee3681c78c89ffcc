#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/ports/operation.h"
#include "server/news/changes.h"

namespace kindred {

/// The keyspace events that one operation of a command may come to, with Redis 7.0's names and in
/// its order. Source: the page "Keyspace notifications" of Redis's manual.
class KeyEvents {
 public:
  KeyEvents(const CommandSpec& spec, const Operation& operation, uint64_t now_ms);

  /// Appends those that it came to. A write of unknown outcome has none.
  void add_to(std::vector<KeyEvent>* events, const Outcome& outcome) const;
  /// It writes the destination of a move. Redis tells of the source first, which is written next.
  bool is_told_after_next() const { return is_told_after_next_; }

 private:
  bool has_changed(const Outcome& outcome) const;

  uint8_t database_;
  std::string key_;
  uint64_t now_ms_;
  std::string_view name_;  // empty: it has no event of its own
  uint32_t class_ = 0;
  bool reads_ = false;
  bool may_miss_ = false;
  bool sets_expiry_ = false;
  bool is_of_elements_ = false;
  bool is_told_after_next_ = false;
};

/// Whether the command's operations count as hits and misses, and whether one was a hit.
[[nodiscard]] bool looks_keys_up(const CommandSpec& spec);
[[nodiscard]] bool is_hit(const Outcome& outcome, uint64_t now_ms);

}  // namespace kindred
