#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "tests/sim/checkers/linearizability.h"
#include "tests/sim/world/cluster.h"

namespace kindred::sim {

/// How a blocking command has ended.
struct BlockingResult {
  Call call;  // The times of its last request.
  /// False if that request certainly had no effect and read nothing.
  bool has_run = false;
  std::vector<std::string> items;  // What it has popped.
  /// The time from when the leader first parked it until its node asked to stop, or until it was
  /// served. Both are 0 if it never waited.
  uint64_t blocked_from_us = 0;
  uint64_t blocked_until_us = 0;
};

/// Runs a program with Program::blocks as a session runs BLPOP (docs/design/blocking.md), until it
/// is served, fails, times out or is cancelled.
void run_blocking(SimCluster& cluster, Prng& prng, uint32_t client, Number node, Request request,
                  uint8_t type, std::function<void(const BlockingResult&)> done);

}  // namespace kindred::sim
