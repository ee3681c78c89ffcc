#include "replication/coordinator/write/replica_waits.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "replication/base/timing.h"
#include "replication/coordinator/parts.h"
#include "replication/core/store/store_barrier.h"
#include "replication/core/tombstone_grace.h"

namespace kindred::coordinator {

namespace {

// The results are polled, because the callback of an exchange must not start another exchange.
constexpr uint64_t kRoundPollUs = timing::kTickUs;
constexpr uint64_t kRoundRetryUs = timing::kBackgroundResendUs;

/// If this is true, the write cannot have been reaped, because that would have removed `state` too.
bool is_older(const State& state, const Dot& write) {
  return !state.never_written() && state.highest_stamp() < write.stamp;
}

}  // namespace

void ReplicaWaits::begin(CoordinatedOp& op, const Operation& operation,
                         const core::LocalKeyState& held, Now now) {
  op.write.phase = WriteState::Phase::kSent;
  op.write.outcome = Outcome{};
  if (is_for_partition(op)) {
    op.keep(operation);
    op.write.forget_answers();
    op.write.hint_holders.clear();
    for (const membership::Member& member : core_.topology.cluster().members) {
      if ((op.flags & op_flag::kAwaitsHints) != 0 && member.id != core_.self) {
        op.write.hint_holders.push_back(member.id);
      }
    }
    return start_round(op, now);
  }
  const State& state = held.state;
  if (!holds_awaited(operation, state, now)) {
    const Round reaped = core_.round_marks.rounds(op.key.partition()).committed;
    if (core_.metrics.reaped_keys != 0 &&
        std::ranges::all_of(operation.context.covered.dots(), [&](const Dot& dot) {
          return state.context.covers(dot) || (dot.stamp < reaped && !is_older(state, dot));
        })) {
      // The key may have been deleted and reaped early. Only comparing the replicas can tell.
      op.flags |= op_flag::kWholePartition | op_flag::kAwaitsHints;
      return begin(op, operation, held, now);
    }
    // The write may still be on its way to this replica.
    if (now.mono_us <
        op.started_us + 2 * core_.topology.partition_distance_us(op.key.partition())) {
      op.keep(operation);
      return parts_.router.delay(op, now);
    }
    return parts_.writes.finish(op, Outcome{}, now);
  }
  if (state.never_written()) {
    Outcome nothing_missing;
    nothing_missing.integer = std::ssize(core_.topology.others_up(op.key.partition()));
    return parts_.writes.finish(op, std::move(nothing_missing), now);
  }
  count(op, core_.self);
  if (held.large == nullptr) {
    return parts_.writes.replicate(op, core_.ports.encode(op.key.ref(), state), now);
  }
  reconcile(op, now);
  parts_.writes.evaluate_quorum(op, now);
}

/// Returns true if `state` includes or has replaced each write that a WAIT names. A write that was
/// flushed, or that is old enough for tombstone cleanup, may have left no trace.
bool ReplicaWaits::holds_awaited(const Operation& operation, const State& state, Now now) const {
  // Under a volatile policy, nothing shows whether a missing key had a TTL.
  const bool may_be_evicted =
      core_.metrics.evicted_keys != 0 && !core_.config.cache.is_volatile() &&
      core::is_cached(core_.config, core_.topology.cluster().keyspaces, operation.key.key);
  const uint64_t reaped_ms =
      may_be_evicted ? stamp_unix_ms(core_.round_marks.rounds(operation.key.partition).committed)
                     : 0;
  return std::ranges::all_of(operation.context.covered.dots(), [&](const Dot& dot) {
    return state.context.covers(dot) || dot.stamp <= core_.topology.dead().up_to(operation.key) ||
           (!is_older(state, dot) &&
            stamp_unix_ms(dot.stamp) + core::kEvictedGraceMs <= reaped_ms) ||
           stamp_unix_ms(dot.stamp) + core_.config.tombstone_grace_ms < now.cluster_ms;
  });
}

bool ReplicaWaits::may_count_more(const CoordinatedOp& op) const {
  const auto is_cut_off = [this](NodeId node) {
    return !core_.topology.sites().is_local(node) && !core_.topology.is_up(node);
  };
  return !op.write.waiting.empty() || !op.write.refused.empty() ||
         std::ranges::any_of(core_.topology.owners(op.key.partition()), is_cut_off);
}

/// Counts each replica once it has stored what it lacks of a paged collection.
void ReplicaWaits::reconcile(CoordinatedOp& op, Now now) {
  for (const NodeId node : core_.topology.write_targets(op.key.partition())) {
    op.write.waiting.push_back(node);
    const auto then = [this, node, id = op.id](const replica::CaughtUp& result, Now later) {
      const CoordinatedOp* const waiting = parts_.requests.find(id);
      waiting != nullptr&& result.ok&& result.counts ? ask_to_sync(*waiting, node)
                                                     : on_synced(id, node, false, later);
    };
    parts_.key_sync.exchange(op.key.ref(), node, replica::KeySync::Await::kBothReplicas, now, then);
  }
}

bool ReplicaWaits::advance(CoordinatedOp& op, Now now) {
  WriteState& write = op.write;
  const size_t replicas = core_.topology.owners(op.key.partition()).size();
  if (write.acks.size() >= std::min<size_t>(op.quorum.write.needed, replicas)) {
    return true;
  }
  // A replica that goes down while it syncs never replies.
  for (const NodeId node : core_.topology.owners(op.key.partition())) {
    if (node != core_.self && !core_.topology.is_up(node) && remove_node(write.waiting, node)) {
      write.refused.push_back(node);
    }
  }
  if (!write.waiting.empty()) {
    wake_at(op, now.mono_us + kRoundPollUs);
    return false;
  }
  const bool has_round_ended = std::exchange(write.is_exchanging, false);
  const bool is_gathered =
      has_round_ended && !write.acks.contains(core_.self) &&
      std::ranges::none_of(write.hint_holders,
                           [this](NodeId node) { return core_.topology.is_up(node); }) &&
      has_gathered_all(op);
  write.refused.clear();
  if (is_gathered) {
    write.waiting.push_back(core_.self);
    core::after_earlier_stores(core_, op.key.partition(), now,
                               std::bind_front(&ReplicaWaits::on_synced, this, op.id, core_.self));
    wake_at(op, now.mono_us + kRoundPollUs);
  } else if (has_round_ended) {
    wake_at(op, now.mono_us + kRoundRetryUs);
  } else {
    start_round(op, now);
  }
  return false;
}

void ReplicaWaits::start_round(CoordinatedOp& op, Now now) {
  op.write.is_exchanging = true;
  for (const NodeId node : op.write.hint_holders) {
    if (core_.topology.is_up(node)) {
      core_.ports.send(node, Fetch{.id = op.id, .key = op.key.ref(), .from_hints = true});
    } else if (std::ranges::count(core_.topology.owners(op.key.partition()), node) == 0) {
      op.write.refused.push_back(node);
    }
  }
  for (const NodeId peer : core_.topology.owners(op.key.partition())) {
    if (peer == core_.self || op.write.acks.contains(peer)) {
      continue;
    }
    if (core_.topology.is_up(peer)) {
      op.write.waiting.push_back(peer);
      parts_.exchange(op.key.partition(), peer, now,
                      [this, id = op.id, peer](bool ok) { on_exchanged(id, peer, ok); });
    } else {
      op.write.refused.push_back(peer);
    }
  }
  wake_at(op, now.mono_us + kRoundPollUs);
}

bool ReplicaWaits::on_reply(NodeId from, const FetchReply& reply, Now now) {
  if (reply.is_for_sync) {
    on_synced(reply.id, from, reply.status == FetchStatus::kOk, now);
    return true;
  }
  CoordinatedOp* op = parts_.requests.find(reply.id);
  if (op == nullptr || !is_for_partition(*op)) {
    return false;
  }
  if (reply.has_no_hints()) {
    remove_node(op->write.hint_holders, from);
  }
  return true;
}

void ReplicaWaits::on_exchanged(uint64_t id, NodeId peer, bool ok) {
  CoordinatedOp* op = parts_.requests.find(id);
  if (op == nullptr || !std::ranges::contains(op->write.waiting, peer)) {
    return;
  }
  if (ok && op->write.acks.contains(core_.self)) {
    return ask_to_sync(*op, peer);
  }
  remove_node(op->write.waiting, peer);
  if (!ok) {
    op->write.refused.push_back(peer);
  }
}

void ReplicaWaits::ask_to_sync(const CoordinatedOp& op, NodeId peer) {
  core_.ports.send(peer, Fetch{.id = op.id,
                               .epoch = core_.topology.epoch(op.key.partition()),
                               .key = op.key.ref(),
                               .only_syncs = true});
}

void ReplicaWaits::on_synced(uint64_t id, NodeId replica, bool ok, Now now) {
  CoordinatedOp* op = parts_.requests.find(id);
  if (op != nullptr && !is_for_partition(*op)) {
    const AckStatus status = ok ? AckStatus::kStored : AckStatus::kFailed;
    parts_.writes.on_ack(replica,
                         {.id = id, .status = status, .durability = core_.config.durability}, now);
  } else if (op != nullptr && remove_node(op->write.waiting, replica)) {
    ok ? count(*op, replica) : op->write.refused.push_back(replica);
  }
}

/// Returns true if the nodes that the round missed in the client's site are too few to form a
/// write quorum. Another site's quorum is not known here, so none of its replicas may be missed.
bool ReplicaWaits::has_gathered_all(const CoordinatedOp& op) {
  const auto& sites = core_.topology.sites();
  const NodeId client = op.origin.forwarded() ? op.origin.forwarding_node : core_.self;
  const auto missed = std::ranges::count_if(
      op.write.refused, [&](NodeId node) { return sites.of(node) == sites.of(client); });
  const QuorumScope scope =
      core_.topology.may_be_local(op.key.partition()) ? QuorumScope::kLocal : QuorumScope::kGlobal;
  return missed == 0 || (sites.is_local(client) &&
                         missed < parts_.quorums.of({}, op.key.ref(), scope).write.needed);
}

void ReplicaWaits::count(CoordinatedOp& op, NodeId replica) const {
  op.write.acks.add(core_.topology.ack_of(replica, op.key.partition(), core_.config.durability));
}

void ReplicaWaits::wake_at(CoordinatedOp& op, uint64_t at_us) {
  parts_.requests.wake_at(op, std::min(at_us, op.deadline_us));
}

}  // namespace kindred::coordinator
