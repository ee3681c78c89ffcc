#include "server/node/report/site_statuses.h"

#include <algorithm>

#include "replication/core/sites.h"

namespace kindred::node {

std::vector<report::SiteStatus> site_statuses(const membership::Membership& membership,
                                              PeerChannel& channel,
                                              const core::SiteBacklogs& backlogs, uint64_t now_ms) {
  const auto& cluster = channel.cluster_config();
  if (cluster == nullptr) {
    return {};
  }
  const core::Sites sites(*cluster, membership.self());
  std::vector<report::SiteStatus> statuses(sites.count());
  report::SiteStatus& own = statuses[core::kLocalSite];
  own.is_local = true;
  own.nodes = own.nodes_up = 1;
  for (const membership::MemberView& member : membership.others()) {
    report::SiteStatus& site = statuses[sites.of(member.id)];
    ++site.nodes;
    site.nodes_up += member.is_up ? 1 : 0;
    const uint64_t round_trip_us = member.is_up ? member.distance.round_trip_us() : 0;
    if (round_trip_us != 0 && (site.round_trip_us == 0 || round_trip_us < site.round_trip_us)) {
      site.round_trip_us = round_trip_us;
    }
    const auto traffic = channel.wan_traffic(member.id);
    site.bytes_sent += traffic.bytes_sent;
    site.bytes_received += traffic.bytes_received;
  }
  const auto site_count = static_cast<core::SiteId>(sites.count());
  for (core::SiteId id = 0; id < site_count; ++id) {
    report::SiteStatus& site = statuses[id];
    site.name = sites.name(id);
    if (const auto found = backlogs.find(site.name); found != backlogs.end()) {
      site.lag_ms = found->second.lag_ms(now_ms);
      site.backlog_writes = found->second.writes;
      site.backlog_bytes = found->second.hint_bytes;
      site.repair_pending = found->second.partitions_to_repair;
    }
  }
  std::ranges::sort(statuses.begin() + 1, statuses.end(), {}, &report::SiteStatus::name);
  return statuses;
}

}  // namespace kindred::node
