#include "replication/coordinator/write/leaderless_writes.h"

#include <algorithm>
#include <limits>
#include <map>
#include <memory>
#include <utility>

#include "replication/base/assert.h"
#include "replication/coordinator/parts.h"
#include "replication/coordinator/write/staged_write.h"
#include "replication/ports/procedure.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"

namespace kindred::coordinator {

/// Executes the requests of a leaderless batch in order on a StagedWrite. A request is either one
/// operation or a transaction on the batch's key. Destroying the object discards the results.
class BatchExecutor final : private ProcedureKeys,
                            public std::enable_shared_from_this<BatchExecutor> {
 public:
  enum class Progress : uint8_t {
    kDone,
    kComputing,  // A step is running in the background, after which the callback is called.
    kSuspended,  // A transaction has yielded. Call advance() in a later event loop iteration.
  };

  /// The callback receives false if a page could not be read. Otherwise it must call advance().
  BatchExecutor(core::ShardCore& core, const KeyRef& key, std::shared_ptr<StagedWrite> write,
                core::PageWork::Callback computed)
      : staged(std::move(write)),
        preconditions(core::Preconditions::of(core, key)),
        core_(core),
        computed_(std::move(computed)) {}

  /// Appends a request. At least one must be added before the first advance().
  void add(const CoordinatedOp& op) {
    operations_.push_back(std::make_shared<const OwnedOperation>(op.operation));
    replies.push_back({op.id, {}});
  }

  [[nodiscard]] Progress advance() {
    is_open_ = is_open_ || step([write = staged] { write->open(); });
    if (!is_open_) {
      return Progress::kComputing;
    }
    for (; next_ < operations_.size(); ++next_) {
      const Operation& operation = operations_[next_]->operation;
      Outcome& outcome = replies[next_].outcome;
      if (operation.modification == Modification::kProcedure) {
        if (const Progress progress = run_procedure(operation, &outcome);
            progress != Progress::kDone) {
          return progress;
        }
      } else if (compute(operations_[next_])) {
        outcome = staged->take_outcome();
      } else {
        return Progress::kComputing;
      }
    }
    return step([write = staged] { write->close(); }) ? Progress::kDone : Progress::kComputing;
  }

  const std::shared_ptr<StagedWrite> staged;
  const core::Preconditions preconditions;
  /// The requests in order. Their outcomes are valid after Progress::kDone.
  std::vector<LeaderlessBatch::Reply> replies;

 private:
  using SharedOperation = std::shared_ptr<const OwnedOperation>;
  enum class Background : uint8_t { kIdle, kRunning, kFinished };

  bool open(const KeyRef& key) override { return key.key == operations_.front()->key.ref().key; }
  bool precompute(const Operation& operation) override {
    return compute(std::make_shared<const OwnedOperation>(operation));
  }
  Outcome run(const Operation&) override { return staged->take_outcome(); }
  uint64_t fingerprint(const KeyRef&) override { return staged->key().fingerprint(now_ms()); }
  uint64_t now_ms() const override { return staged->now_ms(); }
  bool is_contended() const override { return false; }

  /// Runs `work` and returns true, or moves it to the background and returns false. The same call
  /// must then be repeated, and returns true once the work has finished.
  template <typename Work>
  bool step(Work work) {
    if (background_ == Background::kRunning) {
      return false;
    }
    if (std::exchange(background_, Background::kIdle) == Background::kFinished ||
        core_.page_work.try_now(work)) {
      return true;
    }
    background_ = Background::kRunning;
    const auto then = [weak = weak_from_this()](bool ok, Now now) {
      if (const auto self = weak.lock()) {
        self->background_ = Background::kFinished;
        self->computed_(ok, now);
      }
    };
    core_.page_work.run_later(operations_.front()->key.ref(), staged->snapshot().large, work, then);
    return false;
  }

  bool compute(const SharedOperation& request) {
    return step([write = staged, request] { write->run(request->operation); });
  }

  Progress run_procedure(const Operation& operation, Outcome* outcome) {
    using Status = Procedure::Status;
    if (procedure_ == nullptr) {
      procedure_ = core_.ports.make_procedure(operation);
      if (procedure_ != nullptr) {
        core_.completed_procedures.set(procedure_->position(), /*is_completed=*/false);
        if (!core_.completed_procedures.may_start(procedure_->position())) {
          std::exchange(procedure_, nullptr)->give_back(outcome);
          return Progress::kDone;
        }
      }
      staged->set_savepoint();
    }
    const Status status =
        procedure_ != nullptr ? procedure_->resume(*this, outcome) : Status::kWaitsForKeys;
    if (background_ == Background::kRunning) {
      return Progress::kComputing;
    }
    if (status == Status::kSuspended) {
      return Progress::kSuspended;
    }
    if (status == Status::kWaitsForKeys) {
      // The request is malformed, or uses a key other than the batch's.
      *outcome = failure(OutcomeCode::kStorageFailed);
    }
    if (status != Status::kCommit) {
      staged->roll_back();
    }
    if (status == Status::kCommit || status == Status::kRollback) {
      core_.completed_procedures.set(procedure_->position(), /*is_completed=*/true);
    }
    procedure_.reset();
    background_ = Background::kIdle;  // The procedure may have ended without taking a result.
    return status == Status::kRetry ? Progress::kSuspended : Progress::kDone;
  }

  core::ShardCore& core_;
  const core::PageWork::Callback computed_;
  std::vector<SharedOperation> operations_;
  size_t next_ = 0;
  bool is_open_ = false;
  Background background_ = Background::kIdle;
  std::unique_ptr<Procedure> procedure_;
};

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

}  // namespace

