#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "replication/types/action_runner.h"
#include "replication/types/transaction.h"
#include "replication/types/version_actions.h"
#include "replication/types/workspace.h"

namespace kindred {

/// Keys as they were read, on which a script's commands run before anything is written. What they
/// came to is then one transaction, which an owner carries out if the keys are still the same
/// (docs/design/scripts.md).
class Draft {
 public:
  static constexpr size_t kKeysMax = TransactionProgram::kKeysMax;

  using Action = TransactionProgram::Action;

  Draft() = default;
  Draft(const Draft&) = delete;
  Draft& operator=(const Draft&) = delete;

  /// Knows no key any more, and nothing was written.
  void begin(uint64_t now_ms, uint32_t clock_error_ms, uint64_t value_bytes_max);
  /// Actions may be on versions (is_of_versions()), until the next begin(). Before any add(). Their
  /// outcomes tell made-up dots, so all of them are kept: the owner tells the true ones.
  void allow_versions(Resolve resolve, size_t siblings_max);
  static constexpr uint16_t kReadFlags =
      op_flag::kWantState | op_flag::kWantResolved | op_flag::kTakesSnapshot;
  /// What a read with kReadFlags found, which holds its own bytes. `keyspace` may
  /// be null.
  void add(const KeyRef& key, const Outcome& read, const Keyspace* keyspace);
  size_t size() const { return keys_.size(); }
  /// size() where it is not known.
  size_t place_of(std::string_view name) const;
  KeyRef key(size_t place) const { return keys_[place].ref; }
  /// The one that was written last, which comes first in the program.
  KeyRef first_key() const { return key(first_place()); }

  /// An action of a command, on the key at `action.key`.
  Outcome run(Action action);
  /// Keeps the actions since the last call if they changed something, and tells whether they did.
  bool end_command();
  /// Those that were kept, each with what it came to.
  std::span<const Action> actions() const { return actions_; }

  /// Leaves all but the first `kept` actions out of the program. No action may run afterwards.
  void cut_off(size_t kept) { actions_.resize(kept); }

  /// Whether it is more than one message should carry.
  bool is_too_much() const;
  /// What is to be done, all keys watched. Its key is good until begin(). `has_lost`: an earlier
  /// try found a key changed.
  [[nodiscard]] Operation transaction(bool has_lost) const;

 private:
  struct Key {
    std::string name;
    KeyRef ref;
    uint64_t witness = 0;
    bool has_siblings = true;          // no action has replaced them
    std::optional<Keyspace> keyspace;  // for versions_
  };

  Outcome run_on_versions(const Action& action);
  size_t first_place() const;
  std::string program() const;

  MutationTime time_{0};
  std::deque<Key> keys_;
  std::unordered_map<std::string_view, size_t> places_;  // of all but the first few
  std::vector<Workspace> workspaces_;
  MutationLimits limits_;
  ActionRunner runner_{workspaces_, limits_};
  std::optional<VersionActions> versions_;
  std::vector<Action> actions_;
  size_t command_begin_ = 0;
  size_t bytes_ = 0;
};

}  // namespace kindred
