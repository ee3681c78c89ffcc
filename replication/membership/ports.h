#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "replication/membership/cluster.h"
#include "replication/membership/messages.h"
#include "replication/membership/node_record.h"

namespace kindred::membership {

enum class LogLevel : uint8_t { kDebug, kNotice, kWarning };

/// Identifies a request to write the node record to disk.
using PersistToken = uint64_t;
/// Identifies a query that asks all local shards for their highest write timestamp.
using StampToken = uint64_t;
/// The answer of a shard that does not know its highest write timestamp yet, because one of its log
/// groups must first elect a leader. It is greater than every real timestamp.
inline constexpr Stamp kUnsettledStamp = ~Stamp{0};
/// The caller's id for a flush or swap.
using FlushToken = uint64_t;
/// The caller's id for a ring change request.
using ChangeToken = uint64_t;

/// The side effects of Membership, implemented by the server and the simulator. Calls are made on
/// Membership's thread and must take effect in order. They must not call back into Membership.
class MembershipPorts {
 public:
  virtual ~MembershipPorts() = default;

  /// Sends a message to a peer address, connecting first if necessary. Delivery is not guaranteed.
  /// The frame carries no cluster id, because Membership checks the cluster itself.
  virtual void send(const Address& to, const MembershipMessage& message) = 0;
  /// Replaces the node record, syncs it to disk and then calls Membership::persisted(). Writes must
  /// happen in call order. The process must exit if a write fails.
  virtual void persist(const NodeRecord& record, PersistToken token) = 0;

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
  /// installed configurations. The highest result goes to Membership::stamp_collected().
  virtual void collect_stamp(StampToken token, const std::vector<NodeId>& absent) = 0;
  /// Completes a flush or swap. `error` is empty on success, or the error reply without the '-'.
  virtual void flush_done(FlushToken token, std::string_view error) = 0;

  /// Completes a ring change. On success, `error` is empty and `epoch` is the epoch that includes
  /// the change. Otherwise `error` is the error reply without the '-'.
  virtual void change_done(ChangeToken token, std::string_view error, uint64_t epoch) = 0;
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
