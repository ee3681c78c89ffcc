// What a look was for: computing, storing here, and gathering the other owners' acks.
#include <algorithm>
#include <limits>
#include <string>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/coordinator/modify_batches.h"
#include "replication/core/actor_succession.h"

namespace kindred {

namespace {

/// Whether the copies that were looked at know all that others than `writer` did to `held`. What
/// they lack of the writer's they fetch before they take its next change; nothing tells them of
/// the rest.
bool know_other_writers(std::span<const CausalContext> copies, const CausalContext& held,
                        ActorId writer) {
  return std::all_of(copies.begin(), copies.end(), [&](const CausalContext& known) {
    const auto entries = held.vector();
    return std::all_of(entries.begin(), entries.end(), [&](const CausalContext::Entry& entry) {
      return entry.actor == writer || known.stamp_of(entry.actor) >= entry.stamp;
    });
  });
}

/// Whether what a batch read of a key may be on fewer than W copies. Then a later look could miss
/// it, though other keys were written on the strength of it. `reads_old`: the partition moves,
/// and later looks go to new owners, of whom none was seen.
bool may_vanish(const ModifyBatch& batch, size_t key, const State& read, bool reads_old) {
  const bool is_on_quorum = !batch.keys[key].has_seen && !batch.keys[key].has_changed &&
                            batch.seen.size() >= batch.quorum.write.needed &&
                            (!reads_old || KINDRED_BUG(read_sure_by_old_owners));
  return !is_on_quorum && !read.never_written() && !KINDRED_BUG(unsure_read_not_written);
}

}  // namespace

/// Everything is seen: the requests are computed on it, unless a higher dot turned up here.
void ModifyBatches::compute(Batch& batch, std::span<HeldKey> held, Now now) {
  const uint16_t partition = batch.partition();
  const KeyRefs keys = keys_of(batch);
  if (!core_.serves(partition)) {
    return leave(batch, now);
  }
  Dot top;
  bool is_free = true;
  for (size_t i = 0; i < keys.size(); ++i) {
    for (const Dot& known : {core_.told(keys[i]), held[i].highest_dot()}) {
      is_free = is_free &&
                (!is_in_the_way(known, batch.dot, batch.gap) || KINDRED_BUG(own_copy_never_outrun));
      top = std::max(top, known);
    }
    // A plain write of this node may have come in between: whoever has it takes this dot for known.
    const Stamp own = held[i].state.context.stamp_of(batch.dot.actor);
    if (own + batch.gap >= batch.dot.stamp && !KINDRED_BUG(stamped_out_of_turn)) {
      is_free = false;
      top.stamp = std::max(top.stamp, own);
    }
  }
  if (!is_free || core_.copies.at(partition).actor != batch.dot.actor ||
      batch.clean < core_.admitted(keys.front())) {
    return look(batch, top.stamp, now);
  }
  boost::container::small_vector<Before, 1> before(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    batch.keys[i].has_changed =
        keys.size() > 1 && !batch.asked.empty() && held[i].digest() != batch.keys[i].digest;
    if (held[i].large != nullptr) [[unlikely]] {
      HeldKey in_full = held[i];
      Batch::Key& key = batch.keys[i];
      if (key.has_seen || !core_.shared_skills(partition).changes) {
        in_full.take_full_state();
      }
      // Who asked for it may be behind this copy, as long as a large state is on its way there.
      key.has_seen =
          key.has_seen && !(includes(in_full.state, key.seen) &&
                            know_other_writers(key.known, in_full.state.context, batch.dot.actor));
      if (key.has_seen || !core_.shared_skills(partition).changes) {
        held[i] = std::move(in_full);
      }
    }
    before[i].large = held[i].large;
    before[i].mark = held[i].mark();
    if (batch.keys[i].has_seen) {
      before[i].digest = digest(held[i].state);
      held[i].state = merge(held[i].state, batch.keys[i].seen);
    }
  }
  const Living requests = living_requests(batch);
  if (requests.empty()) {
    release(batch, now);
    return table_.free(batch);
  }
  batch.requests.clear();
  for (const CoordinatedOp* request : requests) {
    batch.requests.push_back(request->id);
  }
  boost::container::small_vector<State, 1> read(keys.size());
  const std::span<State> states(read.data(), read.size());
  Requests run(requests.data(), requests.size());
  read_keys(batch, &run, held, {before.data(), before.size()}, states, now);
  const BatchInput input = input_of(batch, run, states, {before.data(), before.size()}, now);
  std::optional<ComputedBatch> done = compute_anywhere(batch, input, now);
  if (!done) {
    return;
  }
  ComputedBatch& computed = *done;
  batch.outcomes = std::move(computed.outcomes);
  batch.end_moved_ms = computed.end_moved_ms;
  if (computed.stamps_taken > batch.gap + 1 || computed.stamp_to_pass != 0) [[unlikely]] {
    batch.gap = std::max(batch.gap, computed.stamps_taken);
    return look(batch, std::max(batch.dot.stamp, computed.stamp_to_pass), now);
  }
  if (!stamp_write(batch, computed)) {
    return look(batch, 0, now);
  }
  give_back(batch, batch.outcomes.size());
  const bool writes = std::any_of(
      computed.writes.begin(), computed.writes.end(),
      [](const Mutation& mutation) { return mutation.effect != Mutation::Effect::kNothing; });
  if (writes) {
    return write(batch, std::move(computed), {before.data(), before.size()}, states, now);
  }
  const std::vector<ReadRepair> repairs =
      plan_repairs(batch, {before.data(), before.size()}, states);
  for (const KeyRef& key : keys) {
    core_.told_stamps.settle(key.hash, batch.dot);
  }
  if (!batch.outcomes.front().applied) {
    reserve_keys(*requests.front(), now);
  }
  answer(batch, now);
  release(batch, now);
  table_.free(batch);
  for (const ReadRepair& plan : repairs) {
    parts_.repairs.send(plan, now);
  }
}

/// Stores all of it here, then sends it to the other owners. `states`: what was read, of this copy
/// and of others beyond that.
void ModifyBatches::write(Batch& batch, ComputedBatch&& computed, std::span<const Before> before,
                          std::span<State> states, Now now) {
  const KeyRefs keys = keys_of(batch);
  std::vector<KeyWrite> writes;
  writes.reserve(keys.size());
  size_t bytes = 0;  // one message carries them
  for (size_t i = 0; i < keys.size(); ++i) {
    Mutation& mutation = computed.writes[i];
    if (mutation.effect == Mutation::Effect::kNothing) {
      if (before[i].large == nullptr &&
          may_vanish(batch, i, states[i], core_.reads_old(batch.partition()))) {
        writes.push_back({.key = keys[i],
                          .record = core_.encode_to_keep(keys[i], states[i]),
                          .before = before[i].mark,
                          .after = live_mark(states[i]),
                          .change = {}});
        bytes += writes.back().record.size() + keys[i].key.size();
      }
      continue;
    }
    if (!fits_stamps(mutation, batch.dot, batch.gap)) {
      batch.gap = std::max(batch.gap, stamps_of(mutation.elements));
      return look(batch, std::max(batch.dot.stamp, lowest_stamp(mutation.elements)), now);
    }
    const bool stays_large = before[i].large != nullptr && !before[i].is_over &&
                             mutation.effect == Mutation::Effect::kElements &&
                             !mutation.elements.drops_beside;
    const std::vector<Dot> read =
        all_dots(before[i].read, std::move(mutation.elements.read_beside));
    if (!apply_mutation(batch.written, core_.keyspace_of(keys[i].key), mutation, now.cluster_ms,
                        &states[i])) {
      const Stamp room = std::numeric_limits<Stamp>::max() - batch.dot.stamp;
      return look(batch, batch.dot.stamp + std::min<Stamp>(room, states[i].siblings.size()), now);
    }
    KeyWrite& one = writes.emplace_back();
    one.key = keys[i];
    one.before = before[i].mark;
    if (stays_large) {
      one.change = change_of(read, states[i], batch.dot);
    }
    // Where most of a collection is new it goes as a whole.
    if (stays_large && (read.size() < before[i].large->size() ||
                        2 * one.change.context.dots().size() < states[i].siblings.size())) {
      one.large = before[i].large;
      one.follows = one.large->head().context.stamp_of(batch.dot.actor) + 1;
      one.record = core_.encode_to_keep(keys[i], one.change);
    } else {
      one.after = live_mark(states[i]);
      one.record = core_.encode_to_keep(keys[i], states[i]);
    }
    bytes += one.record.size() + (writes.size() > 1 ? one.key.key.size() : 0);
  }
  if (batch.lender != 0 && bytes >= kLargeValueBytes) [[unlikely]] {
    return give_up_loan(batch, now, LoanFailure::kTooLarge);
  }
  written_bytes_ += bytes;
  if (const OutcomeCode error = core_.size_error(bytes); error != OutcomeCode::kOk) {
    return fail_all(batch, error, 0, 0, now);
  }
  const Outgoing sent = outgoing(batch, writes);
  batch.streak.digest = writes.front().after.digest;
  if (batch.in_streak == Batch::InStreak::kOffers) {
    return offer(batch, sent.message, writes.front().record, now);
  }
  if (needs_vote(batch, sent.message)) {
    return propose(batch, sent.message, now);
  }
  const auto store_one = [&](size_t i) {
    const KeyWrite& one = writes[i];
    const Durability durability = sent.message.durability;
    return one.large != nullptr ? core_.commit_change(one.key, *one.large, one.change, batch.dot,
                                                      durability, batch.id, now)
                                : core_.commit(one.key, one.before, one.after, one.record.bytes(),
                                               durability, batch.id, now);
  };
  if (store(batch, writes.size(), std::cref(store_one), now)) {
    spread(batch, sent.message, now);
  }
}

/// Sends what is stored here to the other owners.
void ModifyBatches::spread(Batch& batch, const LookedWrite& message, Now now) {
  const KeyRefs keys = keys_of(batch);
  const uint16_t partition = batch.partition();
  const auto nodes = core_.written_up(partition);
  batch.waiting.assign(nodes.begin(), nodes.end());
  for (const NodeId node : nodes) {
    core_.ports.send(node, message);
  }
  if (core_.owners_up(partition) < core_.copies_of(partition) || core_.is_moving(partition)) {
    for (const NodeId owner : core_.holders(partition)) {
      if (!core_.is_up(owner)) {
        keep_hints(batch, owner, now);
      }
    }
  }
  const uint64_t id = batch.id;
  if (batch.is_agreed) {
    batch.is_storing ? parts_.proposals.note_storing(batch.dot, now)
                     : parts_.proposals.note_stored(batch.dot, now);
  }
  for (const KeyRef& key : keys) {
    parts_.turns.wrote(key, batch.dot, now);
  }
  if (KINDRED_BUG(next_batch_before_acks) && table_.find(id) != nullptr) {
    release(batch, now);
  }
  if (Batch* left = table_.find(id); left != nullptr) {
    judge_write(*left, now);
  }
}

/// Within one step, so that the engine gets it as one. False where it refused, and the batch has
/// ended.
bool ModifyBatches::store(Batch& batch, size_t count,
                          const std::function<StoreStatus(size_t)>& store_one, Now now) {
  const Durability durability = durability_of(batch);
  Storing storing{batch.id, batch.partition(), 0, batch.is_agreed ? batch.dot : Dot{}};
  for (size_t i = 0; i < count; ++i) {
    const StoreStatus status = store_one(i);
    if (status == StoreStatus::kFailed) {
      // What was stored before it is not taken back: then nobody knows what becomes of it.
      batch.phase = i == 0 ? Batch::Phase::kLooking : Batch::Phase::kWriting;
      fail_all(batch, i == 0 ? core_.storage_error() : OutcomeCode::kNoQuorumWrite,
               i == 0 ? 0 : batch.quorum.write.needed, 0, now);
      return false;
    }
    storing.left += status == StoreStatus::kPending ? 1 : 0;
  }
  batch.phase = Batch::Phase::kWriting;
  batch.stored_as = batch.id;
  batch.is_storing = storing.left > 0;
  if (batch.is_storing) {
    storing_[batch.id] = storing;
  } else {
    batch.acks.add(core_.ack_of(core_.self, batch.partition(), durability));
  }
  set_written(batch, true);
  return true;
}

void ModifyBatches::set_written(const Batch& batch, bool is_written) {
  for (CoordinatedOp* request : living_requests(batch)) {
    request->written = is_written;
  }
}

Durability ModifyBatches::durability_of(const Batch& batch) const {
  return batch.quorum.write.durable > 0 ? Durability::kSynced : core_.config.durability;
}

ModifyBatches::Outgoing ModifyBatches::outgoing(const Batch& batch,
                                                std::span<const KeyWrite> writes) const {
  Outgoing made;
  auto& [entries, follows, bases, message] = made;
  for (const KeyWrite& one : writes) {
    if (one.large != nullptr && core_.shared_skills(batch.partition()).proposals) {
      for (const CausalContext::Entry& known : one.large->head().context.vector()) {
        if (known.actor != batch.dot.actor) {
          bases.push_back({static_cast<uint32_t>(entries.size()), {known.stamp, known.actor}});
        }
      }
    }
    entries.push_back({one.key, one.record.bytes()});
    follows.push_back(one.follows);
  }
  if (std::all_of(follows.begin(), follows.end(), [](Stamp stamp) { return stamp == 0; })) {
    follows.clear();
  }
  message.id = batch.id;
  message.epoch = batch.epoch;
  message.rounds = core_.rounds(batch.partition());
  message.dot = batch.dot;
  message.durability = durability_of(batch);
  message.entries = entries;
  message.follows = follows;
  message.bases = bases;
  message.is_agreed = batch.is_agreed;
  return made;
}

/// What this node holds of the keys by now, which includes the write. Of a large collection that is
/// a change of the write's dot alone, which stands on all the rest: who lacks that catches up.
std::vector<ModifyBatches::KeyWrite> ModifyBatches::writes_again(const Batch& batch,
                                                                 KeyLoads::Keys keys,
                                                                 std::span<HeldKey> held) {
  const bool sends_differences =
      core_.config.sends_differences && core_.shared_skills(batch.partition()).differences;
  std::vector<KeyWrite> writes;
  for (size_t i = 0; i < keys.size(); ++i) {
    const CausalContext& known = held[i].state.context;
    const bool is_large = held[i].large != nullptr && sends_differences;
    const bool was_only_read = is_large && !known.covers(batch.dot) && !batch.keys[i].has_seen;
    // A copy refuses an empty state, and with it all others.
    if ((known.empty() || was_only_read) && (!writes.empty() || i + 1 < keys.size())) {
      continue;
    }
    KeyWrite& one = writes.emplace_back();
    one.key = keys[i];
    if (is_large && known.vector_covers(batch.dot)) {
      one.large = held[i].large;
      one.follows = known.stamp_of(batch.dot.actor) + 1;
      one.change.context.add_dot(batch.dot);
      if (const Sibling* last = one.large->find(batch.dot); last != nullptr) {
        one.change.siblings.push_back(*last);
      }
    } else {
      held[i].take_full_state();
    }
    one.record = core_.encode_to_keep(keys[i], one.large != nullptr ? one.change : held[i].state);
  }
  return writes;
}

void ModifyBatches::send_again(Batch& batch, Now now) {
  batch.waiting.insert(batch.waiting.end(), batch.refused.begin(), batch.refused.end());
  const std::vector<NodeId> nodes(batch.refused.begin(), batch.refused.end());
  batch.refused.clear();
  parts_.loads.load(keys_of(batch), now,
                    [this, id = batch.id, nodes](LoadStatus status, KeyLoads::Keys keys,
                                                 std::span<HeldKey> held, Now later) {
                      Batch* loaded = table_.find(id);
                      if (loaded == nullptr) {
                        return;
                      }
                      if (status != LoadStatus::kLoaded) {
                        for (const NodeId node : nodes) {
                          note_failure(id, node, later);
                        }
                        return;
                      }
                      const std::vector<KeyWrite> writes = writes_again(*loaded, keys, held);
                      const Outgoing sent = outgoing(*loaded, writes);
                      for (const NodeId node : nodes) {
                        core_.ports.send(node, sent.message);
                      }
                    });
}

void ModifyBatches::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  core_.silent.heard(from);
  Batch* batch = table_.find(ack.id);
  if (batch == nullptr || batch->phase == Batch::Phase::kLooking ||
      !remove_node(batch->waiting, from)) {
    return;
  }
  if (batch->phase == Batch::Phase::kOffering) {
    return on_offer_ack(*batch, from, ack, now);
  }
  if (ack.round != 0) {
    core_.see_round(batch->partition(), ack.round);
  }
  switch (ack.status) {
    case AckStatus::kStored:
      batch->acks.add(core_.ack_of(from, batch->partition(), ack.durability));
      break;
    case AckStatus::kFilling:
    case AckStatus::kRefused:  // what is damaged or dead is so everywhere
      break;
    case AckStatus::kOutrun:
      batch->outrun.push_back(from);
      break;
    case AckStatus::kStale:
      core_.ports.document_wanted(from);
      [[fallthrough]];
    case AckStatus::kBehind:
    case AckStatus::kUnclean:
      batch->refused.push_back(from);
      return deadlines_.add(batch->id, now.mono_us + kEpochRetryUs);
    case AckStatus::kNotOwner:
    case AckStatus::kFailed:
    case AckStatus::kOverloaded:
      keep_hints(*batch, from, now);
      break;
  }
  judge_write(*batch, now);
}

