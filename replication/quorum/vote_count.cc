#include "replication/quorum/vote_count.h"

#include <bit>

#include "replication/causal/bug_bank.h"

namespace kindred {

bool Electorate::is_quorum(VoterSet voters) const {
  return std::popcount(voters & of_old.voters) >= of_old.needed &&
         std::popcount(voters & of_new.voters) >= of_new.needed;
}

void join(VoteCount& count, const VoteCount& other) {
  count.guards |= other.guards;
  count.declined |= other.declined;
  count.ayes |= other.ayes;
  count.noes |= other.noes;
  if (count.decision == Decision::kOpen) {
    count.decision = other.decision;
  }
}

/// Only a guard casts the first no. One who declined keeps its vote until another has voted: of
/// three owners it then decides, whichever of the two others is gone.
void vote(VoteCount& count, const Electorate& electorate, VoterSet voter, bool has_waited) {
  const bool has_voted = ((count.ayes | count.noes) & voter) != 0;
  if (has_voted && !KINDRED_BUG(voter_changes_its_mind)) {
    return;
  }
  if (electorate.is_quorum(count.guards)) {
    count.ayes |= voter;
  } else if (count.noes != 0 ||
             (has_waited && count.declined != 0 && (count.guards & voter) != 0)) {
    count.noes |= voter;
  }
}

void decide(VoteCount& count, const Electorate& electorate) {
  if (count.decision != Decision::kOpen) {
    return;
  }
  if (electorate.is_quorum(count.ayes)) {
    count.decision = Decision::kCommit;
  } else if (electorate.can_block(count.noes) || electorate.can_block(count.declined)) {
    count.decision = Decision::kAbort;
  }
}

}  // namespace kindred
