#pragma once

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string_view>

#include "replication/health/memory_pressure.h"
#include "server/report/events.h"
#include "server/session/procedures/together_advisor.h"
#include "server/session/watched_names.h"

namespace kindred::session {

/// Tracks the total buffer memory of a node's clients and the size class of the largest ones. Each
/// worker uses this to decide whether to evict one of its own clients. Thread-safe.
class ClientMemory {
 public:
  /// One client's contribution to the total.
  struct Share {
    size_t bytes = 0;
    bool evictable = false;
    friend bool operator==(const Share&, const Share&) = default;
  };

  /// Returns a client's size class. All clients below 32 KB are in class 1, and each further class
  /// covers a factor of two. Class 0 is unused.
  static size_t size_class(size_t bytes) {
    constexpr size_t kSmallBytes = 32 * 1024;
    return std::min<size_t>(1 + std::bit_width(bytes / kSmallBytes), kClasses - 1);
  }

  /// Replaces a client's contribution. A new or closed client is represented by an empty Share.
  void change(const Share& before, const Share& now) {
    bytes_.fetch_add(now.bytes - before.bytes, std::memory_order_relaxed);
    if (before.evictable) {
      clients_[size_class(before.bytes)].fetch_sub(1, std::memory_order_relaxed);
    }
    if (now.evictable) {
      clients_[size_class(now.bytes)].fetch_add(1, std::memory_order_relaxed);
    }
  }
  size_t bytes() const { return bytes_.load(std::memory_order_relaxed); }
  /// Returns the largest size class among evictable clients, or 0 if there are none.
  size_t largest_class() const {
    for (size_t i = kClasses - 1; i > 0; --i) {
      if (clients_[i].load(std::memory_order_relaxed) != 0) {
        return i;
      }
    }
    return 0;
  }
  /// A worker holds this mutex while it evicts clients, so that two workers do not both evict for
  /// the same excess.
  std::mutex& eviction() { return eviction_; }

 private:
  static constexpr size_t kClasses = 32;

  std::atomic<size_t> bytes_{0};
  /// The number of evictable clients in each size class.
  std::array<std::atomic<uint32_t>, kClasses> clients_{};
  std::mutex eviction_;
};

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
  std::atomic<bool> has_all_writes{true};   // See ClusterHealth::has_all_writes().
  std::atomic<bool> are_disks_full{false};  // See ClusterHealth::are_disks_full().
  /// True if, in addition, this node has used half of its disk reserve.
  std::atomic<bool> is_reserve_low{false};
  alignas(64) ClientMemory client_memory;
  TogetherAdvisor advisor;
  WatchedNames watched_names;
  /// Logs a destructive command, if set. Any worker may call it.
  std::function<void(std::string_view user, std::string_view address, uint8_t database,
                     std::string_view command)>
      audit;
  /// Tells the names that CONFIG SET knows from other words, if set.
  bool (*is_directive)(std::string_view name) = nullptr;
  /// Returns the latest log messages, if set. Any worker may call it.
  std::function<std::vector<report::LogMessage>()> recent_log;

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
