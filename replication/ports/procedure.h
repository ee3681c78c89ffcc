#pragma once

#include <cstdint>
#include <span>

#include "replication/ports/operation.h"

// The interface between a partition's leader and the scripts and transactions that it executes
// (docs/design/leader.md). Everything here runs on the thread of the partition's shard.
namespace kindred {

/// The keys of one partition as a running procedure sees them: the effects of all earlier requests
/// and its own. Keys are full keys. No other request of the partition runs until the procedure
/// ends.
class ProcedureKeys {
 public:
  enum class Access : uint8_t {
    kOpen,     // the key may be used until the procedure ends
    kLoading,  // the procedure must return Status::kWaitsForKeys and then open the key again
    kOutside,  // the key belongs to another partition
  };

  virtual ~ProcedureKeys() = default;

  /// Several keys may be loading at once. If a key cannot be loaded, the leader destroys the
  /// procedure and fails its request.
  [[nodiscard]] virtual Access open(const KeyRef& key) = 0;
  /// May be called before run(). It returns false while another thread computes an operation on
  /// large values. The procedure must then return Status::kWaitsForKeys, and continue with the same
  /// operation when it is resumed.
  [[nodiscard]] virtual bool precompute(const Operation& /*operation*/) { return true; }
  /// Executes a kRead, kSet, kModify, kPut or kRemove on an open key. The outcome owns its values,
  /// and its dots and contexts are final. An operation that fails changes nothing.
  virtual Outcome run(const Operation& operation) = 0;
  /// The version fingerprint of an open key, as witness() computes it for WATCH.
  virtual uint64_t fingerprint(const KeyRef& key) = 0;
  /// The time by which keys expire, in Unix milliseconds. It is constant during a procedure.
  virtual uint64_t now_ms() const = 0;
};

/// A script, a transaction or a multi-key command, made by ShardPorts::make_procedure(). The leader
/// may destroy it between any two calls, and its writes may fail to commit. It must therefore have
/// no effects except through ProcedureKeys and its outcome, and it must not call the shard.
class Procedure {
 public:
  enum class Status : uint8_t {
    kWaitsForKeys,  // the leader resumes it when the keys that were loading are ready
    kSuspended,     // the leader resumes it after the driver calls Shard::wake_procedure()
    kCommit,        // it has ended; its writes and its outcome are logged
    kRollback,      // it has ended; its writes are discarded and its outcome is returned
  };

  virtual ~Procedure() = default;

  /// The keys that are known in advance. The leader loads them while other requests execute. The
  /// procedure still has to open them. The views live as long as the procedure.
  virtual std::span<const KeyRef> declared_keys() const = 0;
  /// Starts or continues. With kCommit and kRollback it sets `outcome`, which must own its values.
  [[nodiscard]] virtual Status resume(ProcedureKeys& keys, Outcome* outcome) = 0;
  /// kOk while other requests should wait for this procedure. Otherwise they fail with this code
  /// (Redis's BUSY).
  virtual OutcomeCode busy_error() const { return OutcomeCode::kOk; }
};

}  // namespace kindred
