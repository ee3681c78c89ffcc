#include <cmath>
#include <memory>
#include <string>
#include <utility>

#include "protocol/command/errors.h"
#include "protocol/rdb/payload.h"
#include "protocol/rdb/value_type.h"
#include "replication/types/data_type.h"
#include "replication/types/items.h"
#include "replication/types/key.h"
#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"
#include "server/commands/common/options.h"
#include "server/commands/common/replies.h"
#include "server/commands/handlers.h"
#include "server/session/service/outcome_text.h"

// Implements DUMP, RESTORE and OBJECT.

namespace kindred::commands {

namespace {

constexpr std::string_view kNoFrequency =
    "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that "
    "when switching between policies at runtime LRU and LFU data will take some time to adjust.";
constexpr std::string_view kNoIdleTime =
    "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when "
    "switching between policies at runtime LRU and LFU data will take some time to adjust.";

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
  const auto* tracked = std::get_if<KeyUsage>(&outcome.detail);
  const KeyUsage usage = tracked != nullptr ? *tracked : KeyUsage{stamp_unix_ms(found->dot.stamp)};
  const bool is_lfu = call.hub().settings().cache.is_lfu();
  const uint64_t idle_ms = call.now_ms() - std::min(call.now_ms(), usage.accessed_ms);
  switch (call.spec().id) {
    case CommandId::kObjectIdletime:
      return is_lfu ? call.error(kNoIdleTime)
                    : call.reply().integer(static_cast<int64_t>(idle_ms / 1000));
    case CommandId::kObjectFreq:
      return is_lfu ? call.reply().integer(usage.frequency) : call.error(kNoFrequency);
    default:
      return call.reply().integer(1);
  }
}

struct RestoreOptions {
  bool replace = false;
  bool absolute = false;
  std::optional<KeyUse> usage;  // IDLETIME or FREQ, which are mutually exclusive.

