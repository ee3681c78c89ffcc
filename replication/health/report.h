#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "replication/ring/ring.h"

namespace kindred::health {

enum class Lifecycle : uint8_t {
  kStarting,  // The node is loading its data or waiting for the cluster time.
  kRunning,
  kDrainRequested,  // The node is checking whether it may be drained.
  kDrained,
  kStopping,
};

/// What a node knows about its own condition.
struct Report {
  /// The generation and epoch identify the version of the node's cluster configuration.
  uint32_t generation = 0;
  uint64_t epoch = 0;
  Lifecycle lifecycle = Lifecycle::kRunning;
  bool refuses_writes = false;  // True if the disk is full, read-only or failing.
  /// The partitions whose replicas on the node do not count towards quorums yet, sorted.
  std::vector<uint16_t> bootstrapping = {};
  std::vector<NodeId> unreachable = {};  // The members that the node considers down, sorted.
  bool uses_disk_reserve = false;        // True if less than `disk-reserve` is free.

  bool is_healthy() const {
    return lifecycle == Lifecycle::kRunning && !refuses_writes && !uses_disk_reserve &&
           bootstrapping.empty();
  }
  static void fields(auto& io, auto& self) {
    io.choice(self.lifecycle, Lifecycle::kStopping);
    io(self.generation, self.epoch, self.refuses_writes, self.bootstrapping, self.unreachable,
       self.uses_disk_reserve);
    io.check(std::ranges::is_sorted(self.bootstrapping) &&
             std::ranges::is_sorted(self.unreachable));
  }
  friend bool operator==(const Report&, const Report&) = default;
};

}  // namespace kindred::health
