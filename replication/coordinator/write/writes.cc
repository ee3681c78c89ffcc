#include "replication/coordinator/write/writes.h"

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "replication/base/assert.h"
#include "replication/base/timing.h"
#include "replication/coordinator/parts.h"
#include "replication/types/collections/counters.h"
#include "replication/types/collections/elements.h"
#include "replication/types/mutation.h"
#include "replication/types/string/chunks.h"

namespace kindred::coordinator {

void Writes::begin(Op& op, const Operation& operation, Now now) {
  op.stage = Op::Stage::kWriting;
  op.write.phase = Phase::kLoading;
  op.write.checks_key = false;
  core_.replicas.expect_change(op.key.ref());
  parts_.requests.key_queues().prefetch(op);
  if (op.kind == OpKind::kWaitForReplicas || parts_.quorums.writers_are_up(op, now)) {
    load(op, operation, now);
  }
}

void Writes::begin_over_read(Op& op, Now now) {
  op.stage = Op::Stage::kWriting;
  op.write.phase = Phase::kLoading;
  if (op.write.checks_key) {
    const State& found = op.read.merged;
    if (types::holds_collection(found, now.cluster_ms)) {
      return fail(op, OutcomeCode::kWrongType, 0, 0, now);
    }
    if (op.operation.has_flag(op_flag::kKeepExpiry)) {
      const Keyspace* keyspace = core_.topology.keyspace_of(op.key.ref().key);
      op.operation.expire_at_ms = types::kept_expiry_ms(found, keyspace, now.cluster_ms);
    }
  }
  load(op, op.operation, now);
}

void Writes::load(Op& op, const Operation& operation, Now now) {
  core::LocalKeyState held;
  if (const LoadStatus status = parts_.own.try_load(op, &held); status != LoadStatus::kPending) {
    return on_loaded(op, operation, status, held, now);
  }
  op.keep(operation);
  parts_.own.wait(op, resume_loading());
}

LocalStateLoader::Callback Writes::resume_loading() {
  return [this](Op& op, LoadStatus status, core::LocalKeyState& held, Now now) {
    on_loaded(op, op.operation, status, held, now);
  };
}

void Writes::on_loaded(Op& op, const Operation& operation, LoadStatus status,
                       core::LocalKeyState& held, Now now) {
  if (status != LoadStatus::kLoaded || parts_.own.is_unusable(op)) {
    op.keep(operation);
    return parts_.router.leave(op, now);
  }
  // This replica may lack the key's TTL, or hold a collection that has been deleted since.
  if (operation.kind == OpKind::kPut && operation.is_versioned() && !op.write.checks_key &&
      (operation.has_flag(op_flag::kKeepExpiry) ||
       (held.large != nullptr ? held.large->type() != kTypeChunk
                              : types::holds_collection(held.state, now.cluster_ms)))) {
    op.keep(operation);
    op.write.checks_key = true;
    return parts_.reads.begin(op, now);
  }
  if (held.large != nullptr && needs_elements(op, operation, *held.large)) {
    op.keep(operation);
    return parts_.own.load_full(op, now, resume_loading());
  }
  if (operation.kind == OpKind::kWaitForReplicas) {
    return parts_.waits.begin(op, operation, held, now);
  }
  const core::KeyStats before = held.stats();
  if (held.large != nullptr) {
    held.state = held.large->summary();
  }
  apply(op, operation, before, held.state, now);
}

/// Returns false if the operation removes all of the collection's elements or does not use them.
bool Writes::needs_elements(const Op& op, const Operation& operation,
                            const types::Collection& paged) const {
  if (operation.kind == OpKind::kWaitForReplicas) {
    return durability_of(op) > core_.config.durability;
  }
  if (operation.modification == Modification::kMigrate) {
    return true;
  }
  if (operation.kind == OpKind::kSet) {
    return op.write.covers_read && !paged.is_covered_by(context_of_read(op.read.merged).covered);
  }
  return paged.type() == kTypeChunk || !paged.is_covered_by(operation.context.covered);
}

void Writes::apply(Op& op, const Operation& operation, const core::KeyStats& before, State& state,
                   Now now) {
  if (operation.modification == Modification::kMigrate) {
    return merge_migrated(op, operation, before, state, now);
  }
  WriteState& write = op.write;
  const bool replaces_all = operation.kind == OpKind::kSet && !write.covers_read;
  // The leader may have newer elements of a collection, which a SET written here would leave
  // behind.
  if (replaces_all && has_elements(state)) {
    op.keep(operation);
    if (parts_.router.divert_to_leader(op, now)) {
      return;
    }
  }
  if (operation.has_flag(op_flag::kWantEffects) && operation.kind != OpKind::kRemove) {
    write.effects = state.has_live_sibling(now.cluster_ms) ? 0 : effect::kCreated;
  }
  const ClientContext shown = write.covers_read ? context_of_read(op.read.merged) : ClientContext{};
  const ClientContext& context = write.covers_read ? shown : operation.context;
  if (has_string_counter(state)) [[unlikely]] {
    if (const Stamp first = core_.stamp(now, op.key.partition(), state, 0); first != 0) {
      types::after_counter_reset(state, {first, parts_.own.actor_to_write(op)},
                                 replaces_all ? nullptr : &context, now.cluster_ms);
    }
  }
  const Stamp stamp =
      core_.stamp(now, op.key.partition(), state,
                  std::max(context.highest_stamp(), parts_.own.highest_logged(op).stamp));
  if (stamp == 0) {
    return fail(op, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  write.dot = Dot{stamp, parts_.own.actor_to_write(op)};
  KINDRED_ASSERT(!state.context.covers(write.dot),
                 "No two writes of a key have the same version id (dot).");
  if (add_version(op, operation, context, state, now)) {
    store(op, before, state, now);
  }
}

/// Applies the SET, DPUT or DDEL to `state`. Fails the request and returns false if the key would
/// have too many concurrent versions (siblings).
bool Writes::add_version(Op& op, const Operation& operation, const ClientContext& context,
                         State& state, Now now) {
  WriteState& write = op.write;
  write.has_version = operation.kind != OpKind::kRemove;
  write.version.dot = write.dot;
  const Keyspace* keyspace = core_.topology.keyspace_of(op.key.ref().key);
  write.version.expire_at_ms =
      operation.kind == OpKind::kPut && operation.has_flag(op_flag::kKeepExpiry)
          ? operation.expire_at_ms
          : types::expiry_or_default(operation.expire_at_ms, keyspace, now.cluster_ms);
  write.version.type = kTypeString;
  write.version.value = operation.value;
  const NewVersion* version = write.has_version ? &write.version : nullptr;
  if (operation.kind == OpKind::kSet && !write.covers_read) {
    write.is_register = true;
    parts_.requests.key_queues().enter(op);
    apply_register(state, write.dot, version);
    write.first_cover = state.context;
  } else {
    write.outcome =
        types::put_or_remove(state, context, write.dot, version, core_.config.siblings_max);
    if (write.outcome.code != OutcomeCode::kOk) {
      fail(op, write.outcome.code, write.outcome.needed, write.outcome.seen, now);
      return false;
    }
    if (write.covers_read) {
      write.outcome.context = {};
    }
  }
  return true;
}

void Writes::store(Op& op, const core::KeyStats& before, const State& state, Now now) {
  WriteState& write = op.write;
  op.stage = Op::Stage::kWriting;
  if (core_.store.is_slow_to_encode(op.key.ref(), state) &&
      (op.fallback_for == 0 || core_.large.has_background_threads())) {
    return store_first(op, before, state, now);
  }
  write.phase = Phase::kSent;
  const std::string_view record = core_.ports.encode(op.key.ref(), state);
  if (const OutcomeCode error = core_.store.size_error(record.size()); error != OutcomeCode::kOk) {
    return fail(op, error, 0, 0, now);
  }
  if (write.has_version && write.version.value.size() >= kLargeValueBytes &&
      !state.siblings.empty() && state.siblings.back().dot == write.version.dot) {
    // Avoid keeping a second copy of a large value: the encoded record ends with the same bytes, so
    // refer to those.
    write.version.value = Value::kept(record.substr(record.size() - write.version.value.size()));
  }
  const Durability durability = durability_of(op);
  const StoreStatus status =
      op.fallback_for == 0 ? core_.store.commit(op.key.ref(), before, core::key_stats(state),
                                                record, durability, op.id, now)
                           : core_.hint_store.commit(LocalStateLoader::ref(op), write.hint_before,
                                                     state, record, durability, op.id);
  if (!track_store(op, status, now)) {
    return;
  }
  if (op.fallback_for != 0) {
    write.hint_record = Value::kept(record);
    write.hint_clean = state.round;
  }
  replicate(op, record, now);
}

/// Records the result of passing the write to local storage. If storage refused it, fails the
/// request and returns false.
bool Writes::track_store(Op& op, StoreStatus status, Now now) {
  if (status == StoreStatus::kFailed) {
    fail(op, core_.storage.write_error(), 0, 0, now);
    return false;
  }
  op.written = true;
  if (status == StoreStatus::kPending) {
    auto hint =
        op.fallback_for != 0 ? std::make_unique<KeyHolder>(LocalStateLoader::ref(op)) : nullptr;
    const bool is_new =
        storing_.try_emplace(op.id, Storing{op.key.partition(), std::move(hint)}).second;
    KINDRED_ASSERT(is_new, "A request has at most one storage write in progress.");
  }
  return true;
}

/// Returns the write's id if the leader's requests must see it once it is acknowledged, or zero.
Dot Writes::direct_dot(const Op& op) const {
  return asks_for_majority(core_, op) ? op.write.dot : Dot();
}

Replicate Writes::message(const Op& op, std::string_view record) const {
  const bool is_delta =
      op.write.delta.is_set() && record.data() == op.write.hint_record.bytes().data();
  return {.id = op.id,
          .epoch = op.epoch,
          .rounds = parts_.own.rounds(op),
          .key = op.key.ref(),
          .record = record,
          .durability = durability_of(op),
          .delta = is_delta ? op.write.delta : DeltaHeader(),
          .direct = direct_dot(op)};
}

void Writes::replicate(Op& op, std::string_view record, Now now, bool counts_itself) {
  KINDRED_ASSERT(op.written || op.kind == OpKind::kWaitForReplicas,
                 "A write is stored locally before it is sent to other nodes.");
  parts_.requests.extend_while_busy(op, now);
  op.write.phase = Phase::kSent;
  if (const Dot dot = direct_dot(op); !dot.is_zero() && op.fallback_for == 0) {
    core_.logs->note_direct_write(op.key.ref(), dot, now);
    op.write.note_term(core_.logs->term_of(op.key.partition()));
  }
  if (storing_.contains(op.id)) {
    op.write.waiting.push_back(core_.self);  // The write waits for this node like for a peer.
  } else if (counts_itself) {
    op.write.acks.add(parts_.own.ack(op, durability_of(op), /*is_empty=*/false));
  }
  const auto nodes = core_.topology.write_targets(op.key.partition());
  if (!nodes.empty()) {
    for (const NodeId node : nodes) {
      op.write.waiting.push_back(node);
    }
    core_.relay.send(nodes, message(op, record), now);
  }
  if (op.kind != OpKind::kWaitForReplicas) {
    parts_.hints.add_absent(op, record, now);
  }
  evaluate_quorum(op, now);
}

void Writes::fail(Op& op, OutcomeCode code, size_t needed, size_t seen, Now now) {
  finish(op, parts_.requests.failure(op, code, needed, seen), now);
}

void Writes::finish(Op& op, Outcome&& outcome, Now now) {
  KeyQueues& queues = parts_.requests.key_queues();
  if (outcome.applied && op.kind == OpKind::kSet && op.key_queue_hook.is_linked()) {
    for (Op* earlier = queues.first(op); earlier != &op; earlier = queues.next(*earlier)) {
      earlier->write.is_replaced = true;
    }
  }
  queues.leave(op);
  if (op.stage != Op::Stage::kWriting || op.write.phase != Phase::kSent ||
      op.kind == OpKind::kWaitForReplicas) {
    return parts_.requests.end(op, std::move(outcome), now);
  }
  const Origin origin = Requests::claim_reply(op);
  outcome.strict = outcome.strict && !op.is_leaderless;
  if (outcome.code == OutcomeCode::kOk) {
    core_.budget.note_request(now.mono_us - op.started_us);
  }
  const auto batch = std::move(op.batch);
  parts_.requests.pipelines().leave(op);
  parts_.hints.settle(op, now);
  parts_.requests.answer(origin, batch.get(), std::move(outcome));
}

void Writes::on_stored(uint64_t id, bool ok, Now now) {
  const auto storing = storing_.extract(id);
  if (storing.empty()) {
    return;
  }
  const auto& [partition, hint] = storing.mapped();
  Op* op = parts_.requests.find(id);
  const bool waits =
      op != nullptr && op->stage == Op::Stage::kWriting && op->write.phase == Phase::kSent;
  if (!ok) {
    // This node has lost the write, even if the request has ended or has a new id.
    core_.store.note_failed_store(hint != nullptr ? hint->ref()
                                                  : KeyRef{.key = {}, .partition = partition});
  }
  if (waits) {
    const AckStatus status = ok ? AckStatus::kStored : AckStatus::kFailed;
    on_ack(core_.self, {.id = id, .status = status, .durability = durability_of(*op)}, now);
  } else if (!ok && hint != nullptr && op != nullptr && op->write.phase == Phase::kLoadingAgain) {
    // Storing the hint failed while the record was still being encoded for the other nodes.
    fail_unknown(*op, now);
  }
}

void Writes::on_peer_down(Op& op, NodeId peer, Now now) {
  if (ReplicaWaits::is_for_partition(op)) {
    return;  // The exchange reports the failure.
  }
  if (std::ranges::count(op.write.waiting, peer) + std::ranges::count(op.write.refused, peer) > 0) {
    on_ack(peer, {.id = op.id, .status = AckStatus::kFailed}, now);
  }
}

void Writes::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  core_.peers.note_answer(from);
  Op* op = parts_.requests.find(ack.id);
  const bool waits = op != nullptr && op->stage == Op::Stage::kWriting &&
                     (op->write.phase == Phase::kSent || op->write.phase == Phase::kSettling);
  if (!waits) {
    return;
  }
  WriteState& write = op->write;
  if (write.phase == Phase::kSent) {
    parts_.requests.extend_while_busy(*op, now);
  }
  const bool was_asked = remove_node(write.waiting, from) || remove_node(write.refused, from);
  if (!was_asked) {
    return;
  }
  if (write.phase == Phase::kSettling && ack.status == AckStatus::kStored && write.hints.empty()) {
    // This acknowledgement arrived after the client's reply.
    return WriteHints::is_settled(*op) ? parts_.requests.free(*op) : void();
  }
  if (ack.status == AckStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (parts_.own.is_lost_by(*op, ack.round) && write.phase == Phase::kSent) {
    return fail_unknown(*op, now);
  }
  if (write.phase == Phase::kSettling) {
    note_answer(*op, from, ack, now);
    return WriteHints::is_settled(*op) ? parts_.requests.free(*op) : void();
  }
  const bool must_reload =
      ack.status == AckStatus::kUnclean && write.hint_assignment(from) == nullptr;
  if (ack.status == AckStatus::kStale || ack.status == AckStatus::kBehind || must_reload) {
    write.refused.push_back(from);
    // A busy replica refuses writes because its queue is full, and quick retries would add to its
    // load.
    constexpr uint64_t kBusyRetryUs = timing::kProgressIntervalUs * 4;
    const uint64_t busy_us = core_.peers.busy_us(from);
    return parts_.requests.wake_at(*op, std::max(now.mono_us + core::kEpochRetryUs,
                                                 busy_us != 0 ? busy_us + kBusyRetryUs : 0));
  }
  // Once a quorum has reported, any newer version is concurrent. Repeating the write above it too
  // would let two coordinators outbid each other forever.
  if (core_.topology.is_in_scope(from, op->scope) && !write.had_quorum) {
    write.highest = std::max(write.highest, ack.highest);
  }
  if (from != core_.self && ack.status == AckStatus::kStored &&
      write.hint_assignment(from) == nullptr) {
    write.note_term(ack.term);
  }
  note_answer(*op, from, ack, now);
  // Fallback nodes cannot tell from their writer id (actor) that they have lost the write, because
  // a hint's actor is also dropped after successful delivery.
  const bool own_failure = from == core_.self && ack.status == AckStatus::kFailed;
  const bool actor_ended = own_failure || (op->fallback_for == 0 && write.dot.actor != 0 &&
                                           !parts_.own.has_kept_write(*op));
  if (actor_ended && op->kind != OpKind::kWaitForReplicas) {
    return fail(*op, OutcomeCode::kNoQuorumWrite, op->quorum.write.needed, write.acks.size(), now);
  }
  evaluate_quorum(*op, now);
}

/// Records a node's response to the write, and creates a hint if the node could not store it.
void Writes::note_answer(Op& op, NodeId from, const ReplicateAck& ack, Now now) {
  WriteState& write = op.write;
  WriteState::HintAssignment* assignment = write.hint_assignment(from);
  const NodeId target = assignment != nullptr ? assignment->target : from;
  const bool is_held = ack.status == AckStatus::kStored;
  // A replica and this node's hint for that replica count as one acknowledgement, whichever arrives
  // first.
  const bool is_own_hint = from == core_.self && op.fallback_for != 0;
  if (is_held && from == op.fallback_for) {
    write.acks.remove(core_.self);
  }
  if (is_held && !(is_own_hint && write.acks.contains(op.fallback_for))) {
    count_ack(op, target,
              assignment != nullptr
                  ? parts_.own.hint_ack(op, from, assignment->target, ack.durability)
              : is_own_hint ? parts_.own.ack(op, ack.durability, /*is_empty=*/false)
                            : core_.topology.ack_of(from, op.key.partition(), ack.durability));
  }
  if (assignment != nullptr) {
    assignment->is_over = true;
  }
  // Create a hint if the peer failed to store the write. kRefused needs none: it means that the
  // record is corrupt or flushed, so a hint would be refused too.
  const bool is_refused = ack.status != AckStatus::kStored &&
                          ack.status != AckStatus::kBootstrapping &&
                          ack.status != AckStatus::kRefused;
  if (is_refused && from != core_.self && op.kind != OpKind::kWaitForReplicas) {
    parts_.hints.add(op, target, now);
  }
}

/// Adds an acknowledgement on behalf of the replica `target`. A hint counts only if both its target
/// and its holder are within the scope.
void Writes::count_ack(Op& op, NodeId target, core::Ack ack) {
  if (core_.topology.is_in_scope(ack.node, op.scope) &&
      core_.topology.is_in_scope(target, op.scope)) {
    op.write.acks.add(ack);
  } else if (ack.is_primary) {
    (op.write.uses_other_sites ? op.write.acks : op.write.remote_acks)
        .add({.node = ack.node, .is_primary = false, .durability = ack.durability});
  }
}

/// Counts the nodes that may still acknowledge the write, separately for the old and new replicas
/// of a moving partition. A fallback node counts for the replica that it replaces.
core::OutstandingOfLists Writes::may_still_ack(const Op& op) const {
  core::OutstandingOfLists outstanding;
  const WriteState& write = op.write;
  const bool is_moving = core_.topology.is_moving(op.key.partition());
  const auto count = [&](NodeId replica, bool is_fallback) {
    if (!core_.topology.is_in_scope(replica, op.scope)) {
      const size_t stand_ins = write.uses_other_sites && !is_fallback ? 1 : 0;
      outstanding.of_old.fallbacks += stand_ins;
      outstanding.of_new.fallbacks += stand_ins;
      return;
    }
    const core::Ack ack = core_.topology.ack_of(replica, op.key.partition(), Durability::kMemory);
    if (ack.is_old_replica || !is_moving) {
      ++(is_fallback ? outstanding.of_old.fallbacks : outstanding.of_old.primaries);
    }
    if (ack.is_new_replica && is_moving) {
      ++(is_fallback ? outstanding.of_new.fallbacks : outstanding.of_new.primaries);
    }
  };
  for (const NodeId node : write.waiting) {
    if (const auto* assignment = write.hint_assignment(node); assignment != nullptr) {
      count(assignment->target, true);
    } else if (node == core_.self && op.fallback_for != 0) {
      count(op.fallback_for, true);
    } else {
      count(node, false);
    }
  }
  for (const NodeId node : write.refused) {
    count(node, false);
  }
  for (const NodeId target : write.unhinted) {
    count(target, true);
  }
  return outstanding;
}

core::Verdict Writes::verdict(const Op& op) const {
  const core::OutstandingOfLists outstanding = may_still_ack(op);
  if (core_.topology.is_moving(op.key.partition()) && op.kind != OpKind::kWaitForReplicas) {
    return core::evaluate_joint_quorum(op.write.acks, op.quorum.write, op.quorum.write_new,
                                       outstanding);
  }
  return core::evaluate_quorum(op.write.acks, op.quorum.write, outstanding.of_old);
}

/// Lets other sites complete the quorum of a local write if its own site cannot.
core::Verdict Writes::verdict_with_other_sites(Op& op, core::Verdict in_site, Now now) {
  WriteState& write = op.write;
  if (const uint64_t at_us = parts_.quorums.other_sites_at_us(op);
      in_site == core::Verdict::kPending && now.mono_us < at_us) {
    if (write.remote_acks.size() != 0 && at_us < op.deadline_us) {
      parts_.requests.wake_at(op, at_us);
    }
    return in_site;
  }
  write.uses_other_sites = true;
  for (const core::Ack& ack : write.remote_acks.all()) {
    write.acks.add(ack);
  }
  return verdict(op);
}

void Writes::evaluate_quorum(Op& op, Now now) {
  WriteState& write = op.write;
  core::Verdict found = verdict(op);
  if (op.kind == OpKind::kWaitForReplicas) {
    // WAIT counts every replica that replies, even if the requested number cannot be reached.
    if (found == core::Verdict::kMet || !parts_.waits.may_count_more(op)) {
      complete(op, now);
    }
    return;
  }
  const bool is_hidden = write.is_register && write.highest > write.dot;
  if (may_use_other_sites(op) && found != core::Verdict::kMet && !is_hidden) {
    found = verdict_with_other_sites(op, found, now);
  }
  if (found == core::Verdict::kPending) {
    // Only a SET needs to keep its value, because it may be repeated with a higher timestamp.
    if (write.is_register && write.has_version) {
      op.keep_version();
    } else {
      write.version.value = Value{};
    }
    return;
  }
  if (is_hidden) {
    write.had_quorum = found == core::Verdict::kMet;
    return restamp(op, now);
  }
  if (found != core::Verdict::kMet) {
    return fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, write.acks.size(), now);
  }
  // A replica that stored the write before an election has not named it to the new leader, whose
  // merge may also have missed it. A majority has it now, so one more round is enough.
  if (write.term_min < write.term_max && !direct_dot(op).is_zero() && is_strict(op) &&
      op.fallback_for == 0 && !std::exchange(write.has_spanned_terms, true)) {
    write.is_register = false;  // It is not hidden, and any newer version is concurrent or later.
    return send_to_new_replicas(op, now);
  }
  complete(op, now);
}

/// Returns true if the quorum was met without fallback nodes. While the partition moves, this must
/// hold for both its old and its new replicas.
bool Writes::is_strict(const Op& op) const {
  return core_.topology.is_moving(op.key.partition()) && op.kind != OpKind::kWaitForReplicas
             ? core::are_strictly_met(op.write.acks, op.quorum.write, op.quorum.write_new)
             : core::is_strictly_met(op.write.acks, op.quorum.write);
}

void Writes::complete(Op& op, Now now) {
  Outcome outcome;
  if (op.kind != OpKind::kSet) {
    outcome = std::move(op.write.outcome);
  }
  outcome.applied = true;
  outcome.effects |= op.write.effects;
  outcome.dot = op.write.dot;
  outcome.strict = is_strict(op);
  KINDRED_ASSERT(outcome.strict || op.kind == OpKind::kWaitForReplicas ||
                     (op.write.is_replaced && op.write.had_quorum) ||
                     verdict(op) == core::Verdict::kMet,
                 "A write succeeds only with its quorum.");
  if (op.kind == OpKind::kWaitForReplicas) {
    const core::AckSet& acks = op.write.acks;
    outcome.integer = static_cast<int64_t>(acks.size() - (acks.contains(core_.self) ? 1 : 0));
  }
  finish(op, std::move(outcome), now);
}

/// Repeats a last-write-wins write with a higher timestamp, because a replica reported a newer
/// version that would hide it. The repeat replaces the same versions as the first attempt.
void Writes::restamp(Op& op, Now now) {
  ++core_.metrics.restamped_writes;
  const core::AckSet first_acks = op.write.acks;
  parts_.requests.renew(op);
  op.write.phase = Phase::kLoadingAgain;
  parts_.own.load_full(
      op, now,
      [this, first_acks](Op& loaded, LoadStatus status, core::LocalKeyState& held, Now later) {
        // If a later write of the key has already succeeded, this one is not repeated.
        // Its result depends on the first attempt's acknowledgements.
        if (loaded.write.is_replaced) {
          loaded.write.acks = first_acks;
        }
        return status == LoadStatus::kLoaded ? apply_again(loaded, held, later)
                                             : fail_unknown(loaded, later);
      });
}

void Writes::apply_again(Op& op, core::LocalKeyState& held, Now now) {
  State& state = held.state;
  WriteState& write = op.write;
  if (write.is_replaced) {
    return write.had_quorum ? complete(op, now) : fail_unknown(op, now);
  }
  const ActorId actor = parts_.own.actor(op);
  const bool is_handing_off = op.fallback_for == 0 && core_.replicas.at(op.key.partition()).state ==
                                                          core::ReplicaState::kHandingOff;
  const core::KeyStats before = held.stats();
  const Stamp stamp = !parts_.own.has_kept_write(op) || is_handing_off
                          ? 0
                          : core_.stamp(now, op.key.partition(), state, write.highest.stamp);
  if (stamp == 0) {
    return fail_unknown(op, now);
  }
  KINDRED_ASSERT(stamp > write.dot.stamp, "A repeated write is newer than its previous attempt.");
  write.dot = Dot{stamp, actor};
  write.version.dot = write.dot;
  if (op.kind == OpKind::kSet) {
    // The later SETs of the key must be repeated with still higher timestamps, to keep their order.
    KeyQueues& queues = parts_.requests.key_queues();
    for (Op* later = queues.next(op); later != nullptr; later = queues.next(*later)) {
      later->write.highest = std::max(later->write.highest, write.dot);
    }
  }
  apply_restamp(state, write.first_cover, write.dot, write.has_version ? &write.version : nullptr);
  store(op, before, state, now);
}

void Writes::on_due(Op& op, Now now) {
  if (op.write.phase == Phase::kLoading) {
    return fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  if (op.write.phase == Phase::kSettling) {
    return parts_.hints.hint_unresponsive(op, now);
  }
  if (op.kind == OpKind::kWaitForReplicas) {
    return complete(op, now);
  }
  const uint64_t id = op.id;
  fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, op.write.acks.size(), now);
  if (Op* left = parts_.requests.find(id); left != nullptr) {
    parts_.hints.hint_unresponsive(*left, now);
  }
}

/// Stores a state that is so large that a background thread must encode it. The record is then read
/// back and sent to the other replicas.
void Writes::store_first(Op& op, const core::KeyStats& before, const State& state, Now now) {
  if (const OutcomeCode error = core_.store.size_error(value_bytes(state));
      error != OutcomeCode::kOk) {
    return fail(op, error, 0, 0, now);
  }
  if (op.write.has_version) {
    op.keep_version();
  }
  State owned = state;
  owned.own();
  const Durability durability = durability_of(op);
  const StoreStatus status =
      op.fallback_for == 0
          ? core_.store.commit_state(op.key.ref(), before, owned, durability, op.id, now)
          : core_.hint_store.commit(LocalStateLoader::ref(op), op.write.hint_before, owned, {},
                                    durability, op.id);
  if (!track_store(op, status, now)) {
    return;
  }
  if (op.fallback_for == 0) {
    return load_to_send(op, /*is_committed=*/true, now);
  }
  // A fallback node cannot read the record back from storage, because its hint may already have
  // been delivered and erased.
  op.write.phase = Phase::kLoadingAgain;
  op.write.hint_clean = state.round;
  const auto send = [this, epoch = op.epoch](Op& waited, const Value& record, Now later) {
    waited.write.hint_record = record;
    // If the partition's replicas changed meanwhile, fail the write, because a fallback node
    // cannot resend it (see send_to_new_replicas()).
    waited.epoch == epoch ? replicate(waited, record.bytes(), later) : fail_unknown(waited, later);
  };
  core::encode_later(core_, op.key.hash(), std::move(owned), parts_.requests.resume(op, send));
}

/// Merges a migrated key into its new location. Its versions keep their ids, so repeating the
/// migration is harmless.
void Writes::merge_migrated(Op& op, const Operation& operation, const core::KeyStats& before,
                            const State& state, Now now) {
  State migrated;
  if (core_.topology.cluster().key_migration.phase != membership::KeyMigration::Phase::kMigrating ||
      !core_.ports.decode(op.key.ref(), operation.value.bytes(), &migrated)) {
    return fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  core_.topology.drop_flushed(op.key.ref(), migrated);
  if (migrated.never_written()) {
    return finish(op, Outcome{}, now);
  }
  core_.clock.observe(now.cluster_ms, migrated.highest_stamp());
  State merged = merge(state, migrated);
  merged.round = state.round;
  op.write.dot = Dot{merged.highest_stamp(), parts_.own.actor_to_write(op)};
  op.write.outcome = Outcome{};
  store(op, before, merged, now);
}

void Writes::send_effect(Op& op, StoreStatus status, const types::StagedEffect& effect, Now now) {
  WriteState& write = op.write;
  write.phase = Phase::kSent;
  write.hint_record = core_.store.encode_owned(op.key.ref(), effect.state);
  write.hint_clean = core_.round_marks.rounds(op.key.partition()).clean;
  write.delta_locators = Value::copied(effect.locators);
  write.delta = {effect.through, effect.after, write.delta_locators.bytes()};
  if (track_store(op, status, now)) {
    replicate(op, write.hint_record.bytes(), now);
  }
}

/// Records the local replica's newest version of the key, as a peer's acknowledgement would. It may
/// have changed since the write was stored.
void Writes::note_own_version(Op& op, const State& state) {
  if (!op.write.had_quorum) {
    op.write.highest =
        std::max({op.write.highest, parts_.own.highest_logged(op), state.highest_dot()});
  }
}

/// This node may no longer be a replica of the partition. In that case it still sends the write,
/// but does not count towards the quorum.
void Writes::send_to_new_replicas(Op& op, Now now) {
  if (ReplicaWaits::is_for_partition(op)) {
    return parts_.router.delay(op, now);
  }
  // A fallback node cannot resend, because its hint may already have been delivered. It fails the
  // write unless the state is already being reloaded.
  if (op.fallback_for != 0) {
    return op.write.phase == Phase::kLoadingAgain ? void() : fail_unknown(op, now);
  }
  parts_.requests.renew(op);
  load_to_send(op, /*is_committed=*/false, now);
}

/// Reloads the key and sends it to the replicas. `is_committed` means that the write was stored
/// under the request's current id and need not be stored again.
void Writes::load_to_send(Op& op, bool is_committed, Now now) {
  op.write.phase = Phase::kLoadingAgain;
  op.write.is_change = false;
  parts_.own.load_full(op, now,
                       [this, is_committed](Op& loaded, LoadStatus status,
                                            const core::LocalKeyState& held, Now later) {
                         return status == LoadStatus::kLoaded
                                    ? send_stored(loaded, held, is_committed, later)
                                    : fail_unknown(loaded, later);
                       });
}

void Writes::send_stored(Op& op, const core::LocalKeyState& held, bool is_committed, Now now) {
  const State& state = held.state;
  const core::LocalReplica& replica = core_.replicas.at(op.key.partition());
  if (op.kind != OpKind::kWaitForReplicas && !parts_.own.has_kept_write(op)) {
    return fail_unknown(op, now);
  }
  op.write.phase = Phase::kSent;
  note_own_version(op, state);
  const std::string_view record = core_.ports.encode(op.key.ref(), state);
  const bool counts = replica.state == core::ReplicaState::kBootstrapped;
  if (!is_committed && counts && op.kind != OpKind::kWaitForReplicas) {
    const StoreStatus status = core_.store.commit(
        op.key.ref(), held.stats(), core::key_stats(state), record, durability_of(op), op.id, now);
    if (!track_store(op, status, now)) {
      return;
    }
  }
  replicate(op, record, now, counts);
}

void Writes::on_wait(Op& op, Now now) {
  if (op.write.phase != Phase::kSent) {
    return;
  }
  if (ReplicaWaits::is_for_partition(op)) {
    return parts_.waits.advance(op, now) ? complete(op, now) : void();
  }
  if (op.write.refused.empty()) {
    return evaluate_quorum(op, now);
  }
  parts_.own.load_record(
      op, now, [this](Op& loaded, std::optional<std::string_view> record, Now later) {
        if (loaded.write.phase != Phase::kSent) {
          return;
        }
        record ? send_to_refused(loaded, *record, later)
               : parts_.requests.wake_at(loaded, later.mono_us + core::kEpochRetryUs);
      });
}

void Writes::send_to_refused(Op& op, std::string_view record, Now now) {
  Replicate resent = message(op, record);
  boost::container::small_vector<NodeId, 4> replicas;
  for (const NodeId node : op.write.refused) {
    op.write.waiting.push_back(node);
    if (const auto* assignment = op.write.hint_assignment(node)) {
      resent.key.hint_for = assignment->target;
      core_.ports.send(node, resent);
    } else {
      replicas.push_back(node);
    }
  }
  resent.key.hint_for = 0;
  core_.relay.send({replicas.data(), replicas.size()}, resent, now);
  op.write.refused.clear();
}

}  // namespace kindred::coordinator
