#pragma once

#include <cstdint>
#include <set>

#include "replication/keyspace/key_partitions.h"

namespace kindred::sim {

/// Tracks the partitions in which a node has lost data, until all its replicas are fully
/// bootstrapped again. A replica that bootstraps only as a precaution is not listed.
class Losses {
 public:
  void note_all() { has_lost_all_ = true; }
  void note(uint16_t partition) { lost_.insert(partition); }
  void clear() {
    has_lost_all_ = false;
    lost_.clear();
  }
  bool concern(uint16_t partition) const { return has_lost_all_ || lost_.contains(partition); }

  /// Extends the losses to partitions that a new configuration has split off an affected one.
  void split(const KeyPartitions& partitions) {
    for (; known_ < partitions.count(); ++known_) {
      const uint32_t layer = partitions.layer_of_partition(known_);
      if (layer != 0 && concern(partitions.in_layer(known_, partitions.around(layer)))) {
        note(static_cast<uint16_t>(known_));
      }
    }
  }

 private:
  bool has_lost_all_ = false;
  std::set<uint16_t> lost_;
  uint32_t known_ = 0;  // The number of partitions in the last configuration.
};

}  // namespace kindred::sim
