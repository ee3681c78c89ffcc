#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/cluster.h"
#include "replication/membership/messages.h"
#include "replication/membership/node_record.h"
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
  std::vector<CommittedSetting> cluster_settings = {};  // Likewise, its initial settings.
  bool auto_join = true;  // Whether to join the seeds' cluster without waiting for RING JOIN.
  ProtocolRange protocols = kSupportedProtocols;
  uint64_t survey_id_seed = 0;  // It must be different each time the process starts.
};

/// A detail is a notice that the cluster's history of events omits.
enum class LogLevel : uint8_t { kDetail, kNotice, kWarning };

/// The answer of a shard that does not know its highest write timestamp yet, because one of its log
/// groups must first elect a leader. It is greater than every real timestamp.
inline constexpr Stamp kUnsettledStamp = ~Stamp{0};

/// The side effects of Membership, implemented by the server and the simulator. Calls are made on
/// Membership's thread and must take effect in order. They must not call back into Membership, nor
/// invoke a callback before they return. Invoking one is a step of Membership, like tick().
class MembershipPorts {
 public:
  using Synced = std::function<void(LocalTime now)>;
  using StampCollected = std::function<void(Stamp highest, LocalTime now)>;

  virtual ~MembershipPorts() = default;

  /// Sends a message to a peer address, connecting first if necessary. Delivery is not guaranteed.
  /// The frame carries no cluster id, because Membership checks the cluster itself.
  virtual void send(const Address& to, const MembershipMessage& message) = 0;
  /// Replaces the node record, syncs it to disk and then calls `synced`. Writes must
  /// happen in call order. The process must exit if a write fails.
  virtual void persist(const NodeRecord& record, Synced synced) = 0;

  /// Reports that the node became a member or installed a new configuration. If
  /// `replicas_bootstrapping` is true, this node has lost data, and its replicas must copy it from
  /// their peers before they count in quorums.
  virtual void installed(std::shared_ptr<const ClusterConfig> config, NodeId self,
                         bool replicas_bootstrapping) = 0;
  /// Reports that members have moved. `config` differs from the last one only in its addresses.
  virtual void addresses_changed(std::shared_ptr<const ClusterConfig> config) = 0;
  /// Reports that a member went up or down. Members are initially down.
  virtual void alive_changed(NodeId member, bool is_up) = 0;
  /// Reports the network's round-trip time to a member. It is 0 initially and on a LAN.
  virtual void distance_changed(NodeId member, uint64_t distance_us) = 0;
  /// Calls Shard::highest_stamp() with `absent` on all local shards, after they have applied all
  /// installed configurations. `done` receives the highest result.
  virtual void collect_stamp(const std::vector<NodeId>& absent, StampCollected done) = 0;

  /// Reports that this node was removed or must discard its data; `why` is log text. The node
  /// record on disk already marks the data as invalid, and Membership has stopped. The process
  /// should exit successfully, or restart without data if `restarts_empty` is set.
  virtual void left(std::string_view why, bool restarts_empty) = 0;

  virtual void log(LogLevel level, std::string_view text) = 0;
  /// Reports a fatal error. Membership stops, and the process must log `text` and exit with 1.
  virtual void fatal(std::string_view text) = 0;

  /// Returns a nonzero random number. It must be cryptographically secure, because it is used for
  /// secret keys and ids.
  virtual uint64_t random() = 0;
};

}  // namespace kindred::membership
