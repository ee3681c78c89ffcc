#pragma once

#include <string>
#include <vector>

namespace kindred::commands {

struct DocsPage {
  std::string path;  // Relative to docs/, for example "commands/strings.md".
  std::string text;
};

// Generates docs/commands.md and one page per command family from the command table.
std::vector<DocsPage> commands_pages();

}  // namespace kindred::commands
