#pragma once

#include <algorithm>
#include <vector>
#include "replication/core/topology.h"
#include "replication/ports/large_ports.h"

namespace kindred::core {

/// Tracks slow work on large records, so that requests can wait for it instead of timing out
/// (docs/design/runtime.md).
class LargeWork {
 public:
  /// The longest time that a node should need to read or change one record. Ongoing work on a large
  /// key extends the deadlines of requests for that key, but by no more than this, because the work
  /// may be for another request.
  static constexpr uint64_t kKeyWorkUsMax = 60'000'000;

  LargeWork(const Topology& topology, const LargeRecordPorts& large)
      : topology_(topology), large_(large) {}

  /// Returns when work on a large record last made progress for the message `id` or for the key, or
  /// 0 if not recently. Callers use this to extend deadlines. The time reported for the key is
  /// capped at `key_until_us`.
  uint64_t progress_us(MessageId id, uint64_t key_hash, uint64_t key_until_us) const {
    return std::max(large_.progress_us(id), std::min(large_.progress_us(key_hash), key_until_us));
  }
  /// Like progress_us(), for a range read. Work on any large key counts, because that key may be in
  /// the requested range.
  uint64_t page_progress_us(MessageId id, uint64_t asked_us) const {
    return progress_us(id, LargeRecordPorts::kAnyKey, asked_us + kKeyWorkUsMax);
  }
  /// Returns the deadline one request timeout after the given time of progress, or 0 if that time
  /// is 0.
  uint64_t deadline_after(uint64_t last_progress_us) const {
    return last_progress_us != 0 ? last_progress_us + topology_.request_timeout_us() : 0;
  }
  uint64_t extended_deadline_us(MessageId id) const {
    return deadline_after(large_.progress_us(id));
  }

 private:
  const Topology& topology_;
  const LargeRecordPorts& large_;
};

}  // namespace kindred::core
