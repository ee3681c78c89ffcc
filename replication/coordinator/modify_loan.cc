// A batch at an owner that is not the first: it runs if the first one lends it the key
// (docs/design/read-modify-writes.md). No answer is wrong without a loan. It keeps nodes from
// outrunning each other, which would leave outcomes unknown.
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"

namespace kindred {

/// This copy is not told yet: it would refuse the write of whoever has the key now.
void ModifyBatches::ask_lender(Batch& batch, const HeldKey& held, Now now) {
  if (held.is_large()) {
    return give_up_loan(batch, now, LoanFailure::kTooLarge);
  }
  if (KINDRED_BUG(borrower_told_early)) {
    core_.tell(batch.keys.front().key.ref(), batch.dot, core_.self, now);
  }
  batch.keys.front().digest = held.digest();
  batch.asked.push_back({batch.lender, Batch::Asked::Status::kWaiting});
  ask(batch, batch.lender, LoanPart::kAsk);
  batch.asked_us = now.mono_us;
  await_lender(batch, now);
}

/// For longer than for other peers: who passes over a first owner that is only slow outruns it.
void ModifyBatches::await_lender(Batch& batch, Now now) {
  if (batch.seen.size() != 0) {
    return;  // it has answered
  }
  const uint64_t until_us = batch.asked_us + 3 * SilentPeers::kPatienceUs;
  if (now.mono_us < until_us) {
    return deadlines_.add(batch.id, until_us);
  }
  core_.silent.add(batch.lender, now);
  give_up_loan(batch, now, LoanFailure::kTooLate);
}

/// The look reaches this copy only now, and has to pass what it would at any other.
void ModifyBatches::on_lender_reply(Batch& batch, const LookReply& reply, Now now) {
  const uint16_t partition = batch.partition();
  if (reply.status != FetchStatus::kOk) {
    return give_up_loan(batch, now);
  }
  core_.see_round(partition, reply.rounds.committed);
  if (!core_.serves(partition) || !take_in(batch, batch.asked.front(), reply, now) ||
      batch.asked.front().catch_ups > 0) {
    return give_up_loan(batch, now);
  }
  const KeyRefs keys = keys_of(batch);
  const Dot told = core_.told(keys.front());
  if (is_in_the_way(told, batch.dot, batch.gap) || core_.guarded.contains_any(keys) ||
      !core_.may_be_told(keys, batch.dot.stamp, now)) {
    return look(batch, told.stamp, now);
  }
  ++core_.metrics.key_loans;
  parts_.placing.loan_pauses().note_granted(batch.lender);
  const Ack lender = core_.ack_of(batch.lender, partition, core_.config.durability);
  batch.seen.add(lender);
  batch.told.add(lender);
  tell_own(batch, now);
  go_on_looking(batch, now);
}

/// Its write is answered, or none will come. The lender can't tell by itself: a write that it has
/// stored is sent again if the epoch changes.
void ModifyBatches::end_loan(Batch& batch, Now now) {
  if (batch.dot.is_zero() || batch.in_streak == Batch::InStreak::kOffers ||
      KINDRED_BUG(loan_never_ended)) {
    return;
  }
  batch.gap = 0;
  ask(batch, batch.lender, LoanPart::kEnd);
  parts_.turns.end_loan(batch.keys.front().key.ref(), core_.self, batch.dot, now);
}

/// Nothing is written yet: its requests are placed anew. So are those of this node's clients that
/// wait behind it, or they could overtake.
void ModifyBatches::give_up_loan(Batch& batch, Now now, LoanFailure why) {
  parts_.placing.loan_pauses().note_failed(batch.keys.front().key.hash(), batch.lender, why, now);
  ++core_.metrics.key_loans_failed;
  Living leaving = living_requests(batch);
  for (CoordinatedOp* request : leaving) {
    request->batch = nullptr;
    request->modified.clear();
  }
  const bool was_starting = std::exchange(is_starting_, true);  // none of them begins meanwhile
  const auto behind = queues_.at(batch.keys.front().key.hash()).waiting;
  for (const uint64_t id : behind) {
    CoordinatedOp* request = parts_.requests.find(id);
    if (request != nullptr && !request->origin.passed_on() && !KINDRED_BUG(loan_refused_to_some)) {
      drop(*request, now);
      leaving.push_back(request);
    }
  }
  release(batch, now);
  table_.free(batch);
  for (CoordinatedOp* request : leaving) {
    parts_.placing.place_without_loan(*request, now);
  }
  is_starting_ = was_starting;
  start_ready(now);
}

}  // namespace kindred
