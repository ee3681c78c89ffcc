#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/resp/number.h"
#include "replication/types/elements.h"
#include "server/commands/databases.h"
#include "server/commands/elements.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/commands/options.h"
#include "server/commands/read.h"
#include "server/commands/stages.h"

// Commands that write one key by what others hold. The keys may live at different nodes, so each
// key's part is a request of its own and the whole is not atomic, unless it runs in a procedure.

namespace kindred {

namespace {

constexpr std::string_view kSameObjects = "ERR source and destination objects are the same";

/// Where a key is copied to.
struct CopyTarget {
  uint8_t database = 0;
  size_t argument = 2;
  bool only_if_absent = false;
};

/// Writes what the key at argument 1 holds to another, expiry and all.
class CopyTo : public Stages {
 public:
  explicit CopyTo(CopyTarget target) : target_(target) {}

 protected:
  virtual void source_missing(Call& call) = 0;
  /// The target exists and is to be left alone.
  virtual void target_exists(Call& call) = 0;
  /// The target is written; `source` is what was read.
  virtual void copied(Call& call, const State& source) = 0;

 private:
  KeyRef target_key(Call& call) const {
    return call.hub().layout().client_key(target_.database, arg(target_.argument));
  }

  void begin(Call& call) final {
    Operation read = operation(call, OpKind::kRead, 1);
    read.flags = op_flag::kWantState | op_flag::kWantResolved;
    ask_one(call, read, [this](Call& answered, std::vector<Outcome>& outcomes) {
      write(answered, outcomes.front());
    });
  }

  void write(Call& call, Outcome& read) {
    if (call.failed(read)) {
      return;
    }
    const Sibling* found = found_sibling(read, call.now_ms());
    if (found == nullptr) {
      source_missing(call);
      return;
    }
    const bool is_resolved = read.has_value;
    const Value resolved = std::move(read.value);
    source_ = std::move(read.state);
    found = winner(source_, call.now_ms());
    if (found == nullptr) {  // it expired just now
      source_missing(call);
      return;
    }
    Operation write;
    write.kind = target_.only_if_absent ? OpKind::kModify : OpKind::kSet;
    write.key = target_key(call);
    const auto collection = collection_of(source_, call.now_ms());
    if (collection && collection->type != kTypeString) {
      write = write_elements(call, *collection);
    } else {
      const Sibling& shown = collection ? *collection : *found;
      write.modification = target_.only_if_absent ? Modification::kSet : Modification::kNone;
      write.value = is_resolved ? resolved : shown.value;
      write.expire_at_ms = shown.expire_at_ms;
    }
    write.flags = target_.only_if_absent ? op_flag::kIfAbsent : uint16_t{0};
    ask_one(call, write, [this](Call& answered, std::vector<Outcome>& outcomes) {
      if (any_failed(answered, outcomes, false)) {
        return;
      }
      if (target_.only_if_absent && !outcomes.front().applied) {
        target_exists(answered);
        return;
      }
      copied(answered, source_);
    });
  }

  Operation write_elements(Call& call, const Sibling& collection) {
    ElementRequest request;
    request.type = collection.type;
    request.what = ElementRequest::What::kReplace;
    for (const Element& element : Elements(source_, collection.type, call.now_ms()).all()) {
      request.arguments.push_back(element.name);
      if (has_values(collection.type)) {
        request.arguments.push_back(element.value);
      }
    }
    Operation write = request_operation(target_key(call), request, &elements_);
    write.expire_at_ms = collection.expire_at_ms;
    return write;
  }

  CopyTarget target_;
  State source_;
  std::string elements_;  // of a collection, on their way
};

class CopyKey final : public CopyTo {
 public:
  using CopyTo::CopyTo;

 private:
  void source_missing(Call& call) override { call.reply().integer(0); }
  void target_exists(Call& call) override { call.reply().integer(0); }
  void copied(Call& call, const State&) override { call.reply().integer(1); }
};

/// The old name goes with exactly the versions that were read: what another client writes under it
/// meanwhile stays.
class Rename final : public CopyTo {
 public:
  explicit Rename(CopyTarget target) : CopyTo(target), tells_number_(target.only_if_absent) {}

