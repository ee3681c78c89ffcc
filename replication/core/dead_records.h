#pragma once

#include <array>

#include "replication/keyspace/key_groups.h"
#include "replication/membership/cluster.h"
#include "replication/ports/operation.h"

namespace kindred {

/// What a cluster document makes dead: versions from before their database's last flush, and all
/// that lies where its key does not belong any more (Regrouping).
class DeadRecords {
 public:
  DeadRecords() = default;
  explicit DeadRecords(const ClusterDocument& cluster);

  /// Versions of the key that are stamped at or below this are dead.
  Stamp up_to(const KeyRef& key) const { return are_all_alike_ ? stamps_[0] : of_key(key); }
  /// The databases in which more may be dead than by `before`.
  DatabaseSet changed_since(const DeadRecords& before) const;

 private:
  Stamp of_key(const KeyRef& key) const;

  bool are_all_alike_ = true;
  std::array<Stamp, kDatabases> stamps_{};
  KeyGroups groups_;
  KeyGroups other_groups_;  // the same unless keys are being moved
};

}  // namespace kindred
