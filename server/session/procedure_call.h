#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "server/session/command_runner.h"
#include "server/session/footprint.h"
#include "server/session/procedure_effects.h"

namespace kindred {

/// The handler of scripts, and of other commands that Session::route() sends to a leader.
void run_as_procedure(Call& call);
/// Returns whether commands are small enough to run as one procedure. `bytes` is their total
/// Transaction::bytes_of().
[[nodiscard]] bool fits_procedure(const Footprint& footprint, size_t bytes);

/// The client's side of a procedure. It sends the request to the leader, sends it again if the
/// leader asks for that, and runs the commands one by one in the few cases that allow it. EXEC
/// overrides how it ends.
class ProcedureCall : public ReplayTask, private ScriptCaller {
 public:
  /// The request and its arguments, shared with the background thread that encodes large requests.
  struct Input {
    Transaction queue;  // Owns the memory of the arguments.
    ProcedureRequest request;
    QuorumSpec quorum;
    bool is_whole_store_counted = false;
  };

  /// With `is_exclusive`, the connection starts nothing else until this call ends.
  ProcedureCall(Session& session, std::shared_ptr<Input> input, const Footprint& footprint,
                bool is_exclusive);

  void start(Call& call) override;
  bool holds_arguments() const final { return is_exclusive_; }
  void operation_done(Call& call, uint32_t part, Outcome& outcome) override;
  void number_done(Call& call, uint64_t number) final;

 protected:
  Input& input() { return *input_; }
  /// May change the operation each time before it is submitted.
  virtual void prepare(Operation* /*operation*/) const {}
  /// Runs the request again after an attempt that changed nothing. The call must be exclusive.
  void repeat(Call& call);
  /// Replies, given one result for each command of the request.
  virtual void finish(Call& call, std::vector<CommandResult> results);
  virtual void fail(Call& call, std::string_view error) { call.error(error); }
  /// Runs the commands non-atomically. All earlier commands of the connection have been answered.
  virtual void fall_back(Call& call);
  /// Runs the request at this node. An atomic run ends at the first key, which names the leader.
  void run_locally(Call& call, bool is_atomic);

 private:
  using Continuation = void (ProcedureCall::*)(Call&);

  uint64_t request_id() const override { return input_->request.id; }
  std::string_view abort_reason(uint64_t running_ms) override;

  bool is_confined() const;
  bool works_without_majority() const;
  bool is_bare_per_key() const;
  bool may_fall_back(const Outcome& outcome) const;
  void count(const ProcedureResult& result);
  void send(Call& call);
  void submit(Call& call);
  void resend(Call& call);
  void take_failure(Call& call, const Outcome& outcome);
  void take_result(Call& call, ProcedureResult& result);
  void continue_as_first(Call& call, Continuation next);
  void resume_locally(Call& call);

  Session& session_;
  SessionHub& hub_;
  std::shared_ptr<Input> input_;
  std::optional<KeyName> key_;  // The key that determines the home partition.
  Footprint footprint_;         // Its key name is valid only during construction.
  bool is_exclusive_;
  uint64_t write_order_;
  Continuation next_ = nullptr;  // The method that number_done() calls.
  std::shared_ptr<Value> encoded_;
  std::vector<KeyName> migrating_;
  /// The monotonic deadline for retries, or 0 before the first retry.
  uint64_t resend_deadline_ms_ = 0;
  uint64_t client_gone_ms_ = 0;
  std::unique_ptr<CommandRunner> local_;
};

}  // namespace kindred
