// Streaks: a string that one node keeps changing takes one trip a write. The write is offered to
// the other copies, and one that takes it has confirmed what a look would have
// (docs/design/read-modify-writes.md).
#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"
#include "replication/core/actor_succession.h"

namespace kindred {

namespace {

/// Nearer to a key's end, readers may tell copies of it.
constexpr uint64_t kEndAheadMs = 100;
/// Once a copy has declined, others wait for the key. So long the last copy is waited for.
constexpr uint64_t kLastCopyUs = 250'000;

using Answer = std::pair<NodeId, ReplicateAck>;

bool has_taken(const Answer& answer) {
  return answer.second.status == AckStatus::kStored;
}

/// Whether the copy has surely never held the write.
bool has_declined(const Answer& answer) {
  const AckStatus status = answer.second.status;
  return status != AckStatus::kStored && status != AckStatus::kFilling &&
         (status != AckStatus::kFailed || KINDRED_BUG(lost_offer_computed_again));
}

}  // namespace

/// This copy and any other have to be enough, for a look as for a write.
bool ModifyBatches::suits_a_streak(const Batch& batch, const HeldKey& held, Now now) const {
  const auto& siblings = held.state.siblings;
  if (batch.keys.size() != 1 || siblings.size() != 1 || batch.quorum.modify_read != 2 ||
      batch.quorum.write.needed != 2 || batch.quorum.read.primary > 2 || held.is_large() ||
      !core_.config.offers_writes) {
    return false;
  }
  const uint16_t partition = batch.partition();
  const uint64_t end_ms = siblings.front().expire_at_ms;
  return (end_ms == 0 || end_ms > now.cluster_ms + kEndAheadMs) && !core_.is_moving(partition) &&
         core_.owners_up(partition) == core_.copies_of(partition) && core_.silent.empty() &&
         core_.takes_writes() && core_.shared_skills(partition).offers;
}

/// Sets `batch.in_streak`. For an offer, the last look stands in for its own.
void ModifyBatches::join_streak(Batch& batch, const HeldKey& held, Now now) {
  batch.in_streak = Batch::InStreak::kNo;
  if (!suits_a_streak(batch, held, now)) {
    return;
  }
  const KeyRef key = batch.keys.front().key.ref();
  const Streak before = core_.streaks.take(key.hash, now.mono_us);
  batch.in_streak = Batch::InStreak::kBefore;
  batch.streak.epoch = batch.epoch;
  batch.streak.since_us = now.mono_us;
  if (before.told.is_zero() || now.mono_us >= before.since_us + Streaks::kRecentUs) {
    return;
  }
  if (core_.told(key) != before.told || held.digest() != before.digest) {
    return core_.streaks.pause(key.hash, now.mono_us);
  }
  if (before.last == before.told.stamp || before.epoch != batch.epoch ||
      now.mono_us >= before.since_us + Streaks::kLastsUs) {
    batch.in_streak = Batch::InStreak::kOpens;
    batch.gap = std::max(batch.gap, KINDRED_BUG(streak_without_gap) ? 0 : Streaks::kStamps);
    return;
  }
  batch.in_streak = Batch::InStreak::kOffers;
  batch.streak = before;
  batch.dot = before.told;
  batch.gap = 0;
  batch.clean = core_.rounds(key.partition).clean;
}

/// Sets `batch.written`. False where it was to be offered, and needs a look after all: nothing else
/// would confirm an answer without a write.
bool ModifyBatches::stamp_write(Batch& batch, const ComputedBatch& computed) {
  batch.written = batch.dot;
  if (batch.in_streak == Batch::InStreak::kNo) {
    return true;
  }
  const bool is_offer = batch.in_streak == Batch::InStreak::kOffers;
  const Stamp spare = batch.in_streak == Batch::InStreak::kOpens ? Streaks::kStamps : 0;
  const Stamp stamp = is_offer ? batch.streak.last + 1 : batch.dot.stamp - spare;
  const Mutation& write = computed.writes.front();
  if (write.effect != Mutation::Effect::kRegister || write.value.size() >= kLargeValueBytes ||
      stamp <= core_.dead().up_to(batch.keys.front().key.ref()) ||
      stamp <= core_.stamp_floor(batch.partition())) {
    batch.in_streak = Batch::InStreak::kNo;
    return !is_offer || KINDRED_BUG(streak_answers_unconfirmed);
  }
  batch.streak.told = batch.dot;
  batch.streak.last = batch.written.stamp = stamp;
  return true;
}

/// This copy does not hold it yet: what all others decline is on no copy, and can be computed
/// again. It guards the key instead, so that no look passes the write here.
void ModifyBatches::offer(Batch& batch, LookedWrite message, Value record, Now now) {
  const KeyRef key = batch.keys.front().key.ref();
  if (!KINDRED_BUG(offer_unguarded)) {
    core_.guarded.add(key.hash, {batch.written, key.slot, batch.epoch});
  }
  batch.phase = Batch::Phase::kOffering;
  batch.offer = {.record = std::move(record), .answers = {}};
  batch.asked_us = now.mono_us;
  set_written(batch, true);
  message.is_offer = true;
  for (const NodeId node : core_.written_up(key.partition)) {
    batch.waiting.push_back(node);
    core_.ports.send(node, message);
  }
  deadlines_.add(batch.id, now.mono_us + SilentPeers::kPatienceUs);
}

void ModifyBatches::on_offer_ack(Batch& batch, NodeId from, const ReplicateAck& ack, Now now) {
  auto& answers = batch.offer.answers;
  answers.emplace_back(from, ack);
  if (!batch.offer.is_ending && std::ranges::all_of(answers, has_declined) &&
      (batch.waiting.empty() || KINDRED_BUG(offer_taken_back_early))) {
    take_offer_back(batch, now);
  } else if (has_taken(answers.back()) || batch.waiting.empty()) {
    end_offer(batch, now);
  }
}

void ModifyBatches::await_offer(Batch& batch, Now now) {
  core_.guarded.mark_overdue(batch.keys.front().key.hash(), batch.written);
  for (const NodeId node : batch.waiting) {
    core_.silent.add(node, now);
  }
  if (now.mono_us >= batch.deadline_us || (std::ranges::any_of(batch.offer.answers, has_declined) &&
                                           now.mono_us >= batch.asked_us + kLastCopyUs)) {
    return end_offer(batch, now);
  }
  deadlines_.add(batch.id, now.mono_us + SilentPeers::kPatienceUs);
}

void ModifyBatches::take_offer_back(Batch& batch, Now now) {
  const KeyRef key = batch.keys.front().key.ref();
  ++core_.metrics.one_trip_writes_declined;
  core_.streaks.pause(key.hash, now.mono_us);
  core_.guarded.remove(key.hash, batch.written);
  batch.offer = {};
  batch.phase = Batch::Phase::kLooking;
  set_written(batch, false);
  parts_.turns.wrote(key, batch.dot, now);
  look(batch, 0, now);
}

/// Once another copy has taken it, it is a write like any other. Else it may be computed on what is
/// long gone, so this copy must not spread it.
void ModifyBatches::end_offer(Batch& batch, Now now) {
  if (std::exchange(batch.offer.is_ending, true)) {
    return;
  }
  if (std::ranges::none_of(batch.offer.answers, has_taken) &&
      !KINDRED_BUG(offer_confirmed_by_any_ack)) {
    return abandon_offer(batch, now);
  }
  parts_.loads.load(
      keys_of(batch), now,
      [this, id = batch.id](LoadStatus status, KeyLoads::Keys keys, std::span<HeldKey> held,
                            Now later) {
        Batch& loaded = *table_.find(id);  // nothing else ends an offer
        core_.guarded.remove(keys.front().hash, loaded.written);
        if (store_offered(loaded, status == LoadStatus::kLoaded ? &held.front() : nullptr, later)) {
          parts_.turns.wrote(keys.front(), loaded.dot, later);
          count_offer_acks(loaded, later);
        }
      });
}

/// `held`: null where it can't be read. False where the batch has ended.
bool ModifyBatches::store_offered(Batch& batch, HeldKey* held, Now now) {
  const Value record = std::exchange(batch.offer.record, {});
  const RangeEntry entry{batch.keys.front().key.ref(), record.bytes()};
  const LookedWrite write{batch.id,      batch.epoch,          {},
                          batch.written, durability_of(batch), {&entry, 1}};
  const Copy& copy = core_.copies.at(batch.partition());
  StoreStatus status = StoreStatus::kFailed;
  if (held != nullptr && copy.state == CopyState::kWhole &&
      has_kept_writes_of(copy, batch.dot.actor)) {
    Replica::Incoming incoming;
    if (parts_.replica.read_entry(write, 0, entry.key, &incoming, now) == AckStatus::kStored) {
      status = parts_.replica.store_entry(write, 0, entry.key, *held, incoming, batch.id, now);
    } else if (incoming.is_flushed) {
      status = StoreStatus::kDone;  // it came just before the flush
    }
  }
  if (status == StoreStatus::kFailed) {
    abandon_offer(batch, now);
    return false;
  }
  return store(
      batch, 1, [status](size_t) { return status; }, now);
}

/// Another copy may hold it, and this one does not.
void ModifyBatches::abandon_offer(Batch& batch, Now now) {
  core_.guarded.remove(batch.keys.front().key.hash(), batch.written);
  batch.offer = {};
  batch.waiting.clear();
  if (ActorId& actor = core_.copies.at(batch.partition()).actor; actor == batch.dot.actor) {
    actor = successor_of(actor);  // its next write would cover a version that it lacks
  }
  fail_unknown(batch, now);
}

void ModifyBatches::count_offer_acks(Batch& batch, Now now) {
  ++core_.metrics.one_trip_writes;
  const auto answers = std::exchange(batch.offer.answers, {});
  if (batch.epoch != core_.epoch(batch.partition())) {
    return on_new_cluster(now);
  }
  if (now.mono_us >= batch.deadline_us) {
    deadlines_.add(batch.id, now.mono_us);  // it has passed during the load
  }
  for (const Answer& answer : answers) {
    batch.waiting.push_back(answer.first);
  }
  for (const auto& [node, ack] : answers) {
    on_ack(node, ack, now);
  }
}

}  // namespace kindred
