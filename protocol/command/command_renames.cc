#include "protocol/command/command_renames.h"

#include <algorithm>

#include "protocol/command/command_table.h"
#include "protocol/command/missing_commands.h"
#include "protocol/resp/ascii.h"

namespace kindred::commands {

Result<> CommandRenames::rename(std::string_view from, std::string_view to) {
  if (!is_in_use(from)) {
    return make_error("names '" + std::string(from) +
                      "', which is not a command or has already been renamed");
  }
  if (is_in_use(to) && !resp::equals_ignoring_case(from, to)) {
    return make_error("gives '" + std::string(from) +
                      "' the name of another command; choose a different name");
  }
  const std::string command = resp::lower_case(original(from));
  std::erase_if(entries_, [&](const Entry& entry) { return entry.original == command; });
  entries_.push_back({command, std::string(to)});
  return {};
}

std::string_view CommandRenames::look_up(std::string_view name) const {
  std::string_view found = name;
  for (const Entry& entry : entries_) {
    if (!entry.name.empty() && resp::equals_ignoring_case(entry.name, name)) {
      return entry.original;
    }
    if (resp::equals_ignoring_case(entry.original, name)) {
      found = {};  // A later entry may still give this name to another command.
    }
  }
  return found;
}

bool CommandRenames::is_in_use(std::string_view name) const {
  return find_command(original(name)) != nullptr || is_missing_command(original(name));
}

const CommandSpec* CommandRenames::find_requested(std::span<const std::string_view> request) const {
  if (empty() || request.empty()) {
    return commands::find_requested(request);
  }
  const std::string_view words[] = {original(request[0]), request.size() > 1 ? request[1] : ""};
  return commands::find_requested({words, std::min(request.size(), std::size(words))});
}

const CommandSpec* CommandRenames::find_by_full_name(std::string_view full_name) const {
  const std::string_view command = full_name.substr(0, full_name.find('|'));
  return find_command_by_full_name(
      std::string(original(command)).append(full_name.substr(command.size())));
}

std::vector<const CommandSpec*> CommandRenames::enabled_commands() const {
  std::vector<const CommandSpec*> enabled(all_commands().begin(), all_commands().end());
  for (const Entry& entry : entries_) {
    if (entry.name.empty()) {
      std::erase(enabled, find_command(entry.original));
    }
  }
  return enabled;
}

std::string_view original_name(const CommandSpec& spec, std::string_view called) {
  const std::string_view original = spec.name.substr(0, spec.name.find('|'));
  return resp::equals_ignoring_case(original, called) ? called : original;
}

}  // namespace kindred::commands
