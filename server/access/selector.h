#pragma once

#include <bitset>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/command/command_spec.h"
#include "replication/base/result.h"

namespace kindred::access {

/// The error for a malformed rule. Like the errors for other invalid rules, it has Redis's wording.
inline constexpr const char* kRuleSyntaxError = "Syntax error";

/// The permission check that a request failed. The values are listed in the order in which the
/// checks run.
enum class Denial : uint8_t { kNone, kCommand, kKey, kChannel };

/// The reason for denying a request. For `kKey` and `kChannel`, `argument` is the index of the
/// denied argument.
struct Refusal {
  Denial denial = Denial::kNone;
  size_t argument = 0;
};

/// An ACL selector: a set of allowed commands and the keys and channels that they may access. A
/// request is allowed if one of the user's selectors allows all of it. A new selector allows
/// nothing. Rules and replies follow Redis 7.0.
/// Source: https://redis.io/docs/management/security/acl/
class Selector {
 public:
  /// Applies one command, key or channel rule, such as +get, -@all, %R~key* or &channel*.
  Result<> apply(std::string_view rule);

  /// Checks whether the request is allowed. `args` starts with the command name and must have
  /// passed spec.accepts_arg_count().
  [[nodiscard]] Refusal check(const commands::CommandSpec& spec,
                              std::span<const std::string_view> args) const;
  /// Returns true if all commands, keys and channels are allowed.
  bool allows_everything() const { return all_commands_ && all_keys_ && all_channels_; }

  bool may_read_all_keys() const;
  bool may_read_key(std::string_view key) const {
    return all_keys_ || allows_key(key, {commands::KeyFlag::kAccess});
  }

  /// Returns the rules that recreate this selector, such as "~* &* +@all".
  std::string rules_text() const;
  std::string keys_text() const;
  std::string channels_text() const;
  std::string commands_text() const;

  bool operator==(const Selector&) const = default;

 private:
  static constexpr uint8_t kRead = 1;
  static constexpr uint8_t kWrite = 2;
  struct KeyPattern {
    uint8_t access = kRead | kWrite;
    std::string glob;
    bool operator==(const KeyPattern&) const = default;
  };

  Result<> add_key_pattern(std::string_view rule);
  Result<> add_channel_pattern(std::string_view rule);
  Result<> change_category(std::string_view name, bool allow);
  Result<> change_command(std::string_view name, bool allow);
  Result<> allow_first_arg(std::string_view rule);
  void change(const commands::CommandSpec& spec, bool allow);
  void set_all_commands(bool allow);
  void note_rule(std::string_view rule, bool allow);
  bool allows_command(const commands::CommandSpec& spec,
                      std::span<const std::string_view> args) const;
  bool allows_key(std::string_view key, commands::KeyFlags flags) const;
  bool allows_channel(std::string_view channel, bool is_pattern) const;

  bool all_keys_ = false;
  bool all_channels_ = false;
  /// True if all commands are allowed, including any that future versions add.
  bool all_commands_ = false;
  bool base_allows_ = false;  // True if +@all was applied more recently than -@all.
  std::bitset<commands::kCommandIdsMax> commands_;
  /// The first arguments allowed by rules such as +select|0.
  std::map<commands::CommandId, std::vector<std::string>> first_args_;
  std::vector<std::string> command_rules_;  // The rules applied since the last +@all or -@all.
  std::vector<KeyPattern> keys_;
  std::vector<std::string> channels_;
};

}  // namespace kindred::access
