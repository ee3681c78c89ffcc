#include "replication/atomic/leader/leader.h"

#include <algorithm>
#include <array>
#include <memory>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

// A two-phase commit record that blocks the truncation of this many entries is appended again, so
// that its old entry can be dropped.
constexpr size_t kRetainedEntriesMax = 128;
constexpr size_t kRetainedLargeEntriesMax = 8;
constexpr size_t kRememberedResolutionsMax = 1024;
constexpr uint64_t kShortProcedureMs = 100;
constexpr uint64_t kDrainPatienceMs = 3000;

/// Returns true if the client has named a write quorum above the group's number of replicas, which
/// must have fallen since. Only a configured quorum is capped at that number.
bool exceeds_replicas(const ExecuteRequest& request, uint8_t replica_count) {
  if (request.operation == nullptr || request.step != nullptr) {
    return false;
  }
  const QuorumSpec& asked = request.operation->operation.quorum;
  return std::ranges::any_of(std::array{asked.w, asked.pw, asked.dw}, [&](uint8_t number) {
    return number != QuorumSpec::kAsConfigured && number > replica_count;
  });
}

bool has_reply_to(const ReplicatedLog& log, const RequestId& request) {
  return std::ranges::any_of(
      log.entries_after(log.base().position.index), [&](const SharedEntry& entry) {
        return std::ranges::contains(entry->replies, request, &LoggedReply::request);
      });
}

}  // namespace

Leader::Leader(LogContext& context, GroupLog& log, Now now)
    : context_(context),
      log_(log),
      followers_(context, log),
      partitions_(context.core.topology.partitions_of(log.group()).size()),
      flush_stamp_(context.core.topology.cluster().flush_stamp),
      is_source_(context.core.topology.log_groups().is_source(log.group())),
      progress_us_(now.mono_us),
      elected_us_(now.mono_us) {
  KINDRED_ASSERT(log.promise().leader == context.core.self && log.is_promise_durable(),
                 "A leader has durably stored its vote for itself.");
  skippable_ = log.entries().base().horizon;
  settled_ = log.entries().base().position.index;
  ++context.core.metrics.leader_elections;
  context.core.metrics.led_partitions += partitions_;
  // Append an empty entry, because entries of earlier terms can commit only together with an entry
  // of the current term (Raft, section 5.4.2).
  LogEntry first;
  first.position = {log.promise().term, followers_.term_start()};
  first.previous_term = log.entries().last().term;
  log.append(seal_entry(first));
  start_executor();
}

void Leader::start_executor() {
  if (!executor_ && log_.can_execute()) {
    actors_ = log_.actors();
    executor_.emplace(context_, log_, direct_writes_,
                      [this](NodeId peer) { return followers_.has_promised(peer); });
  }
}

bool Leader::awaits_majority() const {
  return log_.entries().has_uncommitted() || in_flight_ != 0 || direct_writes_.awaits_reports();
}

/// Returns true if a majority has stored the log up to the batch and has answered its leadership
/// check. The commit of a later entry proves the same as that check, whose message may be lost.
bool Leader::is_replicated(const SealedBatch& batch) const {
  const LogIndex committed = log_.entries().committed().index;
  return committed > batch.index ||
         (committed == batch.index && followers_.is_confirmed(batch.probe));
}

void Leader::advance_window(Now now) {
  while (in_flight_ != 0 && is_replicated(batches_[batches_.size() - in_flight_])) {
    direct_writes_.confirm_uses(batches_[batches_.size() - in_flight_].uses);
    progress_us_ = --in_flight_ == 0 ? progress_us_ : now.mono_us;
  }
  drop_answered();
}

void Leader::drop_answered() {
  const auto end = batches_.end() - static_cast<ptrdiff_t>(in_flight_);
  const auto is_answered = [](const SealedBatch& batch) { return batch.requests.empty(); };
  batches_.erase(std::remove_if(batches_.begin(), end, is_answered), end);
}

