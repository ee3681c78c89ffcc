#include "replication/membership/consensus/paxos.h"

#include <utility>

#include "replication/base/assert.h"

namespace kindred::membership {

ConfigNumber number_of(const ClusterConfig& config) {
  return {config.generation, config.epoch};
}

ConfigNumber number_after(const ClusterConfig& config) {
  return {config.generation, config.epoch + 1};
}

bool Acceptor::prepare(ConfigNumber asked, Ballot ballot) {
  if (instance != asked) {
    *this = {};
    instance = asked;
  }
  if (ballot < promised) {
    return false;
  }
  promised = ballot;
  return true;
}

bool Acceptor::accept(ConfigNumber asked, Ballot ballot,
                      std::shared_ptr<const ClusterConfig> proposed) {
  if (!prepare(asked, ballot)) {
    return false;
  }
  KINDRED_ASSERT(proposed != nullptr && promised == ballot,
                 "An acceptor accepts a proposal only at the highest ballot that it has promised.");
  accepted = ballot;
  cluster_config = std::move(proposed);
  return true;
}

Proposer::Proposer(const ClusterConfig& before, Ballot ballot,
                   std::shared_ptr<const ClusterConfig> own)
    : instance_(number_after(before)), ballot_(ballot), cluster_config_(std::move(own)) {
  KINDRED_ASSERT(!before.members.empty() && cluster_config_ != nullptr,
                 "A proposal has a value and at least one voter.");
  for (const Member& member : before.members) {
    voters_.insert({member.id, member.directory});
  }
}

std::vector<NodeId> Proposer::awaited() const {
  std::vector<NodeId> nodes;
  for (const Voter& voter : voters_) {
    if (!answered_.contains(voter)) {
      nodes.push_back(voter.node);
    }
  }
  return nodes;
}

bool Proposer::prepared(Voter voter, Ballot ballot, Ballot accepted,
                        const std::shared_ptr<const ClusterConfig>& cluster_config) {
  if (is_accepting_ || ballot != ballot_ || !voters_.contains(voter)) {
    return false;
  }
  // Adopt the accepted proposal with the highest ballot, because it may already have been chosen.
  if (cluster_config != nullptr && accepted > highest_accepted_) {
    highest_accepted_ = accepted;
    cluster_config_ = cluster_config;
  }
  answered_.insert(voter);
  is_accepting_ = answered_.size() >= majority();
  if (is_accepting_) {
    answered_.clear();
  }
  return is_accepting_;
}

bool Proposer::accepted(Voter voter, Ballot ballot) {
  if (!is_accepting_ || is_chosen_ || ballot != ballot_ || !voters_.contains(voter)) {
    return false;
  }
  answered_.insert(voter);
  is_chosen_ = answered_.size() >= majority();
  return is_chosen_;
}

}  // namespace kindred::membership
