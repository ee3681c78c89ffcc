// EXEC. A queue on keys of one partition runs as one: isolated, and all of it is written or
// nothing. After WATCH there is no other way. Any other queue is sent like a pipeline
// (session_transaction.cc).
#include "server/commands/exec.h"

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/number.h"
#include "replication/ports/large_ports.h"
#include "replication/types/transaction.h"
#include "server/commands/families.h"
#include "server/commands/handlers.h"
#include "server/commands/queue_draft.h"
#include "server/commands/stages.h"

namespace kindred {

namespace {

constexpr std::string_view kSeveralPartitions =
    "EXECABORT Transaction discarded: after WATCH all its keys, and the watched ones, must be of "
    "one partition; give them a hash tag, or keep them together by KEYSPACE SET pattern TOGETHER 0";
constexpr std::string_view kSeveralDatabases =
    "EXECABORT Transaction discarded: after WATCH all its keys, and the watched ones, must be of "
    "one database";
constexpr std::string_view kSeveralLayers =
    "EXECABORT Transaction discarded: after WATCH all its keys, and the watched ones, must be of "
    "one partition; keys of a keyspace with an n of its own share none with others";
constexpr std::string_view kNotAsOne =
    "EXECABORT Transaction discarded: after WATCH it must run as one, but it names keys of another "
    "partition or database as it runs, is too large, or has HELLO, or a script behind AUTH, CLIENT "
    "TRACKING, CLIENT CACHING or SCRIPT FLUSH";

/// Larger queues run as one only after WATCH: one message carries them, and one step runs them.
constexpr size_t kCommandsAsOneMax = 16'384;
/// Without the large arguments, which no loop copies.
constexpr size_t kSmallBytesAsOneMax = size_t{16} << 20;

/// Writes the head of the reply; the session then runs the queue, whose replies follow.
void start_transaction(Call& call) {
  Transaction& transaction = call.session().transaction();
  call.reply().array(transaction.size());
  transaction.run(call.slot().suppressed);
}

/// Like a pipeline. Its client can't tell, so an operator can.
void start_without_isolation(Call& call) {
  size_t on_keys = 0;
  call.session().transaction().for_each(
      [&on_keys](const CommandSpec& spec, std::span<const std::string_view>) {
        on_keys += is_on_keys(spec) ? 1 : 0;
      });
  call.hub().stats().exec_not_isolated += on_keys > 1 ? 1 : 0;
  start_transaction(call);
}

/// EXEC of a queue that touches no key: it runs if no watched key has moved.
class CheckThenRun final : public Stages {
 private:
  void begin(Call& call) override {
    watched_ = call.session().watches().take();
    std::vector<Operation> reads;
    for (const WatchedKey& key : watched_) {
      Operation& read = reads.emplace_back();
      read.kind = OpKind::kRead;
      read.key = call.hub().layout().client_key(key.database, key.name);
      read.flags = op_flag::kWantState | op_flag::kWithoutValues | op_flag::kTakesSnapshot;
    }
    ask_all(call, reads, [this](Call& answered, std::vector<Outcome>& outcomes) {
      if (!ends_exec(answered, outcomes, watched_)) {
        start_transaction(answered);
      }
    });
  }

  std::vector<WatchedKey> watched_;
};

/// With the names of its keys, for another thread. Recorded actions own their values.
struct OwnedProgram {
  explicit OwnedProgram(TransactionProgram of) : program(std::move(of)) {
    for (TransactionProgram::Key& key : program.keys) {
      key.ref.key = names.emplace_back(Value::copied(key.ref.key)).bytes();
    }
  }
  TransactionProgram program;
  std::vector<Value> names;
};

/// EXEC of a queue on keys of one partition, the watched ones among them: one read-modify-write,
/// which the first healthy primary carries out if the watched keys are still as WATCH saw them.
class RunAsOne final : public Stages {
 public:
  /// `keys` view the names of the `watched` ones, or the queue.
  RunAsOne(std::vector<KeyRef> keys, std::vector<WatchedKey> watched,
           std::vector<TransactionProgram::Action> actions)
      : keys_(std::move(keys)), watched_(std::move(watched)) {
    program_.actions.assign(std::make_move_iterator(actions.begin()),
                            std::make_move_iterator(actions.end()));
  }

