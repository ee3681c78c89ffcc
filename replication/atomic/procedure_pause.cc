#include "replication/atomic/procedure_pause.h"

#include <algorithm>

namespace kindred::atomic {

void ProcedurePause::note_message(NodeId from) {
  is_intact_ = is_intact_ && std::ranges::count(nodes_, from) > 0;
}

bool ProcedurePause::settle(const Ring& ring) {
  const uint32_t partitions = ring.partition_count();
  const auto is_paused = [this](NodeId node) { return std::ranges::count(nodes_, node) > 0; };
  waits_->resize(partitions, Wait::kNotStarted);
  for (uint32_t partition = 0; partition < partitions; ++partition) {
    Wait& wait = (*waits_)[partition];
    if (wait != Wait::kNotStarted) {
      continue;
    }
    const core::GroupLogs::Pending pending = logs_.pending(static_cast<uint16_t>(partition));
    const auto owners = ring.owners(partition);
    const bool can_advance = std::ranges::count_if(owners, is_paused) > std::ssize(owners) / 2;
    wait = pending && can_advance ? Wait::kRunning : Wait::kDone;
    if (wait == Wait::kRunning) {
      logs_.wait(pending, [waits = waits_, partition](bool is_decided, Now) {
        (*waits)[partition] = is_decided ? Wait::kDone : Wait::kNotStarted;
      });
    }
  }
  return std::ranges::all_of(*waits_, [](Wait wait) { return wait == Wait::kDone; });
}

}  // namespace kindred::atomic
