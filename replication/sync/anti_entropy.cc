#include "replication/sync/anti_entropy.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::sync {

namespace {

constexpr uint32_t kResyncFailuresMax = 10;

}  // namespace

/// Runs an exchange for each pair, and passes the sum of their results and `report` to `done`.
void AntiEntropy::exchange_all(const Pairs& pairs, Reason reason, RepairReport report,
                               std::function<void(const RepairReport& sum, Now now)> done,
                               Now now) {
  if (pairs.empty()) {
    return done(report, now);
  }
  const auto add = [sum = std::make_shared<RepairReport>(report),
                    left = std::make_shared<size_t>(pairs.size()),
                    done = std::move(done)](const SyncResult& result, Now later) {
    sum->ok = sum->ok && result.ok;
    sum->exchanges += result.ok ? 1 : 0;
    sum->keys_compared += result.keys_compared;
    sum->keys_repaired += result.keys_repaired;
    sum->bytes += result.bytes;
    if (--*left == 0) {
      done(*sum, later);
    }
  };
  for (const auto& [partition, peer] : pairs) {
    sync_.exchange(partition, peer, reason, add, now);
  }
}

void AntiEntropy::start_cycle(Now now) {
  if (!core_.topology.has_cluster() || core_.draining || !core_.storage.accepts_deletions()) {
    return;
  }
  // Check once per cycle whether the trees need resizing.
  core_.replicas.may_need_tree_rebuild = true;
  if (std::exchange(is_cycle_, true)) {
    return;
  }
  ++cycles_;
  Pairs pairs;
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!core_.topology.is_mine(partition) || !core_.replicas.serves(partition)) {
      continue;
    }
    for (const NodeId peer : core_.topology.others_up(partition)) {
      // One node of each pair initiates the exchange. The role alternates by partition and cycle,
      // because only the initiator sees the result.
      const bool is_initiator = (core_.self < peer) == ((partition + cycles_) % 2 == 0);
      // A replica that refuses the writes of its peers must fetch their deletions itself.
      if ((core_.topology.sites().is_local(peer) && is_initiator) ||
          (core_.storage.is_deleting_only && peer == core_.topology.others_up(partition).front())) {
        pairs.emplace(partition, peer);
      }
    }
  }
  const auto end_cycle = [this, began_us = now.mono_us](const RepairReport& sum, Now later) {
    is_cycle_ = false;
    if (sum.ok) {
      core_.metrics.last_full_cycle_ms = (later.mono_us - began_us) / 1000;
    }
  };
  exchange_all(pairs, Reason::kPeriodic, {.ok = true}, end_cycle, now);
}

void AntiEntropy::repair(uint16_t partition, RepairToken token, const RepairReport& report,
                         Now now) {
  RepairReport begun = report;
  Pairs pairs;
  if (core_.topology.has_cluster() && partition < core_.replicas.size() &&
      core_.topology.is_mine(partition) && core_.replicas.serves(partition)) {
    for (const NodeId peer : core_.topology.owners(partition)) {
      pairs.emplace(partition, peer);
    }
    pairs.erase({partition, core_.self});
  } else {
    begun.ok = false;
  }
  const auto reply = [this, token](const RepairReport& sum, Now) {
    core_.ports.reply_repair(token, sum);
  };
  exchange_all(pairs, Reason::kRequested, begun, reply, now);
}

void AntiEntropy::resync(std::function<void()> done) {
  KINDRED_ASSERT(!active(), "A shard catches up only once at a time.");
  resynced_ = std::move(done);
  for (uint32_t p = 0; p < core_.replicas.size(); ++p) {
    if (const auto partition = static_cast<uint16_t>(p); core_.replicas.serves(partition)) {
      resyncs_.try_emplace(partition);
    }
  }
}

void AntiEntropy::tick(Now now) {
  for (auto at = resyncs_.begin(); at != resyncs_.end();) {
    at = advance(at->first, at->second, now) ? resyncs_.erase(at) : std::next(at);
  }
  if (active() && resyncs_.empty()) {
    std::exchange(resynced_, nullptr)();
  }
}

/// Returns the next replica to compare with, or 0 if no more are needed or available.
NodeId AntiEntropy::next_peer(uint16_t partition, const Resync& progress) const {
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
bool AntiEntropy::advance(uint16_t partition, Resync& progress, Now now) {
  if (progress.is_running) {
    return false;
  }
  const NodeId peer = next_peer(partition, progress);
  if (peer == 0 || !core_.replicas.serves(partition) || !core_.storage.accepts_writes()) {
    return true;
  }
  if (now.mono_us >= progress.retry_us && core_.replicas.at(partition).tree.is_exact()) {
    progress.is_running = true;
    progress.retry_us = now.mono_us + timing::kSyncRetryUs;
    const auto done = [&progress, peer](const SyncResult& result, Now) {
      progress.is_running = false;
      if (result.ok) {
        progress.compared.insert(peer);
      } else {
        ++progress.failures;
      }
    };
    sync_.exchange(partition, peer, Reason::kRequested, done, now);
  }
  return false;
}

}  // namespace kindred::sync
