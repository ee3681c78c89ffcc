#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/cluster.h"
#include "replication/membership/gossip/distance.h"
#include "replication/membership/protocol_version.h"

namespace kindred::membership {

/// What DNS currently reports for the seeds that are configured as names.
struct ResolvedSeeds {
  std::vector<Address> addresses{};
  std::vector<std::string> unresolved{};  // The names that have never had an address.
  bool is_pending = false;  // Whether the first lookup of one of those names is still running.
  bool may_grow = false;    // Whether a name may stand for more nodes than it lists so far.
};

/// This node's startup settings for cluster membership.
struct MembershipConfig {
  std::string name;  // If empty, a random name is generated and saved in the node record.
  Address client_address;
  Address peer_address;
  std::string zone = "default";
  std::string datacenter = {};  // If empty, a member keeps the name that the cluster has for it.
  uint32_t weight = 1;
  std::vector<Address> seeds;  // At most kSeedsMax addresses, possibly including our own.
  /// The least number of nodes that may form a cluster, or 0 if the seeds alone decide.
  uint32_t bootstrap_expect = 0;
  /// The partition count, `replicas` and `log_groups` apply only if this node forms the cluster.
  uint32_t partition_count = 256;
  uint32_t replicas = 3;
  uint32_t log_groups = 1;
  uint32_t read_quorum = 2;            // This node's default R, or kMajorityQuorum.
  uint32_t request_timeout_ms = 1000;  // The timeout for flushes and ring changes.
  Keyspaces keyspaces;                 // The initial keyspaces, if this node forms the cluster.
  bool auto_join = true;  // Whether to join the seeds' cluster without waiting for RING JOIN.
  ProtocolRange protocols = kSupportedProtocols;
  uint64_t farthest_us = 0;  // Membership keeps this equal to Liveness::farthest_us().

  uint64_t request_deadline_us(LocalTime now) const {
    return now.mono_us + uint64_t{request_timeout_ms} * 1000 + kRoundTripsPerRequest * farthest_us;
  }
};

}  // namespace kindred::membership
