#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <memory>
#include <vector>

#include "replication/causal/dot.h"
#include "replication/causal/value.h"
#include "replication/ports/key_holder.h"

// The contents of a log group's replicated log (docs/design/leader.md).
namespace kindred {

/// A Raft term: the number of a period in which a group has at most one leader. A group
/// that has never held an election is in term 0.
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
  /// The sender will not retry its requests on this log with lower sequence numbers, so their
  /// saved replies can be dropped.
  Stamp finished_below = 0;
  Value outcome;  // From encode_logged_reply(), or empty if the reply was too large to keep.
};

/// The change that a log entry makes to one key. It is merged into the stored state, so applying it
/// twice is harmless.
struct KeyEffect {
  /// The key, including its database prefix. Its partition is neither stored nor sent.
  KeyHolder key;
  /// The encoded full state or delta, which owns its bytes. It is empty if fragments carry it.
  Value record;
  Dot highest;  // The id of the key's newest version after the entry is applied.
  /// If `record` is a full state, `through` is zero. Otherwise `record` is a delta with all changes
  /// that the writer `through.actor` made to the key at timestamps in (`after`, `through.stamp`].
  /// The delta's context lists the versions that were added or removed.
  Dot through;
  Stamp after = 0;
  /// For a delta, the locators of the removed elements (see Collection::join()). It may be empty.
  Value locators = {};
  /// If the key is paged, the number of versions and dots in `record`, and otherwise 0. Replicas
  /// decode a record with many in the background.
  uint64_t versions = 0;

  /// Returns true for a key that a prepared transaction has locked without writing it.
  bool is_lock() const { return highest.is_zero() && record.size() == 0; }
};

/// Whether the effects are sorted by key hash, with one effect for each key.
inline bool are_sorted(const std::vector<KeyEffect>& effects) {
  const auto is_misplaced = [](const KeyEffect& first, const KeyEffect& second) {
    return first.key.hash() != second.key.hash() ? first.key.hash() > second.key.hash()
                                                 : first.key.ref().key == second.key.ref().key;
  };
  return std::ranges::adjacent_find(effects, is_misplaced) == effects.end();
}

/// The approximate size of the effects in memory and on the wire.
inline size_t effect_bytes(const std::vector<KeyEffect>& effects) {
  size_t total = 0;
  for (const KeyEffect& effect : effects) {
    total += sizeof(effect) + effect.key.ref().key.size() + effect.record.size() +
             effect.locators.size();
  }
  return total;
}

/// Identifies one attempt of a cross-group transaction (docs/design/transactions.md).
struct TransactionId {
  uint16_t home = 0;    // The group whose leader coordinates the transaction.
  uint64_t number = 0;  // A counter that starts at a random value in each term.

  friend constexpr auto operator<=>(const TransactionId&, const TransactionId&) = default;
};

/// A participant's promise to apply these effects if the transaction commits.
struct PrepareRecord {
  TransactionId transaction;
  /// One effect for each locked key, sorted by key hash. See KeyEffect::is_lock().
  std::vector<KeyEffect> effects;
};

/// A coordinator's decision to commit a transaction. Coordinators do not log aborts.
struct DecisionRecord {
  TransactionId transaction;
  RequestId request;
  std::vector<uint16_t> participants;  // The groups that have logged a PrepareRecord.
};

/// An entry's share of a large write. The write's large records travel in pieces, over a run of
/// consecutive entries. The last entry of the run has no piece. It holds the write's effects, in
/// which those records are empty.
struct Fragment {
  bool continues = false;  // True if the preceding entry belongs to the same run.
  bool has_more = false;   // True in all entries of a run except the last.
  uint64_t record_bytes = 0;
  uint64_t offset = 0;  // The position of `bytes` in their record.
  Value bytes = {};     // It may be empty.
  /// The whole record, which saves the leader from assembling it. It is neither stored nor sent.
  Value record = {};

  bool is_in_run() const { return continues || has_more; }
};

/// The bytes of a log entry. The leader produces them once, and the same bytes are sent to every
/// follower and stored by every replica (docs/design/formats.md).
struct EncodedEntry {
  Value fields;
  std::vector<Value> large_values;  // These are kept apart, so that they are never copied.
};

/// The effects and replies of a batch of requests. An entry does not change once it is in a log.
struct LogEntry {
  LogPosition position;
  Term previous_term = 0;  // The term of the preceding entry.
  /// True if a request in the batch requires a sync to disk (its DW option).
  bool must_sync = false;
  std::vector<KeyEffect> effects;  // One effect for each key, sorted by key hash.
  std::vector<LoggedReply> replies;
  std::vector<PrepareRecord> prepared;
  /// The prepared transactions that this entry commits or aborts. The writes of the committed ones
  /// are in `effects`.
  std::vector<TransactionId> resolved;
  std::vector<DecisionRecord> decisions;
  Fragment fragment;
  /// The fields above in encoded form, which the effects point into. See atomic::seal_entry().
  EncodedEntry encoded = {};

  /// The approximate size in memory and on the wire.
  size_t bytes() const {
    size_t total = sizeof(*this) + effect_bytes(effects) + resolved.size() * sizeof(TransactionId) +
                   fragment.bytes.size();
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
  /// The highest request sequence number recorded in any dropped entry.
  Stamp horizon = 0;

  friend bool operator==(const LogBase&, const LogBase&) = default;
};

/// A replica's promise to accept no entries from the leaders of earlier terms.
struct TermPromise {
  Term term = 0;
  NodeId leader = 0;  // The only node that may lead in this term.
  /// The group's configuration version (Epoch) when the term began. The term ends when that
  /// version changes.
  uint64_t epoch = 0;

  friend bool operator==(const TermPromise&, const TermPromise&) = default;
};

}  // namespace kindred
