#include "server/metrics/prometheus.h"

#include <cmath>
#include <cstdio>
#include <iterator>

namespace kindred::metrics {

namespace {

std::string number_text(double value) {
  char text[32];
  const bool is_integer = std::nearbyint(value) == value && std::abs(value) < 1e15;
  std::snprintf(text, sizeof text, is_integer ? "%.0f" : "%.9g", value);
  return text;
}

/// Quotes and escapes a label value.
std::string quoted(std::string_view value) {
  std::string out = "\"";
  for (const char c : value) {
    if (c == '\n') {
      out += "\\n";
      continue;
    }
    if (c == '\\' || c == '"') {
      out += '\\';
    }
    out += c;
  }
  return out + '"';
}

void head(std::string_view name, std::string_view type, std::string_view help, std::string* out) {
  out->append("# HELP ").append(name).append(" ").append(help);
  out->append("\n# TYPE ").append(name).append(" ").append(type).append("\n");
}

/// Appends one sample line. `labels` is empty or has the form name="value".
void sample(std::string_view name, std::string_view labels, double value, std::string* out) {
  out->append(name);
  if (!labels.empty()) {
    out->append("{").append(labels).append("}");
  }
  out->append(" ").append(number_text(value)).append("\n");
}

std::string label(std::string_view name, std::string_view value) {
  return std::string(name) + "=" + quoted(value);
}

void write_table(const NodeMetrics& metrics, std::string* out) {
  const MetricInputs values{metrics, process_metrics()};
  for (const MetricSpec& metric : metric_table()) {
    const bool is_counter = metric.kind == MetricSpec::Kind::kCounter;
    head(metric.name, is_counter ? "counter" : "gauge", metric.help, out);
    sample(metric.name, "", metric.value(values), out);
  }
}

void write_node(const NodeMetrics& metrics, std::string* out) {
  head("kindred_node_info", "gauge", "The node's version, name, storage engine and durability.",
       out);
  sample("kindred_node_info",
         label("version", metrics.version) + "," + label("node", metrics.node_name) + "," +
             label("engine", metrics.engine) + "," + label("durability", metrics.durability),
         1, out);
}

/// Writes a gauge with the number of keys in each bucket, using the buckets of INFO's histograms.
void write_key_buckets(std::string_view name, std::string_view by, std::string_view help,
                       const core::LiveCount::SiblingHistogram& keys, std::string* out) {
  head(name, "gauge", help, out);
  for (size_t i = 0; i < std::size(kSizeBucketNames); ++i) {
    sample(name, label(by, kSizeBucketNames[i]), static_cast<double>(keys[i + 1]), out);
  }
}

void write_background(const NodeMetrics& metrics, std::string* out) {
  constexpr std::string_view kName = "kindred_background_bytes_total";
  head(kName, "counter", "Bytes processed by background work, by kind.", out);
  for (size_t work = 0; work < entropy::kBackgroundWorks; ++work) {
    sample(kName, label("work", kBackgroundWorkNames[work]),
           static_cast<double>(metrics.sum.background.spent_bytes[work]), out);
  }
}

struct SiteMetric {
  std::string_view name;
  std::string_view help;
  uint64_t report::SiteStatus::*field;
  double divisor = 1;
};

constexpr SiteMetric kSiteMetrics[] = {
    {"kindred_datacenter_nodes", "Members in the data centre.", &report::SiteStatus::nodes},
    {"kindred_datacenter_nodes_up", "Members in the data centre that are up.",
     &report::SiteStatus::nodes_up},
    {"kindred_datacenter_round_trip_seconds", "The round-trip time to the data centre.",
     &report::SiteStatus::round_trip_us, 1e6},
    {"kindred_datacenter_lag_seconds",
     "The age of the oldest write that the data centre has not acknowledged.",
     &report::SiteStatus::lag_ms, 1e3},
    {"kindred_datacenter_backlog_writes", "Writes that wait for the data centre.",
     &report::SiteStatus::backlog_writes},
    {"kindred_datacenter_backlog_bytes", "The size of the hints for the data centre.",
     &report::SiteStatus::backlog_bytes},
    {"kindred_datacenter_repair_pending",
     "Partitions that must still be compared with the data centre.",
     &report::SiteStatus::repair_pending},
    {"kindred_datacenter_sent_bytes_total", "Bytes sent over the WAN to the data centre.",
     &report::SiteStatus::bytes_sent},
    {"kindred_datacenter_received_bytes_total", "Bytes received over the WAN from the data centre.",
     &report::SiteStatus::bytes_received},
};

/// The label is not called "datacenter", because scrape configurations commonly use that name for
/// the location of the scraped node.
void write_sites(const NodeMetrics& metrics, std::string* out) {
  for (const SiteMetric& metric : kSiteMetrics) {
    head(metric.name, metric.name.ends_with("_total") ? "counter" : "gauge", metric.help, out);
    for (const report::SiteStatus& site : metrics.sites) {
      sample(metric.name, label("peer_datacenter", site.name),
             static_cast<double>(site.*metric.field) / metric.divisor, out);
    }
  }
}

void write_errors(const NodeMetrics& metrics, std::string* out) {
  constexpr std::string_view kName = "kindred_errors_total";
  head(kName, "counter", "Error replies, by error prefix.", out);
  for (const session::SessionStats::Error& error : metrics.sum.sessions.errors) {
    sample(kName, label("error", error.prefix), static_cast<double>(error.count), out);
  }
}

void write_command_counts(const NodeMetrics& metrics, std::string_view name, std::string_view help,
                          uint64_t session::SessionStats::Command::*count, std::string* out) {
  head(name, "counter", help, out);
  for_each_command([&](const commands::CommandSpec& spec) {
    const auto& command = metrics.sum.sessions.commands[static_cast<size_t>(spec.id)];
    if (command.calls > 0 || command.rejected > 0) {
      sample(name, label("command", spec.name), static_cast<double>(command.*count), out);
    }
  });
}

/// Writes a command's latency histogram. Only every second power-of-two bucket is exported, because
/// each bucket costs one time series per command.
void write_latency(const commands::CommandSpec& spec, const session::LatencyHistogram& latency,
                   std::string* out) {
  const std::string command = label("command", spec.name);
  bool is_exported = true;
  latency.for_each_bound([&](uint64_t bound_us, uint64_t up_to) {
    if (is_exported && bound_us < session::LatencyHistogram::kLastBoundUs) {
      sample("kindred_command_duration_seconds_bucket",
             command + "," + label("le", number_text(static_cast<double>(bound_us) / 1e6)),
             static_cast<double>(up_to), out);
    }
    is_exported = !is_exported;
  });
  const auto count = static_cast<double>(latency.count());
  sample("kindred_command_duration_seconds_bucket", command + "," + label("le", "+Inf"), count,
         out);
  sample("kindred_command_duration_seconds_sum", command,
         static_cast<double>(latency.sum_us()) / 1e6, out);
  sample("kindred_command_duration_seconds_count", command, count, out);
}

void write_commands(const NodeMetrics& metrics, std::string* out) {
  write_command_counts(metrics, "kindred_command_calls_total", "Commands run, by command.",
                       &session::SessionStats::Command::calls, out);
  write_command_counts(metrics, "kindred_command_rejected_total",
                       "Commands refused before they ran.",
                       &session::SessionStats::Command::rejected, out);
  write_command_counts(metrics, "kindred_command_failed_total",
                       "Commands that ran and returned an error.",
                       &session::SessionStats::Command::failed, out);
  head("kindred_command_duration_seconds", "histogram",
       "Command latency, including the time spent waiting for quorums.", out);
  for_each_command([&](const commands::CommandSpec& spec) {
    const auto& latency = metrics.sum.sessions.commands[static_cast<size_t>(spec.id)].latency;
    if (latency.count() > 0) {
      write_latency(spec, latency, out);
    }
  });
}

}  // namespace

std::string metrics_text(const NodeMetrics& metrics) {
  std::string out;
  write_node(metrics, &out);
  write_table(metrics, &out);
  write_key_buckets("kindred_keys_by_siblings", "siblings",
                    "Keys on this node, by number of concurrent versions.", metrics.sum.by_siblings,
                    &out);
  write_key_buckets("kindred_keys_by_clock_size", "entries",
                    "Keys on this node, by number of version vector entries.", metrics.sum.by_clock,
                    &out);
  write_background(metrics, &out);
  write_sites(metrics, &out);
  write_errors(metrics, &out);
  write_commands(metrics, &out);
  return out;
}

}  // namespace kindred::metrics
