#include "server/metrics/process_metrics.h"

#include <malloc.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>

namespace kindred {

namespace {

uint64_t page_bytes() {
  return static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

uint64_t resident_bytes() {
  std::ifstream stream("/proc/self/statm");
  uint64_t total = 0;
  uint64_t resident = 0;
  stream >> total >> resident;
  return resident * page_bytes();
}

uint64_t microseconds(const timeval& time) {
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000 + static_cast<uint64_t>(time.tv_usec);
}

}  // namespace

ProcessMetrics process_metrics(uint64_t mapped_bytes) {
  const struct mallinfo2 heap = ::mallinfo2();
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  ProcessMetrics metrics_snapshot;
  metrics_snapshot.used_bytes = heap.uordblks + heap.hblkhd + mapped_bytes;
  metrics_snapshot.resident_bytes = resident_bytes();
  metrics_snapshot.resident_peak_bytes =
      std::max(metrics_snapshot.resident_bytes, static_cast<uint64_t>(usage.ru_maxrss) * 1024);
  metrics_snapshot.machine_bytes = static_cast<uint64_t>(::sysconf(_SC_PHYS_PAGES)) * page_bytes();
  metrics_snapshot.user_cpu_us = microseconds(usage.ru_utime);
  metrics_snapshot.system_cpu_us = microseconds(usage.ru_stime);
  metrics_snapshot.held_bytes = heap.arena + heap.hblkhd + mapped_bytes;
  ::getrusage(RUSAGE_THREAD, &usage);
  metrics_snapshot.thread_user_cpu_us = microseconds(usage.ru_utime);
  metrics_snapshot.thread_system_cpu_us = microseconds(usage.ru_stime);
  return metrics_snapshot;
}

}  // namespace kindred
