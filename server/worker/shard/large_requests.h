#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/ports/messages.h"

namespace kindred::worker {

/// Tracks the requests with large records that this node is working on. They can take longer than
/// the request timeout, so the requesting node is sent regular progress reports, which extend its
/// deadline. A request's reports end once even a slow disk (kSlowestBytesPerS) should have finished
/// it. This class is not thread-safe.
class LargeRequests {
 public:
  /// Pass this as the node ID `waiter` if no particular node is waiting for the work. Progress is
  /// then reported only under the key's hash, to all nodes.
  static constexpr NodeId kAnyNode = 0;
  static constexpr uint64_t kSlowestBytesPerS = 4 << 20;

  bool empty() const { return works_.empty(); }
  /// Starts or restarts tracking the request `id`. `waiter` is the ID of the node that is waiting
  /// for it. If `key_hash` is not 0, progress on that key is also reported to all nodes.
  void begin(NodeId waiter, MessageId id, size_t bytes, uint64_t now_us, uint64_t key_hash = 0) {
    end(waiter, id);
    works_.push_back({waiter, id, key_hash, bytes, now_us + bytes * 1'000'000 / kSlowestBytesPerS});
  }
  void end(NodeId waiter, MessageId id) {
    std::erase_if(works_, [&](const Work& work) { return work.waiter == waiter && work.id == id; });
  }
  /// Returns the total size of the records for which the node `waiter` is waiting.
  size_t bytes_for(NodeId waiter) const {
    size_t bytes = 0;
    for (const Work& work : works_) {
      bytes += work.waiter == waiter ? work.bytes : 0;
    }
    return bytes;
  }

  /// Returns true if the node `waiter` is waiting for a write that should not be throttled. That is
  /// either a record smaller than `bytes`, or a write for a partition's replicated log, which would
  /// delay the log's later entries.
  bool any_urgent(NodeId waiter, size_t bytes) const {
    return std::ranges::any_of(works_, [&](const Work& work) {
      const core::IdKind kind = core::TableId::kind_of(work.id);
      return work.waiter == waiter &&
             (work.bytes < bytes || kind == core::IdKind::kLog || kind == core::IdKind::kLogApply);
    });
  }
  /// Stops tracking work that has exceeded its time allowance.
  void expire(uint64_t now_us) {
    std::erase_if(works_, [now_us](const Work& work) { return work.until_us < now_us; });
  }

  /// Calls `visit(waiter, id, key_hash)` for each tracked request.
  template <typename Visit>
  void for_each(const Visit& visit) {
    for (const Work& work : works_) {
      visit(work.waiter, work.id, work.key_hash);
    }
  }

 private:
  struct Work {
    NodeId waiter = 0;
    MessageId id = 0;
    uint64_t key_hash = 0;
    size_t bytes = 0;
    uint64_t until_us = 0;
  };
  std::vector<Work> works_;
};

}  // namespace kindred::worker
