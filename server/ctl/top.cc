#include "server/ctl/top.h"

#include <fmt/core.h>

#include <chrono>
#include <nlohmann/json.hpp>
#include <thread>

#include "server/terminal/terminal.h"

namespace kindred::ctl {

namespace {

using terminal::format_bytes;
using terminal::format_count;
using terminal::Table;

std::string format_rate(uint64_t per_second) {
  return per_second == 0 ? "<1" : format_count(per_second);
}

std::string format_share(uint64_t permille) {
  return fmt::format("{}.{}%", permille / 10, permille % 10);
}

std::string key_cell(const Json& entry) {
  const std::string key = text_at(entry, "key");
  if (key.size() < number_at(entry, "key_length")) {
    return key + "...";
  }
  return key.empty() || key.find_first_of(" \"") != std::string::npos ? fmt::format("\"{}\"", key)
                                                                      : key;
}

Table hot_key_table(const Json& entries) {
  Table table(
      {{"KEY", Table::Kind::kName}, {"DB"}, {"REQ/S"}, {"BYTES/S"}, {"SHARE"}, {"PARTITION"}});
  for (const Json& entry : entries) {
    table.add({key_cell(entry), cell_at(entry, "db", format_count),
               cell_at(entry, "requests_per_s", format_rate),
               cell_at(entry, "bytes_per_s", format_bytes),
               cell_at(entry, "share_permille", format_share),
               std::to_string(number_at(entry, "partition"))});
  }
  return table;
}

Table hot_partition_table(const Json& entries) {
  Table table({{"PARTITION"}, {"REQ/S"}, {"BYTES/S"}, {"SHARE"}, {"NODES", Table::Kind::kName}});
  for (const Json& entry : entries) {
    table.add({std::to_string(number_at(entry, "partition")),
               cell_at(entry, "requests_per_s", format_rate),
               cell_at(entry, "bytes_per_s", format_bytes),
               cell_at(entry, "share_permille", format_share), list_at(entry, "nodes")});
  }
  return table;
}

Table large_key_table(const Json& entries) {
  Table table({{"KEY", Table::Kind::kName},
               {"DB"},
               {"TYPE", Table::Kind::kWord},
               {"SIZE"},
               {"ELEMENTS"},
               {"PARTITION"}});
  for (const Json& entry : entries) {
    table.add({key_cell(entry), cell_at(entry, "db", format_count), text_at(entry, "type"),
               cell_at(entry, "bytes", format_bytes), cell_at(entry, "elements", format_count),
               std::to_string(number_at(entry, "partition"))});
  }
  return table;
}

void print_ranking(Output& out, const TopOptions& options, const Json& entries) {
  if (options.subject == "large") {
    out.paragraph(entries.empty() ? "No large keys are known." : "The largest keys:");
    out.table(large_key_table(entries));
  } else {
    out.paragraph(entries.empty() ? "There are no recent requests to show."
                                  : fmt::format("The hottest {} of the last 30 seconds, by {}:",
                                                options.subject, options.order));
    out.table(options.subject == "keys" ? hot_key_table(entries) : hot_partition_table(entries));
  }
}

}  // namespace

ExitCode run_top(NodeClient& node, Output& out, const TopOptions& options) {
  const bool is_live = !options.is_once && !out.is_json() && terminal::is_terminal(stdout);
  const bool ranks_partitions = options.subject == "partitions";
  const std::string count = std::to_string(options.count);
  while (true) {
    const auto entries = options.subject == "large"
                             ? node.call({"RING", "BIGKEYS", "COUNT", count})
                             : node.call({"RING", ranks_partitions ? "HOTPARTITIONS" : "HOTKEYS",
                                          "COUNT", count, "BY", options.order});
    if (!entries) {
      return out.fail(node.failure());
    }
    if (!is_live) {
      print_ranking(out, options, *entries);
      return out.finish({{ranks_partitions ? "partitions" : "keys", *entries}});
    }
    out.clear_screen();
    print_ranking(out, options, *entries);
    out.paragraph("Press Ctrl-C to quit.");
    std::this_thread::sleep_for(std::chrono::seconds(1));
  }
}

}  // namespace kindred::ctl
