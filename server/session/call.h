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

/// One command on its way: what its handler, and later its renderer or task, sees. A handler does
/// one of three things: it replies; it submits one operation with a renderer; it starts a task.
/// When must_be_alone() found that something has to be waited for, it returns and is called
/// again later, so it has no effect before. Made on the stack for the time of one entry.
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
  /// Of a script the time when it began.
  uint64_t now_ms() {
    return session_.script_began_ms_ != 0 ? session_.script_began_ms_ : service().cluster_now_ms();
  }

  /// The command's arguments, its name first; empty when an answer comes.
  std::span<const std::string_view> args() const { return args_; }
  std::string_view arg(size_t index) const { return args_[index]; }
  size_t arg_count() const { return args_.size(); }
  /// Of the session's database.
  DatabaseId database_id() { return hub().layout().id_of(session_.database()); }
  /// The key at that argument.
  KeyRef key(size_t index);

  /// Where the reply goes; it is complete when this Call ends.
  ReplyWriter& reply();
  /// An error reply: `text` begins with its prefix, without '-'.
  void error(std::string_view text);
  /// Ends the command without a word (CLIENT REPLY OFF, SHUTDOWN).
  void no_reply();
  /// Writes the error of an outcome that is not kOk and returns true.
  [[nodiscard]] bool failed(const Outcome& outcome);
  /// Counts whether a command that reads found its key (keyspace_hits).
  void note_lookup(const Outcome& outcome);

  /// An operation on the key at that argument.
  Operation operation(OpKind kind, size_t key_index = 1);
  /// One that asks for a StringChange, or one of its alternatives, of the key at the first
  /// argument.
  template <typename Change>
  Operation modification(Change change) {
    Operation packed = operation(OpKind::kModify);
    pack_change(std::move(change), &packed);
    return packed;
  }

  /// Asks the node, which keeps the order of a connection's operations within each partition.
  void submit(const Operation& operation, OutcomeRenderer render);
  void start(std::unique_ptr<Task> task);
  /// Returns true, and stalls the command, while earlier commands are in flight. Commands that take
  /// much more memory than their text use it, so that a pipeline of them takes no more than one.
  [[nodiscard]] bool must_be_alone();
  bool stalled() const { return stalled_; }

  /// `is_last_write`: if it writes, WAIT is about it.
  void ask(const Operation& operation, uint32_t part, bool is_last_write = true);
  /// Of a question of this command. Its part lies in the lowest bits.
  ClientToken token(uint32_t part) const { return parts(part).pack(); }
  /// Answered by number_done() when the others have had their turn.
  void wait_turn() { session_.wake_task(sequence_); }
  uint32_t sequence() const { return sequence_; }
  /// Returns false for the commands of scripts and procedures.
  bool may_wait() {
    return !session_.is_of_script() || (session_.is_in_procedure() && !session_.is_of_lua());
  }
  /// NodeService::run_aside(); only where may_wait().
  void run_aside(std::function<void()> job) {
    session_.note_asked();
    service().run_aside(token(0), std::move(job));
  }
  /// Asks by a call of the service, given as ask(service, token).
  template <typename Ask>
  void ask_service(Ask ask) {
    session_.note_asked();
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
