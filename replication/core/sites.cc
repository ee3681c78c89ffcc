#include "replication/core/sites.h"

#include <algorithm>

namespace kindred::core {

Sites::Sites(const membership::ClusterConfig& cluster, NodeId self) {
  const membership::Member* own = cluster.find_member(self);
  if (own == nullptr) {
    return;
  }
  names_[kLocalSite] = own->datacenter;
  for (const membership::Member& member : cluster.members) {
    const auto site =
        static_cast<SiteId>(std::ranges::find(names_, member.datacenter) - names_.begin());
    if (site == names_.size()) {
      names_.push_back(member.datacenter);
    }
    if (site != kLocalSite) {
      remote_[member.id] = site;
    }
  }
}

}  // namespace kindred::core
