#include "server/ctl/membership.h"

#include <fmt/core.h>
#include <unistd.h>

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

#include "protocol/resp/ascii.h"
#include "server/ctl/change_watcher.h"
#include "server/report/wording.h"

namespace kindred::ctl {

namespace {

void print_sites(Output& out, const Json& plan) {
  const Json& sites = plan.at("datacenters");
  if (sites.size() == 1 && text_at(sites.front(), "name").empty()) {
    return;
  }
  out.paragraph(fmt::format("Each key will have N={} replicas.", number_at(plan, "replicas")));
  terminal::Table table({{"DATA CENTRE", terminal::Table::Kind::kName}, {"NODES"}, {"REPLICAS"}});
  for (const Json& site : sites) {
    const uint64_t least = number_at(site, "replicas_min");
    const uint64_t most = number_at(site, "replicas_max");
    table.add({text_at(site, "name"), cell_at(site, "nodes", terminal::format_count),
               least == most ? std::to_string(least) : fmt::format("{}-{}", least, most)});
  }
  out.table(table);
}

void print_plan(Output& out, const Json& plan) {
  out.paragraph(list_at(plan, "changes"), "Plan: ");
  out.paragraph(report::count_text(number_at(plan, "partitions_that_move"), "partition") +
                " will move. Clients can keep running.");
  terminal::Table table(
      {{"COPY TO", terminal::Table::Kind::kName}, {"PARTITIONS"}, {"ESTIMATED SIZE"}});
  for (const Json& transfer : plan.at("transfers")) {
    table.add({text_at(transfer, "to"), cell_at(transfer, "copies", terminal::format_count),
               cell_at(transfer, "bytes", terminal::format_bytes)});
  }
  out.table(table);
  print_sites(out, plan);
  if (!text_at(plan, "warning").empty()) {
    out.verdict("warning", text_at(plan, "warning") + ".");
  }
  if (!plan.at("crowded").empty()) {
    out.verdict("warning", report::count_text(plan.at("crowded").size(), "partition") +
                               " will have too few nodes or zones for the configured replicas, so "
                               "a single failure can cause an outage.");
  }
}

std::string waiting_text(const Json& report) {
  std::vector<std::string> nodes;
  for (const Json& node : report.at("waiting")) {
    nodes.push_back(fmt::format("{} ({})", text_at(node, "name"), text_at(node, "peer_address")));
  }
  return nodes.empty() ? "" : report::nodes_sentence(nodes, "is", "are", "waiting to join");
}

bool ask_for_confirmation() {
  std::fputs("\nCommit this plan? [y/N] ", stderr);
  std::string answer;
  if (!std::getline(std::cin, answer) || ::isatty(STDIN_FILENO) == 0) {
    std::fputs("\n", stderr);
  }
  answer = resp::lower_case(answer);
  return answer == "y" || answer == "yes";
}

/// Takes one join or leave from its plan to its end. All operators share one list of staged
/// changes, so the class checks that the list is its own before it commits or clears it.
class MembershipChange {
 public:
  /// `verb` is "join" or "leave". `targets` are the nodes for which it is not committed yet.
  MembershipChange(NodeClient& node, Output& out, const ChangeOptions& options, std::string verb,
                   std::vector<std::string> targets)
      : node_(node),
        out_(out),
        options_(options),
        verb_(std::move(verb)),
        targets_(std::move(targets)) {}

  ExitCode run(const Json& report) {
    if (text_at(report, "severity") == "warning" || text_at(report, "severity") == "critical") {
      out_.verdict(text_at(report, "severity"), text_at(report, "summary"));
    }
    epoch_ = number_at(report, "epoch");
    is_committed_ = targets_.empty() && options_.replicas == 0;
    const bool succeeded = (is_committed_ || plan_and_commit()) &&
                           (options_.is_dry_run || options_.skips_waiting || wait(report));
    if (!succeeded && verb_ == "join" && failure_->advice.empty()) {
      failure_->advice = waiting_text(report);
    }
    const Json result = {{"plan", plan_}, {"committed", is_committed_}, {"finished", is_finished_}};
    return succeeded ? out_.finish(result) : out_.fail(*failure_, result);
  }

 private:
  /// Records the first failure, and returns false.
  bool fail(const Failure& failure) {
    failure_ = failure_.value_or(failure);
    return false;
  }

  bool is_own(const std::string& change) const {
    if (change == fmt::format("set replicas to {}", options_.replicas) ||
        (!options_.datacenter.empty() && change.starts_with("match replicas"))) {
      return true;
    }
    return change.starts_with(verb_) &&
           std::ranges::any_of(targets_, [&](const std::string& target) {
             return change.starts_with(fmt::format("{} {} (", verb_, target)) ||
                    change.ends_with(fmt::format("({})", target));
           });
  }

  /// Reads the plan, which is null if nothing is staged. Fails if it has someone else's changes.
  bool read_plan() {
    const auto plans = node_.call({"RING", "PLAN"});
    if (!plans) {
      return fail(node_.failure());
    }
    plan_ = plans->empty() ? Json() : plans->front();
    if (!plan_.is_null() &&
        !std::ranges::all_of(plan_.at("changes").get<std::vector<std::string>>(),
                             [this](const std::string& change) { return is_own(change); })) {
      return fail({ExitCode::kFailed, "other changes are staged: " + list_at(plan_, "changes"),
                   "Apply them with `RING COMMIT`, or discard them with `RING CLEAR`."});
    }
    return true;
  }

