#include "server/access/selector.h"

#include <algorithm>

#include "protocol/command/command_table.h"
#include "protocol/command/key_access.h"
#include "protocol/command/missing_commands.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/glob.h"

namespace kindred::access {

namespace {

constexpr const char* kUnknownCommand = "Unknown command or category name in ACL";

bool has_blanks(std::string_view text) {
  return std::ranges::any_of(text, [](char c) { return resp::is_ascii_space(c) || c == '\0'; });
}

void append(std::string& text, std::string_view word) {
  if (!text.empty()) {
    text += ' ';
  }
  text += word;
}

/// Returns whether a new rule for `name` supersedes the rule `earlier`, which is the case if
/// `earlier` names the same command or one of its subcommands.
bool is_replaced_by(std::string_view earlier, std::string_view name) {
  earlier.remove_prefix(1);  // Skip the leading + or -.
  return earlier.starts_with(name) &&
         (earlier.size() == name.size() || earlier[name.size()] == '|');
}

}  // namespace

// --- rules ---

Result<> Selector::apply(std::string_view rule) {
  if (resp::equals_ignoring_case(rule, "allkeys") || rule == "~*") {
    all_keys_ = true;
    keys_.clear();
  } else if (resp::equals_ignoring_case(rule, "resetkeys")) {
    all_keys_ = false;
    keys_.clear();
  } else if (resp::equals_ignoring_case(rule, "allchannels") || rule == "&*") {
    all_channels_ = true;
    channels_.clear();
  } else if (resp::equals_ignoring_case(rule, "resetchannels")) {
    all_channels_ = false;
    channels_.clear();
  } else if (resp::equals_ignoring_case(rule, "allcommands") ||
             resp::equals_ignoring_case(rule, "+@all")) {
    set_all_commands(true);
  } else if (resp::equals_ignoring_case(rule, "nocommands") ||
             resp::equals_ignoring_case(rule, "-@all")) {
    set_all_commands(false);
  } else if (rule.starts_with('~') || rule.starts_with('%')) {
    return add_key_pattern(rule);
  } else if (rule.starts_with('&')) {
    return add_channel_pattern(rule);
  } else if (rule.starts_with("+@") || rule.starts_with("-@")) {
    return change_category(rule.substr(2), rule[0] == '+');
  } else if (rule.starts_with('+') || rule.starts_with('-')) {
    return change_command(rule.substr(1), rule[0] == '+');
  } else if (!resp::equals_ignoring_case(rule, "alldbs")) {  // Valkey saves this default rule.
    return make_error(kRuleSyntaxError);
  }
  return {};
}

Result<> Selector::add_key_pattern(std::string_view rule) {
  if (all_keys_) {
    return make_error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not "
        "have any effect. Try 'resetkeys' to start with an empty list of patterns");
  }
  uint8_t access = kRead | kWrite;
  if (rule[0] == '%') {
    access = 0;
    rule.remove_prefix(1);
    for (; !rule.empty() && rule[0] != '~'; rule.remove_prefix(1)) {
      const char letter = resp::ascii_upper(rule[0]);
      const uint8_t bit = letter == 'R' ? kRead : letter == 'W' ? kWrite : 0;
      if (bit == 0 || (access & bit) != 0) {
        return make_error(kRuleSyntaxError);
      }
      access |= bit;
    }
    if (rule.empty() || access == 0) {
      return make_error(kRuleSyntaxError);
    }
  }
  const std::string_view glob = rule.substr(1);
  if (has_blanks(glob)) {
    return make_error(kRuleSyntaxError);
  }
  const auto known = std::ranges::find(keys_, glob, &KeyPattern::glob);
  if (known != keys_.end()) {
    known->access |= access;
  } else {
    keys_.push_back({access, std::string(glob)});
  }
  return {};
}

Result<> Selector::add_channel_pattern(std::string_view rule) {
  const std::string_view glob = rule.substr(1);
  if (all_channels_) {
    return make_error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does "
        "not have any effect. Try 'resetchannels' to start with an empty list of channels");
  }
  if (has_blanks(glob)) {
    return make_error(kRuleSyntaxError);
  }
  if (std::find(channels_.begin(), channels_.end(), glob) == channels_.end()) {
    channels_.emplace_back(glob);
  }
  return {};
}

Result<> Selector::change_category(std::string_view name, bool allow) {
  const auto category = commands::find_category(name);
  if (!category) {
    return make_error(kUnknownCommand);
  }
  for (const commands::CommandSpec* command : commands::all_commands()) {
    if (commands::acl_categories(*command).has(*category)) {
      change(*command, allow);
    }
    for (const commands::CommandSpec& subcommand : command->subcommands) {
      if (commands::acl_categories(subcommand).has(*category)) {
        change(subcommand, allow);
      }
    }
  }
  note_rule("@" + resp::lower_case(name), allow);
  return {};
}

Result<> Selector::change_command(std::string_view name, bool allow) {
  const commands::CommandSpec* spec = commands::find_command_by_full_name(name);
  if (spec == nullptr && commands::is_missing_command(name.substr(0, name.find('|')))) {
    // The rule names a Redis command that Kindred lacks. Keep it so that Redis ACL files load.
    all_commands_ = all_commands_ && allow;
    note_rule(resp::lower_case(name), allow);
    return {};
  }
  if (spec == nullptr) {
    return allow && name.find('|') != std::string_view::npos ? allow_first_arg(name)
                                                             : make_error(kUnknownCommand);
  }
  change(*spec, allow);
  for (const commands::CommandSpec& subcommand : spec->subcommands) {
    change(subcommand, allow);
  }
  note_rule(spec->name, allow);
  return {};
}

