#include "replication/coordinator/write/leaderless_writes.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "replication/coordinator/write/batch_executor.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"

namespace kindred::coordinator {

namespace {

constexpr size_t kLeaderlessBatchBytesMax = size_t{1} << 20;

/// If no replica is reachable, an insert needs no read. The new elements are merged with the
/// existing ones when the hint is delivered.
bool skips_read(const CoordinatedOp& op) {
  return op.fallback_for != 0 && op.mode == types::LeaderlessMode::kAdds;
}

/// Returns true if the quorum read and the quorum write of `first` also satisfy `next`.
bool may_share_write(const CoordinatedOp& first, const CoordinatedOp& next) {
  return first.spec.as_configured() && next.spec.as_configured() && first.scope == next.scope &&
         first.is_versioned == next.is_versioned && first.fallback_for == next.fallback_for &&
         (!skips_read(first) || skips_read(next));
}

/// Returns how many requests may join a batch. Each one scans all elements of a packed collection,
/// and of a paged one that has expired elements.
size_t batch_limit(const core::LocalKeyState& held, Now now) {
  constexpr size_t kRequestsMax = 512;
  constexpr size_t kScannedMax = 65'536;
  const bool has_expired = held.large != nullptr && held.large->has_passed_expiry(now.cluster_ms);
  const size_t scanned = has_expired ? held.large->size() : held.state.siblings.size();
  return std::min(kRequestsMax, kScannedMax / (scanned + 1));
}

const std::shared_ptr<StagedWrite>& staged_write_of(const CoordinatedOp& op) {
  return op.batch->executor->staged();
}

}  // namespace

LeaderlessWrites::LeaderlessWrites(core::ShardCore& core, const Parts& parts)
    : core_(core),
      parts_(parts),
      queues_(parts.requests, parts.request_router,
              [this](CoordinatedOp& op, Now now) { start(op, now); }) {}

void LeaderlessWrites::begin(CoordinatedOp& op, Now now) {
  // A request that was routed here again keeps its place at the head of the queue.
  return op.batch == nullptr ? queues_.add(op) : start(op, now);
}

bool LeaderlessWrites::run_pending(Now now) {
  const std::vector<uint64_t> resumed = std::exchange(suspended_, {});
  for (const uint64_t id : resumed) {
    if (CoordinatedOp* op = parts_.requests.find(id); op != nullptr) {
      execute(*op, now);
    }
  }
  const bool has_progress = suspended_.size() < resumed.size() || queues_.has_ready();
  queues_.start_ready(now);
  return has_progress;
}

void LeaderlessWrites::start(CoordinatedOp& op, Now now) {
  if (!parts_.quorums.writers_are_up(op, now)) {
    return;
  }
  if (skips_read(op)) {
    op.read.merged.clear();
    op.read.clean = std::numeric_limits<Round>::max();
    return write_over_read(op, now);
  }
  parts_.reads.begin(op, now);
}

void LeaderlessWrites::write_over_read(CoordinatedOp& op, Now now) {
  op.stage = CoordinatedOp::Stage::kWriting;
  op.write.phase = WriteState::Phase::kLoading;
  op.read.paged.reset();
  parts_.own.load(op, now, std::bind_front(&LeaderlessWrites::on_loaded, this));
}

void LeaderlessWrites::on_loaded(CoordinatedOp& op, LoadStatus status,
                                 const core::LocalKeyState& held, Now now) {
  if (status != LoadStatus::kLoaded || parts_.own.is_lost(op)) {
    return parts_.request_router.leave(op, now);
  }
  if (op.read.clean < parts_.own.required_round(op)) {
    parts_.requests.renew(op);
    // Tombstones were removed after the quorum read, so its result could bring deleted data back.
    // Read again.
    return parts_.reads.begin(op, now);
  }
  stage(op, held, now);
  add_waiting_requests(op, batch_limit(held, now));
  if (op.is_local() && op.fallback_for == 0 && held.purgeable_expiry_ms(now.cluster_ms) != 0) {
    core_.field_expiries.schedule(op.key.ref(),
                                  now.cluster_ms);  // This write only hides expired elements.
  }
  execute(op, now);
}

/// Takes a snapshot of the key and prepares to execute `op` on it.
void LeaderlessWrites::stage(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const ActorId actor = parts_.own.actor(op);  // A hint has none before its first write.
  const Dot above{
      core_.stamp(now, op.key.partition(), held.state, parts_.own.log_ack(op, 0).highest.stamp),
      actor != 0 ? actor : core_.replicas.new_actor()};
  const auto computed = [this, id = op.id](bool ok, Now later) {
    if (CoordinatedOp* waiting = parts_.requests.find(id); waiting != nullptr) {
      return ok ? execute(*waiting, later) : parts_.request_router.leave(*waiting, later);
    }
  };
  op.batch->preconditions = preconditions_of(op);
  op.batch->executor = std::make_shared<BatchExecutor>(
      core_, std::make_shared<StagedWrite>(core_, op, held, above, now), computed);
  op.batch->executor->add(op);
}

void LeaderlessWrites::add_waiting_requests(CoordinatedOp& op, size_t limit) {
  size_t bytes = op.operation.value.size();
  for (const CoordinatedOp* next : queues_.behind(op, limit)) {
    bytes += next->operation.value.size();
    if (bytes > kLeaderlessBatchBytesMax || !may_share_write(op, *next)) {
      return;
    }
    op.batch->executor->add(*next);
  }
}

void LeaderlessWrites::execute(CoordinatedOp& op, Now now) {
  switch (op.batch->executor->advance()) {
    case BatchExecutor::Progress::kComputing:
      return;
    case BatchExecutor::Progress::kSuspended:
      // A transaction yields many times if it is long, and must not time out while it progresses.
      core_.large.note_progress(op.key.hash());
      return suspended_.push_back(op.id);
    case BatchExecutor::Progress::kDone:
      return parts_.own.load(op, now, std::bind_front(&LeaderlessWrites::commit, this));
  }
}

LeaderlessBatch::Preconditions LeaderlessWrites::preconditions_of(const CoordinatedOp& op) const {
  return {parts_.own.actor(op), parts_.own.required_round(op),
          core_.topology.dead().up_to(op.key.ref())};
}

/// Returns false if the batch must be executed again. Writes from other nodes never cause that.
bool LeaderlessWrites::may_commit(const CoordinatedOp& op, const core::LocalKeyState& held) {
  const auto is_waiting = [this](const LeaderlessBatch::Reply& reply) {
    return parts_.requests.find(reply.request) != nullptr;
  };
  return !parts_.own.is_lost(op) && op.batch->preconditions == preconditions_of(op) &&
         staged_write_of(op)->applies_to(held) &&
         std::ranges::all_of(op.batch->executor->replies(), is_waiting);
}

void LeaderlessWrites::commit(CoordinatedOp& op, LoadStatus status, const core::LocalKeyState& held,
                              Now now) {
  if (status != LoadStatus::kLoaded || !may_commit(op, held)) {
    return on_loaded(op, status, held, now);
  }
  const StagedWrite& staged = *staged_write_of(op);
  if (staged.dot().is_zero()) {
    return end_unchanged(op, now);
  }
  const bool is_one_record =
      held.large == nullptr && !staged.key().is_large() && staged.effect().through.is_zero();
  return is_one_record || op.fallback_for != 0 ? store_packed(op, held, now)
                                               : store_update(op, held, now);
}

void LeaderlessWrites::end_unchanged(CoordinatedOp& op, Now now) {
  // The read of a paged collection has already repaired the replicas.
  if (staged_write_of(op)->snapshot().large == nullptr) {
    parts_.reads.repair(op, now);
  }
  op.batch->replies = std::move(op.batch->executor->replies());
  Outcome outcome;
  outcome.strict = core::is_strictly_met(op.read.acks, op.read.rule);
  parts_.requests.end(op, std::move(outcome), now);
}

/// Stores the key's full state as one record, and sends that record.
void LeaderlessWrites::store_packed(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const std::shared_ptr<StagedWrite> staged = staged_write_of(op);
  State state = merge(staged->effect().state, held.state);
  if (op.fallback_for != 0) {
    state.round = std::min({held.state.round, staged->snapshot().state.round, op.read.clean});
    if (parts_.own.actor(op) == 0) {
      core_.hints.set_actor(LocalStateLoader::ref(op), staged->dot().actor);
    }
  }
  seal(op, now);
  parts_.writes.store(op, held.stats(), state, now);
}

/// Stores the result in order with the key's other updates, which may take until a later call.
void LeaderlessWrites::store_update(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const std::shared_ptr<StagedWrite> staged = staged_write_of(op);
  if (const OutcomeCode error = core_.store.size_error(value_bytes(staged->effect().state));
      error != OutcomeCode::kOk) {
    return parts_.requests.fail(op, error, 0, 0, now);
  }
  const auto may_store = [this, id = op.id](const core::LocalKeyState& current) {
    const CoordinatedOp* waiting = parts_.requests.find(id);
    return waiting != nullptr && may_commit(*waiting, current);
  };
  const auto updated =
      core_.updates.update(op.key.ref(), held, std::bind_front(&StagedWrite::applied_to, staged),
                           {.durability = parts_.writes.durability_of(op),
                            .token = op.id,
                            .may_store = may_store,
                            .then = std::bind_front(&LeaderlessWrites::on_updated, this, op.id)},
                           now);
  if (updated) {
    on_updated(op.id, *updated, now);
  }
}

void LeaderlessWrites::on_updated(uint64_t id, const core::Updated& updated, Now now) {
  CoordinatedOp* op = parts_.requests.find(id);
  if (op == nullptr) {
    return;
  }
  if (updated.is_outdated) {
    return write_over_read(*op, now);
  }
  const std::shared_ptr<StagedWrite> staged = staged_write_of(*op);
  seal(*op, now);
  op->write.is_change =
      staged->key().is_large() && parts_.own.hints_deltas(*staged->key().collection());
  parts_.writes.send_effect(*op, updated.status, staged->effect(), now);
}

/// Makes `op` the write of the whole batch, whose requests now succeed or fail together.
void LeaderlessWrites::seal(CoordinatedOp& op, Now now) {
  const std::shared_ptr<BatchExecutor> executor = std::move(op.batch->executor);
  const State& written = executor->staged()->effect().state;
  WriteState& write = op.write;
  write.dot = executor->staged()->dot();
  write.outcome = Outcome{};
  write.order.add(parts_.own.log_ack(op, 0));
  // Like a SET, the DEL of a string is repeated if a replica reports a newer version.
  write.is_register = written.floor == write.dot && written.siblings.empty();
  write.first_cover = write.is_register ? written.context : CausalContext();
  core_.clock.observe(now.cluster_ms, write.dot.stamp);
  op.batch->dot = write.dot;
  op.batch->replies = std::move(executor->replies());
  // A write that reaches the replicas still cannot remove what a sloppy read has missed.
  const bool was_read_strict = core::is_strictly_met(op.read.acks, op.read.rule);
  for (LeaderlessBatch::Reply& reply : op.batch->replies) {
    reply.outcome.strict = was_read_strict;
  }
  for (const LeaderlessBatch::Reply& reply : std::span(op.batch->replies).subspan(1)) {
    if (CoordinatedOp* batched = parts_.requests.find(reply.request); batched != nullptr) {
      batched->written = true;
      batched->write.dot = reply.outcome.dot;
    }
  }
}

}  // namespace kindred::coordinator
