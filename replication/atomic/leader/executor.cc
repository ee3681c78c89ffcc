#include "replication/atomic/leader/executor.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/ports/pipeline_status.h"
#include "replication/types/hash/hash.h"
#include "replication/types/outcome_bytes.h"

namespace kindred::atomic {

namespace {

constexpr size_t kLoggedReplyBytesMax = size_t{1} << 20;
/// The maximum size of a read's reply that is kept for retries. It is lower than for writes,
/// because replies from many read-only batches can accumulate in one log entry.
constexpr size_t kLoggedReadBytesMax = size_t{8} << 10;

size_t reply_bytes_of(const Outcome& outcome) {
  return outcome.value.size() + value_bytes(outcome.state);
}

/// kNotAReplica returns a request to its sender unexecuted.
bool stops_successor(const Outcome& outcome) {
  return stops_pipeline(outcome.code) || outcome.code == OutcomeCode::kNotAReplica;
}

/// Returns false for small writes to a collection, which cannot exceed the size limits.
bool may_be_oversized(const Operation& operation) {
  return operation.value.size() >= kLargeValueBytes ||
         operation.modification != Modification::kCommand;
}

bool is_read_before_flush(const Operation& operation) {
  return operation.kind == OpKind::kRead && operation.has_flag(op_flag::kBeforeFlush);
}

/// A migration drains the requests of clients, but the writes of maintenance can arrive later.
/// Copying their result would supersede what the same writer has since written at the new location.
bool maintains_closed_key(const Operation& operation, const membership::ClusterConfig& cluster) {
  return cluster.key_migration.is_under_way() &&
         (operation.modification == Modification::kRemoveExpiredFields ||
          operation.modification == Modification::kTidyCounters) &&
         keys_closed_for_migration(cluster)(operation.key);
}

}  // namespace

Executor::Executor(LogContext& context, GroupLog& log, DirectWriteWatch& direct_writes,
                   KeyChecks::IsEligible has_promised)
    : term_(context, log, direct_writes, std::move(has_promised)), decisions_(term_) {}

void Executor::reply(const Request& request, ExecuteReply::Status status) {
  const ExecuteRequest& message = request.message;
  const bool is_done = status == ExecuteReply::Status::kDone;
  term_.context.network.send(
      request.reply_to, term_.group(),
      ExecuteReply{message.requester, message.id, message.attempt, status,
                   is_done ? request.outcome : nullptr, is_done ? request.step_reply : nullptr,
                   is_done ? request.versions : std::vector<KeyVersion>(), message.interruptions},
      request.transfer);
}

void Executor::on_request(NodeId from, MessageId transfer, const ExecuteRequest& message,
                          bool is_log_progressing, Now now) {
  const auto known = requests_.find(message.id);
  if (known == requests_.end()) {
    return admit(from, transfer, message, now);
  }
  Request& request = known->second;
  if (message.attempt > request.message.attempt) {
    request.message.attempt = message.attempt;
    request.reply_to = from;
  }
  Blocking& blocking = request.message.blocking;
  blocking.has_waited |= message.blocking.has_waited;
  if (message.blocking.stop > blocking.stop) {
    blocking.stop = message.blocking.stop;
    term_.blocked.resume(message.id);
  }
  if (request.is_parked && blocking.stop == WaitStop::kNone) {
    reply(request, ExecuteReply::Status::kParked);
  } else if (message.is_query() && is_log_progressing) {
    reply(request, ExecuteReply::Status::kInProgress);
  }
}

const Value* Executor::earlier_outcome(const RequestId& id) const {
  const auto& kept = term_.log.transactions().kept_replies();
  if (const auto found = kept.find(id); found != kept.end()) {
    return &found->second.record->outcome;
  }
  const Value* logged = term_.log.history().find(id);
  if (logged == nullptr) {
    logged = being_logged_.find(id);
  }
  return logged != nullptr ? logged : unlogged_.find(id);
}

/// The request must be unanswered or have a recorded reply.
bool Executor::may_have_failed(const RequestId& id) const {
  if (const auto unanswered = requests_.find(id); unanswered != requests_.end()) {
    return unanswered->second.stops_successor;
  }
  const Value& recorded = *earlier_outcome(id);
  if (recorded.size() == 0) {
    // The reply was too large to record, or a leader could not tell whether there had been one.
    return id.sequence <= term_.log.history().horizon();
  }
  Outcome outcome;
  std::vector<KeyVersion> versions;
  return !types::decode_logged_reply(recorded.bytes(), &outcome, &versions) ||
         stops_successor(outcome);
}

void Executor::admit(NodeId from, MessageId transfer, const ExecuteRequest& message, Now now) {
  core::ShardCore& core = term_.core;
  Request arrived;
  arrived.message = message;
  arrived.reply_to = from;
  arrived.transfer = transfer;
  arrived.arrived_us = now.mono_us;
  if (message.is_query()) {
    return reply(arrived, ExecuteReply::Status::kMissing);
  }
  if (message.step == nullptr || message.step->kind == TransactionStep::Kind::kLock) {
    arrived.ticket = term_.direct_writes.admit(now);
  }
  if (message.step != nullptr) {
    // Only a transaction's first message creates its participant.
    if (message.step->kind == TransactionStep::Kind::kLock && message.step->number == 1 &&
        message.grouping == core.topology.log_groups().epoch &&
        core.topology.cluster().barrier == 0) {
      participants_.try_emplace(message.step->transaction, term_, *message.step, now);
    }
    if (message.step->kind == TransactionStep::Kind::kRecall) {
      term_.blocked.recall(message.step->transaction.home);
    }
    return concurrent_.push_back(&requests_.emplace(message.id, std::move(arrived)).first->second);
  }
  if (message.blocking.ticket != 0) {
    term_.roll_call.note_node(message.requester);
  }
  const RequestId predecessor{message.id.source, message.after};
  const bool is_early = message.after != 0 && !requests_.contains(predecessor) &&
                        earlier_outcome(predecessor) == nullptr;
  if (is_early || requests_.size() >= core.config.operations_max) {
    return reply(arrived, ExecuteReply::Status::kOutOfOrder);
  }
  arrived.is_stopped = message.after != 0 && message.is_conditional && may_have_failed(predecessor);
  Request& request = requests_.emplace(message.id, std::move(arrived)).first->second;
  const Operation& operation = request.operation();
  if (operation.modification == Modification::kProcedure) {
    const RequestScope scope(operation.tag);
    request.procedure = message.is_exhausted() ? nullptr : core.ports.make_procedure(operation);
    if (request.procedure != nullptr) {
      core.completed_procedures.set(request.procedure->position(), /*is_completed=*/false);
    }
  } else {
    request.site_writes = term_.site_writes_for(message);
  }
  queue_.push_back(&request);
}

bool Executor::follows_queued(const Request& request) const {
  if (request.message.after == 0) {
    return false;
  }
  const auto predecessor = requests_.find({request.message.id.source, request.message.after});
  return predecessor != requests_.end() && predecessor->second.phase == Phase::kQueued;
}

void Executor::run(LogIndex relog_through, bool is_handing_over, Now now) {
  // Until then, the log may hold writes and prepared transactions that this leader has not seen.
  KINDRED_ASSERT(
      term_.log.entries().committed().term == term_.log.promise().term,
      "A leader executes requests only after it has committed an entry of its own term.");
  term_.expiries.publish();
  if (term_.working_set.is_sealing()) {
    return;
  }
  if (!std::exchange(is_restored_, true)) {
    // Lock the keys of the transactions that earlier leaders prepared, before any other lock is
    // taken.
    for (const auto& [id, logged] : term_.log.transactions().prepared()) {
      // Replace any Participant that a duplicate of the transaction's first message has created.
      participants_.erase(id);
      participants_.try_emplace(id, term_, logged);
    }
    decisions_.restore();
  }
  if (!queue_.empty() || !concurrent_.empty() || term_.working_set.merges_early()) {
    term_.working_set.merge_partitions(now);
  }
  term_.working_set.release_applied();
  std::erase_if(commit_delays_, [this](const auto& one) { return !is_any_pending(one.second); });
  for (auto next = participants_.begin(); next != participants_.end();) {
    next->second.run(relog_through, now);
    note_commit_delays(next->first, now.mono_us);
    next = next->second.has_ended() ? participants_.erase(next) : std::next(next);
  }
  if (!is_handing_over) {
    if (!term_.blocked.empty() || term_.blocked.has_changed()) {
      serve_blocked(now);
    }
    run_concurrent(now);
    run_queue(now);
    if (term_.roll_call.is_open() && term_.core.topology.cluster().barrier == 0) {
      term_.roll_call.run(are_all_placed(), now);
    }
    kept_replies_.run(relog_through, now);
  }
  decisions_.run(relog_through, now);
}

/// Returns false while a client that has waited before may lack a place.
bool Executor::are_all_placed() const {
  const auto is_blocked = [](const Request* one) { return one->message.blocking.has_waited; };
  return std::ranges::none_of(queue_, is_blocked) && std::ranges::none_of(concurrent_, is_blocked);
}

void Executor::run_concurrent(Now now) {
  for (auto next = concurrent_.begin(); next != concurrent_.end() && !term_.batch.is_full();) {
    Request& request = **next;
    const RequestScope scope(request.message.tag());
    const bool is_executed = !term_.direct_writes.serve(request.ticket) ? false
                             : request.message.step != nullptr          ? run_step(request, now)
                             : request.run != nullptr         ? run_procedure(request, now)
                             : request.large_write != nullptr ? finish_large_write(request)
                             : request.background             ? finish_background(request, now)
                                                              : run_operation(request, now);
    next = is_executed ? concurrent_.erase(next) : std::next(next);
    if (term_.blocked.has_changed()) {
      serve_blocked(now);
    }
  }
}

/// Runs the requests of the blocked clients whose turn has come. They join the batch of the write
/// even if it counts as full, unless their replies are very large.
void Executor::serve_blocked(Now now) {
  constexpr size_t kBatchBytesMax = size_t{8} << 20;
  do {
    for (const BlockedClients::Call& call : term_.blocked.take_calls(now)) {
      take_call(call, now);
    }
  } while (term_.blocked.has_changed() && term_.batch.bytes < kBatchBytesMax);
}

void Executor::take_call(const BlockedClients::Call& call, Now now) {
  using Kind = BlockedClients::Call::Kind;
  const auto found = requests_.find(call.request);
  if (found == requests_.end()) {
    return;
  }
  Request& request = found->second;
  if (call.kind == Kind::kCancel) {
    request.message.blocking.has_waited = true;
    request.message.blocking.stop = WaitStop::kAtOnce;
  }
  if (!std::exchange(request.is_parked, false)) {
    return;  // It is under way, and run_procedure() will notice.
  }
  if (call.kind == Kind::kRenew) {
    Outcome waiting;
    waiting.is_waiting = true;
    complete(request, std::move(waiting));
    return;
  }
  const RequestScope scope(request.message.tag());
  request.procedure = term_.core.ports.make_procedure(request.operation());
  request.arrived_us = now.mono_us;
  if (term_.batch.has_large_write || !try_execute(request, now)) {
    request.is_concurrent ? concurrent_.push_back(&request) : queue_.push_front(&request);
  }
}

void Executor::tick(Now now) {
  term_.blocked.tick(now);
  if (!term_.working_set.is_eviction_due(now)) {
    return;
  }
  for (const Request* request : queue_) {
    for (const KeyRef& key : request->declared_keys()) {
      term_.working_set.keep(key);
    }
  }
  term_.working_set.evict(now);
}

void Executor::run_queue(Now now) {
  for (auto next = queue_.begin(); next != queue_.end() && !term_.batch.is_full();) {
    const auto position = next++;
    if (try_execute(**position, now)) {
      queue_.erase(position);
    } else if ((*position)->is_concurrent) {
      concurrent_.splice(concurrent_.end(), queue_, position);
    }
    if (term_.blocked.has_changed()) {
      serve_blocked(now);
    }
  }
}

bool Executor::try_execute(Request& request, Now now) {
  if (!request.is_new && !follows_queued(request) && answer_from_history(request)) {
    return true;
  }
  const Operation& operation = request.operation();
  const RequestScope scope(operation.tag);
  if (request.message.is_exhausted()) {
    // Once the history has shown that no attempt was logged, it is certain that none took effect.
    return request.is_new && complete(request, failure(OutcomeCode::kInterrupted));
  }
  if (request.is_stopped || request.message.grouping != term_.core.topology.log_groups().epoch) {
    // The key may have left this group, or the predecessor has failed. Once the history has shown
    // that the request was not executed here, it returns to its sender, as does the rest of the
    // pipeline.
    return request.is_new && complete(request, failure(OutcomeCode::kNotAReplica));
  }
  const bool is_procedure = operation.modification == Modification::kProcedure;
  const bool is_executable = operation.kind == OpKind::kRead || operation.kind == OpKind::kSet ||
                             operation.kind == OpKind::kModify;
  if (!is_executable || (is_procedure && request.procedure == nullptr) ||
      term_.core.topology.with_partition(operation.key).partition != operation.key.partition ||
      term_.core.topology.log_group(operation.key.partition) != term_.group() ||
      operation.key.hint_for != 0) {
    return complete(request, failure(OutcomeCode::kStorageFailed));
  }
  if (request.message.blocking.ticket != 0 && is_procedure) {
    if (!std::exchange(request.is_attached, true)) {
      term_.blocked.attach(request.message, now);
    }
    if (request.message.blocking.is_cancelled()) {
      return complete(request, Outcome{});
    }
  }
  if (!term_.log.are_sources_released() ||
      (term_.core.topology.cluster().barrier != 0 && !is_read_before_flush(operation))) {
    // A source may be waiting for a transaction in doubt, and a barrier's owner may have failed.
    // Refuse the request before it times out, so that its client knows that nothing was applied.
    return request.is_new &&
           now.mono_us > request.arrived_us + term_.context.request_timeout_us() / 2 &&
           complete(request, failure(OutcomeCode::kKeyInDoubt));
  }
  if ((is_procedure && term_.context.pause) || !term_.direct_writes.serve(request.ticket)) {
    return false;
  }
  if (request.site_writes != nullptr) {
    const SiteWrites::Status status = request.site_writes->obtain(operation.key, now);
    if (status != SiteWrites::Status::kStored) {
      return status == SiteWrites::Status::kFailed && !follows_queued(request) &&
             complete(request, term_.load_failure());
    }
  }
  // Start loading the keys before checking whether the request must wait, so that the loads of all
  // queued requests overlap.
  if (!load_declared_keys(request, now) || !may_write(request, now) || follows_queued(request)) {
    return false;
  }
  return is_procedure ? run_procedure(request, now) : run_operation(request, now);
}

/// Returns false while a write must wait, so that its keys' blocked clients can join its batch.
bool Executor::may_write(const Request& request, Now now) {
  if (term_.roll_call.is_open() && request.operation().kind == OpKind::kModify &&
      !request.message.blocking.has_waited) {
    return false;
  }
  if (term_.blocked.empty() || request.is_attached || request.operation().kind == OpKind::kRead) {
    return true;
  }
  bool is_admitted = true;
  for (const KeyRef& key : request.declared_keys()) {
    is_admitted &= term_.blocked.admits_write(key, request.arrived_us, now);
  }
  return is_admitted;
}

bool Executor::answer_from_history(Request& request) {
  const RequestId& id = request.message.id;
  request.is_new = true;
  if (const Value* earlier = earlier_outcome(id); earlier != nullptr) {
    Outcome outcome;
    const bool is_kept = earlier->size() != 0 &&
                         types::decode_logged_reply(earlier->bytes(), &outcome, &request.versions);
    request.stops_successor = !is_kept && id.sequence <= term_.log.history().horizon();
    return complete(request, is_kept ? std::optional(std::move(outcome)) : std::nullopt);
  }
  // If a blocking request had consumed anything, its reply would still be in the log.
  const Stamp horizon = request.message.blocking.ticket != 0 ? term_.log.replies_lost_through()
                                                             : term_.log.history().horizon();
  const bool may_be_forgotten = request.message.is_in_doubt && id.sequence <= horizon;
  const bool is_finished = term_.log.history().is_finished(id) || unlogged_.is_finished(id) ||
                           being_logged_.is_finished(id);
  request.stops_successor = may_be_forgotten || is_finished;
  return (may_be_forgotten || is_finished) && complete(request, std::nullopt);
}

bool Executor::load_declared_keys(Request& request, Now now) {
  const std::span<const KeyRef> keys = request.declared_keys();
  const auto use = request.operation().kind == OpKind::kModify ? WorkingSet::Use::kAtomic
                                                               : WorkingSet::Use::kPlain;
  for (size_t i = request.loaded_keys; i < keys.size(); ++i) {
    const KeyRef key = term_.core.topology.with_partition(keys[i]);
    WorkingKey* own = term_.core.topology.log_group(key.partition) == term_.group()
                          ? &term_.working_set.get(key)
                          : nullptr;
    const bool is_loaded = own == nullptr || own->lock.holder != nullptr ||
                           term_.working_set.make_ready(*own, use, now);
    request.loaded_keys += is_loaded && request.loaded_keys == i ? 1 : 0;
  }
  return request.loaded_keys == keys.size();
}

/// Returns true if the request must wait because another request has locked its key. A write always
/// queues for the lock. A read waits only if the lock holder may already have committed in another
/// group, if the key is reserved for blocked clients, or if the read has queued for the lock in
/// order to record an expiry.
bool Executor::awaits_lock(Request& request, WorkingKey& key, Now now) {
  if (key.lock.holder == nullptr) {
    return false;
  }
  if (request.operation().kind == OpKind::kRead && request.lock == nullptr && !key.is_reserved) {
    return key.prepared.has_value();
  }
  return !acquire_lock(request, key, now);
}

/// Records what has expired in the request's key, and returns true if the request must wait for
/// that. The holder of the key's lock goes first, because it may extend the TTL.
bool Executor::awaits_expiry(Request& request, WorkingKey& key, Now now) {
  const Operation& operation = request.operation();
  // A SET does not look at the key, maintenance must find the key as it expects it, and nothing may
  // be written behind a barrier.
  if (operation.kind == OpKind::kSet || is_read_before_flush(operation) ||
      operation.modification == Modification::kEvict ||
      operation.modification == Modification::kRemoveExpiredFields) {
    return false;
  }
  const types::DueExpiry due =
      term_.expiries.due(operation.key, key.current, now.cluster_ms, operation.flags);
  // Only WATCH waits for all fields, however many have expired at once.
  const bool needs_all = operation.has_flag(op_flag::kWantFingerprint);
  if (due == types::DueExpiry::kNone ||
      (due == types::DueExpiry::kFields && request.has_removed_fields && !needs_all)) {
    return false;
  }
  if (key.lock.holder != nullptr && !acquire_lock(request, key, now)) {
    return true;
  }
  types::StagedKey changed = key.current;
  const std::optional<Outcome> outcome =
      term_.expiries.run(due, operation.key, term_.staging_for(operation.key, term_.time_at(now)),
                         &changed, &request.background);
  request.has_removed_fields = due == types::DueExpiry::kFields;
  if (!outcome) {
    request.is_removing_fields = true;
    open_key(request, key, now);
    return true;
  }
  term_.expiries.commit(key, std::move(changed), *outcome);
  const bool goes_on = needs_all && outcome->detail_as<FieldRemoval>().may_have_more;
  if (goes_on) {
    term_.wake();
  }
  return goes_on;
}

bool Executor::acquire_lock(Request& request, WorkingKey& key, Now now) {
  if (request.lock == nullptr) {
    request.lock = std::make_unique<LockOwner>(term_.context, term_.group(),
                                               term_.age_for(request.message, now));
  }
  return request.lock->acquire(key.lock);
}

bool Executor::run_operation(Request& request, Now now) {
  const Operation& operation = request.operation();
  const bool is_atomic = operation.kind == OpKind::kModify;
  WorkingKey& key = term_.working_set.get(operation.key);
  if (awaits_lock(request, key, now)) {
    request.is_concurrent = true;
    const OutcomeCode error = key.lock.holder->error_for_waiters();
    return error != OutcomeCode::kOk && complete(request, failure(error));
  }
  const core::DamagedKeys& damage = term_.core.store.damage();
  if (request.awaits_repair && damage.is_repairing(operation.key.hash)) {
    return false;
  }
  if (std::exchange(request.awaits_repair, false) && key.phase == WorkingKey::Phase::kFailed) {
    term_.working_set.unload(key);
  }
  if (!term_.working_set.make_ready(
          key, is_atomic ? WorkingSet::Use::kAtomic : WorkingSet::Use::kPlain, now)) {
    return false;
  }
  if (key.phase == WorkingKey::Phase::kFailed) {
    request.awaits_repair = damage.is_repairing(operation.key.hash);
    return !request.awaits_repair && complete(request, term_.load_failure(operation.key.hash));
  }
  if (awaits_expiry(request, key, now)) {
    request.is_concurrent = true;
    return false;
  }
  ++term_.core.metrics.leader_requests;
  return operation.kind == OpKind::kRead ? run_read(request, key, now)
                                         : run_write(request, key, now);
}

/// A read that continues in the background needs no lock, because it works on a snapshot.
bool Executor::run_read(Request& request, WorkingKey& key, Now now) {
  const Operation& operation = request.operation();
  if (request.read_digest != 0 && request.read_digest != key.current.digest()) {
    // The read is being repeated after a repair, and could see writes that follow it in a pipeline.
    return complete(request, term_.load_failure());
  }
  const types::StagingContext staging = term_.staging_for(operation.key, term_.time_at(now));
  request.read_ms = staging.time.now_ms;
  if (std::optional<Outcome> outcome = try_operation(term_, operation, staging, &key.current)) {
    return complete(request, std::move(outcome));
  }
  request.lock.reset();
  request.is_concurrent = true;
  request.read_digest = key.current.is_large() ? key.current.digest() : 0;
  request.background.emplace(term_, operation, staging, key.current);
  return false;
}

bool Executor::run_write(Request& request, WorkingKey& key, Now now) {
  const Operation& operation = request.operation();
  KINDRED_ASSERT(!key.is_open, "Only the holder of its lock writes an open key.");
  KINDRED_ASSERT(key.lock.holder == nullptr || key.lock.holder == request.lock.get(),
                 "A write waits while another request has locked its key.");
  if (operation.modification == Modification::kEvict &&
      !is_evictable(term_.core.topology.cluster().keyspaces, operation.key.key)) {
    return complete(request, Outcome{});  // The requester did not know of the opt-out yet.
  }
  if (maintains_closed_key(operation, term_.core.topology.cluster())) {
    return complete(request, Outcome{});
  }
  const types::StagingContext staging = term_.staging_for(operation.key, term_.time_at(now));
  // A key that is already in the batch is changed in place, unless the write may have to be undone.
  const bool needs_snapshot = !key.is_in_batch || may_be_oversized(operation);
  types::StagedKey changed = needs_snapshot ? key.current : std::move(key.current);
  if (std::optional<Outcome> outcome = try_operation(term_, operation, staging, &changed)) {
    return accept_write(request, key, std::move(changed), std::move(*outcome), needs_snapshot, now);
  }
  key.current = std::move(changed);
  open_key(request, key, now);
  request.background.emplace(term_, operation, staging, key.current);
  return false;
}

/// Lets a write continue later, while other requests run.
void Executor::open_key(Request& request, WorkingKey& key, Now now) {
  const bool is_locked = acquire_lock(request, key, now);
  KINDRED_ASSERT(is_locked, "A write runs only while no other request has locked its key.");
  key.is_open = request.is_concurrent = true;
}

bool Executor::finish_background(Request& request, Now now) {
  const Operation& operation = request.operation();
  if (!request.background->is_done()) {
    if (operation.modification == Modification::kCommand &&
        operation.value.size() >= kLargeRecordBytes) {
      term_.core.large.note_progress(kVeryLargeProgressId);
    }
    return false;
  }
  const bool has_removed_fields = std::exchange(request.is_removing_fields, false);
  const bool writes = operation.kind != OpKind::kRead || has_removed_fields;
  WorkingKey& key = term_.working_set.get(operation.key);
  if (writes) {
    key.is_open = false;
    term_.wake();  // Reads that wait for the key to be reloaded are not in the lock's queue.
  }
  if (request.background->has_failed()) {
    term_.working_set.release_later(key);
    request.background.reset();
    request.awaits_repair = term_.core.store.damage().is_repairing(operation.key.hash);
    return !request.awaits_repair && complete(request, term_.load_failure(operation.key.hash));
  }
  types::StagedKey changed;
  Outcome outcome = request.background->take(&changed);

  request.background.reset();
  if (has_removed_fields) {
    term_.expiries.commit(key, std::move(changed), outcome);
    return run_operation(request, now);
  }
  return writes ? accept_write(request, key, std::move(changed), std::move(outcome),
                               /*has_base=*/true, now)
                : complete(request, std::move(outcome));
}

/// Adds an executed write to the batch, or starts a LargeWrite. If the result is too large to
/// store, the request fails. `has_base` says whether `key` still holds its state before the write.
bool Executor::accept_write(Request& request, WorkingKey& key, types::StagedKey changed,
                            Outcome outcome, bool has_base, Now now) {
  const Operation& operation = request.operation();
  OutcomeCode error = OutcomeCode::kOk;
  if (!outcome.dot.is_zero()) {
    const size_t bytes =
        may_be_oversized(operation) && !(changed.is_large() && key.current.is_large())
            ? changed.value_bytes()
            : operation.value.size();
    error = term_.working_set.size_error(bytes);
    term_.core.clock.observe(now.cluster_ms, outcome.dot.stamp);
    if (error == OutcomeCode::kOk && has_base &&
        LargeWrite::is_needed(term_.core.config, key.current, changed, bytes)) {
      open_key(request, key, now);
      request.outcome = std::make_shared<const Outcome>(std::move(outcome));
      request.large_write = std::make_unique<LargeWrite>(
          term_, std::vector<LargeWrite::Change>{{&key, std::move(changed)}});
      return finish_large_write(request);
    }
    term_.batch.bytes += error == OutcomeCode::kOk ? bytes : 0;
  }
  if (operation.kind == OpKind::kModify) {
    term_.working_set.note_read(key);
  }
  term_.working_set.note_write(key);
  if (error != OutcomeCode::kOk) {
    return complete(request, failure(error));
  }
  key.current = std::move(changed);
  return complete(request, std::move(outcome));
}

bool Executor::finish_large_write(Request& request) {
  const LargeWrite::Status status = request.large_write->advance();
  if (status == LargeWrite::Status::kWaiting) {
    return false;
  }
  const Operation& operation = request.operation();
  WorkingKey& key = term_.working_set.get(operation.key);
  key.is_open = false;
  if (status == LargeWrite::Status::kFailed) {
    term_.working_set.release_later(key);
    return complete(request, request.large_write->error(operation.key.hash));
  }
  if (operation.kind == OpKind::kModify) {
    term_.working_set.note_read(key);
  }
  return complete(request, std::nullopt);
}

bool Executor::runs_long_operation(Now now) const {
  const auto has_started = [](const Request* request) {
    return request->background || request->run != nullptr || request->large_write != nullptr;
  };
  if (term_.fragments.is_active() && term_.log.is_suitable_leader()) {
    return true;
  }
  return std::ranges::any_of(concurrent_, has_started) &&
         term_.core.peers.is_progressing(LargeRecordPorts::kAnyKey, now);
}

bool Executor::run_procedure(Request& request, Now now) {
  std::optional<LockAge> turn;
  if (request.is_attached && !request.has_begun()) {
    if (request.message.blocking.is_cancelled()) {
      return complete(request, Outcome{});
    }
    turn = request.has_turn ? std::nullopt : term_.blocked.take_turn(request.message);
    request.has_turn |= turn.has_value();
  }
  if (request.run == nullptr) {
    request.run =
        std::make_unique<ProcedureRun>(term_, request.message, std::move(request.procedure),
                                       turn ? *turn : term_.age_for(request.message, now), now);
    ++term_.core.metrics.leader_requests;
  } else if (turn) {
    request.run->restart_as(*turn);
  }
  std::optional<Outcome> outcome = request.run->advance(decisions_, now);

  if (ProcedureAttempt* attempt = request.run->attempt(); attempt != nullptr) {
    request.age = attempt->locks().procedure_age(request.message.interruptions != 0);
  }
  request.is_concurrent = true;  // If it has not ended, it blocks only the keys that it has locked.
  if (outcome && outcome->code == OutcomeCode::kOk && request.message.site != nullptr) {
    request.versions = request.run->attempt()->seen_versions();
  }
  return outcome && (outcome->is_waiting ? finish_unserved(request, std::move(*outcome))
                                         : complete(request, std::move(outcome)));
}

/// Parks a blocking request that has found nothing. It is answered instead if it may not wait, or
/// if it has written, as XREADGROUP does when it creates a consumer.
bool Executor::finish_unserved(Request& request, Outcome outcome) {
  const BlockedClient* client = term_.blocked.find_waiting(request.message);
  outcome.is_waiting = client != nullptr;
  if (client != nullptr) {
    term_.blocked.wait_here(client->id, request.attempt()->used_keys());
  }
  if (client == nullptr || outcome.applied) {
    return complete(request, std::move(outcome));
  }
  request.run.reset();
  request.age.reset();
  request.versions.clear();
  request.is_concurrent = request.has_turn = false;
  request.is_parked = request.message.blocking.has_waited = true;
  term_.blocked.park(client->id);
  reply(request, ExecuteReply::Status::kParked);
  return true;
}

bool Executor::run_step(Request& request, Now now) {
  using Kind = TransactionStep::Kind;
  const TransactionStep& step = *request.message.step;
  std::optional<StepResult> result =
      step.kind == Kind::kInquire || step.kind == Kind::kWound ? answer_inquiry(step)
      : step.kind >= Kind::kRecall                             ? answer_wait_step(request, now)
                                   : try_participant_step(request.message, now);
  if (!result) {
    return false;
  }
  request.outcome = std::move(result->outcome);
  request.step_reply = std::move(result->reply);
  if (result->awaits_log) {
    note_commit_delays(step.transaction, request.arrived_us);
    complete(request, std::nullopt);
    if (step.kind == Kind::kCommit && commit_delays_.contains(step.transaction)) {
      request.served_at = commit_delays_.at(step.transaction);
    }
    return true;
  }
  reply(request, ExecuteReply::Status::kDone);
  requests_.erase(RequestId(request.message.id));
  return true;
}

std::optional<StepResult> Executor::try_participant_step(const ExecuteRequest& request, Now now) {
  using Kind = TransactionStep::Kind;
  const Kind kind = request.step->kind;
  const auto found = participants_.find(request.step->transaction);
  if (found == participants_.end()) {
    // A commit for an unknown transaction is normally a duplicate. Acknowledge it only after a
    // majority confirms that this node still leads, because a newer leader might hold the prepared
    // transaction.
    return kind == Kind::kCommit ? StepResult::confirmed(StepReply::Status::kOk)
                                 : StepResult::immediate(StepReply::Status::kAborted);
  }
  std::optional<StepResult> result = found->second.try_step(request, now);
  if (found->second.has_ended()) {
    participants_.erase(found);
  }
  return result;
}

/// Tells a participant the status of a transaction that this group coordinates. A transaction
/// that is neither running nor recorded as committed is reported as aborted (presumed abort).
StepResult Executor::answer_inquiry(const TransactionStep& step) {
  using Status = StepReply::Status;
  // A final answer waits for the log. The decision may not be committed yet, and without one, a
  // newer leader could hold it.
  if (decisions_.contains(step.transaction)) {
    return StepResult::confirmed(Status::kCommitted);
  }
  for (Request* request : concurrent_) {
    ProcedureAttempt* attempt = request->attempt();
    if (attempt != nullptr && attempt->remote() != nullptr &&
        attempt->remote()->id() == step.transaction) {
      if (step.kind == TransactionStep::Kind::kWound) {
        attempt->locks().wound();
      }
      return StepResult::immediate(Status::kOk, failure(attempt->locks().error_for_waiters()));
    }
  }
  return StepResult::confirmed(Status::kAborted);
}

std::optional<StepResult> Executor::answer_wait_step(const Request& request, Now now) {
  const TransactionStep& step = *request.message.step;
  if (step.kind == TransactionStep::Kind::kRecall) {
    if ((term_.roll_call.awaits_nodes() || !are_all_placed()) &&
        now.mono_us < request.arrived_us + RollCall::patience_us(term_.core)) {
      return std::nullopt;
    }
  } else if (step.kind == TransactionStep::Kind::kEndWait) {
    term_.blocked.end_for_home(step.blocked->id, step.transaction.home);
  } else if (!term_.blocked.call(step.blocked->id)) {
    return StepResult::immediate(StepReply::Status::kAborted);
  }
  return StepResult::immediate(StepReply::Status::kOk);
}

bool Executor::complete(Request& request, std::optional<Outcome> outcome) {
  KINDRED_ASSERT(request.phase == Phase::kQueued, "A request is executed once.");
  request.phase = Phase::kExecuted;
  request.stops_successor |= request.is_stopped || (outcome && stops_successor(*outcome));
  if (request.stops_successor) {
    const RequestId& id = request.message.id;
    for (auto& [later_id, later] :
         std::ranges::subrange(requests_.upper_bound(id), requests_.end())) {
      later.is_stopped |= later.message.is_conditional && later_id.source == id.source &&
                          later.message.after == id.sequence;
    }
  }
  if (outcome &&
      (outcome->code == OutcomeCode::kInterrupted || outcome->code == OutcomeCode::kNotAReplica)) {
    // Nothing was written. Waiting for the write quorum would turn that certainty into NOQUORUM.
    request.message.replicas = request.message.synced = 0;
  }
  if (std::exchange(request.site_writes, nullptr) != nullptr && request.loaded_keys != 0) {
    const WorkingKey& key = term_.working_set.get(request.operation().key);
    request.versions.push_back({key.name, key.current.head().context, term_.core.self});
  }
  if (!term_.blocked.empty()) {
    note_for_blocked(request, outcome ? &*outcome : request.outcome.get());
  }
  request.run.reset();
  request.background.reset();
  request.large_write.reset();
  request.lock.reset();
  if (outcome) {
    // A recorded reply keeps the time of the attempt that was executed.
    outcome->read_ms = std::max(outcome->read_ms, request.read_ms);
    if (request.read_ms != 0 && request.operation().has_flag(op_flag::kWantHistory)) {
      outcome->detail =
          ReapedHistory{term_.core.round_marks.stamp_floor(request.operation().key.partition)};
    }
    term_.batch.bytes += reply_bytes_of(*outcome);
    request.outcome = std::make_shared<const Outcome>(std::move(*outcome));
  }
  ++term_.batch.operations;
  open_.push_back(request.message.id);
  return true;
}

/// Call it while the executed request still has its locks, so that a reservation gets them next.
void Executor::note_for_blocked(Request& request, const Outcome* outcome) {
  if (request.message.step == nullptr && request.run == nullptr && outcome != nullptr &&
      !outcome->dot.is_zero()) {
    term_.blocked.on_write(request.operation().key);
  }
  request.served_at = term_.blocked.take_delays(request.arrived_us);
  const bool keeps_place = outcome != nullptr && outcome->is_waiting;
  if (keeps_place) {
    request.served_at.clear();  // A reservation may be waiting for the client's next request.
  }
  if (request.is_attached) {
    term_.blocked.detach(request.message, keeps_place);
  }
}

void Executor::note_commit_delays(const TransactionId& id, uint64_t arrived_us) {
  if (auto delays = term_.blocked.take_delays(arrived_us); !delays.empty()) {
    commit_delays_[id] = std::move(delays);
  }
}

bool Executor::is_any_pending(std::span<const BlockedClients::ServedAt> delays) const {
  return std::ranges::any_of(
      delays, [this](const auto& index) { return *index > term_.log.entries().committed().index; });
}

bool Executor::awaits_blocked_clients(const RequestId& id) const {
  return is_any_pending(requests_.at(id).served_at);
}

/// Encodes the reply that is kept for retries. The result is empty if the reply is too large. A
/// blocked client's reply is always kept, because it is the only copy of its elements.
Value Executor::logged_outcome(const Request& request, bool is_logged) {
  const Operation& operation = request.operation();
  const bool may_write = is_logged && operation.kind != OpKind::kRead;
  // The version that a single-key command wrote follows from its outcome.
  const bool has_versions = may_write && operation.modification == Modification::kProcedure;
  const std::span<const KeyVersion> versions(request.versions.data(),
                                             has_versions ? request.versions.size() : 0);
  const size_t bytes_max = request.message.blocking.ticket != 0 ? SIZE_MAX
                           : may_write                          ? kLoggedReplyBytesMax
                                                                : kLoggedReadBytesMax;
  const bool is_kept = request.outcome != nullptr &&
                       reply_bytes_of(*request.outcome) + versions.size_bytes() <= bytes_max;
  if (!is_kept) {
    return {};
  }
  const Outcome& outcome = *request.outcome;
  const bool may_have_consumed = is_logged && request.message.blocking.ticket != 0 &&
                                 !outcome.is_waiting && outcome.value.size() != 0;
  return Value::taken(types::encode_logged_reply(
      outcome, versions, may_have_consumed ? request.message.requester : 0));
}

Executor::Batch Executor::seal(Now now) {
  const LogPosition last = term_.log.entries().last();
  LogEntry entry;
  entry.position = {term_.log.promise().term, last.index + 1};
  entry.previous_term = last.term;
  term_.working_set.seal(&entry);
  OpenBatch batch = std::exchange(term_.batch, {});
  const bool is_logged = !entry.effects.empty() || batch.has_records() || batch.has_large_write ||
                         term_.fragments.has_bytes_left();
  merge_effects(std::move(batch.committed), &entry.effects);
  entry.prepared = std::move(batch.prepared);
  entry.resolved = std::move(batch.resolved);
  entry.decisions = std::move(batch.decisions);
  entry.must_sync = batch.must_sync;
  KINDRED_ASSERT(are_sorted(entry.effects), "An entry has one effect for each key.");
  if (is_logged) {
    entry.fragment = term_.fragments.next();
    entry.replies = std::exchange(unlogged_, {}).replies();
    if (!term_.log.entries().has_uncommitted()) {
      being_logged_ = {};
    }
    being_logged_.add(entry.replies, now);
    std::ranges::move(batch.replies, std::back_inserter(entry.replies));
  }
  for (const RequestId& id : open_) {
    Request& request = requests_.at(id);
    KINDRED_ASSERT(request.phase == Phase::kExecuted, "A request is in one batch.");
    request.phase = Phase::kSealed;
    entry.must_sync = entry.must_sync || request.message.synced > 0;
    if (request.message.step != nullptr) {
      // Two-phase commit messages are idempotent, so their replies need not be kept for retries.
      continue;
    }
    if (const uint8_t needed = std::max(request.message.replicas, request.message.synced);
        needed != 0 && needed > majority_size(term_.core, term_.group()) &&
        term_.log.history().find(id) != nullptr) {
      // Do not log a retry's reply again. A quorum above the majority is confirmed by the entry
      // that holds the reply, so that must be the entry with the request's writes.
      continue;
    }
    entry.replies.push_back(
        {id, request.message.finished_below, logged_outcome(request, is_logged)});
  }
  if (!is_logged) {
    unlogged_.add(entry.replies, now);
  }
  term_.roll_call.seal();
  term_.blocked.seal(is_logged ? entry.position.index : last.index);
  return {is_logged ? seal_entry(entry) : nullptr, std::exchange(open_, {})};
}

void Executor::answer(const RequestId& id, std::optional<Outcome> error) {
  const auto answered = requests_.extract(id);
  Request& request = answered.mapped();
  KINDRED_ASSERT(request.phase == Phase::kSealed, "Only a replicated request is answered.");
  if (error) {
    request.outcome = std::make_shared<const Outcome>(std::move(*error));
  }
  reply(request,
        request.outcome != nullptr ? ExecuteReply::Status::kDone : ExecuteReply::Status::kUnknown);
}

bool Executor::uses_any(const std::function<bool(const KeyRef&)>& matches) const {
  return term_.working_set.is_writing_any(matches) ||
         std::ranges::any_of(requests_, [&](const auto& one) {
           const Request& request = one.second;
           const ProcedureAttempt* attempt = request.attempt();
           return (request.message.operation != nullptr && matches(request.operation().key)) ||
                  (attempt != nullptr && attempt->remote() != nullptr &&
                   attempt->remote()->uses_any(matches));
         });
}

bool Executor::has_procedure(const std::function<bool(const ProcedureAge&)>& matches) const {
  const auto accepts = [&](const std::optional<ProcedureAge>& age) { return age && matches(*age); };
  return std::ranges::any_of(requests_, [&](const auto& one) { return accepts(one.second.age); }) ||
         std::ranges::any_of(participants_,
                             [&](const auto& one) { return accepts(one.second.age()); });
}

bool Executor::has_started_procedures() const {
  return std::ranges::any_of(requests_, [](const auto& one) {
    const Request& request = one.second;
    return request.message.step == nullptr &&
           request.operation().modification == Modification::kProcedure &&
           (request.run != nullptr || request.phase != Phase::kQueued);
  });
}

void Executor::resign() {
  for (const auto& [id, request] : requests_) {
    const ProcedureAttempt* attempt = request.attempt();
    const bool has_begun = request.phase == Phase::kExecuted || request.background ||
                           request.large_write != nullptr ||
                           (attempt != nullptr && attempt->has_begun());
    reply(request, request.phase == Phase::kSealed ? ExecuteReply::Status::kDeposed
                   : has_begun                     ? ExecuteReply::Status::kInterrupted
                                                   : ExecuteReply::Status::kRefused);
  }
}

}  // namespace kindred::atomic
