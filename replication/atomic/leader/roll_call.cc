#include "replication/atomic/leader/roll_call.h"

#include <algorithm>
#include <vector>

#include "replication/atomic/forwarder.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

/// Returns false if the list already has the peer.
template <typename Peer>
bool add_peer(std::vector<Peer>& peers, Peer peer) {
  const bool is_new = !std::ranges::contains(peers, peer);
  if (is_new) {
    peers.push_back(peer);
  }
  return is_new;
}

}  // namespace

RollCall::RollCall(LogContext& context, GroupLog& log) : context_(context), log_(log) {
  // A new leader asks nodes for their blocked clients. If this group has taken over partitions,
  // that includes the nodes whose clients were blocked in the partitions' former groups.
  for (const uint16_t source : log.config().sources) {
    if (const GroupLog* former = context.find_log(source); former != nullptr) {
      for (const NodeId node : former->waiting_peers().nodes) {
        add_peer(log.waiting_peers().nodes, node);
      }
      for (const uint16_t home : former->waiting_peers().homes) {
        add_peer(log.waiting_peers().homes, home);
      }
    }
  }
  absent_ = log.waiting_peers();
  is_open_ = !absent_.empty();
}

uint64_t RollCall::patience_us(const core::ShardCore& core) {
  return core.topology.request_timeout_us() / 2;
}

void RollCall::note_node(NodeId node) {
  has_news_ |= add_peer(present_.nodes, node) && add_peer(log_.waiting_peers().nodes, node);
}

void RollCall::note_home(uint16_t home) {
  has_news_ |= add_peer(present_.homes, home) && add_peer(log_.waiting_peers().homes, home);
}

void RollCall::on_answer(NodeId node) {
  std::erase(absent_.nodes, node);
  context_.wake(log_.group());
}

void RollCall::ask_homes() {
  for (const uint16_t home : absent_.homes) {
    TransactionStep step;
    step.kind = TransactionStep::Kind::kRecall;
    step.transaction.home = log_.group();
    const auto then = [this, home](const ExecuteReply&, Now) {
      std::erase(absent_.homes, home);
      context_.wake(log_.group());
    };
    context_.steps.send(log_.group(), home, std::move(step), {}, guard_(then));
  }
}

void RollCall::run(bool are_all_placed, Now now) {
  if (ends_us_ == 0) {
    ends_us_ = now.mono_us + patience_us(context_.core);
    ask_homes();
  }
  std::erase_if(absent_.nodes, [this](NodeId node) { return !context_.core.peers.watch(node); });
  if (now.mono_us >= ask_at_us_) {
    ask_at_us_ = now.mono_us + timing::kUrgentResendUs / 2 + context_.core.topology.farthest_us();
    for (const NodeId node : absent_.nodes) {
      context_.network.send(node, log_.group(), ResendWaits{log_.promise().term});
    }
  }
  if ((absent_.empty() && are_all_placed) || now.mono_us >= ends_us_) {
    is_open_ = false;
    absent_ = {};
    log_.waiting_peers() = present_;
    context_.wake(log_.group());
  }
}

}  // namespace kindred::atomic