/// Returns true if another batch may be sent. On a LAN only one is in flight, which makes batches
/// large. With distant replicas there are several, so that no request waits for another's round
/// trip.
bool Leader::is_window_open(Now now) const {
  constexpr size_t kBatchesMax = 32;
  constexpr size_t kBurstBatches = 4;
  size_t bytes = 0;
  for (size_t i = batches_.size() - in_flight_; i < batches_.size(); ++i) {
    bytes += batches_[i].bytes;
  }
  // A small entry would overtake a large one on the network, and would have to be sent again.
  if (log_.distance_us() == 0 || bytes >= kLargeValueBytes || in_flight_ >= kBatchesMax) {
    return in_flight_ == 0;
  }
  // Spread the batches over the round trip, or a burst would use up the window at once.
  return in_flight_ < kBurstBatches ||
         now.mono_us >=
             batches_.back().sealed_us + log_.distance_us() / (kBatchesMax - 2 * kBurstBatches);
}

/// Returns true if the leader must pause appending. Entries that a majority has applied are not
/// counted, because truncating them may require appending another entry first. Fragments delay only
/// the next large write.
bool Leader::is_log_full(bool counts_fragments) const {
  const ReplicatedLog& entries = log_.entries();
  size_t bytes = 0;
  if (entries.bytes() >= kTailBytesMax) {
    for (const SharedEntry& entry : entries.entries_after(settled_)) {
      bytes += entry->bytes() - (counts_fragments ? 0 : entry->fragment.bytes.size());
    }
  }
  return entries.last().index - settled_ >= kTailEntriesMax || bytes >= kTailBytesMax ||
         log_.has_disk_backlog();
}

void Leader::run(Now now) {
  start_executor();
  log_.save();
  commit(now);
  advance_window(now);
  direct_writes_.take_reports();
  log_.apply(now);
  truncate(now);
  release_departed(now);
  if (executor_ && is_established() && can_continue(now)) {
    executor_->fragments().set_has_room(!is_log_full(/*counts_fragments=*/true));
    const bool is_handing_over = successor_ != 0 || now.mono_us < paused_until_us_;
    executor_->run(relog_limit(), is_handing_over, now);
    if (!is_handing_over && executor_->has_open_batch() && is_window_open(now) && !is_log_full() &&
        can_continue(now)) {
      seal(now);
    }
  }
  const bool was_waiting = awaits_majority();
  direct_writes_.request_reports();
  progress_us_ = !was_waiting && awaits_majority() ? now.mono_us : progress_us_;
  // Followers that await the commit index get it before the replies are sent. A client's next read
  // there would otherwise have to wait for it.
  followers_.send(now);
  answer(now);
  hand_over(now);
}

uint64_t Leader::handover_pause_us() const {
  return std::min(context_.request_timeout_us() / 5, timing::kHandoverUs + 2 * log_.distance_us());
}

/// Returns false if the leader's disk has stalled. It would then wait for its requests in vain.
bool Leader::is_handover_planned() const {
  return log_.is_suitable_leader() || context_.core.yields || context_.core.draining;
}

/// Returns true if a planned handover must be postponed, because a procedure would have to start
/// again. Short procedures postpone it only twice, because a busy group always has some.
bool Leader::spares_procedures(Now now) {
  const core::ShardCore& core = context_.core;
  const bool spares_all = postponements_++ < 2 && !core.draining;
  const uint64_t timeout_ms = context_.request_timeout_us() / 1000;
  return is_handover_planned() && executor_->has_procedure([&](const ProcedureAge& age) {
    if (yields_since_ms_ != 0 && age.began_ms > yields_since_ms_ + timeout_ms) {
      return false;  // Otherwise a series of long procedures could prolong a drain forever.
    }
    const uint64_t short_ms =
        (age.has_waited ? timeout_ms : kShortProcedureMs) + 5 * core.topology.farthest_us() / 1000;
    return spares_all || age.is_repeated || now.cluster_ms > age.began_ms + short_ms;
  });
}

/// Asks the successor to take over once the logged requests have been answered. The successor could
/// not answer all of them, because the log omits large replies. Its messages could even overtake
/// such a reply, which therefore gets the entire pause to arrive.
void Leader::hand_over(Now now) {
  if (successor_ == 0) {
    return;
  }
  const auto is_unanswered = [](const SealedBatch& batch) { return !batch.requests.empty(); };
  if (is_handover_planned() &&
      (std::ranges::any_of(batches_, is_unanswered) || followers_.is_transferring(now)) &&
      now.mono_us < paused_until_us_) {
    return;
  }
  paused_until_us_ = now.mono_us + handover_pause_us();
  context_.network.send(std::exchange(successor_, 0), log_.group(),
                        FindLeader{.failed_term = log_.promise().term, .is_transfer = true});
}

