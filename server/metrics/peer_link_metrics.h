#pragma once

#include <cstdint>

namespace kindred::metrics {

/// Counters for a node's connections to other nodes.
struct PeerLinkMetrics {
  uint64_t frames_sent = 0;
  uint64_t bytes_sent = 0;
  uint64_t frames_received = 0;
  uint64_t bytes_received = 0;
  uint64_t frames_dropped = 0;  // Frames dropped because the link was down or its queue was full.
  uint64_t rejected_frames = 0;
  uint64_t checksum_failures = 0;
  /// Links closed because the peer or one of its frames failed authentication.
  uint64_t unproven_links = 0;
};

/// The bytes exchanged with a node in another data centre, after compression.
struct WanTraffic {
  uint64_t bytes_sent = 0;
  uint64_t bytes_received = 0;
};

}  // namespace kindred::metrics