void ModifyBatches::note_failure(uint64_t id, NodeId node, Now now) {
  ReplicateAck ack;
  ack.id = id;
  ack.status = AckStatus::kFailed;
  on_ack(node, ack, now);
}

void ModifyBatches::on_stored(uint64_t id, bool ok, Now now) {
  const auto place = storing_.find(id);
  if (place == storing_.end()) {
    return;
  }
  Storing& storing = place->second;
  if (!ok) {
    // Also where the batch is over, or goes by another epoch: what it wrote is lost here.
    ++core_.metrics.storage_failures;
    core_.end_actor(storing.partition);
    storing.agreed = Dot{};
  }
  if (--storing.left > 0) {
    return;
  }
  const Storing ended = storing;
  storing_.erase(place);
  parts_.proposals.note_stored(ended.agreed, now);
  Batch* batch = table_.find(ended.batch);
  if (batch == nullptr) {
    return;
  }
  batch->is_storing = false;
  note_own_copy(*batch);
  judge_write(*batch, now);
}

/// This copy counts like any other, once it holds the write.
void ModifyBatches::note_own_copy(Batch& batch) {
  if (!batch.is_storing && core_.copies.at(batch.partition()).state == CopyState::kWhole) {
    batch.acks.add(core_.ack_of(core_.self, batch.partition(), durability_of(batch)));
  }
}

