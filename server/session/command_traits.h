#pragma once

#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"

// Predicates that decide whether and how a command runs atomically at a partition leader
// (docs/design/transactions.md).
namespace kindred::session {

/// Returns true for SCAN, KEYS, DBSIZE and RANDOMKEY.
bool reads_whole_store(const commands::CommandSpec& spec);
/// Returns true for FLUSHALL and FLUSHDB.
bool is_flush(const commands::CommandSpec& spec);
/// Returns true for the flushes and SWAPDB.
bool changes_whole_store(const commands::CommandSpec& spec);
/// Returns whether the command may access keys other than those its arguments name in the selected
/// database. Examples are SORT with a BY pattern and MOVE.
bool computes_keys(const commands::CommandSpec& spec);
/// Whether the command consists of one independent operation for each key. That holds for most
/// single-key commands, and for MGET, MSET, DEL, UNLINK, EXISTS and TOUCH.
bool is_per_key(const commands::CommandSpec& spec);
/// Returns whether the command is read-only with these arguments, such as SORT without STORE. It is
/// always false for scripts.
bool is_pure_read(const commands::CommandSpec& spec, std::span<const std::string_view> args);
/// Returns whether the command may block with these arguments, such as BLPOP or XREAD with BLOCK.
bool may_block(const commands::CommandSpec& spec, std::span<const std::string_view> args);
/// Returns whether the command is a write that replicas can merge later, such as SET or SADD. Such
/// a write may run while a majority of the replicas is unreachable.
bool is_mergeable_write(const commands::CommandSpec& spec, std::span<const std::string_view> args);

/// Returns true for INCR, HINCRBY, ZINCRBY and their variants.
bool is_increment(const commands::CommandSpec& spec);

/// Returns whether the command is one of the further writes that merge in a keyspace with
/// mergeable counters: increments, and the conditional writes and removals that rate limiters use.
bool is_counter_write(const commands::CommandSpec& spec, std::span<const std::string_view> args);

/// Returns whether a mergeable write adds data regardless of the key's current contents.
bool adds_data(const commands::CommandSpec& spec, std::span<const std::string_view> args);

/// Returns whether the reply may contain stored data, whose size is not known in advance.
bool may_have_large_reply(const commands::CommandSpec& spec,
                          std::span<const std::string_view> args);

inline size_t argument_bytes(std::span<const std::string_view> args) {
  size_t bytes = 0;
  for (const std::string_view arg : args) {
    bytes += arg.size();
  }
  return bytes;
}

/// Returns whether the command takes keys. Shard channels are hashed like keys, but do not count.
bool is_on_keys(const commands::CommandSpec& spec);

/// Returns whether the command runs a script that may write.
bool runs_script(const commands::CommandSpec& spec);

/// Returns whether the command can have effects that other connections see.
bool has_effect(const commands::CommandSpec& spec);

/// Returns whether the command is EVAL, FCALL or one of their variants, including the read-only
/// ones.
inline bool is_script_call(const commands::CommandSpec& spec) {
  return spec.keys.count_at != 0 && spec.categories.has(commands::AclCategory::kScripting);
}
/// Returns whether the command is one of Kindred's versioned commands, such as DGET and DPUT, which
/// can specify their own quorums.
inline bool is_on_versions(const commands::CommandSpec& spec) {
  return spec.group == "kindred";
}
inline bool publishes(const commands::CommandSpec& spec) {
  return spec.id == commands::CommandId::kPublish || spec.id == commands::CommandId::kSpublish;
}

}  // namespace kindred::session
