#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "replication/core/shard_core.h"
#include "replication/quorum/vote_count.h"
#include "replication/replica/kept_write.h"
#include "replication/replica/look_turns.h"

namespace kindred {

/// This shard's part in votes on transactions of several keys (docs/design/transactions.md). Every
/// voter that holds a proposal brings it to a decision, so none waits for its coordinator.
class Proposals {
 public:
  using Write = std::shared_ptr<const KeptWrite>;
  /// Stores a write in this node's copy, and calls note_stored() if it could.
  using Store = std::function<void(const Write& write, Now now)>;
  using Decided = std::function<void(Decision decision, const Write& write, Now now)>;

  Proposals(ShardCore& core, LookTurns& turns, Store store)
      : core_(core), turns_(turns), store_(std::move(store)) {}

  /// This node may have voted on proposals up to that stamp, and knows no more how.
  void forget_up_to(Stamp stamp) { forgotten_ = std::max(forgotten_, stamp); }
  /// So much waits for decisions that nothing more is proposed or held.
  bool is_full() const;
  /// Whether no look has passed the write of that dot at this copy.
  bool has_guarded(const Dot& dot) const;

  /// Puts a write that this node has just computed to the vote. Calls `decided` once, in a later
  /// step; after kCommit that stores and sends it. This node alone must be no write quorum.
  void propose(const LookedWrite& write, const ResolvedQuorum& quorum, Decided decided, Now now);
  /// `may_guard`: this copy would take it as a LookedWrite.
  void on_proposal(NodeId from, const Proposal& message, bool may_guard, Now now);
  void on_votes(NodeId from, const Votes& message, Now now);
  /// The engine was given the agreed write of that dot. It is given it again unless it says in time
  /// that it holds it: note_stored().
  void note_storing(const Dot& dot, Now now);
  void note_stored(const Dot& dot, Now now);

  void tick(Now now);
  size_t size() const { return open_.size(); }

 private:
  /// Until it is decided, and after kCommit until it is stored here.
  struct Open {
    Write write;
    std::vector<NodeId> voters;
    Electorate electorate;
    VoteCount count;
    VoterSet self = 0;
    Decided decided;         // at its coordinator
    bool may_vote = true;    // else it may have done so before, and forgotten
    bool may_store = true;   // else it may show what has been reaped since
    uint64_t due_us = 0;     // of the next reminder
    uint32_t reminders = 0;  // so far
    uint32_t fruitless = 0;  // of these, in a row: enough voters answered and nothing was decided
    VoterSet heard = 0;      // since the last one

    bool is_guarded() const { return (count.guards & self) != 0 && may_vote; }
  };
  struct Ended {
    Decision decision = Decision::kOpen;
    bool was_guarded = false;
  };

  Open& open(const Proposal& message, Now now);
  bool is_surely_new(const Proposal& message) const;
  void store_or_close(Open& proposal, Now now);
  void guard(Open& proposal);
  void take_in(Open& proposal, NodeId from, const VoteCount& count, bool answers, Now now);
  void act_on_decision(Open& proposal, Now now);
  void remind(Open& proposal, Now now);
  void tell_others(const Open& proposal);
  void answer_ended(NodeId to, Votes votes);
  void remember(const Dot& dot, const Ended& ended);
  void close(Open& proposal, Now now);

  ShardCore& core_;
  LookTurns& turns_;
  Store store_;
  std::map<Dot, Open> open_;
  size_t open_bytes_ = 0;
  std::map<Dot, Ended> ended_;  // the latest ones
  Stamp forgotten_ = 0;
};

}  // namespace kindred
