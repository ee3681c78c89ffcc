#pragma once

#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/config/config.h"

namespace kindred::config {

/// Converts between a directive's text and its member of Config.
struct DirectiveValue {
  /// Applies the arguments. Returns an empty string on success, or an error worded to follow
  /// "directive 'name' ".
  std::string (*set)(Config& config, std::span<const std::string> words) = nullptr;
  /// Formats the current value. If this is null, CONFIG GET hides the directive.
  std::string (*print)(const Config& config) = nullptr;
};

/// Describes one configuration directive. A single table of these drives the parser, --help, CONFIG
/// and the reference page.
struct Directive {
  std::string_view name;
  std::string_view argument;      // The argument syntax shown in help.
  std::string_view default_text;  // The default value shown in help.
  bool settable_at_runtime = false;
  /// Empties the list that a repeatable directive appends to. Null for other directives.
  void (*clear)(Config& config) = nullptr;
  std::string_view summary;
  DirectiveValue value;
  /// The canonical directive name if this entry is an alias, otherwise empty.
  std::string_view alias_of = {};

  bool repeatable() const { return clear != nullptr; }
};

std::span<const Directive> directives();
/// Finds a directive by name, ignoring case. Returns null if it is unknown.
const Directive* find_directive(std::string_view name);

/// Sets one directive. Returns an empty string on success, or an error message without a full stop.
[[nodiscard]] std::string set_directive(Config& config, std::string_view name,
                                        std::span<const std::string> words);

/// Identifies a directive whose quorum exceeds the number of replicas. `name` is empty if all
/// directives are valid.
struct QuorumConfigError {
  std::string_view name;
  std::string why;  // The error, worded to follow "directive 'name' ".
};
[[nodiscard]] QuorumConfigError quorum_above_replicas(const Config& config);

/// Applies CONFIG SET atomically. On failure, returns an error reply without the leading '-'.
[[nodiscard]] std::string set_at_runtime(
    Config& config, const std::vector<std::pair<std::string, std::string>>& settings);
/// Implements CONFIG GET. Returns the name and value of each directive that matches one of the
/// globs, including the Redis directives that have fixed values.
std::vector<std::pair<std::string, std::string>> matching_directives(
    const Config& config, const std::vector<std::string>& globs);

/// These functions generate the directive list for --help and docs/configuration.md.
std::string directives_help();
std::string directives_page();

}  // namespace kindred::config
