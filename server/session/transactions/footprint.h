#pragma once

#include <boost/container/flat_map.hpp>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <span>
#include <string_view>
#include <utility>

#include "protocol/command/introspection.h"
#include "replication/colocation/key_layout.h"

namespace kindred::session {

/// Describes which partitions the keys of one or more commands belong to.
struct Footprint {
  /// A key of the home partition, whose leader will run the commands. That is normally the
  /// partition with the most keys. The name points into the command's arguments.
  KeyRef home;
  size_t keys = 0;  // The number of keys, including duplicates.
  size_t home_keys = 0;
  bool is_one_key = false;  // True for a transaction whose commands all use only the key `home`.
  /// True for a transaction on one key that runs at a replica in the client's site, not at the
  /// leader.
  bool is_local = false;
  /// The number of keys in each partition.
  boost::container::small_flat_map<uint16_t, size_t, 4> partitions;

  bool is_one_partition() const { return partitions.size() == 1; }
  bool spans_partitions() const { return partitions.size() > 1; }

  void add(const colocation::KeyLayout& layout, uint8_t database, std::string_view name) {
    const KeyRef key = layout.client_key(database, name);
    ++keys;
    // Choose the home partition, which stores the transaction's commit decision. Prefer partitions
    // with the default replication factor, because the others may have only one replica. Among
    // those, prefer the one with the most keys.
    const auto rank = [&](const KeyRef& of, size_t count) {
      return std::pair(of.partition < layout.partitions().slot_partitions(), count);
    };
    if (const size_t count = ++partitions[key.partition];
        keys == 1 || rank(key, count) > rank(home, home_keys)) {
      home = keys == 1 || key.partition != home.partition ? key : home;
      home_keys = count;
    }
  }
  void add(const colocation::KeyLayout& layout, uint8_t database, const commands::CommandSpec& spec,
           std::span<const std::string_view> args) {
    commands::for_each_key(spec, args, [&](size_t index) { add(layout, database, args[index]); });
  }
};

}  // namespace kindred::session
