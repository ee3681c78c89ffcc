// EXEC. A queue on keys of one partition runs as one: isolated, and all of it is written or
// nothing. After WATCH there is no other way. Any other queue is sent like a pipeline
// (session_transaction.cc).
#include <algorithm>
#include <deque>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "protocol/command/errors.h"
#include "protocol/command/introspection.h"
#include "protocol/resp/number.h"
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

/// Larger queues run as one only after WATCH: one message carries them, and one step runs them.
constexpr size_t kBytesAsOneMax = size_t{16} << 20;
constexpr size_t kCommandsAsOneMax = 4096;
/// How long a queue may be drafted again because others write its keys.
constexpr uint64_t kDraftingUsMax = 5'000'000;

/// Writes the head of the reply; the session then runs the queue, whose replies follow.
void start_transaction(Call& call) {
  Transaction& transaction = call.session().transaction();
  call.reply().array(transaction.size());
  transaction.run(call.slot().suppressed);
}

/// True where a read has failed or a watched key has moved: EXEC is answered then. The watched keys
/// were read first.
bool ends_by_reads(Call& call, std::span<const Outcome> reads,
                   std::span<const WatchedKey> watched) {
  bool ends =
      std::ranges::any_of(reads, [&call](const Outcome& read) { return call.failed(read); });
  for (size_t i = 0; i < watched.size() && !ends; ++i) {
    ends = witness(reads[i].state, call.now_ms()) != watched[i].witness;
    if (ends) {
      call.reply().null_array();
    }
  }
  if (ends) {
    call.session().transaction().clear();
  }
  return ends;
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
      read.flags = op_flag::kWantState;
    }
    ask_all(call, reads, [this](Call& answered, std::vector<Outcome>& outcomes) {
      if (!ends_by_reads(answered, outcomes, watched_)) {
        start_transaction(answered);
      }
    });
  }

  std::vector<WatchedKey> watched_;
};

/// EXEC of a queue on keys of one partition, the watched ones among them: one read-modify-write,
/// which the first healthy primary carries out if the watched keys are still as WATCH saw them.
class RunAsOne final : public Stages {
 public:
  explicit RunAsOne(std::vector<KeyRef> keys) : keys_(std::move(keys)) {}

 private:
  void begin(Call& call) override {
    Session& session = call.session();
    watched_ = session.watches().take();
    const bool is_recorded =
        session.record_transaction(&program_.actions) &&
        // MOVE writes another database, and a SELECT may be refused.
        std::ranges::all_of(program_.actions, [this](const TransactionProgram::Action& step) {
          return step.operation.key.database == keys_.front().database;
        });
    if (!is_recorded) {
      began_us_ = call.service().mono_us();
      return QueueDraft::suits(session.transaction()) ? read_keys(call) : run_apart(call);
    }
    if (watched_.empty() && program_.actions.size() < 2) {
      return start_transaction(call);
    }
    name_keys();
    const std::string program = encode_program(program_);
    Operation request;
    request.kind = OpKind::kModify;
    request.modification = Modification::kTransaction;
    request.key = program_.keys.front().ref;
    request.value = Value::borrowed(program);
    write(call, std::move(request));
  }

  void write(Call& call, Operation request) {
    key_ = request.key.key;
    request.key.key = key_;
    ask_one(call, request,
            [this](Call& answered, std::vector<Outcome>& outcomes) { tell(answered, outcomes); });
  }

  /// The key that is written last goes first: WAIT speaks of that one.
  void name_keys() {
    for (const TransactionProgram::Action& step : program_.actions) {
      if (step.operation.kind != OpKind::kRead) {
        std::swap(keys_.front(), keys_[place_of(step.operation.key)]);
      }
    }
    for (const KeyRef& key : keys_) {
      const auto seen = std::find_if(watched_.begin(), watched_.end(),
                                     [&](const auto& one) { return one.is(key); });
      const bool is_watched = seen != watched_.end();
      program_.keys.push_back({key, is_watched, is_watched ? seen->witness : 0});
    }
    for (TransactionProgram::Action& step : program_.actions) {
      step.key = place_of(step.operation.key);
    }
  }

  size_t place_of(const KeyRef& wanted) const {
    const auto found = std::find_if(keys_.begin(), keys_.end(),
                                    [&](const KeyRef& key) { return key.key == wanted.key; });
    return static_cast<size_t>(found - keys_.begin());
  }

  void tell(Call& call, std::vector<Outcome>& outcomes) {
    Transaction& transaction = call.session().transaction();
    std::vector<Outcome> steps;
    if (outcomes.front().code == OutcomeCode::kMembersTooOld && watched_.empty()) {
      start_transaction(call);
    } else if (any_failed(call, outcomes, false)) {
      transaction.clear();
    } else if (!outcomes.front().applied && outcomes.front().has_value) {
      run_in_parts(call);
    } else if (draft_ != nullptr) {
      tell_drafted(call, outcomes.front());
    } else if (!outcomes.front().applied) {
      transaction.clear();
      call.reply().null_array();
    } else if (!decode_action_outcomes(outcomes.front().value.bytes(), &steps) ||
               steps.size() != program_.actions.size()) {
      transaction.clear();
      call.error(error_text::kUnreadableAnswer);
    } else {
      transaction.set_answers(std::move(steps));
      start_transaction(call);
    }
  }

