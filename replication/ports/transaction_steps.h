#pragma once

#include <compare>
#include <cstdint>
#include <vector>

#include "replication/ports/key_holder.h"
#include "replication/ports/log_entry.h"
#include "replication/ports/operation.h"

// The messages between the partition leaders in a cross-partition transaction
// (docs/design/two-phase-commit.md). Keys include their database prefix, and their partitions are
// not sent.
namespace kindred {

/// Orders the requests that compete for a lock. The smaller one is older, and goes first.
struct LockAge {
  uint64_t began = 0;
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
    kPrepare,   // Log `effects` and the effects of the kRun steps, and unlock the other keys.
    kValidate,  // Confirm the reads, discard the writes and unlock all keys.
    kCommit,
    kAbort,
    // From a participant to the coordinator:
    kInquire,
    /// Like kInquire, but also reports that an older request is waiting for one of the
    /// transaction's locks.
    kWound,
  };
  Kind kind = Kind::kLock;
  TransactionId transaction;
  /// The step's sequence number at this participant, from 1. Only the kinds up to kValidate are
  /// numbered.
  uint64_t number = 0;
  /// Identifies the participant's set of locks. It comes from the reply to the first step.
  uint64_t incarnation = 0;
  LockAge age;
  /// `now_ms` and `earliest_now_ms` are the procedure's MutationTime, which decides whether keys
  /// have expired.
  uint64_t now_ms = 0;
  uint64_t earliest_now_ms = 0;
  std::vector<KeyHolder> keys;
  std::vector<KeyEffect> effects;
};

/// A key that a participant has locked.
struct LockedKey {
  bool is_copied = false;
  /// The owned, encoded state, if the key is copied to the coordinator and was ever written.
  Value record;
  uint64_t fingerprint = 0;  // The version fingerprint for WATCH, if the key is not copied.
  uint64_t expired_ms = 0;  // The latest expiry time that had passed when the key was locked, or 0.
};

/// The reply to a TransactionStep. Errors and the result of kRun are in the accompanying Outcome.
/// For an inquiry, the Outcome's code is the error that requests get instead of waiting for the
/// transaction's locks.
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
  Dot above;  // Writes to the copied keys must use this actor and higher timestamps.
  std::vector<LockedKey> keys;  // The locked keys, in the order of the request.
};

}  // namespace kindred
