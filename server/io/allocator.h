// Statistics and controls of jemalloc. Tests and sanitizer builds run without jemalloc, in which
// case the statistics are 0 and the controls do nothing.
#pragma once

#include <cstdint>
#include <string>

#include "server/io/background_thread.h"

namespace kindred::io {

struct AllocatorStats {
  uint64_t allocated_bytes = 0;  // The size of all live allocations.
  uint64_t active_bytes = 0;     // The size of the pages that contain live allocations.
  uint64_t resident_bytes = 0;   // Also counts metadata, and freed pages not yet released.
};

/// Applies the settings that `malloc_conf` in main.cc cannot express. Call it once at startup.
void configure_allocator();
/// Returns a name such as "jemalloc-5.3.0", or "libc".
std::string allocator_name();
AllocatorStats allocator_stats();
/// Returns the text for MEMORY MALLOC-STATS.
std::string allocator_report();
/// Returns all unused pages to the operating system at once.
void purge_allocator();
/// Returns the process's resident memory, whichever allocator it uses.
uint64_t resident_bytes();

/// The allocator keeps freed pages for about a second, which under load can amount to hundreds of
/// megabytes. This class runs a thread that releases them at once when resident memory approaches a
/// budget.
class PageReleaser {
 public:
  explicit PageReleaser(uint64_t budget_bytes);

 private:
  void check();

  const uint64_t budget_bytes_;
  uint64_t lowest_ = 0;  // The lowest resident size since pages were last released.
  BackgroundThread thread_;
};

}  // namespace kindred::io
