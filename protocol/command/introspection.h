#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <string_view>

#include "protocol/command/command_renames.h"
#include "protocol/command/command_spec.h"
#include "protocol/resp/ascii.h"
#include "protocol/resp/number.h"
#include "protocol/resp/writer.h"

// Generates the replies to COMMAND and to HELP subcommands from the command table, in the format of
// Redis 7.0. Source: https://redis.io/commands/command/.
//
// Each function writes exactly one reply. `names` and `args` are the arguments after the subcommand
// name. The caller must have checked the arity.

namespace kindred::commands {

// Replies to COMMAND without arguments.
void write_command_table(resp::ReplyWriter& writer, const CommandRenames& renames = {});
void write_command_count(resp::ReplyWriter& writer, const CommandRenames& renames = {});
// Replies to COMMAND INFO [name ...]. An empty list means all commands, and unknown names produce
// null.
void write_command_info(std::span<const std::string_view> names, resp::ReplyWriter& writer,
                        const CommandRenames& renames = {});
// Replies to COMMAND DOCS [name ...]. An empty list means all commands, and unknown names are
// skipped.
void write_command_docs(std::span<const std::string_view> names, resp::ReplyWriter& writer,
                        const CommandRenames& renames = {});
// Replies to COMMAND LIST [FILTERBY <MODULE name | ACLCAT category | PATTERN pattern>].
void write_command_list(std::span<const std::string_view> args, resp::ReplyWriter& writer,
                        const CommandRenames& renames = {});
// Replies to COMMAND GETKEYS command [arg ...].
void write_command_getkeys(std::span<const std::string_view> args, resp::ReplyWriter& writer,
                           const CommandRenames& renames = {});

// Replies to COMMAND GETKEYSANDFLAGS command [arg ...].
void write_command_getkeysandflags(std::span<const std::string_view> args,
                                   resp::ReplyWriter& writer, const CommandRenames& renames = {});

// Replies to a command's HELP with the syntax and summary of each subcommand.
void write_help(const CommandSpec& container, resp::ReplyWriter& writer);

// Returns the index of the first key of XREAD or XREADGROUP, or args.size() if there is none.
template <typename Args>
size_t first_stream_key_index(const Args& args) {
  for (size_t i = 1; i < args.size(); ++i) {
    if (resp::equals_ignoring_case(args[i], "STREAMS")) {
      return i + 1;
    }
    if (resp::equals_ignoring_case(args[i], "BLOCK") ||
        resp::equals_ignoring_case(args[i], "COUNT")) {
      i += 1;
    } else if (resp::equals_ignoring_case(args[i], "GROUP")) {
      i += 2;
    } else if (!resp::equals_ignoring_case(args[i], "NOACK")) {
      break;
    }
  }
  return args.size();
}

// Returns the index of the key after the last STORE or STOREDIST option of SORT or GEORADIUS, or 0
// if there is none.
template <typename Args>
size_t index_of_stored_key(const KeyPositions& keys, const Args& args) {
  size_t found = 0;
  for (auto i = static_cast<size_t>(keys.store_from); i + 1 < args.size(); ++i) {
    if (resp::equals_ignoring_case(args[i], "STORE") ||
        resp::equals_ignoring_case(args[i], "STOREDIST")) {
      found = ++i;
    } else if (resp::equals_ignoring_case(args[i], "BY") ||
               resp::equals_ignoring_case(args[i], "GET")) {
      ++i;  // The pattern may be the word "store".
    }
  }
  return found;
}

// Calls visit(index) for each key in `args`, which includes the command name and must satisfy the
// arity.
template <typename Args, typename Visit>
void for_each_key(const CommandSpec& spec, const Args& args, Visit visit) {
  const KeyPositions& keys = spec.keys;
  if (keys.first <= 0) {
    return;
  }
  if (keys.are_streams) {
    const size_t first = first_stream_key_index(args);
    for (size_t i = first; i < first + (args.size() - first) / 2; ++i) {
      visit(i);
    }
    return;
  }
  const auto count = static_cast<int64_t>(args.size());
  int64_t last = keys.last < 0 ? count + keys.last : keys.last;
  int64_t first = keys.first;
  if (keys.count_at != 0) {
    if (first < keys.count_at) {
      visit(static_cast<size_t>(first));
      first = keys.count_at + 1;
    }
    const auto numkeys = resp::parse_int64(args[static_cast<size_t>(keys.count_at)]);
    last = std::clamp<int64_t>(numkeys.value_or(0), 0, count) * keys.stride + first - 1;
  }
  for (int64_t i = first; i <= last && i < count; i += keys.stride) {
    visit(static_cast<size_t>(i));
  }
  if (keys.store_from != 0) {
    if (const size_t stored = index_of_stored_key(keys, args); stored != 0) {
      visit(stored);
    }
  }
}

}  // namespace kindred::commands
