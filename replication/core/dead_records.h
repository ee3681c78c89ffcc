#pragma once

#include <array>

#include "replication/keyspace/key_groups.h"
#include "replication/membership/cluster.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// Determines which stored data the cluster configuration has made obsolete: versions from before
/// their database's last flush, and records that a key migration left at their old location.
class DeadRecords {
 public:
  DeadRecords() = default;
  explicit DeadRecords(const membership::ClusterConfig& cluster);

  /// Returns the timestamp up to which the key's versions are obsolete.
  Stamp up_to(const KeyRef& key) const { return are_all_alike_ ? stamps_[0] : of_key(key); }
  /// Returns whether a key migration has abandoned this location of the key.
  bool is_left_behind(const KeyRef& key) const { return up_to(key) == kEverything; }
  /// Returns the databases that may contain more obsolete data than they did under `before`.
  DatabaseSet changed_since(const DeadRecords& before) const;
  /// Returns those of them that were flushed.
  DatabaseSet flushed_since(const DeadRecords& before) const;

 private:
  static constexpr Stamp kEverything = ~Stamp{0};

  Stamp of_key(const KeyRef& key) const;

  bool are_all_alike_ = true;
  std::array<Stamp, kDatabases> stamps_{};
  KeyGroups groups_;
  KeyGroups other_groups_;  // Equal to `groups_` unless a key migration is in progress.
};

}  // namespace kindred::core
