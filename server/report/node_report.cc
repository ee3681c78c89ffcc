#include "server/report/node_report.h"

#include <utility>

namespace kindred::report {

namespace {

constexpr uint64_t kRateWindowMs = 20'000;

}  // namespace

bool is_ring_changing(const membership::ClusterConfig& cluster) {
  return !cluster.moves.empty() ||
         std::ranges::any_of(cluster.members, &membership::Member::is_leaving);
}

std::vector<NodeId> receivers_of(const membership::ClusterConfig& cluster,
                                 const membership::Move& move) {
  std::vector<NodeId> nodes = move.new_replicas;
  for (const NodeId owner : cluster.ring.owners(move.partition)) {
    std::erase(nodes, owner);
  }
  return nodes;
}

void TransferMeter::update(const membership::ClusterConfig& cluster, NodeId self,
                           const Sample& sample, uint64_t now_ms) {
  const bool is_idle = sample.pending.empty() && !is_ring_changing(cluster);
  if (is_idle || recent_.empty()) {
    *this = TransferMeter();
    start_ = {now_ms, 0, is_idle ? sample.received_bytes : 0};
    recent_ = {start_};
    progress_ms_ = now_ms;
  }
  partitions_.insert(sample.pending.begin(), sample.pending.end());
  for (const membership::Move& move : cluster.moves) {
    if (std::ranges::count(receivers_of(cluster, move), self) != 0) {
      partitions_.insert(static_cast<uint16_t>(move.partition));
    }
  }
  // The progress of other nodes must not hide that this node's own copies are stuck.
  const auto work = sample.pending.empty()
                        ? std::pair(cluster.moves.size(), sample.handoff_work)
                        : std::pair(sample.pending.size(), sample.received_bytes);
  if (std::exchange(work_, work) != work) {
    progress_ms_ = now_ms;
  }
  progress_ = {.done = static_cast<uint32_t>(partitions_.size() - sample.pending.size()),
               .pending = static_cast<uint32_t>(sample.pending.size()),
               .bytes = sample.received_bytes - start_.bytes,
               .idle_ms = now_ms - progress_ms_};
  estimate({now_ms, progress_.done, sample.received_bytes});
}

void TransferMeter::estimate(const Point& now) {
  recent_.push_back(now);
  while (recent_.front().time_ms + kRateWindowMs < now.time_ms) {
    recent_.pop_front();
  }
  const Point& oldest = recent_.front();
  if (progress_.pending == 0 || oldest.time_ms == now.time_ms) {
    return;
  }
  progress_.bytes_per_s = (now.bytes - oldest.bytes) * 1000 / (now.time_ms - oldest.time_ms);
  // Replicas are of similar size. Bytes give the smoother estimate, because a large replica can
  // take longer than the window.
  if (now.done > 0 && progress_.bytes_per_s > 0) {
    progress_.eta_s = progress_.bytes / now.done * progress_.pending / progress_.bytes_per_s + 1;
  } else if (now.done > oldest.done) {
    progress_.eta_s =
        (now.time_ms - oldest.time_ms) * progress_.pending / (now.done - oldest.done) / 1000 + 1;
  }
}

}  // namespace kindred::report
