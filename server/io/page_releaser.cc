#include "server/io/page_releaser.h"

#include <algorithm>
#include <chrono>
#include "server/io/allocator.h"

namespace kindred::io {

PageReleaser::PageReleaser(uint64_t budget_bytes)
    : budget_bytes_(budget_bytes), thread_([this](const std::stop_token& stop) { run(stop); }) {}

void PageReleaser::run(const std::stop_token& stop) {
  constexpr uint64_t kFastestGrowthBytesPerMs = 2 << 20;
  uint64_t lowest = 0;  // The lowest resident size since pages were last released.
  std::unique_lock lock(mutex_);
  while (!stop.stop_requested()) {
    const uint64_t resident = resident_bytes();
    lowest = std::min(lowest, resident);
    // If live data alone is above the threshold, releasing again helps only after further growth.
    const uint64_t threshold = std::max(budget_bytes_ / 3 * 2, lowest + budget_bytes_ / 32);
    if (resident >= threshold) {
      purge_allocator();
      lowest = resident_bytes();
      continue;
    }
    const std::chrono::milliseconds pause(
        std::clamp<uint64_t>((threshold - resident) / kFastestGrowthBytesPerMs, 10, 10'000));
    stopped_.wait_for(lock, stop, pause, [] { return false; });
  }
}

}  // namespace kindred::io
