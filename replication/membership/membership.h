#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "replication/base/timing.h"
#include "replication/membership/addresses/address_sync.h"
#include "replication/membership/changes/admissions.h"
#include "replication/membership/changes/change_requests.h"
#include "replication/membership/changes/move_driver.h"
#include "replication/membership/changes/protocol_upgrade.h"
#include "replication/membership/clock/clock_sync.h"
#include "replication/membership/consensus/consensus.h"
#include "replication/membership/consensus/voter_census.h"
#include "replication/membership/flush/flush_coordinator.h"
#include "replication/membership/formation/discovery.h"
#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Manages one node's cluster membership. It forms or joins a cluster through the seeds, stores the
/// cluster configuration, and proposes and votes on changes to it. It also detects failed members,
/// maintains the cluster clock and coordinates FLUSHALL.
///
/// This is a state machine without I/O. Each method that takes the time is one step, and all
/// effects go through MembershipPorts. It is neither thread-safe nor reentrant.
class Membership {
 public:
  static constexpr uint64_t kHeartbeatUs = timing::kGossipIntervalUs;
  /// How long a node waits after startup for other members to report their clocks, before it falls
  /// back to its saved clock offset. See knows_time().
  static constexpr uint64_t kTimeAwaitedUs = 2'000'000;
  /// If tick() runs at most this long before a heartbeat is due, it runs the heartbeat early, which
  /// saves a separate wakeup.
  static constexpr uint64_t kHeartbeatEarlyUsMax = kHeartbeatUs / 2;

  /// `ports` must outlive this object.
  Membership(MembershipConfig settings, MembershipPorts& ports)
      : self_(std::move(settings), ports) {}

  /// Must be called first, with the record from the data directory or an empty one.
  void start(NodeRecord record, LocalTime now);
  /// These report the current DNS answers for the seed names, and the numeric address to announce.
  /// They may also be called before start().
  void set_resolved_seeds(ResolvedSeeds seeds) { discovery_.set_resolved_seeds(std::move(seeds)); }
  void set_host(const std::string& host, LocalTime now);
  /// Tells the other members that this node is about to shut down cleanly.
  void announce_stop();
  /// Handles a message from a peer. Replies are sent to `from`.
  void receive(const Address& from, const MembershipMessage& message, LocalTime now);
  /// These report that the TCP link to a peer connected, or was reset, refused or closed.
  void link_up(const Address& address, LocalTime now);
  void link_down(const Address& address, LocalTime now);
  /// Reports that the machine at `address` refused a connection, so no node listens there.
  void link_refused(const Address& address, LocalTime now);
  /// Reports that a member is working through a backlog. See Swim::note_busy().
  void note_busy(NodeId member, LocalTime now) { self_.liveness.note_busy(member, now); }
  /// Sets whether all local replicas have finished copying their data from peers. The flag is
  /// gossiped and saved to disk. Do not call this before the state of the replicas is known.
  void set_bootstrapped(bool is_bootstrapped, LocalTime now);
  /// Records which configuration version the local shards have applied and which replicas are still
  /// copying data. This is sent to the member that coordinates partition moves. If this method is
  /// never called, the shards are assumed to be up to date.
  void set_progress(MemberProgress progress, LocalTime now) {
    moves_.set_progress(std::move(progress), now);
  }
  /// Sets this node's default read quorum, which is reported to the member that coordinates
  /// partition moves. A move may finish only when the old replicas that have not heard of it are
  /// too few to form a read quorum.
  void set_read_quorum(uint32_t read_quorum, LocalTime now) {
    moves_.set_read_quorum(read_quorum, now);
  }
  /// Returns the interface for changing the ring and the rest of the cluster configuration.
  ChangeRequests& changes() { return changes_; }

  /// Discards gossip about other members but keeps this node's own observations. Operators use it
  /// to recover from bad gossip. See Swim::clear_gossip().
  void clear_gossip() { self_.liveness.clear_gossip(); }
  /// Requests the cluster configuration from a member that has a newer one.
  void fetch_config_from(NodeId from, LocalTime now);
  /// Starts a FLUSHALL, FLUSHDB or SWAPDB.
  void request_flush(const DatabaseChange& change, FlushCoordinator::Done done, LocalTime now) {
    flusher_.begin(change, std::move(done), now);
  }
  /// Runs the timers that are due. Call it at next_deadline_us() or later. Extra calls are
  /// harmless.
  void tick(LocalTime now);
  /// Returns the monotonic time at which tick() is due, or Liveness::kNever. A healthy cluster has
  /// two or three deadlines per heartbeat interval.
  uint64_t next_deadline_us() const;

