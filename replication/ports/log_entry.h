#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <memory>
#include <vector>

#include "replication/causal/dot.h"
#include "replication/causal/value.h"
#include "replication/ports/key_holder.h"

// The contents of a partition's replicated log (docs/design/leader.md).
namespace kindred {

/// Numbers a period in which a partition has at most one leader. A partition that has never held an
/// election is in term 0.
using Term = uint64_t;
/// The position of an entry in its log. The first entry has index 1.
using LogIndex = uint64_t;

/// Identifies a log entry. Of two logs, the one whose last position is greater is more recent.
struct LogPosition {
  Term term = 0;
  LogIndex index = 0;

  friend constexpr auto operator<=>(const LogPosition&, const LogPosition&) = default;
};

/// Identifies an atomic request across retries.
struct RequestId {
  uint64_t source = 0;  // A random id for the forwarding shard, chosen each time its node starts.
  Stamp sequence = 0;   // An increasing number based on the forwarding node's clock.

  friend constexpr auto operator<=>(const RequestId&, const RequestId&) = default;
};

/// The reply to an executed request. A later leader returns it instead of executing a retry.
struct LoggedReply {
  RequestId request;
  /// The source will not retry requests on this partition with lower sequence numbers.
  Stamp finished_below = 0;
  Value outcome;  // The result of encode_outcome(), or empty if the reply was too large to keep.
};

/// The limits of what a replica remembers. It cannot tell whether a request with a sequence up to
/// `requests` was executed, or whether a SET with a timestamp up to `sets` was read by an entry.
struct HistoryHorizon {
  Stamp requests = 0;
  Stamp sets = 0;

  void raise(const HistoryHorizon& other) {
    requests = std::max(requests, other.requests);
    sets = std::max(sets, other.sets);
  }
  friend bool operator==(const HistoryHorizon&, const HistoryHorizon&) = default;
};

/// What an entry does to one key. Applying it is a merge, so it may be applied more than once.
struct KeyEffect {
  /// The key, including its database prefix. Its partition is neither stored nor sent.
  KeyHolder key;
  Value record;  // The encoded full state or delta, which owns its bytes.
  Dot highest;   // The key's highest dot after the entry is applied.
  /// Zero if `record` is a full state. Otherwise it is a delta, whose context lists the dots that
  /// were added or removed. The delta then holds all that `through.actor` did to the key after the
  /// timestamp `after`, up to `through.stamp`.
  Dot through;
  Stamp after = 0;
};

/// The approximate size of the effects in memory and on the wire.
inline size_t effect_bytes(const std::vector<KeyEffect>& effects) {
  size_t total = 0;
  for (const KeyEffect& effect : effects) {
    total += sizeof(effect) + effect.key.ref().key.size() + effect.record.size();
  }
  return total;
}

/// Identifies one attempt of a cross-partition transaction (docs/design/two-phase-commit.md).
struct TransactionId {
  uint16_t home = 0;    // The partition whose leader coordinates the transaction.
  uint64_t number = 0;  // A counter that starts at a random value in each term.

  friend constexpr auto operator<=>(const TransactionId&, const TransactionId&) = default;
};

/// A participant's promise to apply these effects if the transaction commits.
struct PrepareRecord {
  TransactionId transaction;
  std::vector<KeyEffect> effects;  // One effect for each key, sorted by key hash.
};

/// A coordinator's decision to commit. Aborts are not logged in the home partition.
struct DecisionRecord {
  TransactionId transaction;
  RequestId request;
  std::vector<uint16_t> participants;  // The partitions that have logged a PrepareRecord.
};

/// The effects and replies of a batch of requests. An entry does not change once it is in a log.
struct LogEntry {
  LogPosition position;
  Term previous_term = 0;          // The term of the preceding entry.
  bool must_sync = false;          // True if a request in the batch asked for a synced write (DW).
  std::vector<KeyEffect> effects;  // One effect for each key, sorted by key hash.
  std::vector<LoggedReply> replies;
  /// The plain SETs, written outside the log, whose values the requests read.
  std::vector<Dot> observed_sets;
  std::vector<PrepareRecord> prepared;
  /// The prepared transactions that end here. Those that commit have their effects in `effects`.
  std::vector<TransactionId> resolved;
  std::vector<DecisionRecord> decisions;

  /// The approximate size in memory and on the wire.
  size_t bytes() const {
    size_t total = sizeof(*this) + observed_sets.size() * sizeof(Dot) + effect_bytes(effects) +
                   resolved.size() * sizeof(TransactionId);
    for (const PrepareRecord& record : prepared) {
      total += sizeof(record) + effect_bytes(record.effects);
    }
    for (const DecisionRecord& record : decisions) {
      total += sizeof(record) + record.participants.size() * sizeof(uint16_t);
    }
    for (const LoggedReply& reply : replies) {
      total += sizeof(reply) + reply.outcome.size();
    }
    return total;
  }
};
using SharedEntry = std::shared_ptr<const LogEntry>;

/// The part of a log that has been dropped because a majority has durably applied it.
struct LogBase {
  LogPosition position;  // The position of the last dropped entry.
  /// The upper bound of the replies and observed SETs in all dropped entries.
  HistoryHorizon horizon;

  friend bool operator==(const LogBase&, const LogBase&) = default;
};

/// A replica's promise to accept no entries from the leaders of earlier terms.
struct TermPromise {
  Term term = 0;
  NodeId leader = 0;  // The only node that may lead in this term.
  /// The partition epoch in which the term began. The term ends when the epoch changes.
  uint64_t epoch = 0;

  friend bool operator==(const TermPromise&, const TermPromise&) = default;
};

}  // namespace kindred
