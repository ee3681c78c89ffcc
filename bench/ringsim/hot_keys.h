#pragma once

#include "bench/ringsim/options.h"
#include "bench/ringsim/table.h"

namespace kindred::bench {

/// Reports the busiest node's load relative to the average, for several Zipf exponents. The key of
/// rank r gets 1/r^exponent of the first key's requests. Compares reads at the first replica, reads
/// spread over all replicas, and placement by random tokens.
Table hot_keys(const Options& options);

}  // namespace kindred::bench
