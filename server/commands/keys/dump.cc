#include <cmath>
#include <string>
#include <utility>

#include "protocol/command/errors.h"
#include "protocol/rdb/payload.h"
#include "protocol/record/dump.h"
#include "replication/types/data_type.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/service/outcome_text.h"

// Implements DUMP, RESTORE and OBJECT.

namespace kindred::commands {

namespace {

constexpr std::string_view kNoFrequency =
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
    "when switching between policies at runtime LRU and LFU data will take some time to adjust.";

void render_restored(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const bool replaces = call.slot().number != 0;
  if (!replaces && !outcome.applied) {
    call.error("BUSYKEY Target key name already exists.");
  } else {
    call.reply().ok();
  }
}

void render_object(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const Sibling* found = found_sibling(outcome, call.now_ms());
  if (found == nullptr) {
    return call.reply().null();
  }
  switch (call.spec().id) {
    case CommandId::kObjectIdletime: {
      const uint64_t written_ms = stamp_unix_ms(found->dot.stamp);
      const uint64_t now_ms = call.now_ms();
      call.reply().integer(
          static_cast<int64_t>(now_ms > written_ms ? (now_ms - written_ms) / 1000 : 0));
      return;
    }
    case CommandId::kObjectFreq:
      return call.error(kNoFrequency);
    default:
      return call.reply().integer(1);
  }
}

struct RestoreOptions {
  bool replace = false;
  bool absolute = false;
  // IDLETIME and FREQ are accepted but ignored. They are mutually exclusive.
  bool has_idle_time = false;
  bool has_frequency = false;
};

/// Checks that argument `index` is an integer from 0 to `max`. On failure, writes an error reply
/// and returns false.
bool check_bounded_argument(Call& call, size_t index, int64_t max, std::string_view error) {
  const auto number = integer_argument(call, index);
  if (!number) {
    return false;
  }
  if (*number < 0 || *number > max) {
    call.error(error);
    return false;
  }
  return true;
}

std::optional<RestoreOptions> restore_options(Call& call) {
  RestoreOptions options;
  for (size_t i = 4; i < call.arg_count(); ++i) {
    const bool has_value = i + 1 < call.arg_count();
    if (is_word(call.arg(i), "replace")) {
      options.replace = true;
    } else if (is_word(call.arg(i), "absttl")) {
      options.absolute = true;
    } else if (is_word(call.arg(i), "idletime") && has_value && !options.has_frequency) {
      options.has_idle_time = true;
      if (!check_bounded_argument(call, ++i, INT64_MAX,
                                  "ERR Invalid IDLETIME value, must be >= 0")) {
        return std::nullopt;
      }
    } else if (is_word(call.arg(i), "freq") && has_value && !options.has_idle_time) {
      options.has_frequency = true;
      if (!check_bounded_argument(call, ++i, 255,
                                  "ERR Invalid FREQ value, must be >= 0 and <= 255")) {
        return std::nullopt;
      }
    } else {
      return reject_arguments(call, error_text::kSyntax);
    }
  }
  return options;
}

/// Builds a request that replaces a collection with the payload's elements. Returns false if they
/// are malformed.
bool read_elements(uint8_t type, std::string_view value, types::ElementRequest* request) {
  types::ItemReader items(value);
  const size_t count = items.count();
  request->type = type;
  request->what = types::ElementRequest::What::kReplace;
  request->arguments.reserve(count);
  for (size_t i = 0; i < count; ++i) {
    const auto item = items.next();
    if (!item) {
      return false;
    }
    request->arguments.push_back(*item);
  }
  return types::data_type(type).can_restore(request->arguments);
}

/// Returns the error reply for a payload that could not be decoded.
std::string error_of(rdb::DecodeError error, std::string_view payload) {
  Outcome outcome;
  switch (error) {
    case rdb::DecodeError::kUnknownType:
      return "ERR Bad data format: " + rdb::describe_unsupported_value(payload) +
             " is not supported";
    case rdb::DecodeError::kTooLong:
      outcome.code = OutcomeCode::kTooLong;
      break;
    case rdb::DecodeError::kTooManyElements:
      outcome.code = OutcomeCode::kTooManyElements;
      break;
    default:
      return "ERR Bad data format";
  }
  return session::outcome_error(outcome, true, 0);
}

Operation string_write(Call& call, bool replace, std::string_view value) {
  Operation write = call.operation(replace ? OpKind::kSet : OpKind::kModify);
  if (!replace) {
    write.modification = Modification::kSet;
  }
  write.value = Value::borrowed(value);
  return write;
}

/// If decompression enlarges a RESTORE payload by more than this many bytes, the command waits
/// until the connection's earlier commands have finished. A pipeline therefore cannot hold many
/// large decompressed values at once.
constexpr size_t kUnpackedAheadMax = 64 << 10;

/// Converts a RESTORE payload into a write. Decoded data is kept in the reply slot. Returns false
/// if an error reply was written or the command has to wait.
bool read_payload(Call& call, std::string_view payload, bool replace, Operation* write) {
  rdb::Contents contents;
  std::string_view items;
  uint8_t native_type = kTypeString;
  if (record::decode_native_dump(payload, &native_type, &items)) {
    contents.type = native_type;
    contents.string = items;
  } else if (!rdb::is_payload(payload)) {
    call.error("ERR DUMP payload version or checksum are wrong");
    return false;
  } else {
    // Allow twice the usual number of elements here, because streams have that higher limit. Other
    // types are checked against the usual limit later, when the key is written.
    const rdb::ContentLimits limits{.bytes_max = call.hub().settings().value_bytes_max(),
                                    .elements_max = 2 * types::kElementsMax};
    const rdb::DecodeError error = rdb::decode_payload(payload, limits, &contents);
    if (error != rdb::DecodeError::kNone) {
      call.error(error_of(error, payload));
      return false;
    }
    items = contents.items.bytes();
    const size_t unpacked = contents.unpacked.size() + items.size();
    if (unpacked > payload.size() + kUnpackedAheadMax && call.stall_until_first()) {
      return false;
    }
  }
  if (contents.type != kTypeString) {
    types::ElementRequest request;
    if (!read_elements(contents.type, items, &request)) {
      call.error(error_of(rdb::DecodeError::kMalformed, payload));
      return false;
    }
    *write = request_operation(call.key(1), request, &call.slot().key);
    return true;
  }
  if (!contents.unpacked.empty()) {
    call.slot().key = std::move(contents.unpacked);
    contents.string = call.slot().key;
  }
  *write = string_write(call, replace, contents.string);
  return true;
}

void run_dump(Call& call) {
  submit_string_query(call, {.what = types::StringQuery::What::kContents});
}

void run_object(Call& call) {
  if (call.spec().id == CommandId::kObjectEncoding) {
    submit_string_query(call, {.what = types::StringQuery::What::kEncoding}, 2);
    return;
  }
  Operation operation = call.operation(OpKind::kRead, 2);
  operation.flags = op_flag::kWithoutValues;
  call.submit(operation, render_object);
}

void run_restore(Call& call) {
  const auto options = restore_options(call);
  if (!options) {
    return;
  }
  const auto ttl_ms = integer_argument(call, 2);
  if (!ttl_ms) {
    return;
  }
  const auto at_ms =
      *ttl_ms < 0 ? std::nullopt
                  : absolute_ms(*ttl_ms, {.in_seconds = false, .is_absolute = options->absolute},
                                call.now_ms());
  if (!at_ms) {
    return call.error("ERR Invalid TTL value, must be >= 0");
  }
  Operation operation;
  if (!read_payload(call, call.arg(3), options->replace, &operation)) {
    return;
  }
  const uint64_t expire_at_ms = *ttl_ms == 0 ? 0 : static_cast<uint64_t>(*at_ms);
  if (expire_at_ms != 0 && expire_at_ms <= call.now_ms()) {
    // The requested expiry time has already passed, so the restored key must never be visible.
    // Write an expired empty string instead of the payload. A collection could stay visible for a
    // few milliseconds, because its expiry also depends on its elements' write timestamps.
    operation = string_write(call, options->replace, {});
  }
  operation.flags = options->replace ? uint16_t{0} : op_flag::kIfAbsent;
  operation.expire_at_ms = expire_at_ms;
  call.slot().number = options->replace ? 1 : 0;
  call.submit(operation, render_restored);
}

constexpr CommandSpec kObjectSubcommands[] = {
    {.name = "object|encoding",
     .id = CommandId::kObjectEncoding,
     .run = run_object,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo}, 2),
     .since = "2.2.3",
     .complexity = "O(1)",
     .summary = "Returns the encoding that Redis would use for the value.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    {.name = "object|freq",
     .id = CommandId::kObjectFreq,
     .run = run_object,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo}, 2),
     .since = "4.0.0",
     .complexity = "O(1)",
     .summary = "Returns an error for an existing key, because access frequency is not tracked.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    help_subcommand("object|help", "6.2.0"),
    {.name = "object|idletime",
     .id = CommandId::kObjectIdletime,
     .run = run_object,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo}, 2),
     .since = "2.2.3",
     .complexity = "O(1)",
     .summary = "Returns the seconds since the key was last written.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    {.name = "object|refcount",
     .run = run_object,
     .arity = 3,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo}, 2),
     .since = "2.2.3",
     .complexity = "O(1)",
     .summary = "Returns 1 for every key that exists.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
};

