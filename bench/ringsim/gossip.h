#pragma once

#include "bench/ringsim/options.h"
#include "bench/ringsim/table.h"

namespace kindred::bench {

/// Runs the server's SWIM implementation at several cluster sizes, or only at --nodes. Measures
/// idle traffic, how fast an update spreads, and how fast all nodes detect a hang, a crash, a
/// network partition and its end. Times are in virtual milliseconds.
Table gossip(const Options& options);

}  // namespace kindred::bench
