#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/metrics/metrics.h"
#include "server/worker/worker_pool.h"

namespace kindred::worker {

// These functions collect a result from every worker and pass it to `done`, asynchronously
// on the main thread.

using MetricsAnswer = std::function<void(session::RingMetrics&&)>;

/// Collects the metrics for INFO and /metrics.
void collect_worker_metrics(WorkerPool& workers,
                            std::function<void(std::vector<metrics::WorkerMetrics>)> done);
/// Collects the statistics for RING STATUS, RING HINTS and RING TRANSFERS.
void sum_ring_metrics(WorkerPool& workers, const MetricsAnswer& done);
/// Runs RING REPAIR on one partition, or on all of this node's partitions if none is given.
void repair_partitions(WorkerPool& workers, std::optional<PartitionIndex> partition,
                       const MetricsAnswer& done);

/// Answers an encoded load::Query with this node's encoded load::Ranking, asynchronously on the
/// main thread. A malformed query gets no answer.
void answer_load_query(WorkerPool& workers, std::string_view request,
                       const std::function<void(std::string)>& respond);

}  // namespace kindred::worker
