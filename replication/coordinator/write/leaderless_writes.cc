#include "replication/coordinator/write/leaderless_writes.h"

#include <algorithm>
#include <limits>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/base/assert.h"
#include "replication/causal/field_ttl.h"
#include "replication/coordinator/parts.h"
#include "replication/ports/procedure.h"
#include "replication/types/data_type.h"
#include "replication/types/execution/staged_key.h"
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

types::OtherSites other_sites_of(const core::Topology& topology, const CoordinatedOp& op) {
  if (!op.is_local()) {
    return types::OtherSites::kNone;
  }
  const auto is_reachable = [&](NodeId node) {
    return topology.sites().is_local(node) || topology.is_up(node);
  };
  return std::ranges::all_of(topology.owners(op.key.partition()), is_reachable)
             ? types::OtherSites::kReachable
             : types::OtherSites::kUnreachable;
}

/// Adds to a delta the versions by other writers of the hash fields whose TTLs it sets. A replica
/// that held only the TTL record could remove it with HDEL, and the field would then never expire.
void add_fields_of_ttls(const types::StagedKey& key, ActorId actor, State* delta) {
  std::set<std::string_view> fields;
  for (const Sibling& record : delta->siblings) {
    if (is_ttl_record(record)) {
      fields.insert(field_name_of(record));
    }
  }
  if (fields.empty()) {
    return;
  }
  std::vector<Sibling> versions;
  const auto take = [&](const Sibling& version) {
    if (version.type == kTypeHash && version.dot.actor != actor && !is_ttl_record(version) &&
        fields.contains(field_name_of(version))) {
      versions.push_back(version);
    }
  };
  if (key.is_large()) {
    for (const std::string_view name : fields) {
      key.collection()->visit_versions(name, take);
    }
  } else {
    std::ranges::for_each(key.head().siblings, take);
  }
  std::vector<Dot> dots(delta->context.dots().begin(), delta->context.dots().end());
  for (Sibling& version : versions) {
    dots.push_back(delta->siblings.emplace_back(std::move(version)).dot);
  }
  types::sort_by_dot({delta->siblings.data(), delta->siblings.size()});
  std::ranges::sort(dots);  // Adding them in any other order would take quadratic time.
  delta->context = {};
  for (const Dot& dot : dots) {
    delta->context.add_dot(dot);
  }
}

}  // namespace

/// Computes a batch of leaderless writes on a snapshot of their key. It owns its inputs, so open(),
/// run(), close() and applied_to() can run as PageWork. They may throw pages::PageFault, and can
/// then be called again.
class StagedWrite {
 public:
  /// `op` is the batch's first request, whose quorum read has finished. New versions get ids above
  /// `above`, with the same actor.
  StagedWrite(core::ShardCore& core, const CoordinatedOp& op, core::LocalKeyState held,
              const Dot& above, Now now)
      : snapshot_(std::move(held)),
        read_(op.read.merged),
        resolve_(types::resolve_by(core.ports)),
        is_hint_(op.fallback_for != 0),
        crosses_wan_(core.topology.sites().has_remote()) {
    snapshot_.state.own();
    if (const Keyspace* keyspace = core.topology.keyspace_of(op.key.ref().key);
        keyspace != nullptr) {
      staging_.keyspace = &keyspace_.emplace(*keyspace);
    }
    staging_.time = {now.cluster_ms, core.measured_clock_error_ms};
    staging_.limits = {.value_bytes_max = core.config.value_bytes_max,
                       .siblings_max = core.config.siblings_max,
                       .other_sites = other_sites_of(core.topology, op),
                       .is_hint = is_hint_};
    staging_.resolve = &resolve_;
    staging_.interpreter = core.config.interpreter;
    staging_.paging = core.config.paging;
    staging_.actor = above.actor;
    staging_.stamp_above = above.stamp;
    staging_.merges = true;
    staging_.merges_counters = true;  // This holds even if the keyspace has just been changed.
    staging_.coverage = types::ReadCoverage::kPart;
  }

  StagedWrite(const StagedWrite&) = delete;
  StagedWrite& operator=(const StagedWrite&) = delete;

  /// Merges the result of the quorum read into the snapshot. It must be called first.
  void open() {
    core::LocalKeyState merged = with_read(snapshot_);
    base_ = merged.large == nullptr                      ? types::StagedKey(std::move(merged.state))
            : merged.large->should_pack(staging_.paging) ? types::StagedKey(merged.full_state())
                                                         : types::StagedKey(merged.large);
    key_ = base_;
  }

  void run(const Operation& operation) { outcome_ = key_.run(operation, staging_); }
  /// Returns the outcome of the last run().
  Outcome take_outcome() { return std::move(outcome_); }
  void set_savepoint() { savepoint_ = key_; }
  void roll_back() { key_ = savepoint_; }

  /// Computes effect() after the last operation.
  void close() {
    if (!dot().is_zero()) {
      effect_ = prefers_delta() ? key_.effect_since(base_, staging_.actor)
                                : types::StagedEffect{key_.full_state(), {}};
      if (!effect_.through.is_zero()) {
        add_fields_of_ttls(key_, staging_.actor, &effect_.state);
      }
    }
  }

  const core::LocalKeyState& snapshot() const { return snapshot_; }
  const types::StagedKey& key() const { return key_; }
  uint64_t now_ms() const { return staging_.time.now_ms; }

  /// Returns the id of the last write, or zero if nothing has changed.
  Dot dot() const {
    const Stamp last = key_.head().context.stamp_of(staging_.actor);
    return last != base_.head().context.stamp_of(staging_.actor) ? Dot{last, staging_.actor}
                                                                 : Dot{};
  }

