#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "replication/ports/procedure.h"

namespace kindred::core {

/// Remembers which procedures this shard has recently run to their end, so that a pipelined one
/// runs only after its predecessor (docs/design/transactions.md). It may forget some, which only
/// causes their successors to be sent again.
class CompletedProcedures {
 public:
  /// Call it with false whenever an attempt arrives, because an earlier one may not have committed.
  void set(const ProcedurePosition& position, bool is_completed) {
    if (position.id != 0) {
      ids_.resize(kRememberedMax);
      ids_[position.id % kRememberedMax] = is_completed ? position.id : 0;
    }
  }
  bool may_start(const ProcedurePosition& position) const {
    const uint64_t id = position.predecessor;
    return id == 0 || (!ids_.empty() && ids_[id % kRememberedMax] == id);
  }

 private:
  static constexpr size_t kRememberedMax = 16'381;  // A prime, so that any series of ids fills it.

  std::vector<uint64_t> ids_;
};

}  // namespace kindred::core
