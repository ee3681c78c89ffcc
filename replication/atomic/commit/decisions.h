#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "replication/atomic/execution/term_state.h"

namespace kindred::atomic {

/// Tracks the cross-group transactions that this leader, as their coordinator, has decided to
/// commit, until all their participants have committed too (docs/design/transactions.md).
class Decisions {
 public:
  explicit Decisions(TermState& term) : term_(term) {}

  /// Takes over the commit decisions that earlier leaders left in the log. Call it only after all
  /// entries of earlier terms are committed.
  void restore();
  /// Adds a commit decision to the batch for the next log entry. The participants will commit with
  /// the write quorum (W and DW) of `request`.
  void add(DecisionRecord record, const ExecuteRequest& request);
  /// Tells participants to commit once the decision is durable, and retries failed messages.
  /// Decisions at log indexes up to `relog_through` are appended again, so that the old entries can
  /// be truncated.
  void run(LogIndex relog_through, Now now);

  bool empty() const { return decisions_.empty(); }
  bool contains(const TransactionId& id) const { return decisions_.contains(id); }
  /// Returns true if the client's reply must wait because participants are still committing. The
  /// wait ends early if one of them cannot be reached.
  bool delays(const RequestId& request) const { return delayed_.contains(request); }
  bool delays_any() const { return !delayed_.empty(); }
  /// Returns true if some participant may have stored the request's writes on fewer than W
  /// replicas.
  bool may_lack_replicas(const RequestId& request) const {
    return request.sequence <= unconfirmed_;
  }

 private:
  struct Decision {
    DecisionRecord record;  // The decision. Participants are removed from its list as they commit.
    LogIndex logged_in = 0;
    /// The participants to which a commit message must be sent or resent.
    std::vector<uint16_t> unsent;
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
  /// The highest sequence number of a request for which a participant did not confirm that W
  /// replicas stored the commit.
  Stamp unconfirmed_ = 0;
  CallbackGuard guard_;
};

}  // namespace kindred::atomic
