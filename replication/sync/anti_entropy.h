#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/sync/exchange.h"

namespace kindred::sync {

/// Schedules anti-entropy exchanges. Each cycle compares every pair of a partition's replicas in
/// this site once, with limited concurrency. SiteRepair requests those between sites.
/// Explicit repair requests run first.
class AntiEntropy {
 public:
  AntiEntropy(core::ShardCore& core, replica::CatchUps& catch_ups)
      : core_(core), exchanges_(core, catch_ups) {}

  /// Starts a cycle, unless the previous one is still running.
  void start_cycle(Now now);
  /// Implements Shard::repair() by comparing the partition with all its other replicas.
  /// The results are added to `report`.
  void repair(uint16_t partition, RepairToken token, const RepairReport& report, Now now);
  /// Runs one exchange as soon as possible. `done` may be empty, and may be called within this
  /// call.
  void exchange(uint16_t partition, NodeId peer, Now now, std::function<void(bool ok)> done,
                ExchangeKind kind = ExchangeKind::kNormal);
  void tick(Now now);
  void on_peer_down(NodeId peer, Now now);
  bool active() const {
    return exchanges_.running() > 0 || exchanges_.has_ended() || !waiting_.empty();
  }

  /// Invokes `call` on the Exchanges object, and then handles the exchanges that finished.
  template <typename Step>
  void step(Now now, Step call) {
    call(exchanges_);
    resume(now);
  }

 private:
  struct Pair {
    uint16_t partition = 0;
    NodeId peer = 0;
    ExchangeKind kind = ExchangeKind::kNormal;
    friend auto operator<=>(const Pair&, const Pair&) = default;
  };
  struct Repair {
    std::function<void(const RepairReport&)> done;
    /// Exchanges up to this sequence number started before the request and do not count.
    uint64_t begun_before = 0;
    std::vector<Pair> pairs;  // The exchanges that have not finished.
    RepairReport report;
  };

  bool is_initiator(uint16_t partition, NodeId peer) const;
  void resume(Now now);
  void end_pair(const ExchangeResult& result);

  core::ShardCore& core_;
  Exchanges exchanges_;
  std::deque<Pair> waiting_;
  std::map<Pair, uint64_t> running_;  // The sequence number of each running exchange.
  uint64_t begun_ = 0;
  std::multimap<uint16_t, Repair> repairs_;  // Keyed by partition.
  bool is_cycle_ = false;
  bool has_cycle_failed_ = false;  // Whether an exchange in this cycle failed.
  uint64_t cycle_began_us_ = 0;
  uint64_t cycles_ = 0;
};

}  // namespace kindred::sync
