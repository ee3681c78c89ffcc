#pragma once

#include <compare>
#include <cstdint>
#include <vector>

#include "replication/ports/key_holder.h"
#include "replication/ports/log_entry.h"
#include "replication/ports/operation.h"

// What the leaders of a cross-partition transaction send each other
// (docs/design/two-phase-commit.md). Keys are full keys, and their partitions are not sent.
namespace kindred {

/// Orders the requests that compete for a lock. The smaller one is older, and goes first.
struct LockAge {
  uint64_t began = 0;
  uint16_t home = 0;

  friend constexpr auto operator<=>(const LockAge&, const LockAge&) = default;
};

/// Every step may be delivered more than once.
struct TransactionStep {
  enum class Kind : uint8_t {
    // From the coordinator to a participant:
    kLock = 0,  // lock `keys`
    kRun,       // execute the request's operation on a locked key that was not copied
    kPrepare,   // log `effects` and those of the kRun steps, and unlock the other keys
    kValidate,  // confirm the reads, discard the writes and unlock all keys
    kCommit,
    kAbort,
    // From a participant to the coordinator:
    kInquire,
    kWound,  // like kInquire; an older request waits for one of the transaction's locks
  };
  Kind kind = Kind::kLock;
  TransactionId transaction;
  uint64_t number = 0;       // counts the steps of one participant from 1, up to kValidate
  uint64_t incarnation = 0;  // from the reply to the first step
  LockAge age;
  uint64_t now_ms = 0;  // the procedure's MutationTime
  uint64_t surely_ms = 0;
  std::vector<KeyHolder> keys;
  std::vector<KeyEffect> effects;
};

/// A key that a participant has locked.
struct LockedKey {
  bool is_copied = false;
  Value record;              // owned; the encoded state if the key is copied and was ever written
  uint64_t fingerprint = 0;  // for WATCH, if the key is not copied
  uint64_t expired_ms = 0;   // the last expiry time that had passed when it was locked, or 0
};

/// Errors, and the result of kRun, are in the Outcome that accompanies this. For an inquiry, its
/// code is the error that requests get instead of waiting for the transaction's locks.
struct StepReply {
  enum class Status : uint8_t {
    kOk = 0,     // for an inquiry: the transaction is still running
    kAborted,    // the receiver has given up the transaction, or does not know it
    kCommitted,  // only for an inquiry
  };
  Status status = Status::kOk;
  // The remaining fields answer kLock.
  bool has_waited = false;  // for a lock
  uint64_t incarnation = 0;
  Dot above;                    // writes to the copies get this actor and higher timestamps
  std::vector<LockedKey> keys;  // in the order of the request
};

}  // namespace kindred
