#include "replication/colocation/snapshot_check.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"
#include "replication/types/mutation.h"

namespace kindred::colocation {

uint64_t SnapshotCheck::examine(const Outcome& read) {
  KINDRED_ASSERT(read.code == OutcomeCode::kOk, "A read that has failed shows nothing.");
  // A flush leaves no trace in a key, but changes the cluster configuration. So do SWAPDB and key
  // migration.
  has_changed_ |= std::exchange(epoch_, read.epoch).value_or(read.epoch) != read.epoch;

  // The context covers every write, also one that has been undone.
  const State& state = read.state;
  uint64_t mark = 0;
  for (const CausalContext::Entry& entry : state.context.vector()) {
    mark += digest_of({entry.stamp, entry.actor});
  }
  for (const Dot& dot : state.context.dots()) {
    mark += digest_of(dot);
  }
  if (const Sibling* shown = types::winner(state, read.read_ms)) {
    if (shown->expire_at_ms != 0) {
      first_expiry_ms_ = std::min(first_expiry_ms_, shown->expire_at_ms);
    }
    return mark + digest_of(shown->dot);
  }
  for (const Sibling& sibling : state.siblings) {
    if (sibling.expire_at_ms <= read.read_ms) {
      last_expired_ms_ = std::max(last_expired_ms_, sibling.expire_at_ms);
    }
  }
  // The key may have been created, deleted and reaped, which also removes its context.
  return mark + digest_of({read.detail_as<ReapedHistory>().up_to + 1, 0});
}

}  // namespace kindred::colocation
