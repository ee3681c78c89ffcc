#include "server/config/machine_memory.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <string_view>

namespace kindred::config {

namespace {

/// Reads a cgroup memory limit. An unlimited cgroup reports "max" (v2) or a huge number (v1).
uint64_t limit_in(const std::filesystem::path& file) {
  std::ifstream stream(file);
  uint64_t bytes = 0;
  return stream >> bytes ? bytes : UINT64_MAX;
}

/// Returns the lowest memory limit of the cgroup `group` and its ancestors, up to the mount point
/// `top`. Inside a container, the directory of `group` may not exist, and `top` itself holds the
/// container's limit.
uint64_t least_limit(const std::filesystem::path& top, std::string_view group,
                     const char* file_name) {
  uint64_t least = limit_in(top / file_name);
  std::filesystem::path below = top;
  for (const std::filesystem::path& part : std::filesystem::path(group).relative_path()) {
    below /= part;
    least = std::min(least, limit_in(below / file_name));
  }
  return least;
}

}  // namespace

uint64_t usable_memory_bytes(const std::filesystem::path& root) {
  uint64_t usable = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                    static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  const std::filesystem::path groups = root / "sys/fs/cgroup";
  std::ifstream stream(root / "proc/self/cgroup");
  std::string line;  // Lines look like "0::/path" or "4:memory:/path".
  while (std::getline(stream, line)) {
    const size_t first = line.find(':');
    const size_t second = line.find(':', first + 1);
    if (first == std::string::npos || second == std::string::npos) {
      continue;
    }
    const std::string_view controllers =
        std::string_view(line).substr(first + 1, second - first - 1);
    const std::string_view group = std::string_view(line).substr(second + 1);
    if (controllers.empty()) {
      usable = std::min(usable, least_limit(groups, group, "memory.max"));
    } else if (("," + std::string(controllers) + ",").find(",memory,") != std::string::npos) {
      usable = std::min(usable, least_limit(groups / "memory", group, "memory.limit_in_bytes"));
    }
  }
  return usable;
}

uint64_t client_bytes_max(const Config& config) {
  const ClientMemoryDirective& limit = config.client_memory;
  return limit.percent != 0 ? usable_memory_bytes() / 100 * limit.percent : limit.bytes;
}

}  // namespace kindred::config