  /// Returns the delta or full state to send to the other nodes.
  const types::StagedEffect& effect() const { return effect_; }

  /// Returns false if the same actor has written the key since the snapshot. The result of this
  /// write would claim to have seen that one.
  bool applies_to(const core::LocalKeyState& current) const {
    return current.state.context.stamp_of(staging_.actor) ==
           snapshot_.state.context.stamp_of(staging_.actor);
  }

  /// Returns the state to store, which includes what other nodes have written since the snapshot.
  core::LocalKeyState applied_to(const core::LocalKeyState& current) const {
    const bool has_same_pages = current.large != nullptr && snapshot_.large != nullptr
                                    ? current.large->has_same_origin(*snapshot_.large)
                                    : current.large == snapshot_.large;
    if (has_same_pages && current.digest() == snapshot_.digest()) {
      return {key_.head(), key_.shared_collection()};
    }
    return with_read(current).merged_with(effect_.state, effect_.locators, effect_.through);
  }

 private:
  core::LocalKeyState with_read(const core::LocalKeyState& held) const {
    // Hints usually hold only this node's own earlier deltas, and merging those would search the
    // collection for the elements that they removed.
    const bool is_known =
        types::Collection::is_change(read_) && includes_context(held.state.context, read_.context);
    return is_known || held.digest() == digest(read_) ? held : held.merged_with(read_);
  }

  /// A full state depends on no earlier message, so it is sent unless a delta saves much.
  bool prefers_delta() const {
    constexpr size_t kFewElements = 4;
    constexpr size_t kFewBytes = 128;
    if (is_hint_) {
      return false;  // A replica that lacks the delta's predecessor could not fetch it from here.
    }
    if (key_.is_large()) {
      // The full state replaces the deltas that fallback nodes have accumulated, once they are
      // larger.
      return read_.context.dots().size() <= key_.collection()->size();
    }
    return crosses_wan_ &&
           (key_.head().siblings.size() > kFewElements || key_.value_bytes() > kFewBytes);
  }

  core::LocalKeyState snapshot_;
  const State read_;
  const types::Resolve resolve_;
  const bool is_hint_;
  const bool crosses_wan_;
  std::optional<Keyspace> keyspace_;
  types::StagingContext staging_;
  types::StagedKey base_;
  types::StagedKey savepoint_;
  types::StagedKey key_;
  Outcome outcome_;
  types::StagedEffect effect_;
};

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

  /// See Procedure::busy_error().
  OutcomeCode busy_error() const {
    return procedure_ != nullptr ? procedure_->busy_error() : OutcomeCode::kOk;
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
      return isolate_procedure();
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

  /// Gives a procedure that has yielded a batch of its own, because it may never end. Unless it is
  /// the first request, it starts again in the next batch.
  Progress isolate_procedure() {
    operations_.resize(std::max<size_t>(next_, 1));
    replies.resize(operations_.size());
    if (next_ == 0) {
      return Progress::kSuspended;
    }
    staged->roll_back();
    procedure_.reset();
    background_ = Background::kIdle;
    return Progress::kDone;
  }

  core::ShardCore& core_;
  const core::PageWork::Callback computed_;
  std::vector<SharedOperation> operations_;
  size_t next_ = 0;
  bool is_open_ = false;
  Background background_ = Background::kIdle;
  std::unique_ptr<Procedure> procedure_;
};

void LeaderlessWrites::begin(CoordinatedOp& op, Now now) {
  if (op.batch != nullptr) {
    // It was routed here again, and keeps its place at the head of the queue.
    return start(op, now);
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
  if (status != LoadStatus::kLoaded || parts_.own.is_unusable(op)) {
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
    // This write only hides the expired elements, so have them purged.
    core_.field_expiries.schedule(op.key.ref(), now.cluster_ms);
  }
  execute(op, now);
}

/// Takes a snapshot of the key and prepares to execute `op` and the requests behind it.
void LeaderlessWrites::stage(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const ActorId actor = parts_.own.actor(op);  // A hint has none before its first write.
  const Dot above{
      core_.stamp(now, op.key.partition(), held.state, parts_.own.highest_logged(op).stamp),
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
      suspended_.push_back(op.id);
      return refuse_waiters_if_busy(op, now);
    case BatchExecutor::Progress::kDone:
      return parts_.own.load(op, now, std::bind_front(&LeaderlessWrites::commit, this));
  }
}

/// Fails the requests that wait behind a batch whose script has run for too long.
void LeaderlessWrites::refuse_waiters_if_busy(CoordinatedOp& op, Now now) {
  const OutcomeCode error = op.batch->executor->busy_error();
  if (error == OutcomeCode::kOk) {
    return;
  }
  KeyQueues& queues = parts_.requests.key_queues();
  std::vector<uint64_t> waiting;
  for (CoordinatedOp* next = queues.next(op); next != nullptr; next = queues.next(*next)) {
    waiting.push_back(next->id);
  }
  for (const uint64_t id : waiting) {
    if (CoordinatedOp* refused = parts_.requests.find(id); refused != nullptr) {
      parts_.requests.fail(*refused, error, 0, 0, now);
    }
  }
}

/// Returns false if the batch must be executed again. Writes from other nodes never cause that.
bool LeaderlessWrites::may_commit(const CoordinatedOp& op, const core::LocalKeyState& held) {
  const auto is_waiting = [this](const LeaderlessBatch::Reply& reply) {
    return parts_.requests.find(reply.request) != nullptr;
  };
  return !parts_.own.is_unusable(op) &&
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
