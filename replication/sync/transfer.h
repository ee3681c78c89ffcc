#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string_view>
#include <tuple>
#include <utility>
#include <variant>

#include "replication/base/function_ref.h"
#include "replication/base/timing.h"
#include "replication/core/shard_core.h"

namespace kindred::sync {

class PartitionSync;

/// Why a transfer runs. Where reasons compete, the earlier one has priority.
enum class Reason : uint8_t {
  kBootstrap,
  kHandoff,
  kHints,
  kLeader,     // Requests are waiting for a leader or a coordinator to gather a partition's writes.
  kRequested,  // An operator has asked for a repair, or the node is catching up.
  kPeriodic,
  kOutage,  // Many keys may differ, so the exchange spends bytes to save round trips.
  kProbe,   // Nothing is compared. The peer only says whether this node should wait.
};
inline constexpr size_t kReasons = 8;

/// What distinguishes the transfers of one reason.
struct ReasonRules {
  core::IdKind ids;  // The kind of their message ids, by which peers recognise the reason.
  entropy::BackgroundWork work;
  /// A transfer needs a slot while it moves keys. Reasons with the same `pool` share their slots.
  Reason pool;
  uint8_t slots = 0;
  uint8_t wan_slots = 0;  // There are more of these, because their holders mostly wait.
};
const ReasonRules& rules_of(Reason reason);

struct SyncResult {
  bool ok = false;
  bool is_peer_busy = false;  // The answer to a probe.
  uint64_t keys_compared = 0;
  uint64_t keys_repaired = 0;  // Keys updated locally or sent to the peer.
  uint64_t bytes = 0;          // Bytes transferred in both directions.
};

/// One attempt to move keys of a partition between this node and a peer. This class tracks the
/// attempt's requests, loads and writes, and ends it after a failure or a timeout. A subclass
/// decides in advance() what to do next, and when the attempt has succeeded.
///
/// The callbacks that a subclass passes to this class run only while the transfer may continue, and
/// advance() runs after each of them. See docs/design/repair.md.
class Transfer : public std::enable_shared_from_this<Transfer> {
 public:
  using Done = std::function<void(const SyncResult& result, Now now)>;
  using Reply = std::variant<TreeReply, FetchRangeReply, FetchReply, ReplicateAck>;

  Transfer(PartitionSync& owner, Reason reason, uint16_t partition, NodeId peer);
  virtual ~Transfer() = default;

  const SyncResult& result() const { return result_; }

 protected:
  /// Starts whatever can start. It also runs on every tick, so it may wait for the budget.
  virtual void advance() = 0;
  /// By default, the peer must be up and the partition's replicas unchanged.
  virtual bool may_continue() const;
  /// Handles a key that could not be merged into the local replica.
  virtual void on_merge_failed() { finish(/*ok=*/false); }
  void finish(bool ok);

  /// Returns the number of requests, reads, loads and writes in progress.
  size_t in_flight() const { return open_ + requests_.size() + (scanner_.is_reading() ? 1 : 0); }
  /// Returns whether the transfer has a slot. If not, advance() runs as soon as it has one.
  bool take_slot();
  bool may_spend() { return core_.budget.may_begin(rules_of(reason_).work, now_.mono_us); }
  /// Charges transferred bytes to the background budget.
  void spend(uint64_t bytes);

  MessageId next_id();
  /// Waits for the reply of `from` to the request `id`, which the caller sends. The timeout is
  /// extended while a large record of `key_hash` is in progress.
  template <typename Expected, typename Handler>
  void expect(MessageId id, NodeId from, Handler handle,
              uint64_t key_hash = LargeRecordPorts::kAnyKey) {
    heard_us_ = now_.mono_us;
    requests_[{id, from}] = {key_hash, [this, handle](const Reply& reply) {
                               const Expected* expected = std::get_if<Expected>(&reply);
                               expected != nullptr ? handle(*expected) : finish(/*ok=*/false);
                             }};
  }
  /// Stops waiting for the remaining replies to a request that went to several nodes.
  void forget(MessageId id);
  /// Returns a message with a new id that asks a replica to merge `record` durably.
  Replicate make_repair(const KeyRef& key, std::string_view record, const Rounds& rounds);

  /// Passes the next page of `scanner_` to `visitor`, as PartitionScanner::visit() does, and then
  /// tells `then` whether the scan has ended.
  void read_page(const core::ScanOptions& options, std::function<bool(core::VisitedKey&)> visitor,
                 std::function<void(bool has_ended)> then);
  /// Loads a key and decodes a received record of it, which is clean for the cleanup round `clean`.
  /// Passes both states to `then`, provided that the replica may merge the record.
  using Received = std::function<void(const KeyRef& key, const core::LocalKeyState& held,
                                      const State& incoming)>;
  void receive(const KeyRef& key, std::string_view record, Round clean, const Received& then);
  /// Merges what receive() has passed on. Calls `then`, if it is set, once the result is durable.
  void merge(const KeyRef& key, const core::LocalKeyState& held, const State& incoming,
             std::function<void()> then = {});

  /// Turns `step` into the callback of a local operation, which is in flight until that is called.
  /// The callback's last argument must be the time. Such operations have no timeout here.
  template <typename Step>
  auto awaited(Step step) {
    ++open_;
    return [self = shared_from_this(), step](auto&&... results) -> void {
      --self->open_;
      self->run(std::get<sizeof...(results) - 1>(std::tie(results...)), [&] { step(results...); });
    };
  }

  PartitionSync& sync_;
  core::ShardCore& core_;
  const Reason reason_;
  const uint16_t partition_;
  const NodeId peer_;
  const Epoch epoch_;
  const bool is_remote_;  // Whether the peer is in another site.
  /// The transfer fails after this long without a reply.
  uint64_t timeout_us_ = timing::kSyncTimeoutUs;
  Now now_;  // The time of the current step.
  SyncResult result_;
  core::PartitionScanner scanner_;

 private:
  friend class PartitionSync;
  /// A message id holds the number of its transfer above this many bits, which count the requests.
  static constexpr unsigned kRequestBits = 20;
  struct Request {
    uint64_t key_hash = 0;
    std::function<void(const Reply&)> handle;
  };

  void run(Now now, FunctionRef<void()> step);
  void on_reply(NodeId from, MessageId id, const Reply& reply, Now now);
  void tick(Now now);
  bool is_late(Now now) const;
  void on_loaded(bool ok, const KeyRef& key, const core::LocalKeyState& held,
                 std::string_view record, Round clean, const Received& then);

  uint32_t number_ = 0;
  uint32_t last_request_ = 0;
  Done done_;
  std::map<std::pair<MessageId, NodeId>, Request> requests_;
  size_t open_ = 0;         // The number of awaited() operations in progress.
  uint64_t heard_us_ = 0;   // The time of the last request or reply.
  size_t* slot_ = nullptr;  // The counter of the pool from which the transfer has a slot.
  bool wants_slot_ = false;
  bool is_running_ = false;  // True during run().
  bool has_ended_ = false;
};

}  // namespace kindred::sync
