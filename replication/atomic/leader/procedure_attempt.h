#pragma once

#include <boost/container/flat_set.hpp>
#include <cstdint>
#include <memory>
#include <optional>

#include "replication/atomic/commit/coordinator.h"
#include "replication/atomic/commit/staged_transaction.h"
#include "replication/atomic/forwarder.h"
#include "replication/base/small_vector.h"
#include "replication/ports/procedure.h"

namespace kindred::atomic {

/// One attempt to execute a procedure (a script, transaction or multi-key command) at the leader
/// that coordinates it. It locks the keys, runs the procedure, collects the votes of any other
/// groups and adds the result to the current batch (docs/design/transactions.md).
/// Destroying an unfinished attempt aborts it.
class ProcedureAttempt final : private ProcedureKeys {
 public:
  enum class Progress : uint8_t {
    kWaiting,
    kEnded,    // The procedure has finished, and outcome() holds its result.
    kWounded,  // The attempt must yield its locks to an older transaction, and restart immediately.
    kRetry,    // The attempt should be repeated after a short delay.
    kFailed,   // outcome() holds an error, but a later attempt may succeed.
    /// The attempt saw a key alive after its expiry. The next one starts at once, and locks all of
    /// this one's keys before it reads the clock.
    kOutdated,
  };

  /// `request` must outlive this object. Its write quorum is raised if the procedure writes a key
  /// whose keyspace has a higher W. `known_keys` are locked together with the declared ones.
  ProcedureAttempt(TermState& term, ExecuteRequest& request, std::unique_ptr<Procedure> procedure,
                   const LockAge& age, bool was_wounded,
                   std::span<const KeyHolder> known_keys = {});

  /// Runs the attempt until it finishes or has to wait. Call it again only if it returned kWaiting.
  [[nodiscard]] Progress advance(Decisions& decisions, Now now);
  Outcome& outcome() { return outcome_; }
  /// Returns true once the declared keys are locked and the procedure has begun to run.
  bool has_begun() const { return phase_ >= Phase::kRunning; }
  /// Returns the writes that the finished attempt has read or committed.
  std::vector<KeyVersion> seen_versions() const;
  std::vector<KeyRef> used_keys() const { return staged_.used_keys(); }
  std::vector<KeyHolder> locked_keys() const;
  LockOwner& locks() { return locks_; }
  /// Returns the keys that the procedure uses in other groups, or null if there are none.
  const RemoteKeys* remote() const { return remote_.get(); }

 private:
  enum class Phase : uint8_t { kNew, kLocking, kRunning, kEncoding, kPreparing };

  bool open(const KeyRef& key) override;
  bool precompute(const Operation& operation) override;
  Outcome run(const Operation& operation) override;
  uint64_t fingerprint(const KeyRef& key) override;
  uint64_t now_ms() const override { return staged_.time().now_ms; }
  bool is_contended() const override;
  bool has_waited() const override { return request_.blocking.has_waited; }

  bool is_at_participant(const KeyRef& key) { return remote_ != nullptr && remote_->use(key); }
  /// A participant's copy of a key lacks its usage, so the participant has to be asked for that.
  bool wants_remote_usage(const Operation& operation) const {
    return operation.has_flag(op_flag::kWantUsage) && remote_ != nullptr &&
           remote_->contains(operation.key);
  }
  // These return nullopt if advance() should continue, and otherwise the result for it to return.
  std::optional<Progress> await_keys(Now now);
  std::optional<Progress> step(Decisions& decisions, Now now);
  std::optional<Progress> resume(Now now);
  std::optional<Progress> send_prepares();
  bool is_outdated(Now now) const;
  Progress give_back();
  void raise_write_quorum(const KeyRef& key);
  Progress decide(Decisions& decisions);

  TermState& term_;
  ExecuteRequest& request_;
  const LockAge age_;
  const bool was_wounded_;
  const std::span<const KeyHolder> known_keys_;
  LockOwner locks_;
  StagedTransaction staged_;
  std::unique_ptr<RemoteKeys> remote_;
  std::optional<EffectEncoder> encoder_;
  std::unique_ptr<LargeWrite> large_write_;
  std::unique_ptr<Procedure> procedure_;
  Phase phase_ = Phase::kNew;
  /// The value of TermState::procedure_wakes when the procedure was suspended. It resumes once that
  /// counter changes.
  std::optional<uint64_t> suspended_at_;
  /// The other groups in which the procedure has declared keys.
  boost::container::small_flat_set<uint16_t, 4> declared_groups_;
  bool is_given_back_ = false;
  bool commits_ = false;
  size_t written_bytes_ = 0;
  Outcome outcome_;
};

/// Runs a procedure (a script, transaction or multi-key command), and restarts it after lock
/// conflicts and transient failures. It keeps its lock priority (LockAge) across restarts, so it
/// cannot starve.
class ProcedureRun {
 public:
  /// `request` must outlive this object. The first attempt runs `procedure`, and later attempts
  /// recreate it from `request`.
  ProcedureRun(TermState& term, ExecuteRequest& request, std::unique_ptr<Procedure> procedure,
               const LockAge& age, Now now);

  /// Starts again with a higher lock priority. The current attempt must not have begun.
  void restart_as(const LockAge& age) {
    attempt_.reset();
    age_ = age;
    restart_at_us_ = 0;
  }
  /// Continues the procedure. Returns nullopt while it waits, and its result once it has ended. Its
  /// writes are then in the batch for the next log entry.
  [[nodiscard]] std::optional<Outcome> advance(Decisions& decisions, Now now);
  /// Returns the current attempt, or null while waiting to restart.
  ProcedureAttempt* attempt() { return attempt_ ? &*attempt_ : nullptr; }

 private:
  bool gives_up(OutcomeCode error, Now now);

  TermState& term_;
  ExecuteRequest& request_;
  LockAge age_;
  AttemptStart start_;
  std::vector<KeyHolder> known_keys_;
  std::optional<ProcedureAttempt> attempt_;
  uint64_t restart_at_us_ = 0;
  uint64_t first_failure_us_ = 0;
  uint32_t failures_ = 0;
  bool was_wounded_ = false;
};

}  // namespace kindred::atomic
