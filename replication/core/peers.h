#pragma once

#include <algorithm>
#include <boost/container/flat_map.hpp>
#include <cstdint>
#include <span>

#include "replication/base/function_ref.h"
#include "replication/base/timing.h"
#include "replication/core/topology.h"
#include "replication/ports/large_ports.h"

namespace kindred::core {

/// What one shard has observed of each node. It tells whom to ask first and how long to wait, long
/// before the node's failure detector (Topology::is_up()) marks a peer down. A wrong answer can
/// affect availability, but never correctness. See docs/design/runtime.md.
class Peers {
 public:
  /// How long a request waits before it considers a peer unresponsive. This is far longer than a
  /// disk sync, and far shorter than the second or two that failure detection takes.
  static constexpr uint64_t kUnresponsiveUs = timing::kPeerTimeoutUs / 2;
  /// The peer timeout while any node handles a very large record. Replacing a leader that is merely
  /// busy would not help, because its successor would repeat the same work.
  static constexpr uint64_t kLargeWorkTimeoutUs = 1'500'000;

  Peers(const Topology& topology, const LargeRecordPorts& large)
      : topology_(topology), large_(large) {}

  /// Any message counts as a sign of life.
  void note_message(NodeId from, Now now) {
    Silence& silence = peers_[from].silence;
    if (silence.length_us > timing::kPeerTimeoutUs / 2 + silence.transit_us) [[unlikely]] {
      silence.extend_timeout(now);
    }
    silence.length_us = 0;
    silence.heard_us = now.mono_us;
  }
  /// Records that a node, which may be this one, has a backlog and is working through it.
  void note_busy(NodeId node, uint64_t now_us) {
    peers_[node].busy_us = std::max(busy_us(node), now_us);
  }
  /// Makes a peer unresponsive, because it has left a request unanswered for kUnresponsiveUs.
  void note_unanswered(NodeId node, Now now);
  /// Ends that state. Other messages do not, because a node with a hung disk still sends them.
  void note_answer(NodeId node) {
    if (is_any_slow_) {
      peers_[node].unresponsive_until_us = 0;
    }
  }
  /// Records that a reply took `waited_us`. The peer counts as late if that is well above
  /// `distance_us`, the expected round-trip time, which is 0 on a LAN.
  void note_latency(NodeId node, uint64_t waited_us, uint64_t distance_us, Now now);
  void on_liveness_changed(NodeId node) { peers_[node].silence = {}; }

  /// Returns true if requests should try the peer last.
  bool is_unresponsive(NodeId node) const {
    return is_any_slow_ && find(node).unresponsive_until_us != 0;
  }
  /// Returns true if `node` has been answering late, and one of `others` is likely to be much
  /// faster.
  bool has_faster(NodeId node, std::span<const NodeId> others) const;

  /// Whether the node is up and has not timed out.
  bool is_reachable(NodeId node) const {
    return topology_.is_up(node) && !find(node).silence.has_timed_out();
  }
  /// Returns is_reachable(node), and sends the node heartbeats if it is silent. Call it on every
  /// tick while waiting for the node, because the timeout runs only while the calls continue.
  bool watch(NodeId node);
  /// Returns true if a message or a busy report from the node arrived well within its timeout, so
  /// that other nodes have no reason to consider it dead.
  bool was_heard_recently(NodeId node, Now now) const;

  /// Returns the monotonic time of the node's last message, or 0 if there was none.
  uint64_t heard_us(NodeId node) const { return find(node).silence.heard_us; }
  /// Returns the monotonic time of the node's last busy report, or 0 if there was none.
  uint64_t busy_us(NodeId node) const { return find(node).busy_us; }
  /// Returns the monotonic time from which to measure the timeout of a wait for `nodes` that began
  /// at `began_us`. Each busy report restarts it. A failed node sends no reports, so waits for it
  /// end on time.
  uint64_t timeout_start_us(std::span<const NodeId> nodes, uint64_t began_us) const;
  /// Like the other overload, for a wait that this node or any replica of the partition can delay.
  uint64_t timeout_start_us(uint16_t partition, uint64_t began_us) const;

  /// Returns when any node's work on a large record last made progress for the message `id` or for
  /// the key, or 0 if not recently. The time reported for the key is capped at `key_until_us`.
  uint64_t progress_us(MessageId id, uint64_t key_hash, uint64_t key_until_us) const {
    return std::max(large_.progress_us(id), std::min(large_.progress_us(key_hash), key_until_us));
  }
  /// Like progress_us(), for a range read. Work on any large key counts, because that key may be in
  /// the requested range.
  uint64_t page_progress_us(MessageId id, uint64_t asked_us) const {
    return progress_us(id, LargeRecordPorts::kAnyKey, asked_us + timing::kExtensionUsMax);
  }
  /// Returns the deadline one request timeout after the given time of progress, or 0 if that time
  /// is 0.
  uint64_t deadline_after(uint64_t last_progress_us) const {
    return last_progress_us != 0 ? last_progress_us + topology_.request_timeout_us() : 0;
  }
  uint64_t extended_deadline_us(MessageId id) const {
    return deadline_after(large_.progress_us(id));
  }
  /// Returns true if the large message or key has made progress within the request timeout.
  bool is_progressing(MessageId id, Now now) const {
    return now.mono_us < extended_deadline_us(id);
  }

  void tick(Now now, FunctionRef<void(NodeId)> send_heartbeat);
  bool needs_tick() const;

 private:
  struct Silence {
    uint64_t heard_us = 0;
    uint64_t length_us = 0;  // How long the peer has been watched without sending a message.
    uint64_t heartbeat_us = 0;
    uint64_t timeout_us = timing::kPeerTimeoutUs;
    /// The silence that distance can explain: a round trip, and another for a lost packet.
    uint64_t transit_us = 0;
    uint64_t extended_until_us = 0;
    /// The number of ticks until watching stops, unless watch() is called again.
    uint8_t watched_ticks = 0;

    bool has_timed_out() const { return length_us >= timeout_us + transit_us; }
    void extend_timeout(Now now);
  };
  struct Peer {
    Silence silence;
    uint64_t busy_us = 0;
    uint64_t unresponsive_until_us = 0;
    uint64_t late_us = 0;  // How long its last reply took if that was late, and otherwise 0.
    uint64_t late_until_us = 0;
  };

  const Peer& find(NodeId node) const;
  void adapt_timeout(Peer& peer, uint64_t large_until_us, Now now);

  const Topology& topology_;
  const LargeRecordPorts& large_;
  boost::container::flat_map<NodeId, Peer> peers_;
  /// False if no peer is unresponsive or late, which saves each request several lookups.
  bool is_any_slow_ = false;
  uint64_t tick_us_ = 0;
};

}  // namespace kindred::core
