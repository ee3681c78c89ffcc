#include "protocol/record/conversion.h"

namespace kindred::record {

bool convert_cluster(membership::ClusterConfig* cluster) {
  constexpr membership::ProtocolVersion kProtocolOfKindred010 = 8;
  if (cluster->protocol_version != kProtocolOfKindred010) {
    return cluster->protocol_version > kProtocolOfKindred010;
  }
  cluster->protocol_version = membership::kSupportedProtocols.oldest;
  // Each partition has had a log of its own. They are merged once all members are up.
  cluster->log_groups = {.per_replica_set = 1, .lanes = 1};
  // A list that names only the basic databases means that the others have never been flushed.
  if (cluster->databases.size() == kBasicDatabases) {
    for (unsigned id = kBasicDatabases; id < kDatabases; ++id) {
      cluster->databases.push_back({static_cast<uint8_t>(id), 0});
    }
  }
  return true;
}

}  // namespace kindred::record
