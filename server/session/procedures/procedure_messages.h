#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_renames.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/writer.h"
#include "replication/colocation/key_layout.h"
#include "replication/notifications/changes.h"
#include "replication/ports/large_ports.h"
#include "replication/ports/procedure.h"
#include "server/scripting/shared_catalog.h"

namespace kindred::session {

// The messages for running a procedure (a script, transaction or multi-key command): the request
// from the client's node to a partition leader, and the leader's result. They identify keys by the
// name and database number that the client used, not by storage key. See
// docs/design/transactions.md.

/// The arguments travel in one message, and so do the replies, whatever request-memory-limit
/// allows.
inline constexpr size_t kProcedureBytesMax = kRecordBytesMax - (size_t{64} << 20);

struct KeyName {
  uint8_t database = 0;
  std::string name;

  static void fields(auto& io, auto& self) { io(self.database, self.name); }
  friend auto operator<=>(const KeyName&, const KeyName&) = default;
};

/// Where a watched key is stored, and when its database was last flushed. If any of this changes,
/// the tombstone that shows a creation and deletion of the key may be gone.
struct KeyPlace {
  DatabaseId database = 0;
  uint16_t slot = 0;
  Stamp flush_stamp = 0;

  static void fields(auto& io, auto& self) { io(self.database, self.slot, self.flush_stamp); }
  friend bool operator==(const KeyPlace&, const KeyPlace&) = default;
};

/// A watched key and its version fingerprint at the time of WATCH.
struct WatchedKey {
  uint8_t database = 0;
  std::string name;
  uint64_t version_fingerprint = 0;
  KeyPlace place = {};  // Where and when the fingerprint was valid.
  // The remaining fields stay at the client's node.
  std::shared_ptr<void> pin = {};  // See WatchedNames.
  ClientToken audit = 0;           // The read that WatchAudit has in flight, if any.
  uint64_t audited_in = 0;         // The configuration epoch of its last finished read.
  uint64_t audited_ms = 0;         // The cluster time of that read.
  bool lacks_fingerprint = false;  // True after SWAPDB, until it has read the other database.

  static void fields(auto& io, auto& self) {
    io(self.database, self.name, self.version_fingerprint, self.place);
  }
};

/// The position of the first key among the arguments of EVAL and FCALL.
inline constexpr size_t kFirstScriptKey = 3;

/// Identifies the code that an EVAL or FCALL runs. The source may be omitted when this is sent to
/// the partition leader, which then finds the code by its SHA-1. The string views point into
/// `script`, `library` or the received message.
struct ScriptRequest {
  std::string_view sha;       // The SHA-1 digest of the script or library.
  std::string_view body;      // The source code, or empty if it was not sent.
  std::string_view function;  // The function name, or empty for a script.
  size_t key_count = 0;
  bool reads_only = false;
  std::shared_ptr<const catalog::Script> script = {};
  std::shared_ptr<const catalog::Library> library = {};
  /// Whether the code's flags forbid starting it above `maxmemory`. This is not sent to the leader.
  bool needs_memory = false;

  /// Returns false for a script without a shebang line. Requires `script` or `library`.
  bool declares_flags() const { return script == nullptr || script->flags.are_given; }
};

struct ProcedureCommand {
  const commands::CommandSpec* spec = nullptr;
  std::span<const std::string_view> args;
  uint8_t database = 0;
  resp::RespVersion version = resp::RespVersion::kResp2;
  std::optional<ScriptRequest> script = {};

  /// Calls visit(const KeyRef&) for each key that the arguments name.
  void for_each_key(const colocation::KeyLayout& layout, const auto& visit) const {
    commands::for_each_key(*spec, args,
                           [&](size_t index) { visit(layout.client_key(database, args[index])); });
  }
};

struct ProcedureRequest {
  ProcedurePosition position;
  /// The sender's KeyLayout::digest(). The leader compares it with its own to check that both nodes
  /// map key names in the same way.
  uint64_t layout_digest = 0;
  uint32_t wanted_changes = 0;  // A bit mask of the changes to report; see kWantChangedKeys.
  uint32_t seed = 0;            // The seed for math.random.
  bool is_first = false;  // Whether all earlier commands of the connection have been answered.
  /// Whether the leader must record the request's uncommitted writes in a StoreOverlay, so that a
  /// SCAN or DBSIZE in the same request sees them.
  bool needs_overlay = false;
  bool is_transaction = false;
  bool is_pipeline = false;     // See Transaction::is_pipeline().
  bool ignores_expiry = false;  // See Procedure::ignores_expiry().
  bool only_merges = false;     // See Footprint::only_merges.
  /// Whether to report the commands that scripts call, for MONITOR or CLIENT TRACKING.
  bool traces = false;
  uint16_t databases = 0;  // The number of databases at the client's node.
  bool no_touch = false;   // CLIENT NO-TOUCH.
  std::string user_name;   // The owner of `user_rules`.
  std::string user_rules;  // The user's ACL rules, or empty if no check is needed.
  std::vector<WatchedKey> watched;
  /// The keys of this request that are known to have reached their new partition during a key
  /// migration (KEYSPACE ... TOGETHER). The list is sorted.
  std::vector<KeyName> migrated;
  std::vector<ProcedureCommand> commands;
  /// The names under which scripts call commands, which are those of the client's node.
  kindred::commands::CommandRenames renames;

