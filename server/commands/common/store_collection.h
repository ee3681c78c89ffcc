#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/commands/common/stages.h"

namespace kindred::commands {

/// Encodes the request that replaces a key with `items`, which are the output of an ItemWriter. Any
/// thread may call it.
[[nodiscard]] std::string encode_replacement(uint8_t type, std::string_view items);

/// The base class of commands that store a collection, such as SUNIONSTORE and GEOSEARCHSTORE.
class StoreCollection : public Stages {
 protected:
  /// Replaces the key at argument `key_index` and replies with the number of elements. `make_items`
  /// runs as a job of Call::compute() with the size `bytes`. For a sorted set, the items alternate
  /// between members and scores. If there are none, the key is deleted.
  void store(Call& call, size_t key_index, uint8_t type, size_t bytes,
             std::function<Value()> make_items);

  std::string bytes_;  // The storage for the encoded request in flight.
};

}  // namespace kindred::commands
