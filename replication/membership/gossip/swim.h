#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "replication/base/timing.h"
#include "replication/membership/gossip/response_times.h"
#include "replication/membership/gossip/rumours.h"
#include "replication/ring/ring.h"

namespace kindred::membership {

enum class SwimKind : uint8_t {
  kPing = 1,     // A direct probe.
  kAck = 2,      // Confirms that `subject` is alive, directly or after an indirect probe.
  kPingRequest,  // Asks the recipient to probe `subject` on the sender's behalf.
  /// Starts a comparison of two nodes' gossip. Members are grouped into buckets, and the message
  /// has one hash of the sender's rumours for each bucket.
  kDigest,
  /// Answers kDigest with the sender's rumours in the buckets whose hashes differ. The recipient
  /// sends its own in a kExchangeReply.
  kExchange,
  kExchangeReply,
};

/// A decoded SWIM message.
struct SwimMessage {
  SwimKind kind = SwimKind::kPing;
  uint64_t sequence = 0;  // The probe's sequence number, which the ack repeats.
  NodeId subject = 0;
  uint64_t incarnation = 0;  // The sender's version counter for gossip about itself.
  uint8_t flags = 0;         // Status bits that the sender publishes about itself.
  /// For kExchange and kExchangeReply, a bit mask of the buckets (groups of members) about which
  /// the two nodes' gossip differs.
  uint32_t buckets = 0;
  std::vector<Rumour> rumours = {};
  /// For kDigest, a hash of the sender's gossip about each bucket (group of members).
  std::vector<uint64_t> digests = {};

  static void fields(auto& io, auto& self);
  friend bool operator==(const SwimMessage&, const SwimMessage&) = default;
};

/// The output of a call to Swim, in order. The caller clears it between calls.
struct SwimEffects {
  struct Send {
    NodeId to = 0;
    SwimMessage message;
  };
  struct Change {
    NodeId member = 0;
    bool is_up = false;
  };
  /// A member's reply to a probe from this node.
  struct Answer {
    NodeId member = 0;
    uint64_t round_trip_us = 0;  // Includes any time for which this node was paused.
  };
  std::vector<Send> sends;  // Delivery need not be reliable.
  std::vector<Change> changes;
  std::vector<Answer> answers;
  /// The members whose distance has changed. Liveness derives this list from `answers`.
  std::vector<NodeId> new_distances;
};

struct SwimConfig {
  uint64_t period_us = timing::kGossipIntervalUs;
  uint32_t fan_out = 6;  // The number of members probed in each period.
  uint32_t helpers = 3;  // The number of members that are asked to probe a peer indirectly.
  uint32_t rumours_per_message = 48;  // This keeps a message at about one kilobyte.
  /// The mean interval at which this node compares all its gossip with a random peer.
  uint64_t exchange_us = 2'000'000;
  // The bounds on how long to wait for a reply before asking other members to probe the peer.
  // Within them, the wait adapts to the peer's past response times (a phi accrual threshold of 3).
  uint64_t late_us_min = 150'000;
  uint64_t late_us_max = 400'000;
  // The bounds on how long probes may go unanswered before the link counts as down. Within them,
  // the timeout adapts to the peer's past response times (a phi accrual threshold of 8).
  uint64_t link_timeout_us_min = 1'200'000;
  uint64_t link_timeout_us_max = 2'000'000;
  // A suspected member is declared dead unless it refutes the suspicion within this time. The time
  // grows with each doubling of the cluster, because a refutation takes longer to spread.
  uint64_t suspicion_us = 600'000;
  uint64_t suspicion_per_doubling_us = 50'000;
};

struct SwimMetrics {
  uint64_t rejected = 0;    // Malformed messages, and rumours with an implausible incarnation.
  uint64_t suspicions = 0;  // How often this node has reported a member as possibly failed.
  uint64_t refutations = 0;
};

enum class LinkState : uint8_t { kUnknown, kUp, kDown };

/// The failure detector's state for one other member.
struct SwimPeer {
  /// The newest report, from any node, on whether the member is alive. Its state is kUnknown until
  /// the first report arrives.
  Rumour gossip;
  LinkState link = LinkState::kUnknown;
  bool is_up = false;
  AccrualEstimator answers;
  uint64_t distance_us = 0;  // The network's round-trip time, or 0 on a LAN.
  /// The time of the last reply, on a clock that stops while this process is paused.
  uint64_t answered_us = 0;
  uint64_t unanswered_since_us = 0;  // The time of the oldest unanswered probe, or 0 for none.
  uint64_t busy_us = 0;              // When the member last reported that it is busy, or 0.
  uint64_t probed_us = 0;
  uint64_t accepted_from = 0;  // Replies with a lower sequence number are ignored.
  uint64_t suspicion_ends_us = 0;
  /// When the member was reported as possibly failed, or 0 if it is not suspected.
  uint64_t suspicion_began_us = 0;
};

/// The SWIM failure detector (Das, Gupta and Motivala 2002). It decides which members are up, but
/// not which nodes are members.
///
/// Direct evidence takes precedence: a reply means up, and a timeout or broken link means down.
/// Without recent evidence, gossip decides. An unresponsive member is probed indirectly through
/// others, then suspected, and then declared dead unless it refutes the suspicion with a higher
/// incarnation. Rumours are piggybacked on probes, and digest exchanges repair any that were lost.
///
/// This is a deterministic state machine without I/O. If it is called well after its deadline, it
/// assumes that this node was paused and does not count that time against peers. Not thread-safe.
/// See docs/design/membership.md.
class Swim {
 public:
  static constexpr uint64_t kNever = UINT64_MAX;
  static constexpr std::size_t kBuckets = 32;
  /// The maximum number of rumours attached to an ordinary message.
  static constexpr std::size_t kRumoursMax = 64;
  /// The maximum number of rumours in a kExchange or kExchangeReply message.
  static constexpr std::size_t kExchangedMax = 1024;
  /// The largest accepted increase of a member's incarnation (its gossip version counter). A member
  /// refutes a rumour by choosing a higher incarnation, so a corrupt or hostile rumour must not be
  /// able to jump to the maximum.
  static constexpr uint64_t kIncarnationJumpMax = 1 << 20;
  /// Higher incarnations are rejected. A real cluster never reaches this value.
  static constexpr uint64_t kIncarnationMax = uint64_t{1} << 62;

