#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "replication/membership/consensus/config_sync.h"
#include "replication/membership/consensus/paxos.h"
#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Agrees with the other members on the next cluster configuration, by Paxos. It runs this node's
/// proposals, including resends, backoff and recovery from a failed proposer, and votes on those of
/// others. Each vote is synced to disk before it counts. See docs/design/membership.md.
class Consensus {
 public:
  /// Returns the configuration to propose, or null if nothing needs to change.
  using Compose = std::function<std::shared_ptr<const ClusterConfig>(LocalTime)>;

  Consensus(LocalMember& self, ConfigSync& sync, Compose compose)
      : self_(self), sync_(sync), compose_(std::move(compose)) {}

  /// Starts a Paxos proposal for the pending configuration changes. If there are none and
  /// `recovers` is set, it instead proposes the configuration that this node last voted for, in
  /// case the original proposer has failed.
  void propose(LocalTime now, bool recovers = false);
  /// Makes tick() call propose() at `due_us`. Liveness::kNever cancels this.
  void schedule(uint64_t due_us) { scheduled_us_ = due_us; }
  uint64_t scheduled_us() const { return scheduled_us_; }
  void abandon();

  void receive(const Address& from, const Prepare& prepare, LocalTime now);
  void receive(const Address& from, const Accept& accept, LocalTime now);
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
  bool may_vote(const Address& from, const Sender& sender, ConfigNumber instance, LocalTime now);
  void vote(const Address& to, MembershipMessage answer);
  void send_proposal();
  void schedule_recovery(LocalTime now);

  LocalMember& self_;
  ConfigSync& sync_;
  const Compose compose_;
  Acceptor& acceptor_ = self_.record.acceptor;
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
  uint64_t propose_from_us_ = 0;  // The earliest time for the next proposal.
  uint64_t scheduled_us_ = Liveness::kNever;
  /// If this node has voted for a configuration and has not learned the outcome by this time, it
  /// proposes that configuration itself.
  uint64_t recover_at_us_ = Liveness::kNever;
};

}  // namespace kindred::membership
