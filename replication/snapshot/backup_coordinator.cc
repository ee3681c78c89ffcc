#include "replication/snapshot/backup_coordinator.h"

#include <algorithm>
#include <utility>

#include "replication/base/timing.h"

namespace kindred::snapshot {
namespace {

constexpr uint64_t kResendMs = timing::kAgreementResendUs / 1000;
/// This limit keeps a hung disk from delaying the whole cluster's transactions indefinitely.
constexpr uint64_t kCaptureLeases = 5;

}  // namespace

bool is_partial(const membership::ClusterConfig& cluster, std::span<const NodeId> participants) {
  const auto takes_part = [&](NodeId node) { return std::ranges::count(participants, node) != 0; };
  for (PartitionIndex partition = 0; partition < cluster.ring.partition_count(); ++partition) {
    const auto owners = cluster.ring.owners(partition);
    if (2 * std::ranges::count_if(owners, takes_part) <= std::ssize(owners)) {
      return true;
    }
  }
  return false;
}

BackupCoordinator::BackupCoordinator(ClusterPorts& ports, Plan plan,
                                     const core::QuorumDefaults& quorum, uint64_t now_ms)
    : ports_(ports), cluster_(ports.cluster_config()), quorum_(quorum), plan_(std::move(plan)) {
  if (cluster_->key_migration.is_under_way()) {
    fail("keys are being moved to colocate or spread them; retry when that has finished");
    return;
  }
  plan_.generation = cluster_->generation;
  plan_.epoch = cluster_->epoch;
  for (const membership::Member& member : cluster_->members) {
    if (ports_.is_up(member.id)) {
      plan_.participants.push_back(member.id);
      nodes_[member.id] = {};
      sites_.insert(member.datacenter);
    }
  }
  if (nodes_.empty()) {
    fail("no member is up; check RING STATUS");
    return;
  }
  begin_step(Step::kPrepare, now_ms);
}

std::string BackupCoordinator::directory_of(NodeId member) const {
  const auto found = nodes_.find(member);
  return found != nodes_.end() ? found->second.directory : "";
}

void BackupCoordinator::broadcast(Step step) {
  const BackupMessage request = Request{step, plan_};
  for (const NodeId node : plan_.participants) {
    ports_.send(node, request);
  }
}

void BackupCoordinator::begin_step(Step step, uint64_t now_ms) {
  step_ = step;
  step_began_ms_ = sent_ms_ = now_ms;
  for (auto& [node, progress] : nodes_) {
    progress.is_done = false;
    progress.heard_ms = now_ms;
  }
  broadcast(step);
}

void BackupCoordinator::receive(NodeId from, const Reply& reply, uint64_t now_ms) {
  const auto found = nodes_.find(from);
  if (has_ended_ || found == nodes_.end() || reply.id != plan_.id || reply.step != step_) {
    return;
  }
  Progress& progress = found->second;
  progress.heard_ms = now_ms;
  if (progress.is_done || reply.result.status == StepResult::Status::kUnfinished) {
    return;
  }
  if (reply.result.status == StepResult::Status::kFailed) {
    return fail_at(from, reply.result.text);
  }
  progress.is_done = true;
  progress.is_bootstrapping = reply.result.is_bootstrapping;
  if (step_ == Step::kStore) {
    progress.directory = reply.result.text;
  }
  if (std::ranges::all_of(nodes_, [](const auto& one) { return one.second.is_done; })) {
    end_step(now_ms);
  }
}

void BackupCoordinator::end_step(uint64_t now_ms) {
  if (std::string error = step_ == Step::kPrepare ? check_coverage() : ""; !error.empty()) {
    return fail(std::move(error));
  }
  has_ended_ = step_ == Step::kConfirm;
  if (!has_ended_) {
    begin_step(static_cast<Step>(static_cast<uint8_t>(step_) + 1), now_ms);
  }
}

size_t BackupCoordinator::count_missing(std::span<const NodeId> replicas) const {
  return static_cast<size_t>(std::ranges::count_if(replicas, [this](NodeId node) {
    return !nodes_.contains(node) || nodes_.at(node).is_bootstrapping;
  }));
}

/// The local writes of a data centre without participants are outside the backup's guarantee.
bool BackupCoordinator::covers_writes(PartitionIndex partition,
                                      const core::QuorumDefaults& quorum) const {
  const auto owners = cluster_->ring.owners(partition);
  if (quorum.scope == QuorumScope::kGlobal) {
    return count_missing(owners) < quorum_size(quorum.write, owners.size());
  }
  return std::ranges::all_of(sites_, [&](const std::string& site) {
    const std::vector<NodeId> local = nodes_in(*cluster_, site, owners);
    return local.empty() || count_missing(local) < quorum_size(quorum.write, local.size());
  });
}

/// Returns whether every write quorum and every majority includes a participant that has not lost
/// data. The old replicas of a moving partition receive all its writes.
bool BackupCoordinator::covers(PartitionIndex partition) const {
  const auto owners = cluster_->ring.owners(partition);
  const bool lacks_site = std::ranges::any_of(owners, [this](NodeId node) {
    return !sites_.contains(cluster_->find_member(node)->datacenter);
  });
  // One of two equal sites is enough. Its logs hold every committed entry, and nothing can commit.
  const size_t missing_max = (lacks_site ? owners.size() : owners.size() - 1) / 2;
  return count_missing(owners) <= missing_max && covers_writes(partition, quorum_) &&
         std::ranges::all_of(cluster_->keyspaces, [&](const Keyspace& keyspace) {
           return covers_writes(partition, core::with_keyspace(quorum_, &keyspace));
         });
}

std::string BackupCoordinator::check_coverage() const {
  for (PartitionIndex partition = 0; partition < cluster_->ring.partition_count(); ++partition) {
    std::string down;
    for (const NodeId owner : cluster_->ring.owners(partition)) {
      if (!nodes_.contains(owner)) {
        down += (down.empty() ? "" : ", ") + cluster_->find_member(owner)->name;
      }
    }
    if (!down.empty() && !covers(partition)) {
      return "acknowledged writes of partition " + std::to_string(partition) +
             " may exist only on nodes that are down (" + down +
             "); start those nodes, or remove them with RING REMOVE, and retry";
    }
  }
  return "";
}

std::string BackupCoordinator::check_progress(NodeId node, const Progress& progress,
                                              uint64_t now_ms) const {
  if ((step_ <= Step::kResume && !ports_.is_up(node)) ||
      now_ms > progress.heard_ms + plan_.silence_ms_max(step_)) {
    return "it stopped answering; check RING STATUS and retry";
  }
  const uint64_t waited_ms = now_ms - step_began_ms_;
  if ((step_ == Step::kPause || step_ == Step::kSettle) && waited_ms > plan_.lease_ms) {
    return "its running scripts and transactions did not finish in " +
           std::to_string(plan_.lease_ms) +
           " ms; retry, or raise request-timeout-ms to wait longer";
  }
  if (step_ == Step::kCapture && waited_ms > kCaptureLeases * plan_.lease_ms) {
    return "its storage engine took too long to begin a checkpoint; check its disk, or raise "
           "request-timeout-ms to wait longer";
  }
  return "";
}

void BackupCoordinator::tick(uint64_t now_ms) {
  if (has_ended_) {
    return;
  }
  for (const auto& [node, progress] : nodes_) {
    const std::string error = progress.is_done ? "" : check_progress(node, progress, now_ms);
    if (!error.empty()) {
      return fail_at(node, error);
    }
  }
  // Nodes that have finished the step receive the request too, because it renews their leases.
  if (now_ms >= sent_ms_ + kResendMs) {
    sent_ms_ = now_ms;
    broadcast(step_);
  }
}

void BackupCoordinator::fail_at(NodeId node, const std::string& error) {
  fail("node " + cluster_->find_member(node)->name + ": " + error);
}

void BackupCoordinator::fail(std::string error) {
  has_ended_ = true;
  error_ = std::move(error);
  // Once one node has confirmed this backup, it may have removed older ones, so this one must stay.
  if (step_ != Step::kConfirm) {
    broadcast(Step::kAbort);
  }
}

}  // namespace kindred::snapshot