  /// For a draft: the first time, and whenever they have changed.
  void read_keys(Call& call) {
    std::vector<Operation> reads(keys_.size());
    for (size_t i = 0; i < keys_.size(); ++i) {
      reads[i].key = keys_[i];
      reads[i].flags = op_flag::kWantState | op_flag::kWantResolved;
    }
    ask_all(call, reads, [this](Call& answered, std::vector<Outcome>& outcomes) {
      if (!ends_by_reads(answered, outcomes, watched_)) {
        run_draft(answered, outcomes);
      }
    });
  }

  void run_draft(Call& call, std::span<const Outcome> reads) {
    draft_ = std::make_unique<QueueDraft>(call.hub());
    draft_->keys().begin(call.now_ms());
    for (size_t i = 0; i < keys_.size(); ++i) {
      draft_->keys().add(keys_[i], reads[i]);
    }
    const QueueDraft::End end = draft_->run(call, call.now_ms());
    if (end == QueueDraft::End::kRun) {
      return write(call, draft_->keys().draft().transaction(has_lost_));
    }
    bool fits = end == QueueDraft::End::kLacksKeys;
    for (const std::string& name : draft_->keys().missing()) {
      keys_.push_back(call.session().key(found_names_.emplace_back(name)));
      fits = fits && lie_together(keys_.front(), keys_.back());
    }
    fits&& keys_.size() <= TransactionProgram::kKeysMax ? read_keys(call) : run_apart(call);
  }

  void tell_drafted(Call& call, const Outcome& outcome) {
    Transaction& transaction = call.session().transaction();
    if (!outcome.applied && call.service().mono_us() - began_us_ <= kDraftingUsMax) {
      has_lost_ = true;
      read_keys(call);
    } else if (outcome.applied && draft_->keys().publish(outcome.value.bytes())) {
      transaction.set_replies(draft_->take_replies());
      start_transaction(call);
    } else {
      transaction.clear();
      call.error(outcome.applied ? error_text::kUnreadableAnswer
                                 : "TRYAGAIN others write the transaction's keys faster than it "
                                   "runs, nothing was applied");
    }
  }

  /// It can't run as one.
  void run_apart(Call& call) {
    if (watched_.empty()) {
      return start_transaction(call);
    }
    call.session().transaction().clear();
    call.error("EXECABORT Transaction discarded: a command of its can't run after WATCH");
  }

  /// It was too much for one step of a shard.
  void run_in_parts(Call& call) {
    if (watched_.empty()) {
      start_transaction(call);
      return;
    }
    call.session().transaction().clear();
    call.error("EXECABORT Transaction discarded: after WATCH its commands may copy at most " +
               std::to_string(TransactionProgram::kCopiedBytesMax >> 20) + " MB of values");
  }

  std::string key_;           // the operation's, which may outlive the queue
  std::vector<KeyRef> keys_;  // views of the watched ones, or of the queue
  std::vector<WatchedKey> watched_;
  TransactionProgram program_;
  // Where the queue is no list of steps.
  std::unique_ptr<QueueDraft> draft_;
  std::deque<std::string> found_names_;  // of keys that commands named as they ran
  uint64_t began_us_ = 0;
  bool has_lost_ = false;
};

/// What a queue touches, and what is watched: each key once.
struct KeysOfTransaction {
  std::vector<KeyRef> keys;
  bool any_queued = false;   // the queue has keys of its own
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
    transaction.for_each([&](const CommandSpec& spec, const std::vector<std::string>& args) {
      if (spec.id == CommandId::kSelect) {
        const int64_t number = parse_int64(args[1]).value_or(-1);
        database = number >= 0 && number < kDatabases ? static_cast<uint8_t>(number) : database;
      }
      if (!is_on_keys(spec)) {
        found_.changes_all |= spec.has(CommandFlag::kWrite);
        found_.reads_all |= spec.has(CommandFlag::kReadonly);
        return;
      }
      found_.any_queued = true;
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
  if (found.any_queued && !found.are_of_one_database) {
    refuse_transaction(call, kSeveralDatabases);
  } else if (found.changes_all || (found.any_queued && !found.are_of_one_partition)) {
    refuse_transaction(
        call, found.changes_all || !found.have_same_slots ? kSeveralPartitions : kSeveralLayers);
  } else if (!found.any_queued) {
    call.start(std::make_unique<CheckThenRun>());
  } else if (found.keys.size() > TransactionProgram::kKeysMax) {
    refuse_transaction(call, "EXECABORT Transaction discarded: after WATCH it may use at most " +
                                 std::to_string(TransactionProgram::kKeysMax) + " keys");
  } else {
    call.start(std::make_unique<RunAsOne>(std::move(found.keys)));
  }
}

void exec_unwatched(Call& call, KeysOfTransaction found) {
  const Transaction& transaction = call.session().transaction();
  const bool fits = found.keys.size() <= TransactionProgram::kKeysMax &&
                    transaction.size() <= kCommandsAsOneMax &&
                    transaction.queued_bytes() <= kBytesAsOneMax;
  if (fits && found.any_queued && found.are_of_one_partition && !found.changes_all &&
      !found.reads_all) {
    call.start(std::make_unique<RunAsOne>(std::move(found.keys)));
  } else {
    start_transaction(call);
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

std::span<const CommandSpec> exec_commands() {
  return kExecCommands;
}

}  // namespace kindred