  /// Returns the maximum number of rumours in a message of this kind.
  static constexpr std::size_t rumours_max(SwimKind kind) {
    return kind == SwimKind::kExchange || kind == SwimKind::kExchangeReply ? kExchangedMax
                                                                           : kRumoursMax;
  }
  static constexpr std::size_t digests_of(SwimKind kind) {
    return kind == SwimKind::kDigest ? kBuckets : 0;
  }

  /// `prng_seed` should be different for each node and each run.
  Swim(NodeId self, SwimConfig config, uint64_t prng_seed);

  /// Sets the members to monitor, which must be distinct and exclude this node. New members start
  /// as down, existing ones keep their state, and removed ones are dropped without an event.
  void set_members(std::span<const NodeId> others);
  /// Sets the status bits that this node publishes through gossip. A change increments the node's
  /// incarnation number, so that it overrides older gossip.
  void set_flags(uint8_t flags);
  void receive(NodeId from, const SwimMessage& message, uint64_t now_us, SwimEffects* effects);
  /// Probes a member early unless its link is known to be up, for example after a new connection.
  void probe_unless_up(NodeId member, uint64_t now_us, SwimEffects* effects);
  /// Probes a member at once to measure its response time, unless the cluster seems overloaded.
  void measure(NodeId member, uint64_t now_us, SwimEffects* effects);
  /// Sets the round-trip time to allow for a member, which must be monitored.
  void set_distance(NodeId member, uint64_t distance_us) {
    find_peer(member)->distance_us = distance_us;
  }
  /// Probes a member that has just joined. If nothing is known about it yet, it counts as up until
  /// its link breaks or the probe times out.
  void expect(NodeId member, uint64_t now_us, SwimEffects* effects);
  /// Reports that the TCP link to a member was reset, refused or closed.
  void link_lost(NodeId member, uint64_t now_us, SwimEffects* effects);
  /// Gives a member that reports a backlog more time to answer probes. The time is limited, because
  /// the report does not prove that probes reach the member.
  void note_busy(NodeId member, uint64_t now_us);
  /// Runs the timers that are due. Call it at next_deadline_us(). Extra calls are harmless.
  void tick(uint64_t now_us, SwimEffects* effects);
  /// Returns when tick() is due: 0 initially, and kNever if there are no other members.
  uint64_t next_deadline_us() const;
  /// Discards all rumours about other members but keeps the link states. Operators use this to
  /// recover from bad gossip. The node then relearns the members' states from its peers.
  void clear_gossip();

  NodeId self() const { return self_.node; }
  uint64_t incarnation() const { return self_.incarnation; }
  /// Returns the peers sorted by id. Valid until the next non-const call.
  std::span<const SwimPeer> peers() const { return peers_; }
  const SwimPeer* find(NodeId member) const;
  /// Returns the suspicion level of the member's oldest unanswered probe, or 0 if there is none.
  double phi(const SwimPeer& peer) const;
  bool is_up(NodeId member) const;
  /// Returns the number of live members, including this node.
  std::size_t up_count() const;
  const SwimMetrics& metrics() const { return metrics_; }

