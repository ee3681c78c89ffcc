#pragma once

#include <boost/intrusive/list.hpp>
#include <cstdint>
#include <map>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "replication/base/result.h"
#include "replication/notifications/poll_query.h"
#include "server/scripting/runtime/engine.h"
#include "server/scripting/shared_catalog.h"
#include "server/session/procedures/procedure_messages.h"

namespace kindred::access {
class User;
}  // namespace kindred::access

namespace kindred::session {

class CommandRunner;
class ScriptSession;
class SessionHub;

inline std::string busy_error(bool is_function) {
  return std::string("BUSY Redis is busy running a script. You can only call ") +
         (is_function ? "FUNCTION" : "SCRIPT") + " KILL or SHUTDOWN NOSAVE.";
}

/// Represents a client that is waiting for its script to finish. The script may run on another
/// node, which regularly asks through this interface whether to abort it.
class ScriptCaller : public boost::intrusive::list_base_hook<
                         boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  virtual ~ScriptCaller() = default;
  virtual uint64_t request_id() const = 0;
  /// Why a script that has run for `running_ms` should be aborted. Empty if it should continue.
  virtual std::string_view abort_reason(uint64_t running_ms) = 0;
};

/// The state that all scripts and transactions on one worker thread share, such as the Lua engine
/// and the pool of internal sessions. Not thread-safe.
class WorkerScripts {
 public:
  WorkerScripts(SessionHub& hub, std::shared_ptr<scripting::SharedCatalog> shared_catalog,
                scripting::ScriptEngine::Log log);
  ~WorkerScripts();
  WorkerScripts(const WorkerScripts&) = delete;
  WorkerScripts& operator=(const WorkerScripts&) = delete;

  scripting::SharedCatalog& catalog() { return *catalog_; }
  scripting::ScriptEngine& engine() { return engine_; }
  /// Returns sha1_hex(body), and caches the last result. It is valid until the next call.
  const std::string& sha_of(std::string_view body);

  /// Takes an internal session from the pool, creating one if necessary. Returns null if the worker
  /// already has the maximum number.
  [[nodiscard]] std::unique_ptr<ScriptSession> take_session();
  /// Returns a session to the pool, and aborts whatever it is still running.
  void recycle(std::unique_ptr<ScriptSession> session);

  /// These convert an ACL user to and from the rule text that is sent to the partition leader with
  /// a script. Malformed text yields a user without any permissions.
  const std::string& rules_of(const std::shared_ptr<const access::User>& user);
  std::shared_ptr<const access::User> user_with(const std::string& rules);

  uint64_t next_request_id() { return last_request_id_ += 2; }

  void add_caller(ScriptCaller& caller) { callers_.push_back(caller); }
  void note_running(CommandRunner* runner) { running_.push_back(runner); }
  void note_ended(CommandRunner* runner) { std::erase(running_, runner); }
  /// Answers the cluster-wide queries about running scripts.
  notifications::Tally answer(const notifications::PollQuery& query);

 private:
  void answer_leader(const notifications::PollQuery& query);

  SessionHub& hub_;
  std::shared_ptr<scripting::SharedCatalog> catalog_;
  scripting::ScriptEngine engine_;
  std::vector<std::unique_ptr<ScriptSession>> free_sessions_;
  std::map<std::shared_ptr<const access::User>, std::string> rules_;
  std::map<std::string, std::shared_ptr<const access::User>> users_;

  uint64_t last_request_id_;  // Always odd, so that it is never 0.

  boost::intrusive::list<ScriptCaller, boost::intrusive::constant_time_size<false>> callers_;
  std::vector<CommandRunner*> running_;
  std::string last_body_;
  std::string last_sha_;
};

/// Compiles a script and adds it to the node's cache. An error is a reply for the client.
Result<std::shared_ptr<const catalog::Script>> cache_script(WorkerScripts& scripts,
                                                            std::string_view body);
/// Checks the arguments of an EVAL or FCALL and finds its code.
Result<ScriptRequest> parse_script_request(WorkerScripts& scripts,
                                           const commands::CommandSpec& spec,
                                           std::span<const std::string_view> args);
/// Sets `script` or `library` in a request received from another node. Returns false if this node
/// does not have the code, in which case the request must be sent again with the source.
[[nodiscard]] bool find_script_code(WorkerScripts& scripts, ScriptRequest* request);

}  // namespace kindred::session
