#pragma once

#include <chrono>
#include <cstdint>

namespace kindred {

/// Tells whether a worker is busy with reads, and writes little. One thread, the worker's.
class ReadShare {
 public:
  using Clock = std::chrono::steady_clock;

  /// It is decided so often at most, by what was seen meanwhile.
  static constexpr std::chrono::milliseconds kPeriod{50};
  static constexpr uint64_t kReadsPerMsMin = 10;
  static constexpr uint64_t kReadsPerWriteMin = 16;

  void note_read() { ++reads_; }
  void note_writes(uint64_t count, Clock::time_point now) {
    writes_ += count;
    const auto period = std::chrono::duration_cast<std::chrono::milliseconds>(now - began_);
    if (period >= kPeriod) {
      is_high_ = reads_ >= kReadsPerMsMin * static_cast<uint64_t>(period.count()) &&
                 reads_ >= kReadsPerWriteMin * writes_;
      reads_ = writes_ = 0;
      began_ = now;
    }
  }
  /// As of the last note_writes().
  bool is_high() const { return is_high_; }

 private:
  Clock::time_point began_;
  uint64_t reads_ = 0;
  uint64_t writes_ = 0;
  bool is_high_ = false;
};

}  // namespace kindred
