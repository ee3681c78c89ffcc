// Finds the limits that the machine or a container imposes on this process, and divides memory, CPU
// cores and file descriptors among the parts of a node. See docs/design/runtime.md.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/config/config.h"

namespace kindred::config {

/// Returns the machine's RAM, or the lowest memory limit of the process's cgroup and its ancestors.
/// `root` is the directory that contains proc/ and sys/.
uint64_t usable_memory_bytes(const std::filesystem::path& root = "/");

/// Returns the lowest CPU quota of the process's cgroup and its ancestors, rounded up to whole
/// cores, or UINT64_MAX if there is none.
uint64_t cpu_quota_cores(const std::filesystem::path& root = "/");

/// Returns the number of cores that both the CPU affinity and the CPU quota allow. It is at
/// least 1.
uint32_t usable_cores();

/// The smallest memory-budget that may be configured.
inline constexpr uint64_t kMemoryBudgetMin = uint64_t{128} << 20;

/// The parts of memory-budget, in bytes for the whole node.
struct MemoryPlan {
  uint64_t budget = 0;
  uint64_t write_buffer = 0;
  uint64_t read_cache = 0;
  uint64_t memtables = 0;
  uint64_t block_cache = 0;
  uint64_t merkle_trees = 0;
  uint64_t expiry_index = 0;
  uint64_t requests = 0;
  uint64_t storage_queue = 0;
  uint64_t peer_queues = 0;
  uint64_t collections = 0;
  uint64_t clients = 0;      // 0 means no limit.
  uint64_t one_request = 0;  // The effective request-memory-limit.

  /// Returns the name and size of each part, for INFO.
  std::vector<std::pair<std::string_view, uint64_t>> parts() const;
};

/// Divides memory-budget. An explicit setting replaces the size of its own part only. If the budget
/// is 0, this reads the cgroup files to choose one.
MemoryPlan memory_plan(const Config& config);

/// Returns the settings to open the storage engine with: the derived ones, followed by the explicit
/// ones, which take precedence.
std::vector<std::pair<std::string, std::string>> engine_settings(const Config& config);

/// Returns the effective disk-reserve of a node whose engine uses `data_bytes` of the disk.
uint64_t disk_reserve(const Config& config, uint64_t disk_bytes, uint64_t data_bytes);

/// Returns the number of worker threads for a process that may use `cores` cores.
uint8_t worker_count(const Config& config, uint32_t cores, bool has_storage_threads);

struct ClientCapacity {
  uint32_t maxclients = 0;  // The number of clients that fit, up to the configured number.
  std::string advice;       // If fewer fit than configured, this says why and what to do.
};

/// Raises the process's limit on open files to cover maxclients and the node's own needs.
ClientCapacity reserve_descriptors(const Config& config);

}  // namespace kindred::config
