#include "replication/coordinator/write/write_hints.h"

#include <algorithm>

#include "replication/base/assert.h"

namespace kindred::coordinator {

namespace {

/// The maximum number of answered requests that may wait for replicas. Beyond it, the oldest
/// request stops waiting and stores its hints locally.
constexpr size_t kSettlingMax = 16'384;

/// Frees the value of an answered write, which may wait a long time for a slow replica. Hints are
/// built from the stored state instead.
void release_written_value(CoordinatedOp& op) {
  constexpr size_t kReusedBytesMax = 256;
  if (op.write.has_version && std::max({op.write.version.value.size(), op.operation.value.size(),
                                        op.write.kept_value.capacity()}) > kReusedBytesMax) {
    op.write.version.value = Value{};
    op.operation.value = Value{};
    std::string().swap(op.write.kept_value);
  }
}

}  // namespace

Replicate WriteHints::message(const CoordinatedOp& op, std::string_view record) const {
  return {.id = op.id,
          .epoch = op.epoch,
          .rounds = own_.rounds(op),
          .key = op.key.ref(),
          .record = record,
          .durability = durability_of(op)};
}

void WriteHints::add_absent(CoordinatedOp& op, std::string_view record, Now now) {
  const uint16_t partition = op.key.partition();
  const bool all_up =
      core_.topology.replicas_up(partition) == core_.topology.replica_count_of(partition);
  if (all_up && !core_.topology.is_moving(partition)) {
    return;
  }
  for (const NodeId owner : core_.topology.holders(partition)) {
    if (!core_.topology.is_up(owner) && owner != op.fallback_for) {
      op.write.unhinted.push_back(owner);
    }
  }
  send(op, record, now);
}

void WriteHints::add(CoordinatedOp& op, NodeId target, Now now) {
  if (target == op.fallback_for && op.fallback_for != 0) {
    return;  // This node already holds the hint for that replica.
  }
  op.write.unhinted.push_back(target);
  load(op, now);
}

/// Reloads the key's state, which the request did not keep, and sends the outstanding hints.
void WriteHints::load(CoordinatedOp& op, Now now) {
  if (op.write.loads_for_hints || op.write.unhinted.empty()) {
    return;
  }
  if (op.fallback_for != 0 || op.write.is_change) {
    return send(op, op.write.hint_record.bytes(), now);
  }
  core::LocalKeyState held;
  const LoadStatus status = own_.try_load_full(op, &held);
  if (status != LoadStatus::kPending) {
    return loaded(op, status, held.state, now);
  }
  op.write.loads_for_hints = true;
  own_.wait_full(op, [this](CoordinatedOp& waited, LoadStatus later_status,
                            const core::LocalKeyState& full, Now later) {
    waited.write.loads_for_hints = false;
    loaded(waited, later_status, full.state, later);
    on_resumed_(waited, later);
  });
}

void WriteHints::loaded(CoordinatedOp& op, LoadStatus status, const State& state, Now now) {
  if (status == LoadStatus::kLoaded) {
    return send(op, core_.ports.encode(op.key.ref(), state), now);
  }
  core_.metrics.hints_refused += op.write.unhinted.size();
  op.write.unhinted.clear();
}

/// Sends each outstanding hint to a fallback node that is not yet involved in the write, or stores
/// it locally if there is none.
void WriteHints::send(CoordinatedOp& op, std::string_view record, Now now) {
  KINDRED_ASSERT(op.written, "Hints are created only for a write that this node has stored.");
  WriteState& write = op.write;
  if (record.empty()) {
    write.unhinted.clear();  // The key has been flushed, so no hint is needed.
    return;
  }
  Replicate hint = message(op, record);
  boost::container::small_vector<NodeId, 1> own;
  for (const NodeId target : write.unhinted) {
    const NodeId holder = next_holder(op);
    if (holder == 0) {
      own.push_back(target);
      continue;
    }
    write.hints.push_back({target, holder, false});
    write.waiting.push_back(holder);
    hint.key.hint_for = target;
    core_.ports.send(holder, hint);
  }
  write.unhinted.clear();
  if (own.empty()) {
    return;
  }
  // Keep a copy of `record`, because it may point into the encoding buffer, which storing a hint
  // overwrites.
  const Value kept = Value::kept(record);
  hint.record = kept.bytes();
  hint.id = 0;
  for (const NodeId target : own) {
    hint.key.hint_for = target;
    replica_.on_replicate(core_.self, hint, now);
  }
}

/// Returns the fallback node for the next hint, or 0 if this node must store it.
NodeId WriteHints::next_holder(const CoordinatedOp& op) {
  if (op.write.keeps_hints_itself) {
    return 0;
  }
  for (const NodeId node : core_.topology.fallbacks(op.key.partition())) {
    const bool is_involved =
        std::ranges::count(op.write.hints, node, &WriteState::HintAssignment::holder) != 0;
    if (node != core_.self && core_.topology.is_up(node) && !is_involved) {
      return node;
    }
  }
  return 0;
}

void WriteHints::settle(CoordinatedOp& op, Now now) {
  WriteState& write = op.write;
  remove_node(write.waiting, core_.self);
  write.waiting.insert(write.waiting.end(), write.refused.begin(), write.refused.end());
  write.refused.clear();
  const bool holds_write =
      op.fallback_for != 0 || (write.dot.actor == own_.actor(op) && !own_.is_lost(op));
  if (is_settled(op) || !holds_write) {
    return requests_.free(op);
  }
  write.phase = WriteState::Phase::kSettling;
  // The size is capped, so that one very large value can wait for its replicas.
  settling_.push_back({op.id, sizeof op + std::min(write.version.value.size(),
                                                   core_.config.settling_bytes_max / 4)});
  settling_bytes_ += settling_.back().bytes;
  release_written_value(op);
  for (; !settling_.empty(); settling_.pop_front()) {
    CoordinatedOp* oldest = requests_.find(settling_.front().id);
    const bool waits = oldest != nullptr && is_settling(*oldest);
    if (waits && settling_.size() <= kSettlingMax &&
        settling_bytes_ <= core_.config.settling_bytes_max) {
      return;
    }
    settling_bytes_ -= settling_.front().bytes;
    if (waits) {
      oldest->write.keeps_hints_itself = true;
      hint_unresponsive(*oldest, now);
    }
  }
}

void WriteHints::hint_unresponsive(CoordinatedOp& op, Now now) {
  WriteState& write = op.write;
  if (write.keeps_hints_itself && write.loads_for_hints) {
    ++core_.metrics.hints_refused;  // The storage engine did not load the key in time.
    return requests_.free(op);
  }
  boost::container::small_vector<NodeId, 3> unresponsive;
  unresponsive.swap(write.waiting);
  for (const NodeId node : unresponsive) {
    WriteState::HintAssignment* assignment = write.hint_assignment(node);
    const NodeId target = assignment != nullptr ? assignment->target : node;
    if (assignment != nullptr) {
      assignment->is_over = true;
      write.keeps_hints_itself = true;
    }
    if (target != op.fallback_for || op.fallback_for == 0) {
      write.unhinted.push_back(target);
    }
  }
  load(op, now);
  if (is_settled(op)) {
    return requests_.free(op);
  }
  write.keeps_hints_itself = write.keeps_hints_itself || write.loads_for_hints;
  op.deadline_us = now.mono_us + core_.config.request_timeout_ms * core::kUsPerMs;
  requests_.wake_at(op, op.deadline_us);
}

}  // namespace kindred::coordinator
