#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string_view>

#include "replication/causal/clock.h"
#include "replication/causal/value.h"
#include "replication/ports/messages.h"
#include "replication/ports/ports.h"

namespace kindred {

/// A longer record can't be sent to the other owners, so it is not stored either.
inline constexpr size_t kRecordBytesMax = (size_t{1} << 30) - (size_t{1} << 20);

/// A longer record goes to the engine by itself: others' writes would notice it in their batch.
inline constexpr size_t kLargeRecordBytes = size_t{1} << 20;

/// What a shard asks its driver about large records. As it stands here: for a driver that copies,
/// and to which they come at once. Calls are made from within a step, on the shard's thread.
/// docs/design/large-values.md
class LargeRecordPorts {
 public:
  virtual ~LargeRecordPorts() = default;

  /// When parts of a large message of this id last moved, sent or on their way here, by
  /// Now::mono_us; 0: none lately. For a key's hash: when any node last read, computed, wrote or
  /// sent a large record of it. A deadline is for a lack of progress, not for size.
  [[nodiscard]] virtual uint64_t moved_us(MessageId /*id*/) const { return 0; }
  /// Work on a large record of the key goes on.
  virtual void note_moved(uint64_t /*key_hash*/) {}
  /// For moved_us(): the last of all keys. No message has this id.
  static constexpr MessageId kAnyKey = ~MessageId{0};
  /// Whether the disk can take a record of so many bytes, and small ones after it.
  [[nodiscard]] virtual bool has_room_for(size_t /*bytes*/) { return true; }

  /// Whether encode() would copy so much that others must not wait for it. Then a load that follows
  /// ShardPorts::store_state() brings the state with its record.
  [[nodiscard]] virtual bool is_slow_to_encode(const KeyRef& /*key*/, const State& /*state*/) {
    return false;
  }

  /// Work on values that would hold the shard's thread up.
  struct Aside {
    using MakeRecord = std::function<Value(uint64_t key_hash, const State& state)>;
    uint64_t key_hash = 0;
    size_t bytes = 0;  // about what it copies
    /// On another thread. Of the ports it may call ShardPorts::resolve() alone.
    std::function<void(const MakeRecord& make_record)> compute;
    /// A later step.
    std::function<void(Now now)> then;
  };
  [[nodiscard]] virtual bool runs_aside() const { return false; }
  /// Only where runs_aside().
  virtual void run_aside(Aside&& /*work*/) {}
  /// Only where runs_aside(): ShardPorts::store() of a large collection, in a time that does not
  /// grow with it. The shard may change it again, and then stores it again.
  [[nodiscard]] virtual StoreStatus store_collection(
      const KeyRef& /*key*/, const std::shared_ptr<const Collection>& /*all*/,
      Durability /*durability*/, StoreToken /*token*/) {
    return StoreStatus::kFailed;
  }
  /// Whether the store holds them as they are, so that this costs less than ShardPorts::amend().
  [[nodiscard]] virtual bool keeps_collections() const { return false; }
  /// A record that was made aside is used in this step: it is not checked, nor encoded again.
  virtual void take_up_made(uint64_t /*key_hash*/, const Value& /*record*/) {}
};

}  // namespace kindred
