#include "replication/replica/look_replica.h"

#include <algorithm>

#include "replication/causal/bug_bank.h"

namespace kindred {

namespace {

constexpr size_t kWritesMax = 100'000;  // that wait for the engine; more are refused

template <typename Entries>
KeyRefs keys_of(const Entries& entries) {
  KeyRefs keys;
  for (const auto& entry : entries) {
    keys.push_back(entry.key);
  }
  return keys;
}

/// Whoever goes by another document may take keys of several partitions for keys of one.
bool are_of_one_partition(KeyLoads::Keys keys) {
  return std::all_of(keys.begin(), keys.end(), [&keys](const KeyRef& key) {
    return key.partition == keys.front().partition;
  });
}

/// Whether a look at this copy would have shown the offer's sender nothing new.
bool confirms(const HeldKey& held, const State& offered) {
  return held.large == nullptr &&
         (includes(offered, held.state) || KINDRED_BUG(offer_hides_writes) ||
          (KINDRED_BUG(offer_hides_removal) && held.state.siblings.empty()));
}

}  // namespace

LookReplica::LookReplica(ShardCore& core, Replica& replica, KeyLoads& loads, LookTurns& turns,
                         CatchUps& catch_ups)
    : core_(core),
      replica_(replica),
      loads_(loads),
      turns_(turns),
      writes_(core.config.shard_index, IdKind::kLookedWrite, core.config.id_seed),
      late_(core, replica, catch_ups,
            [this](NodeId from, const LookedWrite& message, Now now) {
              on_write(from, message, now);
            }),
      proposals_(core, turns,
                 [this](const Proposals::Write& write, Now now) { store_agreed(write, now); }) {}

void LookReplica::refuse(NodeId to, MessageId id, FetchStatus status) {
  LookReply reply;
  reply.id = id;
  reply.status = status;
  core_.ports.send(to, reply);
}

void LookReplica::on_look(NodeId from, const Look& message, Now now) {
  const KeyRefs keys = keys_of(message.keys);
  if (message.loan == LoanPart::kEnd) {
    return turns_.end_loan(keys.front(), from, message.dot, now);
  }
  if (!core_.has_cluster()) {
    return refuse(from, message.id, FetchStatus::kNotOwner);
  }
  if (!are_of_one_partition(keys)) {
    core_.ports.document_wanted(from);
    return refuse(from, message.id, FetchStatus::kBehind);
  }
  if (const auto agreed = replica_.agreement(from, keys.front().partition, message.epoch);
      agreed != Replica::Agreement::kSame) {
    return refuse(from, message.id, Replica::fetch_status(agreed));
  }
  const bool is_loan = message.loan == LoanPart::kAsk;
  if (is_loan && !turns_.may_lend(keys.front(), from)) {
    return refuse(from, message.id, FetchStatus::kOverloaded);  // without waiting for a load
  }
  Asked asked{from, message.id, message.epoch, message.dot, message.gap, now.mono_us, is_loan, {}};
  for (const LookedKey& looked : message.keys) {
    asked.digests.push_back(looked.digest);
  }
  if (is_loan || turns_.is_free(keys, from, now)) [[likely]] {
    return look(asked, keys, now);
  }
  wait_for_turn(asked, keys, now);
}

void LookReplica::wait_for_turn(const Asked& asked, KeyLoads::Keys keys, Now now) {
  std::vector<KeyHolder> kept(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    kept[i].assign(keys[i]);
  }
  turns_.wait(keys, asked.from, now, [this, asked, kept = std::move(kept)](Now later) {
    KeyRefs refs;
    for (const KeyHolder& key : kept) {
      refs.push_back(core_.placed(key.ref()));
    }
    look(asked, refs, later);
  });
}

void LookReplica::look(const Asked& asked, KeyLoads::Keys keys, Now now) {
  loads_.load(keys, now,
              [this, asked](LoadStatus status, KeyLoads::Keys of, std::span<HeldKey> held,
                            Now later) { answer(asked, status, of, held, later); });
}

void LookReplica::answer(const Asked& asked, LoadStatus status, KeyLoads::Keys keys,
                         std::span<HeldKey> held, Now now) {
  const uint16_t partition = keys.front().partition;
  if (const auto agreed = replica_.agreement(asked.from, partition, asked.epoch);
      agreed != Replica::Agreement::kSame) {
    return refuse(asked.from, asked.id, Replica::fetch_status(agreed));
  }
  if (status != LoadStatus::kLoaded) {
    return refuse(asked.from, asked.id, FetchStatus::kFailed);
  }
  if (asked.is_loan && (held.front().is_large() || !turns_.may_lend(keys.front(), asked.from))) {
    return refuse(asked.from, asked.id, FetchStatus::kOverloaded);
  }
  if (core_.guarded.contains_any(keys) || !core_.may_be_told(keys, asked.dot.stamp, now))
      [[unlikely]] {
    const bool is_over = now.mono_us > asked.came_us + core_.config.request_timeout_ms * 1000ULL;
    return is_over || asked.is_loan || turns_.is_full()
               ? refuse(asked.from, asked.id, FetchStatus::kOverloaded)
               : wait_for_turn(asked, keys, now);
  }
  LookReply reply;
  reply.id = asked.id;
  bool is_free = true;
  for (size_t i = 0; i < keys.size(); ++i) {
    for (const Dot& known : {core_.told(keys[i]), held[i].highest_dot()}) {
      is_free = is_free && !is_in_the_way(known, asked.dot, asked.gap);
      reply.higher = std::max(reply.higher, known);
    }
  }
  if (!is_free && !KINDRED_BUG(higher_dot_not_said)) {
    return core_.ports.send(asked.from, reply);
  }
  reply.higher = Dot{};
  for (const KeyRef& key : keys) {
    if (!KINDRED_BUG(look_tells_nothing)) {
      core_.tell(key, asked.dot, asked.from, now, asked.is_loan);
    }
  }
  core_.clock.observe(now.cluster_ms, asked.dot.stamp);
  const CopyState copy = core_.copies.at(partition).state;
  reply.is_told = copy == CopyState::kWhole || copy == CopyState::kArriving;
  reply.status = copy == CopyState::kWhole ? FetchStatus::kOk : FetchStatus::kFilling;
  reply.rounds = core_.rounds(partition);
  std::vector<Value> records;  // encoding one gives up the one before
  boost::container::small_vector<LookReply::Held, 1> told(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    told[i].is_same = held[i].digest() == asked.digests[i];
    if (!told[i].is_same && held[i].large != nullptr && core_.sends_differences(asked.from)) {
      told[i].record = kRecordLeftOut;
    } else if (!told[i].is_same && !held[i].state.never_written()) {
      records.reserve(keys.size());
      held[i].take_full_state();
      const std::string_view record = core_.ports.encode(keys[i], held[i].state);
      told[i].record =
          keys.size() == 1 ? record : records.emplace_back(Value::kept(record)).bytes();
    }
  }
  reply.held = {told.data(), told.size()};
  core_.ports.send(asked.from, reply);
}

void LookReplica::on_write(NodeId from, const LookedWrite& message, Now now) {
  if (message.is_offer && came_before(from, message.id) && !KINDRED_BUG(offer_answered_twice)) {
    return;
  }
  core_.told_stamps.renew_loan(message.entries.front().key.hash, message.dot, now.mono_us);
  if (!may_store(from, message)) {
    return;
  }
  const KeyRefs keys = keys_of(message.entries);
  KeyLoads::Held held;
  const LoadStatus status = loads_.try_load(keys, &held);
  if (status == LoadStatus::kLoaded) [[likely]] {
    return store(from, message, keys, {held.data(), held.size()}, now);
  }
  if (status != LoadStatus::kPending) {
    return fail(from, message);
  }
  Writing& writing = writes_.make();
  writing.kept.keep(from, message);
  loads_.wait(keys, [this, id = writing.id](LoadStatus later_status, KeyLoads::Keys of,
                                            std::span<HeldKey> held_then, Now later) {
    Writing* waited = writes_.find(id);
    KeptWrite& kept = waited->kept;
    for (size_t i = 0; i < of.size(); ++i) {
      kept.place(i, of[i]);  // perhaps of another partition by now
    }
    if (later_status != LoadStatus::kLoaded) {
      fail(kept.from, kept.message());
    } else if (may_store(kept.from, kept.message())) {
      store(kept.from, kept.message(), of, held_then, later);
    }
    writes_.free(*waited);
  });
}

void LookReplica::on_proposal(NodeId from, const Proposal& message, Now now) {
  if (!core_.has_cluster()) {
    return;
  }
  if (proposals_.may_have_forgotten(message)) {
    return recall(from, message, now);
  }
  const bool is_outrun =
      std::any_of(message.entries.begin(), message.entries.end(),
                  [&](const RangeEntry& entry) { return core_.told(entry.key) > message.dot; });
  const bool may_guard =
      check(from, message).status == AckStatus::kStored &&
      replica_.held_status(message.entries.front().key.partition) == AckStatus::kStored &&
      (!is_outrun || KINDRED_BUG(outrun_copy_guards));
  proposals_.on_proposal(from, message, may_guard, now);
}

/// A copy that holds all of a write has stored it, so it was agreed.
void LookReplica::recall(NodeId from, const Proposal& message, Now now) {
  auto kept = std::make_shared<KeptProposal>(from, message);
  loads_.load(keys_of(message.entries), now,
              [this, from, kept](LoadStatus status, KeyLoads::Keys keys, std::span<HeldKey> held,
                                 Now later) {
                if (status != LoadStatus::kLoaded) {
                  return;  // it asks again
                }
                Proposal asked = kept->message();
                bool holds_all = !KINDRED_BUG(stored_proposal_denied);
                for (size_t i = 0; i < keys.size() && holds_all; ++i) {
                  State written;
                  held[i].take_full_state();
                  holds_all = core_.ports.decode(keys[i], asked.entries[i].record, &written);
                  core_.filter(keys[i], written);
                  holds_all = holds_all && includes(held[i].state, written);
                }
                if (holds_all && asked.count.decision == Decision::kOpen) {
                  asked.count.decision = Decision::kCommit;
                }
                proposals_.on_proposal(from, asked, /*may_guard=*/false, later);
              });
}

/// Without its coordinator. Where it fails, Proposals asks again.
void LookReplica::store_agreed(const Proposals::Write& write, Now now) {
  loads_.load(
      placed_keys(core_, write->message()), now,
      [this, write](LoadStatus status, KeyLoads::Keys keys, std::span<HeldKey> held, Now later) {
        // A guard lets none of its keys be reaped. Any other copy may have since the write came.
        const bool is_clean = proposals_.has_guarded(write->message().dot) ||
                              write->message().rounds.clean >= core_.admitted(keys.front()) ||
                              KINDRED_BUG(proposal_outlives_a_round);
        if (status == LoadStatus::kLoaded && core_.takes_writes() && is_clean) {
          ++core_.metrics.transactions_recovered;
          LookedWrite agreed = write->message();
          agreed.is_agreed = true;
          store(core_.self, agreed, keys, held, later);
        }
      });
}

/// kStored, or why this copy takes no such write now.
ReplicateAck LookReplica::check(NodeId from, const LookedWrite& message) {
  ReplicateAck ack;
  ack.id = message.id;
  const KeyRef& first = message.entries.front().key;
  if (!core_.has_cluster() || core_.awaits_time() ||
      !are_of_one_partition(keys_of(message.entries))) {
    ack.status = AckStatus::kBehind;
  } else if (const auto agreed = replica_.agreement(from, first.partition, message.epoch);
             agreed != Replica::Agreement::kSame) {
    ack.status = Replica::ack_status(agreed);
  } else {
    core_.see_round(first.partition, message.rounds.committed);
    const Copy& copy = core_.copies.at(first.partition);
    if (copy.empties_to != 0) {
      ack.status = AckStatus::kNotOwner;
    } else if (!copy.knows_round) {
      ack.status = AckStatus::kBehind;
    } else if (message.rounds.clean < core_.admitted(first) && !KINDRED_BUG(old_round_merges)) {
      ack.status = AckStatus::kUnclean;
      ack.round = copy.mark.round;
    } else if (!core_.takes_writes() && !KINDRED_BUG(full_disk_acks)) {
      ack.status = unable_status(message);
    } else if (writes_.size() >= kWritesMax) {
      ack.status = AckStatus::kOverloaded;
    }
  }
  return ack;
}

/// Says why not, else.
bool LookReplica::may_store(NodeId from, const LookedWrite& message) {
  const ReplicateAck ack = check(from, message);
  if (ack.status == AckStatus::kStored) {
    return true;
  }
  acknowledge(from, ack);
  return false;
}

/// All of it within this step, so that the engine gets it as one; or nothing. A change that was
/// outrun is stored like a repair, and counts for nobody: what comes after it builds on it.
void LookReplica::store(NodeId from, const LookedWrite& message, KeyLoads::Keys keys,
                        std::span<HeldKey> held, Now now) {
  for (size_t i = 0; i < message.follows.size() && from != core_.self; ++i) {
    if (const auto basis = Replica::missing_basis(message, i, held[i])) {
      return late_.hold(from, message, keys[i], *basis, now);
    }
  }
  ReplicateAck ack;
  ack.id = message.id;
  bool is_outrun = false;
  boost::container::small_vector<Replica::Incoming, 1> incoming(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    const Dot told = core_.told(keys[i]);
    const bool is_change = !message.follows.empty() && message.follows[i] != 0;
    // Also where the copy knows the dot: it may have met it in what was computed past it.
    const bool is_higher_told = told > message.dot && !proposals_.has_guarded(message.dot) &&
                                !KINDRED_BUG(outrun_write_stored);
    ack.status = is_higher_told && !is_change && !message.is_agreed
                     ? AckStatus::kOutrun
                     : replica_.read_entry(message, i, keys[i], &incoming[i], now);
    if (message.is_offer && ack.status == AckStatus::kStored &&
        (!confirms(held[i], incoming[i].state) ||
         replica_.held_status(keys[i].partition) != AckStatus::kStored)) {
      ack.status = AckStatus::kOutrun;
    }
    if (ack.status == AckStatus::kOutrun &&
        held[i].state.context.stamp_of(message.dot.actor) + Streaks::kStamps >= message.dot.stamp &&
        is_storing(from, message.id)) {
      return;  // it came twice: a refusal now would pass the answer to the first
    }
    if (ack.status != AckStatus::kStored) {
      ack.highest = is_higher_told ? told : replica_.flush_dot();
      if (message.is_agreed && message.dot.stamp <= core_.dead().up_to(keys[i])) {
        proposals_.note_stored(message.dot, now);  // it is dead
      }
      return acknowledge(from, ack);
    }
    is_outrun = is_outrun || is_higher_told;
    ack.highest = is_higher_told ? std::max(ack.highest, told) : ack.highest;
  }
  Writing& writing = writes_.make();
  writing.from = from;
  writing.partition = keys.front().partition;
  writing.ack = ack;
  writing.ack.status = is_outrun ? AckStatus::kOutrun : replica_.held_status(writing.partition);
  writing.ack.durability = replica_.promised(message.durability);
  for (size_t i = 0; i < keys.size(); ++i) {
    const StoreStatus status =
        replica_.store_entry(message, i, keys[i], held[i], incoming[i], writing.id, now);
    writing.stores_left += status == StoreStatus::kPending ? 1 : 0;
    if (status == StoreStatus::kFailed && !KINDRED_BUG(full_disk_acks)) {
      writing.ack.status = AckStatus::kFailed;
      break;
    }
  }
  writing.agreed = message.is_agreed ? message.dot : Dot{};
  if (message.is_agreed) {
    proposals_.note_storing(message.dot, now);
  }
  if (writing.stores_left == 0) {
    end(writing, now);
  }
  for (const KeyRef& key : keys) {
    core_.news.note_arrival(key, message.dot.stamp, now);
    turns_.wrote(key, message.dot, now);
  }
}

/// An offer gets one answer: its sender takes a refusal to mean that this copy never holds it.
bool LookReplica::came_before(NodeId from, MessageId offer) {
  if (std::ranges::count(last_offers_, std::pair(from, offer)) != 0) {
    return true;
  }
  last_offers_[offers_++ % last_offers_.size()] = {from, offer};
  return false;
}

bool LookReplica::is_storing(NodeId from, MessageId id) const {
  return writes_.any_of([&](const Writing& one) {
    return one.stores_left > 0 && one.from == from && one.ack.id == id;
  });
}

void LookReplica::end(Writing& writing, Now now) {
  const Dot stored = writing.ack.status == AckStatus::kFailed ? Dot{} : writing.agreed;
  acknowledge(writing.from, writing.ack);
  writes_.free(writing);
  proposals_.note_stored(stored, now);
}

void LookReplica::on_stored(uint64_t id, bool ok, Now now) {
  Writing* writing = writes_.find(id);
  if (writing == nullptr) {
    return;
  }
  if (!ok) {
    ++core_.metrics.storage_failures;
    core_.end_actor(writing->partition);
    writing->ack.status = AckStatus::kFailed;
  }
  if (--writing->stores_left == 0) {
    end(*writing, now);
  }
}

}  // namespace kindred
