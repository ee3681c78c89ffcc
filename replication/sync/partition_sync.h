#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "replication/base/timing.h"
#include "replication/replica/key_sync.h"
#include "replication/sync/transfer.h"

namespace kindred::sync {

/// How often a bootstrap or handoff that is stuck looks for a way to go on.
inline constexpr uint64_t kStuckPollUs = timing::kUrgentResendUs;

/// The progress of a bootstrap or handoff.
struct SyncProgress {
  NodeId source = 0;  // The node that a bootstrap is reading from, or 0.
  uint64_t keys = 0;
  uint64_t bytes = 0;
};

/// Runs all of a shard's transfers of partitions, and limits how many run at once. It makes single
/// attempts. The policies in this folder decide which transfers are needed and when to repeat them.
/// See docs/design/repair.md.
class PartitionSync {
 public:
  /// The arguments must outlive this object.
  PartitionSync(core::ShardCore& shard, replica::Replica& local, replica::KeySync& keys)
      : core_(shard),
        replica_(local),
        key_sync_(keys),
        last_number_(static_cast<uint32_t>(shard.config.id_seed)) {}

  /// Starts a transfer. `done` is called once, possibly within this call.
  void start(std::shared_ptr<Transfer> transfer, Transfer::Done done, Now now);
  /// Returns whether a transfer that started now would get a slot.
  bool has_slot(Reason reason, NodeId peer = 0) const;
  /// Runs an Exchange that begins after this call. Equal requests that are waiting share one.
  /// `done` is called once, possibly within this call.
  void exchange(uint16_t partition, NodeId peer, Reason reason, Transfer::Done done, Now now);
  /// While this is set, exchanges with other sites do not start for Reason::kLeader.
  void postpone_remote_leaders(bool postpones) { postpones_ = postpones; }

  /// Returns whether a transfer has issued this message id.
  static bool has_issued(MessageId id) {
    const core::IdKind kind = core::TableId::kind_of(id);
    return kind >= core::IdKind::kBootstrap && kind <= core::IdKind::kExchangedKey;
  }
  void on_reply(NodeId from, MessageId id, const Transfer::Reply& reply, Now now);
  void on_peer_down(NodeId peer, Now now);
  void tick(Now now);
  bool active() const { return !transfers_.empty() || !waiting_.empty(); }

  core::ShardCore& core() { return core_; }
  replica::Replica& replica() { return replica_; }
  replica::KeySync& key_sync() { return key_sync_; }

 private:
  friend class Transfer;
  struct Request {
    Reason reason = Reason::kPeriodic;
    uint16_t partition = 0;
    NodeId peer = 0;
    friend auto operator<=>(const Request&, const Request&) = default;
  };

  bool uses_wan_slot(Reason reason, NodeId peer) const;
  bool grant_slot(Transfer& transfer);
  bool is_full(Reason reason) const;
  bool may_start(const Request& request) const;
  void start_exchange(const Request& request, std::vector<Transfer::Done> callbacks, Now now);
  void on_ended(const std::shared_ptr<Transfer>& transfer, Now now);
  void schedule(Now now);
  std::vector<std::shared_ptr<Transfer>> running() const;

  core::ShardCore& core_;
  replica::Replica& replica_;
  replica::KeySync& key_sync_;
  /// It starts at a different value after each restart, so that old replies match no request.
  uint32_t last_number_;
  std::map<uint32_t, std::shared_ptr<Transfer>> transfers_;  // By number.
  std::map<Request, std::vector<Transfer::Done>> waiting_;   // The exchanges yet to start.
  std::array<std::set<Request>, kReasons> exchanges_;        // The running ones, by reason.
  /// The slots in use, by ReasonRules::pool and uses_wan_slot().
  std::array<std::array<size_t, 2>, kReasons> slots_{};
  bool postpones_ = false;
  bool is_scheduling_ = false;
  bool must_schedule_ = false;
};

}  // namespace kindred::sync
