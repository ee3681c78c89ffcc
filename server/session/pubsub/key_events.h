#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/keyspace/event_class.h"
#include "replication/notifications/changes.h"
#include "replication/ports/operation.h"

namespace kindred::session {

/// The events that a KeyHandler can report, with their classes. Each is a bit of Outcome::events,
/// and a command's events are emitted in this order.
inline constexpr std::pair<std::string_view, uint32_t> kCommandEvents[] = {
    {"hset", event_class::kHash},
    {"hincrby", event_class::kHash},
    {"hincrbyfloat", event_class::kHash},
    {"hdel", event_class::kHash},
    {"hexpire", event_class::kHash},
    {"hpersist", event_class::kHash},
    {"sadd", event_class::kSet},
    {"srem", event_class::kSet},
    {"spop", event_class::kSet},
    {"zadd", event_class::kSortedSet},
    {"zincr", event_class::kSortedSet},
    {"zrem", event_class::kSortedSet},
    {"zpopmin", event_class::kSortedSet},
    {"zpopmax", event_class::kSortedSet},
    {"zremrangebyrank", event_class::kSortedSet},
    {"zremrangebyscore", event_class::kSortedSet},
    {"zremrangebylex", event_class::kSortedSet},
    {"lpush", event_class::kList},
    {"rpush", event_class::kList},
    {"lpop", event_class::kList},
    {"rpop", event_class::kList},
    {"lset", event_class::kList},
    {"linsert", event_class::kList},
    {"lrem", event_class::kList},
    {"ltrim", event_class::kList},
    {"xadd", event_class::kStream},
    {"xtrim", event_class::kStream},
    {"xdel", event_class::kStream},
    {"xsetid", event_class::kStream},
    {"xgroup-create", event_class::kStream},
    {"xgroup-setid", event_class::kStream},
    {"xgroup-destroy", event_class::kStream},
    {"xgroup-createconsumer", event_class::kStream},
    {"xgroup-delconsumer", event_class::kStream},
    {"pfadd", event_class::kString},
};

/// One of kCommandEvents. An unknown name does not compile.
struct CommandEvent {
  consteval CommandEvent(const char* name) {  // NOLINT(google-explicit-constructor)
    for (size_t i = 0; kCommandEvents[i].first != name; ++i) {
      bit <<= 1;
    }
  }
  uint64_t bit = 1;
};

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
  bool is_deferred_event_ = false;
};

/// Returns whether the command counts towards keyspace_hits and keyspace_misses.
[[nodiscard]] bool looks_keys_up(const commands::CommandSpec& spec);
[[nodiscard]] bool is_hit(const Outcome& outcome, uint64_t now_ms);

}  // namespace kindred::session
