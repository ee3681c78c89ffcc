#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include "replication/ports/procedure.h"

namespace kindred::sim {

class SimNode;

/// The simulator's counterpart of a script or a transaction. A request carries only the program's
/// number (SimCluster::add_program()).
struct Program {
  struct Step {
    Operation operation;
    /// If set, the step computes its operation from the earlier outcomes, and its key is not
    /// declared. Returning false ends the program.
    std::function<bool(const std::vector<Outcome>& earlier, Operation* operation)> compute = {};
    /// WATCH: the program is rolled back unless the key has this fingerprint.
    std::optional<uint64_t> fingerprint = {};
    uint64_t suspend_us = 0;   // How long the program is suspended after the operation.
    bool may_retry = false;    // If true, every second attempt returns kRetry after the operation.
    bool is_fallback = false;  // If true, the program ends here if the last step has popped.
  };
  std::vector<Step> steps;
  bool rolls_back = false;
  ProcedurePosition position = {};
  /// If true, the program is a blocking pop, which waits if none of its steps returns an element.
  bool blocks = false;
  bool is_given_back = false;  // As a script is whose text the leader lacks.
};

/// The outcomes of the steps that ran. The program's outcome is `applied` if it committed.
[[nodiscard]] std::vector<Outcome> step_outcomes(const Outcome& outcome);
/// Returns true if the program must be sent again.
[[nodiscard]] inline bool was_given_back(const Outcome& outcome) {
  return outcome.code == OutcomeCode::kOk && !outcome.has_value;
}
/// Returns true if a blocking program has run and found all its keys empty.
[[nodiscard]] inline bool has_found_nothing(const Outcome& outcome) {
  return outcome.integer == 1;
}
/// The number that a read returned.
[[nodiscard]] std::optional<int64_t> number_read(const Outcome& read);

/// Executes a program at a partition's leader.
class ProgramRun final : public Procedure {
 public:
  ProgramRun(SimNode& node, const Operation& request);

  std::span<const KeyRef> declared_keys() const override { return declared_; }
  Status resume(ProcedureKeys& keys, Outcome* outcome) override;
  ProcedurePosition position() const override { return program_.position; }
  void give_back(Outcome* outcome) override { *outcome = Outcome(); }

 private:
  KeyRef full_key(const KeyRef& name) const;
  bool is_migrating(const KeyRef& name) const;
  Status finish(Status status, Outcome* outcome) const;

  SimNode& node_;
  const Program& program_;
  const uint16_t partition_;
  const uint64_t routed_hash_;  // The hash of the key that the router has migrated.
  std::vector<KeyRef> declared_;
  /// The leader reads the declared keys before resume(), so they must have migrated beforehand.
  bool declares_migrating_key_ = false;
  std::vector<Outcome> outcomes_;
  uint64_t suspended_until_us_ = 0;
};

}  // namespace kindred::sim
