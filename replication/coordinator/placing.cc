#include "replication/coordinator/placing.h"

#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/types/transaction.h"

namespace kindred {

namespace {

/// For so long a silent owner is taken to be busy with a key.
constexpr uint64_t kBusyUs = 500'000;
/// For so long a read-modify-write waits for an owner that goes by an earlier epoch.
constexpr uint64_t kCatchUpUs = 250'000;
/// Work on a large record is told of several times within this.
constexpr uint64_t kLargeSilenceUs = 250'000;

/// Whether a read-modify-write is of one key, small, and needs no place in the first owner's queue.
bool suits_a_loan(const Operation& operation) {
  return operation.value.size() < kLargeValueBytes && operation.quorum.as_configured() &&
         operation.turn() == 0 && !operation.will_try_again() &&
         !operation.has_flag(op_flag::kBehindOthers) &&
         (operation.modification != Modification::kTransaction ||
          program_key_count(operation.value.bytes()) == 1);
}

bool has_tried(const CoordinatedOp& op, NodeId node) {
  return std::find(op.tried.begin(), op.tried.end(), node) != op.tried.end();
}

/// What tells of the copies themselves, and what computes or takes a value, needs a copy.
bool needs_copies(const CoordinatedOp& op) {
  return op.kind == OpKind::kReadLocal || op.kind == OpKind::kExplain ||
         op.kind == OpKind::kSpread || (op.kind == OpKind::kModify && !op.goes_on_in_cuts);
}

}  // namespace

/// A write of which this node could keep nothing.
bool Placing::cannot_keep(const CoordinatedOp& op) const {
  const bool writes = op.kind == OpKind::kPut || op.kind == OpKind::kRemove ||
                      op.kind == OpKind::kSet || op.kind == OpKind::kModify;
  return writes && !core_.takes_writes();
}

bool Placing::runs_here(const CoordinatedOp& op, Now now) const {
  if (cannot_keep(op) || has_tried(op, core_.self)) {
    return false;
  }
  const bool gives_way = !core_.long_loads.empty() && core_.gives_way(op.key.ref());
  if ((core_.yields || gives_way) && op.kind != OpKind::kReadLocal &&
      (op.origin.passed_on() || next_candidate(op) != 0)) {
    return false;
  }
  const uint16_t partition = op.key.partition();
  const CopyState mine = core_.copies.at(partition).state;
  const bool able = core_.serves(partition) ||
                    (mine == CopyState::kFilling && KINDRED_BUG(filling_copy_coordinates));
  if (!able && op.kind != OpKind::kReadLocal) {
    return false;
  }
  if (op.kind != OpKind::kModify) {
    return core_.large_keys.empty() || !is_of_large(op, now) || op.origin.passed_on() ||
           is_first_choice(op);
  }
  return core_.shared_skills(partition).looks && (op.origin.passed_on() || is_first_choice(op));
}

/// Whether it runs here though another owner is the first, as long as that one lends the key. Only
/// where all is well, and the two of them are a quorum.
bool Placing::may_borrow(const CoordinatedOp& op, const Operation& operation, Now now) const {
  if (op.kind != OpKind::kModify || op.loan != CoordinatedOp::Loan::kNone || !op.tried.empty() ||
      !core_.config.borrows_keys || !suits_a_loan(operation)) {
    return false;
  }
  const uint16_t partition = op.key.partition();
  const bool is_well = core_.serves(partition) && core_.takes_writes() && !core_.yields &&
                       !core_.is_moving(partition) && core_.silent.empty() &&
                       core_.owners_up(partition) == core_.copies_of(partition) &&
                       core_.shared_skills(partition).has_all();
  const CoordinatedOp* before = op.line.before;
  return is_well && op.quorum.modify_read == 2 && op.quorum.write.needed <= 2 &&
         loan_pauses_.allows(op.key.hash(), core_.owners(partition).front(), now) &&
         (before == nullptr || before->stage != CoordinatedOp::Stage::kElsewhere) &&
         core_.large_keys.find(op.key.ref()) == nullptr;
}

void Placing::place_without_loan(CoordinatedOp& op, Now now) {
  op.loan = CoordinatedOp::Loan::kFailed;
  --core_.metrics.coordinated_writes;  // whoever runs it now counts it
  place_again(op, now);
}

/// Requests on a large collection go where its changes are made. Only there copies agree as long as
/// it is written: elsewhere reads would have to catch up all the time. A snapshot is taken here, as
/// it can't be sent.
[[gnu::noinline]] bool Placing::is_of_large(const CoordinatedOp& op, Now now) const {
  constexpr uint64_t kWrittenLatelyMs = 100;
  const Collection* large = core_.large_keys.find(op.key.ref());
  if (large == nullptr) [[likely]] {
    return false;
  }
  if (op.kind != OpKind::kRead) {
    return op.kind == OpKind::kSet || op.kind == OpKind::kPut || op.kind == OpKind::kRemove;
  }
  const bool is_at_rest =
      stamp_unix_ms(large->head().highest_stamp()) + kWrittenLatelyMs < now.cluster_ms &&
      core_.sends_differences(core_.owners(op.key.partition()).front());
  return op.quorum.read.needed > 1 && (op.flags & op_flag::kTakesSnapshot) == 0 && !is_at_rest;
}

/// A long batch of one key looks like silence. Writes that went elsewhere then would overtake it,
/// and outrun it: so they follow it for a while.
bool Placing::is_avoided(const CoordinatedOp& op, NodeId node) const {
  if (!core_.silent.contains(node)) [[likely]] {
    return false;
  }
  const auto busy = busy_.find(op.key.hash());
  return op.kind != OpKind::kModify || busy == busy_.end() || busy->second.node != node ||
         op.started_us >= busy->second.since_us + kBusyUs;
}

void Placing::tick(Now now) {
  // Not before those that followed have lost their patience, or it would begin anew.
  std::erase_if(
      busy_, [now](const auto& one) { return now.mono_us >= one.second.since_us + 2 * kBusyUs; });
}

/// Any owner may run a read-modify-write; but those that meet at one node share a batch, and don't
/// outrun each other. So all go to the first owner that is well.
[[gnu::noinline]] bool Placing::is_first_choice(const CoordinatedOp& op) const {
  for (const NodeId node : core_.owners(op.key.partition())) {
    if (node == core_.self) {
      return true;
    }
    if (core_.is_up(node) && !is_avoided(op, node) && !has_tried(op, node)) {
      return false;
    }
  }
  return false;
}

/// The next owner to pass the request to, those that are silent last; 0: none.
[[gnu::noinline]] NodeId Placing::next_candidate(const CoordinatedOp& op) const {
  NodeId silent = 0;
  const bool needs_old =
      op.kind == OpKind::kModify && !core_.shared_skills(op.key.partition()).looks;
  for (const NodeId node : core_.owners(op.key.partition())) {
    if (node == core_.self || !core_.is_up(node) || has_tried(op, node) ||
        (needs_old && core_.skills_of(node).looks)) {
      continue;
    }
    if (!is_avoided(op, node)) {
      return node;
    }
    silent = silent != 0 ? silent : node;
  }
  return silent;
}

/// While versions mix, nodes may disagree for a moment whether an owner of the version before is
/// up: then each leaves its read-modify-writes to another.
bool Placing::may_be_disputed(const CoordinatedOp& op, Now now) const {
  constexpr uint64_t kAgreementUs = 500'000;
  return op.kind == OpKind::kModify && !op.tried.empty() && !has_tried(op, core_.self) &&
         core_.has_older_holder(op.key.partition()) && now.mono_us < op.started_us + kAgreementUs;
}

/// Whether a fallback may run the request where no whole primary is in reach.
bool Placing::may_stand_in(const CoordinatedOp& op) const {
  return core_.config.quorum.is_sloppy && !needs_copies(op) &&
         !core_.owners(op.key.partition()).empty();
}

/// The first healthy fallback that has not refused; 0: none.
NodeId Placing::next_stand_in(const CoordinatedOp& op) {
  for (const NodeId node : core_.fallbacks(op.key.partition())) {
    // Who does not know what has been reaped has hints that nobody would take.
    const bool is_able =
        node != core_.self || (!cannot_keep(op) && core_.copies.at(op.key.partition()).knows_round);
    if (core_.is_up(node) && is_able && !has_tried(op, node)) {
      return node;
    }
  }
  return 0;
}

void Placing::stand_in(CoordinatedOp& op, const Operation& operation, Now now) {
  if (!take_turn(op, operation, core_.self, now)) {
    return;
  }
  const auto owners = core_.owners(op.key.partition());
  const auto absent = std::find_if(owners.begin(), owners.end(),
                                   [this](NodeId node) { return !core_.is_up(node); });
  op.home = absent != owners.end() ? *absent : owners.front();
  ++core_.metrics.fallback_coordinated;
  runner_.run(op, operation, now);
}

void Placing::place(CoordinatedOp& op, const Operation& operation, Now now) {
  if (!runs_here(op, now)) [[unlikely]] {
    place_elsewhere(op, operation, now);
  } else if (take_turn(op, operation, core_.self, now)) [[likely]] {
    runner_.run(op, operation, now);
  }
}

/// False where its line does not let `node` run it now: it is held, or has failed.
bool Placing::take_turn(CoordinatedOp& op, const Operation& operation, NodeId node, Now now) {
  const KeyLines::Turn turn = requests_.lines().take_turn(op, node, now);
  if (turn == KeyLines::Turn::kLater) [[unlikely]] {
    op.keep(operation);
    op.stage = CoordinatedOp::Stage::kHeld;
    op.held_us = now.mono_us;
    op.turn.reset();  // those that it waits for may be queued behind it (CutQueues)
  } else if (turn == KeyLines::Turn::kNever) [[unlikely]] {
    requests_.fail(op, OutcomeCode::kOverloaded, 0, 0, now);
  }
  return turn == KeyLines::Turn::kNow;
}

void Placing::place_woken(Now now) {
  while (requests_.lines().has_woken()) {
    CoordinatedOp* op = requests_.find(requests_.lines().take_woken());
    if (op == nullptr || op->stage != CoordinatedOp::Stage::kHeld) {
      continue;
    }
    op->started_us += now.mono_us - op->held_us;
    op->deadline_us += now.mono_us - op->held_us;
    op->stage = CoordinatedOp::Stage::kDelayed;
    requests_.renew(*op);
    place(*op, op->operation, now);
  }
}

[[gnu::noinline]] void Placing::place_elsewhere(CoordinatedOp& op, const Operation& operation,
                                                Now now) {
  if (op.origin.passed_on()) {
    const bool holds_copy = core_.cluster().holds(op.key.partition(), core_.self);
    if (op.origin.as_fallback && !holds_copy && may_stand_in(op) && !cannot_keep(op) &&
        core_.copies.at(op.key.partition()).knows_round) {
      return stand_in(op, operation, now);
    }
    const Origin origin = op.origin;
    requests_.free(op);
    return requests_.refuse(origin);
  }
  if (may_borrow(op, operation, now)) {
    if (take_turn(op, operation, core_.self, now)) {
      op.loan = CoordinatedOp::Loan::kWanted;
      runner_.run(op, operation, now);
    }
    return;
  }
  requests_.lines().take_back(op);
  NodeId to = next_candidate(op);
  if (to == 0 && op.was_refused_by_epoch) {
    return delay(op, now);
  }
  if (to == 0 && may_be_disputed(op, now)) {
    return delay(op, now);
  }
  const bool as_fallback = to == 0 && may_stand_in(op);
  if (as_fallback) {
    to = next_stand_in(op);
    if (to == core_.self) {
      return stand_in(op, operation, now);
    }
  }
  if (to == 0 && (cannot_keep(op) || has_tried(op, core_.self))) {
    return requests_.fail(op, core_.storage_error(), 0, 0, now);
  }
  if (to == 0) {
    const uint8_t needed = is_read(op.kind) ? op.quorum.read.needed : op.quorum.write.needed;
    return requests_.fail(op, OutcomeCode::kNoReplicas, needed, core_.owners_up(op.key.partition()),
                          now);
  }
  if (take_turn(op, operation, to, now)) {
    pass_on(op, operation, to, as_fallback, now);
  }
}

[[gnu::noinline]] void Placing::place_again(CoordinatedOp& op, Now now) {
  requests_.renew(op);
  op.home = 0;
  const bool was_kept = (op.flags & (op_flag::kWantAnswer | op_flag::kWantState)) != 0;
  if (!was_kept && (op.kind == OpKind::kRead || op.kind == OpKind::kExplain)) {
    op.operation = Operation{};
    op.operation.kind = op.kind;
    op.operation.flags = op.flags;
    op.operation.key = op.key.ref();
    op.operation.quorum = op.spec;
  }
  place(op, op.operation, now);
}

[[gnu::noinline]] void Placing::leave(CoordinatedOp& op, Now now) {
  const bool stays = op.home != 0 || op.kind == OpKind::kReadLocal || op.kind == OpKind::kExplain ||
                     op.kind == OpKind::kSpread;
  if (stays || op.written) {
    return requests_.fail(op, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  op.tried.push_back(core_.self);
  place_again(op, now);
}

/// Places the request again a little later, or once the document has come. Under a new id: the same
/// node may be asked again, and a refusal of before that comes late, or twice, must not count.
[[gnu::noinline]] void Placing::delay(CoordinatedOp& op, Now now) {
  requests_.renew(op);
  requests_.lines().take_back(op);
  op.stage = CoordinatedOp::Stage::kDelayed;
  op.tried.clear();
  op.was_refused_by_epoch = false;
  requests_.wake_at(op, now.mono_us + kEpochRetryUs);
}

void Placing::pass_on(CoordinatedOp& op, const Operation& operation, NodeId to, bool as_fallback,
                      Now now) {
  ++core_.metrics.passed_on_requests;
  op.stage = CoordinatedOp::Stage::kElsewhere;
  op.keep(operation);
  if (op.kind == OpKind::kRead) {
    op.operation.set_passed_on_ms(now.cluster_ms);
    if (op.operation.has_flag(op_flag::kWantState) && !core_.skills_of(to).many_keys) {
      op.operation.flags &=
          ~op_flag::kWithoutValues;  // an older node would leave elements out, too
    }
  }
  op.tried.push_back(to);
  be_patient(op, now);
  PassOn message;
  message.id = op.id;
  message.epoch = core_.epoch(op.key.partition());
  message.operation = &op.operation;
  message.as_fallback = as_fallback;
  core_.ports.send(to, message);
  if (KINDRED_BUG(coordinated_twice)) {
    if (const NodeId second = next_candidate(op); second != 0) {
      core_.ports.send(second, message);
    }
  }
}

void Placing::be_patient(CoordinatedOp& op, Now now) {
  op.passed_on_us = now.mono_us;
  if (now.mono_us + SilentPeers::kPatienceUs < op.deadline_us) {
    requests_.wake_at(op, now.mono_us + SilentPeers::kPatienceUs);
  }
}

void Placing::lose_patience(CoordinatedOp& op, Now now) {
  if (now.mono_us < op.passed_on_us + SilentPeers::kPatienceUs) {
    return;  // the node asked before it had refused
  }
  if (const auto queued = queued_us_.find(op.tried.back());
      op.kind == OpKind::kModify && queued != queued_us_.end() &&
      now.mono_us < queued->second + SilentPeers::kPatienceUs) {
    return be_patient(op, now);
  }
  if (const uint64_t moved_us = core_.large.moved_us(op.key.hash());
      moved_us != 0 && now.mono_us < moved_us + kLargeSilenceUs) {
    return be_patient(op, now);  // it works on a large record of the key
  }
  core_.silent.add(op.tried.back(), now);
  if (op.operation.modification == Modification::kElements) {
    busy_.try_emplace(op.key.hash(), Busy{op.tried.back(), now.mono_us});
  }
  // A read can be asked of another; a write may be under way there.
  const bool may_move = is_read(op.kind) || KINDRED_BUG(silent_peer_loses_writes);
  const NodeId next = may_move ? next_candidate(op) : 0;
  if (next != 0 && !core_.silent.contains(next)) {
    pass_on(op, op.operation, next, /*as_fallback=*/false, now);
  }
}

void Placing::on_lost(CoordinatedOp& op, Now now) {
  if (is_read(op.kind)) {
    return place(op, op.operation, now);
  }
  requests_.fail(op, OutcomeCode::kNoQuorumWrite, op.quorum.write.needed, 0, now);
}

void Placing::on_due(CoordinatedOp& op, Now now) {
  if (is_read(op.kind)) {
    return requests_.fail(op, OutcomeCode::kNoQuorumRead, op.quorum.read.needed, 0, now);
  }
  const bool is_untouched = op.stage == CoordinatedOp::Stage::kDelayed;
  requests_.fail(op, is_untouched ? OutcomeCode::kNoReplicas : OutcomeCode::kNoQuorumWrite,
                 op.quorum.write.needed, 0, now);
}

void Placing::on_reply(NodeId from, const PassOnReply& reply, Now now) {
  core_.silent.heard(from);
  if (reply.outcome != nullptr) {
    // Who is told of this answer may write next: that has to be the later write.
    core_.clock.observe(now.cluster_ms, reply.outcome->dot.stamp);
  }
  CoordinatedOp* op = requests_.find(reply.id);
  if (op == nullptr || op->stage != CoordinatedOp::Stage::kElsewhere || op->tried.empty()) {
    return;
  }
  // A read that moved on takes what the first one brings: where all are slow, nobody would ever be
  // waited for long enough.
  const bool is_late_read = is_read(op->kind) && reply.status == PassOnStatus::kDone &&
                            reply.outcome != nullptr && reply.outcome->code == OutcomeCode::kOk &&
                            has_tried(*op, from) && !KINDRED_BUG(late_reads_dropped);
  if (op->tried.back() != from && !is_late_read && !KINDRED_BUG(coordinated_twice)) {
    return;
  }
  switch (reply.status) {
    case PassOnStatus::kStale:
      op->was_refused_by_epoch = true;
      core_.ports.document_wanted(from);
      return delay(*op, now);
    case PassOnStatus::kBehind:
      // It has the document in a moment. A second owner would outrun what it is writing.
      if (op->kind == OpKind::kModify && !KINDRED_BUG(first_owner_passed_over) &&
          now.mono_us <
              std::min(op->started_us + kCatchUpUs, (op->started_us + op->deadline_us) / 2)) {
        return delay(*op, now);
      }
      op->was_refused_by_epoch = true;  // another node may go by this one's epoch
      [[fallthrough]];
    case PassOnStatus::kRefused:
      return place(*op, op->operation, now);
    case PassOnStatus::kQueued:
      queued_us_[from] = now.mono_us;
      return;
    case PassOnStatus::kDone:
    case PassOnStatus::kOverloaded:
      break;
  }
  Outcome outcome;
  if (reply.status == PassOnStatus::kOverloaded || reply.outcome == nullptr) {
    outcome.code = OutcomeCode::kOverloaded;
  } else {
    outcome = *reply.outcome;
    outcome.value.own();
    outcome.state.own();
    for (ReplicaReport& report : outcome.replicas) {
      report.state.own();
    }
  }
  if (!busy_.empty() && op->kind == OpKind::kModify) [[unlikely]] {
    if (const auto busy = busy_.find(op->key.hash());
        busy != busy_.end() && busy->second.node == from) {
      busy->second.since_us = now.mono_us;
    }
  }
  if (outcome.is_answered && op->kind == OpKind::kRead &&
      (op->flags & (op_flag::kTakesSnapshot | op_flag::kWithoutValues)) ==
          op_flag::kTakesSnapshot) {
    return end_with_mirror(*op, from, std::move(outcome), now);
  }
  requests_.end(*op, std::move(outcome), now);
}

/// The owner's copy has what a quorum showed, now and later.
void Placing::end_with_mirror(CoordinatedOp& op, NodeId owner, Outcome&& outcome, Now now) {
  if (const Collection* mirror = core_.mirrors.find(op.key.ref());
      mirror != nullptr && (mirror->digest() == static_cast<Digest>(outcome.integer) ||
                            KINDRED_BUG(stale_mirror_read))) {
    outcome.snapshot = std::make_shared<const Collection>(*mirror);
    return requests_.end(op, std::move(outcome), now);
  }
  op.passed_on_us = op.deadline_us;  // the owner has answered, so no other is asked
  catch_ups_.mirror(op.key.ref(), owner, now,
                    [this, id = op.id, outcome](const CaughtUp& result, Now later) mutable {
                      CoordinatedOp* waited = requests_.find(id);
                      if (waited == nullptr || waited->stage != CoordinatedOp::Stage::kElsewhere) {
                        return;
                      }
                      outcome.snapshot = result.mirror;
                      result.ok&& result.counts ? requests_.end(*waited, std::move(outcome), later)
                                                : delay(*waited, later);
                    });
}

}  // namespace kindred
