#include <functional>
#include <memory>
#include <string>

#include "protocol/command/errors.h"
#include "server/commands/common/elements.h"
#include "server/commands/common/options.h"
#include "server/commands/common/read.h"
#include "server/commands/common/stages.h"
#include "server/commands/common/store_collection.h"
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

/// Copies the value and expiry time of the key in argument 1 to another key.
class CopyTo : public Stages {
 public:
  explicit CopyTo(CopyTarget target) : target_(target) {}

 protected:
  /// Calls `copy` if the source, which is a string, may be copied.
  virtual void check_string(Call& call, const std::function<void(Call&)>& copy) { copy(call); }
  virtual void source_missing(Call& call) = 0;
  virtual void copied(Call& call) = 0;

 private:
  KeyRef target_key(Call& call) const {
    return call.hub().gateway().layout().client_key(target_.database, arg(target_.argument));
  }

  void begin(Call& call) final {
    if (!target_.only_if_absent) {
      return read_source(call);
    }
    // The condition is checked first, so that a command that fails it does not read the value.
    Operation reads[] = {operation(call, OpKind::kRead, 1), {}};
    reads[1].key = target_key(call);
    reads[0].flags = reads[1].flags = op_flag::kWithoutValues;
    submit_all(call, reads, [this](Call& later, std::vector<Outcome>& outcomes) {
      if (any_failed(later, outcomes, false)) {
        return;
      }
      if (found_sibling(outcomes[0], later.now_ms()) == nullptr) {
        return source_missing(later);
      }
      found_sibling(outcomes[1], later.now_ms()) != nullptr ? later.reply().integer(0)
                                                            : read_source(later);
    });
  }

  void read_source(Call& call) {
    submit_or_fail(call,
                   query_operation(key_argument(call, 1), types::StringQuery::What::kContents),
                   std::bind_front(&CopyTo::encode, this));
  }

  void encode(Call& call, const Outcome& read) {
    const Sibling* const found = found_sibling(read, call.now_ms());
    if (found == nullptr) {
      return source_missing(call);
    }
    expire_at_ms_ = found->expire_at_ms;
    if (found->type == kTypeString) {
      return check_string(call, [this, value = read.value](Call& later) {
        write_target(later, target_.only_if_absent ? Modification::kSet : Modification::kNone,
                     value);
      });
    }
    make_value(
        call, read.value.size(),
        [type = found->type, items = read.value] {
          return encode_replacement(type, items.bytes());
        },
        [this](Call& later, const Value& request) {
          write_target(later, Modification::kElements, request);
        });
  }

  void write_target(Call& call, Modification modification, const Value& value) {
    Operation write;
    write.kind = modification == Modification::kNone ? OpKind::kSet : OpKind::kModify;
    write.modification = modification;
    write.key = target_key(call);
    write.value = value;
    write.expire_at_ms = expire_at_ms_;
    write.flags = target_.only_if_absent ? op_flag::kIfAbsent : uint16_t{0};
    submit_or_fail(call, write, [this](Call& later, Outcome& outcome) {
      target_.only_if_absent && !outcome.applied ? later.reply().integer(0) : copied(later);
    });
  }

  CopyTarget target_;
  uint64_t expire_at_ms_ = 0;
};

class CopyKey final : public CopyTo {
 public:
  using CopyTo::CopyTo;

 private:
  void source_missing(Call& call) override { call.reply().integer(0); }
  void copied(Call& call) override { call.reply().integer(1); }
};

class Rename final : public CopyTo {
 public:
  explicit Rename(CopyTarget target) : CopyTo(target), returns_number_(target.only_if_absent) {}

 private:
  /// Deleting the source would destroy the siblings that the copy lacks. An empty SETRANGE writes
  /// nothing, but fails if the keyspace leaves those siblings for the application to resolve.
  void check_string(Call& call, const std::function<void(Call&)>& copy) override {
    Operation probe = operation(call, OpKind::kModify, 1);
    types::pack_change(types::string_change::SetRange{}, &probe);
    submit_or_fail(call, probe, [copy](Call& later, const Outcome&) { copy(later); });
  }
  void source_missing(Call& call) override {
    call.spec().id == CommandId::kMove ? call.reply().integer(0)
                                       : call.error(error_text::kNoSuchKey);
  }
  void copied(Call& call) override {
    Operation remove = operation(call, OpKind::kModify, 1);
    types::pack_change(types::string_change::Delete{}, &remove);
    submit_one(call, remove, [this](Call& later, Outcome& outcome) {
      if (!any_failed(later, {&outcome, 1}, true)) {
        done(later);
      }
    });
  }
  void done(Call& call) const {
    if (returns_number_) {
      call.reply().integer(1);
    } else {
      call.reply().ok();
    }
  }

  bool returns_number_;
};

/// Handles renaming a key to itself, which only checks that the key exists.
void rename_to_itself(Call& call, bool returns_number) {
  const auto render = [returns_number](Call& later, Outcome& outcome) {
    if (later.failed(outcome)) {
      return;
    }
    if (found_sibling(outcome, later.now_ms()) == nullptr) {
      later.error(error_text::kNoSuchKey);
    } else if (returns_number) {
      later.reply().integer(0);
    } else {
      later.reply().ok();
    }
  };
  read_key(call, 1, render, op_flag::kWithoutValues);
}

void run_rename(Call& call) {
  const bool only_if_absent = call.spec().id == CommandId::kRenamenx;
  if (call.arg(1) == call.arg(2)) {
    rename_to_itself(call, only_if_absent);
    return;
  }
  call.start(std::make_unique<Rename>(CopyTarget{call.session().database(), 2, only_if_absent}));
}

void run_move(Call& call) {
  const auto database = database_argument(call, 2);
  if (database == call.session().database()) {
    call.error(kSameObjects);
  } else if (database) {
    call.start(std::make_unique<Rename>(CopyTarget{*database, 1, true}));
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
  call.start(std::make_unique<CopyKey>(target));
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
     .run = run_rename,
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
     .run = run_rename,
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
