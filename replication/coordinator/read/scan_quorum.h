#pragma once

#include <cstdint>
#include <string_view>

#include "replication/core/topology.h"

namespace kindred::coordinator {

/// The replicas that a page of a SCAN must read so that it misses no acknowledged key. A partition
/// holds keys of many keyspaces, so the page must satisfy the quorums and scopes of all of them.
struct ScanQuorum {
  uint8_t needed = 1;
  uint8_t in_site = 0;   // How many of the `needed` replicas must be in this node's site.
  bool is_local = true;  // True if all the wanted keys have the local scope.
};

/// `within` is ScanRequest::within.
[[nodiscard]] ScanQuorum scan_quorum(const core::Topology& topology, uint16_t partition,
                                     std::string_view within);

}  // namespace kindred::coordinator
