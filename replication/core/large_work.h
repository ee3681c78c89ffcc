#pragma once

#include <algorithm>
#include <vector>
#include "replication/core/topology.h"
#include "replication/ports/large_ports.h"

namespace kindred::core {

/// Tracks slow work on large records, so that requests can wait for it or go to another replica
/// instead of timing out (docs/design/large-values.md).
class LargeWork {
 public:
  /// The longest time that a node should need to read or change one record. Ongoing work on a large
  /// key extends the deadlines of requests for that key, but by no more than this, because the work
  /// may be for another request.
  static constexpr uint64_t kKeyWorkUsMax = 60'000'000;

  LargeWork(const ShardConfig& config, const Topology& topology, const LargeRecordPorts& large)
      : config_(config), topology_(topology), large_(large) {}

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
    return last_progress_us != 0 ? last_progress_us + uint64_t{config_.request_timeout_ms} * 1000
                                 : 0;
  }
  uint64_t extended_deadline_us(MessageId id) const {
    return deadline_after(large_.progress_us(id));
  }
  /// Returns true if requests for a huge key should go to other replicas while this node loads it.
  /// Only the first replica in the preference list does this, so that a request still runs
  /// somewhere if all replicas are loading the key.
  bool defers_while_loading(const KeyRef& key) const {
    return !long_loads_.empty() && topology_.owners(key.partition).front() == topology_.self() &&
           topology_.replicas_up(key.partition) > 2 &&
           std::ranges::count(long_loads_, key.hash) > 0;
  }
  const std::vector<uint64_t>& long_loads() const { return long_loads_; }
  void set_loading(uint64_t key_hash, bool is_loading) {
    std::erase(long_loads_, key_hash);
    if (is_loading) {
      long_loads_.push_back(key_hash);
    }
  }

 private:
  const ShardConfig& config_;
  const Topology& topology_;
  const LargeRecordPorts& large_;
  /// The key hashes of the huge collections that the storage engine is loading.
  std::vector<uint64_t> long_loads_;
};

}  // namespace kindred::core
