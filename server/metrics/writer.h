#pragma once

#include <span>
#include <string>
#include <string_view>
#include <type_traits>

#include "server/metrics/metrics.h"

namespace kindred::metrics {

/// Receives the rows of metric_table.cc. A subclass writes the parts that belong to its format.
///
/// A value may be given as a pointer to a member of WorkerMetrics or of one of its parts, which
/// stands for the sum over all workers.
class Writer {
 public:
  /// `node` must outlive the writer.
  explicit Writer(const NodeMetrics& node) : node_(node) {}
  virtual ~Writer() = default;

  /// Reports an INFO field and its metric. By default, the metric's name is that of the field with
  /// "kindred_" before it and, for a counter, "_total" after it. A field in milliseconds,
  /// microseconds or percent needs another name, because its metric is converted to the base unit.
  void counter(std::string_view name, auto value, std::string_view help,
               std::string_view metric_name = {}) {
    field_and_metric(name, value, help, metric_name, "_total");
  }
  void gauge(std::string_view name, auto value, std::string_view help,
             std::string_view metric_name = {}) {
    field_and_metric(name, value, help, metric_name, "");
  }
  /// Reports only an INFO field.
  template <typename Value>
  void field(std::string_view name, const Value& value) {
    if constexpr (std::is_convertible_v<Value, std::string_view>) {
      write_field(name, value);
    } else {
      write_field(name, std::to_string(resolve(value)));
    }
  }
  /// Reports only a metric. It is a counter if its name ends in "_total", and otherwise a gauge.
  void metric(std::string_view name, auto value, std::string_view help) {
    family(name, help);
    sample(name, "", value);
  }
  /// Begins a metric with labels, whose samples must follow before the next metric.
  void family(std::string_view name, std::string_view help, bool is_histogram = false) {
    write_family(name,
                 is_histogram               ? "histogram"
                 : name.ends_with("_total") ? "counter"
                                            : "gauge",
                 help);
  }
  /// `labels` consists of results of label(), separated by commas.
  void sample(std::string_view name, std::string_view labels, auto value) {
    write_sample(name, labels, static_cast<double>(value));
  }

 private:
  virtual void write_field(std::string_view /*name*/, std::string_view /*text*/) {}
  virtual void write_family(std::string_view /*name*/, std::string_view /*type*/,
                            std::string_view /*help*/) {}
  virtual void write_sample(std::string_view /*name*/, std::string_view /*labels*/,
                            double /*value*/) {}

  template <typename Value>
  auto resolve(Value value) const {
    if constexpr (std::is_member_pointer_v<Value>) {
      return node_.sum(value);
    } else {
      return value;
    }
  }
  void field_and_metric(std::string_view name, auto value, std::string_view help,
                        std::string_view metric_name, std::string_view suffix) {
    field(name, value);
    const double divisor = name.ends_with("_us")        ? 1e6
                           : name.ends_with("_ms")      ? 1e3
                           : name.ends_with("_percent") ? 100
                                                        : 1;
    metric(metric_name.empty() ? std::string("kindred_").append(name).append(suffix)
                               : std::string(metric_name),
           static_cast<double>(resolve(value)) / divisor, help);
  }

  const NodeMetrics& node_;
};

/// Formats a label as name="value".
std::string label(std::string_view name, std::string_view value);
std::string number_text(double value);

/// A section of INFO.
struct Section {
  std::string_view title;
  bool by_default;
  void (*write)(const NodeMetrics&, Writer&);
};
std::span<const Section> sections();

}  // namespace kindred::metrics