/// Only owners count: both sides of a cut find fallbacks, and each would answer.
Verdict ModifyBatches::judge_acks(const Batch& batch) const {
  const uint16_t partition = batch.partition();
  QuorumRule of_old = batch.quorum.write;
  of_old.is_strict = true;
  const size_t own = batch.is_storing ? 1 : 0;
  if (!core_.is_moving(partition)) {
    return judge(batch.acks, of_old, {batch.waiting.size() + batch.refused.size() + own, 0});
  }
  QuorumRule of_new = batch.quorum.write_new;
  of_new.is_strict = true;
  OutstandingOfLists outstanding;
  const auto count = [&](NodeId node) {
    const Ack ack = core_.ack_of(node, partition, Durability::kMemory);
    outstanding.of_old.primaries += ack.is_old_owner ? 1 : 0;
    outstanding.of_new.primaries += ack.is_new_owner ? 1 : 0;
  };
  std::for_each(batch.waiting.begin(), batch.waiting.end(), count);
  std::for_each(batch.refused.begin(), batch.refused.end(), count);
  if (own != 0) {
    count(core_.self);
  }
  return judge_both(batch.acks, of_old, of_new, outstanding);
}

void ModifyBatches::judge_write(Batch& batch, Now now) {
  if (batch.phase == Batch::Phase::kSettling) {
    return settle(batch, now);
  }
  if (!has_kept_writes_of(core_.copies.at(batch.partition()), batch.dot.actor) &&
      !KINDRED_BUG(write_outlives_its_actor)) {
    // The copy may have lost the write, and what is stored under its actor from now on is
    // another's.
    return fail_unknown(batch, now);
  }
  const Verdict verdict = judge_acks(batch);
  if (verdict == Verdict::kPending) {
    return;
  }
  if (verdict == Verdict::kImpossible && KINDRED_BUG(unknown_computed_again)) {
    return look(batch, batch.dot.stamp, now);
  }
  // A copy that took the old end for what it was may have let others begin anew.
  const bool is_too_late = batch.end_moved_ms != 0 && now.cluster_ms > batch.end_moved_ms &&
                           !KINDRED_BUG(end_moved_too_late);
  if (verdict == Verdict::kImpossible || is_too_late) {
    return fail_unknown(batch, now);
  }
  if (batch.in_streak != Batch::InStreak::kNo && batch.outrun.empty()) {
    core_.streaks.keep(batch.keys.front().key.hash(), batch.streak);
  }
  repair_outrun(batch, now);
  const uint64_t id = batch.id;
  answer(batch, now);
  release(batch, now);
  if (Batch* left = table_.find(id); left != nullptr) {
    settle(*left, now);
  }
}

