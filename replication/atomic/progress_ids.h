#pragma once

#include <cstdint>

// Reserved ids for reporting progress on slow work to all nodes. They are passed to
// LargeRecordPorts::progress_us() in place of a key hash, and never collide with a message id.
namespace kindred::atomic {

/// Returns the id under which progress on a group's large log entries is reported. Groups
/// with the same hash slots share an id, so pass the result of KeyPartitions::first_layer().
constexpr uint64_t log_progress_id(uint32_t group) {
  return (uint64_t{1} << 63) | group;
}

/// The id under which progress on any record of 16 MB or more is reported. Such records slow nodes
/// down, so timeouts are extended meanwhile.
inline constexpr uint64_t kVeryLargeProgressId = log_progress_id(UINT32_MAX);

/// The id under which a node reports that it is busy. See core::BusyNodes.
inline constexpr uint64_t kBusyProgressId = log_progress_id(UINT32_MAX - 1);

}  // namespace kindred::atomic
