#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "replication/types/action_runner.h"
#include "replication/types/transaction.h"
#include "replication/types/workspace.h"
#include "server/session/hub.h"
#include "server/session/transaction.h"

namespace kindred {

/// The keys of a script as they were read, on which its commands run before anything is written.
/// What they came to is then one transaction, which a primary carries out if the keys are still the
/// same.
class ScriptKeys final : public StepRunner {
 public:
  explicit ScriptKeys(SessionHub& hub) : hub_(hub) {}

  /// Knows no key any more, and nothing was written.
  void begin(uint64_t now_ms);
  [[nodiscard]] bool knows(std::string_view key) const { return place_of(key) < keys_.size(); }
  /// What a read with kWantState and kWantResolved found, which holds its own bytes.
  void add(const KeyRef& key, const Outcome& read);
  size_t size() const { return keys_.size(); }

  /// A command begins, whose steps run() gets, and has ended.
  void begin_command() {
    command_begin_ = steps_.size();
    missing_.clear();
    has_met_other_database_ = false;
  }
  /// Whether it has changed something.
  bool end_command(const CommandSpec& spec);
  /// Keys that it named itself (SORT) and that are not known. It has failed for lack of them. Good
  /// until the next command begins.
  const std::vector<std::string>& missing() const { return missing_; }
  /// It named a key of another database than the known ones, and has failed for that.
  bool has_met_other_database() const { return has_met_other_database_; }
  Outcome run(const TransactionProgram::Action& step) override;

  bool has_written() const { return !steps_.empty(); }
  /// Whether it is more than one message should carry.
  bool is_too_much() const;
  /// What is to be done, all keys watched; the key that was written last comes first.
  [[nodiscard]] std::string program() const;
  [[nodiscard]] KeyRef first_key() const { return keys_[first_].ref; }
  /// Tells those who listen to changes of keys. False where the steps did not come to what the
  /// script saw.
  [[nodiscard]] bool publish(std::string_view outcomes);

 private:
  struct Key {
    std::string name;
    KeyRef ref;
    uint64_t witness = 0;
  };
  struct Step {
    TransactionProgram::Action action;
    const CommandSpec* spec = nullptr;
    bool was_applied = false;
  };

  size_t place_of(std::string_view key) const;

  SessionHub& hub_;
  uint64_t now_ms_ = 0;
  std::deque<Key> keys_;
  std::vector<Workspace> workspaces_;
  MutationLimits limits_;
  ActionRunner runner_{workspaces_, limits_};
  std::vector<Step> steps_;  // those that change something
  std::vector<std::string> missing_;
  bool has_met_other_database_ = false;
  size_t command_begin_ = 0;
  size_t first_ = 0;
  size_t bytes_ = 0;
};

}  // namespace kindred
