#include "server/metrics/process_metrics.h"

#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>

#include "server/io/allocator.h"

namespace kindred::metrics {

namespace {

uint64_t page_bytes() {
  return static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

uint64_t microseconds(const timeval& time) {
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000 + static_cast<uint64_t>(time.tv_usec);
}

}  // namespace

ProcessMetrics process_metrics() {
  const io::AllocatorStats heap = io::allocator_stats();
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  ProcessMetrics metrics;
  metrics.used_bytes = heap.allocated_bytes;
  metrics.resident_bytes = io::resident_bytes();
  metrics.resident_peak_bytes =
      std::max(metrics.resident_bytes, static_cast<uint64_t>(usage.ru_maxrss) * 1024);
  metrics.machine_bytes = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) * page_bytes();
  metrics.user_cpu_us = microseconds(usage.ru_utime);
  metrics.system_cpu_us = microseconds(usage.ru_stime);
  metrics.held_bytes = heap.resident_bytes;
  metrics.active_bytes = heap.active_bytes;
  ::getrusage(RUSAGE_THREAD, &usage);
  metrics.thread_user_cpu_us = microseconds(usage.ru_utime);
  metrics.thread_system_cpu_us = microseconds(usage.ru_stime);
  return metrics;
}

}  // namespace kindred::metrics
