#include "replication/atomic/leader/term_state.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/atomic/string_splitter.h"
#include "replication/base/assert.h"
#include "replication/types/execution/fingerprint.h"

namespace kindred::atomic {

namespace {

/// The length to which SETRANGE, SETBIT or BITFIELD pads a string.
uint64_t padded_length(const Operation& operation) {
  const types::Command::Offsets offsets = types::edited_offsets(operation);
  return offsets.empty() ? 0 : std::ranges::max(offsets);
}

/// Estimates the work of an operation as a number of copied bytes.
uint64_t work_bytes(const Operation& operation, const types::StagedKey& key) {
  // Sorting and looking up small elements takes much longer than copying them.
  constexpr uint64_t kElementWeight = 16;
  if (operation.kind == OpKind::kSet && operation.value.is_owned()) {
    return 0;
  }
  if (operation.kind == OpKind::kRead) {
    return kElementWeight * operation.value.size() +
           (has_elements(key.head()) ? key.value_bytes() : 0);
  }
  const uint64_t weight = operation.modification == Modification::kCommand ? kElementWeight : 1;
  return weight * operation.value.size() +
         (key.is_large() ? 0 : std::max(key.value_bytes(), padded_length(operation)));
}

/// Returns true if the sizes of the arguments and the key already show that the operation is slow.
bool is_large_operation(const core::ShardCore& core, const Operation& operation,
                        const types::StagedKey& key) {
  return (work_bytes(operation, key) >= kBackgroundBytesMin ||
          (key.is_large() && types::argument_count(operation) > pages::kEventLoopChangesMax)) &&
         core.large.has_background_threads();
}

}  // namespace

TermState::TermState(LogContext& shared, GroupLog& group_log, DirectWriteWatch& watch,
                     KeyChecks::IsEligible has_promised)
    : context(shared),
      core(shared.core),
      log(group_log),
      direct_writes(watch),
      working_set(shared, group_log, watch, std::move(has_promised)),
      resolve_(types::resolve_by(core.ports)) {}

types::StagingContext TermState::staging_for(const KeyRef& key,
                                             const types::MutationTime& time) const {
  types::StagingContext staging;
  staging.time = time;
  staging.limits = {core.config.value_bytes_max, core.config.siblings_max};
  staging.keyspace = core.topology.keyspace_of(key.key);
  staging.resolve = &resolve_;
  staging.interpreter = core.config.interpreter;
  staging.paging = core.config.paging;
  staging.actor = working_set.actor(key);
  staging.merges = core.topology.merges_writes(staging.keyspace);
  staging.merges_counters = merges_counters(staging.keyspace);
  // The unreachable nodes may have changed a TTL, if they are enough for a write quorum.
  const size_t down = core.topology.members_down();
  if (staging.merges && down != 0 &&
      (down > 1 || core.topology.quorum_of(staging.keyspace).write == 1 ||
       core.topology.sites().has_remote())) {
    staging.coverage = types::ReadCoverage::kPart;
  }
  staging.stamp_above = std::max({core.clock.highest(), stamp_at_ms(time.now_ms),
                                  core.round_marks.stamp_floor(key.partition)});
  return staging;
}

/// Lock priority follows arrival time. A retry uses the time of its first attempt, so that it keeps
/// its priority when the leader changes.
LockAge TermState::age_for(const ExecuteRequest& request, Now now) {
  const uint64_t began_ms =
      request.attempt > 1 ? stamp_unix_ms(request.id.sequence) : now.cluster_ms;
  return {began_ms * LockAge::kPerMs + ages_++ % LockAge::kPerMs, group()};
}

uint64_t TermState::next_number() {
  last_number_ = last_number_ == 0 ? core.ports.random() : last_number_ + 1;
  return last_number_;
}

Outcome TermState::load_failure(uint64_t key_hash) const {
  if (core.store.damage().is_lost(key_hash)) {
    return failure(OutcomeCode::kDamaged);
  }
  const size_t needed = majority_size(core, group());
  Outcome outcome = failure(needed > 1 ? OutcomeCode::kNoQuorumRead : OutcomeCode::kStorageFailed);
  outcome.needed = static_cast<uint8_t>(needed);
  return outcome;
}

std::optional<Outcome> try_operation(TermState& term, const Operation& operation,
                                     const types::StagingContext& staging, types::StagedKey* key) {
  if (operation.kind == OpKind::kRead) {
    term.context.splitter.note_read(operation.key, operation.flags, key->head());
  }
  std::optional<Outcome> outcome;
  const auto work = [&] {
    const size_t allowed = pages::work_left();
    outcome = key->run(operation, staging);
    term.batch.work += allowed - pages::work_left();
  };
  if (is_large_operation(term.core, operation, *key) || !term.core.page_work.try_now(work)) {
    return std::nullopt;
  }
  if (operation.kind == OpKind::kRead && operation.has_flag(op_flag::kWantUsage)) {
    term.core.store.add_usage(operation.key, staging.time.now_ms, &*outcome);
  }
  if (operation.kind == OpKind::kRead && operation.has_flag(op_flag::kWantFingerprint)) {
    types::note_reaped(term.core.round_marks.rounds(operation.key.partition).committed, &*outcome);
  }
  return outcome;
}

/// Owns all data that the background thread uses, because the leader may resign and destroy its own
/// state while the job runs.
struct BackgroundOperation::Job {
  KeyHolder name;
  Operation operation;
  std::optional<Keyspace> keyspace;
  types::Resolve resolve;
  types::StagingContext staging;
  // A second reference to the key's data, which forces the background thread to copy shared data
  // before modifying it.
  types::StagedKey original;
  types::StagedKey key;
  Outcome outcome;
  // Only the shard's thread accesses these flags.
  bool is_done = false;
  bool has_failed = false;
};

BackgroundOperation::BackgroundOperation(TermState& term, const Operation& operation,
                                         const types::StagingContext& staging,
                                         const types::StagedKey& key)
    : job_(std::make_shared<Job>()) {
  job_->name.assign(term.core.topology.with_partition(operation.key));
  job_->operation = operation;
  job_->operation.key = job_->name.ref();
  if (!operation.value.is_owned()) {
    job_->operation.value = Value::kept(operation.value.bytes());
  }
  job_->resolve = *staging.resolve;
  job_->staging = staging;
  job_->staging.resolve = &job_->resolve;
  if (staging.keyspace != nullptr) {
    job_->staging.keyspace = &job_->keyspace.emplace(*staging.keyspace);
  }
  job_->original = job_->key = key;

  const auto work = [job = job_] { job->outcome = job->key.run(job->operation, job->staging); };
  const auto then = [job = job_, &context = term.context, group = term.group()](bool ok, Now) {
    job->original = {};
    job->is_done = true;
    job->has_failed = !ok;
    context.wake(group);
  };
  if (key.is_large() || operation.modification == Modification::kCommand ||
      !is_large_operation(term.core, operation, key)) {
    term.core.page_work.run_later(job_->name.ref(), key.shared_collection(), work, then);
    return;
  }
  // Large strings are copied one at a time, which limits the memory that the copies take.
  term.core.large.run_in_background(
      {.key_hash = operation.key.hash,
       .bytes = std::min<uint64_t>(work_bytes(operation, key), kRecordBytesMax),
       .compute = [work](const auto&) { work(); },
       .then = [then](Now now) { then(/*ok=*/true, now); }});
}

bool BackgroundOperation::is_done() const {
  return job_->is_done;
}

bool BackgroundOperation::has_failed() const {
  return job_->has_failed;
}

Outcome BackgroundOperation::take(types::StagedKey* key) {
  KINDRED_ASSERT(is_done() && !has_failed(), "A request waits for its background operation.");
  *key = std::move(job_->key);
  return std::move(job_->outcome);
}

}  // namespace kindred::atomic
