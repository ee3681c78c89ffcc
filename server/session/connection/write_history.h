#pragma once

#include <boost/container/deque.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "replication/causal/dot.h"
#include "replication/colocation/key_layout.h"
#include "replication/ports/operation.h"
#include "server/session/service/token.h"

namespace kindred::session {

/// Remembers the recent writes of one connection, whose replication WAIT checks.
class WriteHistory {
 public:
  struct Write {
    std::string key;
    /// The version id. It is zero if it is unknown, or if the write is pending or changed nothing.
    Dot dot;
    std::optional<TokenParts> pending;  // The operation, until its outcome has arrived.
    uint8_t database = 0;
    uint8_t replicas = 0;  // The highest count that a WAIT has found for this write.
  };
  using Writes = boost::container::deque<Write>;

  /// Beyond these limits, only the partitions of the oldest writes are remembered.
  static constexpr size_t kWritesMax = 1024;
  static constexpr size_t kKeyBytesMax = 128 * 1024;

  /// Selects whether earlier writes are kept beside the last one. `layout` must outlive this
  /// object.
  void set_keeps_earlier(bool keeps, const colocation::KeyLayout& layout) {
    keeps_earlier_ = keeps;
    layout_ = &layout;
  }
  /// Returns the writes, oldest first.
  Writes& writes() { return writes_; }
  /// Returns one entry for each partition with writes that have left writes(). Its key serves to
  /// address the partition, and its count is the lowest of those writes.
  std::map<uint16_t, Write>& forgotten() { return forgotten_; }
  size_t memory_bytes() const {
    return keeps_earlier_ ? (writes_.size() + forgotten_.size()) * sizeof(Write) + key_bytes_ +
                                forgotten_key_bytes_
                          : 0;
  }

  void note_submitted(const KeyRef& key, const TokenParts& token);
  /// Stores the dot of a finished operation if that operation is one of the writes.
  void note_outcome(const TokenParts& token, const Dot& written) {
    if (pending_span_ != 0) {
      settle(token, written);
    }
  }
  /// Returns the next sequence number for a command that may write. Commands can finish out of
  /// order, so these numbers determine which write is the last one.
  uint64_t next_order() { return ++issued_order_; }
  /// Records a write of a finished script, transaction or multi-key command. `order` is the
  /// command's next_order().
  void note_finished(uint64_t order, uint8_t database, std::string_view key, const Dot& dot);
  /// Adds a write to forgotten().
  void note_forgotten(const Write& write);
  void clear();

 private:
  Write& add(uint8_t database, std::string_view key);
  void settle(const TokenParts& token, const Dot& written);

  Writes writes_;
  size_t key_bytes_ = 0;
  std::map<uint16_t, Write> forgotten_;
  size_t forgotten_key_bytes_ = 0;
  const colocation::KeyLayout* layout_ = nullptr;
  size_t pending_span_ = 0;  // Only this many of the newest writes can be pending.
  uint64_t issued_order_ = 0;
  uint64_t order_ = 0;
  bool keeps_earlier_ = false;
};

}  // namespace kindred::session
