#pragma once

#include <map>
#include <optional>
#include <utility>

#include "replication/replica/catch_ups.h"

namespace kindred {

/// The other side of CatchUps: answers pages by a snapshot, and follows invitations.
class DifferenceAnswers {
 public:
  DifferenceAnswers(ShardCore& core, Replica& replica, KeyLoads& loads, CatchUps& catch_ups)
      : core_(core), replica_(replica), loads_(loads), catch_ups_(catch_ups) {}

  void on_fetch(NodeId from, const DifferenceFetch& message, Now now);
  /// Drops the snapshots that nobody asks for any more.
  void tick(Now now);
  bool active() const { return !served_.empty(); }

 private:
  using Asker = std::pair<NodeId, MessageId>;
  struct Served {
    std::optional<Collection> snapshot;  // nothing: it waits for a load, or for its catch-up
    DifferenceReply reply;               // what all pages say of the snapshot
    uint64_t asked_us = 0;
  };

  /// kOk, or why this copy does not compare now.
  FetchStatus check(NodeId from, const DifferenceFetch& message) const;
  void load(NodeId from, const DifferenceFetch& message, Now now);
  void answer_first(NodeId from, const DifferenceFetch& message, const HeldKey& held, Now now);
  void answer(NodeId from, const DifferenceFetch& message, Served& served, Now now);
  void tell(NodeId to, const DifferenceFetch& message, FetchStatus status);

  ShardCore& core_;
  Replica& replica_;
  KeyLoads& loads_;
  CatchUps& catch_ups_;
  std::map<Asker, Served> served_;
};

}  // namespace kindred
