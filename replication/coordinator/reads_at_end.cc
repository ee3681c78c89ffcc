// Reads of a key that has just expired (docs/design/read-modify-writes.md).
#include <algorithm>

#include "replication/coordinator/reads.h"

namespace kindred {

/// By a slower clock the key still lives, and an EXPIRE there would bring back what the reader was
/// told is gone. So the copies that are read are told of the end.
void Reads::note_end(Op& op, uint64_t at_ms, Now now) {
  ReadState& read = op.read;
  const uint64_t error_ms = 2ULL * core_.config.clock_error_ms;
  const uint64_t readers_ms =
      std::clamp(read.passed_on_ms, now.cluster_ms, now.cluster_ms + error_ms);
  if (at_ms > readers_ms || at_ms + error_ms <= now.cluster_ms || at_ms <= read.ended_ms ||
      op.kind != OpKind::kRead || op.home != 0 || read.phase != Phase::kAsking) {
    return;
  }
  read.ended_ms = at_ms;
  // Where the end came during the read, or was learnt by it. Their answers count no second time.
  for (Asked told : read.asked) {
    if (told.status == Asked::Status::kDone) {
      ask(op, told);
    }
  }
  // A write that is on its way may move the end: its coordinator knows first.
  const NodeId writer = core_.tell_end(op.key.ref(), at_ms, now);
  const auto others = core_.others_up(op.key.partition());
  if (writer != 0 && read.rule.needed == 1 && !others.empty() &&
      op.quorum.write.needed == core_.copies_of(op.key.partition())) {
    read.rule.needed = 2;  // one copy would do for any other read, but this one could not be told
  }
  if (read.rule.needed > 1 && std::find(others.begin(), others.end(), writer) != others.end()) {
    ask_once(op, writer, /*is_fallback=*/false);
  }
}

}  // namespace kindred