 private:
  void source_missing(Call& call) override {
    call.spec().id == CommandId::kMove ? call.reply().integer(0)
                                       : call.error(error_text::kNoSuchKey);
  }
  void target_exists(Call& call) override { call.reply().integer(0); }
  void copied(Call& call, const State& source) override {
    Operation remove = operation(call, OpKind::kRemove, 1);
    if (call.session().is_in_procedure()) {
      pack_change(string_change::Delete{}, &remove);
    } else {
      remove.context = context_of_read(source);
    }
    ask_one(call, remove, [this](Call& answered, std::vector<Outcome>& outcomes) {
      if (!any_failed(answered, outcomes, true)) {
        done(answered);
      }
    });
  }
  void done(Call& call) const {
    if (tells_number_) {
      call.reply().integer(1);
    } else {
      call.reply().ok();
    }
  }

  bool tells_number_;
};

/// RENAME of a key to itself: whether it exists is all that counts.
void rename_to_itself(Call& call, bool tells_number) {
  read_then(call, 1, [tells_number](Call& answered, Outcome& outcome) {
    if (answered.failed(outcome)) {
      return;
    }
    if (found_sibling(outcome, answered.now_ms()) == nullptr) {
      answered.error(error_text::kNoSuchKey);
    } else if (tells_number) {
      answered.reply().integer(0);
    } else {
      answered.reply().ok();
    }
  });
}

/// Looks whether any key exists, then sets each only if it is absent. Where one appears in between,
/// the versions that were written are removed again.
class SetManyIfAbsent final : public Stages {
 private:
  void begin(Call& call) override {
    choose_arguments();
    std::vector<Operation> reads;
    for (const size_t index : keys_) {
      reads.push_back(operation(call, OpKind::kRead, index));
    }
    ask_all(call, reads, [this](Call& answered, std::vector<Outcome>& outcomes) {
      if (any_failed(answered, outcomes, false)) {
        return;
      }
      const uint64_t now_ms = answered.now_ms();
      const bool exists = std::any_of(
          outcomes.begin(), outcomes.end(),
          [&](const Outcome& outcome) { return found_sibling(outcome, now_ms) != nullptr; });
      if (exists) {
        answered.reply().integer(0);
      } else {
        write(answered);
      }
    });
  }

  Operation write_of(Call& call, size_t index) const {
    Operation write = operation(call, OpKind::kModify, index);
    pack_change(string_change::ConditionalSet{.value = Value::borrowed(arg(index + 1)),
                                              .terms = {.if_absent = true}},
                &write);
    return write;
  }

  /// Of a key that comes twice the last value counts.
  void choose_arguments() {
    std::vector<std::string_view> names;
    for (size_t i = args().size() - 2; i < args().size(); i -= 2) {
      if (std::find(names.begin(), names.end(), arg(i)) == names.end()) {
        names.push_back(arg(i));
        keys_.push_back(i);
      }
      if (i == 1) {
        break;
      }
    }
  }

  void write(Call& call) {
    std::vector<Operation> writes;
    for (const size_t index : keys_) {
      writes.push_back(write_of(call, index));
    }
    ask_all(call, writes, [this](Call& answered, std::vector<Outcome>& outcomes) {
      const bool refused =
          std::any_of(outcomes.begin(), outcomes.end(), [](const Outcome& outcome) {
            return outcome.code == OutcomeCode::kOk && !outcome.applied;
          });
      if (refused) {
        take_back(answered, outcomes);
        return;
      }
      const bool some_written = outcomes.size() > 1;
      if (!any_failed(answered, outcomes, some_written)) {
        answered.reply().integer(1);
      }
    });
  }