 private:
  void begin(Call& call) override {
    name_keys();
    const size_t bytes = call.session().transaction().queued_bytes();
    if (bytes < kAsideBytesMin) {
      return send(call, Value::taken(encode_program(program_)));
    }
    const auto owned = std::make_shared<OwnedProgram>(program_);
    make_value(
        call, bytes, [owned] { return encode_program(owned->program); },
        [this](Call& later, const Value& program) { send(later, program); });
  }

  void send(Call& call, const Value& program) {
    Operation request;
    request.kind = OpKind::kModify;
    request.modification = Modification::kTransaction;
    request.key = program_.keys.front().ref;
    key_ = request.key.key;
    request.key.key = key_;
    request.value = program;
    request.quorum = quorum_of_actions(call.hub(), request.key,
                                       {program_.actions.data(), program_.actions.size()});
    ask_one(call, request, [this](Call& answered, std::vector<Outcome>& outcomes) {
      tell(answered, outcomes.front());
    });
  }

  /// The key that is written last goes first: WAIT speaks of that one.
  void name_keys() {
    const auto last_write =
        std::find_if(program_.actions.rbegin(), program_.actions.rend(),
                     [](const auto& action) { return action.operation.kind != OpKind::kRead; });
    const auto first = last_write == program_.actions.rend()
                           ? keys_.end()
                           : std::ranges::find(keys_, last_write->operation.key.key, &KeyRef::key);
    if (first != keys_.end()) {
      std::swap(keys_.front(), *first);
    }
    std::unordered_map<std::string_view, size_t> places;
    for (const KeyRef& key : keys_) {
      places.emplace(key.key, program_.keys.size());
      program_.keys.push_back({key});
    }
    for (const WatchedKey& watched : watched_) {
      TransactionProgram::Key& key = program_.keys[places.at(watched.name)];
      key.is_watched = true;
      key.expected = watched.witness;
    }
    for (TransactionProgram::Action& action : program_.actions) {
      // The owner refuses a program with a key that its queue did not name.
      action.key = places.try_emplace(action.operation.key.key, keys_.size()).first->second;
    }
  }

  void tell(Call& call, const Outcome& outcome) {
    if (ends_as_one(call, outcome, !watched_.empty())) {
      return;
    }
    Transaction& transaction = call.session().transaction();
    std::vector<Outcome> results;
    if (!outcome.applied) {
      transaction.clear();
      call.reply().null_array();
    } else if (!decode_action_outcomes(outcome.value.bytes(), &results) ||
               results.size() != program_.actions.size()) {
      transaction.clear();
      call.error(error_text::kUnreadableAnswer);
    } else {
      transaction.set_answers(std::move(results));
      start_transaction(call);
    }
  }

  std::string key_;  // the operation's, which may outlive the queue
  std::vector<KeyRef> keys_;
  std::vector<WatchedKey> watched_;
  TransactionProgram program_;
};

/// `keys`: of one partition, the watched ones first.
void exec_as_one(Call& call, std::vector<KeyRef> keys) {
  Session& session = call.session();
  std::vector<WatchedKey> watched = session.watches().take();
  std::vector<TransactionProgram::Action> actions;
  const bool is_recorded =
      session.record_transaction(&actions) &&
      // MOVE writes another database, and a SELECT may be refused.
      std::ranges::all_of(actions, [&keys](const TransactionProgram::Action& action) {
        return action.operation.key.database == keys.front().database;
      });
  if (!is_recorded && keys.size() <= Draft::kKeysMax && QueueDraft::suits(session.transaction())) {
    call.start(std::make_unique<QueueDraft>(call.hub(), std::move(keys), std::move(watched)));
  } else if (!is_recorded || (watched.empty() && actions.size() < 2)) {
    exec_apart(call, !watched.empty());
  } else {
    call.start(std::make_unique<RunAsOne>(std::move(keys), std::move(watched), std::move(actions)));
  }
}

/// What a queue touches, and what is watched: each key once.
struct KeysOfTransaction {
  std::vector<KeyRef> keys;
  size_t on_keys = 0;  // so many of its commands are
  bool has_script = false;
  bool changes_all = false;  // it changes what has no key
  bool reads_all = false;    // or reads it: all before must have been done
  bool are_of_one_partition = true;
  bool are_of_one_database = true;
  bool have_same_slots = true;  // though perhaps several keyspaces
};

/// Looks no further than it has to for queues without WATCH.
class KeyFinder {
 public:
  KeyFinder(const Watches& watches, const KeyLayout& layout)
      : layout_(layout), is_watched_(!watches.empty()) {
    for (const WatchedKey& key : watches.all()) {
      add(key.database, key.name);
    }
  }

