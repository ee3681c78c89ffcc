#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>

#include "replication/atomic/leader_locator.h"
#include "replication/atomic/leader_network.h"
#include "replication/core/shard_core.h"

namespace kindred {

/// A fenced SET gets a timestamp within this window below its fence (docs/design/leader.md).
inline constexpr Stamp kFenceWindow = stamp_at_ms(100);

/// Sends this node's requests to their partitions' leaders, and retries them by id when a leader
/// changes or a message is lost.
class Forwarder {
 public:
  enum class Result : uint8_t {
    kDone,
    kReturned,  // not executed; the partition is leaderless or the key has changed its partition
    kExpired,   // not executed; no leader was found before the deadline
    kUnknown,   // it may have been executed
  };
  /// Called once, and never within submit(). `reply` is not null exactly with kDone.
  using Then = std::function<void(Result result, const ExecuteReply* reply, Now now)>;

  struct Submission {
    uint16_t partition = 0;
    /// The caller sets the operation, step, purpose, dot, replicas, synced and after.
    ExecuteRequest message;
    uint64_t deadline_us = 0;    // extended while the leader reports progress
    bool may_fall_back = false;  // it is returned as soon as the partition is leaderless
    Then then;
  };

  Forwarder(ShardCore& core, LeaderNetwork& network, LeaderLocator& locator)
      : core_(core), network_(network), locator_(locator) {}

  /// Returns the request's sequence, which a later request may name as its `after`.
  Stamp submit(Submission submission, Now now);
  void on_reply(uint16_t partition, const ExecuteReply& reply, Now now);
  /// Sends, resends or ends the partition's requests, as its route and their deadlines require.
  void review(uint16_t partition, Now now);
  void tick(Now now);
  bool needs_tick() const { return !queues_.empty(); }

 private:
  struct Request : Submission {
    LeaderLocator::Route sent_by = {};  // of the attempt in flight, if there is one
    uint64_t submitted_us = 0;
    uint64_t poll_at_us = 0;
    bool is_poll_unanswered = false;
    bool awaits_predecessor = false;  // it overtook `after` on its way to the leader

    /// Whether some attempt may have changed data.
    bool is_in_doubt() const;
    void abandon_attempt();
  };
  using Queue = std::map<Stamp, Request>;  // by sequence

  void send(uint16_t partition, Queue& queue, Request& request, const LeaderLocator::Route& route,
            Now now);
  void poll(uint16_t partition, Request& request, Now now);
  void extend_for_transfer(Request& request, Now now) const;
  void end_hopeless(uint16_t partition, Now now);
  void finish(uint16_t partition, Stamp sequence, Result result, const ExecuteReply* reply,
              Now now);
  MessageId transfer_of(const Request& request) const;

  ShardCore& core_;
  LeaderNetwork& network_;
  LeaderLocator& locator_;
  uint64_t source_ = 0;
  Stamp last_sequence_ = 0;
  std::map<uint16_t, Queue> queues_;  // by partition; none is empty
};

}  // namespace kindred