  bool allows(KeyUse::Kind kind) const { return !usage || usage->kind == kind; }
};

RestoreOptions read_restore_options(ArgumentReader& args) {
  RestoreOptions options;
  while (args.has_more()) {
    if (args.take("replace")) {
      options.replace = true;
    } else if (args.take("absttl")) {
      options.absolute = true;
    } else if (options.allows(KeyUse::Kind::kSetFrequency) && args.take("freq", 1)) {
      const int64_t frequency = args.integer();
      args.require(frequency >= 0 && frequency <= UINT8_MAX,
                   "ERR Invalid FREQ value, must be >= 0 and <= 255");
      options.usage =
          KeyUse{.kind = KeyUse::Kind::kSetFrequency, .amount = static_cast<uint32_t>(frequency)};
    } else if (options.allows(KeyUse::Kind::kSetIdleTime) && args.take("idletime", 1)) {
      const int64_t seconds = std::min<int64_t>(args.integer(), UINT32_MAX);
      args.require(seconds >= 0, "ERR Invalid IDLETIME value, must be >= 0");
      options.usage =
          KeyUse{.kind = KeyUse::Kind::kSetIdleTime, .amount = static_cast<uint32_t>(seconds)};
    } else {
      args.fail();
    }
  }
  return options;
}

/// A decoded RESTORE payload.
struct Restored {
  std::string error = {};                   // The error reply for a malformed payload.
  OutcomeCode exceeded = OutcomeCode::kOk;  // The limit that the value exceeds.
  Operation write = {};                     // It has no key yet.
};

/// Allows twice the usual number of elements, because streams have that higher limit. Other types
/// are checked against the usual limit later, when the key is written.
constexpr size_t kRestoredElementsMax = 2 * types::kElementsMax;

/// Returns how far a payload may expand. A collection may take as much memory as an ordinary
/// command of the payload's size can, and request-memory-limit on top of that.
rdb::ContentLimits expansion_limits(Call& call, std::string_view payload) {
  constexpr uint64_t kMemoryPerPayloadByte = 32;
  constexpr uint64_t kMemoryPerElement = 256;
  constexpr uint64_t kMemoryPerByte = 4;
  const uint64_t value_bytes_max = call.hub().settings().value_bytes_max();
  if (payload.starts_with(static_cast<char>(rdb::ValueType::kString))) {
    return {value_bytes_max, 0};
  }
  const uint64_t memory = call.memory_limit() + kMemoryPerPayloadByte * payload.size();
  return {std::min(value_bytes_max, memory / kMemoryPerByte),
          std::min<uint64_t>(kRestoredElementsMax, memory / kMemoryPerElement)};
}

Operation restore_string(Value value, const Replacement& terms) {
  Operation write;
  write.kind = terms.only_if_absent ? OpKind::kModify : OpKind::kSet;
  write.modification = terms.only_if_absent ? Modification::kSet : Modification::kNone;
  write.flags = terms.only_if_absent ? op_flag::kIfAbsent : OpFlags{0};
  write.expire_at_ms = terms.expire_at_ms;
  write.value = std::move(value);
  return write;
}

bool are_restorable(uint8_t type, std::string_view items) {
  types::ItemReader reader(items);
  for (size_t left = reader.count(); left > 0; --left) {
    if (!reader.next()) {
      return false;
    }
  }
  return types::data_type(type).can_restore(types::split_items(items));
}

/// Any thread may call this. A string in the result may refer to the payload's memory.
Restored decode_restored(const Value& payload, Replacement terms, const rdb::ContentLimits& limits,
                         uint64_t value_bytes_max) {
  rdb::Contents contents;
  std::string_view items;
  rdb::DecodeError error = rdb::DecodeError::kNone;
  if (uint8_t type = kTypeString; rdb::decode_native_dump(payload.bytes(), &type, &items)) {
    contents.type = type;
    contents.string = items;
    if (type != kTypeString &&
        types::ItemReader(items).count() / types::data_type(type).traits().items_per_element() >
            limits.elements_max) {
      error = rdb::DecodeError::kTooManyElements;
    }
  } else if (!rdb::is_payload(payload.bytes())) {
    return {"ERR DUMP payload version or checksum are wrong"};
  } else {
    error = rdb::decode_payload(payload.bytes(), limits, &contents);
    items = contents.items.bytes();
  }
  if (error == rdb::DecodeError::kTooLong) {
    return {.exceeded = limits.bytes_max < value_bytes_max ? OutcomeCode::kRequestTooLarge
                                                           : OutcomeCode::kTooLong};
  }
  if (error == rdb::DecodeError::kTooManyElements) {
    return {.exceeded = limits.elements_max < kRestoredElementsMax ? OutcomeCode::kRequestTooLarge
                                                                   : OutcomeCode::kTooManyElements};
  }
  if (error == rdb::DecodeError::kUnknownType) {
    return {"ERR Bad data format: " + rdb::describe_unsupported_value(payload.bytes()) +
            " is not supported"};
  }
  if (error == rdb::DecodeError::kNone && contents.type == kTypeString) {
    return {.write = restore_string(contents.unpacked.empty()
                                        ? payload.slice(contents.string)
                                        : Value::taken(std::move(contents.unpacked)),
                                    terms)};
  }
  if (error != rdb::DecodeError::kNone || !are_restorable(contents.type, items)) {
    return {"ERR Bad data format"};
  }
  terms.type = contents.type;
  return {.write = replace_operation(terms, items)};
}

/// If the value cannot be restored, writes an error reply and returns true.
bool refuses_to_restore(Call& call, const Restored& restored) {
  if (restored.exceeded != OutcomeCode::kOk) {
    return call.failed(failure(restored.exceeded));
  }
  if (!restored.error.empty()) {
    call.error(restored.error);
  }
  return !restored.error.empty();
}

Operation restore_operation(Call& call, const Replacement& terms, Restored restored) {
  // If the requested expiry time has already passed, the restored key must never be visible. Write
  // an expired empty string instead of the payload. A collection could stay visible for a few
  // milliseconds, because its expiry also depends on its elements' write timestamps.
  const bool has_expired = terms.expire_at_ms != 0 && terms.expire_at_ms <= call.now_ms();
  Operation write = has_expired ? restore_string(Value(), terms) : std::move(restored.write);
  write.key = call.key(1);
  write.tag = current_request();
  return write;
}

/// Restores a payload that is too large to decode on the event loop, or whose usage may be set
/// only if the key was absent.
Async<> restore_slowly(Call& call, Replacement terms, std::optional<KeyUse> usage) {
  const auto restored = std::make_shared<Restored>();
  const auto decode = [restored, terms, payload = Value::kept(call.arg(3)),
                       limits = expansion_limits(call, call.arg(3)),
                       bytes_max = call.hub().settings().value_bytes_max()] {
    *restored = decode_restored(payload, terms, limits, bytes_max);
  };
  constexpr size_t kExpansionMax = 88;  // The best ratio of LZF.
  co_await compute(call, kExpansionMax * call.arg(3).size(), decode);
  if (refuses_to_restore(call, *restored)) {
    co_return;
  }
  const Operation write = restore_operation(call, terms, std::move(*restored));
  Outcome outcome = co_await execute(call, write);
  if (usage && outcome.code == OutcomeCode::kOk && outcome.applied) {
    call.hub().gateway().note_use(call.key(1), usage->kind, usage->amount);
  }
  render_restored(call, outcome);
}

/// A payload that is large, or that decompression makes large, waits until the connection's earlier
/// commands have finished. A pipeline therefore cannot hold many large decoded values at once.
void restore_payload(Call& call, const Replacement& terms, std::optional<KeyUse> usage) {
  const std::string_view payload = call.arg(3);
  const bool is_small = !(usage && terms.only_if_absent) && payload.size() <= Call::kInlineBytesMax;
  // The event loop gives up as soon as a small payload turns out to hold a large value.
  rdb::ContentLimits limits = expansion_limits(call, payload);
  limits = {std::min<uint64_t>(limits.bytes_max, 8 * Call::kInlineBytesMax),
            std::min(limits.elements_max, Call::kInlineBytesMax / 4)};
  Restored restored =
      is_small ? decode_restored(Value::borrowed(payload), terms, limits, limits.bytes_max)
               : Restored();
  if (!is_small || restored.exceeded != OutcomeCode::kOk) {
    if (!call.stall_until_first()) {
      start_async(call,
                  [terms, usage](Call& lasting) { return restore_slowly(lasting, terms, usage); });
    }
    return;
  }
  if (refuses_to_restore(call, restored)) {
    return;
  }
  if (restored.write.value.size() <= Call::kInlineBytesMax || !call.stall_until_first()) {
    const Operation write = restore_operation(call, terms, std::move(restored));
    call.submit(write, render_restored);
    if (usage) {  // Waiting for the outcome would make an import restore one key at a time.
      call.hub().gateway().note_use(write.key, usage->kind, usage->amount);
    }
  }
}

void render_dump(Call& call, Outcome& outcome) {
  if (call.failed(outcome)) {
    return;
  }
  const Sibling* const found = found_sibling(outcome, call.now_ms());
  if (found == nullptr) {
    return call.reply().null();
  }
  outcome.value.own();
  format_reply(call, outcome.value.size(),
               [type = found->type, contents = outcome.value](resp::ReplyWriter& reply) {
                 reply.bulk(Value::taken(rdb::encode_payload(type, contents.bytes())).bytes());
               });
}

void run_dump(Call& call) {
  call.submit(contents_operation(call, call.key(1)), render_dump);
}

void object_encoding(KeyCall& call) {
  call.key().shown() != nullptr ? call.reply().bulk(types::encoding_of(call.key()))
                                : call.reply().null();
}

void run_object(Call& call) {
  Operation operation = call.operation(OpKind::kRead, 2);
  operation.flags = op_flag::kWithoutValues | op_flag::kWantUsage;
  call.submit(operation, render_object);
}

void run_restore(Call& call) {
  ArgumentReader args(call, 4);
  const RestoreOptions options = read_restore_options(args);
  const int64_t ttl_ms = args.at(2).integer();
  const auto at_ms = absolute_ms(ttl_ms, options.absolute ? kUnixTimeInMs : kTtlInMs, call.time());
  args.require(ttl_ms >= 0 && at_ms, "ERR Invalid TTL value, must be >= 0");
  if (args.failed()) {
    return;
  }
  const Replacement terms{.expire_at_ms = ttl_ms == 0 ? 0 : static_cast<uint64_t>(*at_ms),
                          .only_if_absent = !options.replace};
  call.slot().number = options.replace ? 1 : 0;
  const CacheSettings& cache = call.hub().settings().cache;
  const bool suits_policy =
      cache.tracks_accesses() &&
      options.allows(cache.is_lfu() ? KeyUse::Kind::kSetFrequency : KeyUse::Kind::kSetIdleTime);
  restore_payload(call, terms, suits_policy ? options.usage : std::nullopt);
}

constexpr CommandSpec kObjectSubcommands[] = {
    {.name = "object|encoding",
     .id = CommandId::kObjectEncoding,
     .on_key = object_encoding,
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
     .summary = "Returns the key's logarithmic access counter. Requires an LFU eviction policy.",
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
     .summary = "Returns the seconds since the key was last accessed. Reads count only while "
                "maxmemory or an eviction policy is set.",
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
     .complexity = {"O(N) in the length of the value", Growth::kSends},
     .summary = "Serializes a value for RESTORE. Redis 4.0 or later also accepts the payload, but "
                "a stream needs Redis 7.0, and field TTLs need Redis 7.4.",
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
     .complexity = {"O(N) in the length of the value", Growth::kWrites},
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
     .complexity = {"O(N) in the length of the value", Growth::kWrites},
     .summary = "Works like RESTORE. Redis Cluster nodes send it during MIGRATE.",
     .syntax = "key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]"},
};

}  // namespace

std::span<const CommandSpec> dump_commands() {
  return kDumpCommands;
}

}  // namespace kindred::commands
