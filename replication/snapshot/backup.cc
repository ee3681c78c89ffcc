#include "replication/snapshot/backup.h"

#include <algorithm>
#include <utility>

#include "replication/base/fields.h"
#include "replication/base/timing.h"
#include "replication/health/availability.h"

namespace kindred::snapshot {
namespace {

constexpr uint64_t kStepRepeatUs = timing::kAgreementResendUs;
/// This limit keeps a hung disk from delaying the whole cluster's transactions indefinitely.
constexpr uint64_t kCaptureLeases = 5;

/// The coordinator recognises this error by its text, which nodes of all versions must share.
constexpr char kOutdatedPlan[] =
    "the cluster configuration changed, for example by a flush or a partition move; retry";

constexpr uint64_t kClockErrorMsMax = 60'000;
constexpr uint64_t kRetryMsMax = 60'000;
constexpr uint64_t kDelayMsPerRank = 2'000;

}  // namespace

BackupCoordinator::BackupCoordinator(survey::Surveys& surveys,
                                     std::shared_ptr<const membership::ClusterConfig> cluster,
                                     Plan plan, const core::QuorumDefaults& quorum, uint64_t now_ms)
    : surveys_(surveys), cluster_(std::move(cluster)), quorum_(quorum), plan_(std::move(plan)) {
  plan_.generation = cluster_->generation;
  plan_.epoch = cluster_->epoch;
  for (const membership::Member& member : cluster_->members) {
    if (surveys_.is_live(member.id)) {
      plan_.participants.push_back(member.id);
      nodes_[member.id] = {};
      sites_.insert(member.datacenter);
    }
  }
  if (nodes_.empty()) {
    fail("no member is up; check RING STATUS");
    return;
  }
  plan_.is_partial = plan_.is_partial && !covers_all_writes();
  plan_.is_automatic &= !plan_.is_partial;  // It must not displace a complete backup.
  begin_step(Step::kPrepare, now_ms);
}

std::string BackupCoordinator::directory_of(NodeId member) const {
  const auto found = nodes_.find(member);
  return found != nodes_.end() ? found->second.directory : "";
}

void BackupCoordinator::begin_step(Step step, uint64_t now_ms) {
  step_ = step;
  step_began_ms_ = now_ms;
  for (auto& [node, progress] : nodes_) {
    progress.is_done = false;
    progress.heard_ms = now_ms;
  }
  // No answer is final. Nodes that have finished the step must keep receiving the request, because
  // it renews their leases.
  const auto take = [this](NodeId from, std::string_view answer, uint64_t now_us) {
    if (const auto result = codec::decode<StepResult>(answer)) {
      receive(from, *result, now_us / 1000);
    }
    return false;
  };
  survey_id_ = surveys_.ask({.topic = survey::Topic::kBackupStep,
                             .body = codec::encode(Request{step, plan_}),
                             .nodes = plan_.participants,
                             .repeat_us = kStepRepeatUs,
                             .on_answer = take},
                            [](const survey::Answers&, uint64_t) {});
}

void BackupCoordinator::receive(NodeId from, const StepResult& result, uint64_t now_ms) {
  Progress& progress = nodes_.at(from);
  progress.heard_ms = now_ms;
  if (progress.is_done || result.status == StepResult::Status::kUnfinished) {
    return;
  }
  if (result.status == StepResult::Status::kFailed) {
    is_outdated_ = result.error == kOutdatedPlan;
    return fail_at(from, result.error);
  }
  progress.is_done = true;
  progress.is_bootstrapping = result.is_bootstrapping;
  if (step_ == Step::kStore) {
    progress.directory = result.directory;
  }
  if (std::ranges::all_of(nodes_, [](const auto& one) { return one.second.is_done; })) {
    end_step(now_ms);
  }
}

void BackupCoordinator::end_step(uint64_t now_ms) {
  surveys_.cancel(survey_id_);
  if (const Result<> covered = step_ == Step::kPrepare ? check_coverage() : Result<>(); !covered) {
    return fail(covered.error());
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

bool BackupCoordinator::covers_all_writes() const {
  health::Reports participants;
  std::vector<NodeId> bootstrapping;
  for (const auto& [node, progress] : nodes_) {
    participants[node] = {};
    if (progress.is_bootstrapping) {
      bootstrapping.push_back(node);
    }
  }
  return health::Availability(*cluster_, quorum_, participants).has_all_writes(bootstrapping);
}

/// Returns whether every majority includes a participant that has not lost data. Without that, even
/// a partial backup could hold half of a transaction.
bool BackupCoordinator::can_settle(PartitionIndex partition) const {
  const auto owners = cluster_->ring.owners(partition);
  const bool lacks_site = std::ranges::any_of(owners, [this](NodeId node) {
    return !sites_.contains(cluster_->find_member(node)->datacenter);
  });
  // One of two equal sites is enough. Its logs hold every committed entry, and nothing can commit.
  return std::ranges::all_of(owners, [this](NodeId node) { return nodes_.contains(node); }) ||
         count_missing(owners) <= (lacks_site ? owners.size() : owners.size() - 1) / 2;
}

Result<> BackupCoordinator::check_coverage() const {
  std::string down;
  for (const membership::Member& member : cluster_->members) {
    if (!nodes_.contains(member.id)) {
      down += (down.empty() ? "" : ", ") + member.name;
    }
  }
  const std::string error =
      "acknowledged writes may exist only on nodes that are down (" + down +
      "); start those nodes, or remove them with `kindred-ctl remove`, and retry";
  for (PartitionIndex partition = 0; partition < cluster_->ring.partition_count(); ++partition) {
    if (!can_settle(partition)) {
      return make_error(error);
    }
  }
  if (!down.empty() && !plan_.is_partial && !covers_all_writes()) {
    return make_error(error +
                      "; RING BACKUP PARTIAL or kindred-ctl backup --partial does without them");
  }
  return {};
}

Result<> BackupCoordinator::check_progress(NodeId node, const Progress& progress,
                                           uint64_t now_ms) const {
  if ((step_ <= Step::kResume && !surveys_.is_live(node)) ||
      now_ms > progress.heard_ms + plan_.silence_ms_max(step_)) {
    return make_error("it stopped answering; check RING STATUS and retry");
  }
  const uint64_t waited_ms = now_ms - step_began_ms_;
  if (step_ >= Step::kHold && step_ <= Step::kSettle && waited_ms > plan_.lease_ms) {
    return make_error("its running scripts and transactions did not finish in " +
                      std::to_string(plan_.lease_ms) +
                      " ms; retry, or raise request-timeout-ms to wait longer");
  }
  if (step_ == Step::kCapture && waited_ms > kCaptureLeases * plan_.lease_ms) {
    return make_error(
        "its storage engine took too long to begin a checkpoint; check its disk, or raise "
        "request-timeout-ms to wait longer");
  }
  return {};
}

void BackupCoordinator::tick(uint64_t now_ms) {
  if (has_ended_) {
    return;
  }
  for (const auto& [node, progress] : nodes_) {
    const Result<> checked = progress.is_done ? Result<>() : check_progress(node, progress, now_ms);
    if (!checked) {
      return fail_at(node, checked.error());
    }
  }
}

void BackupCoordinator::fail_at(NodeId node, const std::string& error) {
  fail("node " + cluster_->find_member(node)->name + ": " + error);
}

void BackupCoordinator::fail(std::string error) {
  has_ended_ = true;
  result_ = make_error(std::move(error));
  surveys_.cancel(survey_id_);
  // Once one node has confirmed this backup, it may have removed older ones, so this one must stay.
  if (step_ != Step::kConfirm) {
    surveys_.tell(plan_.participants, survey::Topic::kBackupStep,
                  codec::encode(Request{Step::kAbort, plan_}));
  }
}

void BackupParticipant::receive(NodeId from, const Request& request, const survey::Respond& respond,
                                uint64_t now_ms) {
  const auto refuse = [&](const std::string& error) {
    respond(codec::encode(StepResult::failure(error)));
  };
  if (request.plan.id != plan_.id || from != coordinator_) {
    if (request.step != Step::kPrepare) {
      return refuse("it restarted during the backup; retry");
    }
    if (is_active_) {
      return refuse("the backup '" + plan_.name + "' is in progress; retry when it has finished");
    }
    coordinator_ = from;
    plan_ = request.plan;
    heard_ms_ = now_ms;
    is_active_ = true;
    return begin_step(Step::kPrepare, respond);
  }
  heard_ms_ = now_ms;
  if (result_.status == StepResult::Status::kFailed) {
    refuse(result_.error);
  } else if (is_active_ && request.step == Step::kAbort) {
    give_up("the coordinator cancelled the backup");
  } else if (is_active_ && result_.status == StepResult::Status::kDone &&
             static_cast<int>(request.step) == static_cast<int>(step_) + 1) {
    begin_step(request.step, respond);
  } else if (request.step == step_) {
    respond(codec::encode(result_));
  }
}

void BackupParticipant::begin_step(Step step, const survey::Respond& respond) {
  step_ = step;
  respond_ = respond;
  result_ = {};
  is_performing_ = false;
  perform();
}

void BackupParticipant::perform() {
  if (step_ <= Step::kResume) {
    // A flush, a partition move or the end of a key migration would remove data between one node's
    // checkpoint and another's.
    const auto cluster = cluster_config_();
    const std::pair own(cluster->generation, cluster->epoch);
    const std::pair planned(plan_.generation, plan_.epoch);
    if (own < planned) {
      return;  // Gossip will deliver the newer configuration.
    }
    if (own != planned) {
      return give_up(kOutdatedPlan);
    }
  }
  is_performing_ = true;
  steps_.perform(step_, plan_, [this, id = plan_.id](const StepResult& result) {
    if (is_active_ && id == plan_.id) {
      take_result(result);
    }
  });
}

void BackupParticipant::take_result(const StepResult& result) {
  is_performing_ = false;
  if (result.status == StepResult::Status::kFailed) {
    give_up(result.error, /*keeps_part=*/step_ == Step::kConfirm);
  } else if (result.status == StepResult::Status::kDone) {
    result_ = result;
    is_active_ = step_ != Step::kConfirm;
    respond_(codec::encode(result_));
  }
}

void BackupParticipant::tick(uint64_t now_ms) {
  if (!is_active_ || step_ == Step::kConfirm) {
    return;
  }
  const bool is_done = result_.status == StepResult::Status::kDone;
  if (now_ms > heard_ms_ + plan_.silence_ms_max(step_) ||
      (step_ >= Step::kHold && step_ <= Step::kResume && !surveys_.is_live(coordinator_))) {
    // A stored part must stay, because other nodes may have been told that the backup is complete.
    give_up("it lost contact with the node that began the backup; check RING STATUS and retry",
            /*keeps_part=*/step_ == Step::kStore && is_done);
  } else if (!is_done && !is_performing_) {
    perform();
  }
}

void BackupParticipant::give_up(const std::string& error, bool keeps_part) {
  is_active_ = false;
  result_ = StepResult::failure(error);
  steps_.abandon(keeps_part);
  respond_(codec::encode(result_));
}

void BackupSchedule::merge(const History& other, uint64_t now_ms) {
  const auto plausible = [now_ms](uint64_t ms) { return ms <= now_ms + kClockErrorMsMax ? ms : 0; };
  history_ = {std::max(plausible(history_.success_ms), plausible(other.success_ms)),
              std::max(plausible(history_.automatic_ms), plausible(other.automatic_ms)),
              std::max(plausible(history_.partial_ms), plausible(other.partial_ms))};
}

void BackupSchedule::note_success(const Plan& plan, uint64_t now_ms) {
  attempt_ms_ = 0;
  merge(plan.is_partial ? History{.partial_ms = plan.time_ms}
                        : History{plan.time_ms, plan.is_automatic ? plan.time_ms : 0},
        now_ms);
}

bool BackupSchedule::should_start(uint64_t interval_ms, size_t rank, uint64_t now_ms) {
  merge({}, now_ms);
  const bool awaits_retry =
      attempt_ms_ <= now_ms && now_ms < attempt_ms_ + std::min(interval_ms, kRetryMsMax);
  if (interval_ms == 0 || awaits_retry ||
      history_.automatic_ms / interval_ms >= now_ms / interval_ms) {
    due_since_ms_ = 0;
    return false;
  }
  due_since_ms_ = due_since_ms_ == 0 ? now_ms : std::min(due_since_ms_, now_ms);
  return now_ms >= due_since_ms_ + rank * kDelayMsPerRank;
}

}  // namespace kindred::snapshot