void LeaderlessWrites::begin(CoordinatedOp& op, Now now) {
  if (op.batch != nullptr) {
    return start(op,
                 now);  // It was routed here again, and keeps its place at the head of the queue.
  }
  op.stage = CoordinatedOp::Stage::kQueued;
  op.queued_as = ++last_queued_;
  parts_.requests.key_queues().enter(op);
}

bool LeaderlessWrites::run(Now now) {
  KeyQueues& queues = parts_.requests.key_queues();
  if (!queues.has_woken() && suspended_.empty()) {
    return false;
  }
  const std::vector<uint64_t> resumed = std::exchange(suspended_, {});
  for (const uint64_t id : resumed) {
    if (CoordinatedOp* op = parts_.requests.find(id); op != nullptr) {
      execute(*op, now);
    }
  }
  const bool has_progress = suspended_.size() < resumed.size() || queues.has_woken();
  for (const uint64_t id : queues.take_woken()) {
    CoordinatedOp* op = parts_.requests.find(id);
    if (op != nullptr && op->stage == CoordinatedOp::Stage::kQueued && queues.first(*op) == op) {
      KINDRED_ASSERT(!op->written, "A batch answers its requests before the next one starts.");
      op->batch = std::make_unique<LeaderlessBatch>();
      op->batch->last_waiting = last_queued_;
      start(*op, now);
    }
  }
  return has_progress;
}

/// Requests that still have no leader rejoin their queues in the original order.
void LeaderlessWrites::route_again(Now now) {
  std::map<uint64_t, uint64_t> waiting;  // The ids in the order of queueing.
  for (const uint64_t id : parts_.requests.ids()) {
    if (const CoordinatedOp& op = *parts_.requests.find(id);
        op.stage == CoordinatedOp::Stage::kQueued && !op.written) {
      waiting.emplace(op.queued_as, id);
    }
  }
  for (const auto& [position, id] : waiting) {
    if (CoordinatedOp* op = parts_.requests.find(id); op != nullptr) {
      parts_.requests.key_queues().leave(*op);
      op->is_local() && op->fallback_for == 0 ? begin(*op, now)
                                              : parts_.router.route_again(*op, now);
    }
  }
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
    return parts_.router.leave(op, now);
  }
  if (op.read.clean < parts_.own.required_round(op)) {
    parts_.requests.renew(op);
    // Tombstones were removed after the quorum read, so its result could bring deleted data back.
    // Read again.
    return parts_.reads.begin(op, now);
  }
  stage(op, held, now);
  if (op.is_local() && op.fallback_for == 0 && held.purgeable_expiry_ms(now.cluster_ms) != 0) {
    core_.field_expiries.schedule(op.key.ref(),
                                  now.cluster_ms);  // This write only hides expired elements.
  }
  execute(op, now);
}