void Leader::commit(Now now) {
  const LogPosition last = log_.entries().last();
  KINDRED_ASSERT(last.term == log_.promise().term,
                 "A leader counts replicas only for its own entries.");
  for (LogIndex next = std::max(log_.entries().committed().index + 1, followers_.term_start());
       next <= last.index && followers_.is_stored(next); ++next) {
    ++context_.core.metrics.leader_entries;
    log_.commit_through(next, now);
  }
}

LogIndex Leader::first_needed_record() const {
  LogIndex first = UINT64_MAX;
  for (const auto& [id, logged] : log_.transactions().prepared()) {
    first = std::min(first, logged.index());
  }
  for (const auto& [id, logged] : log_.transactions().kept_replies()) {
    first = std::min(first, logged.index());
  }
  const Decisions* open = executor_ ? executor_->decisions() : nullptr;
  for (const auto& [id, logged] : log_.transactions().decisions()) {
    first = open == nullptr || open->contains(id) ? std::min(first, logged.index()) : first;
  }
  return first;
}

/// Returns the log index up to which two-phase commit records should be appended again, so that
/// their old entries can be truncated. This always covers earlier terms, because partitions that
/// have left the group are not released until those entries are gone.
LogIndex Leader::relog_limit() const {
  const ReplicatedLog& entries = log_.entries();
  size_t prepared_bytes = 0;
  for (const auto& [id, logged] : log_.transactions().prepared()) {
    prepared_bytes += entries.bytes() < kTailBytesMax ? 0 : effect_bytes(logged.record->effects);
  }
  const LogIndex retained = entries.bytes() < kTailBytesMax + 2 * prepared_bytes
                                ? kRetainedEntriesMax
                                : kRetainedLargeEntriesMax;
  return std::max(followers_.term_start(), settled_ - std::min(settled_, retained));
}

/// Returns true while the requests in the entries of earlier terms may be retried. A W above the
/// majority cannot be confirmed without those entries.
bool Leader::keeps_inherited_entries(Now now) const {
  return now.mono_us < elected_us_ + context_.request_timeout_us() / 2 && !is_source_ &&
         log_.entries().base().position.index + 1 < followers_.term_start() &&
         log_.entries().bytes() < kTailBytesMax;
}

void Leader::truncate(Now now) {
  const LogIndex applied = std::min(log_.durably_applied(), log_.entries().committed().index);
  while (settled_ < applied && followers_.is_durably_applied(settled_ + 1)) {
    ++settled_;
  }
  KINDRED_ASSERT(log_.entries().base().position.index <= settled_ &&
                     settled_ <= log_.entries().committed().index,
                 "A leader drops only entries that a majority has applied, which are committed.");
  if (settled_ == log_.entries().base().position.index || keeps_inherited_entries(now)) {
    return;
  }
  // Keep the entries of unanswered batches. A follower that never received a truncated entry still
  // reports it as stored, and would wrongly count towards a W above the majority. A batch with a
  // probe has no entry.
  const auto unanswered = std::ranges::find(batches_, 0U, &SealedBatch::probe);
  const LogIndex limit = log_.entries().truncation_point(
      std::min({settled_, first_needed_record() - 1,
                unanswered == batches_.end() ? UINT64_MAX : unanswered->index - 1}));
  if (limit > log_.entries().base().position.index) {
    log_.truncate_through(limit);
    if (!followers_.is_stored(limit, /*at_least=*/UINT8_MAX)) {
      skippable_ = log_.entries().base().horizon;
      while (!resolved_.empty() && resolved_.front().first <= limit) {
        resolved_.pop_front();
      }
    }
  }
}

