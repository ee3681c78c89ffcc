#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "replication/core/shard_core.h"
#include "replication/quorum/vote_count.h"
#include "replication/replica/kept_write.h"
#include "replication/replica/look_turns.h"
#include "replication/replica/proposal_records.h"

namespace kindred {

/// This shard's part in votes on transactions of several keys (docs/design/transactions.md). Every
/// voter that holds a proposal brings it to a decision, so none waits for its coordinator.
class Proposals {
 public:
  using Write = std::shared_ptr<const KeptProposal>;
  /// Stores a write in this node's copy, and calls note_stored() if it could.
  using Store = std::function<void(const Write& write, Now now)>;
  using Decided = std::function<void(Decision decision, const Write& write, Now now)>;

  Proposals(ShardCore& core, LookTurns& turns, Store store)
      : core_(core), turns_(turns), store_(std::move(store)) {}

  /// This node may have voted on proposals up to that stamp, and knows no more how.
  void forget_up_to(Stamp stamp) { forgotten_ = std::max(forgotten_, stamp); }
  /// Whether this is one of them.
  bool may_have_forgotten(const Proposal& message) const;
  /// Guards again what a start found under KeyRef::proposal(). After the round marks.
  void restore(const KeyRef& key, const State& record, Now now);
  /// So much waits for decisions that no such write is proposed or held. Those with large records
  /// have a bound of their own, so they keep no others out.
  bool is_full_for(const LookedWrite& write) const;
  /// Whether no look has passed the write of that dot at this copy.
  bool has_guarded(const Dot& dot) const;

  /// Puts a write that this node has just computed to the vote. Calls `decided` once, in a later
  /// step; after kCommit that stores and sends it.
  void propose(const LookedWrite& write, const ResolvedQuorum& quorum, Decided decided, Now now);
  /// `may_guard`: this copy would take it as a LookedWrite.
  void on_proposal(NodeId from, const Proposal& message, bool may_guard, Now now);
  void on_votes(NodeId from, const Votes& message, Now now);
  /// A store of IdKind::kProposal has ended.
  void on_stored(StoreToken token, bool ok, Now now);
  /// The engine was given the agreed write of that dot. It is given it again unless it says in time
  /// that it holds it: note_stored().
  void note_storing(const Dot& dot, Now now);
  void note_stored(const Dot& dot, Now now);

  void tick(Now now);
  size_t size() const { return open_.size(); }
  /// Whether it holds for a key that is being voted on.
  bool any_key(const std::function<bool(const KeyRef&)>& holds) const;

 private:
  /// How a node may vote. It votes once, and a start forgets all but a guard's no.
  enum class Voice : uint8_t { kNone, kAyeAlone, kAny };
  /// Counts how often enough voters have answered while nothing was decided.
  struct RollCall {
    VoterSet heard = 0;
    uint32_t completed = 0;
  };
  /// Until it is decided, and after kCommit until it is stored here.
  struct Open {
    Write write;
    Electorate electorate;
    VoteCount count;
    VoterSet self = 0;
    NodeId proposer = 0;  // who brought it
    Decided decided;      // at its coordinator
    Voice voice = Voice::kAny;
    bool may_store = true;  // else it may show what has been reaped since

    std::optional<KeyRef> record;  // of a guard: where it is stored
    VoteCount unstored;            // what this guard will say once its engine holds that
    StoreToken storing = 0;        // of that store; 0: none is under way

    uint64_t due_us = 0;     // of the next reminder
    uint32_t reminders = 0;  // so far
    VoterSet forgetful = 0;  // had it, and answer that they know nothing of it
    RollCall of_quorum;
    RollCall of_all;

    const Proposal& message() const { return write->message(); }
    bool is_guarded() const { return record.has_value(); }
    bool is_overdue() const { return reminders > 0; }
  };
  struct Ended {
    Decision decision = Decision::kOpen;
    bool was_guarded = false;
  };

  Open& open(Write write, Now now);
  void guard(Open& proposal, const KeyRef& record);
  void begin_to_guard(Open& proposal);
  void store_record(Open& proposal);
  void erase_record(const KeyRef& record);
  void cast_vote(Open& proposal);
  void go_on(Open& proposal, const VoteCount& before, NodeId asker, Now now);
  void take_in(Open& proposal, NodeId from, const VoteCount& count, bool is_asked, Now now);
  void act_on_decision(Open& proposal, Now now);
  void store_or_close(Open& proposal, Now now);
  void remind(Open& proposal, Now now);
  bool is_hopeless(Open& proposal) const;
  void tell_others(const Open& proposal, bool with_write);
  void answer_ended(NodeId to, Votes votes);
  void remember(const Dot& dot, const Ended& ended);
  void close(Open& proposal, Now now);

  ShardCore& core_;
  LookTurns& turns_;
  Store store_;
  std::map<Dot, Open> open_;
  std::array<size_t, 2> open_bytes_{};  // by has_large_record()
  ProposalKeys record_keys_;
  std::map<StoreToken, Dot> storing_;
  uint64_t stores_ = 0;         // of records, so far
  std::map<Dot, Ended> ended_;  // the latest ones
  Stamp forgotten_ = 0;
};

}  // namespace kindred
