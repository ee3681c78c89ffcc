#include "replication/atomic/leader.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "replication/atomic/majority.h"
#include "replication/ring/invariant.h"

namespace kindred {

namespace {

// The leader stops appending while a majority has this much left to apply.
constexpr size_t kTailEntriesMax = 256;
constexpr size_t kTailBytesMax = size_t{64} << 20;

}  // namespace

Leader::Leader(LogContext& context, PartitionLog& log, NodeId predecessor, Now now)
    : context_(context),
      log_(log),
      followers_(context, log),
      flush_stamp_(context.core.cluster().flush_stamp),
      // Keys that had expired by the predecessor's clock must stay expired.
      first_time_ms_(predecessor == 0 || predecessor == context.core.self
                         ? 0
                         : now.cluster_ms + 2ULL * context.core.config.clock_error_ms),
      progress_us_(now.mono_us) {
  require(log.promise().leader == context.core.self && log.is_promise_durable(),
          "a leader has durably promised its own term");
  skippable_ = log.entries().base().horizon.requests;
  ++context.core.metrics.leader_elections;
  ++context.core.metrics.led_partitions;
  // Entries of earlier terms commit only together with one of this term (Raft, section 5.4.2).
  auto first = std::make_shared<LogEntry>();
  first->position = {log.promise().term, followers_.term_start()};
  first->previous_term = log.entries().last().term;
  log.append(std::move(first));
  start_executor();
}

void Leader::start_executor() {
  if (!executor_ && log_.can_execute()) {
    executor_.emplace(
        context_, log_, [this](NodeId peer) { return followers_.has_promised(peer); },
        first_time_ms_);
  }
}

bool Leader::awaits_majority() const {
  return log_.entries().has_uncommitted() || !followers_.is_confirmed(probe_);
}

bool Leader::is_log_full() const {
  return log_.entries().size() >= kTailEntriesMax || log_.entries().bytes() >= kTailBytesMax;
}

void Leader::run(Now now) {
  start_executor();
  log_.save();
  commit(now);
  log_.apply(now);
  truncate();
  if (executor_ && is_established() && can_continue(now)) {
    executor_->run(now);
    if (executor_->has_open_batch() && !awaits_majority() && !is_log_full() && can_continue(now)) {
      seal(now);
    }
  }
  // Followers learn of a commit no later than the clients, whose next read would wait for it.
  followers_.send(now);
  answer(now);
}

void Leader::commit(Now now) {
  const LogPosition last = log_.entries().last();
  require(last.term == log_.promise().term, "a leader counts replicas only for its own entries");
  if (log_.entries().has_uncommitted() && followers_.is_stored(last.index)) {
    ++context_.core.metrics.leader_entries;
    log_.commit_through(last.index, now);
  }
}

void Leader::truncate() {
  // A follower that skips an entry reports it as stored, which must not count towards a large W.
  const LogIndex limit =
      std::min(log_.durably_applied(), batches_.empty() ? UINT64_MAX : batches_.front().index - 1);
  for (LogIndex next = log_.entries().base().position.index + 1;
       next <= std::min(limit, log_.entries().committed().index) &&
       (followers_.is_durably_applied(next) || KINDRED_BUG(truncated_before_applied));
       ++next) {
    log_.truncate_through(next);
    if (!followers_.is_stored(next, /*at_least=*/UINT8_MAX)) {
      skippable_ = log_.entries().base().horizon.requests;
    }
  }
}

void Leader::seal(Now now) {
  if (!executor_->working_set().encode_effects()) {
    return;
  }
  Executor::Batch batch = executor_->seal(now);
  probe_ = 0;
  if (batch.entry != nullptr) {
    log_.append(std::move(batch.entry));
  } else if (!KINDRED_BUG(read_only_unconfirmed)) {
    probe_ = followers_.request_confirmation();
  }
  batches_.push_back({std::move(batch.requests), log_.entries().last().index, probe_, now.mono_us});
  progress_us_ = now.mono_us;
  context_.wake(log_.partition());  // The next batch has room, and a lone replica commits at once.
}

void Leader::answer(Now now) {
  for (SealedBatch& batch : batches_) {
    if (batch.index > log_.applied() || !followers_.is_confirmed(batch.probe)) {
      break;
    }
    require(batch.index <= log_.entries().committed().index || KINDRED_BUG(applied_before_commit),
            "a request is answered only after its commit");
    std::erase_if(batch.requests, [&](const RequestId& id) { return try_answer(batch, id, now); });
  }
  std::erase_if(batches_, [](const SealedBatch& batch) { return batch.requests.empty(); });
}

/// A committed request still waits if its W or DW asks for more than a majority.
bool Leader::try_answer(const SealedBatch& batch, const RequestId& id, Now now) {
  const ExecuteRequest& request = executor_->request(id);
  const ShardCore& core = context_.core;
  // The entry of an earlier attempt may be at no more than a majority, whoever stores this batch.
  const bool is_uncountable =
      request.is_in_doubt && id.sequence <= skippable_ &&
      request.replicas >
          Majority(core, log_.partition()).size_for(core.copies_of(log_.partition()));
  if (!is_uncountable &&
      (request.replicas == 0 || followers_.is_stored(batch.index, request.replicas)) &&
      (request.synced == 0 ||
       followers_.is_stored(batch.index, request.synced, /*is_synced=*/true))) {
    executor_->answer(id);
    return true;
  }
  if (!is_uncountable && (now.mono_us < batch.sealed_us + context_.request_timeout_us() * 9 / 10 ||
                          followers_.is_transferring(now))) {
    return false;
  }
  Outcome error = failure(OutcomeCode::kNoQuorumWrite);
  error.needed = std::max(request.replicas, request.synced);
  error.seen = static_cast<uint8_t>(
      std::min<size_t>(followers_.count_stored(batch.index), error.needed - 1U));
  executor_->answer(id, std::move(error));
  return true;
}

void Leader::tick(Now now) {
  if (followers_.is_transferring(now)) {
    progress_us_ = now.mono_us;
  }
  if (!executor_) {
    return;
  }
  executor_->tick(now);
  if (is_established() && !executor_->runs_procedure() && !executor_->working_set().is_sealing() &&
      !followers_.is_transferring(now)) {
    if (const NodeId successor = followers_.take_successor(now); successor != 0) {
      context_.network.send(successor, log_.partition(),
                            FindLeader{.failed_term = log_.promise().term, .is_transfer = true});
    }
  }
}

bool Leader::can_continue(Now now) const {
  const ShardCore& core = context_.core;
  const uint16_t partition = log_.partition();
  if (log_.promise().epoch != core.epoch(partition) || flush_stamp_ != core.cluster().flush_stamp ||
      !log_.is_writable() || !is_majority_up(core, partition)) {
    return false;
  }
  // The actor changes whenever the store may have lost something that this leader has merged.
  if (executor_ && (!log_.can_execute() || executor_->working_set().actor() !=
                                               log_actor_of(core.copies.at(partition).actor))) {
    return false;
  }
  const uint64_t waited_us = now.mono_us - progress_us_;
  return waited_us < context_.request_timeout_us() / 4 || !awaits_majority() ||
         followers_.is_reachable();
}

bool Leader::is_progressing(Now now) const {
  if (executor_->working_set().are_checks_failing(now)) {
    return false;  // Each queued procedure would take a full timeout to fail.
  }
  if (awaits_majority() || is_log_full() || !is_established()) {
    return now.mono_us < progress_us_ + context_.request_timeout_us() / 5 ||
           (log_.is_applying() && !context_.core.long_loads.empty());
  }
  return executor_->runs_procedure() ||
         now.mono_us < progress_us_ + context_.request_timeout_us() / 5 ||
         now.mono_us < context_.core.patient_until_us(LargeRecordPorts::kAnyKey);
}

bool Leader::is_idle() const {
  return followers_.is_idle() && (!executor_ || executor_->is_idle());
}

}  // namespace kindred
