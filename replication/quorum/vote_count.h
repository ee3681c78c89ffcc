#pragma once

#include "replication/ports/messages.h"

// The rules by which owners vote on a transaction (docs/design/transactions.md). They are those of
// quorum-based commit (Skeen 1982): each votes once, and ayes and noes can't both be enough.

namespace kindred {

/// The owners before and after a partition's move.
struct Electorate {
  VoterQuorum of_old;
  VoterQuorum of_new;

  bool is_quorum(VoterSet voters) const;
  /// Whether the others are no quorum.
  bool can_block(VoterSet voters) const { return !is_quorum(~voters); }
};

/// Adds what another voter knows.
void join(VoteCount& count, const VoteCount& other);

/// Casts the vote of `voter` where it has not voted and has a reason to. `has_waited`: those who
/// have not answered yet are not waited for any longer.
void vote(VoteCount& count, const Electorate& electorate, VoterSet voter, bool has_waited);

/// Sets the decision where the votes make one.
void decide(VoteCount& count, const Electorate& electorate);

}  // namespace kindred
