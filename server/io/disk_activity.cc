#include "server/io/disk_activity.h"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <array>
#include <fstream>
#include <utility>

namespace kindred::io {

DiskActivity::DiskActivity(const std::string& directory) {
  if (struct stat found{}; ::stat(directory.c_str(), &found) == 0) {
    device_path_ = "/sys/dev/block/" + std::to_string(major(found.st_dev)) + ":" +
                   std::to_string(minor(found.st_dev)) + "/stat";
  }
}

bool DiskActivity::sample(uint64_t now_us) {
  const bool is_device_active = sample_device();
  if (sample_process()) {
    process_active_us_ = now_us;
    return true;
  }
  return is_device_active && now_us < process_active_us_ + kDeviceOnlyUsMax;
}

bool DiskActivity::sample_process() {
  std::ifstream file("/proc/self/io");
  uint64_t bytes = 0;
  uint64_t value = 0;
  for (std::string name; file >> name >> value;) {
    bytes += name == "read_bytes:" || name == "write_bytes:" ? value : 0;
  }
  return std::exchange(process_bytes_, bytes) != bytes;
}

// The kernel's Documentation/block/stat.rst describes the fields.
bool DiskActivity::sample_device() {
  enum Field { kReads = 0, kWrites = 4, kInFlight = 8, kDiscards = 11, kFields };
  std::ifstream file(device_path_);
  std::array<uint64_t, kFields> fields{};
  for (uint64_t& field : fields) {
    file >> field;
  }
  const uint64_t requests = fields[kReads] + fields[kWrites] + fields[kDiscards];
  return std::exchange(device_requests_, requests) != requests && fields[kInFlight] != 0;
}

}  // namespace kindred::io
