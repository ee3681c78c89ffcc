#include "replication/coordinator/write/leaderless_writes.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "replication/types/collections/collection_subset.h"
#include "replication/types/collections/elements.h"
#include "replication/types/data_type.h"
#include "replication/types/element_request.h"
#include "replication/types/execution/resolution.h"
#include "replication/types/mutation.h"
#include "replication/types/string/chunks.h"

namespace kindred::coordinator {

namespace {

types::LeaderlessMode leaderless_mode_of(const Operation& operation) {
  const auto write = types::element_write_of(operation);
  return write ? types::data_type(write->type).leaderless_mode(*write)
               : types::LeaderlessMode::kRefused;
}

/// Returns true for inserts that do not depend on the current value, such as HSET, SADD or LPUSH.
bool adds(const Operation& operation) {
  return leaderless_mode_of(operation) == types::LeaderlessMode::kAdds;
}

/// Returns true if the request can be combined with others into a single write. It must use the
/// default quorum and must not need its own version id.
bool is_batchable(const CoordinatedOp& op) {
  const auto write = types::element_write_of(op.operation);
  return op.spec.as_configured() && !(write && write->needs_own_dot());
}

}  // namespace

LeaderlessWrites::LeaderlessWrites(core::ShardCore& core, const Parts& parts)
    : core_(core),
      parts_(parts),
      queues_(parts.requests, parts.request_router,
              [this](CoordinatedOp& op, Now now) { start(op, now); }) {}

bool LeaderlessWrites::may_run_leaderless(const Operation& operation) {
  if (operation.kind != OpKind::kModify) {
    return false;
  }
  switch (operation.modification) {
    case Modification::kDelete:
    case Modification::kExpire:
    case Modification::kPersist:
      return true;
    case Modification::kElements:
      return leaderless_mode_of(operation) != types::LeaderlessMode::kRefused;
    default:
      return false;
  }
}

void LeaderlessWrites::begin(CoordinatedOp& op, Now now) {
  const bool must_queue = op.batch == nullptr && (queues_.has(op) || may_be_large(op));
  return must_queue ? queues_.add(op, now) : start(op, now);
}

bool LeaderlessWrites::may_be_large(CoordinatedOp& op) {
  if (op.operation.modification != Modification::kElements) {
    return false;
  }
  core::LocalKeyState held;
  return parts_.own.try_load(op, &held) == LoadStatus::kPending || held.large != nullptr ||
         held.state.siblings.size() >= core_.config.paging.elements_min;
}

/// Executes the requests queued behind `op` as part of its write. They are answered when `op` is.
void LeaderlessWrites::run_batched_requests(CoordinatedOp& op, const State& state,
                                            types::Workspace& workspace) {
  // Limits the elements scanned per batch, since each request may scan the entire collection.
  constexpr size_t kScannedMax = size_t{8} << 20;
  const auto is_string = [](const Sibling& sibling) { return sibling.type == kTypeString; };
  if (!is_batchable(op) || std::ranges::any_of(state.siblings, is_string)) {
    return;
  }
  const bool has_read = op.fallback_for == 0 || !adds(op.operation);
  size_t scanned = 0;
  for (CoordinatedOp* next : queues_.behind(op)) {
    if (scanned >= kScannedMax || !is_batchable(*next) || !(has_read || adds(next->operation))) {
      return;
    }
    add_to_batch(op, *next, workspace.run(next->operation, types::MutationLimits{}));
    scanned += workspace.copied_bytes() / sizeof(Sibling);
  }
}

void LeaderlessWrites::add_to_batch(CoordinatedOp& op, CoordinatedOp& queued, Outcome outcome) {
  op.batch->batched_requests.push_back({Requests::claim_reply(queued), std::move(outcome)});
  parts_.requests.free(queued);
}

void LeaderlessWrites::start(CoordinatedOp& op, Now now) {
  if (!parts_.quorums.writers_are_up(op, now)) {
    return;
  }
  if (op.fallback_for != 0 && adds(op.operation)) {
    // No replica is reachable, so skip the read. The new elements are merged with the existing ones
    // when the hint is delivered.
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
  if (held.large == nullptr) {
    return apply(op, held, now);
  }
  if (can_write_delta(op, *held.large, now)) {
    return compute_delta(op, held, now);
  }
  parts_.own.load_full(op, now, std::bind_front(&LeaderlessWrites::on_loaded, this));
}

/// Applies the command to the merge of the local state and the quorum read, and stores the result.
/// No leader orders this write, so it may overwrite a concurrent one.
void LeaderlessWrites::apply(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const State& local = held.state;
  const core::KeyStats before = held.stats();
  State state = merge(local, op.read.merged);
  state.round = op.fallback_for == 0 ? 0 : std::min(local.round, op.read.clean);
  const KeyRef key = op.key.ref();
  const Keyspace* keyspace = core_.topology.keyspace_of(key.key);
  if (op.operation.modification != Modification::kElements &&
      types::shows_chunks(state, now.cluster_ms)) {
    state = types::join_chunks(state);  // DEL and TTL changes replace the joined version.
  }
  const types::Resolution seen(state, keyspace, key, now.cluster_ms, core_.ports);
  types::Mutation mutation;
  if (types::is_collection(state, now.cluster_ms) ||
      op.operation.modification == Modification::kElements) {
    mutation = compute(
        op, state,
        types::Workspace(state, seen.shown(), now.cluster_ms,
                         keyspace == nullptr ? 0 : keyspace->ttl_ms, types::ReadCoverage::kPart));
  } else {
    mutation = types::mutate(op.operation, seen.shown(), now.cluster_ms, types::MutationLimits{});
  }
  if (assign_dot(op, std::move(mutation), state, now)) {
    parts_.writes.store(op, before, state, now);
  }
}

/// Returns false if the write must send the collection's full state. That is also done once the
/// deltas that fallback nodes have accumulated are larger.
bool LeaderlessWrites::can_write_delta(const CoordinatedOp& op, const types::Collection& paged,
                                       Now now) const {
  const State& read = op.read.merged;
  const auto is_expired = [now](const Sibling& sibling) { return sibling.expired(now.cluster_ms); };
  // Without a quorum, an expiry is not certain, so the expired elements have to be kept.
  const bool may_have_expired =
      paged.has_passed_expiry(now.cluster_ms) || std::ranges::any_of(read.siblings, is_expired);
  return parts_.own.sends_deltas(paged) && paged.can_merge(read) && !may_have_expired &&
         read.context.dots().size() <= paged.size();
}

void LeaderlessWrites::compute_delta(CoordinatedOp& op, const core::LocalKeyState& held, Now now) {
  const Dot above{
      core_.stamp(now, op.key.partition(), held.state, parts_.own.log_ack(op, 0).highest.stamp),
      parts_.own.actor(op)};
  const auto delta = std::make_shared<DeltaWrite>(core_, op, held.large, above, now);
  for (const CoordinatedOp* next : queues_.behind(op)) {
    if (!is_batchable(op) || !is_batchable(*next)) {
      break;
    }
    delta->add(*next);
  }
  const auto work = [delta] { delta->compute(); };
  if (core_.page_work.try_now(work)) {
    return store_delta(op, *delta, held, now);
  }
  const auto verify = [this, delta](CoordinatedOp& loaded, LoadStatus status,
                                    const core::LocalKeyState& latest, Now later) {
    return status == LoadStatus::kLoaded && is_current(*delta, loaded, latest)
               ? store_delta(loaded, *delta, latest, later)
               : on_loaded(loaded, status, latest, later);
  };
  core_.page_work.run_later(
      op.key.ref(), held.large, work, [this, verify, id = op.id](bool ok, Now later) {
        if (CoordinatedOp* waiting = parts_.requests.find(id); waiting != nullptr) {
          return ok ? parts_.own.load(*waiting, later, verify)
                    : parts_.request_router.leave(*waiting, later);
        }
      });
}

/// Returns false if the key, the replica or the batch has changed while the delta was computed.
bool LeaderlessWrites::is_current(const DeltaWrite& delta, const CoordinatedOp& op,
                                  const core::LocalKeyState& held) {
  const auto is_waiting = [this](uint64_t id) { return parts_.requests.find(id) != nullptr; };
  return delta.applies_to(held, parts_.own.actor(op)) && !parts_.own.is_lost(op) &&
         op.read.clean >= parts_.own.required_round(op) &&
         std::ranges::all_of(delta.requests(), is_waiting);
}

void LeaderlessWrites::store_delta(CoordinatedOp& op, DeltaWrite& delta,
                                   const core::LocalKeyState& held, Now now) {
  DeltaWrite::Result& result = delta.result();
  for (size_t i = 1; i < result.outcomes.size(); ++i) {
    add_to_batch(op, *parts_.requests.find(delta.requests()[i]), std::move(result.outcomes[i]));
  }
  if (!result.write) {
    return parts_.requests.end(op, std::move(result.outcomes.front()), now);
  }
  core_.clock.observe(now.cluster_ms, result.dot.stamp);
  op.write.outcome = std::move(result.outcomes.front());
  op.write.dot = result.dot;
  parts_.writes.store_change(op, held.stats(), *result.write, result.change, now);
}

types::Mutation LeaderlessWrites::compute(CoordinatedOp& op, const State& state,
                                          types::Workspace workspace) {
  Outcome outcome =
      workspace.run(op.operation, types::MutationLimits{.siblings_max = core_.config.siblings_max});
  if (op.batch != nullptr && outcome.code == OutcomeCode::kOk) {
    run_batched_requests(op, state, workspace);
  }
  types::Mutation mutation = workspace.result();
  mutation.outcome = std::move(outcome);
  return mutation;
}

/// Gives the write its timestamp and applies the mutation to `state`. Returns false if the request
/// has ended, because it changed nothing or failed.
bool LeaderlessWrites::assign_dot(CoordinatedOp& op, types::Mutation mutation, State& state,
                                  Now now) {
  WriteState& write = op.write;
  const Keyspace* keyspace = core_.topology.keyspace_of(op.key.ref().key);
  write.outcome = std::move(mutation.outcome);
  if (mutation.effect == types::Mutation::Effect::kNothing) {
    const ReadRepair plan = parts_.reads.plan_repair(op);
    Outcome outcome = std::move(write.outcome);
    types::set_field_reply_context(op.operation, &outcome);
    parts_.requests.end(op, std::move(outcome), now);
    parts_.repairs.send(plan, now);
    return false;
  }
  // Each new element needs a timestamp. Reserve one more in case the collection's expiry time must
  // be rewritten.
  const Stamp stamps = stamps_of(mutation.elements) + 1;
  const Stamp above = std::max({state.highest_stamp(), parts_.own.log_ack(op, 0).highest.stamp,
                                lowest_stamp(mutation.elements)});
  const Stamp stamp = core_.stamp(now, op.key.partition(), state, above + stamps);
  // Fail if the timestamps would overflow. EXPIRE needs one for each version of the key.
  if (stamp == 0 || ~stamp < state.siblings.size()) {
    parts_.requests.fail(op, OutcomeCode::kStorageFailed, 0, 0, now);
    return false;
  }
  const ActorId actor = parts_.own.actor_to_write(op);
  write.has_version = false;
  if (mutation.effect == types::Mutation::Effect::kKeepSiblings) {
    write.is_register = false;
    write.dot = apply_expiry(state, actor, stamp, mutation.expire_at_ms, now.cluster_ms);
    core_.clock.observe(now.cluster_ms, write.dot.stamp);
  } else if (mutation.effect == types::Mutation::Effect::kElements) {
    write.is_register = false;
    write.dot = Dot{stamp, actor};
    keep_expiry_after_write(mutation.elements, stamp, now.cluster_ms);
    apply_elements(state, write.dot, std::move(mutation.elements));
    write.outcome.dot = write.dot;
    types::set_field_reply_context(op.operation, &write.outcome);
  } else {
    write.dot = Dot{stamp, actor};
    write.is_register = keyspace == nullptr || keyspace->has_registers;
    if (write.is_register) {
      apply_register(state, write.dot, nullptr);
      write.first_cover = state.context;
    } else {
      apply_put(state, context_of_read(state), write.dot, nullptr);
    }
  }
  return true;
}

}  // namespace kindred::coordinator
