#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <functional>
#include <string_view>

#include "replication/health/memory_pressure.h"
#include "server/session/clients/client_memory.h"
#include "server/session/transactions/together_advisor.h"

namespace kindred::session {

/// The counters that all session hubs of a node share. Thread-safe.
struct SharedCounters {
  std::atomic<uint64_t> clients{0};        // The most recently assigned client id.
  std::atomic<uint64_t> slow_commands{0};  // The id of the next slow log entry.
  std::atomic<uint32_t> monitors{0};       // The number of MONITOR connections.
  std::atomic<uint32_t> tracking_clients{0};
  std::atomic<uint64_t> last_wait_ticket{0};
  /// The number of keys that CLIENT TRACKING remembers on this node. A long key counts as several,
  /// so that the limit also bounds memory.
  std::atomic<uint64_t> tracked_keys{0};
  /// A bit mask of the keyspace event classes that any node has enabled, plus kWantChangedKeys if
  /// any node needs cache invalidations.
  std::atomic<uint32_t> wanted_changes{0};
  /// The size of the writes that wait for the storage engine.
  alignas(64) std::atomic<size_t> storage_queue_bytes{0};
  /// The monotonic time at which the storage engine was last seen to make progress with them.
  std::atomic<uint64_t> storage_progress_ms{0};
  /// The node's live data in bytes. It is maintained only while a limit or a policy is set.
  alignas(64) std::atomic<uint64_t> live_bytes{0};
  /// The number of workers that have keys to evict, or are still looking for some.
  std::atomic<uint32_t> evicting_workers{0};
  /// The worst condition that another member has reported. See ClusterHealth.
  std::atomic<health::MemoryPressure> peer_pressure{health::MemoryPressure::kNone};
  alignas(64) ClientMemory client_memory;
  TogetherAdvisor advisor;
  /// Logs a destructive command, if set. Any worker may call it.
  std::function<void(std::string_view user, std::string_view address, uint8_t database,
                     std::string_view command)>
      audit;

  /// Returns a ticket that orders blocked clients by arrival. It is the cluster time followed by a
  /// counter, which orders the clients of all workers that block within one millisecond.
  uint64_t next_wait_ticket(uint64_t cluster_now_ms) {
    constexpr unsigned kCounterBits = 10;
    uint64_t last = last_wait_ticket.load();
    uint64_t next = 0;
    do {
      next = std::max(last + 1, cluster_now_ms << kCounterBits);
    } while (!last_wait_ticket.compare_exchange_weak(last, next));
    return next;
  }

  health::MemoryPressure own_pressure(const CacheSettings& cache) const {
    return cache.maxmemory == 0 ? health::MemoryPressure::kNone
                                : health::memory_pressure(cache, live_bytes, evicting_workers != 0);
  }
  /// Returns the worst condition of any reachable member, including this node.
  health::MemoryPressure cluster_pressure(const CacheSettings& cache) const {
    return std::max(own_pressure(cache), peer_pressure.load(std::memory_order_relaxed));
  }
};

}  // namespace kindred::session