constexpr CommandSpec kDumpCommands[] = {
    {.name = "dump",
     .run = run_dump,
     .arity = 2,
     .flags = {CommandFlag::kReadonly},
     .keys = single_key({KeyFlag::kRo, KeyFlag::kAccess}),
     .since = "2.6.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Serializes a value for RESTORE. Redis 4.0 or later also accepts the payload, or "
                "Redis 7.0 or later for a stream.",
     .syntax = "key",
     .tips = "nondeterministic_output"},
    {.name = "object",
     .arity = -2,
     .since = "2.2.3",
     .summary = "Inspects the internals of a value.",
     .subcommands = kObjectSubcommands},
    {.name = "restore",
     .id = CommandId::kRestore,
     .run = run_restore,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "2.6.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Creates a key from a DUMP payload produced by Kindred or Redis.",
     .syntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"},
    {.name = "restore-asking",
     .id = CommandId::kRestoreAsking,
     .run = run_restore,
     .arity = -4,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom, CommandFlag::kAsking},
     .categories = {AclCategory::kKeyspace, AclCategory::kDangerous},
     .keys = single_key({KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "3.0.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Works like RESTORE. Redis Cluster nodes send it during MIGRATE.",
     .syntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"},
};

}  // namespace

std::span<const CommandSpec> dump_commands() {
  return kDumpCommands;
}

}  // namespace kindred::commands
