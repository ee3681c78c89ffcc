#include "server/config/resources.h"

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

#include "replication/base/text.h"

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

uint64_t open_files_limit() {
  return static_cast<uint64_t>(::sysconf(_SC_OPEN_MAX));
}

/// Raises the limit on open files towards `wanted` as far as the system permits, and returns the
/// resulting limit. It never lowers the limit.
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

constexpr uint64_t kMiB = uint64_t{1} << 20;
/// The memory for the program's code, thread stacks and allocator metadata.
constexpr uint64_t kProgramBytes = 32 * kMiB;
/// The write buffer and RocksDB each hold up to this many tables during a flush.
constexpr uint64_t kTablesPerBuffer = 3;

struct MemoryShare {
  std::string_view name;
  uint64_t MemoryPlan::*part;
  uint64_t percent;
  uint64_t bytes_max = UINT64_MAX;  // Any excess goes to the page cache of large collections.
};

/// The shares of the budget after kProgramBytes. The other quarter is for client buffers.
constexpr MemoryShare kMemoryShares[] = {
    {"write_buffer", &MemoryPlan::write_buffer, 6, 192 * kMiB},
    {"read_cache", &MemoryPlan::read_cache, 5, 128 * kMiB},
    {"memtables", &MemoryPlan::memtables, 15, 192 * kMiB},
    {"block_cache", &MemoryPlan::block_cache, 12},
    {"merkle_trees", &MemoryPlan::merkle_trees, 3, 64 * kMiB},
    {"expiry_index", &MemoryPlan::expiry_index, 2},
    {"requests", &MemoryPlan::requests, 2},
    {"storage_queue", &MemoryPlan::storage_queue, 10, 256 * kMiB},
    {"peer_queues", &MemoryPlan::peer_queues, 8, 2048 * kMiB},
    {"collections", &MemoryPlan::collections, 12},
};

MemoryPlan divide_budget(const Config& config) {
  MemoryPlan plan;
  // A cgroup's limit also covers the page cache and socket buffers, which get the last quarter.
  plan.budget = config.memory_budget_bytes != 0
                    ? config.memory_budget_bytes
                    : std::max(usable_memory_bytes() / 4 * 3, 2 * kProgramBytes);
  for (const MemoryShare& share : kMemoryShares) {
    const uint64_t bytes = (plan.budget - kProgramBytes) / 100 * share.percent;
    const uint64_t used = std::min(bytes, share.bytes_max);
    plan.*share.part += used;
    plan.collections += bytes - used;
  }
  return plan;
}

/// Returns an explicit engine setting. The engine reports a malformed one when it is opened.
uint64_t engine_number(const Config& config, std::string_view name, uint64_t otherwise) {
  std::optional<uint64_t> number;
  for (const auto& [given, value] : config.engine_settings) {
    if (given == name) {
      number = parse_number(value);
    }
  }
  return number.value_or(otherwise);
}

uint64_t full_reserve(uint64_t disk_bytes) {
  return std::min(disk_bytes / 5, 4096 * kMiB);
}

/// Returns the reserve into which queued writes, logs and compactions must fit. An unknown disk
/// counts as large.
uint64_t planned_reserve(const Config& config) {
  std::error_code unknown;
  const uint64_t derived = full_reserve(std::filesystem::space(config.dir, unknown).capacity);
  return std::clamp(std::max(config.disk_reserve_bytes, derived), 4 * kMiB, kMiB << 20);
}

uint64_t engine_files(const Config& config, uint64_t files_limit) {
  return config.storage_engine != "rocksdb"
             ? 0
             : engine_number(config, "open-files-max",
                             std::clamp<uint64_t>(files_limit / 4, 64, 512));
}

