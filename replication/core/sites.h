#pragma once

#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <string>
#include <vector>

#include "replication/membership/cluster.h"

namespace kindred::core {

/// A node's own number for a site. It is valid until the cluster configuration changes, and is
/// never stored or sent to another node.
using SiteId = uint16_t;
inline constexpr SiteId kLocalSite = 0;

/// Groups the members into sites (data centres), as seen from one node. The class is immutable.
class Sites {
 public:
  Sites() = default;
  Sites(const membership::ClusterConfig& cluster, NodeId self);

  /// Returns the number of sites. Their ids run from kLocalSite to count() - 1.
  size_t count() const { return names_.size(); }
  bool has_remote() const { return !remote_.empty(); }
  /// Returns the site of a node. A node that is not a member counts as local.
  SiteId of(NodeId node) const {
    const auto found = remote_.find(node);
    return found == remote_.end() ? kLocalSite : found->second;
  }
  bool is_local(NodeId node) const { return of(node) == kLocalSite; }
  /// Returns the site's `datacenter` setting.
  const std::string& name(SiteId site) const { return names_[site]; }

 private:
  std::vector<std::string> names_{1};
  boost::container::flat_map<NodeId, SiteId> remote_;
};

}  // namespace kindred::core
