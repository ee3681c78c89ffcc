#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "server/commands/stages.h"

namespace kindred {

/// The base class of commands that store a sorted set, such as ZUNIONSTORE and GEOSEARCHSTORE.
class StoreMembers : public Stages {
 protected:
  /// Replaces the key at argument `key_index` and replies with the number of members. `members`
  /// alternates between members and scores. If it is empty, the key is deleted.
  void store(Call& call, size_t key_index, const std::vector<std::string_view>& members);

  std::string bytes_;  // The storage for the encoded request in flight.
};

}  // namespace kindred
