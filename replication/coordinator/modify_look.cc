// The look: a quorum read that tells the dot of the write to come.
#include <algorithm>
#include <limits>
#include <span>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"
#include "replication/types/element_request.h"

namespace kindred {

namespace {

/// Where others outrun every look, so many begin at once; then each waits for a tick.
constexpr uint32_t kLooksAtOnce = 8;
/// For so long after its look another node is taken to serve keys of this one.
constexpr uint64_t kMetUs = 3'000'000;

template <typename List>
bool contains(const List& list, NodeId node) {
  return std::find(list.begin(), list.end(), node) != list.end();
}

/// How many stamps below the dot the requests' elements take, as far as that is seen from outside.
Stamp stamps_for_elements(std::span<CoordinatedOp* const> requests) {
  Stamp stamps = 0;
  for (const CoordinatedOp* request : requests) {
    if (const auto write = element_write_of(request->operation); write) {
      stamps += write->arguments + 1;
    } else if (request->operation.modification == Modification::kTransaction) {
      stamps = std::max(stamps, kStampSpacing - 1);  // nobody else's stamps lie there
    }
  }
  return KINDRED_BUG(elements_without_gap) ? 0 : stamps;
}

/// Near a key's end the look has to meet every read, which it need not with R=1 and W=3. Else a
/// copy that a reader has told of the end refuses the write, and its outcome is unknown.
void meet_readers(ResolvedQuorum& quorum, size_t copies, const HeldKey& held, Now now) {
  const size_t unread = copies - quorum.read.needed;
  if (quorum.modify_read > unread || quorum.write.needed <= unread ||
      KINDRED_BUG(look_misses_told_end)) [[likely]] {
    return;
  }
  const auto is_near = [now](uint64_t end_ms) {
    return end_ms > now.cluster_ms && end_ms <= now.cluster_ms + ShardCore::kToldAheadMs;
  };
  if (held.large != nullptr
          ? std::ranges::any_of(held.large->ends(), is_near, &Sibling::expire_at_ms)
          : std::ranges::any_of(held.state.siblings, is_near, &Sibling::expire_at_ms)) {
    quorum.modify_read = static_cast<uint8_t>(unread + 1);
  }
}

}  // namespace

/// Begins a look, perhaps once more, with a dot above `above` too.
void ModifyBatches::look(Batch& batch, Stamp above, Now now) {
  const Living living = living_requests(batch);
  if (living.empty()) {
    release(batch, now);
    return table_.free(batch);
  }
  if (!core_.serves(batch.partition()) || gives_way(batch)) {
    return leave(batch, now);
  }
  if (batch.lender != 0 &&
      (batch.lender == core_.self || batch.epoch != core_.epoch(batch.partition()) ||
       core_.is_moving(batch.partition()) || !core_.is_up(batch.lender) ||
       batch.looks == kLooksAtOnce)) [[unlikely]] {
    return give_up_loan(batch, now);
  }
  if (batch.looks > 0) {
    ++core_.metrics.recomputed_modifications;
    batch.in_streak = Batch::InStreak::kNo;
    table_.renew(batch);
    deadlines_.add(batch.id, batch.deadline_us);
  }
  ++batch.looks;
  batch.phase = Batch::Phase::kLooking;
  batch.forget_answers();
  batch.epoch = core_.epoch(batch.partition());
  batch.quorum = living.front()->quorum;
  for (Batch::Key& one : batch.keys) {
    one.has_seen = false;
    one.seen.clear();
    one.known.clear();
  }
  if (core_.shared_skills(batch.partition()).collections) {
    batch.gap = std::max(batch.gap, stamps_for_elements({living.data(), living.size()}));
  }
  const KeyRefs keys = keys_of(batch);
  if (batch.lender != 0 ||  // that one knows whose turn it is
      (parts_.turns.is_free(keys, core_.self, now) && batch.looks % kLooksAtOnce != 0)) [[likely]] {
    return look_at_own(batch, above, now);
  }
  wait_for_turn(batch, above, now);
}

void ModifyBatches::wait_for_turn(const Batch& batch, Stamp above, Now now) {
  parts_.turns.wait(keys_of(batch), core_.self, now, [this, id = batch.id, above](Now later) {
    // One that has just ended may be woken by the write of the batch that took its place.
    if (Batch* waited = table_.find(id); waited != nullptr && !waited->is_released) {
      parts_.turns.is_lent(keys_of(*waited), later) ? wait_for_turn(*waited, above, later)
                                                    : look_at_own(*waited, above, later);
    }
  });
}

void ModifyBatches::look_at_own(Batch& batch, Stamp above, Now now) {
  parts_.loads.load(keys_of(batch), now,
                    [this, id = batch.id, above](LoadStatus status, KeyLoads::Keys,
                                                 std::span<HeldKey> held, Now later) {
                      Batch* loaded = table_.find(id);
                      if (loaded == nullptr) {
                        return;
                      }
                      if (status != LoadStatus::kLoaded || !core_.serves(loaded->partition())) {
                        return leave(*loaded, later);
                      }
                      own_loaded(*loaded, above, held, later);
                    });
}

void ModifyBatches::own_loaded(Batch& batch, Stamp above, std::span<HeldKey> held, Now now) {
  if (!core_.guarded.empty() && core_.guarded.contains_any(keys_of(batch))) [[unlikely]] {
    return wait_for_turn(batch, above, now);
  }
  join_streak(batch, held.front(), now);
  if (batch.in_streak == Batch::InStreak::kOffers) {
    return compute(batch, held, now);
  }
  const uint16_t partition = batch.partition();
  for (size_t i = 0; i < batch.keys.size(); ++i) {
    meet_readers(batch.quorum, core_.copies_of(partition), held[i], now);
    above =
        std::max({above, held[i].state.highest_stamp(), core_.told(batch.keys[i].key.ref()).stamp});
  }
  batch.dot =
      Dot{core_.stamp(now, partition, held.front().state,
                      above + std::min(batch.gap, std::numeric_limits<Stamp>::max() - above)),
          core_.copies.at(partition).actor};
  if (batch.dot.is_zero()) {
    return fail_all(batch, OutcomeCode::kStorageFailed, 0, 0, now);
  }
  if (!core_.may_be_told(keys_of(batch), batch.dot.stamp, now)) [[unlikely]] {
    return wait_for_turn(batch, above, now);
  }
  batch.clean = core_.rounds(partition).clean;
  if (batch.lender != 0) {
    return ask_lender(batch, held.front(), now);
  }
  tell_own(batch, now);
  if (judge_look(batch) == Verdict::kMet) {
    return compute(batch, held, now);
  }
  for (size_t i = 0; i < batch.keys.size(); ++i) {
    batch.keys[i].digest = held[i].digest();
  }
  ask_enough(batch, now);
  go_on_looking(batch, now);
}

/// From here on this copy counts for the look.
void ModifyBatches::tell_own(Batch& batch, Now now) {
  const Ack own = core_.ack_of(core_.self, batch.partition(), core_.config.durability);
  batch.seen.add(own);
  batch.told.add(own);
  for (Batch::Key& one : batch.keys) {
    const ToldStamps::Told* before =
        batch.lender == 0 ? core_.told_stamps.find(one.key.hash()) : nullptr;
    if (before != nullptr && before->is_loan) {
      if ((before->is_lent() || batch.borrower == 0) && !KINDRED_BUG(late_borrower_passed_over)) {
        batch.borrower = before->by;
      }
    } else if (before != nullptr && before->by != core_.self && before->by != 0) [[unlikely]] {
      met_until_us_ = std::max(met_until_us_, before->at_us + kMetUs);
    }
    if (batch.lender == 0 || !KINDRED_BUG(borrower_never_told)) {
      core_.tell(one.key.ref(), batch.dot, core_.self, now);
    }
  }
}

/// Whole copies of the owners that are read have to be seen; while a partition moves and the old
/// are read, as many of the new have to be told: they may be read by the time the write comes.
Verdict ModifyBatches::judge_look(const Batch& batch) const {
  Outstanding outstanding;
  size_t new_waiting = 0;
  const uint16_t partition = batch.partition();
  const auto owners = core_.owners(partition);
  for (const Batch::Asked& one : batch.asked) {
    if (one.status != Batch::Asked::Status::kWaiting) {
      continue;
    }
    outstanding.primaries += contains(owners, one.node) ? 1 : 0;
    new_waiting += core_.ack_of(one.node, partition, Durability::kMemory).is_new_owner ? 1 : 0;
  }
  QuorumRule rule = batch.quorum.read;
  rule.needed = batch.quorum.modify_read;
  rule.is_strict = true;
  const Verdict verdict = judge(batch.seen, rule, outstanding);
  if (!core_.reads_old(partition) || verdict == Verdict::kImpossible ||
      KINDRED_BUG(new_owners_not_told)) {
    return verdict;
  }
  const size_t of_new = batch.new_owners_told();
  if (of_new >= batch.quorum.modify_read_new) {
    return verdict;
  }
  return of_new + new_waiting >= batch.quorum.modify_read_new ? Verdict::kPending
                                                              : Verdict::kImpossible;
}

void ModifyBatches::ask(Batch& batch, NodeId node, LoanPart loan) {
  boost::container::small_vector<LookedKey, 1> keys;
  for (const Batch::Key& one : batch.keys) {
    keys.push_back({one.key.ref(), one.digest});
  }
  Look message;
  message.id = batch.id;
  message.epoch = batch.epoch;
  message.dot = batch.dot;
  message.gap = batch.gap;
  message.loan = loan;
  message.keys = {keys.data(), keys.size()};
  core_.ports.send(node, message);
}

/// Any owner will do for a look. One that this node exchanges messages with anyway takes it in the
/// same frame and turn: the node that passed the request on, or the one that was asked last.
///
/// Two nodes that serve one key do better to ask each other, as they do by the list: then the third
/// copy is told nothing, and refuses neither's write. So only the first owner chooses, and only
/// while no other has looked at its keys. The last borrower is asked for the same reason.
void ModifyBatches::ask_nearest(Batch& batch, std::span<const NodeId> owners) {
  const CoordinatedOp* first = parts_.requests.find(batch.requests.front());
  const NodeId node = batch.borrower != 0                             ? batch.borrower
                      : first != nullptr && first->origin.passed_on() ? first->origin.passer
                                                                      : last_asked_;
  if (owners.front() == core_.self && contains(owners, node) && core_.is_up(node) &&
      !core_.silent.contains(node)) {
    batch.asked.push_back({node, Batch::Asked::Status::kWaiting});
    ask(batch, node);
  }
}

/// Asks one more of `owners`, those that are silent last. False where all that are up have been.
bool ModifyBatches::ask_next(Batch& batch, std::span<const NodeId> owners) {
  NodeId next = 0;
  for (const NodeId node : owners) {
    const bool was_asked =
        std::any_of(batch.asked.begin(), batch.asked.end(),
                    [node](const Batch::Asked& one) { return one.node == node; });
    if (node == core_.self || !core_.is_up(node) || was_asked) {
      continue;
    }
    if (!core_.silent.contains(node)) {
      next = node;
      break;
    }
    next = next == 0 ? node : next;
  }
  if (next == 0) {
    return false;
  }
  batch.asked.push_back({next, Batch::Asked::Status::kWaiting});
  last_asked_ = next;
  ask(batch, next);
  return true;
}

/// Keeps as many owners asked as are still needed.
void ModifyBatches::ask_enough(Batch& batch, Now now) {
  const uint16_t partition = batch.partition();
  const auto may_count = [&batch](const AckSet& answered, auto counts) {
    const auto& all = answered.all();
    return static_cast<size_t>(
        std::count_if(all.begin(), all.end(), [&](const Ack& ack) { return counts(ack.node); }) +
        std::count_if(batch.asked.begin(), batch.asked.end(), [&](const Batch::Asked& one) {
          return one.status == Batch::Asked::Status::kWaiting && counts(one.node);
        }));
  };
  const auto owners = core_.owners(partition);
  const size_t needed = std::max(batch.quorum.modify_read, batch.quorum.read.primary);
  const bool chooses =
      batch.borrower != 0 || (core_.config.looks_go_nearest && now.mono_us >= met_until_us_);
  if (chooses && batch.asked.empty() && batch.seen.size() < needed) {
    ask_nearest(batch, owners);
  }
  while (may_count(batch.seen, [&](NodeId node) { return contains(owners, node); }) < needed &&
         ask_next(batch, owners)) {
  }
  if (core_.reads_old(partition)) {
    const auto& new_owners = core_.cluster().find_move(partition)->new_owners;
    while (may_count(batch.told, [&](NodeId node) { return contains(new_owners, node); }) <
               batch.quorum.modify_read_new &&
           ask_next(batch, new_owners)) {
    }
  }
  batch.asked_us = now.mono_us;
  if (now.mono_us + SilentPeers::kPatienceUs < batch.deadline_us) {
    deadlines_.add(batch.id, now.mono_us + SilentPeers::kPatienceUs);
  }
}

void ModifyBatches::on_look_reply(NodeId from, const LookReply& reply, Now now) {
  core_.silent.heard(from);
  Batch* batch = table_.find(reply.id);
  if (batch == nullptr || batch->phase != Batch::Phase::kLooking) {
    return;
  }
  const auto asked =
      std::find_if(batch->asked.begin(), batch->asked.end(), [from](const Batch::Asked& one) {
        return one.node == from && one.status == Batch::Asked::Status::kWaiting;
      });
  if (asked == batch->asked.end() || asked->catch_ups > 0) {
    return;
  }
  if (!reply.higher.is_zero()) {
    return look(*batch, reply.higher.stamp, now);
  }
  if (batch->lender != 0) {
    asked->status = Batch::Asked::Status::kDone;
    return on_lender_reply(*batch, reply, now);
  }
  if (reply.status == FetchStatus::kStale || reply.status == FetchStatus::kBehind) {
    // It goes by another epoch; one of the two hears of the later one soon.
    if (reply.status == FetchStatus::kStale) {
      core_.ports.document_wanted(from);
    }
    batch->refused.push_back(from);
    return deadlines_.add(batch->id, now.mono_us + kEpochRetryUs);
  }
  core_.see_round(batch->partition(), reply.rounds.committed);
  if (!core_.serves(batch->partition())) {
    return leave(*batch, now);
  }
  const Ack ack = core_.ack_of(from, batch->partition(), core_.config.durability);
  if (reply.is_told) {
    batch->told.add(ack);
  }
  asked->status = Batch::Asked::Status::kDone;
  // A new owner is only told. Whole as it is, it may lack a write that two other new owners have.
  const bool is_read =
      contains(core_.owners(batch->partition()), from) || KINDRED_BUG(new_owner_seen_as_old);
  if (is_read && reply.status == FetchStatus::kOk && take_in(*batch, *asked, reply, now)) {
    if (asked->catch_ups > 0) [[unlikely]] {
      asked->status = Batch::Asked::Status::kWaiting;
      return;
    }
    batch->seen.add(ack);
  } else {
    ask_enough(*batch, now);
  }
  go_on_looking(*batch, now);
}

/// This copy holds what that one did after it was told the dot.
void ModifyBatches::on_caught_up(uint64_t id, NodeId node, const CaughtUp& result, Now now) {
  Batch* batch = table_.find(id);
  if (batch == nullptr || batch->phase != Batch::Phase::kLooking) {
    return;
  }
  const auto asked = std::ranges::find(batch->asked, node, &Batch::Asked::node);
  const bool counts = result.ok && result.counts;
  if (asked == batch->asked.end() || asked->status != Batch::Asked::Status::kWaiting ||
      (--asked->catch_ups > 0 && counts)) {
    return;
  }
  asked->status = Batch::Asked::Status::kDone;
  if (counts) {
    batch->seen.add(core_.ack_of(node, batch->partition(), core_.config.durability));
  } else {
    ask_enough(*batch, now);
  }
  go_on_looking(*batch, now);
}

/// False where what came can't be used.
bool ModifyBatches::take_in(Batch& batch, Batch::Asked& asked, const LookReply& reply, Now now) {
  if (reply.held.size() != batch.keys.size() ||
      reply.rounds.clean < core_.admitted(batch.keys.front().key.ref())) {
    return false;
  }
  for (size_t i = 0; i < batch.keys.size(); ++i) {
    if (reply.held[i].is_same) {
      continue;
    }
    Batch::Key& one = batch.keys[i];
    if (reply.held[i].record == kRecordLeftOut && KINDRED_BUG(large_look_not_caught_up)) {
      continue;
    }
    if (reply.held[i].record == kRecordLeftOut ||
        (batch.lender == 0 && core_.large_keys.find(one.key.ref()) != nullptr &&
         core_.sends_differences(asked.node))) {
      // What a transaction only reads must not vanish, so both copies have to hold it.
      const auto await =
          batch.keys.size() > 1 ? CatchUps::Await::kBothCopies : CatchUps::Await::kOwnCopy;
      ++asked.catch_ups;
      parts_.catch_ups.exchange(
          one.key.ref(), asked.node, await, now,
          [this, id = batch.id, node = asked.node](const CaughtUp& result, Now later) {
            on_caught_up(id, node, result, later);
          });
      continue;
    }
    State state;
    if (!core_.ports.decode(one.key.ref(), reply.held[i].record, &state)) {
      ++core_.metrics.damaged_records_received;
      return false;
    }
    core_.filter(one.key.ref(), state);
    one.seen = one.has_seen ? merge(one.seen, state) : state;
    one.seen.own();
    one.has_seen = true;
    one.known.push_back(state.context);
  }
  batch.clean = std::min(batch.clean, reply.rounds.clean);
  return true;
}

/// Computes as soon as enough is seen, on what this node's copy holds by then.
void ModifyBatches::go_on_looking(Batch& batch, Now now) {
  Verdict verdict = judge_look(batch);
  if (batch.lender != 0 && verdict != Verdict::kMet) {
    return give_up_loan(batch, now);
  }
  if (verdict == Verdict::kImpossible) {
    ask_enough(batch, now);
    verdict = judge_look(batch);
  }
  if (verdict == Verdict::kImpossible) {
    return fail_all(batch, OutcomeCode::kNoQuorumRead, batch.quorum.modify_read, batch.seen.size(),
                    now);
  }
  if (verdict == Verdict::kPending) {
    return;
  }
  parts_.loads.load(
      keys_of(batch), now,
      [this, id = batch.id](LoadStatus status, KeyLoads::Keys, std::span<HeldKey> held, Now later) {
        Batch* loaded = table_.find(id);
        if (loaded == nullptr || loaded->phase != Batch::Phase::kLooking) {
          return;
        }
        if (status != LoadStatus::kLoaded) {
          return leave(*loaded, later);
        }
        compute(*loaded, held, later);
      });
}

bool ModifyBatches::gives_way(const Batch& batch) const {
  return std::ranges::any_of(
      batch.keys, [this](const Batch::Key& one) { return core_.gives_way(one.key.ref()); });
}

void ModifyBatches::on_long_load(Now now) {
  for (const uint64_t id : table_.ids()) {
    if (Batch* batch = table_.find(id);
        batch != nullptr && batch->phase == Batch::Phase::kLooking && gives_way(*batch)) {
      leave(*batch, now);
    }
  }
}

/// This copy can't be read, or serves no more. Nothing is written yet: another owner may go on.
void ModifyBatches::leave(Batch& batch, Now now) {
  const Living living = living_requests(batch);
  for (CoordinatedOp* request : living) {
    request->batch = nullptr;
    request->modified.clear();
  }
  release(batch, now);
  table_.free(batch);
  for (CoordinatedOp* request : living) {
    parts_.placing.leave(*request, now);
  }
}

}  // namespace kindred
