#pragma once

#include <functional>
#include <string_view>

#include "server/commands/common/async.h"
#include "server/commands/common/key_call.h"

namespace kindred::commands {

/// A KeyHandler that is not a Redis command. Commands with several keys use steps for the parts of
/// their work that no Redis command does. Numbers in a step's arguments and result are encoded by
/// types::pack_fields(), and lists by types::ItemWriter.
struct Step {
  std::string_view name;
  KeyHandler run;
  size_t arguments;
  bool writes;
};

[[nodiscard]] const Step* find_step(std::string_view name);
[[nodiscard]] std::string_view name_of_step(KeyHandler step);

/// Builds the operation for a step.
template <typename... Args>
[[nodiscard]] Operation step_operation(Call& call, const KeyRef& key, KeyHandler step,
                                       const Args&... args) {
  types::Command command = new_command(call);
  command.name = name_of_step(step);
  command.args = {std::string_view(args)...};
  return operation_for(key, command);
}

// The following steps are defined beside the commands that use them.

void find_members_step(KeyCall& call);
void scan_members_step(KeyCall& call);
void pop_step(KeyCall& call);
void read_bitfield_step(KeyCall& call);
void merge_hyperloglog_step(KeyCall& call);
void check_group_step(KeyCall& call);
void read_group_step(KeyCall& call);
void put_version_step(KeyCall& call);
void remove_version_step(KeyCall& call);

// Steps on whole keys of any type. After a read, found_sibling() has the type and the expiry time.

struct MeasuredKey {
  uint64_t elements = 0;  // A string counts as one.
  uint64_t bytes = 0;     // The size of all stored versions.
};
[[nodiscard]] Operation measure_operation(Call& call, const KeyRef& key);
[[nodiscard]] MeasuredKey measured_key(const Outcome& outcome);

/// Builds a read whose outcome's value is types::contents_of() the key.
[[nodiscard]] Operation contents_operation(Call& call, const KeyRef& key);

struct Replacement {
  uint8_t type = kTypeSet;
  uint64_t expire_at_ms = 0;
  bool only_if_absent = false;
};
/// Builds a write that replaces a key with a collection. The caller sets its key. This copies the
/// items, and any thread may call it.
[[nodiscard]] Operation replace_operation(const Replacement& replacement, std::string_view items);

/// Replaces the key at argument `key_index` and replies with the number of elements, as SUNIONSTORE
/// does. `make_items` runs as a job of Call::compute() with the size `bytes`. If there are no
/// items, the key is deleted.
Async<> store_collection(Call& call, size_t key_index, uint8_t type, size_t bytes,
                         std::function<Value()> make_items);

/// Stores the members that the command's own KeyHandler finds in a sorted set, as ZRANGESTORE does.
Async<> store_found_members(Call& call, size_t source_index, size_t destination_index);

}  // namespace kindred::commands
