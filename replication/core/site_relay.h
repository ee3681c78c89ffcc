#pragma once

#include <array>
#include <boost/container/flat_map.hpp>
#include <deque>
#include <map>
#include <memory>
#include <span>
#include <tuple>

#include "replication/core/peers.h"
#include "replication/core/topology.h"
#include "replication/ports/large_ports.h"

namespace kindred::core {

/// Sends a message to several nodes so that it crosses the WAN once for each remote site. One
/// recipient in that site, the relay, passes it on to the others. The sender keeps the message
/// until they confirm its arrival, and sends it to them directly if the relay fails. Like any
/// message, it can still be lost or duplicated. See docs/design/datacenters.md.
class SiteRelay {
 public:
  SiteRelay(const ShardConfig& config, const Topology& topology, const Peers& peers,
            ShardPorts& ports, const LargeRecordPorts& large)
      : config_(config), topology_(topology), peers_(peers), ports_(ports), large_(large) {}

  /// Sends a Replicate or a LeaderMessage to other nodes. Each replies directly to this node.
  void send(std::span<const NodeId> targets, const Message& message, Now now) {
    if (topology_.sites().has_remote()) {
      return send_by_site(targets, message, now);
    }
    for (const NodeId target : targets) {
      ports_.send(target, message);
    }
  }

  /// Must see every received message. Passes it on if this node is its relay, and returns the node
  /// that first sent it.
  NodeId receive(NodeId from, const Message& message, Now now) {
    if (!bypassed_until_us_.empty()) [[unlikely]] {
      note_heard(from, now);
    }
    const RelayRoute* route = route_of(message);
    return route == nullptr ? from : follow(*route, from, message, now);
  }
  void on_receipt(NodeId from, const RelayReceipt& receipt, Now now);

  void tick(Now now);
  bool needs_tick() const { return !paths_.empty() || !owed_receipts_.empty(); }

 private:
  class KeptMessage;
  /// Messages on one path arrive in order. Small messages overtake large ones, so each size has its
  /// own path.
  struct PathId {
    NodeId relay = 0;
    NodeId target = 0;
    bool is_large = false;
    friend auto operator<=>(const PathId&, const PathId&) = default;
  };
  struct Path {
    std::deque<std::shared_ptr<const KeptMessage>> unconfirmed;  // Never empty.
    uint64_t confirmed_us = 0;
  };

  void send_by_site(std::span<const NodeId> targets, const Message& message, Now now);
  void send_through(NodeId relay, std::span<const NodeId> others, const Message& message, Now now);
  NodeId follow(const RelayRoute& route, NodeId from, const Message& message, Now now);
  void note_heard(NodeId node, Now now);
  bool has_failed(const PathId& id, const Path& path, Now now) const;
  void bypass(const PathId& id, const Path& path, Now now);

  const ShardConfig& config_;
  const Topology& topology_;
  const Peers& peers_;
  ShardPorts& ports_;
  const LargeRecordPorts& large_;

  uint64_t last_sequence_ = 0;
  std::map<PathId, Path> paths_;
  std::array<size_t, 2> kept_bytes_{};  // The size of `paths_`, indexed by PathId::is_large.
  /// The nodes of failed paths. Each gets its messages directly until it is heard after this time.
  boost::container::flat_map<NodeId, uint64_t> bypassed_until_us_;

  /// The highest ticket received for each origin, relay and series of tickets.
  boost::container::flat_map<std::tuple<NodeId, NodeId, uint64_t>, MessageId> owed_receipts_;
  uint64_t receipts_due_us_ = 0;
};

}  // namespace kindred::core
