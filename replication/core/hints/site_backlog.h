#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>

#include "replication/ring/ring.h"

namespace kindred::core {

/// Writes that a remote site has not acknowledged.
struct SiteBacklog {
  uint64_t oldest_ms = 0;  // The cluster time of the oldest write, or 0 if there is none.
  uint64_t writes = 0;
  uint64_t hint_bytes = 0;
  uint64_t partitions_to_repair = 0;

  void add(const SiteBacklog& other) {
    oldest_ms = oldest_ms == 0 || other.oldest_ms == 0 ? oldest_ms + other.oldest_ms
                                                       : std::min(oldest_ms, other.oldest_ms);
    writes += other.writes;
    hint_bytes += other.hint_bytes;
    partitions_to_repair += other.partitions_to_repair;
  }
  uint64_t lag_ms(uint64_t now_ms) const {
    return oldest_ms == 0 ? 0 : now_ms - std::min(now_ms, oldest_ms);
  }
};

/// The backlogs by site name.
using SiteBacklogs = std::map<std::string, SiteBacklog>;

inline void add_backlogs(const SiteBacklogs& part, SiteBacklogs* sum) {
  for (const auto& [site, backlog] : part) {
    (*sum)[site].add(backlog);
  }
}

/// The writes that remote sites have recently missed, by partition and by a replica in that site.
/// Writes that became hints contribute only their time.
using MissedWrites = std::map<std::pair<uint16_t, NodeId>, SiteBacklog>;

}  // namespace kindred::core
