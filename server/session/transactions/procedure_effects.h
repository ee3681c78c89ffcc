#pragma once

#include <vector>

#include "server/session/call.h"
#include "server/session/transactions/procedure_messages.h"

namespace kindred::session {

// Helpers for the node that a client is connected to. They prepare a script, transaction or
// multi-key command for the partition leader, and carry out its side effects, such as PUBLISH and
// notifications, after it has committed.

/// Gives the request a new id, and fills in the fields that depend on the current state of this
/// node and the connection. Call this before each attempt.
void stamp_request(Call& call, ProcedureRequest* request);
[[nodiscard]] Operation procedure_operation(const KeyRef& key, Value encoded);
/// Decodes the leader's response into `result`. If the request committed, this also queues its
/// keyspace events and cache invalidations, and records its writes for WAIT. If the response is
/// malformed, writes an error reply and returns false.
[[nodiscard]] bool accept_result(Call& call, const ProcedureRequest& request, Outcome& outcome,
                                 ProcedureResult* result);

[[nodiscard]] Value encode_error(std::string_view text);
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

}  // namespace kindred::session
