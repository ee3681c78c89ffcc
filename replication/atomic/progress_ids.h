#pragma once

#include <cstdint>

// These ids take the place of a key hash in LargeRecordPorts::progress_us(), so all nodes learn of
// the progress. No message has such an id.
namespace kindred {

/// Stands for the large log entries of a partition. `partition` is that of the first layer.
constexpr uint64_t log_progress_id(uint32_t partition) {
  return (uint64_t{1} << 63) | partition;
}

/// Stands for all records of 16 MB or more. Nodes respond less promptly while they handle one.
inline constexpr uint64_t kVeryLargeProgressId = log_progress_id(UINT32_MAX);

}  // namespace kindred
