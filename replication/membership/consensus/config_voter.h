#pragma once

#include "replication/membership/consensus/config_proposer.h"
#include "replication/membership/consensus/config_sync.h"
#include "replication/membership/record_store.h"

namespace kindred::membership {

/// The Paxos acceptor role: votes on the cluster configurations that other members propose. Each
/// vote is synced to disk before it is sent. See docs/design/membership.md.
class ConfigVoter {
 public:
  /// The references must outlive this object.
  ConfigVoter(RecordStore& store, ConfigSync& sync, ConfigProposer& proposer,
              const ClusterClock& clock, MembershipPorts& ports, MembershipMetrics& metrics)
      : store_(store),
        self_(store.view()),
        sync_(sync),
        proposer_(proposer),
        clock_(clock),
        ports_(ports),
        metrics_(metrics) {}

  void receive(const Address& from, const Prepare& prepare, LocalTime now);
  void receive(const Address& from, const Accept& accept, LocalTime now);

 private:
  bool may_vote(const Address& from, const Sender& sender, ConfigNumber instance, LocalTime now);
  void vote(const Address& to, MembershipMessage answer);

  RecordStore& store_;
  LocalMember self_;
  ConfigSync& sync_;
  ConfigProposer& proposer_;
  const ClusterClock& clock_;
  MembershipPorts& ports_;
  MembershipMetrics& metrics_;
};

}  // namespace kindred::membership
