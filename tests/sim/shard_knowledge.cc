// Who has met which event of a key, followed from hand to hand: what the oracle judges contexts by.
#include "replication/core/op_table.h"
#include "tests/sim/cluster.h"
#include "tests/sim/shard_host.h"

namespace kindred::sim {

/// What this node has met of the key, by its copy and its hints.
Knowledge ShardHost::held(uint32_t key) const {
  Disk& disk = node_.disk();
  Knowledge all = disk.at(key).visible.met;
  for (uint32_t place = 0; place < disk.size(); ++place) {
    if (place != key && disk.key_of(place) == key) {
      all = join(all, disk.at(place).visible.met);
    }
  }
  return step_.gathered_key == key ? join(all, step_.gathered) : all;
}

Knowledge ShardHost::shown(uint32_t key, bool by_hints) const {
  Disk& disk = node_.disk();
  Knowledge all;
  for (uint32_t place = 0; place < disk.size(); ++place) {
    if (disk.key_of(place) == key && (disk.target_of(place) != 0) == by_hints) {
      all = join(all, disk.at(place).visible.shown);
    }
  }
  return all;
}

Knowledge ShardHost::met_of(const Reading& reading, uint32_t key) {
  Knowledge all = reading.key == key ? reading.met : nullptr;
  for (const auto& [other, met] : reading.others) {
    all = other == key ? join(all, met) : all;
  }
  return all;
}

std::vector<uint32_t> ShardHost::keys_of(std::span<const LookedKey> keys) const {
  std::vector<uint32_t> indices;
  for (const LookedKey& looked : keys) {
    indices.push_back(cluster_.key_index(looked.key));
  }
  return indices;
}

/// What the read that this step goes on with has gathered. Steps that may be about any op (a tick,
/// a peer's end, hints that several may wait for) are taken to know all that is being read of the
/// key.
Knowledge ShardHost::read_by_step(uint32_t key) const {
  if (const IdKind kind = TableId::kind_of(step_.id);
      step_.id != 0 && kind != IdKind::kHintRead && kind != IdKind::kCatchUp) {
    auto place = reading_.find(step_.id);
    return place == reading_.end() ? nullptr : met_of(place->second, key);
  }
  if (step_.write != kNone) {
    return nullptr;
  }
  Knowledge all;
  for (const auto& [id, reading] : reading_) {
    all = join(all, met_of(reading, key));
  }
  return all;
}

/// The write that a request under way is about, whatever step it goes on in.
uint32_t ShardHost::write_of(uint64_t id) {
  const IdKind kind = TableId::kind_of(id);
  const Origin* origin =
      kind == IdKind::kCoordinated || kind == IdKind::kBatch ? shard_.origin_of(id) : nullptr;
  if (origin == nullptr) {
    return kNone;
  }
  if (origin->passed_on()) {
    const auto passed = passed_in_.find({origin->passer, origin->passed_id});
    return passed == passed_in_.end() ? kNone : passed->second.write;
  }
  const auto asked = asked_.find(origin->client);
  return asked == asked_.end() ? kNone : asked->second;
}

/// A read of a key's hints loads them side by side and takes in what is stored meanwhile, which may
/// be handed over before its last load ends.
void ShardHost::gather(uint32_t key, const Knowledge& met) {
  for (auto& [token, waiting] : loading_) {
    if (waiting.gathered_key == key) {
      waiting.gathered = join(waiting.gathered, met);
    }
  }
}

/// Requests under way may have loaded what the engine then refused.
void ShardHost::note_reverted(uint32_t key, const Knowledge& met) {
  Reading& reverted = reverted_[key];
  reverted = Reading{key, join(reverted.met, met), cluster_.queue().now_us()};
}

/// A SET is stamped again as the first round left it; a read-modify-write is computed again
/// instead, on all that its copy holds.
uint32_t ShardHost::restamped_dot(uint32_t write) const {
  const auto first = first_dot_.find(write);
  return first == first_dot_.end() ? kNone : first->second;
}

/// The dot that a SET's first round wrote.
void ShardHost::note_dot(uint32_t write, uint32_t key, const State& state, ActorId actor) {
  if (write == kNone || cluster_.oracle().write(write).kind != OpKind::kSet) {
    return;
  }
  for (const CausalContext::Entry& entry : state.context.vector()) {
    if (entry.actor == actor) {
      first_dot_.try_emplace(write, cluster_.oracle().number_of(key, Dot{entry.stamp, actor}));
    }
  }
}

/// What the answer to a read of `key` shows.
Knowledge ShardHost::answer_met(uint32_t key) const {
  if (step_.is_answer) {
    return step_.answer;
  }
  if (auto place = reading_.find(step_.id); place != reading_.end()) {
    return met_of(place->second, key);
  }
  return step_.key != kNone ? held(key) : join(held(key), read_by_step(key));
}

/// Or an offer. Its events are met by who holds it, before any copy stores them.
ShardHost::KeysMet ShardHost::note_proposal(const LookedWrite& proposal) {
  KeysMet all;
  for (const RangeEntry& entry : proposal.entries) {
    const uint32_t key = cluster_.key_index(entry.key);
    Knowledge& met = proposed_met_[key];
    State state;
    const bool is_read = decode(entry.key, entry.record, &state);
    const Dot dot = proposal.is_offer ? state.siblings.front().dot : proposal.dot;
    if (is_read && !state.context.covers(dot)) {  // the transaction only read it
      met = join(join(held(key), read_by_step(key)), met);
    } else if (is_read && cluster_.oracle().number_of(key, dot) == kNone) {
      StoreCause cause;
      cause.modify = write_of(proposal.id);
      cause.met = join(join(held(key), read_by_step(key)), met);
      cause.shown_before = shown(key, /*by_hints=*/false);
      state.context.raise(dot.actor, dot.stamp);
      met = cluster_.oracle().stored(key, state, dot.actor, cause);
    }
    all.emplace_back(key, met);
  }
  return all;
}

void ShardHost::receive(NodeId from, const Message& message, const Ghost& ghost) {
  Step step;
  step.brought = ghost.met;
  if (const auto* ack = std::get_if<ReplicateAck>(&message)) {
    step.id = ack->id;
  } else if (const auto* fetched = std::get_if<FetchReply>(&message)) {
    step.id = fetched->id;
    if (auto place = reading_.find(fetched->id); place != reading_.end() && fetched->has_record) {
      place->second.met = join(place->second.met, ghost.met);
    }
    step.brought = nullptr;
    const auto reading = reading_.find(fetched->id);
    if (TableId::kind_of(fetched->id) == IdKind::kLateWrite && reading != reading_.end()) {
      // It is merged as if it had been sent, and then the changes that waited for it.
      step.entries.assign(changes_met_.begin(), changes_met_.end());
      step.entries.emplace_back(reading->second.key, ghost.met);
    }
  } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
    step.key = cluster_.key_index(fetch->key);
  } else if (const auto* look = std::get_if<Look>(&message)) {
    step.key = cluster_.key_index(look->keys.front().key);
    looked_at_[{from, look->id}] = keys_of(look->keys);
  } else if (const auto* looked = std::get_if<LookReply>(&message)) {
    step.id = looked->id;
    if (auto place = reading_.find(looked->id); place != reading_.end()) {
      for (const auto& [key, met] : ghost.entries) {
        place->second.others.emplace_back(key, met);
      }
    }
  } else if (const auto* written = std::get_if<LookedWrite>(&message)) {
    for (const auto& [key, met] : ghost.entries) {
      Knowledge& all = changes_met_[key];
      all = written->follows.empty() ? all : join(all, met);
    }
  } else if (const auto* asked = std::get_if<DifferenceFetch>(&message)) {
    step.key = cluster_.key_index(asked->key);
  } else if (const auto* page = std::get_if<DifferenceReply>(&message)) {
    step.id = page->id;
    step.brought = nullptr;
    snapshots_met_[page->id] =
        join(snapshots_met_[page->id], page->page == 0 ? ghost.met : nullptr);
  } else if (std::holds_alternative<Proposal>(message)) {
    for (const auto& [key, met] : ghost.entries) {
      proposed_met_[key] = join(proposed_met_[key], met);
    }
  } else if (const auto* pass_on = std::get_if<PassOn>(&message)) {
    step.write = ghost.write;
    step.key = cluster_.key_index(pass_on->operation->key);
    passed_in_[{from, pass_on->id}] = PassedIn{step.key, step.write};
  } else if (const auto* answer = std::get_if<PassOnReply>(&message)) {
    step.id = answer->id;
    step.write = write_of(answer->id);
    step.is_answer = answer->status == PassOnStatus::kDone;  // else it may be run here now
    step.answer = ghost.met;
  }
  begin(step);
  range_ghosts_ = step.entries.empty() ? ghost.entries : step.entries;
  shard_.receive(from, message, node_.now());
  range_ghosts_.clear();
  end();
}

