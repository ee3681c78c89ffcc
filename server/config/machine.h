// The limits that the machine or a container imposes on this process.
#pragma once

#include <cstdint>
#include <filesystem>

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

/// Raises the limit on open files towards `wanted` as far as the system permits, and returns the
/// resulting limit. It never lowers the limit.
uint64_t raise_open_files_limit(uint64_t wanted);
uint64_t open_files_limit();

}  // namespace kindred::config
