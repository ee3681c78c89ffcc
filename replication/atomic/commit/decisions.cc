#include "replication/atomic/commit/decisions.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/commit/step_router.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

Decisions::Decision& Decisions::track(const DecisionRecord& record, LogIndex index) {
  delayed_.insert(record.request);
  return decisions_[record.transaction] = {record, index, record.participants};
}

void Decisions::restore() {
  for (const auto& [id, logged] : term_.log.transactions().decisions()) {
    if (!logged.record->participants.empty()) {
      track(*logged.record, logged.index());
      unconfirmed_ = std::max(unconfirmed_, logged.record->request.sequence);
    }
  }
}

void Decisions::add(DecisionRecord record, const ExecuteRequest& request) {
  Decision& decision = track(record, term_.open_index());
  decision.replicas = request.replicas;
  decision.synced = request.synced;
  term_.batch.decisions.push_back(std::move(record));
}

void Decisions::run(LogIndex relog_through, Now now) {
  for (auto& [id, decision] : decisions_) {
    const bool is_durable = decision.logged_in <= term_.log.entries().committed().index;
    if (is_durable && now.mono_us >= decision.retry_at_us) {
      for (const uint16_t participant : std::exchange(decision.unsent, {})) {
        send_commit(decision, participant);
      }
    }
    if (decision.logged_in <= relog_through) {
      decision.logged_in = term_.open_index();
      term_.batch.decisions.push_back(decision.record);
      // The old record may have been synced to disk, so its replacement must be equally durable.
      term_.batch.must_sync = true;
    }
  }
}

void Decisions::send_commit(const Decision& decision, uint16_t participant) {
  TransactionStep step;
  step.kind = TransactionStep::Kind::kCommit;
  step.transaction = decision.record.transaction;
  ExecuteRequest request;
  request.replicas = decision.replicas;
  request.synced = decision.synced;
  const auto then = [this, id = step.transaction, participant](const ExecuteReply& reply, Now now) {
    on_reply(id, participant, reply, now);
  };
  term_.context.steps.send(term_.group(), participant, std::move(step), std::move(request),
                           guard_(then));
}

void Decisions::on_reply(const TransactionId& id, uint16_t participant, const ExecuteReply& reply,
                         Now now) {
  const auto found = decisions_.find(id);
  if (found == decisions_.end()) {
    return;
  }
  Decision& decision = found->second;
  std::vector<uint16_t>& remaining = decision.record.participants;
  const bool has_committed = reply.step != nullptr;
  if (reply.step == nullptr || reply.outcome->code != OutcomeCode::kOk) {
    unconfirmed_ = std::max(unconfirmed_, decision.record.request.sequence);
  }
  if (has_committed) {
    std::erase(remaining, participant);
  } else {
    decision.unsent.push_back(participant);
    decision.retry_at_us = now.mono_us + timing::kAgreementResendUs;
  }
  if (!has_committed || remaining.empty()) {
    delayed_.erase(decision.record.request);
    term_.wake();
  }
  if (remaining.empty()) {
    decisions_.erase(found);
  }
}

}  // namespace kindred::atomic
