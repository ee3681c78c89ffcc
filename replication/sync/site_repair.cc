#include "replication/sync/site_repair.h"

#include <algorithm>

#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::sync {

namespace {

constexpr uint64_t kJobPollUs = 50'000;
constexpr size_t kRunningJobsMax = 128;
// The delay before a repair starts, which lets all nodes notice that a site has returned.
constexpr uint64_t kJobDelayUs = 1'000'000;
constexpr uint64_t kJobRetryUs = timing::kSyncRetryUs;
constexpr uint64_t kJobRetryMaxUs = 5'000'000;
constexpr uint64_t kJobWaitMaxUs = 120'000'000;
// Other exchanges wait this long after the last repair, so that the other replicas can finish
// theirs.
constexpr uint64_t kPostponeUs = 2'000'000;

}  // namespace

const std::string& SiteRepair::site_of(NodeId node) const {
  return core_.topology.sites().name(core_.topology.sites().of(node));
}

/// Returns the site's replicas that are up, in preference order.
std::vector<NodeId> SiteRepair::live_replicas(uint16_t partition, const std::string& site) const {
  std::vector<NodeId> nodes;
  for (const NodeId node : core_.topology.owners(partition)) {
    if (core_.topology.is_up(node) && site_of(node) == site) {
      nodes.push_back(node);
    }
  }
  return nodes;
}

/// Returns true if this node comes before `peer` in the preference list.
bool SiteRepair::precedes(uint16_t partition, NodeId peer) const {
  const auto owners = core_.topology.owners(partition);
  return std::ranges::find(owners, core_.self) < std::ranges::find(owners, peer);
}

void SiteRepair::for_each_remote_replica(const std::function<void(uint16_t, NodeId)>& visit) const {
  const core::Topology& topology = core_.topology;
  for (uint32_t p = 0; topology.sites().has_remote() && p < core_.replicas.size(); ++p) {
    const auto partition = static_cast<uint16_t>(p);
    if (!topology.is_mine(partition) || !topology.is_served_here(partition)) {
      continue;
    }
    for (const NodeId node : topology.owners(partition)) {
      if (!topology.sites().is_local(node)) {
        visit(partition, node);
      }
    }
  }
}

void SiteRepair::for_each_job(uint16_t partition,
                              const std::function<void(const Job&)>& visit) const {
  for (auto at = jobs_.lower_bound({partition, {}});
       at != jobs_.end() && at->first.first == partition; ++at) {
    visit(at->second);
  }
}

// The replicas of a site take turns, so that a faulty one cannot stop repair. A site's only replica
// alternates with the other side.
void SiteRepair::start_cycle() {
  ++cycles_;
  for_each_remote_replica([this](uint16_t partition, NodeId remote) {
    const std::vector<NodeId> local = live_replicas(partition, site_of(core_.self));
    const uint64_t turn = cycles_ + partition;
    const bool has_turn = local.size() > 1 ? local[turn % local.size()] == core_.self
                                           : precedes(partition, remote) == (turn % 2 == 0);
    if (has_turn) {
      jobs_.try_emplace({partition, site_of(remote)});
    }
  });
}

SiteRepair::Job& SiteRepair::require(uint16_t partition, NodeId remote, Now now) {
  Job& job = jobs_[{partition, site_of(remote)}];
  if (!job.is_required || job.is_done) {
    job.next_us = now.mono_us + kJobDelayUs;
  }
  job.is_required = job.must_repeat = true;
  job.is_done = false;
  return job;
}

void SiteRepair::on_startup(Now now) {
  for_each_remote_replica([&](uint16_t partition, NodeId remote) {
    require(partition, remote, now).has_priority = true;
  });
}

// A replica in this site that fails may take the hints of its last writes with it.
void SiteRepair::on_liveness_changed(NodeId peer, Now now) {
  if (!core_.topology.sites().is_local(peer) && core_.topology.is_up(peer) && has_seen_outage_) {
    core_.budget.start_slowly();
    site_returned_us_ = now.mono_us;
    postpones_until_us_ = now.mono_us + kPostponeUs;
    sync_.postpone_remote_leaders(true);
  }
  has_seen_outage_ |= !core_.topology.sites().is_local(peer) && !core_.topology.is_up(peer);
  const bool is_local_failure =
      core_.topology.sites().is_local(peer) && !core_.topology.is_up(peer);
  for_each_remote_replica([&](uint16_t partition, NodeId remote) {
    if (remote == peer || (is_local_failure && core_.topology.cluster().holds(partition, peer))) {
      require(partition, remote, now).has_priority = true;
    }
  });
}

// Replicas wait only for the repairs of earlier ones, so they cannot wait for each other.
void SiteRepair::on_probe(NodeId from, const TreeFetch& probe) {
  const uint16_t partition = probe.partition;
  bool is_busy = false;
  if (partition < core_.replicas.size() && probe.epoch == core_.topology.epoch(partition) &&
      core_.replicas.serves(partition) && core_.storage.accepts_writes() && !core_.draining) {
    for_each_job(partition,
                 [&](const Job& job) { is_busy |= job.has_priority && job.unreachable_ms == 0; });
    is_busy = (is_busy && precedes(partition, from)) || is_sending_(partition);
  }
  TreeReply reply;
  reply.id = probe.id;
  reply.should_postpone = is_busy;
  core_.ports.send(from, reply);
}

