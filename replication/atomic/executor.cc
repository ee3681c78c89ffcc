#include "replication/atomic/executor.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/forwarder.h"
#include "replication/atomic/majority.h"
#include "replication/ring/invariant.h"
#include "replication/types/outcome_bytes.h"

namespace kindred {

namespace {

// These bound the size of an entry and the time for which one partition occupies its worker.
constexpr size_t kBatchOperationsMax = 2048;
constexpr size_t kEntryBytesTarget = size_t{512} << 10;
constexpr size_t kLoggedReplyBytesMax = size_t{1} << 20;
/// Replies of reads accumulate outside the limit on entries, so fewer of them are kept.
constexpr size_t kLoggedReadBytesMax = size_t{8} << 10;

size_t reply_bytes_of(const Outcome& outcome) {
  return outcome.value.size() + value_bytes(outcome.state);
}

/// Whether a SET whose first attempt lies below `fence`, if it exists, can be written without
/// taking effect twice. Either nothing was written since the attempt began, or the key holds just
/// its value. Writes up to `reaped` may have left no trace.
bool is_repeat_invisible(const Operation& set, const State& head, Stamp fence, Stamp reaped) {
  if (std::max(head.highest_stamp(), head.never_written() ? reaped : 0) + kFenceWindow <= fence) {
    return true;
  }
  return head.highest_stamp() <= fence && head.siblings.size() == 1 &&
         head.siblings.front().type == kTypeString && head.siblings.front().value == set.value &&
         head.siblings.front().expire_at_ms == set.expire_at_ms;
}

}  // namespace

Executor::Executor(LogContext& context, PartitionLog& log, KeyChecks::IsEligible has_promised,
                   uint64_t time_ms)
    : context_(context),
      log_(log),
      resolve_(resolve_by(context.core.ports)),
      working_set_(context, log, std::move(has_promised)),
      time_ms_(time_ms) {}

void Executor::reply(const Request& request, ExecuteReply::Status status) {
  const ExecuteRequest& message = request.message;
  context_.network.send(
      request.reply_to, log_.partition(),
      ExecuteReply{message.requester, message.id, message.attempt, status,
                   status == ExecuteReply::Status::kDone ? request.outcome : nullptr},
      request.transfer);
}

void Executor::on_request(NodeId from, MessageId transfer, const ExecuteRequest& message,
                          bool is_log_progressing) {
  const auto known = requests_.find(message.id);
  if (known == requests_.end()) {
    return admit(from, transfer, message);
  }
  Request& request = known->second;
  if (message.attempt > request.message.attempt) {
    request.message.attempt = message.attempt;
    request.reply_to = from;
  }
  if (message.operation == nullptr && is_log_progressing) {
    reply(request, ExecuteReply::Status::kInProgress);
  }
}

const Value* Executor::earlier_outcome(const RequestId& id) const {
  const Value* logged = log_.history().find(id);
  if (logged == nullptr) {
    logged = being_logged_.find(id);
  }
  return logged != nullptr ? logged : unlogged_.find(id);
}

void Executor::admit(NodeId from, MessageId transfer, const ExecuteRequest& message) {
  ShardCore& core = context_.core;
  Request arrived;
  arrived.message = message;
  arrived.reply_to = from;
  arrived.transfer = transfer;
  if (message.operation == nullptr) {
    return reply(arrived, ExecuteReply::Status::kMissing);
  }
  const RequestId predecessor{message.id.source, message.after};
  const bool is_early = message.after != 0 && !requests_.contains(predecessor) &&
                        earlier_outcome(predecessor) == nullptr &&
                        !KINDRED_BUG(predecessor_ignored);
  if (is_early || requests_.size() >= core.config.operations_max) {
    return reply(arrived, ExecuteReply::Status::kOutOfOrder);
  }
  Request& request = requests_.emplace(message.id, std::move(arrived)).first->second;
  const Operation& operation = request.operation();
  if (operation.modification == Modification::kProcedure) {
    request.procedure = core.ports.make_procedure(operation);
  }
  is_scan_due_ = is_scan_due_ || operation.kind != OpKind::kModify;
  if (operation.turn() != 0) {
    const uint64_t ticket = context_.make_token(IdKind::kLog, log_.partition());
    held_.emplace(ticket, message.id);
    core.woken_tries.hold(operation.key.hash, operation.turn(), ticket);
  } else {
    queue_.push_back(&request);
  }
}

void Executor::release(uint64_t ticket) {
  if (const auto held = held_.extract(ticket); !held.empty()) {
    queue_.push_back(&requests_.at(held.mapped()));
  }
}

bool Executor::is_batch_full() const {
  return open_operations_ >= kBatchOperationsMax || open_bytes_ >= kEntryBytesTarget;
}

bool Executor::follows_queued(const Request& request) const {
  if (request.message.after == 0) {
    return false;
  }
  const auto predecessor = requests_.find({request.message.id.source, request.message.after});
  return predecessor != requests_.end() && predecessor->second.phase == Phase::kQueued;
}

void Executor::run(Now now) {
  if (working_set_.is_sealing()) {
    return;
  }
  if (!queue_.empty()) {
    working_set_.merge_partition(now);
  }
  if (Request* procedure = running_; procedure != nullptr && run_procedure(*procedure, now)) {
    queue_.erase(std::ranges::find(queue_, procedure));
  }
  const bool scans_all = std::exchange(is_scan_due_, false);
  for (auto next = queue_.begin();
       next != queue_.end() && !is_batch_full() && (running_ == nullptr || scans_all);) {
    next = *next != running_ && try_execute(**next, now) ? queue_.erase(next) : std::next(next);
  }
}

bool Executor::try_execute(Request& request, Now now) {
  if (!request.is_new && !follows_queued(request) && answer_from_history(request)) {
    return true;
  }
  const Operation& operation = request.operation();
  const bool is_procedure = operation.modification == Modification::kProcedure;
  const bool is_executable = operation.kind == OpKind::kRead || operation.kind == OpKind::kSet ||
                             operation.kind == OpKind::kModify;
  if (!is_executable || (is_procedure && request.procedure == nullptr) ||
      operation.key.partition != log_.partition() || operation.key.hint_for != 0) {
    return complete(request, failure(OutcomeCode::kStorageFailed));
  }
  // The keys of all queued requests load in parallel, whatever the requests wait for.
  if (!load_declared_keys(request, now) || follows_queued(request)) {
    return false;
  }
  if (running_ != nullptr && operation.kind != OpKind::kRead) {
    const bool is_atomic = operation.kind == OpKind::kModify || is_procedure;
    const WorkingKey* key = is_atomic ? nullptr : working_set_.find(operation.key);
    if (is_atomic || (key != nullptr && key->is_locked)) {
      const OutcomeCode busy = running_->procedure->busy_error();
      return busy != OutcomeCode::kOk && complete(request, failure(busy));
    }
  }
  if (operation.kind == OpKind::kModify && operation.has_flag(op_flag::kBehindOthers) &&
      context_.core.awaited.has_takers(operation.key.hash)) {
    return complete(request, Outcome{});
  }
  return is_procedure ? running_ == nullptr && run_procedure(request, now)
                      : run_operation(request, now);
}

bool Executor::answer_from_history(Request& request) {
  const RequestId& id = request.message.id;
  request.is_new = true;
  if (KINDRED_BUG(request_ids_ignored) ||
      request.message.purpose == ExecuteRequest::Purpose::kConfirmWrite) {
    return false;
  }
  if (const Value* earlier = earlier_outcome(id); earlier != nullptr) {
    Outcome outcome;
    const bool is_kept = earlier->size() != 0 && decode_outcome(earlier->bytes(), &outcome);
    return complete(request, is_kept ? std::optional(std::move(outcome)) : std::nullopt);
  }
  const bool may_be_forgotten = request.message.is_in_doubt &&
                                id.sequence <= log_.history().horizon().requests &&
                                !KINDRED_BUG(forgotten_request_repeated);
  const bool is_finished =
      log_.history().is_finished(id) || unlogged_.is_finished(id) || being_logged_.is_finished(id);
  return (may_be_forgotten || is_finished) && complete(request, std::nullopt);
}

bool Executor::load_declared_keys(Request& request, Now now) {
  const std::span<const KeyRef> keys = request.procedure != nullptr
                                           ? request.procedure->declared_keys()
                                           : std::span(&request.operation().key, 1);
  const auto use = request.operation().kind == OpKind::kModify ? WorkingSet::Use::kAtomic
                                                               : WorkingSet::Use::kPlain;
  for (size_t i = request.loaded_keys; i < keys.size(); ++i) {
    const KeyRef key = context_.core.placed(keys[i]);
    const WorkingKey* known = running_ != nullptr ? working_set_.find(key) : nullptr;
    const bool is_loaded = key.partition != log_.partition() ||
                           (known != nullptr && known->is_locked) ||
                           working_set_.acquire(key, use, now) != nullptr;
    request.loaded_keys += is_loaded && request.loaded_keys == i ? 1 : 0;
  }
  return request.loaded_keys == keys.size();
}

Outcome Executor::load_failure() const {
  const ShardCore& core = context_.core;
  const size_t needed = Majority(core, log_.partition()).size_for(core.copies_of(log_.partition()));
  Outcome outcome = failure(needed > 1 ? OutcomeCode::kNoQuorumRead : OutcomeCode::kStorageFailed);
  outcome.needed = static_cast<uint8_t>(needed);
  return outcome;
}

/// The clock does not go backwards, unless it was further ahead than two correct clocks can differ.
MutationTime Executor::advance_time(Now now, uint64_t at_least_ms) {
  const ShardCore& core = context_.core;
  time_ms_ = std::clamp<uint64_t>(std::max(time_ms_, at_least_ms), now.cluster_ms,
                                  now.cluster_ms + 2ULL * core.config.clock_error_ms);
  // A lock is free only when it has expired by the clock of its holder's node too.
  const uint64_t skew_ms = std::min<uint64_t>(now.cluster_ms, 2ULL * core.clock_error_ms());
  return {time_ms_, KINDRED_BUG(lock_free_by_own_clock) ? time_ms_ : now.cluster_ms - skew_ms};
}

/// A write that is to be confirmed is at a majority, so a check of its key brings it here.
bool Executor::is_checked(Request& request, Now now) {
  if (request.check == Check::kNotStarted) {
    request.check = Check::kRunning;
    const auto then = [this, id = request.message.id](bool ok, Now) {
      if (const auto waiting = requests_.find(id); waiting != requests_.end()) {
        waiting->second.check = ok ? Check::kPassed : Check::kFailed;
        context_.wake(log_.partition());
      }
    };
    working_set_.check(request.operation().key, then, now);
  }
  return request.check != Check::kRunning;
}

bool Executor::run_operation(Request& request, Now now) {
  const Operation& operation = request.operation();
  const ExecuteRequest::Purpose purpose = request.message.purpose;
  if (purpose == ExecuteRequest::Purpose::kConfirmWrite && !is_checked(request, now)) {
    return false;
  }
  const bool is_atomic = operation.kind == OpKind::kModify;
  WorkingKey* key = working_set_.acquire(
      operation.key, is_atomic ? WorkingSet::Use::kAtomic : WorkingSet::Use::kPlain, now);
  if (key == nullptr) {
    return false;
  }
  if (key->phase == WorkingKey::Phase::kFailed || request.check == Check::kFailed) {
    return complete(request, load_failure());
  }
  if (is_atomic && purpose == ExecuteRequest::Purpose::kExecute &&
      is_large_operation(context_.core, operation, key->current)) {
    request.procedure = std::make_unique<SingleOperation>(operation);
    return run_procedure(request, now);
  }
  ++context_.core.metrics.leader_requests;
  if (operation.kind == OpKind::kRead) {
    // What has expired by the reader's clock must stay expired.
    const MutationTime time = advance_time(now, stamp_unix_ms(request.message.id.sequence));
    return complete(request, key->current.run(
                                 operation, staging_context(context_.core, operation.key,
                                                            working_set_.actor(), time, resolve_)));
  }
  if (purpose != ExecuteRequest::Purpose::kExecute) {
    return complete(request, order_plain_write(request, *key, now));
  }
  if (is_atomic) {
    working_set_.note_read(*key);
  }
  return complete(request, write(operation, *key, 0, now));
}

/// Gives a write that went to the replicas directly its place among the atomic requests. A SET has
/// taken effect if a request has read it, or if it is the key's latest write and no request is
/// running that has read an earlier one.
std::optional<Outcome> Executor::order_plain_write(const Request& request, WorkingKey& key,
                                                   Now now) {
  const Dot& dot = request.message.dot;
  Outcome outcome;
  outcome.dot = dot;
  outcome.applied = working_set_.has_observed(dot) && !KINDRED_BUG(observed_set_repeated);
  if (request.message.purpose == ExecuteRequest::Purpose::kConfirmWrite) {
    outcome.applied = outcome.applied || key.current.highest_dot() <= dot;
    return outcome;
  }
  if (outcome.applied) {
    return outcome;
  }
  // A dot without an actor is a fence, and the SET may have any dot in the window below it.
  const bool is_safe = dot.actor == 0
                           ? is_repeat_invisible(request.operation(), key.current.head(), dot.stamp,
                                                 context_.core.stamp_floor(log_.partition()))
                           : dot.stamp > log_.history().horizon().sets;
  if (!is_safe) {
    outcome.dot = {};  // The leader cannot tell whether the SET was read, and leaves it alone.
    return outcome;
  }
  Operation set = request.operation();
  const Stamp above = std::max(dot.stamp, static_cast<Stamp>(std::exchange(set.integer, 0)));
  return write(set, key, above, now);
}

Outcome Executor::write(const Operation& operation, WorkingKey& key, Stamp above, Now now) {
  require(!key.is_locked, "only the running procedure writes the keys that it has opened");
  ShardCore& core = context_.core;
  StagingContext staging =
      staging_context(core, operation.key, working_set_.actor(), advance_time(now), resolve_);
  staging.stamp_above = std::max(staging.stamp_above, above);
  working_set_.note_write(key);
  // A small write of elements cannot exceed the size limits, and is faster without a snapshot to
  // return to.
  const bool may_be_large = operation.value.size() >= kLargeValueBytes ||
                            operation.modification != Modification::kElements;
  const StagedKey before = may_be_large ? key.current : StagedKey();
  Outcome outcome = key.current.run(operation, staging);
  if (outcome.dot.is_zero()) {
    return outcome;
  }
  const size_t bytes =
      may_be_large && !key.current.is_large() ? key.current.value_bytes() : operation.value.size();
  if (const OutcomeCode error = working_set_.size_error(bytes); error != OutcomeCode::kOk) {
    key.current = before;
    return failure(error);
  }
  open_bytes_ += bytes;
  core.clock.observe(now.cluster_ms, outcome.dot.stamp);
  return outcome;
}

bool Executor::run_procedure(Request& request, Now now) {
  if (running_ == nullptr) {
    running_ = &request;
    is_suspended_ = false;
    transaction_.emplace(context_, working_set_, log_.partition(), advance_time(now), resolve_);
    ++context_.core.metrics.leader_requests;
  }
  require(running_ == &request, "a partition runs one procedure at a time");
  Outcome outcome;
  auto status = Procedure::Status::kWaitsForKeys;
  while (status == Procedure::Status::kWaitsForKeys && !is_suspended_ &&
         transaction_->prepare(now)) {
    is_suspended_ = true;  // The procedure may ask to be woken before it returns.
    status = request.procedure->resume(*transaction_, &outcome);
    is_suspended_ = is_suspended_ && status == Procedure::Status::kSuspended;
  }
  if (transaction_->has_failed()) {
    outcome = load_failure();
  } else if (status == Procedure::Status::kCommit) {
    open_bytes_ += transaction_->written_bytes();
    if (const OutcomeCode error = transaction_->commit(); error != OutcomeCode::kOk) {
      outcome = failure(error);
    }
  } else if (status != Procedure::Status::kRollback) {
    return false;
  }
  open_operations_ += transaction_->operations();
  request.procedure.reset();
  transaction_.reset();
  running_ = nullptr;
  return complete(request, std::move(outcome));
}

bool Executor::complete(Request& request, std::optional<Outcome> outcome) {
  require(request.phase == Phase::kQueued, "a request is executed once");
  request.phase = Phase::kExecuted;
  if (outcome) {
    open_bytes_ += reply_bytes_of(*outcome);
    request.outcome = std::make_shared<const Outcome>(std::move(*outcome));
  }
  ++open_operations_;
  open_.push_back(request.message.id);
  return true;
}

Executor::Batch Executor::seal(Now now) {
  const LogPosition last = log_.entries().last();
  auto entry = std::make_shared<LogEntry>();
  entry->position = {log_.promise().term, last.index + 1};
  entry->previous_term = last.term;
  working_set_.seal(entry.get());
  const bool is_logged = !entry->effects.empty() || !entry->observed_sets.empty();
  if (is_logged) {
    being_logged_ = std::exchange(unlogged_, {});
    entry->replies = being_logged_.replies();
  }
  for (const RequestId& id : open_) {
    Request& request = requests_.at(id);
    request.phase = Phase::kSealed;
    entry->must_sync = entry->must_sync || request.message.synced > 0;
    const bool may_write = is_logged && request.operation().kind != OpKind::kRead;
    const bool is_kept =
        request.outcome != nullptr && reply_bytes_of(*request.outcome) <=
                                          (may_write ? kLoggedReplyBytesMax : kLoggedReadBytesMax);
    entry->replies.push_back({id, request.message.finished_below,
                              is_kept ? Value::taken(encode_outcome(*request.outcome)) : Value()});
  }
  if (!is_logged) {
    unlogged_.add(entry->replies, {}, now);
  }
  open_operations_ = open_bytes_ = 0;
  return {is_logged ? std::move(entry) : nullptr, std::exchange(open_, {})};
}

void Executor::answer(const RequestId& id, std::optional<Outcome> error) {
  const auto answered = requests_.extract(id);
  Request& request = answered.mapped();
  require(request.phase == Phase::kSealed, "only a replicated request is answered");
  if (error) {
    request.outcome = std::make_shared<const Outcome>(std::move(*error));
  }
  reply(request,
        request.outcome != nullptr ? ExecuteReply::Status::kDone : ExecuteReply::Status::kUnknown);
}

bool Executor::uses_any(const std::function<bool(const KeyRef&)>& matches) const {
  return working_set_.is_writing_any(matches) ||
         std::ranges::any_of(requests_,
                             [&](const auto& one) { return matches(one.second.operation().key); });
}

void Executor::resign() {
  for (auto& [id, request] : requests_) {
    request.procedure.reset();
    reply(request, request.phase == Phase::kSealed ? ExecuteReply::Status::kDeposed
                                                   : ExecuteReply::Status::kRefused);
  }
}

}  // namespace kindred