  bool send_changes() {
    const auto send_node = [this](const std::string& target) {
      return node_.call_slow({"RING", verb_, target}).has_value();
    };
    const bool is_sent =
        options_.datacenter.empty() || targets_.empty()
            ? std::ranges::all_of(targets_, send_node)
            : node_.call_slow({"RING", verb_, "DATACENTER", options_.datacenter}).has_value();
    return is_sent && (options_.replicas == 0 ||
                       node_.call_slow({"RING", "REPLICAS", std::to_string(options_.replicas)}));
  }

  bool stage() {
    if (!read_plan()) {
      return false;
    }
    was_staged_ = !plan_.is_null();
    if (!send_changes()) {
      fail(node_.failure());
      unstage();
      return false;
    }
    return read_plan() && (!plan_.is_null() || fail_as_changed());
  }

  bool unstage() {
    return was_staged_ || (read_plan() && (plan_.is_null() || node_.call_slow({"RING", "CLEAR"}) ||
                                           fail(node_.failure())));
  }

  bool fail_as_changed() {
    return fail({ExitCode::kFailed, "the cluster has changed since the plan was made",
                 "Run the command again."});
  }

  // Nothing stays staged while the question is open, so Ctrl-C leaves nothing behind.
  bool confirm() {
    const Json reviewed = plan_;
    if (!unstage()) {
      return false;
    }
    if (!ask_for_confirmation()) {
      return fail({ExitCode::kFailed, "the plan was not confirmed, so nothing was changed",
                   "Add --yes to commit it without a question."});
    }
    if (!stage()) {
      return false;
    }
    for (const char* field : {"changes", "partitions_that_move", "crowded"}) {
      if (plan_.at(field) != reviewed.at(field)) {
        return unstage() && fail_as_changed();
      }
    }
    return true;
  }

  bool plan_and_commit() {
    if (!stage()) {
      return false;
    }
    print_plan(out_, plan_);
    if (options_.is_dry_run) {
      return unstage();
    }
    if (!options_.is_confirmed && !confirm()) {
      return false;
    }
    const auto epoch = node_.call_slow({"RING", "COMMIT"});
    if (!epoch) {
      return fail(node_.failure());
    }
    epoch_ = epoch->get<uint64_t>();
    is_committed_ = true;
    out_.paragraph("The change is committed, and continues even if this program ends.");
    return true;
  }

  bool wait(const Json& report) {
    const auto failure =
        ChangeWatcher(node_, report).wait(epoch_, std::chrono::seconds(options_.stall_timeout_s));
    if (failure) {
      return fail(*failure);
    }
    is_finished_ = true;
    out_.paragraph("The change is complete, and all partitions have moved.");
    return true;
  }

  NodeClient& node_;
  Output& out_;
  const ChangeOptions& options_;
  const std::string verb_;
  const std::vector<std::string> targets_;
  Json plan_;
  uint64_t epoch_ = 0;
  bool was_staged_ = false;  // Whether the change had been staged by someone else.
  bool is_committed_ = false;
  bool is_finished_ = false;
  std::optional<Failure> failure_;
};

}  // namespace

ExitCode run_join(NodeClient& node, Output& out, const ChangeOptions& options) {
  const auto report = node.member_report();
  if (!report) {
    return out.fail(node.failure());
  }
  std::vector<std::string> targets;
  for (const std::string& name : options.nodes) {
    // A new node may have the address of a member that is down, so the server decides about those.
    if (const Json* member = find_member(*report, name); member != nullptr &&
                                                         text_at(*member, "state") != "down" &&
                                                         text_at(*member, "state") != "leaving") {
      out.paragraph(fmt::format("Node {} is a member already.", text_at(*member, "name")));
    } else {
      targets.push_back(name);
    }
  }
  if (options.nodes.empty()) {
    for (const Json& waiting : report->at("waiting")) {
      if (options.datacenter.empty() || text_at(waiting, "datacenter") == options.datacenter) {
        targets.push_back(text_at(waiting, "peer_address"));
      }
    }
    if (targets.empty() && options.replicas == 0 &&
        number_at(report->at("transfers"), "active") == 0) {
      return out.fail(
          {ExitCode::kFailed, "no node is waiting to join",
           "Start one with `--auto-join no`, and with a member's peer address as its `--seed`."});
    }
  }
  return MembershipChange(node, out, options, "join", targets).run(*report);
}

ExitCode run_leave(NodeClient& node, Output& out, const ChangeOptions& options) {
  const auto report = node.member_report();
  if (!report) {
    return out.fail(node.failure());
  }
  std::vector<std::string> names = options.nodes;
  for (const Json& member : report->at("nodes")) {
    if (!options.datacenter.empty() && text_at(member, "datacenter") == options.datacenter) {
      names.push_back(text_at(member, "name"));
    }
  }
  if (names.empty()) {
    return out.fail({ExitCode::kFailed, "no member is in data centre " + options.datacenter,
                     "`kindred-ctl ring` lists the members."});
  }
  std::vector<std::string> targets;
  for (const std::string& name : names) {
    const Json* member = find_member(*report, name);
    if (member == nullptr) {
      targets.push_back(name);  // The server's error lists the members.
    } else if (text_at(*member, "state") == "down") {
      return out.fail(
          {ExitCode::kFailed, name + " is down, so it cannot hand over its data",
           fmt::format("Start it first. If it is lost for good, run `RING REMOVE {} NOW`.",
                       text_at(*member, "name"))});
    } else if (text_at(*member, "state") == "leaving") {
      out.paragraph(fmt::format("Node {} is leaving already.", text_at(*member, "name")));
    } else {
      targets.push_back(name == text_at(*member, "name") ? name : text_at(*member, "peer_address"));
    }
  }
  return MembershipChange(node, out, options, "leave", targets).run(*report);
}

}  // namespace kindred::ctl
