#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "replication/membership/clock/cluster_clock.h"
#include "replication/membership/formation/formation.h"
#include "replication/membership/local_member.h"
#include "replication/membership/ports.h"

namespace kindred::membership {

/// Tracks the existing cluster that this node is waiting to join, and the RING JOIN requests that
/// it has sent to members of that cluster.
class Joiner {
 public:
  /// `ports` must outlive this object.
  Joiner(LocalMember self, MembershipPorts& ports) : self_(self), ports_(ports) {}

  /// Records a configuration of the seeds' cluster.
  void note_cluster(const ClusterConfig& config);
  /// Records whether this node has promised to join that cluster. Returns true if may_join() has
  /// just become true.
  [[nodiscard]] bool set_binding(PromiseBinding binding);
  void forget_cluster();
  /// Records the running member that has this node's name, or null if there is none.
  void set_namesake(const Member* member) {
    namesake_ = member != nullptr ? std::optional(*member) : std::nullopt;
  }
  /// Returns the seeds' cluster, or 0 if none is known.
  ClusterId cluster() const { return cluster_seen_; }
  bool may_join() const { return may_join_; }
  /// Returns whether a newer configuration of the same cluster has been seen.
  bool is_outdated(const ClusterConfig& config) const;
  /// Returns log text that explains why the cluster has not admitted this node.
  std::string waiting_reason(const Promise& promise, const Address& own_address,
                             bool auto_join) const;

  /// Asks the member at `to` to admit this node. MembershipPorts::change_done() reports the
  /// outcome.
  void request_join(ChangeToken token, const Address& to, Member member, bool commit_now,
                    uint64_t deadline_us);
  void receive(const JoinReply& reply);
  void tick(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  struct SentJoin {
    ChangeToken token = 0;
    uint64_t deadline_us = 0;
  };

  LocalMember self_;
  MembershipPorts& ports_;
  ClusterId cluster_seen_ = 0;  // The seeds' cluster, while this node waits to join it.
  ConfigNumber newest_seen_;    // The newest configuration seen from that cluster.
  std::optional<Member> namesake_;
  bool may_join_ = false;
  bool is_bound_elsewhere_ = false;
  std::map<uint64_t, SentJoin> sent_joins_;  // Keyed by request id.
};

}  // namespace kindred::membership