  /// Returns the command if the request is neither a transaction nor a script, and otherwise null.
  const ProcedureCommand* lone_command() const {
    return is_transaction || commands.front().script ? nullptr : &commands.front();
  }
};

/// A command that a script called at the leader, reported back to the client's node. That node
/// publishes the message of a PUBLISH, and passes the command to MONITOR, CLIENT TRACKING or ACL
/// LOG.
struct TracedCommand {
  const commands::CommandSpec* spec = nullptr;
  uint8_t database = 0;
  bool is_denied = false;         // Whether the user's ACL rules denied the command.
  std::vector<std::string> args;  // The command has its original name, even if it was renamed.
};

/// A large inner part of an encoded reply, which is kept separate to avoid copying it.
struct DetachedBulk {
  size_t offset = 0;  // The byte offset in the reply at which `value` belongs.
  Value value;
};

struct CommandResult {
  Value reply;  // The RESP-encoded reply.
  std::vector<TracedCommand> trace = {};
  std::vector<DetachedBulk> bulks = {};

  /// Writes the complete reply.
  void write_to(resp::ReplyWriter& writer) const;
};

[[nodiscard]] Value encode_error(std::string_view text);
/// Returns the text of an encoded reply that is an error, and otherwise nullopt.
inline std::optional<std::string_view> error_of(std::string_view reply) {
  return reply.starts_with('-') ? std::optional(reply.substr(1, reply.size() - 3)) : std::nullopt;
}

inline bool is_null(std::string_view reply) {
  return reply == "*-1\r\n" || reply == "$-1\r\n" || reply == "_\r\n";
}

/// How many times scripts called one command and either succeeded or got one kind of error, for
/// INFO commandstats and errorstats.
struct CallCount {
  commands::CommandId command{};
  uint64_t count = 0;
  std::string error_prefix;  // Empty for the calls that succeeded.
};

struct ProcedureResult {
  /// With any status except kDone, nothing was applied.
  enum class Status : uint8_t {
    kDone,
    kWatchFailed,
    kAborted,  // A script was aborted, and the last reply contains the error.
    /// The request must be sent again, with its script sources, once all earlier commands have been
    /// answered.
    kResend,
    kKeysMigrate,  // The request must be sent again after its `unavailable` keys have migrated.
    /// A request with `only_merges` has used a second key, and must be sent again to the leader.
    kUsesOtherKey,
    kRefused,  // The request cannot run atomically; see `error`.
    /// A script that declared no keys was running on the client's node and tried to access the key
    /// in `unavailable`. It must start again at that key's partition leader. This status is never
    /// sent over the network.
    kNeedsLeader,
  };

  Status status = Status::kDone;
  std::vector<CommandResult> commands;
  /// The last entry is the key that was written last. It follows all other written keys if the
  /// request wants changed keys, and otherwise one for each of their partitions.
  std::vector<KeyName> written;
  std::vector<KeyName> unavailable;  // The keys that stopped the request.
  std::vector<notifications::KeyEvent> events;
  uint64_t hits = 0;
  uint64_t misses = 0;
  bool is_trace_complete = true;
  bool uses_whole_store = false;
  bool is_contended = false;  // See ProcedureKeys::is_contended().
  std::string error;
  std::vector<CallCount> calls;

  /// Stops execution with the error `reason`, unless it has already been stopped for another
  /// reason.
  void refuse(std::string_view reason) {
    if (status == Status::kDone) {
      status = Status::kRefused;
      error = reason;
    }
  }
};

/// Encodes a request for the leader. The source of a long script or library that is called by
/// EVALSHA or FCALL is included only if `with_texts` is set. Otherwise the leader looks it up by
/// SHA-1.
[[nodiscard]] std::string encode_procedure(const ProcedureRequest& request, bool with_texts);
/// Decodes a request, or returns false if it is malformed. `request` points into `bytes` and
/// `args`, so both must outlive it.
[[nodiscard]] bool decode_procedure(std::string_view bytes, ProcedureRequest* request,
                                    std::vector<std::string_view>* args);
/// Encodes the result into `outcome->value`. To avoid copying large strings (DetachedBulk), each is
/// attached separately as an entry of `outcome->state.siblings`.
void encode_procedure_result(const ProcedureResult& result, Outcome* outcome);
/// Decodes the output of encode_procedure_result(), or returns false if it is malformed. The
/// decoded replies share memory with `outcome.value`.
[[nodiscard]] bool decode_procedure_result(const Outcome& outcome, ProcedureResult* result);

}  // namespace kindred::session
