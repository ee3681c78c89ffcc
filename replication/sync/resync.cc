#include "replication/sync/resync.h"

#include <algorithm>
#include <utility>

#include "replication/base/assert.h"

namespace kindred::sync {
namespace {

constexpr size_t kResyncsMax = 64;
constexpr uint32_t kResyncFailuresMax = 10;
constexpr uint64_t kResyncRetryUs = 500'000;

}  // namespace

void Resync::start(std::function<void()> done) {
  KINDRED_ASSERT(!active(), "A shard catches up only once at a time.");
  done_ = std::move(done);
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    if (const auto partition = static_cast<uint16_t>(p); core_.replicas.serves(partition)) {
      partitions_.try_emplace(partition);
    }
  }
}

void Resync::tick(Now now) {
  for (auto at = partitions_.begin(); at != partitions_.end() && running_ < kResyncsMax;) {
    at = advance(at->first, at->second, now) ? partitions_.erase(at) : std::next(at);
  }
  if (active() && partitions_.empty()) {
    std::exchange(done_, nullptr)();
  }
}

/// Returns the next replica to compare with, or 0 if no more are needed or available.
NodeId Resync::next_peer(uint16_t partition, const Progress& progress) const {
  const core::Topology& topology = core_.topology;
  const uint8_t sources = core::bootstrap_sources_needed(
      topology.quorum_of_any(), static_cast<uint8_t>(topology.cluster().max_replicas_of(partition)),
      topology.replica_count_of(partition), /*is_member=*/false);
  std::vector<NodeId> peers(topology.others_up(partition).begin(),
                            topology.others_up(partition).end());
  // A write with a local quorum may exist only in this site, so all of its replicas come first.
  const auto is_local_source = [&](NodeId node) {
    return topology.sites().is_local(node) && !progress.compared.contains(node);
  };
  const bool needs_local =
      topology.sites().has_remote() && std::ranges::any_of(peers, is_local_source);
  if (needs_local) {
    std::erase_if(peers, std::not_fn(is_local_source));
  }
  // The local replica is one of the sources, because it has kept all that it acknowledged.
  if ((progress.compared.size() + 1 >= sources && !needs_local) ||
      progress.failures >= kResyncFailuresMax) {
    return 0;
  }
  for (size_t i = 0; i < peers.size(); ++i) {
    if (const NodeId peer = peers[(progress.failures + i) % peers.size()];
        !progress.compared.contains(peer)) {
      return peer;
    }
  }
  return 0;
}

/// Starts the partition's next exchange if it is due. Returns true if the partition is finished.
bool Resync::advance(uint16_t partition, Progress& progress, Now now) {
  if (progress.is_running) {
    return false;
  }
  const NodeId peer = next_peer(partition, progress);
  if (peer == 0 || !core_.replicas.serves(partition) || !core_.storage.accepts_writes()) {
    return true;
  }
  if (now.mono_us >= progress.retry_us && core_.replicas.at(partition).tree.is_exact()) {
    progress.is_running = true;
    progress.retry_us = now.mono_us + kResyncRetryUs;
    ++running_;
    anti_entropy_.exchange(partition, peer, now, [this, &progress, peer](bool ok) {
      progress.is_running = false;
      --running_;
      if (ok) {
        progress.compared.insert(peer);
      } else {
        ++progress.failures;
      }
    });
  }
  return false;
}

}  // namespace kindred::sync
