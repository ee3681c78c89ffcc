#pragma once

#include <atomic>
#include <cstdint>

#include "server/session/client_memory.h"
#include "server/session/together_advisor.h"

namespace kindred {

/// The counters that all session hubs of a node share. Thread-safe.
struct SharedCounters {
  std::atomic<uint64_t> clients{0};        // The most recently assigned client id.
  std::atomic<uint64_t> slow_commands{0};  // The id of the next slow log entry.
  std::atomic<uint32_t> monitors{0};       // The number of MONITOR connections.
  std::atomic<uint32_t> tracking_clients{0};
  std::atomic<uint64_t> tracked_keys{0};  // A long key counts as several keys.
  /// A bit mask of the key changes that any node needs; see kWantChangedKeys.
  std::atomic<uint32_t> wanted_changes{0};
  ClientMemory client_memory;
  TogetherAdvisor advisor;
};

}  // namespace kindred
