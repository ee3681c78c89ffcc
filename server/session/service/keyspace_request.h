#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/keyspace/keyspace.h"

namespace kindred::session {

/// A client's request to set or delete keyspaces.
struct KeyspaceRequest {
  enum Kind : uint8_t { kSet, kDelete };

  Kind kind = kSet;
  Keyspace keyspace;                  // The new settings, for kSet.
  std::vector<std::string> patterns;  // The patterns to remove, for kDelete.
};

}  // namespace kindred::session
