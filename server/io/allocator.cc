#include "server/io/allocator.h"

#include <jemalloc/jemalloc.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <string_view>

// As weak symbols, these functions are null in a program that is not linked with jemalloc.
#pragma weak mallctl
#pragma weak malloc_stats_print

namespace kindred::io {

namespace {

/// Reads a jemalloc control, or returns zero if it is unavailable.
template <typename T>
T read_mallctl(const char* name) {
  T value{};
  size_t size = sizeof value;
  return mallctl != nullptr && mallctl(name, &value, &size, nullptr, 0) == 0 ? value : T{};
}

template <typename T>
void write_mallctl(const char* name, T value) {
  if (mallctl != nullptr) {
    mallctl(name, nullptr, nullptr, &value, sizeof value);
  }
}

}  // namespace

void configure_allocator() {
  // jemalloc 5.3 ignores the oversize_threshold option for its first arena, whose threads would
  // therefore still release large blocks inside free().
  write_mallctl("arena.0.oversize_threshold", size_t{SIZE_MAX});
  // The background thread does not survive the fork() of a daemon.
  write_mallctl("background_thread", read_mallctl<bool>("opt.background_thread"));
}

std::string allocator_name() {
  const char* const version = read_mallctl<const char*>("version");
  if (version == nullptr) {
    return "libc";
  }
  const std::string_view text = version;
  return std::string("jemalloc-").append(text.substr(0, text.find('-')));
}

AllocatorStats allocator_stats() {
  write_mallctl("epoch", uint64_t{1});  // Refreshes jemalloc's cached statistics.
  return {.allocated_bytes = read_mallctl<size_t>("stats.allocated"),
          .active_bytes = read_mallctl<size_t>("stats.active"),
          .resident_bytes = read_mallctl<size_t>("stats.resident")};
}

std::string allocator_report() {
  if (malloc_stats_print == nullptr) {
    return "Stats not supported for the current allocator";
  }
  std::string report;
  malloc_stats_print(
      [](void* out, const char* text) { static_cast<std::string*>(out)->append(text); }, &report,
      nullptr);
  return report;
}

uint64_t resident_bytes() {
  std::ifstream stream("/proc/self/statm");
  uint64_t total = 0;
  uint64_t resident = 0;
  stream >> total >> resident;
  return resident * static_cast<uint64_t>(::sysconf(_SC_PAGESIZE));
}

void purge_allocator() {
  if (mallctl != nullptr) {
    const std::string name = "arena." + std::to_string(MALLCTL_ARENAS_ALL) + ".purge";
    mallctl(name.c_str(), nullptr, nullptr, nullptr, 0);
  }
}

PageReleaser::PageReleaser(uint64_t budget_bytes) : budget_bytes_(budget_bytes) {
  thread_.post([this] { check(); });
}

void PageReleaser::check() {
  constexpr uint64_t kFastestGrowthBytesPerMs = 2 << 20;
  const uint64_t resident = resident_bytes();
  lowest_ = std::min(lowest_, resident);
  // If live data alone is above the threshold, releasing again helps only after further growth.
  const uint64_t threshold = std::max(budget_bytes_ / 3 * 2, lowest_ + budget_bytes_ / 32);
  uint64_t pause_ms = 0;
  if (resident >= threshold) {
    purge_allocator();
    lowest_ = resident_bytes();
  } else {
    pause_ms = std::clamp<uint64_t>((threshold - resident) / kFastestGrowthBytesPerMs, 10, 10'000);
  }
  thread_.post_at(BackgroundThread::Clock::now() + std::chrono::milliseconds(pause_ms),
                  [this] { check(); });
}

}  // namespace kindred::io
