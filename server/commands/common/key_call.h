#pragma once

#include <functional>
#include <optional>
#include <string_view>

#include "replication/base/small_vector.h"
#include "replication/types/key.h"
#include "server/session/call.h"
#include "server/session/procedures/procedure_messages.h"
#include "server/session/pubsub/key_events.h"

namespace kindred::commands {

/// The context in which a KeyHandler runs: at the leader for a write, at the coordinator for a
/// quorum read, and possibly on a background thread. The handler parses its arguments, calls typed
/// functions on key(), and writes the reply. It may be interrupted and run again, so it must have
/// no other effects. If the key fails, for example with WRONGTYPE, that error replaces the reply.
class KeyCall final : public session::Arguments, private resp::LargeBulkSender {
 public:
  /// `spec` is null for a step (see step_operation()).
  KeyCall(const types::Command& command, const CommandSpec* spec, types::Key& key,
          Outcome* outcome);

  const CommandSpec& spec() override { return *spec_; }
  types::Key& key() { return key_; }
  uint64_t now_ms() const { return key_.now_ms(); }
  /// Returns the time at which the client's node sent the command.
  types::MutationTime sent_time() const { return {command_.sent_ms, command_.ttl_margin_ms}; }
  types::MutationTime time() const { return key_.time(); }
  uint32_t seed() const { return command_.seed; }

  resp::ReplyWriter& reply() { return reply_; }
  void error(std::string_view text) override { reply_.error(text); }
  /// Leaves room for a part of the reply that is not known yet, such as an array's length.
  size_t leave_gap();
  void fill_gap(size_t gap, FunctionRef<void(resp::ReplyWriter&)> write);
  void discard_reply() {
    reply_.buffer().clear();
    pieces_.clear();
  }
  /// Returns bytes that are not a RESP reply, without copying them. The outcome then has
  /// `has_value` set, and a client receives them as a bulk string.
  void set_result(Value result);
  /// Returns an integer in the outcome instead of a RESP reply, which saves an allocation.
  void set_result(int64_t result) { outcome_->integer = result; }

  /// Reports a keyspace event if `has_happened` is true.
  void notify(session::CommandEvent event, bool has_happened = true) {
    outcome_->events |= has_happened ? event.bit : 0;
  }
  /// Reports memory that the write keeps until it commits, besides its arguments.
  void add_memory(uint64_t bytes) { outcome_->memory_bytes += bytes; }

  /// Stores the reply in the outcome.
  void finish();

 private:
  bool take_bulk(std::string_view bytes) override;

  const types::Command& command_;
  const CommandSpec* spec_;
  types::Key& key_;
  Outcome* outcome_;
  resp::ReplyWriter& reply_;
  /// The gaps and the large values, which are not in the buffer of `reply_`.
  boost::container::small_vector<session::DetachedBulk, 2> pieces_;
};

/// The types::Interpreter of the Redis commands.
void interpret(const types::Command& command, types::Key& key, Outcome* outcome);

// The following functions run at the client's node.

/// Returns a command that has the client's protocol version and memory limit, but no name yet.
[[nodiscard]] types::Command new_command(Call& call);

/// Like run_on_key(), with the types::Command::edited_offsets of a write to a string.
void submit_on_key(Call& call, const types::Command::Offsets& offsets);

/// Builds the operation that carries a command or a step. The result owns its value.
[[nodiscard]] Operation operation_for(const KeyRef& key, const types::Command& command);

/// Builds the operation for a Redis command whose first argument is `key`.
template <typename... Args>
[[nodiscard]] Operation command_operation(Call& call, const KeyRef& key, std::string_view name,
                                          const Args&... args) {
  types::Command command = new_command(call);
  command.name = name;
  command.args = {name, key.key, std::string_view(args)...};
  return operation_for(key, command);
}

/// Builds a read that runs the current command's own KeyHandler on the key at argument `key_index`.
/// It serves commands with several keys or forms, such as ZRANGESTORE and PFCOUNT.
[[nodiscard]] Operation own_read_operation(Call& call, size_t key_index);

/// These return the reply in a successful outcome of command_operation(), if it has that type.
[[nodiscard]] std::optional<int64_t> integer_reply(const Outcome& outcome);
[[nodiscard]] std::optional<std::string_view> bulk_reply(const Outcome& outcome);

// A step is a KeyHandler that is not a Redis command. Commands with several keys use steps for the
// parts of their work that no Redis command does. Numbers in a step's arguments and result are
// encoded by types::pack_fields(), and lists by types::ItemWriter.

[[nodiscard]] std::string_view name_of_step(KeyHandler step);

/// Builds the operation for a step.
template <typename... Args>
[[nodiscard]] Operation step_operation(Call& call, const KeyRef& key, KeyHandler step,
                                       const Args&... args) {
  types::Command command = new_command(call);
  command.name = name_of_step(step);
  command.args = {std::string_view(args)...};
  return operation_for(key, command);
}

// The following steps are defined beside the commands that use them.

void find_members_step(KeyCall& call);
void scan_members_step(KeyCall& call);
void pop_step(KeyCall& call);
void merge_hyperloglog_step(KeyCall& call);
void check_group_step(KeyCall& call);
void read_group_step(KeyCall& call);
void check_siblings_step(KeyCall& call);
void put_version_step(KeyCall& call);
void remove_version_step(KeyCall& call);

// Steps on whole keys of any type. After a read, found_sibling() has the type and the expiry time.

struct MeasuredKey {
  uint64_t elements = 0;  // A string counts as one.
  uint64_t bytes = 0;     // The size of all stored versions.
};
[[nodiscard]] Operation measure_operation(Call& call, const KeyRef& key);
[[nodiscard]] MeasuredKey measured_key(const Outcome& outcome);

/// Builds a read whose outcome's value is types::contents_of() the key.
[[nodiscard]] Operation contents_operation(Call& call, const KeyRef& key);

struct Replacement {
  uint8_t type = kTypeSet;
  uint64_t expire_at_ms = 0;
  bool only_if_absent = false;
};
/// Builds a write that replaces a key with a collection. The caller sets its key. This copies the
/// items, and any thread may call it.
[[nodiscard]] Operation replace_operation(const Replacement& replacement, std::string_view items);

}  // namespace kindred::commands
