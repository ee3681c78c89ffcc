#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "replication/ring/ring.h"
#include "server/worker/node_shared.h"

namespace kindred::node {

/// The interface through which KeyCounts reaches the cluster. Implementations must not call back
/// into KeyCounts synchronously.
class KeyCountPorts {
 public:
  virtual ~KeyCountPorts() = default;
  /// Returns the partition's live replicas in order of preference.
  virtual std::vector<NodeId> reachable_replicas(uint16_t partition) = 0;
  virtual bool is_node_reachable(NodeId node) = 0;
  /// Asks a node to count its live keys in `partitions`. The reply, if any, goes to
  /// KeyCounts::answered().
  virtual void ask_count(NodeId holder, uint64_t query_id, DatabaseId database,
                         std::vector<uint16_t> partitions) = 0;
  virtual void counted(worker::Requester requester, uint64_t keys) = 0;
  /// Reports a failure. `error` is an error reply without the leading '-'.
  virtual void count_failed(worker::Requester requester, std::string_view error) = 0;
};

/// Implements DBSIZE by adding up the live keys of one replica of each partition. If a node goes
/// down or does not answer within half the timeout, other replicas are asked instead. If a
/// partition cannot be counted in time, the result is an error rather than a partial count. This
/// class is not thread-safe.
class KeyCounts {
 public:
  /// `ports` must outlive this object.
  explicit KeyCounts(KeyCountPorts& ports) : ports_(ports) {}

  /// `quorums` holds, for each partition, how many of its replicas must be reachable. With fewer,
  /// the others could be accepting writes, so the count fails as a scan would.
  void begin(worker::Requester requester, DatabaseId database, std::vector<uint8_t> quorums,
             uint32_t timeout_ms, uint64_t now_us);
  /// `keys` is nullopt if the node is still copying or counting its keys. The next tick() then asks
  /// another replica, or the same one again, for up to its `counting_wait_us` in total.
  void answered(uint64_t query_id, std::optional<uint64_t> keys);
  static constexpr uint64_t kCountingWaitUs = 60'000'000;
  /// Checks for timeouts. Call this regularly unless idle() is true.
  void tick(uint64_t now_us, uint64_t counting_wait_us = kCountingWaitUs);
  bool idle() const { return counts_.empty(); }

 private:
  struct Query {
    NodeId holder = 0;
    std::vector<uint16_t> partitions;
  };
  struct Count {
    worker::Requester requester;
    DatabaseId database = 0;
    std::vector<uint8_t> quorums;
    uint64_t keys = 0;
    uint32_t timeout_ms = 0;
    /// The time at which unanswered queries are redirected to other replicas.
    uint64_t retry_at_us = 0;
    uint64_t deadline_us = 0;
    std::map<uint64_t, Query> open;
    std::set<NodeId> unresponsive;
    std::set<NodeId> counting;        // The nodes that have answered that they are still counting.
    std::vector<uint16_t> postponed;  // The partitions that those nodes were asked for.
    uint64_t began_us = 0;

    void restart_timeout(uint64_t now_us);
  };
  using CountMap = std::map<uint64_t, Count>;

  bool ask(Count& count, const std::vector<uint16_t>& partitions);
  NodeId holder_of(const Count& count, uint16_t partition);
  bool ask_others(Count& count, const std::set<NodeId>& unresponsive);
  CountMap::iterator fail(CountMap::iterator at, std::string_view error);

  KeyCountPorts& ports_;
  CountMap counts_;
  uint64_t last_number_ = 0;
};

}  // namespace kindred::node
