#pragma once

#include <cstdint>
#include <memory>
#include <optional>

#include "replication/atomic/decisions.h"
#include "replication/atomic/remote_keys.h"
#include "replication/atomic/staged_transaction.h"
#include "replication/ports/procedure.h"

namespace kindred {

/// One attempt to execute a procedure at the leader of its home partition. It locks the keys, runs
/// the procedure, collects the participants' votes and adds the result to the open batch
/// (docs/design/two-phase-commit.md). Destroying it earlier aborts it.
class ProcedureAttempt final : private ProcedureKeys {
 public:
  enum class Progress : uint8_t {
    kWaiting,
    kEnded,    // see outcome()
    kWounded,  // it should be repeated at once
    kRetry,    // it should be repeated a little later
    kFailed,   // outcome() is an error, but a later attempt may succeed
  };

  /// `request` outlives this object. Its W is raised to that of each key that is written.
  ProcedureAttempt(TermState& term, ExecuteRequest& request, std::unique_ptr<Procedure> procedure,
                   const LockAge& age, bool was_wounded);

  /// Must not be called again after it has returned anything but kWaiting.
  [[nodiscard]] Progress advance(Decisions& decisions, Now now);
  Outcome& outcome() { return outcome_; }
  LockOwner& locks() { return locks_; }
  /// Null while the procedure has stayed in its home partition.
  const RemoteKeys* remote() const { return remote_.get(); }

 private:
  enum class Phase : uint8_t { kNew, kLocking, kRunning, kEncoding, kPreparing };

  bool open(const KeyRef& key) override;
  bool precompute(const Operation& operation) override;
  Outcome run(const Operation& operation) override;
  uint64_t fingerprint(const KeyRef& key) override;
  uint64_t now_ms() const override { return staged_.time().now_ms; }
  bool is_contended() const override;

  bool is_at_participant(const KeyRef& key) { return remote_ != nullptr && remote_->use(key); }
  // These return nothing if the attempt can go on.
  std::optional<Progress> await_keys(Now now);
  std::optional<Progress> step(Decisions& decisions, Now now);
  std::optional<Progress> resume();
  std::optional<Progress> send_prepares();
  void raise_write_quorum(const KeyRef& key);
  void decide(Decisions& decisions);

  TermState& term_;
  ExecuteRequest& request_;
  const LockAge age_;
  const bool was_wounded_;
  LockOwner locks_;
  StagedTransaction staged_;
  std::unique_ptr<RemoteKeys> remote_;
  std::optional<EffectEncoder> encoder_;
  std::unique_ptr<Procedure> procedure_;
  Phase phase_ = Phase::kNew;
  std::optional<uint64_t> suspended_at_;  // a value of TermState::procedure_wakes
  bool commits_ = false;
  size_t written_bytes_ = 0;
  Outcome outcome_;
};

/// Locking or preparing very many keys delays heartbeats. This makes all nodes use their longer
/// timeouts meanwhile, so that they do not depose the coordinator. `procedure` may be null.
void announce_if_large(ShardCore& core, const Procedure* procedure);

}  // namespace kindred
