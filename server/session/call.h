#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <string_view>
#include <utility>

#include "protocol/command/command_spec.h"
#include "replication/types/mutation_time.h"
#include "server/session/hub.h"
#include "server/session/request_memory.h"
#include "server/session/session.h"
#include "server/session/task.h"

namespace kindred::session {

/// The arguments of a running command, and the way to reject them. Parsers take this, so that they
/// serve both a Call at the client's node and a KeyCall at the key's node.
class Arguments {
 public:
  Arguments(const Arguments&) = delete;
  Arguments& operator=(const Arguments&) = delete;

  /// Returns the command name followed by its arguments.
  std::span<const std::string_view> args() const { return args_; }
  std::string_view arg(size_t index) const { return args_[index]; }
  size_t arg_count() const { return args_.size(); }
  virtual const commands::CommandSpec& spec() = 0;
  /// Writes an error reply. `text` starts with the error prefix, without the leading '-'.
  virtual void error(std::string_view text) = 0;

 protected:
  explicit Arguments(std::span<const std::string_view> args) : args_(args) {}
  ~Arguments() = default;

 private:
  std::span<const std::string_view> args_;
};

/// The context in which a command's code runs. It gives access to the arguments, the session and
/// the reply. A Call lives on the stack for the duration of one callback, and has no arguments
/// in completion callbacks.
///
/// A command handler does one of three things: it replies at once, it submits one operation
/// together with a function that writes the reply (a renderer), or it starts a Task. If
/// stall_until_first() returns true, the handler must return without side effects, because it is
/// called again later.
class Call final : public Arguments {
 public:
  Call(Session& session, uint32_t sequence, std::span<const std::string_view> args,
       const KeyRef* first_key)
      : Arguments(args), session_(session), sequence_(sequence), first_key_(first_key) {}
  ~Call();
  Call(const Call&) = delete;
  Call& operator=(const Call&) = delete;

  Session& session() { return session_; }
  SessionHub& hub() { return session_.hub_; }
  NodeService& service() { return session_.hub_.service(); }
  ReplySlot& slot() { return session_.slots().at(sequence_); }
  const commands::CommandSpec& spec() override { return *slot().spec; }
  /// Returns the cluster time in Unix milliseconds. The time stands still while a script,
  /// transaction or multi-key command runs atomically, so that no key expires halfway through.
  uint64_t now_ms() {
    return session_.internal_.frozen_now_ms != 0 ? session_.internal_.frozen_now_ms
                                                 : service().cluster_now_ms();
  }
  /// Returns the time from which a relative TTL is computed.
  types::MutationTime time() { return {now_ms(), service().clock_error_ms()}; }

  /// Returns the id of the database that the session has selected.
  DatabaseId database_id() { return hub().gateway().layout().id_of(session_.database()); }
  /// Returns the key named by argument `index`.
  KeyRef key(size_t index);

  /// Returns the writer for the reply. The reply is finished when this Call is destroyed.
  resp::ReplyWriter& reply();
  void error(std::string_view text) override;
  /// Leaves it to the destructor of `other`, a Call of the same command, to finish the reply.
  void pass_reply_to(Call& other) { other.open_ |= std::exchange(open_, false); }
  /// Completes the command without sending a reply, as for CLIENT REPLY OFF and SHUTDOWN.
  void no_reply();
  /// If the outcome is a failure, writes the matching error reply and returns true.
  [[nodiscard]] bool failed(const Outcome& outcome);
  /// Updates keyspace_hits or keyspace_misses for a read command.
  void note_lookup(const Outcome& outcome);

  /// Builds an operation on the key named by argument `key_index`.
  Operation operation(OpKind kind, size_t key_index = 1);
  /// Builds an operation that deletes the key in argument 1.
  Operation deletion();

  /// Submits the operation, and calls `render` with its outcome. The node preserves the order of a
  /// connection's operations within each partition.
  void submit(const Operation& operation, OutcomeRenderer render);
  void start(std::unique_ptr<Task> task);
  /// Returns true if earlier commands of the connection are still in flight. The handler must then
  /// return, and is called again later. Memory-hungry commands use this so that a pipeline runs
  /// only one of them at a time.
  [[nodiscard]] bool stall_until_first();
  bool stalled() const { return stalled_; }

  /// Submits one of the command's operations. `part` is passed back to Task::operation_done() to
  /// identify the operation. If the operation is a write and `is_recorded` is set, a later WAIT
  /// waits for it.
  void ask(const Operation& operation, uint32_t part, bool is_recorded = true);
  /// Returns the token that routes a response back to this command. `part` tells the command's
  /// requests apart, and occupies the lowest bits.
  ClientToken token(uint32_t part) const { return parts(part).pack(); }
  /// Yields to other clients. The task's number_done() is called in the next event loop iteration.
  void yield_task() { session_.wake_task(sequence_); }
  uint32_t sequence() const { return sequence_; }
  /// Returns false if a Lua script called the command, or if a CommandRunner is running it
  /// non-atomically. Such a command should avoid waits that are optional.
  bool may_wait() {
    return !session_.is_internal() ||
           (session_.internal().is_in_procedure && !session_.internal().is_lua_call);
  }

  /// The most data that a command processes on the event loop in one piece.
  static constexpr size_t kInlineBytesMax = size_t{128} << 10;
  /// Runs `job`, which processes about `bytes` of data, and then calls `next`. A large job runs on
  /// a background thread and may outlive the command, so it must own its data. After many small
  /// jobs, the command yields to other clients. No operation of the command may be in flight.
  void compute(size_t bytes, std::function<void()> job, std::function<void(Call&)> next);
  /// Counts `bytes` of finished work and calls `next`, after yielding if the total has grown large.
  void pace(size_t bytes, std::function<void(Call&)> next);

  /// Returns what the enclosing script or transaction has used so far. The command adds its own
  /// needs.
  RequestMemory memory();
  size_t memory_limit() { return hub().settings().request_memory_bytes_max; }
  /// If the account is over the limit, stops any enclosing script or transaction at once and
  /// returns true. The command must fail with kRequestTooLarge when its operations have completed.
  [[nodiscard]] bool stops_for_memory(const RequestMemory& account);
  /// If the account is over the limit, writes an error reply, rolls back any enclosing script or
  /// transaction, and returns true. The command itself must not have written yet.
  [[nodiscard]] bool lacks_memory(const RequestMemory& account);
  /// Like lacks_memory(), for a command that needs this many bytes in total.
  [[nodiscard]] bool lacks_memory_for(uint64_t bytes);

  /// Runs `job` on a background thread and then calls the task's number_done().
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

  Session& session_;
  uint32_t sequence_;
  const KeyRef* first_key_;
  bool open_ = false;
  bool stalled_ = false;
};

}  // namespace kindred::session
