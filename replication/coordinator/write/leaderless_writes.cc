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
  State state;
  return core_.large_keys.find(op.key.ref()) != nullptr ||
         parts_.own.try_load(op, &state) == LoadStatus::kPending ||
         state.siblings.size() >= core_.config.large_elements_min;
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
  for (size_t scanned = 0; scanned < kScannedMax;
       scanned += workspace.copied_bytes() / sizeof(Sibling)) {
    CoordinatedOp* next = queues_.behind(op);
    if (next == nullptr || !is_batchable(*next) || !(has_read || adds(next->operation))) {
      return;
    }
    op.batch->batched_requests.push_back(
        {Requests::claim_reply(*next), workspace.run(next->operation, types::MutationLimits{})});
    parts_.requests.free(*next);
  }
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
  if (apply_to_lone(op, now)) {
    return;
  }
  State held;
  parts_.own.load(op, &held, now,
                  [this](CoordinatedOp& loaded, LoadStatus status, const State& state, Now later) {
                    return status == LoadStatus::kLoaded && !parts_.own.is_lost(loaded)
                               ? apply(loaded, state, later)
                               : parts_.request_router.leave(loaded, later);
                  });
}

/// Applies the command to the merge of the local state and the quorum read, and stores the result.
/// No leader orders this write, so it may overwrite a concurrent one.
void LeaderlessWrites::apply(CoordinatedOp& op, const State& local, Now now) {
  if (op.read.clean < parts_.own.required_round(op)) {
    parts_.requests.renew(op);
    // Tombstones were removed after the quorum read, so its result could bring deleted data back.
    // Read again.
    return parts_.reads.begin(op, now);
  }
  const core::KeyStats before = core::key_stats(local);
  State state = merge(local, op.read.merged);
  state.round = op.fallback_for == 0 ? 0 : std::min(local.round, op.read.clean);
  const KeyRef key = op.key.ref();
  const Keyspace* keyspace = core_.topology.keyspace_of(key.key);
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

/// Applies the write as a delta if this node is the only reachable replica of a large collection.
/// Returns false, having done nothing, if that is not possible.
bool LeaderlessWrites::apply_to_lone(CoordinatedOp& op, Now now) {
  types::Collection* held = parts_.own.lone_collection(op);
  if (held == nullptr || op.read.clean < parts_.own.required_round(op) ||
      !held->can_merge(op.read.merged)) {
    return false;
  }
  if (op.read.merged.context.dots().size() > held->size()) {
    return false;  // The accumulated deltas are larger than the full state, so send that instead.
  }
  types::Collection all = *held;
  types::merge_into(&all, op.read.merged);
  if (all.has_passed_expiry(now.cluster_ms) || all.count() == 0) {
    return false;
  }
  State part = types::CollectionSubset(all).state();
  const Keyspace* keyspace = core_.topology.keyspace_of(op.key.ref().key);
  types::Mutation mutation =
      compute(op, part,
              types::Workspace(all, now.cluster_ms, keyspace == nullptr ? 0 : keyspace->ttl_ms,
                               types::ReadCoverage::kPart));
  const bool is_delta =
      mutation.effect == types::Mutation::Effect::kElements && !mutation.elements.drops_unread;
  std::vector<Dot> read = std::move(mutation.elements.read_outside_subset);
  std::ranges::transform(part.siblings, std::back_inserter(read), &Sibling::dot);
  if (!assign_dot(op, std::move(mutation), part, now)) {
    return true;
  }
  if (!is_delta) {
    parts_.writes.store(op, core::key_stats(*held), part, now);
    return true;
  }
  const Dot dot = op.write.dot;
  const State change = types::change_of(types::all_dots({}, std::move(read)), part, dot);
  all.join(change);
  all.raise(dot.actor, dot.stamp);
  parts_.writes.store_change(op, *held, std::move(all), change, now);
  return true;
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
