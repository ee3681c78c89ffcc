#pragma once

#include <span>
#include <string_view>
#include <utility>

#include "protocol/command/command_spec.h"

// Look-up in the command table. The table is constant; all functions may be called by any thread.

namespace kindred::commands {

// The default CommandSpec::group of one source file's commands, and their table rows.
using CommandFamily = std::pair<std::string_view, std::span<const CommandSpec>>;

// Returns the rows that the table is built from, with one entry per source file. This function is
// defined next to the handlers in server/commands, so users of the table must link that module.
std::span<const CommandFamily> command_families();

// Returns all top-level commands, grouped by family.
std::span<const CommandSpec* const> all_commands();

// Finds a command by its case-insensitive name, or returns null. Does not allocate.
const CommandSpec* find_command(std::string_view name);

// Finds a subcommand, such as "get" of CONFIG, by its case-insensitive name, or returns null.
const CommandSpec* find_subcommand(const CommandSpec& container, std::string_view name);

// Returns the command or subcommand that `request` invokes, or null if it is unknown.
const CommandSpec* find_requested(std::span<const std::string_view> request);

// Finds a command ("get") or a subcommand ("config|get") by its full name, or returns null.
const CommandSpec* find_command_by_full_name(std::string_view full_name);

// Returns the parent command of a subcommand.
const CommandSpec& container_of(const CommandSpec& subcommand);

// Returns the name without the parent command, for example "get" for "config|get".
std::string_view short_name(const CommandSpec& spec);

}  // namespace kindred::commands
