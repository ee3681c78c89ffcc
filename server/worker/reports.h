#pragma once

#include <functional>
#include <optional>

#include "server/metrics/metrics.h"
#include "server/worker/worker_pool.h"

namespace kindred::worker {

// These functions collect a result from every worker and call `done` with the total, asynchronously
// on the main thread.

using MetricsAnswer = std::function<void(session::RingMetrics&&)>;

/// Collects the metrics for INFO and /metrics.
void sum_worker_metrics(WorkerPool& workers,
                        const std::function<void(const metrics::WorkerMetrics&)>& done);
/// Collects the statistics for RING STATUS, RING HINTS and RING TRANSFERS.
void sum_ring_metrics(WorkerPool& workers, const MetricsAnswer& done);
/// Runs RING REPAIR on one partition, or on all of this node's partitions if none is given.
void repair_partitions(WorkerPool& workers, std::optional<PartitionIndex> partition,
                       const MetricsAnswer& done);

}  // namespace kindred::worker
