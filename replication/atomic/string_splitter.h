#pragma once

#include <array>
#include <cstdint>
#include <set>
#include <vector>

#include "replication/atomic/forwarder.h"
#include "replication/core/shard_core.h"
#include "replication/ports/key_holder.h"

namespace kindred::atomic {

/// Finds large strings that clients keep reading in part, and asks their leaders to store them in
/// chunks (docs/design/types.md). Use it only on the shard's thread.
class StringSplitter {
 public:
  /// A string is split after this many partial reads, which together cost about as much as a split.
  static constexpr uint8_t kReadsBeforeSplit = 16;

  /// The arguments must outlive the object.
  StringSplitter(core::ShardCore& core, Forwarder& forwarder)
      : core_(core), forwarder_(forwarder) {}

  /// Counts a read that had to load `state`. `flags` and `query` are those of its Operation.
  void note_read(const KeyRef& key, OpFlags flags, const State& state);
  /// Sends the requests that note_read() has prepared.
  void tick(Now now);
  bool needs_tick() const { return !due_.empty(); }

 private:
  core::ShardCore& core_;
  Forwarder& forwarder_;
  /// The partial reads since the last full read, by a hash of the version. Versions that share a
  /// counter are merely split sooner or later than others.
  std::array<uint8_t, 4096> reads_{};
  std::vector<KeyHolder> due_;
  std::set<uint64_t> splitting_;  // The hashes of the keys whose split is due or under way.
  size_t splitting_bytes_ = 0;    // The total size of those strings, until all are split.
};

}  // namespace kindred::atomic
