#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"

namespace kindred::commands {

/// The option IFEQ, IFNE, IFDEQ or IFDNE of SET and DELEX.
struct Comparison {
  bool is_of_digest = false;
  bool wants_equal = true;

  friend bool operator==(const Comparison&, const Comparison&) = default;
};

/// Parses the name of a comparison. Returns nullopt for any other word.
[[nodiscard]] std::optional<Comparison> comparison_named(std::string_view word);

/// Returns whether SET's arguments, which include the command name, contain this option. The value
/// of a comparison is never taken for an option.
[[nodiscard]] bool has_set_option(std::span<const std::string_view> args, std::string_view option);

/// Returns whether the request is a SET that compares the key's current value.
[[nodiscard]] inline bool is_compare_and_set(const CommandSpec& spec,
                                             std::span<const std::string_view> args) {
  for (size_t i = 3; i + 1 < args.size() && spec.id == CommandId::kSet; ++i) {
    if (comparison_named(args[i])) {
      return true;
    }
  }
  return false;
}

}  // namespace kindred::commands
