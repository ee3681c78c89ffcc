#include "replication/atomic/execution/term_state.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/log/majority.h"

namespace kindred::atomic {

TermState::TermState(LogContext& shared, GroupLog& group_log, KeyChecks::IsEligible has_promised,
                     uint64_t time_ms)
    : context(shared),
      core(shared.core),
      log(group_log),
      working_set(shared, group_log, std::move(has_promised)),
      resolve_(types::resolve_by(core.ports)),
      time_ms_(time_ms) {}

/// The returned time never decreases, except that it is capped at the cluster clock plus the
/// maximum skew between two nodes.
types::MutationTime TermState::advance_time(Now now, uint64_t at_least_ms) {
  time_ms_ = std::clamp<uint64_t>(std::max(time_ms_, at_least_ms), now.cluster_ms,
                                  now.cluster_ms + 2ULL * core.config.clock_error_ms);
  // Clients use SET NX with a TTL as a lock. Subtract the maximum clock skew, so that SET NX
  // succeeds only after the key has also expired on the lock holder's node.
  const uint64_t skew_ms = std::min<uint64_t>(now.cluster_ms, 2ULL * core.clock_error_ms());
  return {time_ms_, now.cluster_ms - skew_ms};
}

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

}  // namespace kindred::atomic
