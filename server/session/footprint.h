#pragma once

#include <cstddef>
#include <span>
#include <string_view>

#include "protocol/command/introspection.h"
#include "server/routing/key_layout.h"

namespace kindred {

/// Describes where the keys of one or more commands lie.
struct Footprint {
  KeyRef first;     // views the command's argument
  size_t keys = 0;  // a key counts each time that it is named
  bool spans_partitions = false;
  bool spans_slot_ranges = false;  // if not, the partitions differ only by their keyspaces' N

  bool is_one_partition() const { return keys != 0 && !spans_partitions; }

  void add(const KeyLayout& layout, uint8_t database, std::string_view name) {
    if (spans_slot_ranges) {
      return;
    }
    const KeyRef key = layout.client_key(database, name);
    if (keys++ == 0) {
      first = key;
    } else if (key.partition != first.partition) {
      spans_partitions = true;
      spans_slot_ranges = layout.partitions().first_layer(key.partition) !=
                          layout.partitions().first_layer(first.partition);
    }
  }
  void add(const KeyLayout& layout, uint8_t database, const CommandSpec& spec,
           std::span<const std::string_view> args) {
    for_each_key(spec, args, [&](size_t index) { add(layout, database, args[index]); });
  }
};

}  // namespace kindred
