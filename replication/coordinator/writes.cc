#include "replication/coordinator/writes.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/core/actor_succession.h"

namespace kindred {

namespace {

/// Builds a deliberately wrong state for the injected test bug `bare_write_shipped`. It has the
/// full causal context but only the new version.
State bare_write(const State& state, const Dot& dot) {
  State bare;
  bare.context = state.context;
  bare.floor = state.floor;
  if (const Sibling* sibling = state.find(dot); sibling != nullptr) {
    bare.siblings.push_back(*sibling);
  }
  return bare;
}

}  // namespace

Writes::Writes(ShardCore& core, const Parts& parts)
    : core_(core),
      parts_(parts),
      hints_(core, parts.requests, parts.own, parts.replica,
             [this](Op& op, Now now) {
               if (op.write.phase == Phase::kSent) {
                 evaluate_quorum(op, now);
               } else if (WriteHints::is_settled(op)) {
                 parts_.requests.free(op);
               }
             }),
      ordering_(core, parts.requests, parts.leader, parts.leadership,
                [this](Op& op, Now now) { evaluate_quorum(op, now); }) {}

void Writes::begin(Op& op, const Operation& operation, Now now) {
  op.stage = Op::Stage::kWriting;
  op.write.phase = Phase::kLoading;
  core_.copies.expect_change(op.key.ref());
  pending_registers_.prefetch(op);
  if (op.kind == OpKind::kSpread || parts_.quorums.writers_are_up(op, now)) {
    load(op, operation, now);
  }
}

void Writes::begin_over_read(Op& op, Now now) {
  op.stage = Op::Stage::kWriting;
  op.write.phase = Phase::kLoading;
  load(op, op.operation, now);
}

void Writes::load(Op& op, const Operation& operation, Now now) {
  if (!core_.large_keys.empty() && replace_large(op, operation, now)) [[unlikely]] {
    return;
  }
  parts_.own.load_for(
      op, operation, now,
      [this](Op& loaded, const Operation& asked, LoadStatus status, State& state, Now later) {
        if (status == LoadStatus::kLoaded && !parts_.own.is_lost(loaded)) [[likely]] {
          return apply(loaded, asked, key_stats(state), state, later);
        }
        loaded.keep(asked);
        parts_.request_router.leave(loaded, later);
      });
}

/// Applies a SET over a large collection without copying the elements that it replaces. Returns
/// false for any other write.
bool Writes::replace_large(Op& op, const Operation& operation, Now now) {
  const Collection* large = core_.large_keys.find(LocalStateLoader::ref(op));
  if (large == nullptr || operation.kind != OpKind::kSet || op.write.covers_read ||
      operation.modification == Modification::kMigrate || parts_.own.is_lost(op)) {
    return false;
  }
  State state = large->outline();
  apply(op, operation, key_stats(*large), state, now);
  return true;
}

/// Returns the expiry time of a new value: `given_ms`, or the keyspace's default if `given_ms` is
/// 0.
uint64_t Writes::expiry_of(const Op& op, uint64_t given_ms, Now now) const {
  const Keyspace* keyspace = core_.keyspace_of(op.key.ref().key);
  const bool has_default = given_ms == 0 && keyspace != nullptr && keyspace->ttl_ms != 0;
  return has_default ? now.cluster_ms + keyspace->ttl_ms : given_ms;
}

void Writes::apply(Op& op, const Operation& operation, const KeyStats& before, State& state,
                   Now now) {
  if (operation.kind == OpKind::kSpread) {
    return spread(op, operation, state, now);
  }
  if (operation.modification == Modification::kMigrate) [[unlikely]] {
    return carry(op, operation, state, now);
  }
  WriteState& write = op.write;
  const bool replaces_all = operation.kind == OpKind::kSet && !write.covers_read;
  const ReplicateAck logged = parts_.own.log_ack(op, UINT64_MAX);
  const bool is_locked = logged.highest.stamp == UINT64_MAX;
  op.fence = replaces_all && op.origin.forwarded() ? static_cast<Stamp>(operation.integer) : 0;
  if (replaces_all &&
      (is_locked || (logged.term != 0 && !logged.is_leader && has_elements(state))) &&
      leave_to_leader(op, operation, now)) [[unlikely]] {
    return;
  }
  if (operation.has_flag(op_flag::kWantEffects) && operation.kind != OpKind::kRemove) [[unlikely]] {
    write.effects = state.has_live_sibling(now.cluster_ms) ? 0 : effect::kCreated;
  }
  const ClientContext shown = write.covers_read ? context_of_read(op.read.merged) : ClientContext{};
  const ClientContext& context = write.covers_read ? shown : operation.context;
  const Stamp stamp =
      core_.stamp(now, op.key.partition(), state,
                  std::max({context.highest_stamp(), is_locked ? 0 : logged.highest.stamp,
                            op.fence - std::min(op.fence, kFenceWindow)}));
  if (op.fence != 0 && stamp > op.fence) {
    return finish(op, Outcome{}, now);
  }
  if (stamp == 0) {
    return fail(op, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  write.dot = Dot{stamp, parts_.own.actor_to_write(op)};
  write.order.add(logged);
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
  write.version.expire_at_ms = expiry_of(op, operation.expire_at_ms, now);
  write.version.type = kTypeString;
  write.version.value = operation.value;
  const NewVersion* version = write.has_version ? &write.version : nullptr;
  if (operation.kind == OpKind::kSet && !write.covers_read) {
    write.is_register = true;
    pending_registers_.add(op);
    apply_register(state, write.dot, version);
    write.first_cover = state.context;
  } else {
    const size_t siblings_before = strings_in(state);
    apply_put(state, context, write.dot, version);
    // Merges can push a key over the sibling limit, so refuse only writes that increase the count.
    const size_t siblings = strings_in(state);
    if (siblings > std::max<size_t>(core_.config.siblings_max, siblings_before)) {
      fail(op, OutcomeCode::kTooManySiblings, core_.config.siblings_max, siblings, now);
      return false;
    }
    write.outcome = Outcome{};
    write.outcome.context =
        write.covers_read ? ClientContext{} : context_of_put(context, state, write.dot);
  }
  return true;
}

/// Hands a SET to the leader, or returns false if there is none. This is needed if a script or
/// transaction is using the key. It is also needed if the key is a collection, because the leader
/// may have newer elements that a SET written here would leave behind.
bool Writes::leave_to_leader(Op& op, const Operation& operation, Now now) {
  if (op.fence != 0) {
    finish(op, Outcome{}, now);  // The node that forwarded the SET will send it to the leader.
    return true;
  }
  op.keep(operation);
  return parts_.request_router.divert_to_leader(op, now);
}

void Writes::store(Op& op, const KeyStats& before, const State& state, Now now) {
  WriteState& write = op.write;
  op.stage = Op::Stage::kWriting;
  if (core_.is_slow_to_encode(op.key.ref(), state) &&
      (op.home == 0 || core_.large.has_background_threads())) [[unlikely]] {
    return store_first(op, before, state, now);
  }
  write.phase = Phase::kSent;
  const std::string_view record = core_.ports.encode(op.key.ref(), state);
  if (const OutcomeCode error = core_.size_error(record.size()); error != OutcomeCode::kOk) {
    return fail(op, error, 0, 0, now);
  }
  if (write.has_version && write.version.value.size() >= kLargeValueBytes &&
      !state.siblings.empty() && state.siblings.back().dot == write.version.dot) {
    // Avoid keeping a second copy of a large value: the encoded record ends with the same bytes, so
    // refer to those.
    write.version.value = Value::kept(record.substr(record.size() - write.version.value.size()));
  }
  const Durability durability = hints_.durability_of(op);
  const StoreStatus status =
      op.home == 0
          ? core_.commit(op.key.ref(), before, key_stats(state), record, durability, op.id, now)
          : core_.commit_hint(LocalStateLoader::ref(op), write.hint_before, state, record,
                              durability, op.id);
  if (status == StoreStatus::kFailed) {
    return fail(op, core_.storage_error(), 0, 0, now);
  }
  op.written = true;
  if (status == StoreStatus::kDone) [[likely]] {
    write.acks.add(parts_.own.ack(op, durability, /*is_empty=*/false));
  } else {
    write.waiting.push_back(core_.self);
    if (op.home == 0) {
      storing_[op.id] = op.key.partition();
    } else {
      storing_hints_[op.id].assign(LocalStateLoader::ref(op));
    }
  }
  if (op.home != 0) {
    write.hint_record = Value::kept(record);
    write.hint_clean = state.round;
  }
  if (KINDRED_BUG(bare_write_shipped)) {
    send(op, std::string(core_.ports.encode(op.key.ref(), bare_write(state, write.dot))), now);
  } else {
    send(op, record, now);
  }
  evaluate_quorum(op, now);
}

void Writes::send(Op& op, std::string_view record, Now now) {
  const auto nodes = core_.written_up(op.key.partition());
  if (!nodes.empty()) {
    const Message message = hints_.message(op, record);
    for (const NodeId node : nodes) {
      op.write.waiting.push_back(node);
      core_.ports.send(node, message);
    }
  }
  if (op.kind != OpKind::kSpread) {
    hints_.add_absent(op, record, now);
  }
}

void Writes::finish(Op& op, Outcome&& outcome, Now now) {
  pending_registers_.remove(op, outcome.applied);
  outcome.strict = outcome.strict && !op.is_leaderless;
  if (op.write.phase != Phase::kSent || op.kind == OpKind::kSpread) {
    return parts_.requests.end(op, std::move(outcome), now);
  }
  const Origin origin = op.origin;
  if (outcome.code == OutcomeCode::kOk) {
    core_.budget.note_request(now.mono_us - op.started_us);
  }
  const auto turn = std::move(op.turn);
  parts_.requests.lines().leave(op);
  hints_.settle(op, now);
  parts_.requests.answer(origin, turn.get(), std::move(outcome));
}

void Writes::on_stored(uint64_t id, bool ok, Now now) {
  Op* op = parts_.requests.find(id);
  const bool waits =
      op != nullptr && op->stage == Op::Stage::kWriting && op->write.phase == Phase::kSent;
  if (auto hint = storing_hints_.extract(id); !hint.empty()) {
    if (!ok) {
      ++core_.metrics.storage_failures;
      core_.hints.end_actor(hint.mapped().ref());
    }
    if (!ok && op != nullptr && op->write.phase == Phase::kLoadingAgain) {
      // Storing the hint failed while the record was still being encoded for the other nodes.
      return fail_unknown(*op, now);
    }
    return waits ? note_stored(*op, ok, now) : void();
  }
  const auto storing = storing_.extract(id);
  if (storing.empty()) {
    return;
  }
  if (waits) {
    return note_stored(*op, ok, now);
  }
  if (!ok) {
    // The request has ended or has a new id, but the local replica has still lost the write.
    ++core_.metrics.storage_failures;
    return KINDRED_BUG(actor_survives_late_failure) ? void() : core_.end_actor(storing.mapped());
  }
}

void Writes::note_stored(Op& op, bool ok, Now now) {
  ReplicateAck ack;
  ack.id = op.id;
  ack.status = ok ? AckStatus::kStored : AckStatus::kFailed;
  ack.durability = hints_.durability_of(op);
  on_ack(core_.self, ack, now);
}

void Writes::on_peer_down(Op& op, NodeId peer, Now now) {
  const auto waits_for = [peer](const auto& list) {
    return std::find(list.begin(), list.end(), peer) != list.end();
  };
  if (waits_for(op.write.waiting) || waits_for(op.write.refused)) {
    ReplicateAck ack;
    ack.id = op.id;
    ack.status = AckStatus::kFailed;
    on_ack(peer, ack, now);
  }
}

void Writes::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  core_.silent.heard(from);
  Op* op = parts_.requests.find(ack.id);
  const bool waits = op != nullptr && op->stage == Op::Stage::kWriting &&
                     (op->write.phase == Phase::kSent || op->write.phase == Phase::kSettling);
  if (!waits) {
    return;
  }
  WriteState& write = op->write;
  const bool was_asked = remove_node(write.waiting, from) || remove_node(write.refused, from);
  if (!was_asked && !KINDRED_BUG(duplicate_ack_counts)) {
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
  const bool reads_afresh =
      ack.status == AckStatus::kUnclean && write.hint_assignment(from) == nullptr;
  if (ack.status == AckStatus::kStale || ack.status == AckStatus::kBehind || reads_afresh) {
    write.refused.push_back(from);
    return parts_.requests.wake_at(*op, now.mono_us + kEpochRetryUs);
  }
  write.highest = std::max(write.highest, ack.highest);
  if (from != core_.self && ack.status == AckStatus::kStored &&
      write.hint_assignment(from) == nullptr) {
    write.order.add(ack);
  }
  const bool own_failure = from == core_.self && ack.status == AckStatus::kFailed;
  if (own_failure && op->home == 0) {
    ++core_.metrics.storage_failures;
    core_.end_actor(op->key.partition());
  }
  note_answer(*op, from, ack, now);
  // A replica takes a new writer id (actor) when it may have lost data, so fail the write if the id
  // has changed. Fallback nodes skip this check, because a hint's actor is also dropped after
  // successful delivery.
  const bool actor_ended = own_failure || (op->home == 0 && write.dot.actor != 0 &&
                                           write.dot.actor != parts_.own.actor(*op));
  if (actor_ended && op->kind != OpKind::kSpread) {
    return fail(*op, OutcomeCode::kNoQuorumWrite, op->quorum.write.needed, write.acks.size(), now);
  }
  evaluate_quorum(*op, now);
}

/// Records a node's response to the write, and creates a hint if the node could not store it.
void Writes::note_answer(Op& op, NodeId from, const ReplicateAck& ack, Now now) {
  WriteState& write = op.write;
  WriteState::HintAssignment* place = write.hint_assignment(from);
  const bool is_held = ack.status == AckStatus::kStored ||
                       (ack.status == AckStatus::kBootstrapping && KINDRED_BUG(filling_copy_acks));
  // A replica and this node's hint for that replica count as one acknowledgement, whichever arrives
  // first.
  const bool is_own_hint = from == core_.self && op.home != 0;
  if (is_held && from == op.home) {
    write.acks.remove(core_.self);
  }
  if (is_held &&
      !(is_own_hint && write.acks.contains(op.home) && !KINDRED_BUG(late_own_hint_counts))) {
    write.acks.add(place != nullptr ? parts_.own.hint_ack(op, from, place->target, ack.durability)
                   : is_own_hint    ? parts_.own.ack(op, ack.durability, /*is_empty=*/false)
                                    : core_.ack_of(from, op.key.partition(), ack.durability));
  }
  const NodeId target = place != nullptr ? place->target : from;
  if (place != nullptr) {
    place->is_over = true;
  }
  // Create a hint if the peer failed to store the write. kRefused needs none: it means that the
  // record is corrupt or flushed, so a hint would be refused too.
  const bool is_refused = ack.status != AckStatus::kStored &&
                          ack.status != AckStatus::kBootstrapping &&
                          ack.status != AckStatus::kRefused;
  if (is_refused && from != core_.self && op.kind != OpKind::kSpread) {
    hints_.add(op, target, now);
  }
}

/// Counts the nodes that may still acknowledge the write, separately for the old and new replicas
/// of a moving partition. A fallback node counts for the replica that it replaces.
OutstandingOfLists Writes::may_still_ack(const Op& op) const {
  OutstandingOfLists outstanding;
  const WriteState& write = op.write;
  const bool is_moving = core_.is_moving(op.key.partition());
  const auto count = [&](NodeId place, bool is_fallback) {
    const Ack word = core_.ack_of(place, op.key.partition(), Durability::kMemory);
    if (word.is_old_replica || !is_moving) {
      ++(is_fallback ? outstanding.of_old.fallbacks : outstanding.of_old.primaries);
    }
    if (word.is_new_replica && is_moving) {
      ++(is_fallback ? outstanding.of_new.fallbacks : outstanding.of_new.primaries);
    }
  };
  for (const NodeId node : write.waiting) {
    if (const auto* place = write.hint_assignment(node); place != nullptr) {
      count(place->target, true);
    } else if (node == core_.self && op.home != 0) {
      count(op.home, true);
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

Verdict Writes::verdict(const Op& op) const {
  const WriteState& write = op.write;
  const QuorumRule& rule = op.quorum.write;
  if (!core_.is_moving(op.key.partition())) [[likely]] {
    if (is_plainly_met(write.acks, rule)) {
      return Verdict::kMet;
    }
    // Fast path: too few nodes have replied, but the pending replicas alone could meet the quorum.
    if (write.hints.empty() && op.home == 0 && write.acks.size() < rule.needed &&
        write.waiting.size() >= std::max({rule.needed, rule.durable, rule.primary})) {
      return Verdict::kPending;
    }
  }
  const OutstandingOfLists outstanding = may_still_ack(op);
  if (core_.is_moving(op.key.partition()) && op.kind != OpKind::kSpread) {
    return evaluate_joint_quorum(op.write.acks, op.quorum.write, op.quorum.write_new, outstanding);
  }
  return kindred::evaluate_quorum(op.write.acks, op.quorum.write, outstanding.of_old);
}

void Writes::evaluate_quorum(Op& op, Now now) {
  WriteState& write = op.write;
  const Verdict found = verdict(op);
  if (op.kind == OpKind::kSpread) {
    // WAIT counts every replica that replies, even if the requested number cannot be reached.
    if (found == Verdict::kMet || (write.waiting.empty() && write.refused.empty())) {
      complete(op, now);
    }
    return;
  }
  const bool is_hidden = write.is_register && write.highest > write.dot && !KINDRED_BUG(no_restamp);
  using Next = WriteOrdering::Next;
  const Next next =
      found == Verdict::kPending ? Next::kWait
      : found == Verdict::kMet || is_hidden
          ? ordering_.decide(op, is_hidden, found == Verdict::kMet && is_strict(op), now)
          : Next::kFail;
  if (next == Next::kWait) {
    // Only a SET needs to keep its value, because it may be repeated with a higher timestamp.
    if (write.is_register && write.has_version) {
      op.keep_version();
    } else {
      write.version.value = Value{};
    }
    return;
  }
  if (next == Next::kUnordered && op.fence != 0 &&
      (is_hidden || write.order.phase == WriteOrder::Phase::kOvertaken)) {
    // A newer version hides this forwarded SET, and this node may not exceed the timestamp limit
    // `fence`. Report that to the forwarding node, which asks the leader to repeat the SET.
    Outcome overtaken;
    overtaken.dot = write.dot;
    overtaken.integer = static_cast<int64_t>(write.highest.stamp);
    return finish(op, std::move(overtaken), now);
  }
  if (next == Next::kUnordered && is_hidden) {
    write.had_quorum = found == Verdict::kMet || KINDRED_BUG(replaced_set_needs_no_quorum);
    return stamp_again(op, now);
  }
  if (next == Next::kFail) {
    return fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed,
                found == Verdict::kMet ? 0 : write.acks.size(), now);
  }
  complete(op, now);
}

/// Returns true if the quorum was met without fallback nodes. While the partition moves, this must
/// hold for both its old and its new replicas.
bool Writes::is_strict(const Op& op) const {
  return core_.is_moving(op.key.partition()) && op.kind != OpKind::kSpread
             ? are_strictly_met(op.write.acks, op.quorum.write, op.quorum.write_new)
             : is_strictly_met(op.write.acks, op.quorum.write);
}

void Writes::complete(Op& op, Now now) {
  Outcome outcome;
  if (op.kind != OpKind::kSet) {
    outcome = std::move(op.write.outcome);
  }
  outcome.applied = true;
  outcome.effects |= op.write.effects;
  const bool is_ordered = op.write.order.phase == WriteOrder::Phase::kOrdered;
  outcome.dot = is_ordered ? op.write.order.dot : op.write.dot;
  outcome.strict = is_ordered || is_strict(op);
  if (op.kind == OpKind::kSpread) {
    const AckSet& acks = op.write.acks;
    outcome.integer = static_cast<int64_t>(acks.size() - (acks.contains(core_.self) ? 1 : 0));
  }
  finish(op, std::move(outcome), now);
}

/// Repeats a last-write-wins write with a higher timestamp, because a replica reported a newer
/// version that would hide it. The repeat replaces the same versions as the first attempt.
void Writes::stamp_again(Op& op, Now now) {
  ++core_.metrics.restamped_writes;
  const AckSet first_acks = op.write.acks;
  parts_.requests.renew(op);
  op.write.phase = Phase::kLoadingAgain;
  State held;
  parts_.own.load(op, &held, now,
                  [this, first_acks](Op& loaded, LoadStatus status, State& state, Now later) {
                    // If a later write of the key has already succeeded, this one is not repeated.
                    // Its result depends on the first attempt's acknowledgements.
                    if (loaded.write.is_replaced || KINDRED_BUG(restamp_counts_old_acks)) {
                      loaded.write.acks = first_acks;
                    }
                    return status == LoadStatus::kLoaded ? apply_again(loaded, state, later)
                                                         : fail_unknown(loaded, later);
                  });
}

void Writes::apply_again(Op& op, State& state, Now now) {
  WriteState& write = op.write;
  if (write.is_replaced && !KINDRED_BUG(restamp_passes_answered)) {
    return write.had_quorum ? complete(op, now) : fail_unknown(op, now);
  }
  const ActorId actor = parts_.own.actor(op);
  const bool departs =
      op.home == 0 && core_.copies.at(op.key.partition()).state == ReplicaState::kHandingOff;
  const KeyStats before = key_stats(state);
  const Stamp stamp = actor != write.dot.actor || departs
                          ? 0
                          : core_.stamp(now, op.key.partition(), state, write.highest.stamp);
  if (stamp == 0) {
    return fail_unknown(op, now);
  }
  write.dot = Dot{stamp, actor};
  write.version.dot = write.dot;
  if (!KINDRED_BUG(restamp_passes_followers)) {
    pending_registers_.push_followers(op);
  }
  apply_restamp(state, write.first_cover, write.dot, write.has_version ? &write.version : nullptr);
  store(op, before, state, now);
}

void Writes::on_due(Op& op, Now now) {
  if (op.write.phase == Phase::kLoading) {
    return fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  if (op.write.phase == Phase::kSettling) {
    return hints_.hint_unresponsive(op, now);
  }
  if (op.kind == OpKind::kSpread) {
    return complete(op, now);
  }
  if (op.write.order.is_at_leader()) {
    // Keep waiting. The Forwarder enforces the deadline of requests sent to the leader.
    op.deadline_us = core_.deadline_after(now.mono_us);
    return parts_.requests.wake_at(op, op.deadline_us);
  }
  const uint64_t id = op.id;
  fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, op.write.acks.size(), now);
  if (Op* left = parts_.requests.find(id); left != nullptr) {
    hints_.hint_unresponsive(*left, now);
  }
}

}  // namespace kindred