/// Releases the partitions that have left the group, once a majority has applied all their entries
/// and no transaction is prepared on their keys. This term executes no requests on them, so that
/// state is final. A log that has no partitions left must also have delivered its decisions.
void Leader::release_departed(Now now) {
  const core::Topology& topology = context_.core.topology;
  const LogBase& base = log_.entries().base();
  if (!is_source_ || log_.release() != nullptr || base.position.term != log_.promise().term ||
      (topology.partitions_of(log_.group()).empty() && !log_.transactions().empty())) {
    return;
  }
  const auto has_left = [&](const KeyRef& key) {
    return topology.log_group_of(key) != log_.group();
  };
  for (const SharedEntry& entry : log_.entries().entries_after(base.position.index)) {
    if (mentions_any(*entry, has_left)) {
      return;
    }
  }
  log_.note_release(base, now);
  for (const NodeId node : topology.write_targets(log_.group())) {
    followers_.contact(node);
  }
}

void Leader::seal(Now now) {
  if (!executor_->working_set().encode_effects()) {
    return;
  }
  Executor::Batch batch = executor_->seal(now);
  const size_t bytes = batch.entry != nullptr ? batch.entry->bytes() : 0;
  uint64_t probe = 0;
  if (batch.entry != nullptr) {
    for (const TransactionId& id : batch.entry->resolved) {
      resolved_.emplace_back(batch.entry->position.index, id);
      if (resolved_.size() > kRememberedResolutionsMax) {
        resolved_.pop_front();
      }
    }
    KINDRED_ASSERT(log_.promise().leader == context_.core.self,
                   "Only a term's leader creates entries.");
    log_.append(std::move(batch.entry));
  } else {
    probe = followers_.request_confirmation();
  }
  batches_.push_back({std::move(batch.requests), log_.entries().last().index, probe, now.mono_us,
                      executor_->working_set().read_durability().seal(now), bytes,
                      direct_writes_.use_count()});
  progress_us_ = in_flight_++ == 0 ? now.mono_us : progress_us_;
  // Run again, because queued requests can now fill a new batch, and a leader without followers can
  // commit immediately.
  context_.wake(log_.group());
}

void Leader::answer(Now now) {
  for (SealedBatch& batch : batches_) {
    if (!is_replicated(batch)) {
      break;
    }
    if (batch.probe == 0 && !log_.is_applied(batch.index)) {
      continue;
    }
    KINDRED_ASSERT(batch.index <= log_.entries().committed().index,
                   "A request is answered only after its commit.");
    std::erase_if(batch.requests, [&](const RequestId& id) { return try_answer(batch, id, now); });
  }
  drop_answered();
}

/// Returns true if acknowledgements of the request's batch cannot prove that more than a majority
/// stored its writes. This happens if the writes are in an earlier log entry or in another
/// group.
bool Leader::may_lack_replicas(const ExecuteRequest& request) const {
  if (request.step != nullptr) {
    return request.step->kind == TransactionStep::Kind::kCommit &&
           std::none_of(resolved_.rbegin(), resolved_.rend(), [&request](const auto& one) {
             return one.second == request.step->transaction;
           });
  }
  return (request.is_in_doubt && request.id.sequence <= skippable_ &&
          !has_reply_to(log_.entries(), request.id)) ||
         (request.operation->operation.modification == Modification::kProcedure &&
          executor_->decisions()->may_lack_replicas(request.id));
}

/// Replies to a committed request, or returns false if the reply must wait. It waits for the other
/// groups of a transaction to commit, and for any further acknowledgements that W or DW
/// requires.
bool Leader::try_answer(const SealedBatch& batch, const RequestId& id, Now now) {
  if (!executor_->working_set().read_durability().is_durable(batch.reads)) {
    return false;
  }
  if (executor_->decisions()->delays(id) || executor_->awaits_blocked_clients(id)) {
    return false;
  }
  const ExecuteRequest& request = executor_->request(id);
  const core::ShardCore& core = context_.core;
  const uint8_t needed = std::max(request.replicas, request.synced);
  const bool must_fail =
      (request.replicas != 0 &&
       exceeds_replicas(request, core.topology.replica_count_of(log_.group()))) ||
      (needed > majority_size(core, log_.group()) && may_lack_replicas(request));
  if (!must_fail &&
      (request.replicas == 0 || followers_.is_stored(batch.index, request.replicas)) &&
      (request.synced == 0 ||
       followers_.is_stored(batch.index, request.synced, /*is_synced=*/true))) {
    executor_->answer(id);
    return true;
  }
  const uint64_t start_us = core.peers.timeout_start_us(log_.group(), batch.sealed_us);
  if (!must_fail && (now.mono_us < start_us + context_.request_timeout_us() * 9 / 10 ||
                     followers_.is_transferring(now))) {
    return false;
  }
  if (request.blocking.ticket != 0) {
    executor_->answer(id);  // The pop has committed, so an error would lose its element.
    return true;
  }
  Outcome error = failure(OutcomeCode::kNoQuorumWrite);
  error.needed = needed;
  error.seen = static_cast<uint8_t>(
      std::min<size_t>(followers_.count_stored(batch.index), error.needed - 1U));
  executor_->answer(id, std::move(error));
  return true;
}

