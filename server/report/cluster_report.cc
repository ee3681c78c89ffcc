#include "server/report/cluster_report.h"

#include <cstring>
#include <set>
#include <utility>

#include "replication/health/availability.h"
#include "server/report/transfer_meter.h"

namespace kindred::report {

namespace {

NodeState state_of(const membership::Member& member, const NodeReport& report) {
  switch (report.condition.lifecycle) {
    case health::Lifecycle::kStarting:
      return report.is_joining ? NodeState::kJoining : NodeState::kStarting;
    case health::Lifecycle::kDrainRequested:
    case health::Lifecycle::kDrained:
      return NodeState::kDraining;
    case health::Lifecycle::kStopping:
      return NodeState::kStopping;
    case health::Lifecycle::kRunning:
      break;
  }
  if (member.is_leaving) {
    return NodeState::kLeaving;
  }
  if (report.is_joining) {
    return NodeState::kJoining;
  }
  return report.condition.bootstrapping.empty() ? NodeState::kUp : NodeState::kBootstrapping;
}

/// Turns an error reply such as "UNSAFE without n1, ..." into a sentence.
std::string sentence_of_error(const Result<>& result) {
  if (result) {
    return "";
  }
  std::string sentence = result.error().substr(result.error().find(' ') + 1) + ".";
  sentence[0] = static_cast<char>(std::toupper(sentence[0]));
  return sentence;
}

}  // namespace

ClusterReport::ClusterReport(Observation observation, const ClusterReport* previous)
    : observed_(std::move(observation)) {
  if (!is_member()) {
    return;
  }
  list_nodes();
  list_sites();
  for (const NodeSummary& node : nodes_) {
    if (node.report == nullptr) {
      continue;
    }
    answered_[node.member->id] = observed_.live[node.member->id] = node.report->condition;
    add_to_totals(*node.report);
    add_hints(*node.report);
    add_backup(node.report->backup);
    for (const WaitingNode& waiting : node.report->waiting) {
      add_waiting(waiting);
    }
  }
  check_quorums(previous);
  measure_transfers();
  sum_transfers();
}

const membership::ClusterConfig& ClusterReport::cluster() const {
  static const membership::ClusterConfig kNone{};
  return is_member() ? *observed_.cluster : kNone;
}

std::string ClusterReport::name_of(NodeId id) const {
  const membership::Member* member = cluster().find_member(id);
  return member != nullptr ? member->name : membership::id_text(id);
}

std::optional<uint64_t> ClusterReport::backup_age_s() const {
  if (backup_.success_ms == 0) {
    return std::nullopt;
  }
  return (std::max(observed_.time_ms, backup_.success_ms) - backup_.success_ms) / 1000;
}

void ClusterReport::list_nodes() {
  std::map<NodeId, uint64_t> partitions;
  for (PartitionIndex partition = 0; partition < cluster().ring.partition_count(); ++partition) {
    for (const NodeId owner : cluster().serving_replicas(partition)) {
      ++partitions[owner];
    }
  }
  for (const membership::Member& member : cluster().members) {
    NodeSummary& node = nodes_.emplace_back();
    node.member = &member;
    node.partitions = partitions[member.id];
    if (!observed_.live.contains(member.id)) {
      node.state = NodeState::kDown;
      if (observed_.silent_ms.contains(member.id)) {
        node.down_ms = observed_.silent_ms.at(member.id);
      }
    } else if (observed_.answers.contains(member.id)) {
      node.report = &observed_.answers.at(member.id);
      node.state = state_of(member, *node.report);
    } else {
      node.state = NodeState::kUnresponsive;
    }
  }
  std::ranges::sort(nodes_, [](const NodeSummary& a, const NodeSummary& b) {
    return ::strverscmp(a.member->name.c_str(), b.member->name.c_str()) < 0;
  });
}

void ClusterReport::list_sites() {
  std::set<std::string> names;
  for (const membership::Member& member : cluster().members) {
    names.insert(member.datacenter);
  }
  if (names.size() > 1) {
    for (const std::string& name : names) {
      sites_.push_back(summarize_site(name));
    }
  }
}

SiteSummary ClusterReport::summarize_site(const std::string& name) const {
  SiteSummary site;
  site.name = name;
  for (const NodeSummary& node : nodes_) {
    const bool is_reporter = node.member->name == observed_.own_name;
    if (node.member->datacenter == name) {
      site.is_local |= is_reporter;
      ++site.nodes;
      site.nodes_up += node.state != NodeState::kDown ? 1 : 0;
    }
    if (node.report == nullptr) {
      continue;
    }
    const auto seen = std::ranges::find(node.report->sites, name, &SiteStatus::name);
    if (seen == node.report->sites.end()) {
      continue;
    }
    site.round_trip_us = is_reporter ? seen->round_trip_us : site.round_trip_us;
    site.is_backlog_known |= !seen->is_local;
    site.lag_ms = std::max(site.lag_ms, seen->lag_ms);
    site.backlog_writes += seen->backlog_writes;
    site.backlog_bytes += seen->backlog_bytes;
    site.repair_pending += seen->repair_pending;
    site.bytes_sent += seen->bytes_sent;
    site.bytes_received += seen->bytes_received;
  }
  return site;
}

// A node that is merely slow to answer still counts as available. As in RING CANSTOP, however, it
// cannot be relied on when another node is to stop.
void ClusterReport::check_quorums(const ClusterReport* previous) {
  const bool is_unchanged =
      previous != nullptr && previous->observed_.cluster == observed_.cluster &&
      previous->observed_.quorum == observed_.quorum &&
      previous->observed_.live == observed_.live && previous->answered_ == answered_;
  unavailable_ = is_unchanged ? previous->unavailable_
                              : health::Availability(cluster(), observed_.quorum, observed_.live)
                                    .unavailable_partitions();
  for (size_t i = 0; i < nodes_.size(); ++i) {
    nodes_[i].why_cannot_stop =
        is_unchanged ? previous->nodes_[i].why_cannot_stop
                     : sentence_of_error(health::check_stop(cluster(), observed_.quorum, answered_,
                                                            *nodes_[i].member));
  }
}

void ClusterReport::add_to_totals(const NodeReport& report) {
  totals_.traffic.add(report.load.traffic);
  totals_.requests_per_s += report.load.per_second(report.load.traffic.requests);
  totals_.errors_per_s += report.load.per_second(report.load.traffic.errors);
  totals_.keys += report.unique_keys;
  totals_.keys_with_siblings += report.unique_keys_with_siblings;
  ++totals_.nodes_up;
}

void ClusterReport::add_hints(const NodeReport& report) {
  for (const HeldHints& hints : report.hints) {
    const auto target =
        std::ranges::find(nodes_, cluster().find_member(hints.target), &NodeSummary::member);
    if (target != nodes_.end()) {
      target->hints_waiting += hints.count;
      target->oldest_hint_ms = std::max(target->oldest_hint_ms, hints.oldest_ms);
    }
  }
}

// Several members may know the same node, and some may not have heard yet that it was admitted.
void ClusterReport::add_waiting(const WaitingNode& node) {
  const auto is_same = [&](const membership::Member& member) {
    return member.name == node.name &&
           membership::address_text(member.peer_address) == node.peer_address;
  };
  if (std::ranges::none_of(cluster().members, is_same) &&
      std::ranges::none_of(cluster().staged, is_same, &membership::StagedChange::joining) &&
      std::ranges::count(waiting_, node.peer_address, &WaitingNode::peer_address) == 0) {
    waiting_.push_back(node);
  }
}

// An error is outdated if its node has not heard of the newest backup.
void ClusterReport::add_backup(const BackupState& state) {
  if (state.success_ms > backup_.success_ms ||
      (state.success_ms == backup_.success_ms && backup_.error.empty())) {
    backup_.success_ms = state.success_ms;
    backup_.error = state.error;
  }
  if (state.interval_s != 0 && (backup_.interval_s == 0 || state.interval_s < backup_.interval_s)) {
    backup_.interval_s = state.interval_s;
  }
  backup_.is_running |= state.is_running;
}

void ClusterReport::measure_transfers() {
  std::map<NodeId, TransferProgress> planned;
  for (const membership::Move& move : cluster().moves) {
    for (const NodeId node : receivers_of(cluster(), move)) {
      ++(move.phase == membership::MovePhase::kReadOld ? planned[node].pending
                                                       : planned[node].done);
    }
  }
  for (NodeSummary& node : nodes_) {
    // The configuration stands in for a node that is silent or has not begun to measure.
    const bool has_measured = node.report != nullptr && (node.report->transfer.done != 0 ||
                                                         node.report->transfer.pending != 0);
    node.transfer = has_measured ? node.report->transfer : planned[node.member->id];
    node.is_stalled = node.transfer.pending != 0 &&
                      (node.state == NodeState::kDown || node.transfer.idle_ms >= kStallMs);
  }
}

void ClusterReport::sum_transfers() {
  uint64_t done = 0;
  uint64_t pending = 0;
  uint64_t eta_s = 0;
  bool has_estimate = true;
  bool are_all_idle = totals_.nodes_up != 0;
  for (const NodeSummary& node : nodes_) {
    done += node.transfer.done;
    pending += node.transfer.pending;
    eta_s = std::max(eta_s, node.transfer.eta_s);
    has_estimate &= node.transfer.pending == 0 || node.transfer.eta_s != 0;
    are_all_idle &= node.report == nullptr || node.report->transfer.idle_ms >= kStallMs;
  }
  if (pending == 0 && !is_ring_changing(cluster())) {
    return;
  }
  transfers_.is_active = true;
  transfers_.is_stalled = are_all_idle || std::ranges::any_of(nodes_, &NodeSummary::is_stalled);
  transfers_.percent = pending == 0 ? 99 : done * 100 / (done + pending);
  if (has_estimate && eta_s != 0) {
    transfers_.eta_s = eta_s;
  }
}

}  // namespace kindred::report