/// What a catch-up stores was met by the snapshot that its first page told of. Then come the
/// changes that waited for it.
Knowledge ShardHost::caught_up_by(StoreToken token, uint32_t key) {
  if (TableId::kind_of(token) == IdKind::kCatchUp) {
    return snapshots_met_[token];
  }
  const bool has_waited = TableId::kind_of(token) == IdKind::kLookedWrite &&
                          TableId::kind_of(step_.id) == IdKind::kCatchUp;
  return has_waited ? changes_met_[key] : nullptr;
}

Ghost ShardHost::ghost_of(NodeId to, const Message& message) {
  Ghost ghost;
  if (const auto* replicate = std::get_if<Replicate>(&message)) {
    const uint32_t key = cluster_.key_index(replicate->key);
    if (replicate->id != 0) {
      // A fallback keeps the record for later hints, also where its own is delivered meanwhile.
      Knowledge& met = sent_met_[replicate->id];
      met = join(met, held(key));
      sent_of_key_[key] = join(sent_of_key_[key], met);
      ghost.met = met;
    } else {
      ghost.met = read_by_step(key);
      if (TableId::kind_of(step_.id) == IdKind::kBatch) {
        ghost.met =
            join(ghost.met, held(key));  // owners that refused a write get this copy's state
      }
      step_.brought = join(step_.brought, ghost.met);
    }
  } else if (const auto* fetch = std::get_if<Fetch>(&message)) {
    const uint32_t key = cluster_.key_index(fetch->key);
    auto [place, is_new] = reading_.try_emplace(fetch->id);
    if (is_new) {
      place->second = Reading{key, held(key), cluster_.queue().now_us()};
      reading_order_.push_back(fetch->id);
    }
  } else if (const auto* look = std::get_if<Look>(&message)) {
    auto [place, is_new] = reading_.try_emplace(look->id);
    if (is_new) {
      place->second.key = kNone;
      place->second.began_us = cluster_.queue().now_us();
      for (const uint32_t key : keys_of(look->keys)) {
        place->second.others.emplace_back(key, held(key));
      }
      reading_order_.push_back(look->id);
    }
  } else if (const auto* looked = std::get_if<LookReply>(&message)) {
    for (const uint32_t key : looked_at_[{to, looked->id}]) {
      ghost.entries.emplace_back(key, held(key));
    }
  } else if (const auto* written = std::get_if<LookedWrite>(&message);
             written != nullptr && written->is_offer) {
    ghost.entries = note_proposal(*written);
  } else if (written != nullptr) {
    for (const RangeEntry& entry : written->entries) {
      const uint32_t key = cluster_.key_index(entry.key);
      ghost.entries.emplace_back(key, held(key));
    }
  } else if (const auto* proposal = std::get_if<Proposal>(&message)) {
    ghost.entries = note_proposal(*proposal);
  } else if (const auto* pass_on = std::get_if<PassOn>(&message)) {
    ghost.write = write_of(pass_on->id);
  } else if (const auto* answer = std::get_if<PassOnReply>(&message)) {
    if (auto place = passed_in_.find({to, answer->id}); place != passed_in_.end()) {
      ghost.met = answer_met(place->second.key);
    }
  } else if (const auto* page = std::get_if<DifferenceReply>(&message)) {
    Knowledge& met = snapshots_told_[{to, page->id}];  // the copy may have lost some of it since
    ghost.met = met = join(met, step_.key == kNone ? nullptr : held(step_.key));
  } else if (std::holds_alternative<FetchReply>(message)) {
    ghost.met = step_.key == kNone ? nullptr : held(step_.key);
  } else if (const auto* range = std::get_if<FetchRangeReply>(&message)) {
    for (const RangeEntry& entry : range->entries) {
      const uint32_t key = cluster_.key_index(entry.key);
      ghost.entries.emplace_back(key, held(key));
    }
  }
  return ghost;
}

}  // namespace kindred::sim
