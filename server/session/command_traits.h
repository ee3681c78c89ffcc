#pragma once

#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"

// The properties of commands that decide how they run as procedures (docs/design/transactions.md).
namespace kindred {

/// Returns true for SCAN, KEYS, DBSIZE and RANDOMKEY.
bool reads_whole_store(const CommandSpec& spec);
/// Returns true for FLUSHALL, FLUSHDB and SWAPDB.
bool changes_whole_store(const CommandSpec& spec);
/// Whether the command may use keys that the command table does not find among its arguments.
bool computes_keys(const CommandSpec& spec);
/// Whether the command consists of one independent operation for each key. That holds for most
/// single-key commands, and for MGET, MSET, DEL, UNLINK, EXISTS and TOUCH.
bool is_per_key(const CommandSpec& spec);
/// Whether a command other than a script writes nothing with these arguments.
bool is_pure_read(const CommandSpec& spec, std::span<const std::string_view> args);
/// Whether the command may wait for other clients' writes.
bool may_block(const CommandSpec& spec, std::span<const std::string_view> args);
/// Whether the command is a write that proceeds without a majority. It must agree with
/// LeaderlessWrites::may_run_leaderless().
bool is_mergeable_write(const CommandSpec& spec, std::span<const std::string_view> args);

}  // namespace kindred
