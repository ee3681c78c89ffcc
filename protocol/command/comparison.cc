#include "protocol/command/comparison.h"

#include "protocol/resp/ascii.h"

namespace kindred::commands {

std::optional<Comparison> comparison_named(std::string_view word) {
  const auto is = [word](std::string_view name) { return resp::equals_ignoring_case(word, name); };
  if (is("ifeq") || is("ifne")) {
    return Comparison{.is_of_digest = false, .wants_equal = is("ifeq")};
  }
  if (is("ifdeq") || is("ifdne")) {
    return Comparison{.is_of_digest = true, .wants_equal = is("ifdeq")};
  }
  return std::nullopt;
}

bool has_set_option(std::span<const std::string_view> args, std::string_view option) {
  for (size_t i = 3; i < args.size(); i += comparison_named(args[i]) ? 2 : 1) {
    if (resp::equals_ignoring_case(args[i], option)) {
      return true;
    }
  }
  return false;
}

}  // namespace kindred::commands
