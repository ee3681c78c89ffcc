#pragma once

#include <functional>
#include <list>
#include <memory>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "server/session/session.h"

namespace kindred {

class KeyAccess;

/// Runs the commands of a script or procedure one at a time through their ordinary handlers. It
/// wraps an internal session, which has no connection. Not thread-safe.
class ScriptSession {
 public:
  struct Setup {
    std::shared_ptr<const User> user;
    uint64_t client_id = 0;
    KeyAccess* keys = nullptr;  // Executes the operations. If null, they are submitted to the node.
    std::function<void()> wake = {};  // Called when a reply arrives after run() has returned.
  };

  /// `session` comes from SessionHub::open_internal().
  explicit ScriptSession(Session& session);
  ~ScriptSession();
  ScriptSession(const ScriptSession&) = delete;
  ScriptSession& operator=(const ScriptSession&) = delete;

  void begin(Setup setup);
  /// Drops an unfinished command. Returns false if the object cannot be reused, because the node
  /// still owes it an answer.
  [[nodiscard]] bool end();

  /// Sets the database, and whether Lua calls the following commands.
  void select(uint8_t database, bool is_lua_call);
  Session& session() { return session_; }

  /// Starts a command with `handler`. The arguments must stay valid until poll() returns true.
  void run(const CommandSpec& spec, std::span<const std::string_view> args, RespVersion version,
           CommandHandler handler);
  /// Retries the operations whose keys were loading. Returns true once, when the reply is complete.
  [[nodiscard]] bool poll();
  /// The first operation that waits for its key, or null.
  const Operation* blocked_operation() const {
    return blocked_.empty() ? nullptr : &blocked_.front().operation;
  }
  /// Returns the RESP reply, which is valid until the next run().
  std::string_view reply() const { return session_.writer_.view(); }
  /// The large strings that reply() omits. Only commands of a procedure have any, and not for Lua.
  std::vector<DetachedBulk> take_bulks() { return std::exchange(bulks_, {}); }

  // The wrapped session calls these.
  const KeyAccess& keys() const { return *setup_.keys; }
  void execute(const Operation& operation, uint32_t part);
  [[nodiscard]] bool detach_bulk(std::string_view bytes);
  void note_replied() const;

 private:
  struct Blocked {
    std::string name;  // The storage for the operation's key name.
    Operation operation;
    uint32_t part = 0;
  };

  ReplySlot& slot() { return session_.slots_.at(session_.slots_.head()); }
  void pop_slot();
  void deliver(uint32_t part, Outcome& outcome);

  Session& session_;
  Setup setup_;
  std::list<Blocked> blocked_;
  std::vector<DetachedBulk> bulks_;
  bool is_awaited_ = false;  // Whether poll() has found a response from the node outstanding.
};

}  // namespace kindred
