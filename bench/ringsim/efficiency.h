#pragma once

#include "bench/ringsim/options.h"
#include "bench/ringsim/table.h"

namespace kindred::bench {

/// Reproduces figure 8 of the Dynamo paper: each strategy's load balancing efficiency against the
/// metadata entries per node. Entries are tokens (strategies 1 and 2) and partitions (2 and 3).
/// Strategy 2 has kPartitionsPerToken partitions per token.
Table figure8(const Options& options);
inline constexpr std::uint32_t kPartitionsPerToken = 8;

/// Recommends a partition count for a growing cluster. For each count, reports the current
/// efficiency, the worst efficiency during growth and the size of the ring.
Table partitions(const Options& options);

}  // namespace kindred::bench
