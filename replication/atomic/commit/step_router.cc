#include "replication/atomic/commit/step_router.h"

#include <utility>

namespace kindred::atomic {

void StepRouter::send(uint16_t from, uint16_t to, TransactionStep step, ExecuteRequest request,
                      Callback then) {
  const membership::LogGroups& groups = core_.topology.log_groups();
  request.step = std::make_shared<const TransactionStep>(std::move(step));
  request.grouping = groups.epoch;
  if (groups.has_log(to)) {
    mail_.push_back({to, from, ++last_call_, std::move(request)});
  } else {
    // A log ends only after it has resolved its prepared transactions and delivered its decisions.
    // So it has committed any transaction that this group has decided, on an unknown number of
    // replicas, and any transaction that this group still asks about was aborted.
    ExecuteReply ended;
    ended.outcome = std::make_shared<const Outcome>(failure(OutcomeCode::kNoQuorumWrite));
    ended.step = std::make_shared<const StepReply>(
        StepReply{.status = StepReply::Status::kAborted, .keys = {}});
    mail_.push_back({from, to, ++last_call_, std::move(ended)});
  }
  if (then) {
    calls_.emplace(last_call_, std::move(then));
  }
}

void StepRouter::run(Now now) {
  for (StepMail& mail : std::exchange(mail_, {})) {
    const auto* reply = std::get_if<ExecuteReply>(&mail.content);
    if (core_.topology.has_cluster() && !core_.topology.is_mine(mail.to)) {
      core_.ports.post(std::move(mail));
    } else if (reply == nullptr) {
      forward(mail, now);
    } else if (const auto call = calls_.extract(mail.call); !call.empty()) {
      call.mapped()(*reply, now);
    }
  }
}

void StepRouter::forward(StepMail& mail, Now now) {
  Forwarder::Submission submission;
  submission.then = [this, to = mail.from, from = mail.to, call = mail.call](
                        Forwarder::Result result, const ExecuteReply* reply, Now) {
    ExecuteReply failed;
    failed.status = result == Forwarder::Result::kReturned ? ExecuteReply::Status::kRefused
                                                           : ExecuteReply::Status::kUnknown;
    mail_.push_back({to, from, call, reply != nullptr ? *reply : failed});
  };
  // This shard has not yet received the cluster configuration that contains the group.
  if (mail.to >= core_.replicas.size()) {
    return submission.then(Forwarder::Result::kExpired, nullptr, now);
  }
  submission.group = mail.to;
  submission.message = std::get<ExecuteRequest>(std::move(mail.content));
  submission.deadline_us = core_.peers.deadline_after(now.mono_us + 1);
  submission.may_fall_back = true;
  forwarder_.submit(std::move(submission), now);
}

}  // namespace kindred::atomic
