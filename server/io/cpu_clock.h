#pragma once

#include <pthread.h>

#include <cstdint>
#include <ctime>

namespace kindred::io {

/// Measures the processor time of one thread, which advances only while that thread is computing.
/// Any thread may read it.
class CpuClock {
 public:
  /// `thread` must be running, in which case the call cannot fail.
  explicit CpuClock(pthread_t thread) { ::pthread_getcpuclockid(thread, &id_); }

  clockid_t id() const { return id_; }
  /// Returns 0 once the thread has ended.
  uint64_t used_us() const {
    timespec used{};
    return ::clock_gettime(id_, &used) == 0
               ? static_cast<uint64_t>(used.tv_sec * 1'000'000 + used.tv_nsec / 1000)
               : 0;
  }

 private:
  clockid_t id_ = 0;
};

}  // namespace kindred::io
