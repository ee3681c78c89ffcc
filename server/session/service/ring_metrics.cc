#include "server/session/service/ring_metrics.h"

#include <algorithm>

namespace kindred::session {

void RingMetrics::add(const RingMetrics& other) {
  transfers.insert(transfers.end(), other.transfers.begin(), other.transfers.end());
  repairs.insert(repairs.end(), other.repairs.begin(), other.repairs.end());
  copies += other.copies;
  data_bytes += other.data_bytes;
  for (const HintSummary& theirs : other.hints) {
    const auto ours = std::ranges::find(hints, theirs.target, &HintSummary::target);
    if (ours == hints.end()) {
      hints.push_back(theirs);
      continue;
    }
    ours->hints += theirs.hints;
    ours->bytes += theirs.bytes;
    ours->oldest_ms = std::max(ours->oldest_ms, theirs.oldest_ms);
  }
}

}  // namespace kindred::session
