#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/types/string_change.h"
#include "server/session/hub.h"
#include "server/session/session.h"
#include "server/session/task.h"

namespace kindred {

/// The context that is passed to a command's handler, and later to its renderer or task. A Call
/// lives on the stack for the duration of one such callback.
///
/// A handler replies at once, submits one operation with a renderer, or starts a task. If
/// stall_until_first() returns true, the handler must return without side effects, because it is
/// called again later.
class Call {
 public:
  Call(Session& session, uint32_t sequence, std::span<const std::string_view> args,
       const KeyRef* first_key)
      : session_(session), sequence_(sequence), args_(args), first_key_(first_key) {}
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  Session& session() { return session_; }
  SessionHub& hub() { return session_.hub_; }
  NodeService& service() { return session_.hub_.service(); }
  ReplySlot& slot() { return session_.slots_.at(sequence_); }
  const CommandSpec& spec() { return *slot().spec; }
  /// Returns the cluster time in Unix milliseconds. Inside a procedure, the time is frozen at the
  /// procedure's start.
  uint64_t now_ms() {
    return session_.script_began_ms_ != 0 ? session_.script_began_ms_ : service().cluster_now_ms();
  }

  /// Returns the command name followed by its arguments. The span is empty in completion callbacks.
  std::span<const std::string_view> args() const { return args_; }
  std::string_view arg(size_t index) const { return args_[index]; }
  size_t arg_count() const { return args_.size(); }
  /// Returns the id of the database that the session has selected.
  DatabaseId database_id() { return hub().layout().id_of(session_.database()); }
  /// Returns the key named by argument `index`.
  KeyRef key(size_t index);

  /// Returns the writer for the reply. The reply is finished when this Call is destroyed.
  ReplyWriter& reply();
  /// Writes an error reply. `text` starts with the error prefix, without the leading '-'.
  void error(std::string_view text);
  /// Completes the command without sending a reply, as for CLIENT REPLY OFF and SHUTDOWN.
  void no_reply();
  /// If the outcome is a failure, writes the matching error reply and returns true.
  [[nodiscard]] bool failed(const Outcome& outcome);
  /// Updates keyspace_hits or keyspace_misses for a read command.
  void note_lookup(const Outcome& outcome);

  /// Builds an operation on the key named by argument `key_index`.
  Operation operation(OpKind kind, size_t key_index = 1);
  /// Builds an operation that applies `change` to the key in argument 1. `change` is a StringChange
  /// or one of that variant's alternatives.
  template <typename Change>
  Operation modification(Change change) {
    Operation packed = operation(OpKind::kModify);
    pack_change(std::move(change), &packed);
    return packed;
  }

  /// Submits the operation, and calls `render` with its outcome. The node preserves the order of a
  /// connection's operations within each partition.
  void submit(const Operation& operation, OutcomeRenderer render);
  void start(std::unique_ptr<Task> task);
  /// Returns true, and stalls the command, while earlier commands are in flight. Commands that take
  /// much more memory than their text use it, so that a pipeline of them takes no more than one.
  [[nodiscard]] bool stall_until_first();
  bool stalled() const { return stalled_; }

  /// Submits an operation whose outcome is reported with the number `part`. If it is a write and
  /// `is_last_write` is set, a later WAIT refers to it.
  void ask(const Operation& operation, uint32_t part, bool is_last_write = true);
  /// Returns the token for one of this command's requests. `part` occupies the lowest bits.
  ClientToken token(uint32_t part) const { return parts(part).pack(); }
  /// Yields to other clients. The task's number_done() is called in the next event loop iteration.
  void yield_task() { session_.wake_task(sequence_); }
  uint32_t sequence() const { return sequence_; }
  /// Returns whether the command may wait for a background job. That is true for a client's own
  /// commands, but false for commands that Lua calls or that run non-atomically in an internal
  /// session.
  bool may_wait() {
    return !session_.is_internal() || (session_.is_in_procedure() && !session_.is_lua_call());
  }
  /// Runs `job` on a background thread and then calls the task's number_done(). Requires
  /// may_wait().
  void run_in_background(std::function<void()> job) {
    session_.count_request();
    service().run_in_background(token(0), std::move(job));
  }
  /// Calls `ask(service, token)`, which must make one asynchronous NodeService request.
  template <typename Ask>
  void call_service(Ask ask) {
    session_.count_request();
    ask(service(), token(0));
  }

 private:
  TokenParts parts(uint32_t part) const { return session_.token_of(sequence_, part); }

  void send(const Operation& operation, uint32_t part);

  Session& session_;
  uint32_t sequence_;
  std::span<const std::string_view> args_;
  const KeyRef* first_key_;
  bool open_ = false;
  bool stalled_ = false;
};

}  // namespace kindred
