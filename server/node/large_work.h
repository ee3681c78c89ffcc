#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/ports/messages.h"

namespace kindred {

/// Large records that this node stores, or runs a passed-on request for. Whoever waits for that
/// sees nothing move meanwhile, so he is told that it goes on: as long as a slow disk may take, no
/// longer. One thread.
class LargeWork {
 public:
  /// That often.
  static constexpr uint64_t kTellUs = 50'000;
  /// In place of a node that waits, where the key alone is told of.
  static constexpr NodeId kAnybody = 0;
  static constexpr uint64_t kSlowestBytesPerS = 4 << 20;

  bool empty() const { return works_.empty(); }
  /// `waits`: who goes by `id`. One that is there begins anew.
  /// `key_hash`: of a record that any node may wait for; 0: none does.
  void begin(NodeId waits, MessageId id, size_t bytes, uint64_t now_us, uint64_t key_hash = 0) {
    end(waits, id);
    works_.push_back({waits, id, key_hash, bytes, now_us + bytes * 1'000'000 / kSlowestBytesPerS});
  }
  void end(NodeId waits, MessageId id) {
    std::erase_if(works_, [&](const Work& work) { return work.waits == waits && work.id == id; });
  }
  /// Of all that this one waits for.
  size_t bytes_for(NodeId waits) const {
    size_t bytes = 0;
    for (const Work& work : works_) {
      bytes += work.waits == waits ? work.bytes : 0;
    }
    return bytes;
  }

  /// Whether the node waits for a record below this size, or for one that holds up a partition's
  /// log.
  bool any_urgent(NodeId waits, size_t bytes) const {
    return std::ranges::any_of(works_, [&](const Work& work) {
      const IdKind kind = TableId::kind_of(work.id);
      return work.waits == waits &&
             (work.bytes < bytes || kind == IdKind::kLog || kind == IdKind::kLogApply);
    });
  }
  /// Forgets those that have taken too long.
  void expire(uint64_t now_us) {
    std::erase_if(works_, [now_us](const Work& work) { return work.until_us < now_us; });
  }

  /// Calls `tell(waits, id, key_hash)` for each.
  template <typename Tell>
  void tell(const Tell& tell) {
    for (const Work& work : works_) {
      tell(work.waits, work.id, work.key_hash);
    }
  }

 private:
  struct Work {
    NodeId waits = 0;
    MessageId id = 0;
    uint64_t key_hash = 0;
    size_t bytes = 0;
    uint64_t until_us = 0;
  };
  std::vector<Work> works_;
};

}  // namespace kindred
