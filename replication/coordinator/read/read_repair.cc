#include "replication/coordinator/read/read_repair.h"

#include <memory>
#include <utility>

namespace kindred::coordinator {

void ReadRepair::set_state(core::ShardCore& core, const State& merged) {
  if (core.store.is_slow_to_encode(key.ref(), merged) && core.large.has_background_threads()) {
    state = merged;
    state.own();
  } else {
    record = core.store.encode_owned(key.ref(), merged);
  }
}

/// Encodes a large state in the background and then sends it. Only one is encoded at a time,
/// because encoding doubles its memory use.
void ReadRepairs::send_later(const ReadRepair& plan) {
  if (plan.nodes.empty() || std::exchange(is_encoding_, true)) {
    core_.metrics.read_repairs_skipped += plan.nodes.size();
    return;
  }
  const auto made = std::make_shared<ReadRepair>(plan);
  core_.large.run_in_background(
      {.key_hash = plan.key.hash(),
       .bytes = value_bytes(plan.state),
       .compute =
           [made](const auto& make_record) {
             made->record = make_record(made->key.hash(), made->state);
             made->state = State();
           },
       .then =
           [this, made](Now later) {
             is_encoding_ = false;
             core_.now_ms = later.cluster_ms;
             made->key.set_partition(core_.topology.with_partition(made->key.ref()).partition);
             core_.large.adopt_encoded(made->key.hash(), made->record);
             send(*made, later);
           }});
}

void ReadRepairs::send(const ReadRepair& plan, Now now) {
  if (!plan.state.never_written()) {
    return send_later(plan);
  }
  Replicate message;
  message.epoch = plan.epoch;
  message.rounds = plan.rounds;
  message.key = plan.key.ref();
  message.record = plan.record.bytes();
  message.is_repair = true;
  message.durability = core_.config.durability;
  for (const NodeId node : plan.nodes) {
    const bool may_send =
        core_.budget.may_begin(entropy::BackgroundWork::kReadRepair, now.mono_us) &&
        recent_.note(plan.key.hash(), plan.digest, node, now.mono_us);
    if (!may_send) {
      ++core_.metrics.read_repairs_skipped;
      continue;
    }
    core_.budget.spend(entropy::BackgroundWork::kReadRepair,
                       entropy::BackgroundBudget::kBytesPerKey + plan.record.size());
    ++core_.metrics.read_repairs;
    if (node == core_.self) {
      replica_.on_replicate(node, message, now);
    } else {
      core_.ports.send(node, message);
    }
  }
}

}  // namespace kindred::coordinator
