#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "server/session/key_access.h"
#include "server/session/procedure_messages.h"
#include "server/session/script_session.h"

namespace kindred {

class ScriptRunner;

inline constexpr std::string_view kScriptClientGone = "the script's client has disconnected";

/// Runs the commands and scripts of a ProcedureRequest in order and collects their replies. It runs
/// atomically at a leader, or command by command at the client's node.
class CommandRunner {
 public:
  enum class Progress : uint8_t {
    kEnded,         // The run has ended, and result() is valid.
    kWaitsForKeys,  // ProcedureKeys is loading a key.
    kSuspended,     // The runner will call `wake` once when it can continue.
    kLacksRunner,   // All Lua runners or internal sessions of the worker are in use.
  };

  /// Without a `client`, the commands work on keys(). With one, they are ordinary requests in that
  /// client's name, and take effect one by one. `request` and `client` outlive the runner.
  CommandRunner(SessionHub& hub, const ProcedureRequest& request, Session* client,
                std::function<void()> wake);
  ~CommandRunner();
  CommandRunner(const CommandRunner&) = delete;
  CommandRunner& operator=(const CommandRunner&) = delete;

  [[nodiscard]] Progress resume();
  KeyAccess& keys() { return keys_; }
  ProcedureResult& result() { return result_; }
  /// The session on which the commands ran. It is null if none did.
  Session* session() { return session_ != nullptr ? &session_->session() : nullptr; }

  // These methods concern the script that is running.
  uint64_t request_id() const { return request_.id; }
  /// Returns 0 if no script is running.
  uint64_t running_ms() const;
  /// Returns whether the script has exceeded busy-reply-threshold.
  bool is_busy() const;
  bool is_function() const { return !command().script->function.empty(); }
  /// Returns the function's name and command, encoded for FUNCTION STATS.
  std::string describe() const;
  /// Aborts the script. Returns false instead if other clients may already have seen its writes.
  [[nodiscard]] bool kill();
  /// Receives the result of ScriptCaller::abort_reason(), and aborts the script unless it is empty.
  void take_verdict(std::string_view abort_reason);
  /// Asks the client's node whether to abort the script, at most ten times a second.
  void request_verdict();

 private:
  const ProcedureCommand& command() const { return request_.commands[result_.commands.size()]; }
  bool is_atomic() const { return client_ == nullptr; }
  void run_next_iteration(std::function<void()> job);
  Progress yield();
  [[nodiscard]] bool start_command();
  void run_pending(CommandHandler handler);
  void count_call(CommandId id, std::string_view reply);
  void take_reply();
  void end_command(std::string_view reply);
  void abort(std::string_view error);
  void start_lua();
  [[nodiscard]] bool resume_lua();
  void end_lua();
  void release_lua();
  const CommandSpec* check_call();
  void check_access();
  void start_call(const CommandSpec& spec);
  void start_cluster_call(const CommandSpec& spec);
  [[nodiscard]] bool schedule_cluster_call();
  void trace(const CommandSpec& spec, bool is_denied);

  SessionHub& hub_;
  const ProcedureRequest& request_;
  Session* client_;
  std::function<void()> wake_;
  ProcedureResult result_;
  KeyAccess keys_;
  std::unique_ptr<ScriptSession> session_;
  const CommandSpec* pending_ = nullptr;  // The command that is running on `session_`.
  /// Deferred jobs hold a weak reference to this to detect that the runner was destroyed.
  std::shared_ptr<bool> alive_;
  bool is_cluster_call_due_ = false;  // Whether `pending_` has yet to start.
  bool is_yielding_ = false;
  size_t reply_bytes_ = 0;
  size_t trace_bytes_ = 0;
  size_t published_bytes_ = 0;

  ScriptRunner* lua_ = nullptr;  // Null unless a script is running.
  std::vector<TracedCommand> trace_;
  /// The script's start time. This and the next three fields use the monotonic clock.
  uint64_t began_ms_ = 0;
  uint64_t blocked_ms_ = 0;  // When the current wait for a key began, or 0.
  uint64_t asked_ms_ = 0;
  uint64_t verdict_ms_ = 0;
  bool has_visible_writes_ = false;
};

}  // namespace kindred
