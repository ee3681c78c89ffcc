#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "replication/membership/changes/admissions.h"
#include "replication/membership/changes/change_queue.h"
#include "replication/membership/consensus/config_proposer.h"
#include "replication/membership/consensus/config_sync.h"
#include "replication/membership/consensus/voter_census.h"
#include "replication/membership/formation/discovery.h"
#include "replication/membership/gossip/liveness.h"
#include "replication/membership/record_store.h"
#include "replication/membership/settings.h"

namespace kindred::membership {

/// The arguments of RING JOIN, LEAVE, REMOVE, REPLACE or REPLICAS.
struct RingChange {
  ChangeKind kind = ChangeKind::kJoin;
  /// The name, peer address or id of the affected member, or empty for this node. For a join, it is
  /// the peer address of the other party: the waiting node, or a member if the command runs on the
  /// waiting node.
  std::string node;
  std::string replacement;  // For kReplace, the peer address of the new node.
  /// Whether to commit this change immediately instead of staging it for RING COMMIT.
  bool now = false;
  /// Whether `node` names a data centre. All its nodes are affected, and N is changed to match.
  bool is_datacenter = false;
  uint8_t replicas = 0;  // The new N, for kReplicas.
};

/// Turns operators' commands, such as RING JOIN or KEYSPACE SET, into queued edits of the cluster
/// configuration, and fails those that are not committed in time.
class ChangeRequests {
 public:
  /// The references must outlive this object.
  ChangeRequests(const MembershipConfig& settings, const RecordStore& store,
                 const VoterCensus& census, const Admissions& admissions, Discovery& discovery,
                 ConfigProposer& proposer, ConfigSync& sync, MembershipPorts& ports);

  /// Requests a ring change. MembershipPorts::change_done() reports the outcome, possibly during
  /// this call, once the change is committed or staged. Partitions move afterwards.
  void request_change(ChangeToken token, const RingChange& change, LocalTime now);
  /// Removes the members named in `lost` even if that discards data, and restores the votes of
  /// members whose data directories were replaced. It needs no majority. If a whole data centre is
  /// removed, N is lowered to match. This implements RING REMOVE ... FORCE and, if `lost` is empty,
  /// RING RECOVER. It reports the outcome like request_change().
  void recover(ChangeToken token, const std::vector<std::string>& lost, LocalTime now);
  /// Calls recover() for all members of the named data centres.
  void recover_datacenters(ChangeToken token, const std::vector<std::string>& lost, LocalTime now);
  /// These commit or discard all staged changes, and report the outcome like request_change().
  void commit_staged(ChangeToken token, LocalTime now);
  void clear_staged(ChangeToken token, LocalTime now);
  /// A function that edits the cluster configuration, for example to change a keyspace or an ACL
  /// user. It either modifies its argument and returns an empty string, or leaves it unchanged and
  /// returns an error reply without the leading '-'. It may be called again on a newer
  /// configuration. request_edit() reports the outcome through MembershipPorts::change_done().
  using ConfigEdit = std::function<std::string(ClusterConfig*)>;
  void request_edit(ChangeToken token, ConfigEdit edit, LocalTime now);

  /// Queues a change and starts a proposal for it.
  void submit_change(PendingConfigChange pending, LocalTime now);
  /// The caller must check that the request's member entry describes its sender.
  void receive(const Address& from, const JoinRequest& request, LocalTime now);
  /// Resumes the RING JOIN and RING REPLACE commands whose new node has now contacted this one.
  void retry_lookups(LocalTime now);
  ChangeQueue& queue() { return queue_; }

  void tick(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  /// A join or replacement that is waiting for the new node's Hello.
  struct Lookup {
    ChangeToken token = 0;
    RingChange change;
    uint64_t deadline_us = 0;
  };

  PendingConfigChange pending_change(ChangeToken token, ConfigEdit edit, LocalTime now);
  void look_up(const Lookup& lookup, LocalTime now);
  void submit_for_datacenter(const Lookup& lookup, LocalTime now);
  void await_hello(const Lookup& lookup);
  void install_without_vote(ChangeToken token, const ConfigEdit& edit, LocalTime now);

  const MembershipConfig& settings_;
  const RecordStore& store_;
  LocalMember self_;
  const VoterCensus& census_;
  const Admissions& admissions_;
  Discovery& discovery_;
  ConfigProposer& proposer_;
  ConfigSync& sync_;
  MembershipPorts& ports_;
  ChangeQueue queue_;
  std::vector<Lookup> lookups_;
};

}  // namespace kindred::membership
