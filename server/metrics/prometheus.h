#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "server/metrics/metrics.h"
#include "server/metrics/process_metrics.h"

namespace kindred::metrics {

/// The values from which the /metrics page is built.
struct MetricInputs {
  const NodeMetrics& node;
  ProcessMetrics process;
};

/// Describes a Prometheus metric without labels.
struct MetricSpec {
  enum class Kind : uint8_t { kCounter, kGauge };
  std::string_view name;  // Names use base units, and counter names end in _total.
  Kind kind;
  std::string_view info;  // The INFO field that reports the same value.
  std::string_view help;
  double (*value)(const MetricInputs& metrics);
};
std::span<const MetricSpec> metric_table();

/// Formats all metrics, with and without labels, in the Prometheus text format 0.0.4.
std::string metrics_text(const NodeMetrics& metrics);

}  // namespace kindred::metrics