/// Returns true if a handover must be postponed, because it could interrupt a large entry or reply.
/// A steady load of large writes would prolong a drain forever, so after a while that waits only
/// for the entries that have not been applied.
bool Leader::spares_large_work(Now now) const {
  if (!followers_.is_transferring(now)) {
    return false;
  }
  if (yields_since_ms_ == 0 || now.cluster_ms < yields_since_ms_ + kDrainPatienceMs) {
    return true;
  }
  size_t bytes = 0;
  log_.for_each_unapplied([&bytes](const LogEntry& entry) { bytes += entry.bytes(); });
  return bytes >= kLargeValueBytes;
}

void Leader::tick(Now now) {
  if (followers_.is_transferring(now)) {
    progress_us_ = now.mono_us;
  }
  if (!executor_) {
    return;
  }
  executor_->tick(now);
  postponements_ = executor_->is_busy() ? postponements_ : 0;
  if (context_.core.yields != (yields_since_ms_ != 0)) {
    yields_since_ms_ = context_.core.yields ? now.cluster_ms : 0;
  }
  // After a failed handover, serve requests for a while before pausing for the next attempt.
  if (is_established() && !executor_->runs_long_operation(now) &&
      !executor_->working_set().is_sealing() && !spares_large_work(now) &&
      now.mono_us >= paused_until_us_ + handover_pause_us()) {
    if (const NodeId successor = followers_.take_successor(now);
        successor != 0 && !spares_procedures(now)) {
      successor_ = successor;
      paused_until_us_ = now.mono_us + handover_pause_us();
    }
  }
}

bool Leader::can_continue(Now now) const {
  const core::ShardCore& core = context_.core;
  const uint16_t group = log_.group();
  if (log_.promise().epoch != core.topology.epoch(group) ||
      flush_stamp_ != core.topology.cluster().flush_stamp || !log_.is_writable() ||
      !is_majority_up(core, group)) {
    return false;
  }
  // The replica gets a new actor (writer id) whenever its storage may have lost writes. The leader
  // can then no longer trust its local data, and must resign.
  if (executor_ && (!log_.can_execute() || actors_ != log_.actors())) {
    return false;
  }
  if (direct_writes_.has_failed() || (executor_ && executor_->working_set().has_failed())) {
    return false;
  }
  const uint64_t waited_us = now.mono_us - progress_us_;
  return waited_us < context_.request_timeout_us() / 4 || !awaits_majority() ||
         followers_.is_reachable();
}

bool Leader::is_progressing(Now now) const {
  if (executor_->working_set().are_checks_failing(now)) {
    // Keys cannot be read from a majority. Let the queued requests time out together, rather than
    // fail one after another with a full timeout each.
    return false;
  }
  const bool has_large_work = context_.core.peers.is_progressing(LargeRecordPorts::kAnyKey, now);
  if (awaits_majority() || is_log_full() || !is_established()) {
    return now.mono_us < progress_us_ + context_.request_timeout_us() / 5 ||
           (log_.is_applying() && has_large_work);
  }
  return context_.pause || executor_->awaits_transactions() ||
         now.mono_us < progress_us_ + context_.request_timeout_us() / 5 || has_large_work;
}

bool Leader::is_idle() const {
  return followers_.is_idle() && !direct_writes_.awaits_reports() &&
         (!executor_ || executor_->is_idle());
}

}  // namespace kindred::atomic
