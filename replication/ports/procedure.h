#pragma once

#include <cstdint>
#include <span>

#include "replication/ports/operation.h"

// The interface between a partition's leader and the scripts and transactions that it executes
// (docs/design/leader.md). Everything here runs on the thread of the partition's shard.
namespace kindred {

/// Gives a running script or transaction access to keys in any partition. It sees the writes of all
/// earlier requests as well as its own. Key names include their database prefix. Opening a key
/// locks it until the procedure ends.
class ProcedureKeys {
 public:
  virtual ~ProcedureKeys() = default;

  /// Locks and loads a key, and returns true if it is ready. After a false result the procedure may
  /// open further keys, but must then return Status::kWaitsForKeys and open them all again when it
  /// is resumed. If a key is unavailable, the leader destroys the procedure and fails its request.
  [[nodiscard]] virtual bool open(const KeyRef& key) = 0;
  /// Must be called before run(). It returns false while another thread or another leader computes
  /// the operation. The procedure must then return Status::kWaitsForKeys, and continue with the
  /// same operation when it is resumed. After a true result, it must call run() next.
  [[nodiscard]] virtual bool precompute(const Operation& operation) = 0;
  /// Executes a kRead, kSet, kModify, kPut or kRemove on an open key. The outcome owns its values.
  /// The versions that it reports do not change at commit, so they can be used in the reply. An
  /// operation that fails changes nothing.
  virtual Outcome run(const Operation& operation) = 0;
  /// Returns a hash of the key's current version, which WATCH uses to detect changes (see
  /// version_fingerprint()). The key must be open and not yet written by this procedure.
  virtual uint64_t fingerprint(const KeyRef& key) = 0;
  /// Returns the time against which TTLs are checked, in Unix milliseconds. It does not advance
  /// while the procedure runs.
  virtual uint64_t now_ms() const = 0;
  /// Whether the procedure spans partitions and has had to wait for a lock or to restart.
  virtual bool is_contended() const = 0;
  /// Whether the procedure is a blocking command that has found nothing before.
  virtual bool has_waited() const { return false; }
};

/// A procedure's place in its connection's pipeline (see colocation::ProcedureOrder).
struct ProcedurePosition {
  uint64_t id = 0;  // It is 0 for a procedure that is in no pipeline.
  /// The id of the connection's previous procedure with the same home, or 0 if none is in flight.
  /// The leader runs this one only if it has completed that one.
  uint64_t predecessor = 0;
  /// Whether every earlier unanswered command of the connection is in the chain of predecessors.
  /// Only then can the procedure use undeclared groups without overtaking one of those commands.
  bool is_ordered = true;
};

/// A script, a transaction or a multi-key command, made by ShardPorts::make_procedure(). The leader
/// may destroy it between any two calls and make it again, even after it has ended. It must
/// therefore have no effects except through ProcedureKeys and its outcome, and it must not call the
/// shard. Several procedures of a partition may be in progress at once.
class Procedure {
 public:
  enum class Status : uint8_t {
    kWaitsForKeys,  // The leader resumes the procedure when its keys are ready.
    /// The leader resumes the procedure after any Shard::wake_procedure() for its partition.
    kSuspended,
    /// The procedure lacks a resource. The leader unlocks its keys and recreates it shortly.
    kRetry,
    kCommit,    // The procedure has finished. Its writes and its outcome are logged.
    kRollback,  // The procedure has finished. Its writes are discarded and its outcome is returned.
    /// Like kRollback, but the client's node may run the commands again. The procedures that follow
    /// in the pipeline are therefore given back too.
    kGiveBack,
  };

  virtual ~Procedure() = default;

  /// Returns the keys that are known before the procedure runs, which may be in any partition. The
  /// leader locks and loads them before the first resume(). The views are valid as long as the
  /// procedure.
  virtual std::span<const KeyRef> declared_keys() const = 0;
  /// Starts or continues the procedure. When it has finished, it sets `outcome`, which must
  /// own its values.
  [[nodiscard]] virtual Status resume(ProcedureKeys& keys, Outcome* outcome) = 0;
  virtual ProcedurePosition position() const { return {}; }
  /// Whether the procedure sees expired keys and fields as live, and may store past expiry times.
  virtual bool ignores_expiry() const { return false; }
  /// Returns false if the finished procedure has read data without locks, as KEYS does.
  virtual bool is_isolated() const { return true; }
  /// Ends the procedure instead of resume(), because it would overtake an earlier command. It sets
  /// `outcome` so that the client's node sends it again. Only a procedure in a pipeline needs this.
  virtual void give_back(Outcome* /*outcome*/) {}
  /// Returns kOk while other requests should wait for this procedure. Otherwise they fail with the
  /// returned code (Redis's BUSY).
  virtual OutcomeCode busy_error() const { return OutcomeCode::kOk; }
};

}  // namespace kindred
