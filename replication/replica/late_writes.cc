#include "replication/replica/late_writes.h"

#include <iterator>
#include <utility>

namespace kindred {

namespace {

constexpr size_t kKeysMax = 8;                  // whose states are fetched at once
constexpr size_t kBytesMax = size_t{16} << 20;  // of a key
/// A catch-up takes little. So more keys may wait for one, with fewer writes each.
constexpr size_t kKeysInPlaceOfOne = 128;
constexpr uint32_t kTimesMax = 4;
constexpr uint64_t kPatienceUs = 5'000'000;

}  // namespace

void LateWrites::hold(NodeId from, const LookedWrite& message, const KeyRef& key, const Dot& basis,
                      Now now) {
  auto place = keys_.find(key.hash);
  if (place == keys_.end()) {
    const auto before = again_.find(key.hash);
    const uint32_t times = before == again_.end() ? 0 : before->second;
    if (keys_.size() >= kKeysMax * (core_.sends_differences(from) ? kKeysInPlaceOfOne : 1) ||
        times >= kTimesMax) {
      return refuse(from, message.id);
    }
    place = keys_.try_emplace(key.hash).first;
    place->second.key.assign(key);
    place->second.source = from;
    place->second.basis = basis;
    place->second.times = times;
    ask(place->second, now);
  }
  Key& late = place->second;
  if (late.bytes > kBytesMax / (keys_.size() > kKeysMax ? kKeysInPlaceOfOne : 1)) {
    return refuse(from, message.id);
  }
  late.writes.emplace_back().keep(from, message);
  late.bytes += late.writes.back().size_bytes();
}

/// Who sent the write sends it again then, as to any copy that has to be asked once more.
void LateWrites::refuse(NodeId from, MessageId id) {
  ReplicateAck ack;
  ack.id = id;
  ack.status = AckStatus::kBehind;
  core_.ports.send(from, ack);
}

void LateWrites::refuse_all(const Key& key) {
  for (const KeptWrite& write : key.writes) {
    refuse(write.from, write.message().id);
  }
}

void LateWrites::ask(Key& key, Now now) {
  Fetch fetch;
  fetch.id = counted_id(core_.config.shard_index, IdKind::kLateWrite, ++counter_);
  fetch.key = key.key.ref();
  fetch.epoch = core_.epoch(fetch.key.partition);
  fetch.full_state = true;
  key.asked_as = fetch.id;
  key.asked_us = now.mono_us;
  ++key.times;
  key.is_catching_up = core_.sends_differences(key.source);
  if (!key.is_catching_up) {
    return core_.ports.send(key.source, fetch);
  }
  catch_ups_.pull(fetch.key, key.source, now,
                  [this, hash = fetch.key.hash, id = fetch.id](const CaughtUp& result, Now later) {
                    on_caught_up(hash, id, result, later);
                  });
}

void LateWrites::on_caught_up(uint64_t key_hash, MessageId id, const CaughtUp& result, Now now) {
  const auto place = keys_.find(key_hash);
  if (place == keys_.end() || place->second.asked_as != id) {
    return;
  }
  const auto node = keys_.extract(place);
  const Key& late = node.mapped();
  result.ok&& result.head.context.vector_covers(late.basis) ? store_all(late, now)
                                                            : refuse_all(late);
}

void LateWrites::store_all(const Key& key, Now now) {
  again_[key.key.hash()] = key.times;
  for (const KeptWrite& write : key.writes) {
    store_(write.from, write.message(), now);
  }
  again_.erase(key.key.hash());
}

/// The sender may have it no more, after a flush for one: asking again would not help.
bool LateWrites::brings_basis(const Key& key, const FetchReply& reply) {
  State state;
  return reply.status == FetchStatus::kOk && reply.has_record &&
         core_.ports.decode(key.key.ref(), reply.record, &state) &&
         state.context.vector_covers(key.basis);
}

/// The state is merged like any that a repair brings, and then what came meanwhile in its turn.
void LateWrites::on_reply(NodeId from, const FetchReply& reply, Now now) {
  for (auto place = keys_.begin(); place != keys_.end(); ++place) {
    if (place->second.asked_as != reply.id || place->second.source != from) {
      continue;
    }
    auto node = keys_.extract(place);
    const Key& late = node.mapped();
    if (!brings_basis(late, reply)) {
      return refuse_all(late);
    }
    Replicate state;
    state.key = core_.placed(late.key.ref());
    state.epoch = core_.epoch(state.key.partition);
    state.rounds = reply.rounds;
    state.record = reply.record;
    state.durability = core_.config.durability;
    state.is_repair = true;
    replica_.on_replicate(from, state, now);
    return store_all(late, now);
  }
}

template <typename Predicate>
void LateWrites::drop_if(Predicate is_dropped) {
  for (auto late = keys_.begin(); late != keys_.end();) {
    if (is_dropped(late->second)) {
      refuse_all(late->second);
      late = keys_.erase(late);
    } else {
      ++late;
    }
  }
}

void LateWrites::on_peer_down(NodeId peer) {
  drop_if([peer](const Key& late) { return late.source == peer; });
}

void LateWrites::tick(Now now) {
  drop_if([&](const Key& late) {
    return !late.is_catching_up && now.mono_us >= late.asked_us + kPatienceUs &&
           now.mono_us >= core_.patient_until_us(late.asked_as);
  });
}

}  // namespace kindred
