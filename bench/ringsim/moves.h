#pragma once

#include "bench/ringsim/options.h"
#include "bench/ringsim/table.h"

namespace kindred::bench {

/// Reports the cost of one join and one leave under each strategy: the replicas moved, the minimum
/// for an even share, the resulting balance, the numbers of sending and receiving nodes, and the
/// ranges that must be rescanned because a token splits them.
Table moves(const Options& options);

}  // namespace kindred::bench
