#pragma once

#include <array>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "replication/core/key_loads.h"
#include "replication/core/op_table.h"
#include "replication/core/shard_core.h"
#include "replication/replica/kept_write.h"
#include "replication/replica/late_writes.h"
#include "replication/replica/look_turns.h"
#include "replication/replica/proposals.h"
#include "replication/replica/replica.h"

namespace kindred {

/// Serves what coordinators of read-modify-writes on other nodes ask of this node's copies: looks,
/// and the writes that follow them (docs/design/read-modify-writes.md).
class LookReplica {
 public:
  LookReplica(ShardCore& core, Replica& replica, KeyLoads& loads, LookTurns& turns,
              CatchUps& catch_ups);

  void on_look(NodeId from, const Look& message, Now now);
  void on_write(NodeId from, const LookedWrite& message, Now now);
  void on_proposal(NodeId from, const Proposal& message, Now now);
  void on_stored(uint64_t id, bool ok, Now now);
  /// Changes that wait for what they change.
  LateWrites& late_writes() { return late_; }
  const LateWrites& late_writes() const { return late_; }
  Proposals& proposals() { return proposals_; }
  const Proposals& proposals() const { return proposals_; }
  size_t in_flight() const { return writes_.size() + proposals_.size(); }

 private:
  /// A look without its keys.
  struct Asked {
    NodeId from = 0;
    MessageId id = 0;
    Epoch epoch = 0;
    Dot dot;
    Stamp gap = 0;
    uint64_t came_us = 0;
    bool is_loan = false;
    boost::container::small_vector<Digest, 1> digests;
  };
  /// A write that waits for the engine.
  struct Writing {
    uint64_t id = 0;
    NodeId from = 0;
    KeptWrite kept;    // until it is stored
    ReplicateAck ack;  // as it is being stored
    Dot agreed;        // zero: the write was not voted on
    uint16_t partition = 0;
    size_t stores_left = 0;
    void reset() { stores_left = 0; }
    void let_go() { kept.let_go(); }
  };

  void wait_for_turn(const Asked& asked, KeyLoads::Keys keys, Now now);
  void look(const Asked& asked, KeyLoads::Keys keys, Now now);
  void answer(const Asked& asked, LoadStatus status, KeyLoads::Keys keys, std::span<HeldKey> held,
              Now now);
  void refuse(NodeId to, MessageId id, FetchStatus status);
  [[nodiscard]] ReplicateAck check(NodeId from, const LookedWrite& message);
  [[nodiscard]] bool may_store(NodeId from, const LookedWrite& message);
  void recall(NodeId from, const Proposal& message, Now now);
  void store_agreed(const Proposals::Write& write, Now now);
  void store(NodeId from, const LookedWrite& message, KeyLoads::Keys keys, std::span<HeldKey> held,
             Now now);
  bool came_before(NodeId from, MessageId offer);
  bool is_storing(NodeId from, MessageId id) const;
  void end(Writing& writing, Now now);
  void acknowledge(NodeId to, const ReplicateAck& ack) {
    if (to != core_.self) {
      core_.ports.send(to, ack);
    }
  }
  /// Where the engine was not even given the write. kFailed would leave an offer in doubt.
  static AckStatus unable_status(const LookedWrite& write) {
    return write.is_offer ? AckStatus::kOverloaded : AckStatus::kFailed;
  }
  void fail(NodeId to, const LookedWrite& write) {
    ReplicateAck ack;
    ack.id = write.id;
    ack.status = unable_status(write);
    acknowledge(to, ack);
  }

  ShardCore& core_;
  Replica& replica_;
  KeyLoads& loads_;
  LookTurns& turns_;
  OpTable<Writing> writes_;
  LateWrites late_;
  Proposals proposals_;
  std::array<std::pair<NodeId, MessageId>, 64> last_offers_{};
  size_t offers_ = 0;  // so far
};

}  // namespace kindred
