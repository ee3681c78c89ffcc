#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "replication/membership/changes/admissions.h"
#include "replication/membership/changes/change.h"
#include "replication/membership/consensus/consensus.h"
#include "replication/membership/consensus/voter_census.h"
#include "replication/membership/formation/discovery.h"

namespace kindred::membership {

inline constexpr char kNotMemberYet[] =
    "LOADING this node is not a member of a cluster yet; run the command on a member";

/// Holds the changes of the cluster that were requested at this node, such as RING JOIN or KEYSPACE
/// SET, until they commit, fail or time out.
class ChangeRequests {
 public:
  ChangeRequests(LocalMember& self, const VoterCensus& census, const Admissions& admissions,
                 Discovery& discovery, Consensus& consensus, ConfigSync& sync)
      : self_(self),
        census_(census),
        admissions_(admissions),
        discovery_(discovery),
        consensus_(consensus),
        sync_(sync) {}

  /// Calls `done` once the change is committed or staged. Partitions move afterwards.
  void request(const RingChange& change, ChangeDone done, LocalTime now);
  /// Commits an edit, together with the layers and epochs that a change of the keyspaces needs.
  void request_edit(ConfigEdit edit, ChangeDone done, LocalTime now);
  /// Queues an edit and starts a proposal for it.
  void submit(ConfigEdit edit, ChangeDone done, uint64_t deadline_us, LocalTime now);

  /// The caller must check that the request's member entry describes its sender.
  void receive(const Address& from, const JoinRequest& join, LocalTime now);
  void receive(const JoinReply& reply);
  /// Resumes the RING JOIN and RING REPLACE commands whose new node has now contacted this one.
  void retry_lookups(LocalTime now);

  /// Applies the pending edits to `next`. Those that fail or need no commit complete immediately.
  void apply(ClusterConfig* next);
  /// Completes the proposed changes if the new configuration is this node's own proposal. Otherwise
  /// they wait for the next proposal.
  void config_installed(bool is_own);
  void tick(LocalTime now);
  uint64_t next_deadline_us() const;

 private:
  struct Pending {
    ChangeDone done;
    uint64_t deadline_us = 0;
    /// It is null while the change waits for a new node's Hello, or for a JoinReply.
    ConfigEdit edit = {};
    bool is_proposed = false;
    RingChange awaits_hello = {};
    uint64_t join_id = 0;            // The id of the JoinRequest that this node has sent, or 0.
    std::string timeout_error = {};  // The reply if `edit` is still null at the deadline.
  };

  bool enqueue(Pending pending);
  std::vector<Pending> extract_if(const auto& matches);
  Result<ConfigEdit> edit_for(const RingChange& change) const;
  void await_hello(const RingChange& change, Pending pending);
  void ask_to_join(const RingChange& change, Pending pending);
  void recover(const RingChange& change, Pending pending, LocalTime now);
  void install_without_vote(const ConfigEdit& edit, Pending pending);

  LocalMember& self_;
  const VoterCensus& census_;
  const Admissions& admissions_;
  Discovery& discovery_;
  Consensus& consensus_;
  ConfigSync& sync_;
  std::vector<Pending> pending_;
};

}  // namespace kindred::membership