 private:
  struct Probe {
    uint64_t sequence = 0;
    NodeId member = 0;
    uint64_t sent_us = 0;
    uint64_t slept_us = 0;  // The value of `paused_us_` when the probe was sent.
    bool helpers_asked = false;
    /// If true, the member will not be reported as suspect when this probe goes unanswered.
    bool is_evaluated = false;
    NodeId requester = 0;  // The node that requested this indirect probe, or 0.
    uint64_t their_sequence = 0;
  };
  /// How a rumour reached this node: from the member that it describes, from another member, or
  /// through the periodic comparison of all gossip with a peer.
  enum class Source { kItself, kOther, kExchange };

  // Timers and liveness decisions.
  uint64_t awake_time_us(uint64_t now_us);
  void begin_step(uint64_t now_us, SwimEffects* effects);
  void end_step();
  uint64_t deadline() const;
  SwimPeer* find_peer(NodeId member);
  void refresh(SwimPeer& peer);
  void link_failed(SwimPeer& peer);
  void begin_period();
  void probe_one_down();
  void probe_unanswered();
  bool is_congested() const;
  void check_probe(Probe& probe);
  void expire_probes();
  void expire_suspicions();
  bool answered_since_suspected(const SwimPeer& peer) const;
  uint64_t late_us(const SwimPeer& peer) const;
  uint64_t suspect_after_us(const SwimPeer& peer) const;
  uint64_t link_deadline_us(const SwimPeer& peer) const;
  uint64_t suspicion_us(const SwimPeer& peer) const;
  uint64_t random();

  // Message and rumour handling.
  void send(NodeId to, SwimMessage message);
  void send_probe(SwimPeer& peer, const Rumour* accusation = nullptr);
  void probe_early(SwimPeer& peer, const Rumour* accusation = nullptr);
  void probe_indirectly(Probe& probe);
  void answered(SwimPeer& peer, uint64_t sequence);
  void on_ping(SwimPeer& from, const SwimMessage& message);
  void on_ack(SwimPeer& from, const SwimMessage& message);
  void on_ping_request(SwimPeer& from, const SwimMessage& message);
  void on_digest(const SwimPeer& from, const SwimMessage& message);
  void on_exchange(const SwimPeer& from, const SwimMessage& message);
  bool hear(const Rumour& rumour, Source source);
  void hear_of_self(const Rumour& rumour);
  void apply_rumour(SwimPeer& peer, const Rumour& rumour, Source source);
  void begin_exchange();
  std::vector<uint64_t> digests() const;
  std::vector<Rumour> rumours_in(uint32_t buckets) const;
  bool is_valid(const SwimMessage& message) const;

  Rumour self_;
  const SwimConfig config_;
  const double late_deviations_;
  const double timeout_deviations_;
  uint64_t prng_state_;
  SwimMetrics metrics_;
  std::vector<SwimPeer> peers_;  // Sorted by id.
  RumourQueue rumours_;
  std::vector<Probe> probes_;  // Outstanding probes, sorted by sequence number.
  uint64_t last_sequence_;
  std::vector<NodeId> suspected_;
  std::vector<NodeId> pass_;  // The shuffled probe order for the current pass over all members.
  std::size_t pass_next_ = 0;
  NodeId last_down_probed_ = 0;  // The down member that was probed most recently.
  int slowness_ = 0;             // Rises with each slow answer, and falls with each prompt one.

  uint64_t now_us_ = 0;  // The current time, on a clock that stops while this process is paused.
  uint64_t paused_us_ = 0;
  uint64_t deadline_us_ = 0;  // The next deadline, on the same clock as `now_us_`.
  uint64_t heard_us_ = 0;     // The time of the last reply from any member, or the start time.
  uint64_t next_period_us_ = 0;
  uint64_t next_exchange_us_ = 0;
  SwimEffects* effects_ = nullptr;  // The output of the current call.
};

void SwimMessage::fields(auto& io, auto& self) {
  io.choice(self.kind, SwimKind::kExchangeReply);
  io.check(self.kind >= SwimKind::kPing);
  io(self.sequence, self.subject, self.incarnation, self.flags, self.buckets);
  io.list(self.rumours, Swim::rumours_max(self.kind));
  io.list(self.digests, Swim::kBuckets);
  io.check(self.digests.size() == Swim::digests_of(self.kind));
}

}  // namespace kindred::membership
