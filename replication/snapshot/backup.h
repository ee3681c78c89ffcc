#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "replication/base/result.h"
#include "replication/core/quorum.h"
#include "replication/membership/cluster.h"
#include "replication/survey/surveys.h"

// The protocol with which the nodes take a backup together (docs/design/tools.md). Its messages may
// be lost, repeated or reordered.

namespace kindred::snapshot {

/// The steps of a backup, in order. No node begins a step until all have finished the previous one.
enum class Step : uint8_t {
  kPrepare,  // Check that the node can store the backup.
  kHold,     // Delay clients' commands that may write key by key, and wait for the running ones.
  kPause,    // Delay new transactions, and wait for the running ones.
  kSettle,   // Wait until the writes that are now in the partition logs have been applied.
  kCapture,  // Fix the contents of the checkpoint.
  kResume,   // Check that the pause was effective, and end it.
  kStore,    // Copy the checkpoint to the backup directory.
  kConfirm,  // Record the success, and remove old backups.
  kAbort,    // Undo the backup. This can follow any step before kConfirm.
};

struct Plan {
  uint64_t id = 0;  // A random number.
  std::string name = {};
  uint64_t time_ms = 0;  // The cluster time at which the backup began.
  /// True if Kindred chose the name. Only such backups are subject to retention.
  bool is_automatic = false;
  uint32_t keep = 0;  // The number of automatic backups to keep, or 0 for all.
  /// The time for which running transactions are awaited, and for which a node stays paused without
  /// hearing from the coordinator.
  uint64_t lease_ms = 0;
  // The version of the cluster configuration. A change while transactions are paused for the
  // backup makes the backup fail.
  uint32_t generation = 0;
  uint64_t epoch = 0;
  std::vector<NodeId> participants = {};
  /// True if the other members may have acknowledged writes that the backup lacks.
  bool is_partial = false;

  /// Returns how long either side waits for a message from the other during `step`.
  uint64_t silence_ms_max(Step step) const {
    constexpr uint64_t kExtraMsWithoutPause = 10'000;
    return lease_ms + (step >= Step::kHold && step <= Step::kResume ? 0 : kExtraMsWithoutPause);
  }

  static void fields(auto& io, auto& self) {
    io(self.id, self.name, self.time_ms, self.is_automatic, self.keep, self.lease_ms);
    io(self.generation, self.epoch);
    io.list(self.participants, membership::kMembersMax);
    io(self.is_partial);
  }
  friend bool operator==(const Plan&, const Plan&) = default;
};

/// Asks a node to run one step of a backup (survey topic kBackupStep). It answers a StepResult.
struct Request {
  Step step = Step::kPrepare;
  Plan plan = {};

  static void fields(auto& io, auto& self) {
    io.choice(self.step, Step::kAbort);
    io(self.plan);
  }
  friend bool operator==(const Request&, const Request&) = default;
};

struct StepResult {
  enum class Status : uint8_t { kUnfinished, kDone, kFailed };

  Status status = Status::kUnfinished;
  std::string error = {};
  std::string directory = {};     // After kStore, the backup's directory on the node.
  bool is_bootstrapping = false;  // After kPrepare, true if the node may lack data that it owns.

  static StepResult failure(const std::string& error) { return {Status::kFailed, error}; }

  static void fields(auto& io, auto& self) {
    io.choice(self.status, Status::kFailed);
    io(self.error, self.directory, self.is_bootstrapping);
  }
  friend bool operator==(const StepResult&, const StepResult&) = default;
};

/// The cluster times at which the latest successful backups began, or 0 if there was none. Nodes
/// exchange them, so that a node that was down learns of the backups that it missed.
struct History {
  uint64_t success_ms = 0;
  uint64_t automatic_ms = 0;
  uint64_t partial_ms = 0;  // A partial backup counts for neither of the others.

  static void fields(auto& io, auto& self) {
    io(self.success_ms, self.automatic_ms, self.partial_ms);
  }
  friend bool operator==(const History&, const History&) = default;
};

/// Carries out the steps of one backup on one node.
class LocalSteps {
 public:
  using Done = std::function<void(const StepResult&)>;

  virtual ~LocalSteps() = default;

  /// Calls `done` once, now or later. A step that reports kUnfinished is performed again.
  virtual void perform(Step step, const Plan& plan, const Done& done) = 0;
  /// Ends the pause and cancels the work in progress. The node's part of the backup is removed
  /// unless `keeps_part` is true.
  virtual void abandon(bool keeps_part) = 0;
};

/// Leads the members that are up through the steps of one backup (docs/design/tools.md). Times
/// are monotonic. This class is not thread-safe.
class BackupCoordinator {
 public:
  /// Starts the backup, and fills in the participants and configuration version of `plan`. It may
  /// be partial only if the plan says so. `surveys` must outlive this object.
  BackupCoordinator(survey::Surveys& surveys,
                    std::shared_ptr<const membership::ClusterConfig> cluster, Plan plan,
                    const core::QuorumDefaults& quorum, uint64_t now_ms);
  BackupCoordinator(const BackupCoordinator&) = delete;
  BackupCoordinator& operator=(const BackupCoordinator&) = delete;
  ~BackupCoordinator() { surveys_.cancel(survey_id_); }

