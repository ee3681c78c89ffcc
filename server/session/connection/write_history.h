#pragma once

#include <boost/container/deque.hpp>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>

#include "replication/causal/dot.h"
#include "replication/ports/operation.h"
#include "server/session/service/token.h"

namespace kindred::session {

/// Remembers what one connection has written, for WAIT. Each written partition has a watermark, the
/// number of replicas that are known to hold all those writes. Raising it takes a comparison of
/// the partition's replicas, so the latest writes are remembered by key instead.
class WriteHistory {
 public:
  struct Write {
    std::string key;
    /// The version id. It is zero if the write is pending or changed nothing.
    Dot dot;
    std::optional<TokenParts> pending;  // The operation, until its outcome has arrived.
    uint16_t partition = 0;
    uint8_t database = 0;
    uint8_t replicas = 0;  // The highest count that a WAIT has found for this write.
  };
  using Writes = boost::container::deque<Write>;
  /// The watermarks by partition. An entry's key only serves to address the partition.
  using Watermarks = std::unordered_map<uint16_t, Write>;

  /// The number of writes that are remembered by key, before and after a connection's first WAIT.
  static constexpr size_t kFirstWritesMax = 32;
  static constexpr size_t kWritesMax = 1024;
  static constexpr size_t kKeyBytesMax = 128 * 1024;

  /// Returns the latest writes, oldest first.
  Writes& writes() { return writes_; }
  Watermarks& watermarks() { return watermarks_; }
  /// Returns true if a write may have been acknowledged by fewer than W of its own replicas.
  bool has_sloppy_writes() const { return has_sloppy_writes_; }
  size_t memory_bytes() const {
    return (writes_.size() + watermarks_.size()) * sizeof(Write) + key_bytes_ +
           watermark_key_bytes_;
  }

  bool has_versioned_writes() const { return !versioned_.empty(); }
  /// Returns a DPUT or DDEL for each log group, once. Such a write is answered before its leader
  /// has confirmed it.
  std::optional<Write> take_versioned_write();

  void note_submitted(const Operation& write, uint16_t group, const TokenParts& token);
  /// Stores the dot of a finished operation if that operation is one of the writes.
  void note_outcome(const TokenParts& token, const Outcome& outcome) {
    has_sloppy_writes_ |= !outcome.strict && !outcome.dot.is_zero();
    if (pending_span_ != 0) {
      settle(token, outcome.dot);
    }
  }
  /// Records the last write of a finished script, transaction or multi-key command.
  void note_finished(const KeyRef& key, const Outcome& outcome);
  /// Records a write to the key's partition whose version is not known.
  void note_partition(const KeyRef& key);
  /// Records the result of a WAIT. `is_majority` says that a majority holds every write.
  void note_wait(bool is_majority);
  /// Adds the writes of an internal session that has run commands for this connection.
  void append(const WriteHistory& other);
  void clear();

 private:
  Write& add(uint16_t partition, uint8_t database, std::string_view key);
  void lower_watermark(const Write& write);
  void settle(const TokenParts& token, const Dot& written);

  Writes writes_;
  Watermarks watermarks_;
  std::unordered_map<uint16_t, Write> versioned_;  // Keyed by log group.
  size_t writes_max_ = kFirstWritesMax;
  size_t key_bytes_ = 0;
  size_t watermark_key_bytes_ = 0;
  size_t pending_span_ = 0;  // Only this many of the newest writes can be pending.
  bool has_sloppy_writes_ = false;
};

}  // namespace kindred::session
