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

/// The maximum size of a record. A larger one could not be sent to the other replicas.
inline constexpr size_t kRecordBytesMax = (size_t{1} << 30) - (size_t{1} << 20);

/// A record above this size is written to storage on its own, so that it does not delay a batch of
/// other writes.
inline constexpr size_t kLargeRecordBytes = size_t{1} << 20;

// Reserved ids for reporting progress on slow work to all nodes. They are passed to
// LargeRecordPorts::progress_us() in place of a key hash, and never collide with a message id.

/// Returns the id under which progress on a group's large log entries is reported. Groups
/// with the same hash slots share an id, so pass the result of KeyPartitions::first_layer().
constexpr uint64_t log_progress_id(uint32_t group) {
  return (uint64_t{1} << 63) | group;
}

/// The id under which progress on any record of 16 MB or more is reported. Such records slow nodes
/// down, so timeouts are extended meanwhile.
inline constexpr uint64_t kVeryLargeProgressId = log_progress_id(UINT32_MAX);

/// The id under which a node reports that it is busy. See core::Peers.
inline constexpr uint64_t kBusyProgressId = log_progress_id(UINT32_MAX - 1);

/// The services that the server provides to a shard for large records
/// (docs/design/runtime.md). The default implementation treats large records like small ones.
/// All calls are made on the shard's thread.
class LargeRecordPorts {
 public:
  virtual ~LargeRecordPorts() = default;

  /// Returns the monotonic time at which the large message with this id last made progress in
  /// either direction, or 0 if it made none recently. Given a key hash, it returns when any node
  /// last worked on a large record of that key. Callers extend their deadlines while there is
  /// progress.
  [[nodiscard]] virtual uint64_t progress_us(MessageId /*id*/) const { return 0; }
  /// Reports progress on a large record of the key.
  virtual void note_progress(uint64_t /*key_hash*/) {}
  /// Pass this to progress_us() to get the latest progress on any key. No message has this id.
  static constexpr MessageId kAnyKey = ~MessageId{0};
  /// Returns true if the disk can hold a record of this size and still have space for small writes.
  /// The effect of a committed log entry may use that space too, because it cannot be refused, and
  /// all later entries wait for it.
  [[nodiscard]] virtual bool has_space_for(size_t /*bytes*/, bool /*is_committed*/) { return true; }

  /// Returns true if encoding the state would delay other requests. The caller should then use
  /// ShardPorts::store_state() and load the key to obtain the encoded record.
  [[nodiscard]] virtual bool is_slow_to_encode(const KeyRef& /*key*/, const State& /*state*/) {
    return false;
  }

  /// A task that runs in the background because it would block the shard's thread for too long.
  struct BackgroundComputation {
    using MakeRecord = std::function<Value(uint64_t key_hash, const State& state)>;
    uint64_t key_hash = 0;
    size_t bytes = 0;  // The approximate number of bytes that the task copies.
    /// Runs on a background thread. The only ShardPorts function that it may call is resolve().
    std::function<void(const MakeRecord& make_record)> compute;
    /// Runs on the shard's thread after `compute` has finished.
    std::function<void(Now now)> then;
  };
  [[nodiscard]] virtual bool has_background_threads() const { return false; }
  /// Starts a background task. Requires has_background_threads().
  virtual void run_in_background(BackgroundComputation&& /*work*/) {}
  /// Registers a record that was encoded in the background and is about to be used, so that the
  /// server does not verify or encode it again.
  virtual void adopt_encoded(uint64_t /*key_hash*/, const Value& /*record*/) {}
};

}  // namespace kindred
