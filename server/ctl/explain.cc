#include "server/ctl/explain.h"

#include <fmt/chrono.h>
#include <fmt/core.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>

#include "server/terminal/terminal.h"

namespace kindred::ctl {

namespace {

using terminal::Table;

std::string format_time(uint64_t unix_ms) {
  return fmt::format("{:%F %T}.{:03}", fmt::gmtime(static_cast<std::time_t>(unix_ms / 1000)),
                     unix_ms % 1000);
}

Table version_table(const Json& description) {
  using enum Table::Kind;
  Table table({{"WRITTEN (UTC)", kWord}, {"THROUGH", kName}, {"SIZE"}, {"VALUE", kName}});
  for (const Json& version : description.at("versions")) {
    const std::string value = text_at(version, "value");
    table.add(
        {cell_at(version, "time_ms", format_time),
         version.at("node").is_null() ? "unknown" : text_at(version, "node"),
         cell_at(version, "size", terminal::format_bytes),
         fmt::format("\"{}\"{}", value, value.size() < number_at(version, "size") ? "..." : "")});
  }
  return table;
}

Table conflict_table(const Json& description) {
  Table table({{"FIELD", Table::Kind::kName}, {"VERSIONS"}});
  for (const Json& conflict : description.at("conflicts")) {
    table.add({text_at(conflict, "field"), cell_at(conflict, "versions", terminal::format_count)});
  }
  return table;
}

void print_description(Output& out, const Json& description) {
  out.paragraph(text_at(description, "summary"));
  if (!description.at("ttl_ms").is_null()) {
    out.paragraph(fmt::format("It expires in {}.",
                              terminal::format_duration(number_at(description, "ttl_ms") / 1000)));
  }
  out.table(version_table(description));
  out.table(conflict_table(description));
  for (const Json& sentence : description.at("explanation")) {
    out.paragraph(sentence.get<std::string>());
  }
  out.separate();
  if (!description.at("conflicts").empty()) {
    out.paragraph("Add `--field NAME` to see the versions of one field.");
  } else if (!text_at(description, "remedy").empty()) {
    out.paragraph(text_at(description, "remedy"), "Remedy: ");
    out.paragraph("`DGET` returns the values with their context.", "        ");
  }
}

std::string replica_state(const Json& placement, const Json& node) {
  for (const Json& replica : placement.at("replicas")) {
    if (replica.at("node") == node.at("node")) {
      return fmt::format("digest {}{}", text_at(replica, "digest"),
                         text_at(replica, "copy") == "whole" ? "" : ", bootstrapping");
    }
  }
  return text_at(node, "state") == "down" ? "down" : "no answer";
}

void print_replicas(Output& out, const Json& placement) {
  Table table({{"REPLICA", Table::Kind::kName},
               {"ZONE", Table::Kind::kName},
               {"STATE", Table::Kind::kWord}});
  for (const Json& node : placement.at("preference_list")) {
    if (text_at(node, "role") == "primary") {
      table.add({text_at(node, "node"), text_at(node, "zone"), replica_state(placement, node)});
    }
  }
  const uint64_t partition = number_at(placement, "partition");
  std::string text = fmt::format("The key belongs to partition {}.", partition);
  if (number_at(placement, "agree") == 0) {
    text += fmt::format(
        " Its replicas differed, which is normal during a write. If this lasts, run `kindred-ctl "
        "repair {}`.",
        partition);
  } else if (placement.at("replicas").size() > 1) {
    text += " The replicas that answered agree.";
  }
  out.paragraph(text);
  out.table(table);
}

}  // namespace

ExitCode run_explain(NodeClient& node, Output& out, uint64_t database, const std::string& key,
                     const std::optional<std::string>& field) {
  node.select(database);
  // DEXPLAIN comes first, because the quorum read of DINSPECT repairs the replicas.
  const auto placement = node.call_slow({"DEXPLAIN", key});
  const Failure placement_failure = node.failure();
  if (!placement && !node.is_connected()) {
    return out.fail(placement_failure);
  }
  const auto description = field ? node.call_slow({"DINSPECT", key, "FIELD", *field})
                                 : node.call_slow({"DINSPECT", key});
  Json result = {{"key", key}, {"db", database}};
  if (description) {
    print_description(out, *description);
    result.update(*description);
  }
  out.separate();
  if (placement) {
    print_replicas(out, *placement);
  } else if (description) {
    out.paragraph("The replicas could not be compared: " + placement_failure.message);
  }
  result["placement"] = placement ? *placement : Json();
  return description ? out.finish(result) : out.fail(node.failure(), result);
}

}  // namespace kindred::ctl
