#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "replication/ports/procedure.h"
#include "server/session/procedures/key_access.h"
#include "server/session/procedures/procedure_messages.h"
#include "server/session/procedures/script_session.h"

namespace kindred::scripting {
class ScriptRunner;
}  // namespace kindred::scripting

namespace kindred::session {

inline constexpr std::string_view kScriptClientGone = "the script's client has disconnected";

/// Runs the commands of a script, transaction or multi-key command in order and collects their
/// replies. Normally it runs at a partition leader, where the commands take effect atomically. As a
/// fallback it runs on the client's node, where they take effect one by one.
class CommandRunner {
 public:
  enum class Progress : uint8_t {
    kEnded,         // The run has ended, and result() is valid.
    kWaitsForKeys,  // A key that the current command needs is still being locked or loaded.
    kSuspended,     // The runner will call `wake` once when it can continue.
    kLacksRunner,   // All Lua runners or internal sessions of the worker are in use.
  };

  /// If `client` is null, the commands run atomically through keys(). Otherwise each is sent as an
  /// ordinary request on behalf of that client, and takes effect on its own; none may be a script.
  /// `request` and `client` must outlive the runner.
  CommandRunner(SessionHub& hub, const ProcedureRequest& request, Session* client,
                std::function<void()> wake);
  ~CommandRunner();
  CommandRunner(const CommandRunner&) = delete;
  CommandRunner& operator=(const CommandRunner&) = delete;

  [[nodiscard]] Progress resume();
  KeyAccess& keys() { return keys_; }
  ProcedureResult& result() { return result_; }
  /// Returns the internal session that ran the commands, or null if no command has started.
  Session* session() { return session_ != nullptr ? &session_->session() : nullptr; }

  // The following methods inspect or stop the running script, for example for SCRIPT KILL and
  // FUNCTION STATS.
  uint64_t request_id() const { return request_.position.id; }
  /// Returns how long ago the request's first script started, or 0 if no script is running.
  uint64_t running_ms() const;
  /// Returns whether the script has exceeded busy-reply-threshold.
  bool is_busy() const;
  bool is_function() const { return !command().script->function.empty(); }
  /// Returns the function's name and command, encoded for FUNCTION STATS.
  std::string describe() const;
  void kill();
  /// Handles the answer to request_verdict(). A non-empty `abort_reason` aborts the script with
  /// that message, and an empty one lets it continue.
  void take_verdict(std::string_view abort_reason);
  /// Asks the node that the client is connected to whether the script should be aborted, for
  /// example because the client has disconnected. It asks at most ten times a second.
  void request_verdict();

 private:
  bool is_atomic() const { return client_ == nullptr; }
  const ProcedureCommand& command() const { return request_.commands[result_.commands.size()]; }
  void run_next_iteration(std::function<void()> job);
  Progress yield();
  [[nodiscard]] bool start_command();
  void run_pending(commands::CommandHandler handler);
  void count_call(commands::CommandId id, std::string_view reply);
  void take_reply();
  [[nodiscard]] bool continue_flush();
  [[nodiscard]] bool keep_reply(size_t bytes);
  void end_command(std::string_view reply);
  void abort(std::string_view error);
  void start_lua();
  [[nodiscard]] bool resume_lua();
  void end_lua();
  void release_lua();
  const commands::CommandSpec* check_call();
  void check_access();
  void start_call(const commands::CommandSpec& spec);
  void start_cluster_call(const commands::CommandSpec& spec);
  [[nodiscard]] bool schedule_cluster_call();
  void trace(const commands::CommandSpec& spec, bool is_denied);

  SessionHub& hub_;
  const ProcedureRequest& request_;
  Session* client_;
  std::function<void()> wake_;
  ProcedureResult result_;
  KeyAccess keys_;
  std::unique_ptr<ScriptSession> session_;
  const commands::CommandSpec* pending_ = nullptr;  // The command that is running on `session_`.
  /// Deferred jobs hold a weak reference to this to detect that the runner was destroyed.
  std::shared_ptr<bool> alive_;
  /// Whether `pending_` is a cluster-wide command, such as KEYS, that has not been started yet.
  bool is_cluster_call_due_ = false;
  /// Whether `pending_` is a flush whose scan has ended, and how many of its scans found keys.
  bool is_deleting_ = false;
  unsigned flush_passes_ = 0;
  bool is_yielding_ = false;
  size_t reply_bytes_ = 0;
  size_t trace_bytes_ = 0;
  size_t published_bytes_ = 0;

  scripting::ScriptRunner* lua_ = nullptr;  // Null unless a script is running.
  std::vector<TracedCommand> trace_;
  /// The first script's start time. This and the next three fields use the monotonic clock.
  uint64_t began_ms_ = 0;
  uint64_t blocked_ms_ = 0;  // When the current wait for a key began, or 0.
  uint64_t asked_ms_ = 0;
  uint64_t verdict_ms_ = 0;
  bool has_run_script_ = false;
  /// The error for the script's commands that add data. As in Redis, its first write clears it.
  const char* no_room_error_ = nullptr;
};

class SessionHub;

/// Creates the object that runs a script, transaction or multi-key command at the partition leader,
/// for ShardPorts::make_procedure(). Returns null if `operation` is malformed. After the object has
/// suspended itself, it calls `wake` when it can continue. `hub` must outlive it.
[[nodiscard]] std::unique_ptr<Procedure> make_leader_procedure(SessionHub& hub,
                                                               const Operation& operation,
                                                               std::function<void()> wake);

}  // namespace kindred::session
