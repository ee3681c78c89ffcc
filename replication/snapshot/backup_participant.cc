#include "replication/snapshot/backup_participant.h"

#include <utility>

namespace kindred::snapshot {

void BackupParticipant::receive(NodeId from, const Request& request, uint64_t now_ms) {
  const auto refuse = [&](const std::string& error) {
    ports_.send(from, Reply{request.plan.id, request.step, StepResult::from_error(error)});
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
    return begin_step(Step::kPrepare);
  }
  heard_ms_ = now_ms;
  if (result_.status == StepResult::Status::kFailed) {
    refuse(result_.text);
  } else if (is_active_ && request.step == Step::kAbort) {
    give_up("the coordinator cancelled the backup");
  } else if (is_active_ && result_.status == StepResult::Status::kDone &&
             static_cast<int>(request.step) == static_cast<int>(step_) + 1) {
    begin_step(request.step);
  } else {
    reply();
  }
}

void BackupParticipant::begin_step(Step step) {
  step_ = step;
  result_ = {};
  is_performing_ = false;
  perform();
}

void BackupParticipant::perform() {
  if (step_ <= Step::kResume) {
    // A flush or a partition move would remove data between one node's checkpoint and another's.
    const auto cluster = ports_.cluster_config();
    const std::pair own(cluster->generation, cluster->epoch);
    const std::pair planned(plan_.generation, plan_.epoch);
    if (own < planned) {
      return;  // Gossip will deliver the newer configuration.
    }
    if (own != planned) {
      return give_up(
          "the cluster configuration changed, for example by a flush or a partition move; retry");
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
    give_up(result.text, /*keeps_part=*/step_ == Step::kConfirm);
  } else if (result.status == StepResult::Status::kDone) {
    result_ = result;
    is_active_ = step_ != Step::kConfirm;
    reply();
  }
}

void BackupParticipant::tick(uint64_t now_ms) {
  if (!is_active_ || step_ == Step::kConfirm) {
    return;
  }
  const bool is_done = result_.status == StepResult::Status::kDone;
  if (now_ms > heard_ms_ + plan_.silence_ms_max(step_) ||
      (step_ >= Step::kPause && step_ <= Step::kResume && !ports_.is_up(coordinator_))) {
    // A stored part must stay, because other nodes may have been told that the backup is complete.
    give_up("it lost contact with the node that began the backup; check RING STATUS and retry",
            /*keeps_part=*/step_ == Step::kStore && is_done);
  } else if (!is_done && !is_performing_) {
    perform();
  }
}

void BackupParticipant::give_up(const std::string& error, bool keeps_part) {
  is_active_ = false;
  result_ = {StepResult::Status::kFailed, error};
  steps_.abandon(keeps_part);
  reply();
}

}  // namespace kindred::snapshot