  /// Returns this node's id, or 0 before start().
  NodeId self() const { return self_.id(); }
  const NodeRecord& record() const { return self_.record; }
  /// Returns the installed cluster configuration, or null if the node is not a member yet.
  std::shared_ptr<const ClusterConfig> cluster_config() const { return self_.installed(); }
  /// Returns that configuration as it was committed, without later changes of address.
  std::shared_ptr<const ClusterConfig> committed_config() const { return self_.committed(); }
  /// Returns the other members in configuration order. Valid until the next non-const call.
  std::span<const MemberView> others() const { return self_.liveness.views(); }
  std::size_t members_up() const { return self_.is_member() ? self_.liveness.up_count() : 0; }
  /// Returns the largest distance of any member, or 0 if all are on the same LAN.
  uint64_t farthest_us() const { return self_.liveness.farthest_us(); }
  uint64_t cluster_ms(LocalTime now) const { return self_.clock.setting().cluster_ms(now); }
  const ClockSetting& clock_setting() const { return self_.clock.setting(); }
  uint64_t clock_error_ms() const { return self_.clock.error_ms(); }
  int64_t clock_offset_ms() const { return self_.clock.offset_ms(); }
  /// Returns whether the cluster clock is synchronized. The node must not serve clients earlier,
  /// because it could compute wrong expiry times. This becomes true permanently once a majority has
  /// reported its clocks. The node falls back to its saved offset after kTimeAwaitedUs, or
  /// immediately if there are fewer than three members.
  bool knows_time() const { return clock_sync_.knows_time(); }
  /// Returns whether the installed configuration lists this node's data directory.
  bool is_admitted() const { return self_.is_voter(); }
  /// Returns which members can vote. This node must be a member.
  const VoterCensus& voters() const { return census_; }
  /// Returns the recently seen nodes that are waiting to join.
  std::vector<Member> waiting_nodes() const { return admissions_.waiting_nodes(); }
  /// Returns each member's latest report on the progress of its partition moves.
  const Progress& progress() const { return moves_.progress(); }
  /// Returns why this node is not a member yet, or empty. Valid until the next non-const call.
  std::string_view waiting_reason() const { return discovery_.waiting_reason(); }
  const MembershipMetrics& metrics() const { return self_.metrics; }
  SwimMetrics gossip_metrics() const { return self_.liveness.metrics(); }
  /// Returns this node's SWIM incarnation number.
  uint64_t incarnation() const { return self_.liveness.incarnation(); }

 private:
  /// Passes a message to its component. Messages that concern several components have an overload.
  template <typename Message>
  void on(const Address& from, const Message& message, LocalTime now);
  void on(const Address& from, const Hello& hello, LocalTime now);
  void on(const Address& from, const JoinRequest& request, LocalTime now);
  void on(const Address& from, const ConfigOffer& offer, LocalTime now);
  void on(const Address& from, const ConfigRequest& request, LocalTime now);
  void on(const Address& from, const Gossip& gossip, LocalTime now);
  void on(const Address& from, const AddressUpdate& update, LocalTime now);
  /// Returns false for a message that uses a member's id but does not come from that member.
  bool screen(const Address& from, const MembershipMessage& message, LocalTime now);
  void probe(NodeId member, LocalTime now);
  void on_moved(std::span<const NodeId> members, LocalTime now);
  bool is_from_member(const Sender& sender);

  void become_member(std::shared_ptr<const ClusterConfig> config, LocalTime now);
  void install(std::shared_ptr<const ClusterConfig> config, LocalTime now);
  void member_heartbeat(LocalTime now);

  /// Sends the failure detector's messages and handles its status changes. A non-empty `why_down`
  /// overrides the logged reason for a member going down.
  void apply_swim_effects(const SwimEffects& effects, LocalTime now,
                          std::string_view why_down = {});
  /// Formats a monitored member's name and address for the log.
  std::string label_of(NodeId member) const;
  void on_member_up(NodeId member, LocalTime now);
  void on_member_down(NodeId member, std::string_view why, LocalTime now);

  /// Builds the next configuration from all pending changes. Returns null if there are none.
  std::shared_ptr<const ClusterConfig> compose(LocalTime now);
  void refresh_self(ClusterConfig* next) const;

  uint64_t next_heartbeat_us_ = 0;
  /// The last result of why_replacement_waits() for this node, and the heartbeats it has lasted.
  std::string wait_reason_;
  uint64_t wait_heartbeats_ = 0;
  std::set<NodeId> stopping_;  // The members that have announced a shutdown, possibly this one.

  LocalMember self_;
  VoterCensus census_{self_};
  ProtocolUpgrade upgrade_{self_};
  ClockSync clock_sync_{self_};
  Discovery discovery_{self_, std::bind_front(&Membership::become_member, this)};
  ConfigSync sync_{self_, consensus_, std::bind_front(&Membership::install, this)};
  Consensus consensus_{self_, sync_, std::bind_front(&Membership::compose, this)};
  Admissions admissions_{self_};
  ChangeRequests changes_{self_, census_, admissions_, discovery_, consensus_, sync_};
  MoveDriver moves_{self_, consensus_};
  FlushCoordinator flusher_{self_, census_, changes_};
  AddressSync addresses_{self_, std::bind_front(&Membership::on_moved, this)};
};

}  // namespace kindred::membership
