#include "replication/replica/proposals.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "replication/causal/bug_bank.h"

namespace kindred {

namespace {

constexpr size_t kEndedMax = 16'384;
constexpr size_t kOpenBytesMax = size_t{256} << 20;
/// Pauses between reminders double so often, from SilentPeers::kPatienceUs on.
constexpr uint32_t kDoublingsMax = 3;
/// A proposal is given up after so many roll calls: some two seconds where all voters answer, a
/// minute where a quorum does. Who is away may have stored it.
constexpr uint32_t kRollCallsOfAll = 7;
constexpr uint32_t kRollCallsOfQuorum = 150;

/// 0 where the node is none of them.
VoterSet voter_of(std::span<const NodeId> voters, NodeId node) {
  const auto place = std::find(voters.begin(), voters.end(), node);
  return place == voters.end() ? 0 : VoterSet{1} << (place - voters.begin());
}

Votes votes_on(const LookedWrite& write, const VoteCount& count) {
  return {write.id, write.entries.front().key.partition, write.dot, count};
}

/// Whether one of `voters` has said more in `after`.
bool has_spoken(VoterSet voters, const VoteCount& before, const VoteCount& after) {
  return (((before.guards ^ after.guards) | (before.declined ^ after.declined) |
           (before.ayes ^ after.ayes) | (before.noes ^ after.noes)) &
          voters) != 0;
}

}  // namespace

bool Proposals::is_full_for(const LookedWrite& write) const {
  return open_bytes_[has_large_record(write)] > kOpenBytesMax;
}

bool Proposals::has_guarded(const Dot& dot) const {
  const auto known = open_.find(dot);
  const auto ended = ended_.find(dot);
  return known != open_.end() ? known->second.is_guarded()
                              : ended != ended_.end() && ended->second.was_guarded;
}

/// Not one whose look this copy has answered and whose write it still awaits.
bool Proposals::may_have_forgotten(const Proposal& message) const {
  if (message.dot.stamp > forgotten_ || open_.contains(message.dot) ||
      ended_.contains(message.dot) || KINDRED_BUG(voter_forgets_its_vote)) {
    return false;
  }
  const ToldStamps::Told* told = core_.told_stamps.find(message.entries.front().key.hash);
  return told == nullptr || told->dot != message.dot || !told->is_awaited;
}

// --- guards ---

Proposals::Open& Proposals::open(Write write, Now now) {
  const Proposal& message = write->message();
  open_bytes_[has_large_record(message)] += write->size_bytes();
  Open& proposal = open_[message.dot];
  proposal.electorate = {message.of_old, message.of_new};
  proposal.self = voter_of(message.voters, core_.self);
  proposal.may_store = message.rounds.clean >= core_.admitted(message.entries.front().key);
  proposal.due_us = now.mono_us + SilentPeers::kPatienceUs;
  proposal.write = std::move(write);
  return proposal;
}

void Proposals::guard(Open& proposal, const KeyRef& record) {
  proposal.record = record;
  const Proposal& message = proposal.message();
  for (const RangeEntry& entry : message.entries) {
    if (!KINDRED_BUG(guard_answers_looks)) {
      core_.guarded.add(entry.key.hash, {message.dot, entry.key.slot, message.epoch});
    }
  }
}

/// Looks wait from now on; others hear of that once a start would know it, too.
void Proposals::begin_to_guard(Open& proposal) {
  const uint16_t partition = proposal.message().entries.front().key.partition;
  guard(proposal, record_keys_.take(partition, core_.partitions()));
  proposal.unstored.guards = proposal.self;
  store_record(proposal);
}

/// Where the engine refuses, the next reminder tries again.
void Proposals::store_record(Open& proposal) {
  if (!core_.takes_writes()) {
    return;
  }
  Proposal stored = proposal.message();
  stored.count = proposal.count;
  join(stored.count, proposal.unstored);
  const StoreToken token = counted_id(core_.config.shard_index, IdKind::kProposal, ++stores_);
  const KeyRef& key = *proposal.record;
  const StoreStatus status =
      core_.ports.store_state(key, record_of(stored), core_.config.durability, token);
  if (status == StoreStatus::kPending && !KINDRED_BUG(guard_not_stored)) {
    proposal.storing = token;
    storing_[token] = stored.dot;
  } else if (status != StoreStatus::kFailed) {
    join(proposal.count, std::exchange(proposal.unstored, {}));
  }
}

void Proposals::on_stored(StoreToken token, bool ok, Now now) {
  const auto storing = storing_.extract(token);
  const auto known = storing.empty() ? open_.end() : open_.find(storing.mapped());
  if (known == open_.end()) {
    return;
  }
  Open& proposal = known->second;
  proposal.storing = 0;
  if (ok) {
    const VoteCount before = proposal.count;
    join(proposal.count, std::exchange(proposal.unstored, {}));
    go_on(proposal, before, /*asker=*/0, now);
  }
}

/// Nobody waits for it: a start that finds the record asks the others, and hears the decision.
void Proposals::erase_record(const KeyRef& record) {
  record_keys_.give_back(record);
  const Durability durability = std::min(core_.config.durability, Durability::kLogged);
  if (core_.takes_writes() &&
      core_.ports.store(record, {}, durability, 0) == StoreStatus::kFailed) {
    ++core_.metrics.storage_failures;
  }
}

/// A copy that has lost something may have dropped the proposal since it stored it. It answers no
/// look before it was filled from the others.
void Proposals::restore(const KeyRef& key, const State& record, Now now) {
  const Write stored = read_proposal(record);
  if (stored == nullptr || open_.contains(stored->message().dot) ||
      KINDRED_BUG(guard_not_restored)) {
    return erase_record(key);
  }
  Proposal message = stored->message();
  std::vector<RangeEntry> entries(message.entries.begin(), message.entries.end());
  for (RangeEntry& entry : entries) {
    entry.key = core_.placed(entry.key);
  }
  message.entries = entries;
  if (core_.copies.at(entries.front().key.partition).state == CopyState::kFilling) {
    return erase_record(key);
  }
  Open& proposal = open(std::make_shared<KeptProposal>(0, message), now);
  proposal.count = message.count;
  proposal.voice = KINDRED_BUG(restored_guard_votes_no) ? Voice::kAny : Voice::kAyeAlone;
  proposal.due_us = now.mono_us;
  record_keys_.note_taken(key);
  guard(proposal, key);
}

// --- the vote ---

void Proposals::propose(const LookedWrite& write, const ResolvedQuorum& quorum, Decided decided,
                        Now now) {
  const uint16_t partition = write.entries.front().key.partition;
  const std::vector<NodeId> voters = core_.holders(partition);
  Proposal message{write, voters, {}, {}, {}};
  message.of_old.needed = quorum.write.needed;
  message.of_new.needed = (core_.is_moving(partition) ? quorum.write_new : quorum.write).needed;
  for (const NodeId node : voters) {
    const Ack owner = core_.ack_of(node, partition, Durability::kMemory);
    message.of_old.voters |= owner.is_old_owner ? voter_of(voters, node) : 0;
    message.of_new.voters |= owner.is_new_owner ? voter_of(voters, node) : 0;
  }
  Open& proposal = open(std::make_shared<KeptProposal>(core_.self, message), now);
  proposal.proposer = core_.self;
  proposal.decided = std::move(decided);
  begin_to_guard(proposal);
  if (proposal.electorate.is_quorum(proposal.count.guards)) {
    proposal.due_us = now.mono_us;  // it decides alone, and no answer has to come
  }
  tell_others(proposal, /*with_write=*/true);
}

void Proposals::on_proposal(NodeId from, const Proposal& message, bool may_guard, Now now) {
  if (const auto known = open_.find(message.dot); known != open_.end()) {
    return take_in(known->second, from, message.count, /*is_asked=*/true, now);
  }
  if (ended_.contains(message.dot) || is_full_for(message)) {
    return answer_ended(from, votes_on(message, {}));
  }
  const bool is_new = !may_have_forgotten(message);
  Open& proposal = open(std::make_shared<KeptProposal>(from, message), now);
  proposal.proposer = from;
  proposal.voice = is_new ? Voice::kAny : Voice::kNone;
  if (is_new && may_guard) {
    begin_to_guard(proposal);
  } else if (is_new) {
    proposal.count.declined |= proposal.self;
  }
  take_in(proposal, from, message.count, /*is_asked=*/true, now);
}

void Proposals::on_votes(NodeId from, const Votes& message, Now now) {
  if (const auto known = open_.find(message.dot); known != open_.end()) {
    take_in(known->second, from, message.count, message.wants_answer, now);
  } else if (message.wants_answer) {
    answer_ended(from, message);
  }
}

/// With an empty count where it is forgotten.
void Proposals::answer_ended(NodeId to, Votes votes) {
  const auto ended = ended_.find(votes.dot);
  votes.count = {.decision = ended == ended_.end() ? Decision::kOpen : ended->second.decision};
  votes.wants_answer = false;
  core_.ports.send(to, votes);
}

/// Roll calls count answers alone, and a voter that has something left to store gives none: the
/// others must not give up while it may still turn the vote.
void Proposals::take_in(Open& proposal, NodeId from, const VoteCount& count, bool is_asked,
                        Now now) {
  const VoteCount before = proposal.count;
  const VoterSet sender = voter_of(proposal.message().voters, from);
  if (count == VoteCount{} && ((before.guards | before.declined) & sender) != 0) {
    proposal.forgetful |= sender;
  } else {
    proposal.forgetful &= ~sender;
    proposal.of_quorum.heard |= is_asked ? 0 : sender;
    proposal.of_all.heard |= is_asked ? 0 : sender;
  }
  join(proposal.count, count);
  const bool has_its_word = proposal.unstored == VoteCount{} || KINDRED_BUG(voter_answers_unstored);
  go_on(proposal, before, is_asked && has_its_word ? from : 0, now);
}

/// A guard's no counts once it is stored, so that after a start it knows whether it may say aye.
void Proposals::cast_vote(Open& proposal) {
  if (proposal.voice == Voice::kNone || proposal.unstored != VoteCount{} ||
      proposal.count.decision != Decision::kOpen) {
    return;
  }
  VoteCount voted = proposal.count;
  vote(voted, proposal.electorate, proposal.self, proposal.is_overdue());
  if (voted.noes == proposal.count.noes || !proposal.is_guarded() || KINDRED_BUG(no_not_stored)) {
    proposal.count = voted;
  } else if (proposal.voice == Voice::kAny) {
    proposal.unstored.noes = proposal.self;
    store_record(proposal);
  }
}

/// Votes, decides, and tells what is new since `before`; to `asker` in any case, unless that is 0.
/// While all is in time the others speak to the proposer alone. The proposal may be gone
/// afterwards.
void Proposals::go_on(Open& proposal, const VoteCount& before, NodeId asker, Now now) {
  cast_vote(proposal);
  decide(proposal.count, proposal.electorate);
  if (proposal.count != before) {
    proposal.of_all.completed = proposal.of_quorum.completed = 0;
  }
  const Votes votes = votes_on(proposal.message(), proposal.count);
  const bool has_news = has_spoken(proposal.self, before, proposal.count);
  const bool leads = proposal.proposer == core_.self || proposal.is_overdue();
  if (asker != 0) {
    core_.ports.send(asker, votes);
  }
  if (has_news && !leads && asker != proposal.proposer) {
    core_.ports.send(proposal.proposer, votes);
  }
  if (proposal.count.decision != before.decision) {
    act_on_decision(proposal, now);
  } else if (has_news && leads) {
    tell_others(proposal, /*with_write=*/false);
  }
}

/// The proposal may be gone afterwards.
void Proposals::act_on_decision(Open& proposal, Now now) {
  const Decision decision = proposal.count.decision;
  const Write write = proposal.write;
  const Decided decided = std::exchange(proposal.decided, nullptr);
  if (decision == Decision::kCommit) [[likely]] {
    if (decided) {
      decided(decision, write, now);  // the others learn it by the write
    } else if (proposal.is_overdue() || !proposal.is_guarded()) {
      tell_others(proposal, /*with_write=*/true);
      store_or_close(proposal, now);
    }  // else the coordinator's write is about to come, or a reminder
    return;
  }
  tell_others(proposal, /*with_write=*/false);
  close(proposal, now);
  if (decided) {
    decided(decision, write, now);
  }
}

void Proposals::store_or_close(Open& proposal, Now now) {
  const Write write = proposal.write;
  const CopyState copy =
      core_.copies.at(core_.placed(write->message().entries.front().key).partition).state;
  const bool has_copy = copy != CopyState::kNone && copy != CopyState::kDeparting;
  if (proposal.may_store && has_copy) {
    store_(write, now);
  } else {
    close(proposal, now);
  }
}

/// `with_write`: the write itself goes to those who are not known to have it.
void Proposals::tell_others(const Open& proposal, bool with_write) {
  Proposal message = proposal.message();
  message.count = proposal.count;
  const VoterSet has_write = (message.count.guards | message.count.declined) & ~proposal.forgetful;
  Votes votes = votes_on(message, message.count);
  votes.wants_answer = with_write && message.count.decision == Decision::kOpen;
  for (const NodeId node : message.voters) {
    if (node == core_.self || !core_.is_up(node) || !core_.skills_of(node).proposals) {
      continue;
    }
    if (with_write && (has_write & voter_of(message.voters, node)) == 0) {
      core_.ports.send(node, message);
    } else {
      core_.ports.send(node, votes);
    }
  }
}

// --- the end ---

void Proposals::note_storing(const Dot& dot, Now now) {
  const auto known = open_.find(dot);
  if (known == open_.end()) {
    return remember(dot, {Decision::kCommit});
  }
  known->second.count.decision = Decision::kCommit;
  known->second.due_us = now.mono_us + (SilentPeers::kPatienceUs << kDoublingsMax);
  if (KINDRED_BUG(guard_trusts_the_engine)) {
    close(known->second, now);
  }
}

void Proposals::note_stored(const Dot& dot, Now now) {
  if (const auto known = open_.find(dot); known != open_.end()) {
    known->second.count.decision = Decision::kCommit;
    close(known->second, now);
  }
}

void Proposals::remember(const Dot& dot, const Ended& ended) {
  ended_.emplace_hint(ended_.end(), dot, ended);
  if (ended_.size() > kEndedMax) {
    forget_up_to(ended_.begin()->first.stamp);
    ended_.erase(ended_.begin());
  }
}

void Proposals::close(Open& proposal, Now now) {
  const Write kept = proposal.write;
  const LookedWrite& write = kept->message();
  const Decision decision = proposal.count.decision;
  remember(write.dot, {decision, proposal.is_guarded() && decision == Decision::kCommit});
  if (proposal.record) {
    erase_record(*proposal.record);
  }
  open_bytes_[has_large_record(write)] -= kept->size_bytes();
  open_.erase(write.dot);
  for (const RangeEntry& entry : write.entries) {
    core_.guarded.remove(entry.key.hash, write.dot);
  }
  for (const RangeEntry& entry : write.entries) {
    turns_.wrote(entry.key, write.dot, now);
  }
}

// --- where a decision is overdue ---

void Proposals::tick(Now now) {
  for (auto next = open_.begin(); next != open_.end();) {
    const Dot dot = next->first;
    if (next->second.due_us <= now.mono_us) {
      remind(next->second, now);
    }
    next = open_.upper_bound(dot);
  }
}

void Proposals::remind(Open& proposal, Now now) {
  const Proposal& message = proposal.message();
  proposal.due_us =
      now.mono_us + (SilentPeers::kPatienceUs << std::min(proposal.reminders++, kDoublingsMax));
  for (const RangeEntry& entry : message.entries) {
    core_.guarded.mark_overdue(entry.key.hash, message.dot);
  }
  if (core_.patient_until_us(message.id) > now.mono_us) {
    return;  // it is large, and on its way
  }
  if (proposal.count.decision == Decision::kCommit) {
    // The write has not come, or could not be stored. Who is no guard may lack it like any other.
    if (!proposal.is_guarded()) {
      return close(proposal, now);
    }
    tell_others(proposal, /*with_write=*/true);
    return store_or_close(proposal, now);
  }
  if (proposal.storing != 0) {
    return;  // on_stored() goes on
  }
  if (proposal.unstored != VoteCount{}) {
    store_record(proposal);
  }
  cast_vote(proposal);
  decide(proposal.count, proposal.electorate);
  if (proposal.count.decision == Decision::kOpen && is_hopeless(proposal)) {
    ++core_.metrics.transactions_given_up;
    proposal.count.decision = Decision::kGivenUp;
  }
  if (proposal.count.decision == Decision::kOpen) {
    tell_others(proposal, /*with_write=*/true);
  } else {
    act_on_decision(proposal, now);
  }
}

/// Ends the roll calls that enough have answered. Members that are gone, or take no proposals,
/// never will.
bool Proposals::is_hopeless(Open& proposal) const {
  const std::span<const NodeId> voters = proposal.message().voters;
  VoterSet awaited = 0;
  for (const NodeId node : voters) {
    if (node != core_.self && core_.cluster().find_member(node) != nullptr &&
        core_.skills_of(node).proposals) {
      awaited |= voter_of(voters, node);
    }
  }
  const auto end_if = [](RollCall& call, bool is_complete) {
    call = is_complete ? RollCall{0, call.completed + 1} : call;
  };
  const bool has_quorum = proposal.electorate.is_quorum(proposal.of_quorum.heard | ~awaited);
  end_if(proposal.of_quorum, has_quorum || KINDRED_BUG(guard_gives_up_alone));
  end_if(proposal.of_all, (awaited & ~proposal.of_all.heard) == 0 ||
                              (has_quorum && KINDRED_BUG(guard_gives_up_early)));
  return proposal.of_all.completed >= kRollCallsOfAll ||
         proposal.of_quorum.completed >= kRollCallsOfQuorum;
}

bool Proposals::any_key(const std::function<bool(const KeyRef&)>& holds) const {
  return std::ranges::any_of(open_, [&holds](const auto& one) {
    return std::ranges::any_of(one.second.message().entries, holds, &RangeEntry::key);
  });
}

}  // namespace kindred
