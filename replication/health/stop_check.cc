#include "replication/health/stop_check.h"

#include <algorithm>

namespace kindred::health {
namespace {

constexpr size_t kListedRangesMax = 32;

/// Formats sorted partitions as "0-3, 7, 9-12", and abbreviates a long list.
std::string ranges_text(const std::vector<PartitionIndex>& partitions) {
  std::string text;
  size_t next = 0;
  for (size_t ranges = 0; next < partitions.size() && ranges < kListedRangesMax; ++ranges) {
    const size_t first = next++;
    while (next < partitions.size() && partitions[next] == partitions[next - 1] + 1) {
      ++next;
    }
    text.append(first == 0 ? "" : ", ").append(std::to_string(partitions[first]));
    if (next > first + 1) {
      text.append("-").append(std::to_string(partitions[next - 1]));
    }
  }
  return next == partitions.size()
             ? text
             : text + " and " + std::to_string(partitions.size() - next) + " more";
}

/// Returns why none of the member's replicas can be relied on after `stopping` has stopped, or an
/// empty string.
std::string why_absent(const membership::ClusterConfig& cluster, const Reports& reports,
                       NodeId member, NodeId stopping) {
  const auto found = reports.find(member);
  if (found == reports.end()) {
    return "is down or does not answer (start it, or use RING REPLACE if it is lost)";
  }
  switch (found->second.lifecycle) {
    case Lifecycle::kStarting:
      return "is starting (wait until it is ready)";
    case Lifecycle::kDrainRequested:
    case Lifecycle::kDrained:
      return "is draining (restart it first, or run RING UNDRAIN there)";
    case Lifecycle::kStopping:
      return "is stopping (start it again first)";
    case Lifecycle::kRunning:
      break;
  }
  for (const auto& [id, report] : reports) {
    if (id == stopping || report.lifecycle != Lifecycle::kRunning ||
        !std::ranges::binary_search(report.unreachable, member)) {
      continue;
    }
    if (const membership::Member* observer = cluster.find_member(id)) {
      return "cannot be reached by " + observer->name + " (check the network between them)";
    }
  }
  return "";
}

/// Returns why some replicas of a running member do not count, or an empty string.
std::string why_impaired(const Report& report) {
  if (report.refuses_writes) {
    return "cannot write to its disk (free space or repair the disk)";
  }
  return report.bootstrapping.empty()
             ? ""
             : "is still bootstrapping (wait until its RING TRANSFERS is empty)";
}

std::string causes_text(const membership::ClusterConfig& cluster, const Reports& reports,
                        NodeId stopping, const std::vector<PartitionIndex>& lost) {
  std::string text;
  for (const membership::Member& member : cluster.members) {
    const auto holds = [&](PartitionIndex partition) {
      return cluster.holds(partition, member.id);
    };
    if (member.id == stopping || std::ranges::none_of(lost, holds)) {
      continue;
    }
    std::string cause = why_absent(cluster, reports, member.id, stopping);
    cause = cause.empty() ? why_impaired(reports.at(member.id)) : cause;
    if (!cause.empty()) {
      text.append(text.empty() ? "" : "; ").append(member.name).append(" ").append(cause);
    }
  }
  if (!text.empty()) {
    return text;
  }
  const auto is_moving = [&](PartitionIndex partition) {
    return cluster.find_move(partition) != nullptr;
  };
  return std::ranges::all_of(lost, is_moving)
             ? "they are moving and have no spare replica (wait until RING TRANSFERS is empty)"
             : "their quorums need every replica (add nodes, or review N, R and W in RING STATUS "
               "and KEYSPACE LIST)";
}

}  // namespace

std::string why_cannot_stop(const membership::ClusterConfig& cluster,
                            const core::QuorumDefaults& defaults, const Reports& reports,
                            const membership::Member& node) {
  Reports remaining = reports;
  std::erase_if(remaining, [&](const auto& member) {
    return member.first == node.id || !why_absent(cluster, reports, member.first, node.id).empty();
  });
  const auto lost = Availability(cluster, defaults, remaining)
                        .partitions_that_need(node, Availability(cluster, defaults, reports));
  if (lost.empty()) {
    return "";
  }
  return "UNSAFE without " + node.name + ", " + std::to_string(lost.size()) + " of " +
         std::to_string(cluster.ring.partition_count()) + " partitions would have no quorum (" +
         ranges_text(lost) + "): " + causes_text(cluster, reports, node.id, lost) +
         ". To accept the outage, run RING DRAIN FORCE on " + node.name;
}

}  // namespace kindred::health