/// After an outage, the leaders' exchanges across the WAN are postponed until the repair has
/// finished, because they would transfer the same keys again.
void SiteRepair::resume_postponed(Now now) {
  if (postpones_until_us_ == 0) {
    return;
  }
  const auto is_repairing = [](const auto& entry) {
    return entry.second.has_priority && entry.second.unreachable_ms == 0;
  };
  if (now.mono_us < site_returned_us_ + kJobWaitMaxUs && std::ranges::any_of(jobs_, is_repairing)) {
    postpones_until_us_ = now.mono_us + kPostponeUs;
  } else if (now.mono_us >= postpones_until_us_) {
    postpones_until_us_ = 0;
    sync_.postpone_remote_leaders(false);
  }
}

void SiteRepair::collect_missed_writes(Now now) {
  for (const auto& [where, missed] : std::exchange(core_.missed_writes, {})) {
    if (!core_.topology.sites().is_local(where.second)) {
      require(where.first, where.second, now).later.add(missed);
    }
  }
}

/// Another site repairs only one replica here, and the others may not know that they lack anything.
void SiteRepair::collect_repairs(Now now) {
  for (const auto& [partition, source] : std::exchange(core_.repaired_from, {})) {
    if (core_.topology.sites().is_local(source)) {
      continue;
    }
    for (const NodeId peer : live_replicas(partition, site_of(core_.self))) {
      if (peer != core_.self) {
        to_spread_.try_emplace({partition, peer}, now.mono_us + kJobDelayUs);
      }
    }
  }
}

void SiteRepair::spread_repairs(Now now) {
  for (auto at = to_spread_.begin(); at != to_spread_.end();) {
    const auto pair = at->first;
    if (now.mono_us < at->second) {
      ++at;
      continue;
    }
    at = to_spread_.erase(at);
    const auto [partition, peer] = pair;
    if (core_.draining || !core_.replicas.serves(partition) || !core_.topology.is_up(peer) ||
        !core_.topology.cluster().holds(partition, peer)) {
      continue;
    }
    const auto done = [this, pair](const SyncResult& result, Now later) {
      if (!result.ok) {
        to_spread_.try_emplace(pair, later.mono_us + kJobDelayUs);
      }
    };
    sync_.exchange(partition, peer, Reason::kOutage, done, now);
  }
}

void SiteRepair::tick(Now now) {
  collect_missed_writes(now);
  collect_repairs(now);
  if (now.mono_us < polled_us_ + kJobPollUs) {
    return;
  }
  polled_us_ = now.mono_us;
  for (auto at = jobs_.begin(); at != jobs_.end();) {
    const uint16_t partition = at->first.first;
    Job& job = at->second;
    if (const uint64_t found_ms =
            std::exchange(core_.replicas.at(partition).restored_missed_ms, 0)) {
      for (auto same = at; same != jobs_.end() && same->first.first == partition; ++same) {
        same->second.later.add({.oldest_ms = found_ms});
      }
    }
    if (!job.is_running && (job.is_done || is_obsolete(at->first))) {
      at = jobs_.erase(at);
    } else {
      advance(at->first, job, now);
      ++at;
    }
    save_lag(partition);
  }
  spread_repairs(now);
  resume_postponed(now);
}

/// Returns true if the partition has left this node or the site. A replica that moves away is
/// handed over in full.
bool SiteRepair::is_obsolete(const JobId& id) const {
  return !core_.topology.is_served_here(id.first) ||
         std::ranges::none_of(core_.topology.holders(id.first),
                              [&](NodeId node) { return site_of(node) == id.second; });
}

void SiteRepair::advance(const JobId& id, Job& job, Now now) {
  if (job.is_running) {
    return;
  }
  const uint16_t partition = id.first;
  const std::vector<NodeId> remote = live_replicas(partition, id.second);
  if (remote.empty()) {
    return wait_for_site(partition, job, now);
  }
  job.unreachable_ms = 0;
  if (now.mono_us < job.next_us || running_ >= kRunningJobsMax || core_.draining ||
      !core_.storage.accepts_writes() || !core_.replicas.serves(partition) ||
      !core_.replicas.at(partition).tree.is_exact()) {
    return;
  }
  if (job.steps.empty()) {
    const uint64_t turn = job.is_required ? job.failures : cycles_;
    job.steps = plan(partition, job, remote[turn % remote.size()]);
    job.waits_until_us = now.mono_us + kJobWaitMaxUs;
  }
  if (!must_wait(partition, job, now)) {
    start_step(partition, job, now);
  }
}

