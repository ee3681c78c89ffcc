#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <vector>

#include "replication/base/request_tag.h"
#include "replication/causal/context.h"
#include "replication/ports/blocking.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/log_entry.h"

// The messages between the leaders in a cross-group transaction
// (docs/design/transactions.md). Keys include their database prefix, and their partitions are
// not sent.
namespace kindred {

/// The priority of a request that competes for a lock. A smaller value means an older request,
/// which gets the lock first.
struct LockAge {
  static constexpr uint64_t kPerMs = uint64_t{1} << 22;
  /// The values of `began` below this belong to blocked clients whose turn has come.
  static constexpr uint64_t kBlockedMax = uint64_t{1} << 56;

  uint64_t began = 0;  // The cluster time in milliseconds, times kPerMs, plus a counter.
  uint16_t home = 0;

  friend constexpr auto operator<=>(const LockAge&, const LockAge&) = default;
};

/// One message of the two-phase commit protocol. It may be delivered more than once.
struct TransactionStep {
  enum class Kind : uint8_t {
    // From the coordinator to a participant:
    kLock = 0,  // Lock `keys`.
    /// Execute the request's operation on a locked key that was not copied to the coordinator.
    kRun,
    /// Log the writes in `effects` and those of earlier kRun messages without applying them, and
    /// the locks of all other keys.
    kPrepare,
    /// Confirm that the locks were held throughout, so the reads are valid. Then discard any writes
    /// and unlock all keys.
    kValidate,
    kCommit,
    kAbort,
    // From a participant to the coordinator:
    kInquire,
    /// Like kInquire, but also reports that an older request is waiting for one of the
    /// transaction's locks.
    kWound,
    // Between the leaders of a blocked client's keys, outside any transaction:
    kRecall,   // Asks a home to restore its clients' places in the group `transaction.home`.
    kCall,     // Tells the client's home that a key has been reserved for it.
    kEndWait,  // The client of the home `transaction.home` no longer waits.
  };
  Kind kind = Kind::kLock;
  TransactionId transaction;
  /// The sequence number of this message among those that the transaction sends to this
  /// participant, starting at 1. It is set only for kLock, kRun, kPrepare and kValidate.
  uint64_t number = 0;
  /// The id that the participant returned for the first kLock. A mismatch shows that the
  /// participant has lost the transaction's locks since then.
  uint64_t incarnation = 0;
  LockAge age;
  uint64_t now_ms = 0;  // The procedure's time, which decides whether keys have expired.
  std::vector<KeyHolder> keys;
  std::vector<KeyEffect> effects;
  RequestTag tag = 0;  // The tag of the procedure.
  /// With kPrepare or kValidate, a client that has found nothing in `keys`, and now waits for them.
  std::optional<BlockedClient> blocked = {};
};

/// A key that a participant has locked.
struct LockedKey {
  bool is_copied = false;
  /// The key's encoded state, which owns its bytes. It is empty if `is_copied` is false or the key
  /// was never written.
  Value record;
  /// A hash of the key's version for WATCH. It is set only if `is_copied` is false.
  uint64_t fingerprint = 0;
  CausalContext context = {};  // The key's context. It is set only if `is_copied` is false.
  uint64_t expires_ms = 0;     // Its next expiry time, under the same condition.
  /// When the coordinator writes to its copy, it must use this dot's actor (writer id) and a higher
  /// timestamp.
  Dot above = {};
};

/// The reply to a two-phase commit message. Errors and the result of kRun are in
/// ExecuteReply::outcome. If the outcome of an inquiry holds an error, such as BUSY, the
/// participant returns that error to requests that would otherwise wait for the transaction's
/// locks.
struct StepReply {
  enum class Status : uint8_t {
    kOk = 0,     // The step succeeded or, for an inquiry, the transaction is still running.
    kAborted,    // The receiver has aborted the transaction or does not know it.
    kCommitted,  // The transaction has committed. Only an inquiry gets this reply.
  };
  Status status = Status::kOk;
  // The remaining fields answer kLock.
  bool has_waited = false;  // True if the step had to wait for a lock.
  uint64_t incarnation = 0;
  std::vector<LockedKey> keys;  // The locked keys, in the order of the request.
};

}  // namespace kindred