void ModifyBatches::on_peer_down(NodeId peer, Now now) {
  for (const uint64_t id : table_.ids()) {
    Batch* batch = table_.find(id);
    if (batch == nullptr) {
      continue;
    }
    if (batch->phase != Batch::Phase::kLooking) {
      if (remove_node(batch->refused, peer)) {
        batch->waiting.push_back(peer);
      }
      note_failure(id, peer, now);
      continue;
    }
    for (Batch::Asked& one : batch->asked) {
      if (one.node == peer && one.status == Batch::Asked::Status::kWaiting) {
        one.status = Batch::Asked::Status::kDone;
        remove_node(batch->refused, peer);
        go_on_looking(*batch, now);
        break;
      }
    }
  }
}

void ModifyBatches::take_epoch(Batch& batch) {
  const Living living = living_requests(batch);
  batch.quorum = living.empty() ? batch.quorum : living.front()->quorum;
  batch.epoch = core_.epoch(batch.partition());
  batch.forget_answers();
}

/// A look begins again. A write under way goes on under the next epoch with its dot, and is not
/// computed again; only the end of its actor stops it.
void ModifyBatches::on_new_cluster(Now now) {
  for (const uint64_t id : table_.ids()) {
    Batch* batch = table_.find(id);
    if (batch == nullptr || batch->epoch == core_.epoch(batch->partition())) {
      continue;
    }
    if (batch->phase == Batch::Phase::kLooking ||
        (batch->phase == Batch::Phase::kWriting && KINDRED_BUG(step_computes_again))) {
      look(*batch, batch->dot.stamp, now);
      continue;
    }
    if (batch->phase != Batch::Phase::kWriting) {
      continue;  // votes, offers and hints go by no epoch
    }
    table_.renew(*batch);
    deadlines_.add(batch->id, batch->deadline_us);
    if (const auto storing = storing_.find(batch->stored_as); storing != storing_.end()) {
      storing->second.batch = batch->id;
    }
    take_epoch(*batch);
    note_own_copy(*batch);
    const auto nodes = core_.written_up(batch->partition());
    batch->refused.assign(nodes.begin(), nodes.end());
    const uint64_t new_id = batch->id;
    send_again(*batch, now);
    if (Batch* left = table_.find(new_id); left != nullptr) {
      judge_write(*left, now);
    }
  }
}

}  // namespace kindred
