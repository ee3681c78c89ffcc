#include "replication/coordinator/write/partition_waits.h"

#include <algorithm>

#include "replication/base/timing.h"

namespace kindred::coordinator {

namespace {

// The results are polled, because the callback of an exchange must not start another exchange.
constexpr uint64_t kRoundPollUs = timing::kTickUs;
constexpr uint64_t kRoundRetryUs = timing::kBackgroundResendUs;

}  // namespace

void PartitionWaits::begin(CoordinatedOp& op, Now now) {
  op.write.phase = WriteState::Phase::kSent;
  op.write.outcome = Outcome{};
  op.write.acks = {};
  op.write.waiting.clear();
  op.write.refused.clear();
  op.write.hint_holders.clear();
  for (const membership::Member& member : core_.topology.cluster().members) {
    if ((op.flags & op_flag::kAwaitsHints) != 0 && member.id != core_.self) {
      op.write.hint_holders.push_back(member.id);
    }
  }
  start_round(op, now);
}

bool PartitionWaits::advance(CoordinatedOp& op, Now now) {
  WriteState& write = op.write;
  const size_t replicas = core_.topology.owners(op.key.partition()).size();
  if (write.acks.size() >= std::min<size_t>(op.quorum.write.needed, replicas)) {
    return true;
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
    count(op, core_.self);
  }
  if (has_round_ended && !is_gathered) {
    wake_at(op, now.mono_us + kRoundRetryUs);
  } else {
    start_round(op, now);
  }
  return false;
}

void PartitionWaits::start_round(CoordinatedOp& op, Now now) {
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
      exchange_(op.key.partition(), peer, now,
                [this, id = op.id, peer](bool ok) { on_exchanged(id, peer, ok); });
    } else {
      op.write.refused.push_back(peer);
    }
  }
  wake_at(op, now.mono_us + kRoundPollUs);
}

bool PartitionWaits::on_reply(NodeId from, const FetchReply& reply) {
  CoordinatedOp* op = requests_.find(reply.id);
  if (op == nullptr || !handles(*op)) {
    return false;
  }
  if (reply.has_no_hints()) {
    remove_node(op->write.hint_holders, from);
  }
  return true;
}

void PartitionWaits::on_exchanged(uint64_t id, NodeId peer, bool ok) {
  CoordinatedOp* op = requests_.find(id);
  if (op == nullptr || !remove_node(op->write.waiting, peer)) {
    return;
  }
  if (!ok) {
    op->write.refused.push_back(peer);
  } else if (op->write.acks.contains(core_.self)) {
    count(*op, peer);
  }
}

/// Returns true if the nodes that the round missed in the client's site are too few to form a
/// write quorum. Another site's quorum is not known here, so none of its replicas may be missed.
bool PartitionWaits::has_gathered_all(const CoordinatedOp& op) {
  const auto& sites = core_.topology.sites();
  const NodeId client = op.origin.forwarded() ? op.origin.forwarding_node : core_.self;
  const auto missed = std::ranges::count_if(
      op.write.refused, [&](NodeId node) { return sites.of(node) == sites.of(client); });
  const QuorumScope scope =
      core_.topology.may_be_local(op.key.partition()) ? QuorumScope::kLocal : QuorumScope::kGlobal;
  return missed == 0 ||
         (sites.is_local(client) && missed < quorums_.of({}, op.key.ref(), scope).write.needed);
}

void PartitionWaits::count(CoordinatedOp& op, NodeId replica) const {
  op.write.acks.add(core_.topology.ack_of(replica, op.key.partition(), core_.config.durability));
}

void PartitionWaits::wake_at(CoordinatedOp& op, uint64_t at_us) {
  requests_.wake_at(op, std::min(at_us, op.deadline_us));
}

}  // namespace kindred::coordinator