/// An unreachable site misses every change to the replica, including those that leave no hint on
/// this node.
void SiteRepair::wait_for_site(uint16_t partition, Job& job, Now now) {
  if (job.unreachable_ms == 0) {
    job.unreachable_ms = now.cluster_ms - std::min(now.cluster_ms, kJobPollUs / 1000);
  }
  if (const uint64_t changed_ms = core_.replicas.at(partition).changed_ms;
      changed_ms >= job.unreachable_ms) {
    job.later.add({.oldest_ms = changed_ms});
  }
  job.is_required = job.has_priority = true;
  job.steps.clear();
  job.failures = 0;
  job.next_us = now.mono_us + kJobDelayUs;
}

/// The site's first replica waits until no other replica is sending the partition's data, and
/// gathers its site's writes. The others wait for it and copy its result, so that their own
/// exchanges with `remote` normally find no difference.
std::vector<SiteRepair::Step> SiteRepair::plan(uint16_t partition, const Job& job,
                                               NodeId remote) const {
  const std::vector<NodeId> local = live_replicas(partition, site_of(core_.self));
  KINDRED_ASSERT(!local.empty(), "Only a replica of the partition repairs it.");
  if (job.is_required && local.front() != core_.self) {
    return {{local.front(), Reason::kProbe},
            {local.front(), Reason::kOutage},
            {remote, Reason::kOutage}};
  }
  std::vector<Step> steps;
  for (const NodeId peer : core_.topology.others_up(partition)) {
    steps.push_back({peer, Reason::kProbe});
  }
  for (size_t i = 1; job.is_required && i < local.size(); ++i) {
    steps.push_back({local[i], Reason::kOutage});
  }
  steps.push_back({remote, job.is_required ? Reason::kOutage : Reason::kPeriodic});
  return steps;
}

/// Returns true if an exchange now would repeat a transfer that this node has in progress.
bool SiteRepair::must_wait(uint16_t partition, const Job& job, Now now) const {
  bool is_exchanging = false;
  for_each_job(partition, [&](const Job& other) {
    is_exchanging |= other.is_running && other.steps.size() == 1;
  });
  return now.mono_us < job.waits_until_us && (is_exchanging || is_sending_(partition));
}

void SiteRepair::start_step(uint16_t partition, Job& job, Now now) {
  if (job.steps.size() == 1) {
    job.covered.add(std::exchange(job.later, {}));
    job.must_repeat = false;
  }
  job.is_running = true;
  ++running_;
  const Step step = job.steps.front();
  sync_.exchange(partition, step.peer, step.reason,
                 std::bind_front(&SiteRepair::finish_step, this, std::ref(job)), now);
}

void SiteRepair::finish_step(Job& job, const SyncResult& result, Now now) {
  const bool ok = result.ok;
  job.is_running = false;
  --running_;
  // A peer that cannot answer a probe is no reason to wait.
  if (result.is_peer_busy && now.mono_us < job.waits_until_us) {
    job.next_us = now.mono_us + kJobRetryUs;
    return;
  }
  job.steps.erase(job.steps.begin());
  if (!job.steps.empty()) {
    return;  // The earlier steps only save WAN traffic, so they need not succeed.
  }
  if (ok) {
    job.covered = {};
  }
  job.is_done = !job.is_required || (ok && !job.must_repeat);
  job.failures = ok ? 0 : job.failures + 1;
  // A few failures are normal, because a peer rebuilds its Merkle tree when its replica grows.
  job.has_priority = job.has_priority && !ok && job.failures <= 3;
  job.next_us = now.mono_us + std::min(kJobDelayUs + job.failures * kJobRetryUs, kJobRetryMaxUs);
}

/// Stores the time of the partition's oldest missed write, so that the lag survives a restart.
void SiteRepair::save_lag(uint16_t partition) {
  core::SiteBacklog missed;
  for_each_job(partition, [&](const Job& job) {
    missed.add(job.covered);
    missed.add(job.later);
  });
  core_.round_marks.save_oldest_missed(partition, missed.oldest_ms);
}

core::SiteBacklogs SiteRepair::backlogs() const {
  core::SiteBacklogs sites;
  for (const auto& [id, job] : jobs_) {
    core::SiteBacklog& site = sites[id.second];
    site.add(job.covered);
    site.add(job.later);
    site.partitions_to_repair += job.is_required && !job.is_done ? 1 : 0;
  }
  for (const auto& [where, missed] : core_.missed_writes) {
    sites[site_of(where.second)].add(missed);
  }
  for (const core::HintsOfTarget& hints : core_.hints.pending()) {
    // A fallback node has no job for the partition, so only its hints show the lag.
    const bool is_fallback = std::ranges::any_of(
        core_.hints.partitions_of(hints.target),
        [this](uint16_t partition) { return !core_.topology.is_served_here(partition); });
    sites[site_of(hints.target)].add({.oldest_ms = is_fallback ? hints.oldest_ms : 0,
                                      .writes = hints.count,
                                      .hint_bytes = hints.bytes});
  }
  sites.erase(site_of(core_.self));
  return sites;
}

bool SiteRepair::has_missed_writes() const {
  return std::ranges::any_of(backlogs(),
                             [](const auto& site) { return site.second.oldest_ms != 0; });
}

}  // namespace kindred::sync
