#pragma once

#include <vector>

#include "replication/core/hints/site_backlog.h"
#include "replication/membership/membership.h"
#include "server/node/cluster/peer_channel.h"
#include "server/report/site_status.h"

namespace kindred::node {

/// Describes each data centre, starting with this node's own. The result is empty if the node is
/// not a member. Call it on the main thread.
std::vector<report::SiteStatus> site_statuses(const membership::Membership& membership,
                                              PeerChannel& channel,
                                              const core::SiteBacklogs& backlogs, uint64_t now_ms);

}  // namespace kindred::node
