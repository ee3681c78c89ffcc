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

}  // namespace

LookReplica::LookReplica(ShardCore& core, Replica& replica, KeyLoads& loads, LookTurns& turns)
    : core_(core),
      replica_(replica),
      loads_(loads),
      turns_(turns),
      writes_(core.config.shard_index, IdKind::kLookedWrite, core.config.id_seed),
      late_(core, replica, [this](NodeId from, const LookedWrite& message, Now now) {
        on_write(from, message, now);
      }) {}

void LookReplica::refuse(NodeId to, MessageId id, FetchStatus status) {
  LookReply reply;
  reply.id = id;
  reply.status = status;
  core_.ports.send(to, reply);
}

void LookReplica::on_look(NodeId from, const Look& message, Now now) {
  const KeyRefs keys = keys_of(message.keys);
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
  Asked asked{from, message.id, message.epoch, message.dot, message.gap, {}};
  for (const LookedKey& looked : message.keys) {
    asked.digests.push_back(looked.digest);
  }
  if (turns_.is_free(keys, from, now)) [[likely]] {
    return look(asked, keys, now);
  }
  std::vector<KeyHolder> kept(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    kept[i].assign(keys[i]);
  }
  turns_.wait(keys, from, now, [this, asked, kept = std::move(kept)](Now later) {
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
  LookReply reply;
  reply.id = asked.id;
  bool is_free = true;
  for (size_t i = 0; i < keys.size(); ++i) {
    for (const Dot& known : {core_.told(keys[i]), held[i].highest_dot()}) {
      is_free = is_free && !is_in_the_way(known, asked.dot, asked.gap);
      reply.higher = std::max(reply.higher, known);
    }
  }
  if (!is_free) {
    return core_.ports.send(asked.from, reply);
  }
  reply.higher = Dot{};
  for (const KeyRef& key : keys) {
    if (!KINDRED_BUG(look_tells_nothing)) {
      core_.tell(key, asked.dot, asked.from, now);
    }
  }
  core_.clock.observe(now.cluster_ms, asked.dot.stamp);
  const CopyState copy = core_.copies.at(partition).state;
  reply.is_told = copy == CopyState::kWhole || copy == CopyState::kArriving;
  reply.status = copy == CopyState::kWhole ? FetchStatus::kOk : FetchStatus::kFilling;
  reply.rounds = core_.rounds(partition);
  std::vector<std::string> records;  // encoding one gives up the one before
  records.reserve(keys.size());
  boost::container::small_vector<LookReply::Held, 1> told(keys.size());
  for (size_t i = 0; i < keys.size(); ++i) {
    told[i].is_same = held[i].digest() == asked.digests[i];
    if (!told[i].is_same && !held[i].state.never_written()) {
      held[i].take_whole();
      told[i].record = records.emplace_back(core_.ports.encode(keys[i], held[i].state));
    }
  }
  reply.held = {told.data(), told.size()};
  core_.ports.send(asked.from, reply);
}

void LookReplica::on_write(NodeId from, const LookedWrite& message, Now now) {
  if (!may_store(from, message, now)) {
    return;
  }
  const KeyRefs keys = keys_of(message.entries);
  KeyLoads::Held held;
  const LoadStatus status = loads_.try_load(keys, &held);
  if (status == LoadStatus::kLoaded) [[likely]] {
    return store(from, message, keys, {held.data(), held.size()}, now);
  }
  if (status != LoadStatus::kPending) {
    return fail(from, message.id);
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
      fail(kept.from, kept.message().id);
    } else if (may_store(kept.from, kept.message(), later)) {
      store(kept.from, kept.message(), of, held_then, later);
    }
    writes_.free(*waited);
  });
}

/// Says why not, else.
bool LookReplica::may_store(NodeId from, const LookedWrite& message, Now) {
  ReplicateAck ack;
  ack.id = message.id;
  const KeyRef& first = message.entries.front().key;
  if (!core_.has_cluster() || !are_of_one_partition(keys_of(message.entries))) {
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
      ack.status = AckStatus::kFailed;
    } else if (writes_.size() >= kWritesMax) {
      ack.status = AckStatus::kOverloaded;
    }
  }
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
  for (size_t i = 0; i < message.follows.size(); ++i) {
    const bool is_late = message.follows[i] > held[i].state.context.stamp_of(message.dot.actor) + 1;
    if (is_late && !KINDRED_BUG(change_without_its_basis)) {
      return late_.hold(from, message, keys[i], {message.follows[i] - 1, message.dot.actor}, now);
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
    const bool is_higher_told = told > message.dot && !KINDRED_BUG(outrun_write_stored);
    ack.status = is_higher_told && !is_change
                     ? AckStatus::kOutrun
                     : replica_.read(keys[i], message.entries[i].record, &incoming[i], now);
    if (ack.status != AckStatus::kStored) {
      ack.highest = is_higher_told ? told : replica_.flush_dot();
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
        store_one(message, i, keys[i], held[i], incoming[i], writing.id, now);
    writing.stores_left += status == StoreStatus::kPending ? 1 : 0;
    if (status == StoreStatus::kFailed && !KINDRED_BUG(full_disk_acks)) {
      writing.ack.status = AckStatus::kFailed;
      break;
    }
  }
  if (writing.stores_left == 0) {
    const ReplicateAck told = writing.ack;
    writes_.free(writing);
    acknowledge(from, told);
  }
  for (const KeyRef& key : keys) {
    core_.news.note_arrival(key, message.dot.stamp, now);
    turns_.wrote(key, message.dot, now);
  }
}

StoreStatus LookReplica::store_one(const LookedWrite& message, size_t index, const KeyRef& key,
                                   HeldKey& held, const Replica::Incoming& incoming,
                                   StoreToken token, Now now) {
  const bool is_change = !message.follows.empty() && message.follows[index] != 0;
  if (is_change) {
    return replica_.join_change(key, held, incoming.state, message.dot, message.durability, token,
                                now);
  }
  held.take_whole();
  return replica_.merge_in(key, held.state, incoming, message.entries[index].record,
                           message.durability, token, now);
}

void LookReplica::on_stored(uint64_t id, bool ok, Now) {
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
    acknowledge(writing->from, writing->ack);
    writes_.free(*writing);
  }
}

}  // namespace kindred
