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
  const ProcessBytes before = std::exchange(process_bytes_, read_process_bytes());
  if (process_bytes_.written != before.written) {
    written_us_ = now_us;
    return true;
  }
  return (is_device_active || process_bytes_.read != before.read) &&
         now_us < written_us_ + kWithoutWritesUsMax;
}

DiskActivity::ProcessBytes DiskActivity::read_process_bytes() {
  std::ifstream file("/proc/self/io");
  ProcessBytes bytes;
  uint64_t value = 0;
  for (std::string name; file >> name >> value;) {
    if (name == "read_bytes:") {
      bytes.read = value;
    } else if (name == "write_bytes:") {
      bytes.written = value;
    }
  }
  return bytes;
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
