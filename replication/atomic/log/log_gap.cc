#include "replication/atomic/log/log_gap.h"

#include <algorithm>
#include <vector>

#include "replication/atomic/execution/key_checks.h"
#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kGapCheckRetryUs = 50'000;
constexpr uint64_t kGapExchangeRetryUs = 500'000;

}  // namespace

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
      *check = {ok, later.mono_us + kGapCheckRetryUs};
      context_.wake(partition_);
    };
    context_.key_checks.start(
        context_.core.topology.with_partition(key), [](NodeId) { return true; }, guard_(then), now);
  }
  return !is_open() || check->is_done;
}

void LogGap::synchronise(NodeId leader, Now now) {
  if (now.mono_us < exchange_at_us_) {
    return;
  }
  const core::ShardCore& core = context_.core;
  // The skipped entries may have keys that now belong to a partition that was split from this one.
  for (uint32_t layered = partition_; layered < core.replicas.size();
       layered += core.topology.partitions().slot_partitions()) {
    const auto partition = static_cast<uint16_t>(layered);
    const auto peers = std::ranges::count(merged_, partition, &std::pair<uint16_t, NodeId>::first);
    if (core.replicas.serves(partition) &&
        1 + static_cast<size_t>(peers) < majority_size(core, partition)) {
      return exchange(partition, leader, now);
    }
  }
  restore({});
  merged_.clear();
  failures_ = 0;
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
  const NodeId peer = peers[failures_ % peers.size()];
  const auto then = [this, partition, peer, opening = openings_, now](bool ok) {
    exchange_at_us_ = ok ? 0 : now.mono_us + kGapExchangeRetryUs;
    failures_ += ok ? 0 : 1;
    if (ok && opening == openings_) {
      merged_.emplace(partition, peer);
    }
    context_.wake(partition_);
  };
  exchange_at_us_ = UINT64_MAX;
  context_.exchange(partition, peer, now, guard_(then));
}

}  // namespace kindred::atomic