  void take_back(Call& call, const std::vector<Outcome>& written) {
    std::vector<Operation> removals;
    for (size_t i = 0; i < written.size(); ++i) {
      if (written[i].dot.is_zero()) {
        continue;
      }
      Operation removal = operation(call, OpKind::kRemove, keys_[i]);
      removal.context.covered.add_dot(written[i].dot);
      removals.push_back(std::move(removal));
    }
    if (removals.empty()) {
      call.reply().integer(0);
      return;
    }
    ask_all(call, removals, [](Call& answered, std::vector<Outcome>& outcomes) {
      if (!any_failed(answered, outcomes, true)) {
        answered.reply().integer(0);
      }
    });
  }

  std::vector<size_t> keys_;  // arguments
};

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
      call.error(error_text::kSyntax);
      return;
    }
  }
  if (call.arg(1) == call.arg(2) && target.database == call.session().database()) {
    call.error(kSameObjects);
    return;
  }
  call.start(std::make_unique<CopyKey>(target));
}

void run_msetnx(Call& call) {
  if (call.arg_count() % 2 == 0) {
    call.error(arity_error(call.spec()));
    return;
  }
  if (call.arg_count() / 2 > kPartsMax) {
    call.error("ERR MSETNX takes at most " + std::to_string(kPartsMax) + " keys");
    return;
  }
  call.start(std::make_unique<SetManyIfAbsent>());
}

constexpr CommandSpec kMovesCommands[] = {
    {.name = "copy",
     .id = CommandId::kCopy,
     .run = run_copy,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .categories = {AclCategory::kKeyspace},
     .keys = {.first = 1,
              .last = 2,
              .stride = 1,
              .flags = {KeyFlag::kRo, KeyFlag::kAccess},
              .rest = {KeyFlag::kOw, KeyFlag::kUpdate}},
     .group = "generic",
     .since = "6.2.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Copies the value and expiry of a key to another.",
     .syntax = "source destination [DB destination-db] [REPLACE]"},
    {.name = "move",
     .id = CommandId::kMove,
     .run = run_move,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace},
     .keys = {.first = 1,
              .last = 1,
              .stride = 1,
              .flags = {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kUpdate}},
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Moves a key to another database. Atomic within one partition.",
     .syntax = "key db"},
    {.name = "msetnx",
     .id = CommandId::kMsetnx,
     .run = run_msetnx,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = -3,
     .flags = {CommandFlag::kWrite, CommandFlag::kDenyoom},
     .categories = {AclCategory::kString},
     .keys = {.first = 1, .last = -1, .stride = 2, .flags = {KeyFlag::kOw, KeyFlag::kInsert}},
     .group = "string",
     .since = "1.0.1",
     .complexity = "O(N) in the number of keys",
     .summary = "Sets several keys unless one of them exists. Atomic within one partition.",
     .syntax = "key value [key value ...]",
     .tips = "request_policy:multi_shard response_policy:agg_min"},
    {.name = "rename",
     .id = CommandId::kRename,
     .run = run_rename,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite},
     .categories = {AclCategory::kKeyspace},
     .keys = {.first = 1,
              .last = 2,
              .stride = 1,
              .flags = {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
              .rest = {KeyFlag::kOw, KeyFlag::kUpdate}},
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Renames a key. Atomic within one partition.",
     .syntax = "key newkey"},
    {.name = "renamenx",
     .id = CommandId::kRenamenx,
     .run = run_rename,
     .waits_for_all = true,
     .needs_cluster = true,
     .arity = 3,
     .flags = {CommandFlag::kWrite, CommandFlag::kFast},
     .categories = {AclCategory::kKeyspace},
     .keys = {.first = 1,
              .last = 2,
              .stride = 1,
              .flags = {KeyFlag::kRw, KeyFlag::kAccess, KeyFlag::kDelete},
              .rest = {KeyFlag::kOw, KeyFlag::kInsert}},
     .group = "generic",
     .since = "1.0.0",
     .complexity = "O(N) in the length of the value",
     .summary = "Renames a key unless the new name exists.",
     .syntax = "key newkey"},
};

}  // namespace

std::span<const CommandSpec> moves_commands() {
  return kMovesCommands;
}

}  // namespace kindred
