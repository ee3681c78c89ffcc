#pragma once

#include <cstdint>
#include <string>

namespace kindred::io {

/// Tells a slow disk from a hung one by the kernel's I/O counters. It works with any storage
/// engine. Only the constructor accesses the disk. Counters that are not available show no
/// activity.
class DiskActivity {
 public:
  /// Watches this process and the block device that holds `directory`.
  explicit DiskActivity(const std::string& directory);

  /// Returns true if, since the previous call, this process has read or written file data, or the
  /// device has completed requests and has more in progress. The latter covers a single long fsync.
  [[nodiscard]] bool sample(uint64_t now_us);

 private:
  /// Reads and other processes may continue while this process's writes hang, so their activity
  /// counts for at most this long after its last write.
  static constexpr uint64_t kWithoutWritesUsMax = 10'000'000;

  struct ProcessBytes {
    uint64_t read = 0;
    uint64_t written = 0;
  };

  static ProcessBytes read_process_bytes();
  bool sample_device();

  std::string device_path_;
  ProcessBytes process_bytes_;
  uint64_t written_us_ = 0;
  uint64_t device_requests_ = 0;
};

}  // namespace kindred::io
