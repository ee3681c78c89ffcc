#include "server/ctl/commands.h"

#include <fmt/core.h>

#include <chrono>
#include <future>
#include <map>
#include <nlohmann/json.hpp>

#include "server/backup/reader.h"
#include "server/report/wording.h"
#include "server/terminal/terminal.h"

namespace kindred::ctl {

namespace {

/// Shows the elapsed time of work whose size is unknown.
class Stopwatch {
 public:
  void show(std::string_view work) {
    const auto elapsed = std::chrono::duration_cast<std::chrono::seconds>(
        std::chrono::steady_clock::now() - started_);
    bar_.show(0, 0,
              fmt::format("{}, {} so far", work,
                          terminal::format_duration(static_cast<uint64_t>(elapsed.count()))));
  }

 private:
  const std::chrono::steady_clock::time_point started_ = std::chrono::steady_clock::now();
  terminal::ProgressBar bar_;
};

Answer take_backup(NodeClient& node, const std::string& name) {
  Stopwatch stopwatch;
  const auto show = [&] { stopwatch.show("backing up"); };
  return name.empty() ? node.call_slow({"RING", "BACKUP"}, show)
                      : node.call_slow({"RING", "BACKUP", name}, show);
}

Result<std::string> verify_with_progress(const std::string& path) {
  Stopwatch stopwatch;
  auto verdict = std::async(std::launch::async, backup::verify_backup, path);
  while (verdict.wait_for(std::chrono::milliseconds(200)) != std::future_status::ready) {
    stopwatch.show("verifying " + path);
  }
  return verdict.get();
}

}  // namespace

Ending run_backup(NodeClient& node, Output& out, const std::string& name) {
  const auto parts = take_backup(node, name);
  KINDRED_TRY(parts);
  std::map<std::string, std::vector<std::string>> nodes_by_place;
  bool is_partial = false;
  for (const Json& part : *parts) {
    is_partial = is_partial || text_at(part, "result") == "partial";
    nodes_by_place[text_at(part, text_at(part, "directory").empty() ? "result" : "directory")]
        .push_back(text_at(part, "node"));
  }
  out.paragraph(is_partial ? "The backup is partial. It lacks the writes that only the unreachable "
                             "data centre holds."
                           : "The backup is complete.");
  for (const auto& [place, nodes] : nodes_by_place) {
    out.paragraph(fmt::format("{}: {}", report::list_text(nodes), place), "  ");
  }
  return out.finish({{"parts", *parts}});
}

Ending run_verify(Output& out, const std::string& path) {
  Json backups = Json::array();
  bool all_are_good = true;
  for (const std::string& one : backup::backups_to_verify(path)) {
    const Result<std::string> verdict = verify_with_progress(one);
    const std::string& description = verdict ? *verdict : verdict.error();
    out.paragraph(one + ": " + description, verdict ? "OK " : "FAILED ");
    backups.push_back({{"path", one}, {"ok", verdict.has_value()}, {"description", description}});
    all_are_good &= verdict.has_value();
  }
  return out.finish({{"backups", backups}}, all_are_good ? ExitCode::kSuccess : ExitCode::kFailed);
}

}  // namespace kindred::ctl
