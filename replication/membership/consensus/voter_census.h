#pragma once

#include <map>
#include <string>
#include <string_view>

#include <set>
#include "replication/membership/gossip/liveness.h"
#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Tracks which members can vote on the next cluster configuration, and explains to the operator
/// how to regain a majority. A member cannot vote if it is down, or if its data directory has been
/// replaced. The node must be a member. See docs/design/membership.md.
class VoterCensus {
 public:
  /// `liveness` must outlive this object.
  VoterCensus(LocalMember self, const Liveness& liveness) : self_(self), liveness_(liveness) {}

  /// Records the data directory and configuration version that a member has reported.
  void note(const Gossip& gossip);

  /// Returns whether a majority of all members can vote, not counting the votes of `excluded`.
  bool has_majority(const std::set<NodeId>& excluded = {}) const;
  bool are_all_up() const;
  /// Returns whether a live member has a newer configuration than this node.
  bool is_behind() const;
  /// Enters the current data directories of all live members in `next`, which restores their votes.
  void readmit_all(ClusterConfig* next) const;

  /// Returns a NOMAJORITY error reply for `action`. It states `outcome`, and ends with advice().
  std::string refusal(std::string_view action, std::string_view outcome) const;
  /// Names the members that cannot vote and the next step.
  std::string advice() const;
  /// Explains what keeps a member's new data directory from counting in its partitions, and names
  /// the next step. Returns an empty string if the member needs no help.
  std::string why_replacement_waits(const Member& member) const;
  /// Returns true once each time that all members are up but too few of them can vote.
  [[nodiscard]] bool take_deadlock();

 private:
  enum class Standing { kVoter, kDown, kReplaced };
  struct Report {
    DirectoryId directory = 0;
    ConfigNumber number;
  };

  bool is_up(NodeId member) const;
  DirectoryId directory_of(const Member& member) const;
  Standing standing_of(const Member& member) const;
  /// Returns the members with this standing, separated by spaces, as RING REMOVE accepts them.
  std::string names_of(Standing standing) const;
  std::string removal_arguments() const;

  LocalMember self_;
  const Liveness& liveness_;
  std::map<NodeId, Report> reports_;
  bool is_deadlocked_ = false;
};

}  // namespace kindred::membership
