#include "replication/atomic/commit/coordinator.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "replication/atomic/forwarder.h"
#include "replication/atomic/log/majority.h"
#include "replication/atomic/sites/site_rules.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

Outcome no_majority_error(const core::ShardCore& core, uint16_t group) {
  Outcome error = failure(OutcomeCode::kNoReplicas);
  error.needed = static_cast<uint8_t>(majority_size(core, group));
  error.seen = std::min<uint8_t>(core.topology.replicas_up(group), error.needed - 1);
  return error;
}

/// Returns the part of the view that a participant needs in order to lock `keys`.
std::shared_ptr<const SiteView> view_of_keys(const SiteView& view,
                                             std::span<const KeyHolder> keys) {
  auto part = std::make_shared<SiteView>(SiteView{view.client});
  for (const KeyHolder& key : keys) {
    if (const KeyVersion* version = find_version(view, key.ref()); version != nullptr) {
      part->keys.push_back(*version);
    }
  }
  sort_versions(part.get());
  return part;
}

}  // namespace

RemoteKeys::RemoteKeys(TermState& term, const ExecuteRequest& request, const LockAge& age,
                       StagedTransaction& staged)
    : term_(term),
      request_(request),
      age_(age),
      id_{term.group(), term.next_number()},
      staged_(staged) {}

RemoteKeys::~RemoteKeys() {
  for (const auto& [group, participant] : participants_) {
    if (participant.steps != 0) {
      send_abort(group);
    }
  }
}

bool RemoteKeys::lacks_majority() const {
  return std::ranges::any_of(
      participants_, [this](const auto& one) { return !is_majority_up(term_.core, one.first); });
}

bool RemoteKeys::uses_any(const std::function<bool(const KeyRef&)>& matches) const {
  return std::ranges::any_of(names_, matches, &KeyHolder::ref);
}

bool RemoteKeys::open(const KeyRef& key) {
  if (const auto known = keys_.find(key.key); known != keys_.end()) {
    return known->second.is_locked;
  }
  names_.emplace_back().assign(key);
  const uint16_t group = term_.core.topology.log_group(key.partition);
  Participant& participant = participants_[group];
  if (participant.requested.empty()) {
    unasked_.push_back(group);
  }
  participant.requested.push_back(names_.back().ref());
  keys_.emplace(participant.requested.back().key, Key{&participant, group});
  return false;
}

void RemoteKeys::send_locks() {
  KINDRED_ASSERT(is_idle(), "A participant has at most one request in flight.");
  for (const uint16_t group : std::exchange(unasked_, {})) {
    TransactionStep step;
    step.kind = TransactionStep::Kind::kLock;
    for (const KeyRef& key : participants_.at(group).requested) {
      step.keys.emplace_back().assign(key);
    }
    send(group, std::move(step));
  }
}

bool RemoteKeys::use(const KeyRef& key) {
  const auto found = keys_.find(key.key);
  if (found == keys_.end()) {
    return false;
  }
  KINDRED_ASSERT(found->second.is_locked, "A transaction must lock a key before using it.");
  found->second.participant->is_used = true;
  found->second.is_used = true;
  return !found->second.is_copied;
}

bool RemoteKeys::precompute(const Operation& operation) {
  if (!result_ && is_idle()) {
    TransactionStep step;
    step.kind = TransactionStep::Kind::kRun;
    send(keys_.at(operation.key.key).group, std::move(step), &operation);
  }
  return result_.has_value();
}

Outcome RemoteKeys::take_result(const KeyRef& key) {
  KINDRED_ASSERT(result_.has_value(), "A procedure precomputes each operation.");
  Dot& written = keys_.at(key.key).written;
  written = std::max(written, result_->dot);
  return *std::exchange(result_, std::nullopt);
}

void RemoteKeys::prepare(bool commits, std::vector<KeyEffect> effects_on_copies,
                         const BlockedClient* blocked) {
  KINDRED_ASSERT(is_idle() && !awaits_locks(),
                 "A transaction prepares only after it has all its locks.");
  // If the transaction writes anywhere, even a participant that only read keeps its locks.
  const bool writes =
      commits &&
      (!effects_on_copies.empty() || !staged_.changes(/*of_copies=*/false).empty() ||
       std::ranges::any_of(participants_ | std::views::values, &Participant::is_written));
  std::map<uint16_t, TransactionStep> steps;
  for (KeyEffect& effect : effects_on_copies) {
    steps[term_.core.topology.log_group(effect.key.partition())].effects.push_back(
        std::move(effect));
  }
  for (auto name = names_.begin(); blocked != nullptr && name != names_.end(); ++name) {
    if (const Key& key = keys_.at(name->ref().key); key.is_used) {
      steps[key.group].keys.push_back(*name);
      steps[key.group].blocked = *blocked;
      term_.blocked.note_participant(blocked->id, key.group);
    }
  }
  for (auto next = participants_.begin(); next != participants_.end();) {
    auto& [group, participant] = *next;
    TransactionStep& step = steps[group];
    if (!participant.is_used) {
      send_abort(group);
      next = participants_.erase(next);
    } else {
      step.kind = writes ? TransactionStep::Kind::kPrepare : TransactionStep::Kind::kValidate;
      if (!participant.is_written && step.effects.empty()) {
        readers_.push_back(group);
      }
      merge_effects({}, &step.effects);
      send(group, std::move(step));
      ++next;
    }
  }
}

DecisionRecord RemoteKeys::take_decision() {
  KINDRED_ASSERT(is_idle() && !error_,
                 "A transaction commits only after all participants have agreed.");
  DecisionRecord decision{id_, request_.id, {}};
  for (const auto& [group, participant] : std::exchange(participants_, {})) {
    decision.participants.push_back(group);
  }
  return decision;
}

