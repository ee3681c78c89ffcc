#pragma once

#include <functional>
#include <list>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "server/session/session.h"

namespace kindred::session {

class KeyAccess;

/// Runs the commands of a script or transaction one at a time through their ordinary handlers. It
/// wraps an internal Session, which has no connection. Not thread-safe.
class ScriptSession {
 public:
  struct Setup {
    std::shared_ptr<const access::User> user;
    uint64_t client_id = 0;
    /// Executes the commands' reads and writes atomically at the partition leader. If null, they
    /// are submitted as ordinary, independent requests.
    KeyAccess* keys = nullptr;
    std::function<void()> wake = {};  // Called when a reply arrives after run() has returned.
    uint32_t databases = 0;           // See InternalMode::databases.
  };

  /// `session` must be a new session without a connection.
  explicit ScriptSession(Session& session);
  ~ScriptSession();
  ScriptSession(const ScriptSession&) = delete;
  ScriptSession& operator=(const ScriptSession&) = delete;

  void begin(Setup setup);
  /// Ends the current use of this object and discards any unfinished command. Returns false if the
  /// object cannot be reused, because a response to one of its requests is still outstanding.
  [[nodiscard]] bool end();

  /// Selects the database for the following commands, and records whether they come from a Lua
  /// script.
  void select(uint8_t database, bool is_lua_call);
  Session& session() { return session_; }

  /// Starts a command with `handler`. The arguments must stay valid until poll() returns true.
  void run(const commands::CommandSpec& spec, std::span<const std::string_view> args,
           resp::RespVersion version, commands::CommandHandler handler);
  /// Continues the current command by retrying the operations whose keys were not ready. Returns
  /// true when the command has finished and reply() is available. It does so only once per command.
  [[nodiscard]] bool poll();
  /// Returns the first operation that is waiting for its key to be locked or loaded, or null.
  const Operation* blocked_operation() const {
    return blocked_.empty() ? nullptr : &blocked_.front().operation;
  }
  /// Returns the RESP reply, which is valid until the next run().
  std::string_view reply() const { return session_.replies_.writer().view(); }
  /// Returns the large strings that were left out of reply() to avoid copying them. There are none
  /// if Lua called the command or if it ran non-atomically.
  std::vector<DetachedBulk> take_bulks() { return std::exchange(bulks_, {}); }
  /// Returns the size of the reply, including those large strings.
  size_t reply_bytes() const;

  // The wrapped session calls these.
  void execute(const Operation& operation, uint32_t part);
  [[nodiscard]] bool detach_bulk(std::string_view bytes);
  KeyAccess* keys() const { return setup_.keys; }
  void note_replied() const;

 private:
  struct Blocked {
    std::string name;  // The storage for the operation's key name.
    Operation operation;
    uint32_t part = 0;
  };

  ReplySlot& slot() { return session_.slots().at(session_.slots().head()); }
  void pop_slot();
  void deliver(uint32_t part, Outcome& outcome);

  Session& session_;
  Setup setup_;
  std::list<Blocked> blocked_;
  std::vector<DetachedBulk> bulks_;
  /// Whether the last poll() found the command waiting for an asynchronous response. If so,
  /// `setup_.wake` is called when that response arrives.
  bool is_awaited_ = false;
};

}  // namespace kindred::session
