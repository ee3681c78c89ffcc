#pragma once

#include <cstdint>
#include <filesystem>

#include "server/config/config.h"

namespace kindred::config {

/// Returns the memory available to this process: the machine's RAM, or the lowest limit of its
/// cgroup and the cgroup's ancestors. `root` is the directory that contains proc/ and sys/.
uint64_t usable_memory_bytes(const std::filesystem::path& root = "/");
/// Returns maxmemory-clients in bytes for this machine, or 0 for no limit.
uint64_t client_bytes_max(const Config& config);

}  // namespace kindred::config
