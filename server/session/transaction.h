#pragma once

#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/ports/operation.h"
#include "replication/types/transaction.h"
#include "server/access/user.h"

namespace kindred {

/// Whether a command is on keys, and not on a channel that is placed like one.
bool is_on_keys(const CommandSpec& spec);

/// Whether it runs a script, which may write.
bool runs_script(const CommandSpec& spec);

/// Whether others may notice that a command ran, not its own connection alone.
bool has_effect(const CommandSpec& spec);

/// Carries out what a command asks of its keys, in place of the node.
class ActionPerformer {
 public:
  virtual ~ActionPerformer() = default;
  virtual Outcome run(const TransactionProgram::Action& action) = 0;
};

/// A connection's MULTI: queues commands, then lends them out one by one.
class Transaction {
 public:
  /// Between MULTI and EXEC or DISCARD.
  bool queueing() const { return state_ == State::kQueueing; }
  /// From EXEC until its last command is done.
  bool running() const { return state_ == State::kRunning; }
  /// False where commands go to the node without further ado.
  bool is_under_way() const { return state_ != State::kNone || runs_at_once(); }
  bool broken() const { return broken_; }
  size_t size() const { return commands_.size(); }
  size_t queued_bytes() const { return queued_bytes_; }

  void begin() { state_ = State::kQueueing; }
  /// A command was refused while queueing: EXEC will refuse all.
  void set_broken() { broken_ = true; }
  /// Broken, and nothing of the queue is kept.
  void give_up();
  /// What queue() would add to queued_bytes().
  static size_t bytes_of(std::span<const std::string_view> args);
  /// Keeps the arguments; of a broken one nothing, as it will never run.
  void queue(const CommandSpec& spec, std::span<const std::string_view> args);
  /// `silent`: the replies are not wanted (CLIENT REPLY).
  void run(bool silent) {
    state_ = State::kRunning;
    silent_ = silent;
  }
  bool silent() const { return silent_ || (!at_end() && commands_[next_].is_silent); }
  void clear();

  template <typename Visit>
  void for_each(Visit visit) const {
    for (const Queued& queued : commands_) {
      visit(*queued.spec, queued.args);
    }
  }

  /// Notes what of the queue the user may run. That is decided once, as EXEC begins.
  void check_access(const User& user);

  // Where all keys are of one partition the queue's actions are first recorded and carried out
  // as one elsewhere; then the queue runs and takes their outcomes.
  bool recording() const { return record_ != nullptr; }
  /// `actions` gets what the commands come to, with `operation.key` in place of `key`, until null
  /// is given. The next command is then the first one again.
  void record_to(std::vector<TransactionProgram::Action>* actions) {
    record_ = actions;
    next_ = 0;
    unpacked_bytes_ = 0;
  }
  void record(const Operation& operation, TransactionProgram::Link link);
  /// Notes that an action takes so much more than its command's text. False where all of them take
  /// too much to be carried out as one.
  [[nodiscard]] bool has_room_for(size_t bytes) {
    constexpr size_t kUnpackedMax = size_t{16} << 20;
    unpacked_bytes_ += bytes;
    return unpacked_bytes_ <= kUnpackedMax;
  }
  /// A command can't be carried out in this way.
  void spoil_record() { spoilt_ = true; }
  bool record_spoilt() const { return spoilt_; }
  void set_answers(std::vector<Outcome> answers) {
    answers_ = std::move(answers);
    next_answer_ = 0;
  }
  /// Of a script's command: its actions are carried out by `runner` as they are recorded, and their
  /// answers are there at once. Null: it asks the node.
  void run_at_once(ActionPerformer* runner);
  bool runs_at_once() const { return runner_ != nullptr; }
  /// The next command has some that it has not taken.
  bool has_answer() const {
    if (runs_at_once()) {
      return next_answer_ < answers_.size();
    }
    return running() && !answers_.empty() && !at_end() &&
           next_answer_ < commands_[next_].answers_end;
  }
  /// Stays where it is until clear().
  Outcome& take_answer() { return answers_[next_answer_++]; }

  /// A message of a script, which leaves once all is written.
  struct Publication {
    const CommandSpec* spec = nullptr;
    std::vector<std::string> args;
  };
  /// What a command came to where the queue has run on a draft.
  struct Drafted {
    std::string reply;             // empty: it has yet to run,
    std::vector<Outcome> answers;  // and takes these
    std::vector<Publication> publications;
    size_t publication_bytes = 0;
  };
  /// One for each command. Publications join the queue, as commands whose replies nobody gets.
  void set_drafted(std::vector<Drafted> drafted);
  std::string_view next_reply() const { return commands_[next_].reply; }
  const CommandSpec& spec_of(size_t command) const { return *commands_[command].spec; }
  std::span<const std::string_view> args_of(size_t command) const {
    return commands_[command].args;
  }
  bool is_refused(size_t command) const {
    return commands_[command].refusal.denial != Denial::kNone;
  }

  /// The keys for which nobody is woken until the queue has run, by their full names; each with
  /// the turn that names its hold (docs/design/waiting.md).
  std::map<std::string, uint64_t>& holds() { return holds_; }

  /// Something is still to run that others may notice.
  bool has_effects_left() const { return next_ < effects_end_; }
  bool at_end() const { return next_ == commands_.size(); }
  const CommandSpec& next_spec() const { return *commands_[next_].spec; }
  const Refusal& next_refusal() const { return commands_[next_].refusal; }
  /// Valid until advance(), queue() or clear().
  std::span<const std::string_view> next_args() const { return commands_[next_].args; }
  void advance();

 private:
  enum class State : uint8_t { kNone, kQueueing, kRunning };
  struct Queued {
    const CommandSpec* spec = nullptr;
    std::vector<std::string_view> args;
    std::vector<Value> kept;  // what they lie in
    Refusal refusal;
    size_t answers_end = 0;  // where it was recorded: behind its last one
    std::string reply;       // see Drafted
    bool is_silent = false;
  };

  static Queued make_queued(const CommandSpec& spec, std::span<const std::string_view> args);

  State state_ = State::kNone;
  bool broken_ = false;
  bool silent_ = false;
  std::vector<Queued> commands_;
  size_t next_ = 0;
  size_t effects_end_ = 0;  // behind the last command that has one
  size_t queued_bytes_ = 0;
  std::vector<TransactionProgram::Action>* record_ = nullptr;
  size_t unpacked_bytes_ = 0;
  bool spoilt_ = false;
  std::vector<Outcome> answers_;
  size_t next_answer_ = 0;
  ActionPerformer* runner_ = nullptr;
  std::map<std::string, uint64_t> holds_;
};

}  // namespace kindred
