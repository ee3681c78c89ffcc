#pragma once

#include <cstdint>

namespace kindred::metrics {

/// The memory and CPU usage of this process, and the machine's memory size.
struct ProcessMetrics {
  uint64_t used_bytes = 0;    // Allocated memory, as reported by the allocator.
  uint64_t active_bytes = 0;  // The size of the pages that contain allocations.
  uint64_t held_bytes = 0;    // Memory that the allocator has obtained from the system.
  uint64_t resident_bytes = 0;
  uint64_t resident_peak_bytes = 0;
  uint64_t machine_bytes = 0;
  uint64_t user_cpu_us = 0;
  uint64_t system_cpu_us = 0;
  uint64_t thread_user_cpu_us = 0;  // The CPU time of the calling thread.
  uint64_t thread_system_cpu_us = 0;
};

ProcessMetrics process_metrics();

}  // namespace kindred::metrics
