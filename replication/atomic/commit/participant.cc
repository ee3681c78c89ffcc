#include "replication/atomic/commit/participant.h"

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "replication/atomic/forwarder.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/keyspace/key_groups.h"

namespace kindred::atomic {

namespace {

/// The maximum amount of key data that one participant copies to the coordinator. It limits the
/// coordinator's memory use for a transaction on many keys.
constexpr size_t kCopiedBytesPerParticipant = size_t{512} << 10;

/// A prepared participant normally learns the outcome within three round trips.
uint64_t inquiry_interval_us(const core::ShardCore& core) {
  return timing::kPeerTimeoutUs + 3 * core.topology.farthest_us();
}

}  // namespace

StepResult StepResult::immediate(StepReply::Status status, Outcome outcome) {
  auto reply = std::make_shared<StepReply>();
  reply->status = status;
  return {std::make_shared<const Outcome>(std::move(outcome)), std::move(reply)};
}

StepResult StepResult::confirmed(StepReply::Status status) {
  StepResult result = immediate(status);
  result.awaits_log = true;
  return result;
}

std::function<bool(const KeyRef&)> keys_closed_for_migration(
    const membership::ClusterConfig& cluster) {
  if (!cluster.key_migration.is_under_way()) {
    return {};
  }
  // Once copying has begun, only the old location stays closed.
  return [is_closing = cluster.key_migration.phase == membership::KeyMigration::Phase::kClosing,
          current = cluster.key_groups(), other = cluster.other_key_groups()](const KeyRef& key) {
    const DatabaseId database = database_of(key.key);
    const SlotIndex slot = current.slot_of(database, key_name(key.key));
    return slot != other.slot_of(database, key_name(key.key)) && (is_closing || key.slot != slot);
  };
}

Participant::Participant(TermState& term, const TransactionStep& step, Now now)
    : term_(term),
      record_{step.transaction, {}},
      locks_(term.context, term.group(), step.age),
      began_us_(now.mono_us),
      incarnation_(term.next_number()),
      copy_budget_(kCopiedBytesPerParticipant),
      inquire_at_us_(now.mono_us + inquiry_interval_us(term.core)) {
  staged_.emplace(term, locks_);
}

Participant::Participant(TermState& term, const TransactionRecords::Logged<PrepareRecord>& logged)
    : term_(term),
      record_(*logged.record),
      locks_(term.context, term.group(), {}),
      phase_(Phase::kPrepared),
      logged_in_(logged.index()),
      must_sync_(logged.entry->must_sync) {
  ++term_.core.metrics.prepared_transactions;
  hold_prepared_keys();
}

Participant::~Participant() {
  set_error_for_waiters(OutcomeCode::kOk);
  term_.core.metrics.prepared_transactions -= logged_in_ != 0 ? 1 : 0;
  for (WorkingKey* key : prepared_keys_) {
    key->prepared.reset();
  }
  // Reads that wait for these keys are not in the lock queues, so releasing the locks would not
  // wake them.
  term_.wake();
}

std::optional<StepResult> Participant::try_step(const ExecuteRequest& request, Now now) {
  using Kind = TransactionStep::Kind;
  const TransactionStep& step = *request.step;
  if (step.kind == Kind::kCommit || step.kind == Kind::kAbort) {
    resolve(step.kind == Kind::kCommit);
    return step.kind == Kind::kCommit ? StepResult::confirmed(StepReply::Status::kOk)
                                      : StepResult::immediate(StepReply::Status::kOk);
  }
  if (phase_ != Phase::kActive) {
    return step.kind == Kind::kPrepare ? StepResult::confirmed(StepReply::Status::kOk)
                                       : StepResult::immediate(StepReply::Status::kAborted);
  }
  // A skipped step or an unknown incarnation means that the locks which the coordinator relies on
  // were lost with an earlier leader.
  const bool is_new = step.number == step_ + 1 && (step_ == 0 || result_);
  if ((step.number != 1 && step.incarnation != incarnation_) || (!is_new && step.number != step_)) {
    return StepResult::immediate(StepReply::Status::kAborted);
  }
  if (is_new) {
    step_ = step.number;
    is_repeated_ = request.interruptions != 0;
    result_.reset();
    staged_->set_site(request);
    staged_->set_time({step.now_ms, term_.time_at(now).ttl_margin_ms});
    inquire_at_us_ = now.mono_us + inquiry_interval_us(term_.core);
  }
  if (!result_) {
    result_ = try_next_step(request, is_new, now);
  }
  return result_;
}

std::optional<StepResult> Participant::try_next_step(const ExecuteRequest& request, bool is_new,
                                                     Now now) {
  using Kind = TransactionStep::Kind;
  const Kind kind = request.step->kind;
  const bool is_ready = staged_->poll(now);
  if (kind == Kind::kLock) {
    return lock(*request.step, is_new, now);
  }
  if (!is_ready) {
    return std::nullopt;
  }
  if (staged_->error() || (encoder_ && encoder_->has_failed())) {
    return refuse(term_.load_failure());
  }
  if (request.step->blocked) {
    keep_place(*request.step, now);
  }
  if (kind == Kind::kValidate) {
    staged_->commit_reads();
    phase_ = Phase::kEnded;
    return StepResult::confirmed(StepReply::Status::kOk);
  }
  return kind == Kind::kRun ? execute(request.operation.get()) : prepare(request, now);
}

/// Lets a client wait for the keys in which it has found nothing, before they are unlocked.
void Participant::keep_place(const TransactionStep& step, Now now) {
  std::vector<KeyRef> keys;
  for (const KeyHolder& key : step.keys) {
    if (staged_->is_open(key.ref())) {
      keys.push_back(term_.core.topology.with_partition(key.ref()));
    }
  }
  term_.roll_call.note_home(record_.transaction.home);
  term_.blocked.wait_for_home(*step.blocked, record_.transaction.home, keys, now);
}

/// Aborts the transaction in this group and returns the reply for the coordinator. Without an
/// `error`, or with kLocksLost, the coordinator retries the transaction.
StepResult Participant::refuse(Outcome error) {
  KINDRED_ASSERT(phase_ == Phase::kActive, "A prepared participant does not abort by itself.");
  phase_ = Phase::kEnded;
  return StepResult::immediate(StepReply::Status::kAborted, std::move(error));
}

std::optional<StepResult> Participant::lock(const TransactionStep& step, bool is_new, Now now) {
  const core::ShardCore& core = term_.core;
  if (!term_.log.are_sources_released() &&
      now.mono_us > began_us_ + term_.context.request_timeout_us() / 2) {
    return refuse(failure(OutcomeCode::kKeyInDoubt));  // As for a request of this group.
  }
  for (size_t i = 0; is_new && i < step.keys.size(); ++i) {
    const KeyRef key = core.topology.with_partition(step.keys[i].ref());
    if (core.topology.log_group(key.partition) != term_.group() || key.hint_for != 0) {
      return refuse();
    }
    staged_->open(key);
  }
  if (!staged_->poll(now)) {
    std::optional<Outcome> error = staged_->error();
    return error ? std::optional(refuse(std::move(*error))) : std::nullopt;
  }
  auto reply = std::make_shared<StepReply>();
  reply->has_waited = locks_.has_waited();
  reply->incarnation = incarnation_;
  for (const KeyHolder& key : step.keys) {
    if (!staged_->is_open(key.ref())) {
      return refuse();
    }
    reply->keys.push_back(staged_->describe(key.ref(), &copy_budget_));
  }
  return StepResult{std::make_shared<const Outcome>(), std::move(reply)};
}

std::optional<StepResult> Participant::execute(const OwnedOperation* request) {
  if (request == nullptr || !staged_->is_open(request->operation.key) ||
      request->operation.modification == Modification::kProcedure) {
    return refuse();
  }
  if (!staged_->precompute(request->operation)) {
    return std::nullopt;
  }
  return StepResult::immediate(StepReply::Status::kOk, staged_->run(request->operation));
}

std::optional<StepResult> Participant::prepare(const ExecuteRequest& request, Now now) {
  if (!encoder_) {
    const OutcomeCode error = term_.working_set.size_error(staged_->written_bytes() +
                                                           effect_bytes(request.step->effects));
    if (error != OutcomeCode::kOk) {
      return refuse(failure(error));
    }
    encoder_.emplace(term_.context, term_.group(), staged_->changes(/*of_copies=*/false));
  }
  if (!encoder_->is_done()) {
    return std::nullopt;
  }
  record_.effects = request.step->effects;
  merge_effects(encoder_->take(), &record_.effects);
  if (!may_prepare()) {
    return refuse(failure(OutcomeCode::kLocksLost));
  }
  for (const KeyEffect& effect : record_.effects) {
    term_.core.clock.observe(now.cluster_ms, effect.highest.stamp);
  }
  add_read_locks();
  staged_->commit_reads();
  staged_.reset();
  phase_ = Phase::kPrepared;
  // Cancel any pending abort after a failed inquiry, because a prepared participant must not abort
  // on its own.
  commits_.reset();
  must_sync_ = request.synced > 0;
  ++term_.core.metrics.prepared_transactions;
  set_error_for_waiters(OutcomeCode::kOk);
  hold_prepared_keys();
  log_record();
  return StepResult::confirmed(StepReply::Status::kOk);
}

/// Returns true if every written key is locked, occurs only once and is not about to be migrated.
/// Migrating keys are refused because this node may already have reported that all writes to them
/// have finished.
bool Participant::may_prepare() const {
  const auto is_closed = keys_closed_for_migration(term_.core.topology.cluster());
  std::unordered_set<std::string_view> names;
  return std::ranges::all_of(record_.effects, [&](const KeyEffect& effect) {
    const KeyRef key = effect.key.ref();
    return staged_->is_open(key) && names.insert(key.key).second && !(is_closed && is_closed(key));
  });
}

/// A key that was only read stays locked until the decision, even if this leader fails. A client
/// could otherwise change it, and then read another key without this transaction's write.
void Participant::add_read_locks() {
  std::vector<KeyEffect> locks;
  for (const KeyRef& key : staged_->locked_keys()) {
    if (find_effect(record_.effects, key) == nullptr) {
      locks.emplace_back().key.assign(key);
    }
  }
  merge_effects(std::move(locks), &record_.effects);
}

/// Locks the keys of the prepare record, and makes plain reads wait for the written ones.
void Participant::hold_prepared_keys() {
  for (const KeyEffect& effect : record_.effects) {
    WorkingKey& key = term_.working_set.get(term_.core.topology.with_partition(effect.key.ref()));
    if (key.lock.holder != nullptr && key.lock.holder != &locks_) {
      // Only a faulty peer or a damaged log can prepare a key that another transaction has locked.
      // Leave the lock with its holder. Aborting would crash every leader that inherits the record.
      continue;
    }
    const bool is_locked = locks_.acquire(key.lock);
    KINDRED_ASSERT(is_locked, "A prepared transaction never waits for a lock.");
    if (!effect.is_lock()) {
      key.prepared = effect.highest;
      prepared_keys_.push_back(&key);
    }
  }
}

void Participant::log_record() {
  KINDRED_ASSERT(phase_ == Phase::kPrepared, "An ended transaction is not prepared again.");
  OpenBatch& batch = term_.batch;
  batch.prepared.push_back(record_);
  batch.bytes += effect_bytes(record_.effects);
  batch.must_sync = batch.must_sync || must_sync_;
  logged_in_ = term_.open_index();
}

void Participant::resolve(bool commits) {
  if (phase_ == Phase::kActive) {
    // Nothing was prepared here, so just release the locks. Even if the transaction committed, it
    // did not use this group's keys.
    phase_ = Phase::kEnded;
  }
  if (phase_ != Phase::kPrepared) {
    return;
  }
  for (const WorkingKey* key : prepared_keys_) {
    KINDRED_ASSERT(key->lock.holder == &locks_,
                   "A prepared transaction keeps its locks until it ends.");
  }
  OpenBatch& batch = term_.batch;
  batch.resolved.push_back(record_.transaction);
  set_error_for_waiters(OutcomeCode::kOk);
  std::erase_if(record_.effects, std::mem_fn(&KeyEffect::is_lock));
  phase_ = commits && !record_.effects.empty() ? Phase::kCommitting : Phase::kEnded;
  if (phase_ == Phase::kCommitting) {
    batch.bytes += effect_bytes(record_.effects);
    batch.must_sync = batch.must_sync || must_sync_;
    std::ranges::move(std::exchange(record_.effects, {}), std::back_inserter(batch.committed));
    logged_in_ = term_.open_index();
    for (const WorkingKey* key : prepared_keys_) {
      term_.blocked.on_write(key->name.ref());
    }
  }
}

void Participant::run(LogIndex relog_through, Now now) {
  if (phase_ == Phase::kCommitting) {
    if (term_.log.is_applied(logged_in_)) {
      for (WorkingKey* key : prepared_keys_) {
        key->logged_in = logged_in_;  // An earlier entry may still be updating its other keys.
        term_.working_set.unload(*key);
      }
      phase_ = Phase::kEnded;
    }
    return;
  }
  if (term_.batch.is_full()) {
    return;
  }
  if (commits_) {
    return resolve(*commits_);
  }
  if (phase_ == Phase::kPrepared && logged_in_ <= relog_through) {
    log_record();
  }
  const bool has_new_wound =
      phase_ == Phase::kActive && locks_.is_wounded() && !has_reported_wound_;
  if (!is_inquiring_ && (has_new_wound || now.mono_us >= inquire_at_us_)) {
    inquire();
  }
}

void Participant::inquire() {
  is_inquiring_ = true;
  has_reported_wound_ = locks_.is_wounded();
  TransactionStep step;
  step.kind = locks_.is_wounded() ? TransactionStep::Kind::kWound : TransactionStep::Kind::kInquire;
  step.transaction = record_.transaction;
  term_.context.steps.send(
      term_.group(), record_.transaction.home, std::move(step), {},
      guard_([this](const ExecuteReply& reply, Now now) { on_inquiry_reply(reply, now); }));
}

void Participant::on_inquiry_reply(const ExecuteReply& reply, Now now) {
  is_inquiring_ = false;
  inquire_at_us_ = now.mono_us + inquiry_interval_us(term_.core);
  term_.wake();
  if (phase_ == Phase::kCommitting) {
    return;
  }
  if (reply.step == nullptr && phase_ == Phase::kActive) {
    commits_ = false;
  } else if (reply.step == nullptr) {
    set_error_for_waiters(OutcomeCode::kKeyInDoubt);
  } else if (reply.step->status == StepReply::Status::kOk) {
    set_error_for_waiters(reply.outcome->code);
  } else {
    commits_ = reply.step->status == StepReply::Status::kCommitted;
  }
}

void Participant::set_error_for_waiters(OutcomeCode error) {
  uint64_t& in_doubt = term_.core.metrics.in_doubt_transactions;
  in_doubt -= locks_.error_for_waiters() == OutcomeCode::kKeyInDoubt ? 1 : 0;
  in_doubt += error == OutcomeCode::kKeyInDoubt ? 1 : 0;
  locks_.set_error_for_waiters(error);
}

}  // namespace kindred::atomic
