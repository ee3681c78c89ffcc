#pragma once

#include <set>
#include <string>
#include <string_view>

#include "replication/membership/local_member.h"

namespace kindred::membership {

/// Derives from gossip which members can vote on the next cluster configuration, and explains to
/// the operator how to regain a majority. A member cannot vote if it is down, or if its data
/// directory has been replaced. The node must be a member. See docs/design/membership.md.
class VoterCensus {
 public:
  explicit VoterCensus(const LocalMember& self) : self_(self) {}

  /// Returns whether a majority of all members can vote, not counting the votes of `excluded`.
  bool has_majority(const std::set<NodeId>& excluded = {}) const;
  /// Returns whether a live member has a newer configuration than this node.
  bool is_behind() const;
  /// Enters the current data directories of all live members in `next`, which restores their votes.
  void readmit_all(ClusterConfig* next) const;

  /// Returns a NOMAJORITY error reply for `action`. It states `outcome`, and ends with advice().
  std::string refusal(std::string_view action, std::string_view outcome) const;
  /// Names the members that cannot vote and the next step. An error reply names a RING command,
  /// which its client can send. Other texts name kindred-ctl where possible.
  std::string advice(bool is_reply = false) const;
  /// Explains what keeps a member's new data directory from counting in its partitions, and names
  /// the next step. Returns an empty string if the member needs no help.
  std::string why_replacement_waits(const Member& member) const;
  /// Returns true once each time that all members are up but too few of them can vote.
  [[nodiscard]] bool take_deadlock();

 private:
  enum class Standing { kVoter, kDown, kReplaced };

  bool is_up(NodeId member) const;
  DirectoryId directory_of(const Member& member) const;
  Standing standing_of(const Member& member) const;
  /// Returns the members with this standing, separated by spaces, as RING REMOVE accepts them.
  std::string names_of(Standing standing) const;
  std::string removal_command(bool is_reply) const;

  const LocalMember& self_;
  bool is_deadlocked_ = false;
};

}  // namespace kindred::membership
