#pragma once

#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <thread>

namespace kindred::io {

/// The allocator keeps freed pages for about a second, which under load can amount to hundreds of
/// megabytes. This class runs a thread that releases them at once when resident memory approaches a
/// budget.
class PageReleaser {
 public:
  explicit PageReleaser(uint64_t budget_bytes);

 private:
  void run(const std::stop_token& stop);

  const uint64_t budget_bytes_;
  std::mutex mutex_;
  std::condition_variable_any stopped_;
  std::jthread thread_;
};

}  // namespace kindred::io
