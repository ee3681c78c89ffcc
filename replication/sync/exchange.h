#pragma once

#include <array>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/entropy/descent.h"
#include "replication/ports/key_cursor.h"
#include "replication/ports/key_holder.h"
#include "replication/replica/catch_ups.h"

namespace kindred::sync {

enum class ExchangeKind : uint8_t {
  kNormal,
  kBulk,   // Many keys may differ, so the exchange spends bytes to save round trips.
  kProbe,  // Nothing is compared. The result is `ok` unless the peer asks this node to wait.
};

/// The result of an anti-entropy exchange.
struct ExchangeResult {
  uint16_t partition = 0;
  NodeId peer = 0;
  bool ok = false;  // Whether both replicas now hold everything that either held when compared.
  uint64_t keys_compared = 0;
  uint64_t keys_repaired = 0;  // Keys updated locally or sent to the peer.
  uint64_t bytes = 0;          // Bytes transferred in both directions.
  ExchangeKind kind = ExchangeKind::kNormal;
};

/// Runs the anti-entropy exchanges that this node initiates. An exchange compares the Merkle trees
/// of two replicas, then the key digests in the ranges that differ, and then merges the differing
/// keys in both directions. Many exchanges can compare roots at once, but only a few at a time go
/// deeper. See docs/design/repair.md.
class Exchanges {
 public:
  Exchanges(core::ShardCore& core, replica::CatchUps& catch_ups);

  /// Starts an exchange. Returns false if the local replica is not ready or the peer is down.
  bool start(uint16_t partition, NodeId peer, ExchangeKind kind, Now now);
  size_t running() const { return table_.size(); }
  bool has_ended() const { return !ended_.empty(); }
  /// Returns the exchanges that have finished since the last call.
  std::vector<ExchangeResult> take_ended() { return std::exchange(ended_, {}); }

  void on_tree_reply(NodeId from, const TreeReply& reply, Now now);
  void on_key_digests_reply(NodeId from, const KeyDigestsReply& reply, Now now);
  void on_fetch_reply(NodeId from, const FetchReply& reply, Now now);
  void on_ack(NodeId from, const ReplicateAck& ack, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  void on_range_read(uint64_t id, bool ok, std::span<const RangeEntry> entries, bool done, Now now);
  void on_peer_down(NodeId peer);
  void tick(Now now);
  /// Resumes queued exchanges as far as the concurrency limit allows.
  void resume(Now now);

 private:
  struct PeerKey {
    KeyHolder key;
    Digest digest = 0;
  };
  struct Exchange {
    uint64_t id = 0;
    ExchangeResult result;
    Epoch epoch = 0;
    Stamp flush_stamp = 0;
    uint64_t begun_us = 0;
    uint64_t heard_us = 0;    // The time of the last progress.
    Rounds own_rounds;        // The tombstone cleanup progress when the local scan was requested.
    bool is_waiting = false;  // Whether a reply from the peer or the engine is outstanding.
    bool is_queued = false;   // Whether the concurrency limit has queued this exchange.
    /// Whether the root hashes differed and the exchange is comparing lower levels.
    bool is_deep = false;
    bool is_remote = false;     // Whether the peer is in another site.
    size_t largest_record = 0;  // The size of the largest record fetched so far.
    std::optional<entropy::MerkleDescent> descent;
    std::optional<entropy::KeySpan> span;  // The key range being compared, in batches.
    KeyCursor page_start;
    KeyCursor own;  // The position of the local scan within the key range of `page`.
    bool has_page = false;
    bool page_is_last = false;
    bool own_is_read = false;   // Whether all local keys in the key range of `page` have been read.
    std::vector<PeerKey> page;  // The current batch of the peer's keys and digests.
    size_t compared = 0;        // The number of entries of `page` compared so far.
    std::vector<size_t> wanted;  // The indexes in `page` of the keys to fetch.
    size_t fetched = 0;          // The number of entries of `wanted` requested so far.
    size_t open_keys = 0;        // The number of keys being transferred.
    void reset() { *this = Exchange{}; }
  };
  /// A key whose local and remote states are being merged.
  struct ExchangedKey {
    uint64_t id = 0;
    uint64_t exchange = 0;
    KeyHolder key;
    Value record;     // The peer's encoded state.
    Round clean = 0;  // The latest tombstone cleanup whose deletions `record` reflects.
    bool is_loading = false;
    bool is_storing = false;
    bool is_sending = false;
    bool is_catching_up = false;
    bool is_repaired = false;
    void reset() { *this = ExchangedKey{}; }
  };

  /// Limits the exchanges that compare below the Merkle tree's root.
  struct DeepSlots {
    size_t free = 0;
    std::deque<uint64_t> queued = {};  // The ids of waiting exchanges. Some may have ended already.
  };

  DeepSlots& slots_of(const Exchange& exchange) {
    auto& slots = exchange.is_remote ? remote_slots_ : local_slots_;
    return slots[exchange.result.kind == ExchangeKind::kBulk ? 1 : 0];
  }
  static size_t fetches_max(const Exchange& exchange);
  bool may_continue(const Exchange& exchange) const;
  void advance(Exchange& exchange, Now now);
  bool may_go_deep(Exchange& exchange);
  bool ask_more(Exchange& exchange);
  bool next_span(Exchange& exchange);
  void ask_digests(Exchange& exchange);
  void read_local_keys(Exchange& exchange);
  bool compare(Exchange& exchange, const RangeEntry& entry, Now now);
  void queue_missing_keys(Exchange& exchange, const KeyRef* next_local);
  void fetch_some(Exchange& exchange);
  void push(Exchange& exchange, const RangeEntry& entry, Now now);
  void send_state(ExchangedKey& key, Exchange& exchange, std::string_view record,
                  const Rounds& rounds);
  void on_loaded(uint64_t id, LoadStatus status, const core::LocalKeyState& held, Now now);
  void merge_in(ExchangedKey& key, Exchange& exchange, const core::LocalKeyState& held,
                std::string_view record, Now now);
  void catch_up(ExchangedKey& key, NodeId peer, Now now);
  void on_key_progress(ExchangedKey& key, Exchange& exchange, Now now);
  void note_transfer_progress(Exchange& exchange, Now now);
  void fail(Exchange& exchange);
  void finish(Exchange& exchange, bool ok);
  bool usable(NodeId from, FetchStatus status);
  Exchange* find(NodeId from, uint64_t id);
  void count_bytes(Exchange& exchange, uint64_t bytes);
  bool budget_allows(Now now) {
    return core_.budget.may_begin(entropy::BackgroundWork::kExchanges, now.mono_us);
  }
  const entropy::MerkleTree& tree_of(const Exchange& exchange) const {
    return core_.replicas.at(exchange.result.partition).tree.tree();
  }

  core::ShardCore& core_;
  replica::CatchUps& catch_ups_;
  core::OpTable<Exchange> table_;
  core::OpTable<ExchangedKey> keys_;
  // The second element is for bulk exchanges, which must not queue behind the slower normal ones.
  // Remote exchanges have more slots because they spend most of their time waiting for the WAN.
  std::array<DeepSlots, 2> local_slots_{DeepSlots{4}, DeepSlots{8}};
  std::array<DeepSlots, 2> remote_slots_{DeepSlots{16}, DeepSlots{16}};
  std::vector<ExchangeResult> ended_;
};

}  // namespace kindred::sync
