#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "server/session/call.h"
#include "server/session/procedures/command_runner.h"
#include "server/session/procedures/procedure_messages.h"
#include "server/session/procedures/routing.h"

namespace kindred::session {

[[nodiscard]] Operation procedure_operation(const KeyRef& key, Value encoded);
/// Sends the client a reply that the partition leader has already encoded. An error reply is also
/// counted in the error statistics.
void forward_reply(Call& call, const CommandResult& result);
/// Adds a command that ran inside a script or transaction to INFO commandstats and errorstats.
void count_nested_call(SessionStats& stats, const commands::CommandSpec& spec,
                       std::string_view reply);

/// Carries out the side effects of commands that have committed at the partition leader. It
/// publishes their pub/sub messages and reports their scripts' calls to MONITOR, CLIENT TRACKING
/// and ACL LOG. It replies once all messages have been published.
class ReplayTask : public Task {
 public:
  /// Replaces the handler of a command in a MULTI queue that the partition leader has already run.
  /// It carries out the command's side effects and sends the stored reply.
  static void run_queued(Call& call);

  void start(Call& call) override;
  void keys_done(Call& call, std::vector<std::string>& tally) final;

 protected:
  /// Carries out the side effects of `results` and then sends their replies, as an array if
  /// `as_array` is set. Otherwise there must be exactly one result. A result with an empty reply
  /// stands for a PUBLISH queued in MULTI, whose reply becomes the number of receivers.
  void replay(Call& call, std::vector<CommandResult> results, bool as_array);

 private:
  void reply_if_published(Call& call);

  std::vector<CommandResult> results_;
  /// For each published message, the index in `results_` of the command that published it.
  std::vector<size_t> publishers_;
  size_t published_ = 0;
  size_t unpublished_ = 0;
  bool as_array_ = false;
};

/// Sends the command to a group's leader, which runs it atomically. This is the handler of EVAL
/// and FCALL, and route_command() also selects it for multi-key commands.
void run_as_procedure(Call& call);

/// Drives a procedure (a script, transaction or multi-key command) from the node that the client is
/// connected to. It sends the request to a group's leader, and sends it again if the leader asks
/// for that. If atomic execution is impossible, some requests fall back to running command by
/// command (docs/design/transactions.md). Subclasses override how the reply is written.
class ProcedureCall : public ReplayTask, private ScriptCaller {
 public:
  /// The request and its arguments, shared with the background thread that encodes large requests.
  struct Input {
    Transaction queue;  // Owns the memory of the arguments.
    ProcedureRequest request;
    QuorumSpec quorum;
    bool is_whole_store_counted = false;

    bool runs_key_by_key = false;  // See QueuePlan::runs_key_by_key.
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
  /// Lets a subclass adjust the operation before each attempt to send it to the leader.
  virtual void prepare(Operation* /*operation*/) const {}
  /// Sends the request again after an attempt that changed nothing, such as a BLMOVE that found its
  /// list empty. The object must have been constructed with `is_exclusive`.
  void repeat(Call& call);
  /// Writes the reply to the client. `results` has one entry for each command of the request.
  virtual void finish(Call& call, std::vector<CommandResult> results);
  virtual void fail(Call& call, std::string_view error) { call.error(error); }
  /// Runs the commands non-atomically. All earlier commands of the connection have been answered.
  virtual void fall_back(Call& call);
  /// Runs the request on this node instead of at a group's leader. `is_atomic` is for requests
  /// that declare no keys: if one accesses a key after all, it stops and is sent to that key's
  /// leader. Without `is_atomic`, the commands take effect one by one.
  void run_locally(Call& call, bool is_atomic);

 private:
  using Continuation = void (ProcedureCall::*)(Call&);

  uint64_t request_id() const override { return input_->request.position.id; }
  std::string_view abort_reason(uint64_t running_ms) override;

  bool is_mergeable() const;
  bool is_sloppy() const;
  bool is_bare_read() const;
  OpFlags leaderless_flags() const;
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
  void begin_key_by_key(Call& call);
  void probe_keys(Call& call);

  Session& session_;
  SessionHub& hub_;
  std::shared_ptr<Input> input_;
  /// The request is sent to the leader of this key's group. It is empty while no key is known.
  std::optional<KeyName> key_;
  /// The partitions of the request's keys. The key name in `footprint_.home` may dangle after the
  /// constructor returns, so use `key_` instead.
  Footprint footprint_;
  bool is_exclusive_;
  /// The method with which to continue when number_done() wakes this task.
  Continuation next_ = nullptr;
  std::shared_ptr<Value> encoded_;
  std::vector<KeyName> migrating_;
  /// The reads that have yet to show that a transaction's keys can be served, the number of those
  /// in flight, and the first failure.
  std::vector<Operation> probes_;
  size_t probes_in_flight_ = 0;
  Outcome probe_failure_;
  /// The monotonic deadline for retries, or 0 before the first retry.
  uint64_t resend_deadline_ms_ = 0;
  uint64_t resent_ms_ = 0;
  uint64_t client_gone_ms_ = 0;
  std::shared_ptr<const void> library_use_;  // Set if the request calls a function.
  std::unique_ptr<CommandRunner> local_;
};

/// Returns the request for a procedure that consists of the call's command.
[[nodiscard]] std::shared_ptr<ProcedureCall::Input> lone_input(Call& call);

}  // namespace kindred::session
