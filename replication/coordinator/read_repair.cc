#include "replication/coordinator/read_repair.h"

namespace kindred {

void ReadRepairs::send(const ReadRepair& plan, Now now) {
  Replicate message;
  message.epoch = plan.epoch;
  message.rounds = plan.rounds;
  message.key = plan.key.ref();
  message.record = plan.record.bytes();
  message.is_repair = true;
  message.durability = core_.config.durability;
  for (const NodeId node : plan.nodes) {
    const bool may_send = core_.budget.may_begin(BackgroundWork::kReadRepair, now.mono_us) &&
                          recent_.note(plan.key.hash(), plan.digest, node, now.mono_us);
    if (!may_send) {
      ++core_.metrics.read_repairs_left;
      continue;
    }
    core_.budget.spend(BackgroundWork::kReadRepair,
                       BackgroundBudget::kBytesPerKey + plan.record.size());
    ++core_.metrics.read_repairs;
    if (node == core_.self) {
      replica_.on_replicate(node, message, now);
    } else {
      core_.ports.send(node, message);
    }
  }
}

}  // namespace kindred