uint64_t RemoteKeys::next_expiry_ms() const {
  uint64_t next_ms = UINT64_MAX;
  for (const auto& [name, key] : keys_) {
    next_ms = key.is_used && !key.is_copied ? std::min(next_ms, key.expires_ms) : next_ms;
  }
  return next_ms;
}

void RemoteKeys::add_seen_versions(bool with_writes, std::vector<KeyVersion>* versions) const {
  for (const KeyHolder& name : names_) {
    if (const Key& key = keys_.at(name.ref().key); key.is_used && !key.is_copied) {
      versions->push_back({name, key.context});
      if (with_writes && !key.written.is_zero()) {
        versions->back().context.raise(key.written.actor, key.written.stamp);
      }
    }
  }
}

void RemoteKeys::send(uint16_t group, TransactionStep step, const Operation* operation) {
  Participant& participant = participants_.at(group);
  step.transaction = id_;
  step.number = ++participant.steps;
  step.incarnation = participant.incarnation;
  step.age = age_;
  step.now_ms = staged_.time().now_ms;
  step.tag = request_.tag();
  ExecuteRequest request;
  request.interruptions = request_.interruptions;
  if (operation != nullptr) {
    request.operation = std::make_shared<const OwnedOperation>(*operation);
  } else if (step.kind == TransactionStep::Kind::kPrepare &&
             !std::ranges::contains(readers_, group)) {
    request.replicas = request_.replicas;
    request.synced = request_.synced;
  } else if (step.kind == TransactionStep::Kind::kLock && request_.site != nullptr) {
    request.site = view_of_keys(*request_.site, step.keys);
  }
  const auto then = [this, group, kind = step.kind](const ExecuteReply& reply, Now) {
    --steps_in_flight_;
    if (!error_) {
      on_reply(group, kind, reply);
    }
    if (is_idle() || error_) {
      term_.wake();
    }
  };
  ++steps_in_flight_;
  term_.context.steps.send(id_.home, group, std::move(step), std::move(request), guard_(then));
}

/// Sends an abort without waiting for a reply. A participant that misses it finds out when it next
/// asks for the transaction's status.
void RemoteKeys::send_abort(uint16_t group) {
  TransactionStep step;
  step.kind = TransactionStep::Kind::kAbort;
  step.transaction = id_;
  term_.context.steps.send(id_.home, group, std::move(step), {}, {});
}

void RemoteKeys::on_reply(uint16_t group, TransactionStep::Kind kind, const ExecuteReply& reply) {
  using Kind = TransactionStep::Kind;
  Participant& participant = participants_.at(group);
  has_lost_locks_ = participant.steps > 1 &&
                    (reply.step == nullptr || (reply.step->status != StepReply::Status::kOk &&
                                               reply.outcome->code == OutcomeCode::kOk));
  if (reply.step == nullptr) {
    error_ = reply.status == ExecuteReply::Status::kRefused ? no_majority_error(term_.core, group)
                                                            : failure(OutcomeCode::kLocksLost);
    return;
  }
  const Outcome& outcome = *reply.outcome;
  const bool is_accepted = reply.step->status == StepReply::Status::kOk;
  if (is_accepted && kind == Kind::kRun) {
    participant.is_written = participant.is_written || !outcome.dot.is_zero();
    result_ = outcome;
  } else if (outcome.code != OutcomeCode::kOk) {
    error_ = outcome;
    if (outcome.code == OutcomeCode::kNoQuorumWrite) {
      // The transaction will abort, so report the error that guarantees that nothing was applied.
      error_->code = OutcomeCode::kNoReplicas;
    }
  } else if (!is_accepted || (kind == Kind::kLock && !take_locks(participant, *reply.step))) {
    error_ = failure(OutcomeCode::kLocksLost);
  } else if (kind == Kind::kValidate) {
    participants_.erase(group);
  }
}

bool RemoteKeys::take_locks(Participant& participant, const StepReply& reply) {
  if (reply.keys.size() != participant.requested.size()) {
    return false;
  }
  participant.incarnation = reply.incarnation;
  has_waited_ = has_waited_ || reply.has_waited;
  for (size_t i = 0; i < reply.keys.size(); ++i) {
    const KeyRef& name = participant.requested[i];
    Key& key = keys_.at(name.key);
    key.is_locked = true;
    key.is_copied = reply.keys[i].is_copied;
    key.fingerprint = reply.keys[i].fingerprint;
    key.context = reply.keys[i].context;
    key.expires_ms = reply.keys[i].expires_ms;
    staged_.note_locked(key.context.highest_stamp());
    if (key.is_copied && !staged_.adopt(name, reply.keys[i])) {
      return false;
    }
  }
  locked_keys_ += reply.keys.size();
  participant.requested.clear();
  return true;
}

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

void Decisions::add(DecisionRecord record, const ExecuteRequest& request,
                    std::vector<uint16_t> readers) {
  Decision& decision = track(record, term_.open_index());
  decision.replicas = request.replicas;
  decision.synced = request.synced;
  decision.readers = std::move(readers);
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
  KINDRED_ASSERT(decision.logged_in <= term_.log.entries().committed().index,
                 "Participants learn of a commit only after a majority has stored the decision.");
  TransactionStep step;
  step.kind = TransactionStep::Kind::kCommit;
  step.transaction = decision.record.transaction;
  ExecuteRequest request;
  if (!std::ranges::contains(decision.readers, participant)) {
    request.replicas = decision.replicas;
    request.synced = decision.synced;
  }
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
