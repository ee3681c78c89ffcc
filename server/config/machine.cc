#include "server/config/machine.h"

#include <sched.h>
#include <sys/resource.h>
#include <unistd.h>
#include <algorithm>
#include <boost/algorithm/string/replace.hpp>
#include <fstream>
#include <iterator>
#include <optional>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace kindred::config {

namespace {

bool has_controller(const std::string& list, const std::string& controller) {
  return ("," + list + ",").find("," + controller + ",") != std::string::npos;
}

/// Returns the process's cgroup for a v1 controller, or its v2 cgroup if `controller` is empty.
std::optional<std::filesystem::path> own_cgroup(const std::filesystem::path& root,
                                                const std::string& controller) {
  std::ifstream stream(root / "proc/self/cgroup");
  // Lines look like "0::/path" or "4:cpu,cpuacct:/path".
  for (std::string id, list, group; std::getline(stream, id, ':') &&
                                    std::getline(stream, list, ':') &&
                                    std::getline(stream, group);) {
    if (has_controller(list, controller)) {
      return group;
    }
  }
  return std::nullopt;
}

/// Returns the directories of the process's cgroups and their visible ancestors. A container
/// usually has only a subtree of the hierarchy mounted.
std::vector<std::filesystem::path> cgroup_directories(const std::filesystem::path& root,
                                                      const std::string& controller) {
  std::vector<std::filesystem::path> directories;
  std::ifstream stream(root / "proc/self/mountinfo");
  for (std::string line; std::getline(stream, line);) {
    // The fields are: ID PARENT DEVICE SUBTREE MOUNT-POINT ... - TYPE SOURCE OPTIONS.
    std::istringstream words(line);
    std::vector<std::string> fields(std::istream_iterator<std::string>(words), {});
    const std::string type = fields.size() >= 10 ? fields[fields.size() - 3] : "";
    const bool is_v1 = type == "cgroup" && has_controller(fields.back(), controller);
    const auto group =
        is_v1 || type == "cgroup2" ? own_cgroup(root, is_v1 ? controller : "") : std::nullopt;
    if (!group) {
      continue;
    }
    for (std::string& field : fields) {
      boost::algorithm::replace_all(field, "\\040", " ");
      boost::algorithm::replace_all(field, "\\134", "\\");
    }
    directories.push_back(root / std::filesystem::path(fields[4]).relative_path());
    for (const std::filesystem::path& part : group->lexically_relative(fields[3])) {
      if (part == "..") {
        break;
      }
      directories.push_back(directories.back() / part);
    }
  }
  return directories;
}

/// Reads a limit. A missing file, "max" and -1 all mean no limit, and yield UINT64_MAX.
uint64_t read_limit(std::istream& stream) {
  int64_t limit = 0;
  return stream >> limit && limit > 0 ? static_cast<uint64_t>(limit) : UINT64_MAX;
}

uint64_t read_cores(std::istream& quota, std::istream& period) {
  const uint64_t quota_us = read_limit(quota);
  const uint64_t period_us = read_limit(period);
  return std::max(quota_us, period_us) == UINT64_MAX ? UINT64_MAX : (quota_us - 1) / period_us + 1;
}

}  // namespace

uint64_t usable_memory_bytes(const std::filesystem::path& root) {
  uint64_t usable = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                    static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
  for (const std::filesystem::path& directory : cgroup_directories(root, "memory")) {
    for (const char* name : {"memory.max", "memory.high", "memory.limit_in_bytes"}) {
      std::ifstream stream(directory / name);
      usable = std::min(usable, read_limit(stream));
    }
  }
  return usable;
}

uint64_t cpu_quota_cores(const std::filesystem::path& root) {
  uint64_t cores = UINT64_MAX;
  for (const std::filesystem::path& directory : cgroup_directories(root, "cpu")) {
    std::ifstream both(directory / "cpu.max");
    std::ifstream quota(directory / "cpu.cfs_quota_us");
    std::ifstream period(directory / "cpu.cfs_period_us");
    cores = std::min({cores, read_cores(both, both), read_cores(quota, period)});
  }
  return cores;
}

uint32_t usable_cores() {
  cpu_set_t allowed;
  const uint32_t cores = ::sched_getaffinity(0, sizeof allowed, &allowed) == 0
                             ? static_cast<uint32_t>(CPU_COUNT(&allowed))
                             : std::thread::hardware_concurrency();
  return static_cast<uint32_t>(std::clamp<uint64_t>(cores, 1, cpu_quota_cores()));
}

uint64_t raise_open_files_limit(uint64_t wanted) {
  rlimit current{};
  if (::getrlimit(RLIMIT_NOFILE, &current) == 0 && current.rlim_cur < wanted) {
    // Only a privileged process may raise the hard limit.
    const rlimit raised{wanted, std::max<rlim_t>(wanted, current.rlim_max)};
    if (::setrlimit(RLIMIT_NOFILE, &raised) != 0) {
      current.rlim_cur = current.rlim_max;
      ::setrlimit(RLIMIT_NOFILE, &current);
    }
  }
  return open_files_limit();
}

uint64_t open_files_limit() {
  return static_cast<uint64_t>(::sysconf(_SC_OPEN_MAX));
}

}  // namespace kindred::config