/// Returns the number of descriptors that are not available to clients.
uint64_t own_descriptors(const Config& config, uint64_t files_limit) {
  constexpr uint64_t kListenersAndLogs = 32;
  constexpr uint64_t kPerWorker = 8;
  constexpr uint64_t kPeerLinksMax = 2048;    // The largest cluster has two links to each member.
  constexpr uint64_t kAdminSocketsMax = 256;  // HTTP connections and the console's sessions.
  const bool has_admin = config.admin_port != 0 || config.admin_tls_port != 0;
  return kListenersAndLogs + (has_admin ? std::min(files_limit / 16, kAdminSocketsMax) : 0) +
         kPerWorker * worker_count(config, usable_cores(), /*has_storage_threads=*/false) +
         engine_files(config, files_limit) + std::min(files_limit / 8, kPeerLinksMax);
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

std::vector<std::pair<std::string_view, uint64_t>> MemoryPlan::parts() const {
  std::vector<std::pair<std::string_view, uint64_t>> all;
  for (const MemoryShare& share : kMemoryShares) {
    all.emplace_back(share.name, this->*share.part);
  }
  return all;
}

MemoryPlan memory_plan(const Config& config) {
  MemoryPlan plan = divide_budget(config);
  const ClientMemoryDirective& clients = config.client_memory;
  plan.clients = clients.percent != 0 ? plan.budget / 100 * clients.percent : clients.bytes;
  plan.one_request = config.request_memory_limit_bytes != 0 ? config.request_memory_limit_bytes
                                                            : std::min(plan.budget / 4, 512 * kMiB);
  if (config.storage_engine != "memory" && config.storage_engine != "redis") {
    plan.storage_queue = std::min(plan.storage_queue, planned_reserve(config) / 16);
  }
  if (config.storage_engine != "rocksdb") {
    plan.write_buffer = plan.read_cache = plan.memtables = plan.block_cache = 0;
    return plan;
  }
  plan.write_buffer = kTablesPerBuffer *
                      engine_number(config, "buffer-bytes", plan.write_buffer / kTablesPerBuffer);
  plan.read_cache = engine_number(config, "read-cache-bytes", plan.read_cache);
  plan.memtables = engine_number(config, "write-buffers-max", kTablesPerBuffer) *
                   engine_number(config, "write-buffer-bytes", plan.memtables / kTablesPerBuffer);
  plan.block_cache = engine_number(config, "block-cache-bytes", plan.block_cache);
  return plan;
}

std::vector<std::pair<std::string, std::string>> engine_settings(const Config& config) {
  if (config.storage_engine != "rocksdb") {
    return config.engine_settings;
  }
  const MemoryPlan plan = divide_budget(config);
  const uint64_t reserve = planned_reserve(config);
  const auto table_bytes = [reserve](uint64_t memory) {
    return std::to_string(std::min(memory / kTablesPerBuffer, std::max(reserve / 64, kMiB / 4)));
  };
  std::vector<std::pair<std::string, std::string>> settings = {
      {"compaction-bytes-max", std::to_string(reserve / 4)},
      {"buffer-bytes", table_bytes(plan.write_buffer)},
      {"read-cache-bytes", std::to_string(plan.read_cache)},
      {"write-buffer-bytes", table_bytes(plan.memtables)},
      {"block-cache-bytes", std::to_string(std::min(plan.block_cache, kMiB << 20))},
      // Each compaction and scan holds one value from every table file that it merges.
      {"file-value-bytes", std::to_string(std::clamp(plan.budget / 1024, kMiB / 4, kMiB))},
      {"open-files-max", std::to_string(engine_files(config, open_files_limit()))},
      {"background-jobs-max", std::to_string(std::clamp(usable_cores() / 4, 2U, 8U))},
  };
  settings.insert(settings.end(), config.engine_settings.begin(), config.engine_settings.end());
  return settings;
}

// A compaction never needs more than a second copy of the data.
uint64_t disk_reserve(const Config& config, uint64_t disk_bytes, uint64_t data_bytes) {
  return config.disk_reserve_bytes != 0
             ? config.disk_reserve_bytes
             : std::min(full_reserve(disk_bytes), data_bytes + 256 * kMiB);
}

uint8_t worker_count(const Config& config, uint32_t cores, bool has_storage_threads) {
  constexpr uint64_t kWorkersMax = 64;
  constexpr uint64_t kBudgetPerWorker = 128 * kMiB;
  const uint64_t derived = std::min<uint64_t>(has_storage_threads ? cores * 3 / 4 : cores,
                                              divide_budget(config).budget / kBudgetPerWorker);
  return static_cast<uint8_t>(
      std::clamp<uint64_t>(config.workers != 0 ? config.workers : derived, 1, kWorkersMax));
}

ClientCapacity reserve_descriptors(const Config& config) {
  const uint64_t wanted = config.maxclients + own_descriptors(config, UINT64_MAX);
  const uint64_t limit = raise_open_files_limit(wanted);
  const uint64_t own = own_descriptors(config, limit);
  if (config.maxclients + own <= limit) {
    return {config.maxclients, ""};
  }
  return {static_cast<uint32_t>(limit - std::min(limit, own)),
          "the process may open only " + std::to_string(limit) + " files, and the node needs " +
              std::to_string(own) + " for storage and peer links. For maxclients " +
              std::to_string(config.maxclients) +
              ", raise 'ulimit -n' (LimitNOFILE in systemd) to " + std::to_string(wanted)};
}

}  // namespace kindred::config
