#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/commands/common/stages.h"

namespace kindred::commands {

/// The base class of commands that store a collection, such as SUNIONSTORE and GEOSEARCHSTORE.
class StoreCollection : public Stages {
 protected:
  /// Replaces the key at argument `key_index` and replies with the number of elements. For a sorted
  /// set, `items` alternates between members and scores. If it is empty, the key is deleted.
  void store(Call& call, size_t key_index, uint8_t type, std::vector<std::string_view> items);

  std::string bytes_;  // The storage for the encoded request in flight.
};

}  // namespace kindred::commands