  KeysOfTransaction find(const Transaction& transaction, uint8_t database) {
    transaction.for_each([&](const CommandSpec& spec, std::span<const std::string_view> args) {
      if (spec.id == CommandId::kSelect) {
        const int64_t number = parse_int64(args[1]).value_or(-1);
        database = number >= 0 && number < kDatabases ? static_cast<uint8_t>(number) : database;
      }
      if (!is_on_keys(spec)) {
        found_.changes_all |= spec.has(CommandFlag::kWrite);
        found_.reads_all |= spec.has(CommandFlag::kReadonly);
        return;
      }
      ++found_.on_keys;
      found_.has_script |= spec.group == "scripting";
      for_each_key(spec, args, [&](size_t index) { add(database, args[index]); });
    });
    return std::move(found_);
  }

 private:
  void add(uint8_t database, std::string_view name) {
    if ((!is_watched_ && !found_.are_of_one_partition) || !names_.emplace(database, name).second) {
      return;
    }
    found_.keys.push_back(layout_.client_key(database, name));
    const PartitionIndex first = found_.keys.front().partition;
    const PartitionIndex last = found_.keys.back().partition;
    found_.are_of_one_database &= database == found_.keys.front().database;
    found_.are_of_one_partition &= lie_together(found_.keys.front(), found_.keys.back());
    found_.have_same_slots &=
        layout_.partitions().first_layer(last) == layout_.partitions().first_layer(first);
  }

