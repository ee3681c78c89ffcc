#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/cluster.h"
#include "replication/membership/gossip/response_times.h"
#include "replication/membership/gossip/swim.h"
#include "replication/membership/messages.h"

namespace kindred::membership {

/// What this node knows of another member.
struct MemberView {
  NodeId id = 0;
  Address peer_address;
  bool is_up = false;
  /// Whether the member last reported that all its replicas have finished copying their data from
  /// peers.
  bool is_bootstrapped = false;
  uint64_t ping_sent_ms = 0;      // The Unix time of the oldest unanswered probe, or 0 for none.
  uint64_t pong_received_ms = 0;  // The Unix time of the last reply, or 0 for none.
  uint64_t answered_us = 0;       // The monotonic time of the last reply.
  uint64_t known_alive_us = 0;    // The monotonic time at which the last answered probe was sent.
  Rumour gossip;                  // The latest gossip about the member.
  /// The data directory and the configuration version in the member's last message, if any.
  DirectoryId directory = 0;
  ConfigNumber config = {};
  std::optional<ClockReading> clock;  // The member's clock, if measured since it came up.
  double phi = 0;  // The suspicion level of the oldest unanswered probe (see AccrualEstimator).
  DistanceEstimator distance = {};  // It keeps its value while the member is down.
};

/// This node's view of which members are up. It wraps the SWIM failure detector, and also records
/// each member's clock and last reply time. Not thread-safe.
class Liveness {
 public:
  static constexpr uint64_t kNever = Swim::kNever;
  /// A reply with a round-trip time of this much or more is not used to measure the peer's clock,
  /// because the result would be too imprecise.
  static constexpr uint64_t kReadingUsMax = 1'500'000;

  /// Monitors all members except `self`. New members start as down, and existing ones keep their
  /// state. Only the first call uses `prng_seed`.
  void set_members(const ClusterConfig& config, NodeId self, uint64_t prng_seed);
  /// Updates the addresses of the monitored members, all of which `config` must list.
  void set_addresses(const ClusterConfig& config);
  /// Sets whether all local replicas have finished copying their data from peers. Other members
  /// learn this through gossip.
  void set_bootstrapped(bool is_bootstrapped);

  /// The following calls append outgoing messages and status changes to `effects`. They do nothing
  /// before set_members(). `gossip` must come from a monitored member.
  void receive(const Gossip& gossip, LocalTime now, SwimEffects* effects);
  void probe_unless_up(NodeId member, LocalTime now, SwimEffects* effects);
  /// Probes a member that has just joined, and assumes meanwhile that it is up. See Swim::expect().
  void expect(NodeId member, LocalTime now, SwimEffects* effects);
  void link_lost(NodeId member, LocalTime now, SwimEffects* effects);
  void note_busy(NodeId member, LocalTime now) {
    if (swim_) {
      swim_->note_busy(member, now.mono_us);
    }
  }
  void tick(LocalTime now, SwimEffects* effects);
  uint64_t next_deadline_us() const;
  /// Discards all gossip about other members. See Swim::clear_gossip().
  void clear_gossip();

  /// Returns the clock difference of each live member that has replied since it came up.
  std::vector<ClockReading> clock_readings() const;
  /// Corrects the readings after this machine's wall clock jumped by `jump_ms`.
  void note_clock_jump(int64_t jump_ms);
  /// Returns whether every other member has either reported its clock or is unreachable.
  bool has_heard_clocks() const;
  /// Returns the other members in configuration order. Valid until the next non-const call.
  std::span<const MemberView> views() const { return views_; }
  const MemberView* find(NodeId member) const;
  /// Returns whether this node's own last attempt to reach the member has failed.
  bool is_unreachable(NodeId member) const;
  /// Returns log text that explains why a member is down although its link did not break.
  std::string_view why_down(NodeId member) const;
  /// Returns the number of live members, including this node.
  std::size_t up_count() const;
  bool are_all_up() const { return up_count() == views_.size() + 1; }
  /// Returns the largest distance of any member, or 0 if all are on the same LAN.
  uint64_t farthest_us() const;
  /// Returns this node's SWIM incarnation number, which versions the gossip about it, or 0 before
  /// set_members().
  uint64_t incarnation() const { return swim_ ? swim_->incarnation() : 0; }
  SwimMetrics metrics() const { return swim_ ? swim_->metrics() : SwimMetrics{}; }

 private:
  void refresh(LocalTime now);
  void take_distance(const SwimEffects::Answer& answer, LocalTime now, SwimEffects* effects);
  void take_clock(const SwimEffects::Answer& answer, const Gossip& gossip, LocalTime now);

  std::optional<Swim> swim_;
  bool is_bootstrapped_ = false;
  std::vector<MemberView> views_;
};

}  // namespace kindred::membership
