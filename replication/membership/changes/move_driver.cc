#include "replication/membership/changes/move_driver.h"

#include <algorithm>
#include <utility>

#include "replication/membership/changes/group_plan.h"
#include "replication/membership/changes/ring_plan.h"

namespace kindred::membership {
namespace {

constexpr uint64_t kProgressGatherUs = 100'000;

}  // namespace

bool MoveDriver::needs_advance() const {
  return !self_.config().moves.empty() || self_.config().log_groups.has_transfers() ||
         should_merge_groups() || std::ranges::any_of(self_.config().members, &Member::is_leaving);
}

// A merged group waits for the transactions of its sources, which could involve any member.
bool MoveDriver::should_merge_groups() const {
  return self_.liveness.are_all_up() && has_groups_to_merge(self_.config());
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