  const KeyLayout& layout_;
  bool is_watched_;
  std::set<std::pair<uint8_t, std::string_view>> names_;
  KeysOfTransaction found_;
};

void refuse_transaction(Call& call, std::string_view error) {
  call.session().watches().clear();
  call.session().transaction().clear();
  call.error(error);
}

void exec_watched(Call& call, KeysOfTransaction found) {
  if (found.on_keys > 0 && !found.are_of_one_database) {
    refuse_transaction(call, kSeveralDatabases);
  } else if (found.changes_all || (found.on_keys > 0 && !found.are_of_one_partition)) {
    refuse_transaction(
        call, found.changes_all || !found.have_same_slots ? kSeveralPartitions : kSeveralLayers);
  } else if (found.on_keys == 0) {
    call.start(std::make_unique<CheckThenRun>());
  } else if (found.keys.size() > TransactionProgram::kKeysMax) {
    refuse_transaction(call, "EXECABORT Transaction discarded: after WATCH it may use at most " +
                                 std::to_string(TransactionProgram::kKeysMax) + " keys");
  } else {
    exec_as_one(call, std::move(found.keys));
  }
}

size_t small_bytes_of(const Transaction& transaction) {
  size_t bytes = 0;
  transaction.for_each([&bytes](const CommandSpec&, std::span<const std::string_view> args) {
    for (const std::string_view arg : args) {
      bytes += sizeof(std::string) + (arg.size() <= kLargeRecordBytes ? arg.size() : 0);
    }
  });
  return bytes;
}

void exec_unwatched(Call& call, KeysOfTransaction found) {
  const Transaction& transaction = call.session().transaction();
  const bool fits = found.keys.size() <= TransactionProgram::kKeysMax &&
                    transaction.size() <= kCommandsAsOneMax &&
                    transaction.queued_bytes() <= TransactionProgram::kBytesMax &&
                    small_bytes_of(transaction) <= kSmallBytesAsOneMax;
  const bool is_one_script = found.has_script && found.on_keys == 1;  // isolated by itself
  if (fits && !found.keys.empty() && found.are_of_one_partition && !found.changes_all &&
      !found.reads_all && !is_one_script) {
    exec_as_one(call, std::move(found.keys));
  } else {
    start_without_isolation(call);
  }
}

void run_exec(Call& call) {
  Session& session = call.session();
  Transaction& transaction = session.transaction();
  if (!transaction.queueing()) {
    call.error(error_text::kExecWithoutMulti);
    return;
  }
  if (transaction.broken()) {
    refuse_transaction(call, error_text::kExecAbort);
    return;
  }
  transaction.check_access(session.user());
  KeysOfTransaction found =
      KeyFinder(session.watches(), call.hub().layout()).find(transaction, session.database());
  if (session.watches().empty()) {
    exec_unwatched(call, std::move(found));
  } else {
    exec_watched(call, std::move(found));
  }
}

constexpr CommandSpec kExecCommands[] = {
    {.name = "exec",
     .id = CommandId::kExec,
     .run = run_exec,
     .waits_for_all = true,
     .arity = 1,
     .flags = {CommandFlag::kNoscript, CommandFlag::kLoading, CommandFlag::kStale,
               CommandFlag::kSkipSlowlog},
     .categories = {AclCategory::kTransaction},
     .group = "transactions",
     .since = "1.2.0",
     .complexity = "Depends on the queued commands",
     .summary = "Runs the queued commands in their order."},
};

}  // namespace

bool ends_exec(Call& call, std::span<const Outcome> reads, std::span<const WatchedKey> watched) {
  bool ends =
      std::ranges::any_of(reads, [&call](const Outcome& read) { return call.failed(read); });
  for (size_t i = 0; i < watched.size() && !ends; ++i) {
    ends = witness(reads[i], call.now_ms()) != watched[i].witness;
    if (ends) {
      call.reply().null_array();
    }
  }
  if (ends) {
    call.session().transaction().clear();
  }
  return ends;
}

bool ends_as_one(Call& call, const Outcome& outcome, bool is_watched) {
  const bool is_too_much =
      outcome.code == OutcomeCode::kOk && !outcome.applied && outcome.has_value;
  if (!is_watched && (is_too_much || outcome.code == OutcomeCode::kRecordTooLarge ||
                      outcome.code == OutcomeCode::kMembersTooOld)) {
    start_without_isolation(call);
    return true;
  }
  if (is_too_much) {
    call.error("EXECABORT Transaction discarded: after WATCH its commands may copy at most " +
               std::to_string(TransactionProgram::kCopiedBytesMax >> 20) + " MB of values");
  } else if (!call.failed(outcome)) {
    return false;
  }
  call.session().transaction().clear();
  return true;
}

void exec_apart(Call& call, bool is_watched) {
  is_watched ? refuse_transaction(call, kNotAsOne) : start_without_isolation(call);
}

QuorumSpec quorum_of_actions(SessionHub& hub, const KeyRef& key,
                             std::span<const TransactionProgram::Action> actions) {
  QuorumSpec overall;
  uint8_t read = 0;
  uint8_t write = 0;
  uint8_t durable = 0;
  const auto given = [](uint8_t copies) {
    return copies == QuorumSpec::kAsConfigured ? uint8_t{0} : copies;
  };
  for (const TransactionProgram::Action& action : actions) {
    const QuorumSpec& own = action.operation.quorum;
    // Only primaries count for a transaction.
    read = std::max({read, given(own.r), own.pr});
    write = std::max({write, given(own.w), given(own.dw), own.pw});
    durable = std::max(durable, given(own.dw));
    if (own.timeout_ms > std::max(overall.timeout_ms, hub.settings().request_timeout_ms)) {
      overall.timeout_ms = own.timeout_ms;
    }
  }
  const Keyspace* keyspace = hub.keyspace_of(key);
  const auto above = [](uint8_t asked, uint8_t of_keyspace, uint8_t of_node) {
    return asked > (of_keyspace != 0 ? of_keyspace : of_node) ? asked : QuorumSpec::kAsConfigured;
  };
  overall.r = above(read, keyspace == nullptr ? 0 : keyspace->read, hub.settings().read_quorum);
  overall.w = above(write, keyspace == nullptr ? 0 : keyspace->write, hub.settings().write_quorum);
  overall.dw = above(durable, 0, hub.settings().durable_quorum);
  return overall;
}

std::span<const CommandSpec> exec_commands() {
  return kExecCommands;
}

}  // namespace kindred
