#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/writer.h"
#include "replication/ports/operation.h"
#include "server/notifications/changes.h"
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
  uint64_t layout_digest = 0;   // The KeyLayout::digest() of the client's node.
  uint32_t wanted_changes = 0;  // A bit mask of the changes to report; see kWantChangedKeys.
  uint32_t seed = 0;            // The seed for math.random.
  bool is_first = false;  // Whether all earlier commands of the connection have been answered.
  /// Whether all unanswered commands of the connection are predecessors of this request. If so, it
  /// may use partitions that it did not declare.
  bool is_ordered = false;
  /// Whether the procedure may call SCAN or DBSIZE after a write; see StoreOverlay.
  bool needs_overlay = false;
  bool is_transaction = false;
  /// Whether to report the commands that scripts call, for MONITOR or CLIENT TRACKING.
  bool traces = false;
  std::string user_rules;  // The user's ACL rules, or empty if no check is needed.
  std::vector<WatchedKey> watched;
  /// The keys that a TOGETHER migration has already moved, in ascending order.
  std::vector<KeyName> migrated;
  std::vector<ProcedureCommand> commands;
};

/// A command that a script called, and that the client's node has to publish, show or log.
struct TracedCommand {
  const CommandSpec* spec = nullptr;
  uint8_t database = 0;
  bool is_denied = false;  // Whether the user's ACL rules denied the command.
  std::vector<std::string> args;
};

/// A large string in a reply. It travels beside the reply, so that it is not copied.
struct DetachedBulk {
  static constexpr std::string_view kPlaceholder = "$0\r\n\r\n";
  size_t offset = 0;  // The position of the placeholder in the reply.
  Value value;
};

struct CommandResult {
  Value reply;  // The RESP-encoded reply.
  std::vector<TracedCommand> trace = {};
  std::vector<DetachedBulk> bulks = {};
};

/// How often scripts called a command with the same result, for INFO commandstats and errorstats.
struct CallCount {
  CommandId command{};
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
    kKeysMigrate,  // The request must be sent again after `keys` have been migrated.
    kRefused,      // The request cannot run atomically; see `error`.
    kFlushes,      // A script calls FLUSHDB or a similar command, which cannot be rolled back.
    /// A run at the client's node has accessed `keys` and must move to their leader. This status is
    /// never sent over the network.
    kNeedsLeader,
  };

  Status status = Status::kDone;
  std::vector<CommandResult> commands;
  /// If the status is kDone, the changed keys. The key that was written last is always at the end,
  /// and the others are included only on request.
  std::vector<KeyName> keys;
  std::vector<KeyEvent> events;
  uint64_t hits = 0;
  uint64_t misses = 0;
  bool is_confined = true;  // Whether the procedure used only declared keys and published nothing.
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