  /// Detects timeouts. Call it every few milliseconds until has_ended().
  void tick(uint64_t now_ms);

  bool has_ended() const { return has_ended_; }
  /// Call this only after has_ended() has become true.
  const Result<>& result() const { return result_; }
  /// Returns whether the backup has failed because the cluster configuration changed. No node has
  /// stored anything then, so it can be repeated under the same name.
  bool is_outdated() const { return is_outdated_; }
  const Plan& plan() const { return plan_; }
  /// Returns where a member stored its part, or an empty string if it has none.
  std::string directory_of(NodeId member) const;

 private:
  struct Progress {
    uint64_t heard_ms = 0;
    bool is_done = false;
    bool is_bootstrapping = false;
    std::string directory = {};
  };

  void begin_step(Step step, uint64_t now_ms);
  void end_step(uint64_t now_ms);
  void receive(NodeId from, const StepResult& result, uint64_t now_ms);
  Result<> check_coverage() const;
  bool can_settle(PartitionIndex partition) const;
  bool covers_all_writes() const;
  size_t count_missing(std::span<const NodeId> replicas) const;
  Result<> check_progress(NodeId node, const Progress& progress, uint64_t now_ms) const;
  void fail_at(NodeId node, const std::string& error);
  void fail(std::string error);

  survey::Surveys& surveys_;
  const std::shared_ptr<const membership::ClusterConfig> cluster_;
  const core::QuorumDefaults quorum_;
  Plan plan_;
  std::map<NodeId, Progress> nodes_;
  std::set<std::string> sites_;  // The data centres that have a participant.
  Step step_ = Step::kPrepare;
  uint64_t step_began_ms_ = 0;
  uint64_t survey_id_ = 0;  // The survey of the current step.
  bool has_ended_ = false;
  bool is_outdated_ = false;
  Result<> result_;
};

/// A node's side of the backup protocol (docs/design/tools.md). It takes part in one backup at a
/// time, performs each step once, and gives up if the coordinator falls silent. Times are
/// monotonic. This class is not thread-safe.
class BackupParticipant {
 public:
  /// Returns the installed cluster configuration.
  using CurrentConfig = std::function<std::shared_ptr<const membership::ClusterConfig>()>;

  /// The references must outlive this object.
  BackupParticipant(const survey::Surveys& surveys, CurrentConfig cluster_config, LocalSteps& steps)
      : surveys_(surveys), cluster_config_(std::move(cluster_config)), steps_(steps) {}

  void receive(NodeId from, const Request& request, const survey::Respond& respond,
               uint64_t now_ms);
  /// Call this every few milliseconds while is_active().
  void tick(uint64_t now_ms);

  bool is_active() const { return is_active_; }

 private:
  void begin_step(Step step, const survey::Respond& respond);
  void perform();
  void take_result(const StepResult& result);
  void give_up(const std::string& error, bool keeps_part = false);

  const survey::Surveys& surveys_;
  const CurrentConfig cluster_config_;
  LocalSteps& steps_;
  // These describe the current backup or, if there is none, the previous one.
  NodeId coordinator_ = 0;
  Plan plan_;
  Step step_ = Step::kPrepare;
  survey::Respond respond_;  // Answers the survey of `step_`.
  StepResult result_;
  uint64_t heard_ms_ = 0;
  bool is_active_ = false;
  bool is_performing_ = false;
};

/// Decides when this node starts a scheduled backup. Time is divided into intervals that count from
/// the Unix epoch, and each interval needs one backup. All times are cluster times.
class BackupSchedule {
 public:
  const History& history() const { return history_; }
  /// Adopts the later times. Times in the future come from a wrong clock, and are forgotten.
  void merge(const History& other, uint64_t now_ms);
  /// Records that a backup is running. If it fails, the next one is delayed.
  void note_attempt(uint64_t now_ms) {
    attempt_ms_ = now_ms;
    due_since_ms_ = 0;
  }

  /// Returns whether to start a backup now. Call it about once a second while no backup is running.
  /// `rank` is the number of live members with a lower ID, which get the chance to start it first.
  /// An `interval_ms` of 0 disables the schedule.
  bool should_start(uint64_t interval_ms, size_t rank, uint64_t now_ms);

  /// Records that the latest attempt succeeded.
  void note_success(const Plan& plan, uint64_t now_ms);

 private:
  History history_;
  uint64_t attempt_ms_ = 0;    // When an unsuccessful backup was last running, or 0.
  uint64_t due_since_ms_ = 0;  // When this node noticed that a backup is due, or 0.
};

}  // namespace kindred::snapshot
