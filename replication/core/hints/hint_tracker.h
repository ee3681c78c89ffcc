#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

#include "replication/causal/state.h"
#include "replication/ports/operation.h"

namespace kindred::core {

/// The size and age of one hint, used for accounting. `exists` is false if the hint does not
/// exist.
struct HintMark {
  bool exists = false;
  uint64_t bytes = 0;  // The approximate size of the hint in storage.
  /// The cluster time of the hint's newest write, from which its age is measured.
  uint64_t since_ms = 0;
};
[[nodiscard]] HintMark hint_mark(const KeyRef& hint, const State& state);

/// The reason why a hint was removed.
enum class HintRemoval : uint8_t {
  kDelivered,   // The target, or the replicas that replaced it, stored the hint.
  kSuperseded,  // A newer hint replaced it, or its key was flushed.
  /// The hint was corrupt, or it was too old and a write quorum of other replicas has its data.
  kExpired,
};

/// Hint counters. At all times, stored = delivered + superseded + expired + the pending hints.
/// Hints found at startup count as stored.
struct HintCounts {
  uint64_t stored = 0;
  uint64_t delivered = 0;
  uint64_t superseded = 0;
  uint64_t expired = 0;
};

/// A summary of the pending hints for one target node.
struct HintsOfTarget {
  NodeId target = 0;
  uint64_t count = 0;
  uint64_t bytes = 0;
  /// The cluster time of the oldest hint, rounded down to HintTracker::kAgeTickMs.
  uint64_t oldest_ms = 0;
};

/// Tracks the number, size and age of a shard's hints for each target node, without an in-memory
/// entry for each hint. It also holds the writer ids (actors) that this node uses when it
/// coordinates writes as a fallback. The class is not thread-safe.
class HintTracker {
 public:
  static constexpr uint64_t kAgeTickMs = 1024;

  /// Sets the number of ranges into which the hash slots are divided. Hints are counted per range,
  /// even if several partitions cover that range (see KeyPartitions).
  void set_slot_partitions(uint32_t count) { slot_partitions_ = count; }

  /// Records that a hint was stored, replacing the one that `before` describes.
  void stored(const KeyRef& hint, const HintMark& before, const HintMark& after);
  /// Records that a hint was erased.
  void ended(const KeyRef& hint, const HintMark& before, HintRemoval why);
  /// Records that a corrupt hint of unknown size and age was dropped.
  void damaged(const KeyRef& hint);
  /// Records that storing the hint `lost` failed, so that the earlier hint `previous` is current
  /// again.
  void reverted(const KeyRef& hint, const HintMark& lost, const HintMark& previous);

  /// Returns the writer id (actor) for new versions in this hint, or 0 if none has been assigned.
  /// The id is discarded when the hint is erased.
  ActorId actor(const KeyRef& hint) const;
  /// Assigns a writer id (actor) to a hint that is about to be stored.
  void set_actor(const KeyRef& hint, ActorId actor);
  /// Discards the hint's writer id (actor), because writes made under it may be lost. The next
  /// write gets a new id.
  void end_actor(const KeyRef& hint);

  /// Returns the nodes that have pending hints in the partition's hash slots.
  std::vector<NodeId> targets_in(uint16_t partition) const;
  /// Returns all nodes that have pending hints.
  std::vector<NodeId> targets() const;
  /// Returns, in ascending order, the hash slot ranges that have hints for `target`. Each range is
  /// identified by the lowest-numbered partition that covers it.
  std::vector<uint16_t> partitions_of(NodeId target) const;
  std::vector<HintsOfTarget> pending() const;
  uint64_t pending_count() const { return count_; }
  uint64_t pending_bytes() const { return bytes_; }
  /// Returns the cluster time of the oldest hint for `target`, or 0 if there is none.
  uint64_t oldest_ms(NodeId target) const;
  const HintCounts& counts() const { return counts_; }
  /// Returns a counter that increases whenever a hint is stored.
  uint64_t version() const { return version_; }

 private:
  struct Tally {
    uint64_t bytes = 0;
    std::map<uint16_t, uint64_t> by_partition;
    /// The number of hints written in each interval of kAgeTickMs.
    std::map<uint64_t, uint64_t> by_age;
  };
  void add(const KeyRef& hint, const HintMark& mark);
  void remove(const KeyRef& hint, const HintMark& mark);
  static std::string name_of(const KeyRef& hint);

  uint16_t slots_of(uint16_t partition) const {
    return static_cast<uint16_t>(partition % slot_partitions_);
  }

  uint32_t slot_partitions_ = kSlotCount;
  std::map<NodeId, Tally> tallies_;
  std::unordered_map<std::string, ActorId> actors_;
  HintCounts counts_;
  uint64_t count_ = 0;
  uint64_t bytes_ = 0;
  uint64_t version_ = 0;
};

}  // namespace kindred::core
