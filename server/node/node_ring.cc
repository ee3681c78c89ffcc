// The node's part of the RING commands: statistics, repairs, membership changes and draining.
#include <utility>

#include "protocol/peer/frame.h"
#include "server/node/node.h"

namespace kindred {

namespace {
// A peer counts as drained (RING DRAIN) for this long after it last announced that state.
constexpr uint64_t kDrainNoticeUs = 4 * Membership::kHeartbeatUs;
}  // namespace

void Node::report_ring_metrics(Requester requester) {
  sum_ring_metrics(
      [](Worker& worker, const MetricsAnswer& answer) { answer(worker.ring_metrics()); },
      to_requester(requester));
}

void Node::repair(Requester requester, std::optional<PartitionIndex> partition) {
  sum_ring_metrics([partition](Worker& worker,
                               const MetricsAnswer& answer) { worker.repair(partition, answer); },
                   to_requester(requester));
}

MetricsAnswer Node::to_requester(Requester requester) {
  return [&asking = *workers_[requester.worker], token = requester.token](RingMetrics&& sum) {
    const auto taken = std::make_shared<RingMetrics>(std::move(sum));
    asking.post_job(
        [&asking, token, taken] { asking.hub().ring_metrics_done(token, std::move(*taken)); });
  };
}

// Runs `ask` on each worker's thread and passes the sum of the answers to `done` on this thread.
// Workers may answer asynchronously.
void Node::sum_ring_metrics(const std::function<void(Worker&, const MetricsAnswer&)>& ask,
                            const MetricsAnswer& done) {
  struct Sum {
    size_t missing;
    RingMetrics metrics_snapshot;
  };
  const auto sum = std::make_shared<Sum>(Sum{workers_.size(), {}});
  post_to_all([this, done, sum, ask](Worker& worker) {
    ask(worker, [this, done, sum](RingMetrics&& metrics_snapshot) {
      const auto taken = std::make_shared<RingMetrics>(std::move(metrics_snapshot));
      workers_.front()->post_job([done, sum, taken] {
        sum->metrics_snapshot.add(*taken);
        if (--sum->missing == 0) {
          done(std::move(sum->metrics_snapshot));
        }
      });
    });
  });
}

void Node::ask_ring_change(Requester requester, const RingRequest& request) {
  Worker& worker = *workers_[requester.worker];
  const auto done = [&worker, token = requester.token](std::string_view error, uint64_t epoch) {
    worker.post_job([&worker, token, text = std::string(error), epoch] {
      if (text.empty()) {
        worker.hub().number_done(token, epoch);
      } else {
        worker.hub().status_done(token, std::string(text));
      }
    });
  };
  RingChange change;
  change.node = request.node;
  change.replacement = request.replacement;
  change.now = request.now;
  change.force = request.force;
  switch (request.kind) {
    case RingRequest::kCommit:
      return commit_ring(done);
    case RingRequest::kClear:
      return clear_ring(done);
    case RingRequest::kJoin:
      change.kind = ChangeKind::kJoin;
      break;
    case RingRequest::kLeave:
      change.kind = ChangeKind::kLeave;
      break;
    case RingRequest::kRemove:
      change.kind = ChangeKind::kRemove;
      break;
    case RingRequest::kReplace:
      change.kind = ChangeKind::kReplace;
      break;
  }
  change_ring(change, done);
}

// Implements RING DRAIN. The peers are notified immediately, so that they direct cluster clients to
// other nodes before this node stops.
void Node::drain_node(Requester requester) {
  is_drained_ = true;
  post_to_all([](Worker& worker) {
    if (worker.driver() != nullptr) {
      worker.driver()->shard().yield();
    }
  });
  announce_drain();
  refresh_view();
  log_.notice("Drained: other nodes will coordinate requests from now on");
  answer_status(requester, "");
}

void Node::clear_gossip(Requester requester) {
  membership_->clear_gossip();
  after_membership_step();
  log_.notice("Cleared the gossip state of all members");
  answer_status(requester, "");
}

void Node::receive_drain_notice(NodeId member) {
  drained_until_us_[member] = Loop::mono_us() + kDrainNoticeUs;
  refresh_view();
}

// Tells the peers that RING DRAIN is in effect on this node. The announcement expires unless it is
// repeated, so the peers use the node again after it restarts.
void Node::announce_drain() {
  const uint64_t now_us = Loop::mono_us();
  if (!is_drained_ || now_us < drain_announced_us_ + kDrainNoticeUs / 4) {
    return;
  }
  drain_announced_us_ = now_us;
  std::string frame;
  encode_frame(FrameKind::kControl, origin(), encode_control(DrainNotice{}), &frame);
  for (const NodeId peer : live_members().live) {
    if (peer != self_) {
      send_frame(peer, frame);
    }
  }
}

bool Node::is_member_drained(NodeId member) const {
  const auto found = drained_until_us_.find(member);
  return member == self_ ? is_drained_
                         : found != drained_until_us_.end() && found->second > Loop::mono_us();
}

}  // namespace kindred
