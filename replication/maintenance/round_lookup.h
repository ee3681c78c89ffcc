#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <utility>

#include "replication/core/shard_core.h"

namespace kindred::maintenance {

/// Asks peers for the number of a partition's latest tombstone cleanup round (see Reaper) when this
/// node does not know it, for example because its replica is new. The replica needs the number to
/// reject data that was deleted before that cleanup.
class RoundLookup {
 public:
  /// `next_id` supplies request ids.
  RoundLookup(core::ShardCore& core, std::function<uint64_t()> next_id)
      : core_(core), next_id_(std::move(next_id)) {}

  /// Sends the requests, and abandons earlier ones. Call this when replicas are added.
  void request_unknown(Now now);
  /// Sends only the requests that are not in flight. Call this when a peer comes up.
  void request_missing(Now now);
  /// Makes the next tick call request_unknown().
  void note_unknown() {
    has_unknown_ = true;
    retry_at_us_ = 0;
  }
  /// Returns false if the reply does not belong to a request of this class.
  [[nodiscard]] bool on_reply(const RoundReply& reply, Now now);
  void tick(Now now);
  bool active() const { return has_unknown_; }

 private:
  void request_current_round(uint16_t partition);
  void on_current_round(uint16_t partition, const RoundReply& reply);

  core::ShardCore& core_;
  std::function<uint64_t()> next_id_;
  bool has_unknown_ = false;
  uint64_t retry_at_us_ = 0;
  std::map<uint64_t, uint16_t> requests_;  // Maps request ids to partitions.
};

}  // namespace kindred::maintenance
