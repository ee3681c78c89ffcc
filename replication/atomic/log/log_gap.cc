#include "replication/atomic/log/log_gap.h"

#include <algorithm>
#include <vector>

#include "replication/atomic/execution/key_checks.h"
#include "replication/atomic/log/majority.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

void LogGap::restore(const GapMark& mark) {
  mark_ = mark;
  mark.has_dropped_writes ? suspects_.set() : suspects_.reset();
}

void LogGap::open(const GapMark& mark) {
  mark_ = {std::max(mark_.end, mark.end),
           mark_.has_dropped_writes || mark.has_dropped_writes || suspects_.any()};
  merged_.clear();
  ++openings_;
}

void LogGap::suspect(std::span<const KeyEffect> effects) {
  for (const KeyEffect& effect : effects) {
    suspects_.set(effect.key.hash() % suspects_.size());
  }
}

bool LogGap::verify(const KeyRef& key, const std::shared_ptr<Check>& check, Now now) {
  if (is_open() && !check->is_done && now.mono_us >= check->start_at_us) {
    check->start_at_us = UINT64_MAX;
    const auto then = [this, check](bool ok, Now later) {
      *check = {ok, later.mono_us + timing::kUrgentResendUs};
      context_.wake(group_);
    };
    context_.key_checks.start(
        this, context_.core.topology.with_partition(key), [](NodeId) { return true; }, guard_(then),
        now);
  }
  return !is_open() || check->is_done;
}

void LogGap::synchronise(NodeId leader, Now now) {
  if (running_ != 0 || now.mono_us < exchange_at_us_) {
    return;
  }
  if (std::exchange(has_round_failed_, false)) {
    ++failed_rounds_;
    exchange_at_us_ = now.mono_us + timing::kSyncRetryUs;
    return;
  }
  const core::ShardCore& core = context_.core;
  bool is_complete = true;
  for (uint32_t p = 0; p < core.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    // The skipped entries may have keys of partitions that are leaving this group.
    if (!core.topology.log_groups().may_write(group_, partition) ||
        !core.replicas.serves(partition)) {
      continue;
    }
    const auto peers = std::distance(merged_.lower_bound({partition, 0}),
                                     merged_.upper_bound({partition, ~NodeId{0}}));
    if (1 + static_cast<size_t>(peers) < majority_size(core, partition)) {
      is_complete = false;
      exchange(partition, leader, now);
    }
  }
  if (is_complete) {
    restore({});
    merged_.clear();
    failed_rounds_ = 0;
  } else if (running_ == 0) {
    exchange_at_us_ = now.mono_us + timing::kUrgentResendUs;
  }
}

void LogGap::exchange(uint16_t partition, NodeId leader, Now now) {
  const auto others = context_.core.topology.others_up(partition);
  std::vector<NodeId> peers(others.begin(), others.end());
  std::erase_if(peers, [&](NodeId peer) { return merged_.contains({partition, peer}); });
  if (peers.empty() || !context_.core.replicas.at(partition).tree.is_exact()) {
    return;
  }
  std::stable_partition(peers.begin(), peers.end(),
                        [leader](NodeId peer) { return peer == leader; });
  const NodeId peer = peers[failed_rounds_ % peers.size()];
  const auto then = [this, partition, peer, opening = openings_](bool ok) {
    has_round_failed_ = has_round_failed_ || !ok;
    if (ok && opening == openings_) {
      merged_.emplace(partition, peer);
    }
    if (--running_ == 0) {
      context_.wake(group_);
    }
  };
  ++running_;
  context_.exchange(partition, peer, now, guard_(then));
}

}  // namespace kindred::atomic
