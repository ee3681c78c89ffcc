// The final stages of an anti-entropy exchange: merging the keys that differ, and finishing.
#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"
#include "replication/repair/exchange.h"

namespace kindred {

namespace {

constexpr uint64_t kSilenceUs = 5'000'000;  // An exchange fails after this long without progress.

}  // namespace

void Exchanges::on_fetch_reply(NodeId from, const FetchReply& reply, Now now) {
  ExchangedKey* key = keys_.find(reply.id);
  Exchange* exchange = key != nullptr ? table_.find(key->exchange) : nullptr;
  if (exchange == nullptr || exchange->end.peer != from || key->is_storing || key->is_sending ||
      key->is_catching_up) {
    return;
  }
  count_bytes(*exchange, reply.record.size());
  core_.see_round(exchange->end.partition, reply.rounds.committed);
  if (!usable(from, reply.status) || !reply.has_record || !may_go_on(*exchange)) {
    return fail(*exchange);
  }
  if (reply.record == kRecordOmitted || core_.large_keys.find(key->key.ref()) != nullptr) {
    return catch_up(*key, from, now);
  }
  key->clean = reply.rounds.clean;
  State held;
  const LoadStatus status = core_.load(key->key.ref(), &held);
  if (status == LoadStatus::kLoaded) {
    return merge_in(*key, *exchange, held, reply.record, now);
  }
  if (status == LoadStatus::kPending) {
    key->record = Value::kept(reply.record);
    return core_.ports.load(key->key.ref(), key->id);
  }
  fail(*exchange);
}

void Exchanges::catch_up(ExchangedKey& key, NodeId peer, Now now) {
  key.is_catching_up = true;
  const auto then = [this, id = key.id](const CaughtUp& result, Now later) {
    ExchangedKey* waited = keys_.find(id);
    Exchange* exchange = waited != nullptr ? table_.find(waited->exchange) : nullptr;
    if (exchange == nullptr) {
      return;
    }
    count_bytes(*exchange, result.bytes);
    waited->is_repaired = result.has_new_data || result.is_ahead;
    result.ok&& may_go_on(*exchange) ? on_key_progress(*waited, *exchange, later) : fail(*exchange);
  };
  catch_ups_.exchange(key.key.ref(), peer, CatchUps::Await::kBothReplicas, now, then);
}

void Exchanges::on_loaded(uint64_t id, LoadStatus status, const State& state, Now now) {
  ExchangedKey* key = keys_.find(id);
  Exchange* exchange = key != nullptr ? table_.find(key->exchange) : nullptr;
  if (exchange == nullptr) {
    return;
  }
  if (core_.settle_load(key->key.ref(), status) != LoadStatus::kLoaded || !may_go_on(*exchange)) {
    return fail(*exchange);
  }
  State held = state;
  core_.filter(key->key.ref(), held);
  const Value record = std::exchange(key->record, {});
  merge_in(*key, *exchange, held, record.bytes(), now);
}

/// Merges the two states, and updates each replica that lacks part of the result.
void Exchanges::merge_in(ExchangedKey& key, Exchange& exchange, const State& held,
                         std::string_view record, Now now) {
  const KeyRef ref = key.key.ref();
  if (key.clean < core_.admitted(ref)) {
    return fail(exchange);
  }
  State incoming;
  if (!core_.ports.decode(ref, record, &incoming)) {
    ++core_.metrics.damaged_records_received;
    return fail(exchange);
  }
  core_.filter(ref, incoming);
  core_.clock.observe(now.cluster_ms, incoming.highest_stamp());
  if (core_.is_reaped(ref, incoming)) {
    // Ignore a tombstone that all replicas agreed to remove but that the peer still has.
    incoming.clear();
  }
  const State merged = merge(held, incoming);
  const bool local_needs_update = !includes(held, incoming);
  const bool peer_needs_update = !includes(incoming, held) && !KINDRED_BUG(exchange_sends_nothing);
  // If the merged state is slow to encode, send the local state and let the peer merge it.
  const bool is_slow = core_.is_slow_to_encode(ref, merged);
  const std::string_view bytes = core_.ports.encode(ref, is_slow ? held : merged);
  if (local_needs_update) {
    const KeyStats before = key_stats(held);
    KeyStats after = key_stats(merged);
    if (KINDRED_BUG(tree_not_updated_by_exchange)) {
      after.digest = before.digest;
    }
    const StoreStatus status =
        is_slow ? core_.commit_state(ref, before, merged, core_.config.durability, key.id, now)
                : core_.commit(ref, before, after, bytes, core_.config.durability, key.id, now);
    if (status == StoreStatus::kFailed) {
      return fail(exchange);
    }
    core_.notifications.note_arrival(ref, 0, now);
    key.is_storing = status == StoreStatus::kPending;
  }
  if (peer_needs_update) {
    Rounds rounds = core_.rounds(exchange.end.partition);
    rounds.clean = std::min(rounds.clean, key.clean);
    send_state(key, exchange, bytes, rounds);
  }
  key.is_repaired = local_needs_update || peer_needs_update;
  on_key_progress(key, exchange, now);
}

void Exchanges::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  ExchangedKey* key = keys_.find(ack.id);
  Exchange* exchange = key != nullptr ? table_.find(key->exchange) : nullptr;
  if (exchange == nullptr || exchange->end.peer != from || !key->is_sending) {
    return;
  }
  key->is_sending = false;
  core_.see_round(exchange->end.partition, ack.round);
  if (ack.status == AckStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (!may_go_on(*exchange)) {
    return fail(*exchange);
  }
  if (ack.status != AckStatus::kStored && ack.status != AckStatus::kBootstrapping) {
    return fail(*exchange);
  }
  on_key_progress(*key, *exchange, now);
}

void Exchanges::on_stored(uint64_t id, bool ok, Now now) {
  ExchangedKey* key = keys_.find(id);
  if (key == nullptr) {
    return;
  }
  if (!ok) {
    ++core_.metrics.storage_failures;
    core_.end_actor(key->key.partition());
  }
  key->is_storing = false;
  Exchange* exchange = table_.find(key->exchange);
  if (exchange == nullptr) {
    return keys_.free(*key);  // The exchange ended while this write was pending.
  }
  if (!ok) {
    return fail(*exchange);
  }
  on_key_progress(*key, *exchange, now);
}

void Exchanges::on_key_progress(ExchangedKey& key, Exchange& exchange, Now now) {
  exchange.heard_us = now.mono_us;
  if (key.is_storing || key.is_sending) {
    return;
  }
  exchange.end.keys_repaired += key.is_repaired ? 1 : 0;
  --exchange.open_keys;
  keys_.free(key);
  advance(exchange, now);
}

void Exchanges::on_peer_down(NodeId peer) {
  for (const uint64_t id : table_.ids()) {
    Exchange* exchange = table_.find(id);
    if (exchange->end.peer == peer) {
      fail(*exchange);
    }
  }
}

/// Resumes exchanges that were waiting for the rate limit, and fails those that have timed out.
void Exchanges::tick(Now now) {
  for (const uint64_t id : table_.ids()) {
    Exchange* exchange = table_.find(id);
    if (exchange == nullptr) {
      continue;
    }
    const bool is_held = exchange->is_waiting || exchange->open_keys > 0;
    if (is_held && now.mono_us > exchange->heard_us + kSilenceUs) {
      note_moving_states(*exchange, now);
    }
    if (is_held && now.mono_us > exchange->heard_us + kSilenceUs) {
      fail(*exchange);
    } else {
      advance(*exchange, now);
    }
  }
}

/// Extends the timeout while a large value is being transferred, because its reply arrives only at
/// the end. The same applies while CatchUps synchronises a large collection, which has its own
/// timeout.
void Exchanges::note_moving_states(Exchange& exchange, Now now) {
  exchange.heard_us =
      std::max(exchange.heard_us, core_.page_progress_us(exchange.id, exchange.begun_us));
  for (const uint64_t id : keys_.ids()) {
    if (const ExchangedKey& key = *keys_.find(id); key.exchange == exchange.id) {
      exchange.heard_us = std::max(exchange.heard_us,
                                   key.is_catching_up ? now.mono_us : core_.large.progress_us(id));
    }
  }
}

void Exchanges::fail(Exchange& exchange) {
  finish(exchange, /*ok=*/false);
}

void Exchanges::finish(Exchange& exchange, bool ok) {
  for (const uint64_t id : exchange.open_keys > 0 ? keys_.ids() : std::vector<uint64_t>()) {
    ExchangedKey* key = keys_.find(id);
    // Keep keys with a pending write, so that a write failure is still noticed.
    if (key->exchange == exchange.id && !key->is_storing) {
      keys_.free(*key);
    }
  }
  exchange.end.ok = ok;
  deep_ -= exchange.is_deep ? 1 : 0;
  const bool is_fruitless = ok && exchange.end.keys_compared > 0 && exchange.end.keys_repaired == 0;
  if (is_fruitless && !KINDRED_BUG(wrong_tree_is_kept) &&
      core_.copies.at(exchange.end.partition).tree.note_fruitless_exchange()) {
    core_.may_need_tree_rebuild = true;
  }
  ended_.push_back(exchange.end);
  table_.free(exchange);
}

}  // namespace kindred
