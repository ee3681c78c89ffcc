#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "replication/atomic/term_state.h"

namespace kindred {

/// The transactions that this coordinator has decided to commit, until all their participants have
/// committed too (docs/design/two-phase-commit.md).
class Decisions {
 public:
  explicit Decisions(TermState& term) : term_(term) {}

  /// Takes over the decisions of earlier terms, which must all be committed in the log.
  void restore();
  /// Adds the record to the open batch. `request` supplies W and DW.
  void add(DecisionRecord record, const ExecuteRequest& request);
  /// Sends the commit steps that are due, and logs the records up to `relog_through` again.
  void run(LogIndex relog_through, Now now);

  bool empty() const { return decisions_.empty(); }
  bool contains(const TransactionId& id) const { return decisions_.contains(id); }
  /// Whether the reply should wait, because participants are committing and none has failed to.
  bool delays(const RequestId& request) const { return delayed_.contains(request); }
  bool delays_any() const { return !delayed_.empty(); }
  /// Whether the request may have committed at fewer than W replicas of some participant.
  bool may_lack_replicas(const RequestId& request) const {
    return request.sequence <= unconfirmed_;
  }

 private:
  struct Decision {
    DecisionRecord record;  // lists the participants that have not committed yet
    LogIndex logged_in = 0;
    std::vector<uint16_t> unsent;  // those of them without a step in flight
    uint8_t replicas = 0;
    uint8_t synced = 0;
    uint64_t retry_at_us = 0;
  };

  Decision& track(const DecisionRecord& record, LogIndex index);
  void send_commit(const Decision& decision, uint16_t participant);
  void on_reply(const TransactionId& id, uint16_t participant, const ExecuteReply& reply, Now now);

  TermState& term_;
  std::map<TransactionId, Decision> decisions_;
  std::set<RequestId> delayed_;
  Stamp unconfirmed_ = 0;  // the last request for which a participant did not confirm W
  CallbackGuard guard_;
};

}  // namespace kindred