/// Takes a snapshot of the key and prepares to execute `op` and the requests behind it.
void LeaderlessWrites::stage(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const ActorId actor = parts_.own.actor(op);  // A hint has none before its first write.
  const Dot above{
      core_.stamp(now, op.key.partition(), held.state, parts_.own.log_ack(op, 0).highest.stamp),
      actor != 0 ? actor : core_.replicas.new_actor()};
  const auto computed = [this](CoordinatedOp& waited, bool ok, Now later) {
    ok ? execute(waited, later) : parts_.router.leave(waited, later);
  };
  op.batch->executor = std::make_shared<BatchExecutor>(
      core_, LocalStateLoader::ref(op), std::make_shared<StagedWrite>(core_, op, held, above, now),
      parts_.requests.resume(op, computed));
  op.batch->executor->add(op);
  size_t bytes = op.operation.value.size();
  CoordinatedOp* next = &op;
  for (size_t left = batch_limit(held, now); left > 0; --left) {
    next = parts_.requests.key_queues().next(*next);
    if (next == nullptr || next->queued_as > op.batch->last_waiting) {
      return;
    }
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

/// Returns false if the batch must be executed again. Writes from other nodes never cause that.
bool LeaderlessWrites::may_commit(const CoordinatedOp& op, const core::LocalKeyState& held) {
  const auto is_waiting = [this](const LeaderlessBatch::Reply& reply) {
    return parts_.requests.find(reply.request) != nullptr;
  };
  return !parts_.own.is_lost(op) &&
         op.batch->executor->preconditions ==
             core::Preconditions::of(core_, LocalStateLoader::ref(op)) &&
         op.batch->executor->staged->applies_to(held) &&
         std::ranges::all_of(op.batch->executor->replies, is_waiting);
}

void LeaderlessWrites::commit(CoordinatedOp& op, LoadStatus status, const core::LocalKeyState& held,
                              Now now) {
  if (status != LoadStatus::kLoaded || !may_commit(op, held)) {
    return on_loaded(op, status, held, now);
  }
  const StagedWrite& staged = *op.batch->executor->staged;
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
  if (op.batch->executor->staged->snapshot().large == nullptr) {
    parts_.reads.repair(op, now);
  }
  op.batch->replies = std::move(op.batch->executor->replies);
  Outcome outcome;
  outcome.strict = core::is_strictly_met(op.read.acks, op.read.rule);
  parts_.requests.end(op, std::move(outcome), now);
}

/// Stores the key's full state as one record, and sends that record.
void LeaderlessWrites::store_packed(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const std::shared_ptr<StagedWrite> staged = op.batch->executor->staged;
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
  const std::shared_ptr<StagedWrite> staged = op.batch->executor->staged;
  if (const OutcomeCode error = core_.store.size_error(value_bytes(staged->effect().state));
      error != OutcomeCode::kOk) {
    return parts_.requests.fail(op, error, 0, 0, now);
  }
  const auto may_store = [this, id = op.id](const core::LocalKeyState& current) {
    const CoordinatedOp* waiting = parts_.requests.find(id);
    return waiting != nullptr && may_commit(*waiting, current);
  };
  const auto then =
      parts_.requests.resume(op, std::bind_front(&LeaderlessWrites::on_updated, this));
  const auto updated =
      core_.updates.update(op.key.ref(), held, std::bind_front(&StagedWrite::applied_to, staged),
                           {.durability = parts_.writes.durability_of(op),
                            .token = op.id,
                            .may_store = may_store,
                            .then = then},
                           now);
  if (updated) {
    then(*updated, now);
  }
}

void LeaderlessWrites::on_updated(CoordinatedOp& op, const core::Updated& updated, Now now) {
  if (updated.is_outdated) {
    return write_over_read(op, now);
  }
  const std::shared_ptr<StagedWrite> staged = op.batch->executor->staged;
  seal(op, now);
  op.write.is_change =
      staged->key().is_large() && parts_.own.hints_deltas(*staged->key().collection());
  parts_.writes.send_effect(op, updated.status, staged->effect(), now);
}

/// Makes `op` the write of the whole batch, whose requests now succeed or fail together.
void LeaderlessWrites::seal(CoordinatedOp& op, Now now) {
  const std::shared_ptr<BatchExecutor> executor = std::move(op.batch->executor);
  const State& written = executor->staged->effect().state;
  WriteState& write = op.write;
  write.dot = executor->staged->dot();
  write.outcome = Outcome{};
  write.order.add(parts_.own.log_ack(op, 0));
  // Like a SET, the DEL of a string is repeated if a replica reports a newer version.
  write.is_register = written.floor == write.dot && written.siblings.empty();
  write.first_cover = write.is_register ? written.context : CausalContext();
  core_.clock.observe(now.cluster_ms, write.dot.stamp);
  op.batch->dot = write.dot;
  op.batch->replies = std::move(executor->replies);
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
