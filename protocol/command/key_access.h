#pragma once

#include <optional>
#include <span>
#include <string_view>

#include "protocol/command/command_spec.h"
#include "protocol/command/introspection.h"

// Determines which keys and channels a request accesses, for ACL checks.

namespace kindred::commands {

// Returns the access flags of the first key. For SET and BITFIELD they depend on the arguments.
KeyFlags key_flags_of(const CommandSpec& spec, std::span<const std::string_view> args);

// Calls visit(index, KeyFlags) for each key in `args`, which includes the command name.
template <typename Visit>
void for_each_key_access(const CommandSpec& spec, std::span<const std::string_view> args,
                         Visit visit) {
  if (spec.keys.first == 0) {
    return;
  }
  const KeyFlags flags = key_flags_of(spec, args);
  const KeyFlags rest = spec.keys.rest.empty() ? flags : spec.keys.rest;
  for_each_key(spec, args, [&](size_t index) {
    const KeyFlags of_key = index == static_cast<size_t>(spec.keys.first) ? flags : rest;
    if (!of_key.has(KeyFlag::kNotKey)) {
      visit(index, of_key);
    }
  });
}

// Calls visit(index, is_pattern) for each channel that the request publishes or subscribes to.
template <typename Visit>
void for_each_channel(const CommandSpec& spec, std::span<const std::string_view> args,
                      Visit visit) {
  const ChannelPositions& channels = spec.channels;
  if (channels.first == 0) {
    return;
  }
  const size_t end = channels.is_list ? args.size() : channels.first + size_t{1};
  for (size_t i = channels.first; i < end && i < args.size(); ++i) {
    visit(i, channels.is_pattern);
  }
}

// Finds an ACL category by its case-insensitive name, such as "keyspace".
std::optional<AclCategory> find_category(std::string_view name);

}  // namespace kindred::commands
