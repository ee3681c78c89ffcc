#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/commit/staged_transaction.h"

namespace kindred::atomic {

/// A leader's reply to a two-phase commit message (TransactionStep).
struct StepResult {
  std::shared_ptr<const Outcome> outcome;
  std::shared_ptr<const StepReply> reply;
  /// If true, the reply must wait until a majority has acknowledged the current batch.
  bool awaits_log = false;

  static StepResult immediate(StepReply::Status status, Outcome outcome = {});
  static StepResult confirmed(StepReply::Status status);
};

/// This group's state in a transaction that another group's leader coordinates
/// (docs/design/transactions.md). The destructor releases the transaction's locks.
class Participant {
 public:
  /// Joins a new transaction. `step` is the coordinator's first lock request.
  Participant(TermState& term, const TransactionStep& step, Now now);
  /// Takes over a transaction that an earlier leader has prepared.
  Participant(TermState& term, const TransactionRecords::Logged<PrepareRecord>& logged);
  Participant(const Participant&) = delete;
  Participant& operator=(const Participant&) = delete;
  ~Participant();

  /// Handles a message from the coordinator. Returns nullopt if it has to wait, in which case the
  /// caller tries again later. The current batch must not be full.
  [[nodiscard]] std::optional<StepResult> try_step(const ExecuteRequest& request, Now now);
  /// Periodically asks the coordinator for the transaction's status, and commits or aborts
  /// accordingly. If the prepare record's log index is at most `relog_through`, the record is
  /// appended again so that the old entry can be truncated.
  void run(LogIndex relog_through, Now now);
  bool has_ended() const { return phase_ == Phase::kEnded; }
  /// Returns nullopt once the transaction is prepared, because it then survives a leader change.
  std::optional<ProcedureAge> age() const {
    return phase_ == Phase::kActive ? std::optional(locks_.procedure_age(is_repeated_))
                                    : std::nullopt;
  }

 private:
  enum class Phase : uint8_t { kActive, kPrepared, kCommitting, kEnded };

  std::optional<StepResult> try_next_step(const ExecuteRequest& request, bool is_new, Now now);
  std::optional<StepResult> lock(const TransactionStep& step, bool is_new, Now now);
  std::optional<StepResult> execute(const OwnedOperation* request);
  std::optional<StepResult> prepare(const ExecuteRequest& request, Now now);
  bool may_prepare() const;
  void keep_place(const TransactionStep& step, Now now);
  StepResult refuse(Outcome error = {});
  void add_read_locks();
  void hold_prepared_keys();
  void log_record();
  void resolve(bool commits);
  void inquire();
  void on_inquiry_reply(const ExecuteReply& reply, Now now);
  void set_error_for_waiters(OutcomeCode error);

  TermState& term_;
  PrepareRecord record_;
  LockOwner locks_;
  Phase phase_ = Phase::kActive;

  // These are used until the transaction is prepared.
  std::optional<StagedTransaction> staged_;
  std::optional<EffectEncoder> encoder_;
  uint64_t began_us_ = 0;
  bool is_repeated_ = false;
  uint64_t incarnation_ = 0;
  uint64_t step_ = 0;  // The sequence number of the coordinator's latest message.
  /// The reply to message `step_`, which is kept to answer duplicates.
  std::optional<StepResult> result_;
  size_t copy_budget_ = 0;  // How many more bytes of key data may be copied to the coordinator.

  std::vector<WorkingKey*> prepared_keys_;
  /// The log index of the prepare record or, in the kCommitting phase, of the committed writes. It
  /// is 0 until the transaction is prepared.
  LogIndex logged_in_ = 0;
  bool must_sync_ = false;

  uint64_t inquire_at_us_ = 0;
  bool is_inquiring_ = false;
  bool has_reported_wound_ = false;
  /// Whether to commit (true) or abort (false), once a status inquiry to the coordinator has
  /// settled it.
  std::optional<bool> commits_;
  CallbackGuard guard_;
};

/// Returns a predicate for the keys that accept no new writes because a change of colocation rules
/// (TOGETHER) is about to move them to other hash slots. Once they are being copied, only their old
/// locations stay closed. The function is empty if no such migration is under way.
std::function<bool(const KeyRef&)> keys_closed_for_migration(
    const membership::ClusterConfig& cluster);

}  // namespace kindred::atomic
