#include "server/scripting/runtime/call_site.h"

#include <algorithm>

namespace kindred::scripting {

namespace {

constexpr std::string_view kLuaNameCharacters =
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.";

std::string_view take_source_line(std::string_view* source) {
  std::string_view line = source->substr(0, source->find('\n'));
  source->remove_prefix(std::min(line.size() + 1, source->size()));
  line = line.substr(0, line.find_last_not_of(" \t\r") + 1);
  return line.substr(std::min(line.find_first_not_of(" \t"), line.size()));
}

/// Returns true if this line of Lua cannot continue into an identifier on the next line, so that
/// the identifier must start a new statement. Returns false if unsure.
bool ends_lua_statement(std::string_view line) {
  if (line.find("--") != std::string_view::npos) {
    return false;
  }
  constexpr std::string_view kOpeners[] = {"return", "and",   "or",    "not", "if",
                                           "elseif", "while", "until", "in"};
  const std::string_view word = line.substr(line.find_last_not_of(kLuaNameCharacters) + 1);
  return word.empty() ? line.ends_with(')') || line.ends_with('}') || line.ends_with('"') ||
                            line.ends_with('\'')
                      : !word.ends_with('.') && std::ranges::count(kOpeners, word) == 0;
}

bool is_lone_call(std::string_view line, std::string_view command) {
  const size_t open = line.find_first_not_of(kLuaNameCharacters);
  if (open == std::string_view::npos || !line.substr(0, open).ends_with("call")) {
    return false;
  }
  const std::string_view arguments = line.substr(open);
  return (arguments.starts_with("('") || arguments.starts_with("(\"")) &&
         arguments.substr(2).starts_with(command) &&
         arguments.find("call") == std::string_view::npos;
}

}  // namespace

bool is_call_statement(std::string_view source, int line, std::string_view command) {
  std::string_view previous;
  for (int number = 1; number < line && !source.empty(); ++number) {
    const std::string_view text = take_source_line(&source);
    const bool is_comment = text.starts_with("--") && text.find(']') == std::string_view::npos;
    previous = text.empty() || is_comment ? previous : text;
  }
  return line > 0 && (previous.empty() || ends_lua_statement(previous)) &&
         is_lone_call(take_source_line(&source), command);
}

}  // namespace kindred::scripting
