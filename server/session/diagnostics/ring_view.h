#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "protocol/resp/writer.h"
#include "replication/causal/dot.h"
#include "replication/membership/cluster.h"
#include "server/session/service/node_service.h"

namespace kindred::session {

/// Formats a number as 16 hexadecimal digits.
[[nodiscard]] std::string hex(uint64_t number);

/// Formats a node id as a Redis Cluster node name: 40 hexadecimal digits, padded with leading
/// zeros.
[[nodiscard]] std::string node_name_hex(NodeId id);

/// An inclusive range of hash slots and the node that serves it.
struct HeldRange {
  NodeId holder = 0;
  uint16_t first = 0;
  uint16_t last = 0;
};

/// Returns the slot ranges that have a live replica, in ascending order. Adjacent ranges of the
/// same node are merged.
[[nodiscard]] std::vector<HeldRange> held_ranges(const Ring& ring,
                                                 const std::vector<NodeId>& advertised_nodes);

class Call;

/// A snapshot of the ring, from which commands build their replies.
struct RingView {
  const membership::ClusterConfig* cluster = nullptr;  // Null if the node has not joined a cluster.
  NodeId self = 0;
  std::vector<MemberStatus> statuses;
  uint64_t mono_ms = 0;  // The monotonic time of the snapshot.

  bool is_up(NodeId id) const;
  /// Returns the member's name, or its id if it is unnamed or not a member.
  std::string name_of(NodeId id) const;
  /// Returns the member that writes as `actor`, or null if that is unknown.
  const membership::Member* member_of(ActorId actor) const;
  /// Returns the name of the member that writes as `actor`, or an empty string if that is unknown.
  std::string writer_of(ActorId actor) const;
};

[[nodiscard]] RingView ring_view(Call& call);
/// Returns the member's entry in `statuses`, or a default status if it has none.
[[nodiscard]] MemberStatus status_of(std::span<const MemberStatus> statuses, NodeId id);

/// Writes the nodes that store a partition, as an array of maps. The replicas that serve requests
/// come first. If the partition is moving, the nodes that are gaining or losing it come next. The
/// fallback nodes, which accept writes for unreachable replicas, come last.
void write_preference_list(resp::ReplyWriter& reply, const RingView& view,
                           PartitionIndex partition);

/// Writes the reply to RING MEMBERS, an array of maps.
void write_members(resp::ReplyWriter& reply, const RingView& view);

/// Writes the field `datacenters`, which shows how N replicas are divided among the members' sites.
void write_datacenters(resp::ReplyWriter& reply, std::span<const membership::Member> members,
                       uint32_t replicas);

/// The values that RING STATUS reports in addition to the ring.
struct RingStatusFacts {
  uint32_t read_quorum = 0;
  uint32_t write_quorum = 0;
  QuorumScope scope = QuorumScope::kGlobal;
  SloppyQuorum sloppy_quorum = SloppyQuorum::kNo;
  uint64_t hints = 0;  // The number of writes that this node holds for delivery to other nodes.
};
/// Writes the reply to RING STATUS, an array that contains one map.
void write_ring_status(resp::ReplyWriter& reply, const RingView& view,
                       const RingStatusFacts& facts);
/// Returns the total number of hints for all target nodes.
uint64_t hint_count(const RingMetrics& metrics_snapshot);

void write_text_field(resp::ReplyWriter& reply, std::string_view name, std::string_view value);
void write_number_field(resp::ReplyWriter& reply, std::string_view name, uint64_t value);
/// Writes a map field whose value is an array of member names.
void write_names(resp::ReplyWriter& reply, const RingView& view, std::string_view name,
                 std::span<const NodeId> nodes);

}  // namespace kindred::session
