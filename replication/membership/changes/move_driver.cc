#include "replication/membership/changes/move_driver.h"

#include <algorithm>
#include <limits>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "replication/base/assert.h"
#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/move_progress.h"
#include "replication/membership/changes/ring_editor.h"
#include "replication/membership/changes/ring_plan.h"

namespace kindred::membership {
namespace {

using ring_plan_detail::RingEditor;

/// Returns whether the node has reported that it applied configuration version `epoch`.
bool has_applied(NodeId node, uint64_t epoch, const Progress& progress) {
  const auto report = progress.find(node);
  return report != progress.end() && report->second.epoch >= epoch;
}

bool has_majority(std::span<const NodeId> list, uint64_t epoch, const Progress& progress) {
  const auto applied = [&](NodeId node) { return has_applied(node, epoch, progress); };
  return std::ranges::count_if(list, applied) > std::ssize(list) / 2;
}

/// Returns whether the old replicas that have not confirmed configuration `epoch` are too few to
/// form a read quorum. A move must not finish before that, or they could serve reads that miss
/// writes stored only on the new replicas. Each node configures its own read quorum, so the lowest
/// one applies.
bool old_replicas_cannot_serve(std::span<const NodeId> owners, uint64_t epoch, uint32_t read_quorum,
                               const Progress& progress) {
  std::size_t behind = 0;
  uint32_t least = std::numeric_limits<uint32_t>::max();
  for (const NodeId node : owners) {
    const auto report = progress.find(node);
    if (report != progress.end() && report->second.epoch >= epoch) {
      continue;
    }
    ++behind;
    const bool has_quorum = report != progress.end() && report->second.read_quorum != 0;
    least = std::min(least, has_quorum ? report->second.read_quorum : read_quorum);
  }
  return behind < std::max<uint32_t>(1, least);
}

/// Returns whether those replicas are also too few to form a majority within any data centre, which
/// is the default read quorum with `quorum-scope local`.
bool old_sites_cannot_serve(const ClusterConfig& config, std::span<const NodeId> owners,
                            uint64_t epoch, const Progress& progress) {
  return std::ranges::all_of(owners, [&](NodeId node) {
    if (has_applied(node, epoch, progress)) {
      return true;
    }
    const auto site = nodes_in(config, config.find_member(node)->datacenter, owners);
    const auto is_behind = [&](NodeId each) { return !has_applied(each, epoch, progress); };
    return std::ranges::count_if(site, is_behind) <= std::ssize(site) / 2;
  });
}

bool all_bootstrapped(std::span<const NodeId> list, PartitionIndex partition, uint64_t epoch,
                      const Progress& progress) {
  return std::ranges::all_of(list, [&](NodeId node) {
    return has_applied(node, epoch, progress) &&
           !std::ranges::binary_search(progress.at(node).not_bootstrapped, partition);
  });
}

bool may_advance(const Move& move, const ClusterConfig& config, uint32_t read_quorum,
                 const Progress& progress) {
  const std::span<const NodeId> owners = config.ring.owners(move.partition);
  const uint64_t own_epoch = config.epoch_of(move.partition);
  return has_majority(owners, own_epoch, progress) &&
         has_majority(move.new_replicas, own_epoch, progress) &&
         (move.phase == MovePhase::kReadNew
              ? old_replicas_cannot_serve(owners, own_epoch, read_quorum, progress) &&
                    old_sites_cannot_serve(config, owners, own_epoch, progress)
              : all_bootstrapped(move.new_replicas, move.partition, own_epoch, progress));
}

/// Returns the log groups whose moves cannot advance. A group's partitions advance together, and
/// both sides of a transfer keep their replicas until it has ended.
std::set<uint16_t> waiting_groups(const ClusterConfig& config, uint32_t read_quorum,
                                  const Progress& progress) {
  const LogGroups& groups = config.log_groups;
  std::set<uint16_t> waiting;
  for (const Move& move : config.moves) {
    if (!may_advance(move, config, read_quorum, progress)) {
      waiting.insert(groups.group_of(move.partition));
    }
  }
  for (const LogGroups::Entry& entry : groups.entries) {
    for (const uint16_t source : entry.sources) {
      waiting.insert({entry.group, groups.group_of(source)});
    }
  }
  return waiting;
}

/// Removes each leaving member that is no longer assigned any partition and has reported that all
/// its data is handed off. The report counts only if the member had already applied the latest
/// change to any partition.
bool drop_departed(const Progress& progress, ClusterConfig* config) {
  const uint64_t last_epoch =
      config->epochs.empty() ? 1 : *std::ranges::max_element(config->epochs);
  const RingEditor editor(config);
  return std::erase_if(config->members, [&](const Member& member) {
           return member.is_leaving && has_applied(member.id, last_epoch, progress) &&
                  !progress.at(member.id).is_handing_off && !editor.names(member.id);
         }) != 0;
}

constexpr uint64_t kProgressGatherUs = 100'000;

}  // namespace

bool advance_moves(const Progress& progress, uint32_t read_quorum, ClusterConfig* config) {
  const std::set<uint16_t> waiting = waiting_groups(*config, read_quorum, progress);
  RingEditor editor(config);
  bool has_advanced = false;
  for (const Move& move : config->moves) {
    const PartitionIndex partition = move.partition;
    if (waiting.contains(config->log_groups.group_of(partition))) {
      continue;
    }
    has_advanced = true;
    if (move.phase == MovePhase::kReadOld) {
      editor.set_move(partition, Move{partition, MovePhase::kReadNew, move.new_replicas});
    } else {
      KINDRED_ASSERT(!move.new_replicas.empty(),
                     "A move never leaves a partition without replicas.");
      editor.set_owners(partition, move.new_replicas);
      editor.set_move(partition, std::nullopt);
    }
  }
  // Do this before assemble() writes the finished moves to `config`. A member that is only now
  // losing its last partition must stay in the cluster until it has handed off that data.
  const bool has_dropped = drop_departed(progress, config);
  if (has_advanced) {
    editor.assemble();
  }
  for (const auto& [member, report] : progress) {
    has_advanced = finish_transfers(report.released, config) || has_advanced;
  }
  if (has_advanced || has_dropped) {
    start_moves(config);
  }
  return has_advanced || has_dropped;
}

bool MoveDriver::needs_advance() const {
  return !self_.config().moves.empty() || self_.config().log_groups.has_transfers() ||
         should_merge_groups() || std::ranges::any_of(self_.config().members, &Member::is_leaving);
}

// A merged group waits for the transactions of its sources, which could involve any member.
bool MoveDriver::should_merge_groups() const {
  const std::pair version(self_.config().generation, self_.config().epoch);
  if (std::exchange(examined_version_, version) != version) {
    has_groups_to_merge_ = has_groups_to_merge(self_.config());
  }
  return has_groups_to_merge_ && self_.liveness.are_all_up();
}

/// Returns whether every member would have all partitions of each merged group on one thread.
bool MoveDriver::can_merge_groups() const {
  const ClusterConfig& config = self_.config();
  return std::ranges::all_of(config.members, [&](const Member& member) {
    const auto report = progress_.find(member.id);
    return report != progress_.end() && report->second.epoch >= config.epoch &&
           config.log_groups.per_replica_set % report->second.lanes == 0;
  });
}

NodeId MoveDriver::driver() const {
  NodeId lowest = self_.id();
  for (const MemberView& member : self_.liveness.views()) {
    if (member.is_up) {
      lowest = std::min(lowest, member.id);
    }
  }
  return lowest;
}

// Progress reports are rate-limited, because thousands of replicas may finish copying their data in
// quick succession. Skipping a report loses nothing, because each one holds the complete state.
void MoveDriver::set_progress(MemberProgress progress, LocalTime now) {
  has_local_progress_ = true;
  progress.read_quorum = own_progress_.read_quorum;
  if (progress == own_progress_) {
    return;
  }
  const bool is_milestone =
      progress.epoch != own_progress_.epoch ||
      progress.released.empty() != own_progress_.released.empty() ||
      progress.is_handing_off != own_progress_.is_handing_off ||
      progress.not_bootstrapped.empty() != own_progress_.not_bootstrapped.empty();
  own_progress_ = std::move(progress);
  if (!self_.is_running_member()) {
    return;
  }
  if (is_milestone || progress_reported_us_ + kProgressGatherUs <= now.mono_us) {
    report_progress(now);
  } else {
    progress_due_us_ = progress_reported_us_ + kProgressGatherUs;
  }
}

void MoveDriver::set_read_quorum(uint32_t read_quorum, LocalTime now) {
  const bool has_changed = std::exchange(self_.settings.read_quorum, read_quorum) != read_quorum;
  if (has_changed && self_.is_running_member()) {
    report_progress(now);
  }
}

void MoveDriver::receive(const ProgressReport& report, LocalTime now) {
  MemberProgress& known = progress_[report.sender.node];
  if (known != report.progress) {
    known = report.progress;
    consensus_.propose(now);
  }
}

void MoveDriver::forget_former_members() {
  std::erase_if(progress_, [this](const auto& entry) {
    return self_.config().find_member(entry.first) == nullptr;
  });
}

void MoveDriver::config_installed(LocalTime now) {
  if (!has_local_progress_) {
    // A member without shards has no data to copy and no logs to release.
    own_progress_.epoch = self_.config().epoch;
    own_progress_.released.clear();
    for (const uint16_t source : self_.config().log_groups.sources()) {
      own_progress_.released.push_back({source, self_.config().log_groups.epoch});
    }
  }
  report_progress(now);
}

void MoveDriver::tick(LocalTime now) {
  if (progress_due_us_ <= now.mono_us) {
    report_progress(now);
  }
}

void MoveDriver::report_progress(LocalTime now) {
  progress_reported_us_ = now.mono_us;
  progress_due_us_ = Liveness::kNever;
  own_progress_.read_quorum = least_read_quorum();
  MemberProgress& reported = progress_[self_.id()] = own_progress_;
  if (!self_.is_voter() || self_.entry().is_replacement) {
    // The member's former directory may still serve reads in an earlier phase of a move.
    reported.epoch = 0;
  }
  if (!needs_advance()) {
    return;
  }
  const NodeId to = driver();
  if (to == self_.id()) {
    consensus_.propose(now);
  } else {
    self_.send(to, ProgressReport{self_.sender(), reported});
  }
}

uint8_t MoveDriver::least_read_quorum() const {
  const auto configured =
      static_cast<uint8_t>(std::min<uint32_t>(self_.settings.read_quorum, UINT8_MAX));
  return read_range(self_.config().keyspaces, configured).least;
}

void MoveDriver::apply_advances(LocalTime now, ClusterConfig* next) const {
  if (!needs_advance() || driver() != self_.id()) {
    return;
  }
  // Groups merge in a change of their own, because any other change might divide them.
  if (should_merge_groups() && can_merge_groups() && *next == next_config(self_.config())) {
    return merge_groups(next);
  }
  ClusterConfig advanced = *next;
  if (!advance_moves(progress_, least_read_quorum(), &advanced)) {
    return;
  }
  const uint64_t batch_due_us = consensus_.scheduled_us();
  const bool is_due = batch_due_us == Liveness::kNever || batch_due_us <= now.mono_us;
  const bool have_all = std::ranges::all_of(next->moves, [&](const Move& move) {
    return advanced.epoch_of(move.partition) == advanced.epoch;
  });
  if (is_due || have_all) {
    *next = std::move(advanced);
  }
}

}  // namespace kindred::membership
