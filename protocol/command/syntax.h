#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace kindred::commands {

// One argument of a command, as COMMAND DOCS describes it.
struct SyntaxArgument {
  enum class Type {
    kString,
    kInteger,
    kDouble,
    kKey,
    kPattern,
    kUnixTime,
    kPureToken,
    kOneof,
    kBlock
  };

  std::string name;
  Type type = Type::kString;
  /// The keyword that precedes the value, such as "EX", or empty if there is none.
  std::string token;
  bool optional = false;
  bool multiple = false;
  std::vector<SyntaxArgument> children;  // The nested arguments of a kOneof or kBlock.

  bool operator==(const SyntaxArgument&) const = default;
};

std::string_view name_of(SyntaxArgument::Type type);  // For example, "pure-token".

// Parses CommandSpec::syntax, ignoring anything malformed. A test checks that all entries of the
// command table are valid.
std::vector<SyntaxArgument> parse_syntax(std::string_view syntax);

// Returns true if the entire syntax string can be parsed.
bool is_valid_syntax(std::string_view syntax);

}  // namespace kindred::commands
