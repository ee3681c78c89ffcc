#include "replication/atomic/staged_transaction.h"

#include <algorithm>
#include <utility>

#include "replication/ring/invariant.h"

namespace kindred {

StagingContext staging_context(const ShardCore& core, const KeyRef& key, ActorId actor,
                               const MutationTime& time, const Resolve& resolve) {
  StagingContext context;
  context.time = time;
  context.limits = {core.config.value_bytes_max, core.config.siblings_max};
  context.keyspace = core.keyspace_of(key.key);
  context.resolve = &resolve;
  context.large_elements_min = core.config.large_elements_min;
  context.actor = actor;
  context.stamp_above =
      std::max({core.clock.highest(), stamp_at_ms(time.now_ms), core.stamp_floor(key.partition)});
  return context;
}

StagedTransaction::~StagedTransaction() {
  for (const auto& [name, key] : keys_) {
    key.shared->is_locked = false;
  }
}

bool StagedTransaction::prepare(Now now) {
  now_ = now;
  for (const KeyHolder& key : std::exchange(loading_, {})) {
    static_cast<void>(open(key.ref()));  // A key that is still loading returns to `loading_`.
  }
  return loading_.empty() && now.mono_us >= waits_until_us_ &&
         (!precomputed_ || precomputed_->is_done());
}

ProcedureKeys::Access StagedTransaction::open(const KeyRef& key) {
  if (keys_.contains(key.key)) {
    return Access::kOpen;
  }
  const KeyRef placed = core_.placed(key);
  if (placed.partition != partition_) {
    return Access::kOutside;
  }
  WorkingKey* shared = working_set_.acquire(placed, WorkingSet::Use::kAtomic, now_);
  if (shared == nullptr || shared->phase == WorkingKey::Phase::kFailed) {
    has_failed_ = has_failed_ || shared != nullptr;
    loading_.emplace_back().assign(placed);
    return Access::kLoading;
  }
  require(!shared->is_locked, "a partition runs one procedure at a time");
  shared->is_locked = true;
  keys_.emplace(shared->name.ref().key, OpenKey{shared, shared->current});
  return Access::kOpen;
}

StagedTransaction::OpenKey& StagedTransaction::opened(const KeyRef& key) {
  const auto found = keys_.find(key.key);
  require(found != keys_.end(), "a procedure opens a key before it uses it");
  return found->second;
}

StagingContext StagedTransaction::staging_for(const OpenKey& key) const {
  return staging_context(core_, key.shared->name.ref(), working_set_.actor(), time_, resolve_);
}

/// SET NX treats a key as present until it has expired by every node's clock, while other commands
/// go by the leader's. A procedure waits out the difference, so that all its commands agree.
bool StagedTransaction::awaits_expiry(const Operation& operation, const OpenKey& key) {
  if (operation.modification != Modification::kSet || !operation.has_flag(op_flag::kIfAbsent)) {
    return false;
  }
  for (const Sibling& sibling : key.own.head().siblings) {
    if (sibling.expired(time_.now_ms) && !sibling.expired(time_.surely_ms)) {
      waits_until_us_ =
          std::max(waits_until_us_, now_.mono_us) + (sibling.expire_at_ms - time_.surely_ms) * 1000;
      time_.surely_ms = sibling.expire_at_ms;
    }
  }
  return now_.mono_us < waits_until_us_;
}

bool StagedTransaction::precompute(const Operation& operation) {
  const OpenKey& key = opened(operation.key);
  if (awaits_expiry(operation, key)) {
    return false;
  }
  if (!precomputed_ && is_large_operation(core_, operation, key.own)) {
    precomputed_.emplace(context_, partition_, operation, key.own, staging_for(key));
  }
  return !precomputed_ || precomputed_->is_done();
}

Outcome StagedTransaction::run(const Operation& operation) {
  OpenKey& key = opened(operation.key);
  Outcome outcome =
      precomputed_ ? precomputed_->take(&key.own) : key.own.run(operation, staging_for(key));
  precomputed_.reset();
  ++operations_;
  if (!outcome.dot.is_zero()) {
    key.is_written = true;
    key.argument_bytes += operation.value.size();
    core_.clock.observe(now_.cluster_ms, outcome.dot.stamp);
  }
  return outcome;
}

uint64_t StagedTransaction::fingerprint(const KeyRef& name) {
  return opened(name).own.fingerprint(time_.now_ms);
}

size_t StagedTransaction::written_bytes() const {
  size_t bytes = 0;
  for (const auto& [name, key] : keys_) {
    if (key.is_written) {
      const size_t held = key.own.value_bytes();
      bytes += key.own.is_large() ? std::min(key.argument_bytes, held) : held;
    }
  }
  return bytes;
}

OutcomeCode StagedTransaction::commit() {
  if (const OutcomeCode error = working_set_.size_error(written_bytes());
      error != OutcomeCode::kOk) {
    return error;
  }
  for (auto& [name, key] : keys_) {
    working_set_.note_read(*key.shared);
    if (key.is_written) {
      working_set_.note_write(*key.shared);
      key.shared->current = key.own;
    }
  }
  return OutcomeCode::kOk;
}

}  // namespace kindred
