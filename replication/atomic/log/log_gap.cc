#include "replication/atomic/log/log_gap.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/atomic/leader/key_checks.h"
#include "replication/atomic/log/majority.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

size_t PartitionMerges::count(uint16_t partition) const {
  const auto found = merges_.find(partition);
  const auto is_done = [this](const auto& one) { return one.second.done_in == round_; };
  return found == merges_.end()
             ? 0
             : static_cast<size_t>(std::ranges::count_if(found->second, is_done));
}

bool PartitionMerges::has_ended(uint16_t partition, NodeId peer, uint32_t failures_max) const {
  const auto found = merges_.find(partition);
  if (found == merges_.end() || !found->second.contains(peer)) {
    return false;
  }
  const Merge& merge = found->second.at(peer);
  return merge.done_in == round_ || merge.failures >= failures_max;
}

void PartitionMerges::start(uint16_t partition, std::vector<NodeId> peers, size_t wanted, Now now) {
  std::map<NodeId, Merge>& merges = merges_[partition];
  auto running = static_cast<size_t>(
      std::ranges::count_if(peers, [&](NodeId peer) { return merges[peer].is_running; }));
  std::ranges::stable_sort(peers, {}, [&](NodeId peer) { return merges[peer].failures; });
  for (const NodeId peer : peers) {
    Merge& merge = merges[peer];
    if (running >= wanted || merge.is_running || merge.done_in == round_ ||
        now.mono_us < merge.retry_at_us) {
      continue;
    }
    ++running;
    ++running_;
    merge.is_running = true;
    merge.retry_at_us =
        now.mono_us + retry_us_ + context_.core.topology.partition_distance_us(group_);
    const auto then = [this, &merge, began_in = round_](bool ok) {
      merge.is_running = false;
      merge.failures += ok ? 0 : 1;
      if (ok) {
        merge = {.done_in = began_in};
      }
      if (--running_ == 0) {
        context_.wake(group_);
      }
    };
    context_.exchange(partition, peer, now, guard_(then));
  }
}

void LogGap::restore(const GapMark& mark) {
  mark_ = mark;
  mark.has_dropped_writes ? suspects_.set() : suspects_.reset();
}

void LogGap::open(const GapMark& mark) {
  mark_ = {std::max(mark_.end, mark.end),
           mark_.has_dropped_writes || mark.has_dropped_writes || suspects_.any()};
  if (merges_) {
    merges_->restart();
  }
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
  PartitionMerges& merges =
      merges_ ? *merges_ : merges_.emplace(context_, group_, timing::kSyncRetryUs);
  if (merges.is_running() || now.mono_us < exchange_at_us_) {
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
    if (1 + merges.count(partition) < majority_size(core, partition)) {
      is_complete = false;
      const auto others = core.topology.others_up(partition);
      std::vector<NodeId> peers(others.begin(), others.end());
      std::stable_partition(peers.begin(), peers.end(),
                            [leader](NodeId peer) { return peer == leader; });
      merges.start(partition, std::move(peers), core.replicas.at(partition).tree.is_exact() ? 1 : 0,
                   now);
    }
  }
  if (is_complete) {
    restore({});
    merges_.reset();
  } else if (!merges.is_running()) {
    exchange_at_us_ = now.mono_us + timing::kUrgentResendUs;
  }
}

}  // namespace kindred::atomic
