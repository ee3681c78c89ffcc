#pragma once

#include <cstdint>
#include <string>

namespace kindred::report {

/// One node's view of a data centre. The replication fields are 0 for the node's own.
struct SiteStatus {
  std::string name;
  bool is_local = false;
  uint64_t nodes = 0;
  uint64_t nodes_up = 0;
  uint64_t round_trip_us = 0;  // The shortest round trip to a live node there, or 0 if unknown.
  uint64_t lag_ms = 0;         // The age of the oldest write that the site has not acknowledged.
  uint64_t backlog_writes = 0;
  uint64_t backlog_bytes = 0;   // The size of the hints that are kept for the site.
  uint64_t repair_pending = 0;  // The number of replicas that must still be compared with the site.
  uint64_t bytes_sent = 0;
  uint64_t bytes_received = 0;

  static void fields(auto& io, auto& self) {
    io(self.name, self.is_local, self.nodes, self.nodes_up, self.round_trip_us, self.lag_ms);
    io(self.backlog_writes, self.backlog_bytes, self.repair_pending, self.bytes_sent,
       self.bytes_received);
  }
};

}  // namespace kindred::report