/// Handles rules such as +select|0, which allow a command only with a given first argument.
Result<> Selector::allow_first_arg(std::string_view rule) {
  const size_t bar = rule.rfind('|');
  const commands::CommandSpec* spec = commands::find_command_by_full_name(rule.substr(0, bar));
  const std::string_view argument = rule.substr(bar + 1);
  if (spec == nullptr) {
    return make_error(kUnknownCommand);
  }
  if (commands::short_name(*spec).size() != spec->name.size()) {
    return make_error("Allowing first-arg of a subcommand is not supported");
  }
  if (spec->is_container()) {
    return make_error(kUnknownCommand);
  }
  if (argument.empty() || has_blanks(argument)) {
    return make_error(kRuleSyntaxError);
  }
  std::vector<std::string>& known = first_args_[spec->id];
  if (std::find(known.begin(), known.end(), argument) == known.end()) {
    known.emplace_back(argument);
  }
  note_rule(std::string(spec->name) + "|" + std::string(argument), true);
  return {};
}

void Selector::change(const commands::CommandSpec& spec, bool allow) {
  commands_.set(static_cast<size_t>(spec.id), allow);
  first_args_.erase(spec.id);
  all_commands_ = all_commands_ && allow;
}

void Selector::set_all_commands(bool allow) {
  all_commands_ = allow;
  if (allow) {
    commands_.set();
  } else {
    commands_.reset();
  }
  first_args_.clear();
  command_rules_.clear();
  base_allows_ = allow;
}

void Selector::note_rule(std::string_view rule, bool allow) {
  std::erase_if(command_rules_,
                [rule](const std::string& earlier) { return is_replaced_by(earlier, rule); });
  command_rules_.push_back((allow ? "+" : "-") + std::string(rule));
}

// --- checks ---

Refusal Selector::check(const commands::CommandSpec& spec,
                        std::span<const std::string_view> args) const {
  if (!all_commands_ && !allows_command(spec, args)) {
    return {Denial::kCommand, 0};
  }
  Refusal refusal;
  if (!all_keys_) {
    commands::for_each_key_access(spec, args, [&](size_t index, commands::KeyFlags flags) {
      if (refusal.denial == Denial::kNone && !allows_key(args[index], flags)) {
        refusal = {Denial::kKey, index};
      }
    });
  }
  if (refusal.denial == Denial::kNone && !all_channels_) {
    commands::for_each_channel(spec, args, [&](size_t index, bool is_pattern) {
      if (refusal.denial == Denial::kNone && !allows_channel(args[index], is_pattern)) {
        refusal = {Denial::kChannel, index};
      }
    });
  }
  return refusal;
}

bool Selector::may_read_all_keys() const {
  return all_keys_ || std::ranges::any_of(keys_, [](const KeyPattern& pattern) {
           return pattern.glob == "*" && (pattern.access & kRead) != 0;
         });
}

bool Selector::allows_command(const commands::CommandSpec& spec,
                              std::span<const std::string_view> args) const {
  // Commands such as AUTH are always allowed, or a client could never switch to another user.
  if (commands_.test(static_cast<size_t>(spec.id)) || spec.has(commands::CommandFlag::kNoAuth)) {
    return true;
  }
  const auto known = first_args_.find(spec.id);
  return known != first_args_.end() && args.size() > 1 &&
         std::ranges::any_of(known->second, [&](const std::string& argument) {
           return resp::equals_ignoring_case(argument, args[1]);
         });
}

bool Selector::allows_key(std::string_view key, commands::KeyFlags flags) const {
  uint8_t needed = 0;
  if (flags.has(commands::KeyFlag::kAccess)) {
    needed |= kRead;
  }
  if (flags.has(commands::KeyFlag::kInsert) || flags.has(commands::KeyFlag::kDelete) ||
      flags.has(commands::KeyFlag::kUpdate)) {
    needed |= kWrite;
  }
  resp::GlobMatcher globs;  // A rule that takes too long to match grants nothing.
  return std::ranges::any_of(keys_, [&](const KeyPattern& pattern) {
    return (pattern.access & needed) == needed &&
           globs.match(pattern.glob, key) == resp::GlobMatch::kYes;
  });
}

// A subscription pattern must equal one of the rules exactly. Otherwise it could match more
// channels than the rules allow.
bool Selector::allows_channel(std::string_view channel, bool is_pattern) const {
  resp::GlobMatcher globs;
  return std::ranges::any_of(channels_, [&](const std::string& glob) {
    return is_pattern ? glob == channel : globs.match(glob, channel) == resp::GlobMatch::kYes;
  });
}

// --- formatting ---

std::string Selector::rules_text() const {
  std::string text = keys_text();
  if (!all_channels_) {
    append(text, "resetchannels");
  }
  if (all_channels_ || !channels_.empty()) {
    append(text, channels_text());
  }
  append(text, commands_text());
  return text;
}

std::string Selector::keys_text() const {
  if (all_keys_) {
    return "~*";
  }
  std::string text;
  for (const KeyPattern& pattern : keys_) {
    append(text, pattern.access == kRead ? "%R~" : pattern.access == kWrite ? "%W~" : "~");
    text += pattern.glob;
  }
  return text;
}

std::string Selector::channels_text() const {
  if (all_channels_) {
    return "&*";
  }
  std::string text;
  for (const std::string& glob : channels_) {
    append(text, "&" + glob);
  }
  return text;
}

std::string Selector::commands_text() const {
  std::string text = base_allows_ ? "+@all" : "-@all";
  for (const std::string& rule : command_rules_) {
    append(text, rule);
  }
  return text;
}

}  // namespace kindred::access
