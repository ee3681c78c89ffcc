#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/keyspace/event_class.h"
#include "replication/notifications/changes.h"
#include "replication/ports/operation.h"
#include "replication/ports/ports.h"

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
    {"append", event_class::kString},
    {"setrange", event_class::kString},
    {"setbit", event_class::kString},
    {"incrby", event_class::kString},
    {"incrbyfloat", event_class::kString},
    {"del", event_class::kGeneric},
    {"expire", event_class::kGeneric},
    {"persist", event_class::kGeneric},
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
