#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "replication/membership/consensus/paxos.h"
#include "replication/membership/gossip/liveness.h"
#include "replication/membership/local_member.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// Runs this node's Paxos proposals for the next cluster configuration, including resends, backoff
/// and recovery from a failed proposer. See docs/design/membership.md.
class ConfigProposer {
 public:
  struct Callbacks {
    std::function<bool()> is_running;
    /// Returns the configuration to propose, or null if nothing needs to change.
    std::function<std::shared_ptr<const ClusterConfig>(LocalTime)> compose;
    /// Syncs the acceptor to disk, and later passes this node's own vote to receive().
    std::function<void(MembershipMessage)> persist_vote;
    /// Reports that a majority has accepted a configuration.
    std::function<void(const std::shared_ptr<const ClusterConfig>&)> chosen;
    std::function<void()> message_rejected;
  };

  /// `acceptor` is this node's own Paxos state. It and `ports` must outlive this object.
  ConfigProposer(LocalMember self, Acceptor& acceptor, MembershipPorts& ports, Callbacks callbacks);

  /// Starts a Paxos proposal for the pending configuration changes. If there are none and
  /// `recovers` is set, it instead proposes the configuration that this node last voted for, in
  /// case the original proposer has failed.
  void propose(LocalTime now, bool recovers = false);
  /// Makes tick() call propose() at `due_us`. Liveness::kNever cancels this.
  void schedule(uint64_t due_us) { scheduled_us_ = due_us; }
  uint64_t scheduled_us() const { return scheduled_us_; }
  /// Call this after voting for a proposal. If its proposer fails, this node later completes it.
  void schedule_recovery(LocalTime now);
  void abandon();
  /// Sets the round-trip time to the farthest voter.
  void set_distance(uint64_t distance_us) { distance_us_ = distance_us; }

  void receive(const Prepared& prepared);
  void receive(const Accepted& accepted);
  void receive(const Refused& refused, LocalTime now);

  /// Starts the next Paxos instance. Returns whether the installed configuration is this node's own
  /// proposal.
  [[nodiscard]] bool config_installed(LocalTime now);
  /// Records a configuration that this node installs by force, without a vote.
  void set_own_proposal(std::shared_ptr<const ClusterConfig> forced) {
    own_proposal_ = std::move(forced);
  }
  bool is_own_sent() const { return is_own_sent_; }

  void tick(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  void send_proposal();

  LocalMember self_;
  Acceptor& acceptor_;
  MembershipPorts& ports_;
  Callbacks callbacks_;
  std::optional<Proposer> attempt_;
  std::shared_ptr<const ClusterConfig> own_proposal_;
  /// Whether Paxos Accept messages were sent for `own_proposal_`. If so, the proposal may still be
  /// committed even if this node abandons it.
  bool is_own_sent_ = false;
  uint64_t attempts_ = 0;  // The number of proposals made in the current Paxos instance.
  /// The highest ballot number seen in the Paxos vote on the next configuration.
  uint64_t highest_ballot_number_ = 0;
  uint64_t resend_us_ = Liveness::kNever;
  uint64_t resend_pause_us_ = 0;
  uint64_t distance_us_ = 0;
  uint64_t propose_from_us_ = 0;  // The earliest time for the next proposal.
  uint64_t scheduled_us_ = Liveness::kNever;
  /// If this node has voted for a configuration and has not learned the outcome by this time, it
  /// proposes that configuration itself.
  uint64_t recover_at_us_ = Liveness::kNever;
};

}  // namespace kindred::membership
