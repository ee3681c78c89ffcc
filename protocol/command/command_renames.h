#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/base/result.h"

namespace kindred::commands {

/// The names under which a node's clients and their scripts call commands, as changed by
/// rename-command. ACL rules, statistics and messages between nodes use the original names. All
/// names are case-insensitive. Any thread may call the const methods.
class CommandRenames {
 public:
  struct Entry {
    std::string original;
    std::string name;  // Empty if the command is disabled.
  };

  CommandRenames() = default;
  explicit CommandRenames(std::vector<Entry> entries) : entries_(std::move(entries)) {}

  /// Renames the command that is currently called `from`, or disables it if `to` is empty. An error
  /// is worded to follow "directive 'rename-command' ".
  Result<> rename(std::string_view from, std::string_view to);

  /// Returns the name to look up in the command table when a client sends `name`. It is empty if
  /// that command has been renamed or disabled.
  std::string_view original(std::string_view name) const {
    return entries_.empty() ? name : look_up(name);
  }
  /// Returns the command or subcommand that a client's request invokes, or null if there is none.
  const CommandSpec* find_requested(std::span<const std::string_view> request) const;
  /// Finds a command or subcommand by a name such as "config|get", or returns null.
  const CommandSpec* find_by_full_name(std::string_view full_name) const;
  /// Returns the top-level commands that are not disabled.
  std::vector<const CommandSpec*> enabled_commands() const;

  bool empty() const { return entries_.empty(); }
  const std::vector<Entry>& entries() const { return entries_; }

 private:
  std::string_view look_up(std::string_view name) const;
  bool is_in_use(std::string_view name) const;

  std::vector<Entry> entries_;
};

/// Returns the original name of a command that a client called as `called`. If the command has not
/// been renamed, this is `called`, in the client's spelling.
std::string_view original_name(const CommandSpec& spec, std::string_view called);

}  // namespace kindred::commands
