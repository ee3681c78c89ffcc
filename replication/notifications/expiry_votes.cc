#include "replication/notifications/expiry_votes.h"

#include <algorithm>

#include "replication/keyspace/full_key.h"

namespace kindred::notifications {

bool ExpiryVotes::add(NodeId voter, const ExpiryVote& vote, uint64_t now_ms) {
  if (vote.at_ms + kLateMsMax < now_ms) {
    return false;
  }
  forget_old(now_ms);
  const uint64_t id = std::hash<std::string>()(vote.key) + vote.at_ms * kDatabases + vote.database;
  const auto [at, is_new] = votes_.try_emplace(id);
  if (is_new) {
    order_.emplace_back(vote.at_ms, id);
  }
  Votes& votes = at->second;
  if (votes.is_decided || std::ranges::find(votes.voters, voter) != votes.voters.end()) {
    return false;
  }
  votes.voters.push_back(voter);
  votes.is_decided = votes.voters.size() >= vote.needed;
  return votes.is_decided;
}

void ExpiryVotes::forget_old(uint64_t now_ms) {
  while (!order_.empty() &&
         (order_.size() >= kKeysMax || order_.front().first + kLateMsMax < now_ms)) {
    votes_.erase(order_.front().second);
    order_.pop_front();
  }
}

}  // namespace kindred::notifications
