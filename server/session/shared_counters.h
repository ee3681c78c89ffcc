#pragma once

#include <atomic>
#include <cstdint>

#include "server/session/client_memory.h"
#include "server/session/together_advisor.h"

namespace kindred {

/// What the session hubs of a node count together. Any thread.
struct SharedCounters {
  std::atomic<uint64_t> clients{0};        // the last client's id
  std::atomic<uint64_t> slow_commands{0};  // the next one's id
  std::atomic<uint32_t> monitors{0};       // connections that MONITOR
  std::atomic<uint32_t> tracking_clients{0};
  std::atomic<uint64_t> tracked_keys{0};    // a long one counts as several
  std::atomic<uint32_t> wanted_changes{0};  // by any node: see kWantChangedKeys
  ClientMemory client_memory;
  TogetherAdvisor advisor;
};

}  // namespace kindred
