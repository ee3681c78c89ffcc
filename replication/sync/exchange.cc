#include "replication/sync/exchange.h"

#include <algorithm>
#include <tuple>

#include "replication/base/assert.h"

namespace kindred::sync {

namespace {

constexpr uint32_t kDigestsPerPage = 1024;
constexpr uint32_t kOwnEntriesMax = 256;
constexpr uint32_t kOwnBytesMax = 1U << 20;
constexpr size_t kFetchesMax = 32;  // The limit on concurrent key fetches per exchange.
// An exchange across the WAN has about this many bytes of records in flight.
constexpr uint32_t kRemoteWindowBytes = 128U << 10;
constexpr size_t kRemoteFetchesMax = 256;
constexpr uint64_t kBulkGapKeys = 512;
constexpr uint64_t kMessageBytes = 32;  // The approximate overhead of a message.

// Returns true if `a` precedes `b` in the storage engine's key order.
bool is_before(const KeyRef& a, const KeyRef& b) {
  return std::tuple(a.slot, a.hash, a.key.size(), a.key) <
         std::tuple(b.slot, b.hash, b.key.size(), b.key);
}

constexpr uint64_t kExchangeTimeoutUs =
    5'000'000;  // An exchange fails after this long without progress.

}  // namespace

Exchanges::Exchanges(core::ShardCore& core, replica::CatchUps& catch_ups)
    : core_(core),
      catch_ups_(catch_ups),
      table_(core.config.shard_index, core::IdKind::kExchange, core.config.id_seed),
      keys_(core.config.shard_index, core::IdKind::kExchangedKey, core.config.id_seed) {}

bool Exchanges::start(uint16_t partition, NodeId peer, ExchangeKind kind, Now now) {
  const core::LocalReplica& replica = core_.replicas.at(partition);
  if (replica.state != core::ReplicaState::kBootstrapped || !replica.tree.is_exact() ||
      !core_.topology.is_up(peer)) {
    return false;
  }
  Exchange& exchange = table_.make();
  exchange.result.partition = partition;
  exchange.result.peer = peer;
  exchange.result.kind = kind;
  exchange.is_remote = !core_.topology.sites().is_local(peer);
  exchange.epoch = core_.topology.epoch(partition);
  exchange.flush_stamp = core_.topology.cluster().flush_stamp;
  exchange.begun_us = exchange.heard_us = now.mono_us;
  exchange.descent.emplace();
  advance(exchange, now);
  return true;
}

bool Exchanges::may_continue(const Exchange& exchange) const {
  const core::LocalReplica& replica = core_.replicas.at(exchange.result.partition);
  return replica.state == core::ReplicaState::kBootstrapped && replica.tree.is_exact() &&
         core_.topology.epoch(exchange.result.partition) == exchange.epoch &&
         core_.topology.cluster().flush_stamp == exchange.flush_stamp &&
         core_.topology.is_up(exchange.result.peer);
}

Exchanges::Exchange* Exchanges::find(NodeId from, uint64_t id) {
  Exchange* exchange = table_.find(id);
  return exchange != nullptr && exchange->is_waiting && exchange->result.peer == from ? exchange
                                                                                      : nullptr;
}

/// Returns whether a reply succeeded, and requests the peer's configuration if ours is stale.
bool Exchanges::usable(NodeId from, FetchStatus status) {
  if (status == FetchStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  return status == FetchStatus::kOk;
}

void Exchanges::count_bytes(Exchange& exchange, uint64_t bytes) {
  exchange.result.bytes += bytes;
  core_.budget.spend(entropy::BackgroundWork::kExchanges, bytes);
}

/// Returns whether the exchange may continue. It is queued if it needs to go beyond the root hash
/// and too many others are doing so.
bool Exchanges::may_go_deep(Exchange& exchange) {
  const bool is_at_root = !exchange.descent->knows_root() || exchange.descent->is_over();
  if (exchange.is_deep || is_at_root) {
    return true;
  }
  DeepSlots& slots = slots_of(exchange);
  if (slots.free == 0) {
    if (!std::exchange(exchange.is_queued, true)) {
      slots.queued.push_back(exchange.id);
    }
    return false;
  }
  exchange.is_deep = true;
  --slots.free;
  return true;
}

void Exchanges::resume(Now now) {
  for (DeepSlots* slots :
       {&local_slots_[0], &local_slots_[1], &remote_slots_[0], &remote_slots_[1]}) {
    while (!slots->queued.empty() && slots->free > 0) {
      Exchange* exchange = table_.find(slots->queued.front());
      slots->queued.pop_front();
      if (exchange != nullptr) {
        advance(*exchange, now);
      }
    }
  }
}

/// Advances the exchange until it must wait. This may finish and free the exchange, so the caller
/// must not use it afterwards.
void Exchanges::advance(Exchange& exchange, Now now) {
  if (exchange.is_waiting) {
    return;
  }
  if (!may_continue(exchange)) {
    return fail(exchange);
  }
  if (!may_go_deep(exchange)) {
    return;
  }
  if (exchange.open_keys == 0) {
    exchange.heard_us = now.mono_us;  // Time spent in the queue does not count towards the timeout.
  }
  if (exchange.has_page) {
    if (!exchange.is_remote || budget_allows(now)) {
      fetch_some(exchange);
    }
    if (exchange.open_keys > 0 || exchange.fetched < exchange.wanted.size()) {
      return;
    }
    if (!exchange.own_is_read) {
      if (budget_allows(now)) {
        read_local_keys(exchange);
      }
      return;
    }
    exchange.has_page = false;
    if (exchange.page_is_last) {
      exchange.span.reset();
    } else {
      exchange.page_start.seek_after(exchange.page.back().key.ref());
    }
  }
  if (budget_allows(now) && !ask_more(exchange)) {
    finish(exchange, /*ok=*/true);
  }
}

/// Selects the next key range to compare. Returns false if none is pending.
bool Exchanges::next_span(Exchange& exchange) {
  if (exchange.result.kind == ExchangeKind::kBulk) {
    exchange.descent->join_spans(tree_of(exchange), kBulkGapKeys);
  }
  exchange.span = exchange.descent->take_span(tree_of(exchange));
  if (exchange.span) {
    exchange.page_start = KeyCursor{exchange.span->first.slot, exchange.span->first.hash, {}};
  }
  return exchange.span.has_value();
}

/// Sends the next request to the peer. Returns false if nothing is left to request.
bool Exchanges::ask_more(Exchange& exchange) {
  const bool has_span = exchange.span || next_span(exchange);
  const entropy::TreeNodesQuery* query =
      has_span ? nullptr : exchange.descent->next(tree_of(exchange));
  if (query == nullptr) {
    if (!has_span && !next_span(exchange)) {
      return false;
    }
    ask_digests(exchange);
    return true;
  }
  table_.renew(exchange);
  TreeFetch fetch;
  fetch.id = exchange.id;
  fetch.epoch = exchange.epoch;
  fetch.partition = exchange.result.partition;
  fetch.flush_stamp = exchange.flush_stamp;
  fetch.level = query->level;
  fetch.nodes = query->nodes;
  fetch.is_probe = exchange.result.kind == ExchangeKind::kProbe;
  exchange.is_waiting = true;
  count_bytes(exchange, kMessageBytes + query->nodes.size());
  core_.ports.send(exchange.result.peer, fetch);
  return true;
}

void Exchanges::on_tree_reply(NodeId from, const TreeReply& reply, Now now) {
  Exchange* exchange = find(from, reply.id);
  if (exchange == nullptr) {
    return;
  }
  exchange->is_waiting = false;
  exchange->heard_us = now.mono_us;
  count_bytes(*exchange, kMessageBytes + reply.hashes.size() * sizeof(uint64_t));
  if (exchange->result.kind == ExchangeKind::kProbe) {
    return finish(*exchange, reply.status != FetchStatus::kOverloaded);
  }
  if (!usable(from, reply.status) ||
      !exchange->descent->answer(tree_of(*exchange),
                                 {reply.leaf_level, reply.keys, reply.hashes})) {
    return fail(*exchange);
  }
  advance(*exchange, now);
}

void Exchanges::ask_digests(Exchange& exchange) {
  table_.renew(exchange);
  KeyDigestsFetch fetch;
  fetch.id = exchange.id;
  fetch.epoch = exchange.epoch;
  fetch.partition = exchange.result.partition;
  fetch.flush_stamp = exchange.flush_stamp;
  fetch.from_slot = exchange.page_start.slot;
  fetch.from_hash = exchange.page_start.hash;
  fetch.after_key = exchange.page_start.after_key;
  fetch.last_slot = exchange.span->last.slot;
  fetch.last_hash = exchange.span->last.hash;
  fetch.entries_max = kDigestsPerPage;
  exchange.is_waiting = true;
  count_bytes(exchange, kMessageBytes + fetch.after_key.size());
  core_.ports.send(exchange.result.peer, fetch);
}

void Exchanges::on_key_digests_reply(NodeId from, const KeyDigestsReply& reply, Now now) {
  Exchange* exchange = find(from, reply.id);
  if (exchange == nullptr) {
    return;
  }
  exchange->is_waiting = false;
  exchange->heard_us = now.mono_us;
  uint64_t bytes = kMessageBytes;
  exchange->page.resize(reply.entries.size());
  bool is_valid_reply = usable(from, reply.status) && (reply.done || !reply.entries.empty());
  for (size_t i = 0; i < reply.entries.size(); ++i) {
    const StateDigest& entry = reply.entries[i];
    bytes += entry.key.key.size() + sizeof(Digest);
    is_valid_reply = is_valid_reply && entry.key.partition == exchange->result.partition &&
                     (i == 0 || is_before(reply.entries[i - 1].key, entry.key));
    exchange->page[i].key.assign(entry.key);
    exchange->page[i].digest = entry.digest;
  }
  count_bytes(*exchange, bytes);
  if (!is_valid_reply) {
    return fail(*exchange);
  }
  exchange->has_page = true;
  exchange->page_is_last = reply.done;
  exchange->own = exchange->page_start;
  exchange->own_is_read = false;
  exchange->compared = 0;
  exchange->wanted.clear();
  exchange->fetched = 0;
  advance(*exchange, now);
}

/// Reads the local keys in the range that the peer's latest batch of key digests covers.
void Exchanges::read_local_keys(Exchange& exchange) {
  table_.renew(exchange);
  FetchRange range = exchange.own.range(exchange.result.partition, exchange.id);
  range.last_slot = exchange.span->last.slot;
  range.last_hash = exchange.span->last.hash;
  if (!exchange.page_is_last) {
    const KeyRef last = exchange.page.back().key.ref();
    range.last_slot = last.slot;
    range.last_hash = last.hash;
  }
  range.entries_max = kOwnEntriesMax;
  range.bytes_max = exchange.is_remote ? kRemoteWindowBytes : kOwnBytesMax;
  exchange.is_waiting = true;
  exchange.own_rounds = core_.round_marks.rounds(exchange.result.partition);
  core_.ports.read_range(range, exchange.id);
}

void Exchanges::on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done,
                              Now now) {
  Exchange* exchange = table_.find(id);
  if (exchange == nullptr || !exchange->is_waiting) {
    return;
  }
  exchange->is_waiting = false;
  exchange->heard_us = now.mono_us;
  if (!ok || (entries.empty() && !done) || !may_continue(*exchange)) {
    return fail(*exchange);
  }
  exchange->own_is_read = done;
  for (const RangeEntry& entry : entries) {
    const bool is_behind =
        !exchange->page_is_last && is_before(exchange->page.back().key.ref(), entry.key);
    if (is_behind) {
      exchange->own_is_read = true;
      break;
    }
    if (!compare(*exchange, entry, now)) {
      return fail(*exchange);
    }
  }
  if (!entries.empty()) {
    exchange->own.seek_after(entries.back().key);
  }
  if (exchange->own_is_read) {
    queue_missing_keys(*exchange, nullptr);
  }
  advance(*exchange, now);
}

/// Compares the next local key with the peer's sorted key digests. Returns false if its record is
/// corrupt.
bool Exchanges::compare(Exchange& exchange, const RangeEntry& entry, Now now) {
  State state;
  if (!core_.ports.decode(entry.key, entry.record, &state)) {
    core_.store.quarantine(entry.key);
    return false;
  }
  core_.topology.drop_flushed(entry.key, state);
  const Digest mine = core::key_stats(entry, state).digest;
  queue_missing_keys(exchange, &entry.key);
  ++exchange.result.keys_compared;
  Digest digest = 0;
  if (exchange.compared < exchange.page.size() &&
      exchange.page[exchange.compared].key.ref().key == entry.key.key) {
    digest = exchange.page[exchange.compared].digest;
    if (digest != 0 && digest != mine) {
      exchange.wanted.push_back(exchange.compared);
    }
    ++exchange.compared;
  }
  if (digest == 0 && mine != 0) {
    push(exchange, entry, now);
  }
  return true;
}

/// Queues fetches for the peer's keys that precede the next local key, because this replica lacks
/// them. `next_local` is null if there are no more local keys.
void Exchanges::queue_missing_keys(Exchange& exchange, const KeyRef* next_local) {
  for (; exchange.compared < exchange.page.size(); ++exchange.compared) {
    if (next_local != nullptr &&
        !is_before(exchange.page[exchange.compared].key.ref(), *next_local)) {
      break;
    }
    ++exchange.result.keys_compared;
    if (exchange.page[exchange.compared].digest != 0) {
      exchange.wanted.push_back(exchange.compared);
    }
  }
}

/// Small records need a wide window to fill the WAN, whereas many large ones would flood it.
size_t Exchanges::fetches_max(const Exchange& exchange) {
  if (!exchange.is_remote) {
    return kFetchesMax;
  }
  return exchange.largest_record == 0
             ? 4
             : std::clamp<size_t>(kRemoteWindowBytes / exchange.largest_record, 1,
                                  kRemoteFetchesMax);
}

void Exchanges::fetch_some(Exchange& exchange) {
  while (exchange.fetched < exchange.wanted.size() && exchange.open_keys < fetches_max(exchange)) {
    const PeerKey& theirs = exchange.page[exchange.wanted[exchange.fetched++]];
    ExchangedKey& key = keys_.make();
    key.exchange = exchange.id;
    key.key.assign(theirs.key.ref());
    ++exchange.open_keys;
    Fetch fetch;
    fetch.id = key.id;
    fetch.epoch = exchange.epoch;
    fetch.key = key.key.ref();
    fetch.full_state = true;
    fetch.unless_large = true;
    count_bytes(exchange, kMessageBytes + fetch.key.key.size());
    core_.ports.send(exchange.result.peer, fetch);
  }
}

/// Sends a scanned record that the peer lacks.
void Exchanges::push(Exchange& exchange, const RangeEntry& entry, Now now) {
  ExchangedKey& key = keys_.make();
  key.exchange = exchange.id;
  key.key.assign(entry.key);
  key.is_repaired = true;
  ++exchange.open_keys;
  if (entry.full_digest != 0) {
    return catch_up(key, exchange.result.peer, now);
  }
  send_state(key, exchange, entry.record, exchange.own_rounds);
}

void Exchanges::send_state(ExchangedKey& key, Exchange& exchange, std::string_view record,
                           const Rounds& rounds) {
  count_bytes(exchange, kMessageBytes + key.key.ref().key.size() + record.size());
  key.is_sending = true;
  Replicate message;
  message.id = key.id;
  message.epoch = exchange.epoch;
  message.rounds = rounds;
  message.key = key.key.ref();
  message.record = record;
  message.durability = core_.config.durability;
  message.is_repair = true;
  core_.ports.send(exchange.result.peer, message);
}

void Exchanges::on_fetch_reply(NodeId from, const FetchReply& reply, Now now) {
  ExchangedKey* key = keys_.find(reply.id);
  Exchange* exchange = key != nullptr ? table_.find(key->exchange) : nullptr;
  if (exchange == nullptr || exchange->result.peer != from || key->is_loading || key->is_storing ||
      key->is_sending || key->is_catching_up) {
    return;
  }
  count_bytes(*exchange, reply.record.size());
  exchange->largest_record = std::max<size_t>(
      exchange->largest_record,
      reply.record == kRecordOmitted ? kRemoteWindowBytes / kFetchesMax : reply.record.size());
  core_.round_marks.observe_commit(exchange->result.partition, reply.rounds.committed);
  if (!usable(from, reply.status) || !reply.has_record || !may_continue(*exchange)) {
    return fail(*exchange);
  }
  if (reply.record == kRecordOmitted) {
    return catch_up(*key, from, now);
  }
  key->clean = reply.rounds.clean;
  core::LocalKeyState local;
  const LoadStatus status = core_.store.load(key->key.ref(), &local);
  if (status == LoadStatus::kLoaded) {
    return merge_in(*key, *exchange, local, reply.record, now);
  }
  if (status == LoadStatus::kPending) {
    key->record = Value::kept(reply.record);
    key->is_loading = true;
    const KeyRef ref = key->key.ref();
    return core_.loads.wait(
        {&ref, 1}, [this, id = key->id](LoadStatus loaded, core::KeyLoads::Keys,
                                        std::span<core::LocalKeyState> held,
                                        Now later) { on_loaded(id, loaded, held.front(), later); });
  }
  fail(*exchange);
}

void Exchanges::catch_up(ExchangedKey& key, NodeId peer, Now now) {
  key.is_catching_up = true;
  const auto then = [this, id = key.id](const replica::CaughtUp& result, Now later) {
    ExchangedKey* waited = keys_.find(id);
    Exchange* exchange = waited != nullptr ? table_.find(waited->exchange) : nullptr;
    if (exchange == nullptr) {
      return;
    }
    count_bytes(*exchange, result.bytes);
    waited->is_repaired = result.has_new_data || result.is_ahead;
    if (!result.ok || !may_continue(*exchange)) {
      return fail(*exchange);
    }
    on_key_progress(*waited, *exchange, later);
  };
  catch_ups_.exchange(key.key.ref(), peer, replica::CatchUps::Await::kBothReplicas, now, then);
}

void Exchanges::on_loaded(uint64_t id, LoadStatus status, const core::LocalKeyState& held,
                          Now now) {
  ExchangedKey* key = keys_.find(id);
  Exchange* exchange = key != nullptr ? table_.find(key->exchange) : nullptr;
  if (exchange == nullptr) {
    return;
  }
  if (status != LoadStatus::kLoaded || !may_continue(*exchange)) {
    return fail(*exchange);
  }
  key->is_loading = false;
  const Value record = std::exchange(key->record, {});
  merge_in(*key, *exchange, held, record.bytes(), now);
}

/// Merges the two states, and updates each replica that lacks part of the result.
void Exchanges::merge_in(ExchangedKey& key, Exchange& exchange, const core::LocalKeyState& held,
                         std::string_view record, Now now) {
  if (held.large != nullptr) {
    return catch_up(key, exchange.result.peer, now);
  }
  const State& local = held.state;
  const KeyRef ref = key.key.ref();
  if (key.clean < core_.round_marks.required_round(ref)) {
    return fail(exchange);
  }
  State incoming;
  if (!core_.ports.decode(ref, record, &incoming)) {
    ++core_.metrics.damaged_records_received;
    return fail(exchange);
  }
  core_.topology.drop_flushed(ref, incoming);
  core_.clock.observe(now.cluster_ms, incoming.highest_stamp());
  if (core_.round_marks.is_reaped(ref, incoming)) {
    // Ignore a tombstone that all replicas agreed to remove but that the peer still has.
    incoming.clear();
  }
  const State merged = merge(local, incoming);
  const bool local_needs_update = !includes(local, incoming);
  const bool peer_needs_update = !includes(incoming, local);
  // If the merged state is slow to encode, send the local state and let the peer merge it.
  const bool is_slow = core_.store.is_slow_to_encode(ref, merged);
  const std::string_view bytes = core_.ports.encode(ref, is_slow ? local : merged);
  if (local_needs_update) {
    const core::KeyStats before = held.stats();
    core::KeyStats after = core::key_stats(merged);
    const StoreStatus status =
        is_slow
            ? core_.store.commit_state(ref, before, merged, core_.config.durability, key.id, now)
            : core_.store.commit(ref, before, after, bytes, core_.config.durability, key.id, now);
    if (status == StoreStatus::kFailed) {
      return fail(exchange);
    }
    core_.notifications.note_arrival(ref, 0, now);
    core_.repaired_from.emplace(ref.partition, exchange.result.peer);
    key.is_storing = status == StoreStatus::kPending;
  }
  if (peer_needs_update) {
    Rounds rounds = core_.round_marks.rounds(exchange.result.partition);
    rounds.clean = std::min(rounds.clean, key.clean);
    send_state(key, exchange, bytes, rounds);
  }
  key.is_repaired = local_needs_update || peer_needs_update;
  on_key_progress(key, exchange, now);
}

void Exchanges::on_ack(NodeId from, const ReplicateAck& ack, Now now) {
  ExchangedKey* key = keys_.find(ack.id);
  Exchange* exchange = key != nullptr ? table_.find(key->exchange) : nullptr;
  if (exchange == nullptr || exchange->result.peer != from || !key->is_sending) {
    return;
  }
  key->is_sending = false;
  core_.round_marks.observe_commit(exchange->result.partition, ack.round);
  if (ack.status == AckStatus::kStale) {
    core_.ports.request_cluster_config(from);
  }
  if (!may_continue(*exchange) ||
      (ack.status != AckStatus::kStored && ack.status != AckStatus::kBootstrapping)) {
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
    core_.replicas.retire_actor(key->key.partition());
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
  exchange.result.keys_repaired += key.is_repaired ? 1 : 0;
  KINDRED_ASSERT(exchange.open_keys > 0, "Each key of an exchange completes once.");
  --exchange.open_keys;
  keys_.free(key);
  advance(exchange, now);
}

void Exchanges::on_peer_down(NodeId peer) {
  for (const uint64_t id : table_.ids()) {
    Exchange* exchange = table_.find(id);
    if (exchange->result.peer == peer) {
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
    const bool is_blocked = exchange->is_waiting || exchange->open_keys > 0;
    // Congestion extends the timeout only up to a limit, because a full link drops messages.
    const uint64_t congested_us =
        exchange->is_remote ? std::min(core_.busy.reported_us(exchange->result.peer),
                                       exchange->heard_us + core::LargeWork::kKeyWorkUsMax)
                            : 0;
    const auto is_late = [&] {
      return is_blocked &&
             now.mono_us > std::max(exchange->heard_us, congested_us) + kExchangeTimeoutUs;
    };
    if (is_late()) {
      note_transfer_progress(*exchange, now);
    }
    if (is_late()) {
      fail(*exchange);
    } else {
      advance(*exchange, now);
    }
  }
}

/// Extends the timeout while a large value is being transferred, because its reply arrives only at
/// the end. The same applies while CatchUps synchronises a large collection, which has its own
/// timeout.
void Exchanges::note_transfer_progress(Exchange& exchange, Now now) {
  exchange.heard_us = std::max(exchange.heard_us,
                               core_.large_work.page_progress_us(exchange.id, exchange.begun_us));
  for (const uint64_t id : keys_.ids()) {
    if (const ExchangedKey& key = *keys_.find(id); key.exchange == exchange.id) {
      exchange.heard_us = std::max(exchange.heard_us,
                                   key.is_catching_up ? now.mono_us : core_.large.progress_us(id));
    }
  }
}

void Exchanges::fail(Exchange& exchange) {
  // A peer that cannot answer a probe is no reason to wait.
  finish(exchange, /*ok=*/exchange.result.kind == ExchangeKind::kProbe);
}

void Exchanges::finish(Exchange& exchange, bool ok) {
  for (const uint64_t id : exchange.open_keys > 0 ? keys_.ids() : std::vector<uint64_t>()) {
    ExchangedKey* key = keys_.find(id);
    // A key that is being written to disk keeps its entry, because the completion handler needs
    // the entry to report a failed write.
    if (key->exchange == exchange.id && !key->is_storing) {
      keys_.free(*key);
    }
  }
  KINDRED_ASSERT(!ok || exchange.open_keys == 0,
                 "An exchange succeeds only after all its differing keys have been repaired.");
  exchange.result.ok = ok;
  slots_of(exchange).free += exchange.is_deep ? 1 : 0;
  const bool is_fruitless =
      ok && exchange.result.keys_compared > 0 && exchange.result.keys_repaired == 0;
  if (is_fruitless && core_.replicas.at(exchange.result.partition).tree.note_fruitless_exchange()) {
    core_.replicas.may_need_tree_rebuild = true;
  }
  ended_.push_back(exchange.result);
  table_.free(exchange);
}

}  // namespace kindred::sync
