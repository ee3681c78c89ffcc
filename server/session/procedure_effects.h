#pragma once

#include <vector>

#include "server/session/call.h"
#include "server/session/procedure_messages.h"

namespace kindred {

// What the client's node does before it sends a procedure, and after the procedure has committed.

/// Sets the fields that describe the state of the client's node, including a new id.
void stamp_request(Call& call, ProcedureRequest* request);
[[nodiscard]] Operation procedure_operation(const KeyRef& key, Value encoded);
/// Decodes a successful outcome, and reports its events, changed keys and last write. Returns false
/// after writing an error reply. `write_order` comes from Session::next_write_order().
[[nodiscard]] bool accept_result(Call& call, const ProcedureRequest& request, uint64_t write_order,
                                 Outcome& outcome, ProcedureResult* result);

[[nodiscard]] Value encode_error(std::string_view text);
/// Writes a finished RESP reply, and counts it if it is an error.
void forward_reply(Call& call, const CommandResult& result);
/// Counts a command that ran inside a script or a transaction.
void count_nested_call(SessionStats& stats, const CommandSpec& spec, std::string_view reply);

/// Replays the traces of finished commands, and replies when their messages have been published.
class ReplayTask : public Task {
 public:
  /// The handler of a queued command that has already run at the leader.
  static void run_queued(Call& call);

  void start(Call& call) override;
  void keys_done(Call& call, std::vector<std::string>& tally) final;

 protected:
  /// Unless `as_array`, there is exactly one result. A result without a reply is a queued PUBLISH.
  void replay(Call& call, std::vector<CommandResult> results, bool as_array);

 private:
  void reply_if_published(Call& call);

  std::vector<CommandResult> results_;
  std::vector<size_t> publishers_;  // For each published message, the index of its result.
  size_t published_ = 0;
  size_t unpublished_ = 0;
  bool as_array_ = false;
};

}  // namespace kindred
