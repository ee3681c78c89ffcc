#include "server/ctl/change_watcher.h"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <thread>

namespace kindred::ctl {

namespace {

const Json* find_stall(const Json& report) {
  for (const Json& problem : report.at("problems")) {
    if (text_at(problem, "code") == "transfers-stalled") {
      return &problem;
    }
  }
  return nullptr;
}

}  // namespace

ChangeWatcher::ChangeWatcher(const NodeClient& node, const Json& report)
    : cluster_id_(text_at(report, "cluster_id")) {
  for (const Json& member : report.at("nodes")) {
    const bool is_connected = member.at("name") == report.at("node");
    members_.insert(is_connected ? members_.begin() : members_.end(),
                    node.endpoint_of(report, member));
  }
}

std::optional<Json> ChangeWatcher::next_report() {
  for (size_t tried = 0; tried < members_.size(); ++tried) {
    if (!node_) {
      node_.emplace(members_.front());
    }
    if (auto report = node_->member_report();
        report && text_at(*report, "cluster_id") == cluster_id_) {
      return report;
    }
    node_.reset();
    std::rotate(members_.begin(), members_.begin() + 1, members_.end());
  }
  return std::nullopt;
}

void ChangeWatcher::show(const Json& transfers) {
  uint64_t done = 0;
  uint64_t total = 0;
  uint64_t bytes = 0;
  bool is_stalled = false;
  for (const Json& receiver : transfers.at("nodes")) {
    done += number_at(receiver, "replicas_done");
    total += number_at(receiver, "replicas_total");
    bytes += number_at(receiver, "bytes");
    is_stalled |= number_at(receiver, "stalled") != 0;
  }
  std::string text =
      fmt::format("{} of {} replicas, {}", done, total, terminal::format_bytes(bytes));
  if (is_stalled) {
    text += ", waiting for a node";
  } else if (done == total) {
    text += ", handing over";
  } else if (!transfers.at("eta_s").is_null()) {
    text += fmt::format(", {} left", cell_at(transfers, "eta_s", terminal::format_duration));
  }
  bar_.show(number_at(transfers, "percent"), 100, text);
}

std::optional<Failure> ChangeWatcher::wait(uint64_t epoch, std::chrono::seconds stall_timeout) {
  using Clock = std::chrono::steady_clock;
  Clock::time_point moving = Clock::now();
  while (const auto report = next_report()) {
    if (number_at(*report, "epoch") >= epoch) {
      if (number_at(report->at("transfers"), "active") == 0) {
        return std::nullopt;
      }
      show(report->at("transfers"));
    }
    if (const Json* stall = find_stall(*report); stall == nullptr) {
      moving = Clock::now();
    } else if (Clock::now() >= moving + stall_timeout) {
      return Failure{ExitCode::kWarning, "the change is committed, but has stalled",
                     text_at(*report, "summary") + " " + text_at(*stall, "remedy")};
    }
    std::this_thread::sleep_for(std::chrono::milliseconds(250));
  }
  return Failure{ExitCode::kUnreachable,
                 "the change is committed, but no member can be asked for its progress",
                 "Run `kindred-ctl status` at a remaining member."};
}

}  // namespace kindred::ctl
