#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/writer.h"
#include "replication/ports/operation.h"
#include "server/news/changes.h"
#include "server/session/script_request.h"
#include "server/session/watches.h"

namespace kindred {

// The request that a client's node sends to a partition's leader, and the result that it receives
// (docs/design/transactions.md). Keys are names and databases are numbers, as clients give them.

struct KeyName {
  uint8_t database = 0;
  std::string name;

  friend auto operator<=>(const KeyName&, const KeyName&) = default;
};

struct ProcedureCommand {
  const CommandSpec* spec = nullptr;
  std::span<const std::string_view> args;
  uint8_t database = 0;
  RespVersion version = RespVersion::kResp2;
  std::optional<ScriptRequest> script = {};
};

struct ProcedureRequest {
  uint64_t id = 0;
  /// The request runs only if the leader has completed the one with this id. 0 means no condition.
  uint64_t predecessor = 0;
  uint64_t layout_digest = 0;   // KeyLayout::digest() at the client's node
  uint32_t wanted_changes = 0;  // see kWantChangedKeys
  uint32_t seed = 0;            // for math.random
  bool is_first = false;        // all earlier commands of the connection have been answered
  /// The unanswered ones are all its predecessors, so it may use partitions that it did not
  /// declare.
  bool is_ordered = false;
  bool needs_overlay = false;  // it may call SCAN or DBSIZE after a write; see StoreOverlay
  bool is_transaction = false;
  bool traces = false;     // MONITOR or CLIENT TRACKING needs the commands that scripts call
  std::string user_rules;  // empty if commands need no ACL check
  std::vector<WatchedKey> watched;
  std::vector<KeyName> migrated;  // keys that TOGETHER has already moved, in ascending order
  std::vector<ProcedureCommand> commands;
};

/// A command that a script called, and that the client's node has to publish, show or log.
struct TracedCommand {
  const CommandSpec* spec = nullptr;
  uint8_t database = 0;
  bool is_denied = false;  // by the user's ACL rules
  std::vector<std::string> args;
};

/// A large string in a reply. It travels beside the reply, so that it is not copied.
struct DetachedBulk {
  static constexpr std::string_view kPlaceholder = "$0\r\n\r\n";
  size_t offset = 0;  // of the placeholder in the reply
  Value value;
};

struct CommandResult {
  Value reply;  // in RESP
  std::vector<TracedCommand> trace = {};
  std::vector<DetachedBulk> bulks = {};
};

/// How often scripts called a command with the same result, for INFO commandstats and errorstats.
struct CallCount {
  CommandId command{};
  uint64_t count = 0;
  std::string error_prefix;  // empty for the calls that succeeded
};

struct ProcedureResult {
  /// With any status except kDone, nothing was applied.
  enum class Status : uint8_t {
    kDone,
    kWatchFailed,
    kAborted,  // the last reply is the error
    kResend,   // send it again with its scripts' texts, once it is the connection's first command
    kKeysMigrate,  // the same, after `keys` have been migrated
    kRefused,      // it cannot run atomically; see `error`
    kFlushes,      // a script calls FLUSHDB or a similar command, which cannot be rolled back
    kNeedsLeader,  // a run at the client's node has reached `keys`; this status is never sent
  };

  Status status = Status::kDone;
  std::vector<CommandResult> commands;
  /// With kDone: the changed keys if they are wanted. The key that was written last is always at
  /// the end.
  std::vector<KeyName> keys;
  std::vector<KeyEvent> events;
  uint64_t hits = 0;
  uint64_t misses = 0;
  bool is_confined = true;  // it used only declared keys, and published nothing
  bool is_trace_complete = true;
  bool uses_whole_store = false;
  std::string error;
  std::vector<CallCount> calls;

  /// Has no effect if the procedure has already been stopped.
  void refuse(std::string_view reason) {
    if (status == Status::kDone) {
      status = Status::kRefused;
      error = reason;
    }
  }
};

/// Long script texts are included only `with_texts`.
[[nodiscard]] std::string encode_procedure(const ProcedureRequest& request, bool with_texts);
/// The request views `bytes` and `args`. Returns false if the bytes are malformed.
[[nodiscard]] bool decode_procedure(std::string_view bytes, ProcedureRequest* request,
                                    std::vector<std::string_view>* args);
/// Sets the outcome's value. Detached bulks become the siblings of its state.
void encode_procedure_result(const ProcedureResult& result, Outcome* outcome);
/// The replies are slices of the outcome's value. Returns false if it is malformed.
[[nodiscard]] bool decode_procedure_result(const Outcome& outcome, ProcedureResult* result);

}  // namespace kindred
