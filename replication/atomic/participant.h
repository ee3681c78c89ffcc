#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "replication/atomic/staged_transaction.h"

namespace kindred {

/// A leader's answer to a step.
struct StepResult {
  std::shared_ptr<const Outcome> outcome;
  std::shared_ptr<const StepReply> reply;
  bool awaits_log = false;  // it may be sent only with the replies of the open batch

  static StepResult immediate(StepReply::Status status, Outcome outcome = {});
  static StepResult confirmed(StepReply::Status status);
};

/// This partition's part in a transaction that another leader coordinates
/// (docs/design/two-phase-commit.md). Destroying it releases its locks.
class Participant {
 public:
  /// Joins the transaction of a first step.
  Participant(TermState& term, const TransactionStep& step, Now now);
  /// Takes over a transaction that an earlier leader has prepared.
  Participant(TermState& term, const TransactionRecords::Logged<PrepareRecord>& logged);
  Participant(const Participant&) = delete;
  Participant& operator=(const Participant&) = delete;
  ~Participant();

  /// Returns nothing while the step has to wait. The open batch must have room.
  [[nodiscard]] std::optional<StepResult> try_step(const ExecuteRequest& request, Now now);
  /// Watches the coordinator, acts on its answers, and logs a record up to `relog_through` again.
  void run(LogIndex relog_through, Now now);
  bool has_ended() const { return phase_ == Phase::kEnded; }

 private:
  enum class Phase : uint8_t { kActive, kPrepared, kCommitting, kEnded };

  std::optional<StepResult> try_next_step(const ExecuteRequest& request, bool is_new, Now now);
  std::optional<StepResult> lock(const TransactionStep& step, bool is_new, Now now);
  std::optional<StepResult> execute(const OwnedOperation* request);
  std::optional<StepResult> prepare(const ExecuteRequest& request, Now now);
  bool may_prepare() const;
  StepResult refuse(Outcome error = {});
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
  uint64_t incarnation_ = 0;
  uint64_t step_ = 0;                 // the number of the last step that has begun
  std::optional<StepResult> result_;  // of that step
  size_t copy_budget_ = 0;            // in bytes

  std::vector<WorkingKey*> prepared_keys_;
  LogIndex logged_in_ =
      0;  // of the record, or with kCommitting of the effects; 0 until it is prepared
  bool must_sync_ = false;

  uint64_t inquire_at_us_ = 0;
  bool is_inquiring_ = false;
  bool has_reported_wound_ = false;
  std::optional<bool> commits_;  // the decision, if an inquiry has brought it
  CallbackGuard guard_;
};

/// Returns a test for the keys that TOGETHER is about to migrate, which take no new writes. It is
/// empty if there are none.
std::function<bool(const KeyRef&)> keys_closed_for_migration(const ClusterConfig& cluster);

}  // namespace kindred
