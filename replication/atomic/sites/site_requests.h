#pragma once

#include <vector>

#include "replication/atomic/forwarder.h"
#include "replication/atomic/sites/version_queries.h"

namespace kindred::atomic {

/// Sends clients' requests to the leaders, and keeps them consistent with the local quorums of the
/// client's site (docs/design/datacenters.md). A request names the writes that the site has
/// acknowledged, and its result is returned only when the site stores what the request has seen.
class SiteRequests {
 public:
  SiteRequests(core::ShardCore& core, Forwarder& forwarder, VersionQueries& queries)
      : core_(core), forwarder_(forwarder), queries_(queries) {}

  /// Returns true if the operation may use a key with local scope.
  bool applies_to(const Operation& operation) const;
  /// Like Forwarder::submit(), for a client that is connected to the node `client`.
  Stamp submit(Forwarder::Submission submission, NodeId client, Now now);

 private:
  ClientSite site_of(NodeId client) const;
  std::vector<KeyVersion> declared_keys(const Operation& operation) const;
  std::vector<KeyVersion> seen_versions(const Operation& operation,
                                        const ExecuteReply& reply) const;
  Forwarder::Callback after_spreading(const Forwarder::Submission& submission,
                                      const ClientSite& site);

  core::ShardCore& core_;
  Forwarder& forwarder_;
  VersionQueries& queries_;
};

}  // namespace kindred::atomic
