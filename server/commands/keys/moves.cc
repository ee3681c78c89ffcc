#include <array>
#include <functional>
#include <memory>
#include <string>

#include "protocol/command/errors.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/steps.h"
#include "server/commands/keys/databases.h"

// Implements COPY, MOVE, RENAME and RENAMENX, which always run atomically at a partition
// leader. Each command first performs the step that can fail, such as writing RENAME's destination,
// so a failed command changes nothing.

namespace kindred::commands {

namespace {

constexpr std::string_view kSameObjects = "ERR source and destination objects are the same";

/// The destination of a copy.
struct CopyTarget {
  uint8_t database = 0;
  size_t argument = 2;
  bool only_if_absent = false;
};

enum class Copied : uint8_t { kFailed, kNoSource, kTargetExists, kDone };

/// Checks the condition of a copy without reading the value.
Async<Copied> check_target(Call& call, KeyRef target) {
  std::array reads = {call.operation(OpKind::kRead, 1), Operation()};
  reads[1].key = target;
  reads[0].flags = reads[1].flags = op_flag::kWithoutValues;
  const std::vector<Outcome> found = co_await execute_all(call, reads);
  co_return any_failed(call, found)                   ? Copied::kFailed
  : found_sibling(found[0], call.now_ms()) == nullptr ? Copied::kNoSource
  : found_sibling(found[1], call.now_ms()) != nullptr ? Copied::kTargetExists
                                                      : Copied::kDone;
}

/// Copies the value and expiry time of the key in argument 1 to another key. With kFailed, it has
/// written an error reply.
Async<Copied> copy_value(Call& call, CopyTarget target, bool deletes_source) {
  const auto target_key = [&] {
    return call.hub().gateway().layout().client_key(target.database, call.arg(target.argument));
  };
  if (target.only_if_absent) {
    const Copied checked = co_await check_target(call, target_key());
    if (checked != Copied::kDone) {
      co_return checked;
    }
  }
  const Outcome source = co_await execute(call, contents_operation(call, call.key(1)));
  const Sibling* const found = found_sibling(source, call.now_ms());
  if (call.failed(source) || found == nullptr) {
    co_return source.code == OutcomeCode::kOk ? Copied::kNoSource : Copied::kFailed;
  }

  const auto write = std::make_shared<Operation>();
  if (found->type != kTypeString) {
    const Replacement replacement{found->type, found->expire_at_ms, target.only_if_absent};
    const auto encode = [write, replacement, items = source.value] {
      *write = replace_operation(replacement, items.bytes());
    };
    co_await compute(call, source.value.size(), encode);
    write->tag = current_request();
  } else {
    if (deletes_source) {
      // That would destroy the siblings that the copy lacks. An empty SETRANGE writes nothing, but
      // fails if the keyspace leaves those siblings for the application to resolve.
      const Operation probe = call.modification(types::string_change::SetRange{});
      const Outcome probed = co_await execute(call, probe);
      if (call.failed(probed)) {
        co_return Copied::kFailed;
      }
    }
    write->kind = target.only_if_absent ? OpKind::kModify : OpKind::kSet;
    write->modification = target.only_if_absent ? Modification::kSet : Modification::kNone;
    write->flags = target.only_if_absent ? op_flag::kIfAbsent : OpFlags{0};
    write->value = source.value;
    write->expire_at_ms = found->expire_at_ms;
  }
  write->key = target_key();
  const Outcome written = co_await execute(call, *write);
  co_return call.failed(written)              ? Copied::kFailed
  : target.only_if_absent && !written.applied ? Copied::kTargetExists
                                              : Copied::kDone;
}

Async<> copy_key(Call& call, CopyTarget target) {
  const Copied copied = co_await copy_value(call, target, /*deletes_source=*/false);
  if (copied != Copied::kFailed) {
    call.reply().integer(copied == Copied::kDone ? 1 : 0);
  }
}

/// Implements RENAME, RENAMENX and MOVE.
Async<> move_key(Call& call, CopyTarget target) {
  Copied copied = Copied::kFailed;
  if (target.database == call.session().database() && call.arg(1) == call.arg(target.argument)) {
    copied = co_await check_target(call, call.key(1));
  } else {
    copied = co_await copy_value(call, target, /*deletes_source=*/true);
  }
  if (copied == Copied::kDone) {
    const Operation removal = call.modification(types::string_change::Delete{});
    const Outcome removed = co_await execute(call, removal);
    if (failed_midway(call, removed)) {
      co_return;
    }
  }
  if (copied == Copied::kNoSource && call.spec().id != CommandId::kMove) {
    call.error(error_text::kNoSuchKey);
  } else if (copied != Copied::kFailed) {
    target.only_if_absent ? call.reply().integer(copied == Copied::kDone ? 1 : 0)
                          : call.reply().ok();
  }
}

Async<> rename_key(Call& call) {
  return move_key(call, {call.session().database(), 2, call.spec().id == CommandId::kRenamenx});
}

void run_move(Call& call) {
  const auto database = database_argument(call, 2);
  if (database == call.session().database()) {
    call.error(kSameObjects);
  } else if (database) {
    start_async(call, [database](Call& lasting) {
      return move_key(lasting, {*database, 1, true});
    });
  }
}

void run_copy(Call& call) {
  CopyTarget target{call.session().database(), 2, true};
  for (size_t i = 3; i < call.arg_count(); ++i) {
    if (is_word(call.arg(i), "replace")) {
      target.only_if_absent = false;
    } else if (is_word(call.arg(i), "db") && i + 1 < call.arg_count()) {
      const auto database = database_argument(call, ++i);
      if (!database) {
        return;
      }
      target.database = *database;
    } else {
      return call.error(error_text::kSyntax);
    }
  }
  if (call.arg(1) == call.arg(2) && target.database == call.session().database()) {
    return call.error(kSameObjects);
  }
  start_async(call, [target](Call& lasting) { return copy_key(lasting, target); });
}

constexpr CommandSpec kMovesCommands[] = {
    {.name = "copy",
     .id = CommandId::kCopy,
     .run = run_copy,
     .waits_for_all = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .keys = key_range(1, 2, {KeyFlag::kRo, KeyFlag::kAccess}, {KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "6.2.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites},
     .summary = "Copies the value and expiry of a key to another.",
     .syntax = "source destination [DB destination-db] [REPLACE]"},
    {.name = "move",
     .id = CommandId::kMove,
     .run = run_move,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = single_key({KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites,
                    "Redis takes O(1), but Kindred copies the value, because a key's name and "
                    "database determine where it is stored"},
     .summary = "Moves a key to another database.",
     .syntax = "key db"},
    {.name = "rename",
     .id = CommandId::kRename,
     .run = run_async<rename_key>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kOw, KeyFlag::kUpdate}),
     .since = "1.0.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites,
                    "Redis takes O(1), but Kindred copies the value, because a key's name and "
                    "database determine where it is stored"},
     .summary = "Renames a key.",
     .syntax = "key newkey"},
    {.name = "renamenx",
     .id = CommandId::kRenamenx,
     .run = run_async<rename_key>,
     .waits_for_all = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .keys = key_range(1, 2, {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
                       {KeyFlag::kOw, KeyFlag::kInsert}),
     .since = "1.0.0",
     .complexity = {"O(N) in the size of the value", Growth::kWrites,
                    "Redis takes O(1), but Kindred copies the value, because a key's name and "
                    "database determine where it is stored"},
     .summary = "Renames a key unless the new name exists.",
     .syntax = "key newkey"},
};

}  // namespace

std::span<const CommandSpec> moves_commands() {
  return kMovesCommands;
}

}  // namespace kindred::commands
