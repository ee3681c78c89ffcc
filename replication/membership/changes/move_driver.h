#pragma once

#include <cstdint>
#include <utility>

#include "replication/membership/changes/move_progress.h"
#include "replication/membership/consensus/consensus.h"
#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Advances each move or transfer that is ready, and removes leaving members that hold no more
/// data. Returns whether anything changed. `read_quorum` is assumed for members that have not
/// reported theirs.
[[nodiscard]] bool advance_moves(const Progress& progress, uint32_t read_quorum,
                                 ClusterConfig* config);

/// Reports this node's progress on partition moves to the driver, which is the live member with the
/// lowest id. On the driver, it collects the reports and advances the moves.
class MoveDriver {
 public:
  MoveDriver(LocalMember& self, Consensus& consensus) : self_(self), consensus_(consensus) {}

  /// These update this node's report, and send it if the node is a running member.
  void set_progress(MemberProgress progress, LocalTime now);
  void set_read_quorum(uint32_t read_quorum, LocalTime now);
  void report_progress(LocalTime now);
  /// The caller must check that the sender is a member.
  void receive(const ProgressReport& report, LocalTime now);
  const Progress& progress() const { return progress_; }

  /// Returns whether any partition is moving or changing its log group, or any member is leaving.
  bool needs_advance() const;
  /// Advances the partition moves that are ready. If only some are, it does nothing before
  /// Consensus::scheduled_us(), so that more moves share one commit.
  void apply_advances(LocalTime now, ClusterConfig* next) const;

  void forget_former_members();
  void config_installed(LocalTime now);
  void tick(LocalTime now);
  uint64_t next_deadline_us() const { return progress_due_us_; }

 private:
  NodeId driver() const;
  bool should_merge_groups() const;
  bool can_merge_groups() const;
  uint8_t least_read_quorum() const;

  LocalMember& self_;
  Consensus& consensus_;
  MemberProgress own_progress_;
  bool has_local_progress_ = false;
  uint64_t progress_reported_us_ = 0;
  /// The time at which to send a report on partition moves that the rate limit has delayed.
  uint64_t progress_due_us_ = Liveness::kNever;
  Progress progress_;
  /// has_groups_to_merge() is slow, so its result is kept until the configuration changes.
  mutable std::pair<uint32_t, uint64_t> examined_version_;
  mutable bool has_groups_to_merge_ = false;
};

}  // namespace kindred::membership
