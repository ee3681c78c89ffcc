#include "replication/replica/proposals.h"

#include <algorithm>
#include <utility>

#include "replication/causal/bug_bank.h"

namespace kindred {

namespace {

constexpr size_t kEndedMax = 16'384;
constexpr size_t kOpenBytesMax = size_t{256} << 20;
/// Pauses between reminders double so often, from SilentPeers::kPatienceUs on.
constexpr uint32_t kDoublingsMax = 3;
/// Some three seconds, in which voters that remember a proposal have their say.
constexpr uint32_t kFruitlessMax = 10;

/// 0 where the node is none of them.
VoterSet voter_of(std::span<const NodeId> voters, NodeId node) {
  const auto place = std::find(voters.begin(), voters.end(), node);
  return place == voters.end() ? 0 : VoterSet{1} << (place - voters.begin());
}

Votes votes_on(const LookedWrite& write, const VoteCount& count) {
  return {write.id, write.entries.front().key.partition, write.dot, count};
}

}  // namespace

bool Proposals::is_full() const {
  return open_bytes_ > kOpenBytesMax;
}

bool Proposals::has_guarded(const Dot& dot) const {
  const auto known = open_.find(dot);
  const auto ended = ended_.find(dot);
  return known != open_.end() ? known->second.is_guarded()
                              : ended != ended_.end() && ended->second.was_guarded;
}

/// One is, too, whose look this copy has answered and whose write it still awaits.
bool Proposals::is_surely_new(const Proposal& message) const {
  const ToldStamps::Told* told = core_.told_stamps.find(message.entries.front().key.hash);
  return message.dot.stamp > forgotten_ ||
         (told != nullptr && told->dot == message.dot && told->is_awaited);
}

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
  Open& proposal = open(message, now);
  proposal.decided = std::move(decided);
  guard(proposal);
  tell_others(proposal);
}

Proposals::Open& Proposals::open(const Proposal& message, Now now) {
  auto write = std::make_shared<KeptWrite>();
  write->keep(core_.self, message);
  open_bytes_ += write->size_bytes();
  Open& proposal = open_[message.dot];
  proposal.write = std::move(write);
  proposal.voters.assign(message.voters.begin(), message.voters.end());
  proposal.electorate = {message.of_old, message.of_new};
  proposal.self = voter_of(message.voters, core_.self);
  proposal.due_us = now.mono_us + SilentPeers::kPatienceUs;
  return proposal;
}

void Proposals::guard(Open& proposal) {
  proposal.count.guards |= proposal.self;
  const LookedWrite& write = proposal.write->message();
  for (const RangeEntry& entry : write.entries) {
    if (!KINDRED_BUG(guard_answers_looks)) {
      core_.guarded.add(entry.key.hash, {write.dot, entry.key.slot, write.epoch});
    }
  }
}

void Proposals::on_proposal(NodeId from, const Proposal& message, bool may_guard, Now now) {
  if (const auto known = open_.find(message.dot); known != open_.end()) {
    return take_in(known->second, from, message.count, /*answers=*/true, now);
  }
  if (ended_.contains(message.dot) || is_full()) {
    return answer_ended(from, votes_on(message, {}));
  }
  Open& proposal = open(message, now);
  proposal.may_vote = is_surely_new(message) || KINDRED_BUG(voter_forgets_its_vote);
  proposal.may_store = message.rounds.clean >= core_.admitted(message.entries.front().key);
  if (proposal.may_vote && may_guard) {
    guard(proposal);
  } else if (proposal.may_vote) {
    proposal.count.declined |= proposal.self;
  }
  take_in(proposal, from, message.count, /*answers=*/true, now);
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

void Proposals::take_in(Open& proposal, NodeId from, const VoteCount& count, bool answers,
                        Now now) {
  const VoteCount before = proposal.count;
  proposal.heard |= voter_of(proposal.voters, from);
  join(proposal.count, count);
  if (proposal.may_vote) {
    vote(proposal.count, proposal.electorate, proposal.self, proposal.reminders > 0);
  }
  decide(proposal.count, proposal.electorate);
  if (answers) {
    core_.ports.send(from, votes_on(proposal.write->message(), proposal.count));
  }
  if (proposal.count.decision != before.decision) {
    return act_on_decision(proposal, now);
  }
  const VoterSet new_votes =
      (proposal.count.ayes ^ before.ayes) | (proposal.count.noes ^ before.noes);
  if (!answers && (new_votes & proposal.self) != 0) {
    tell_others(proposal);
  }
}

/// The proposal may be gone afterwards.
void Proposals::act_on_decision(Open& proposal, Now now) {
  const Decision decision = proposal.count.decision;
  const Write write = proposal.write;
  const Decided decided = std::exchange(proposal.decided, nullptr);
  if (decided && decision == Decision::kCommit) [[likely]] {
    return decided(decision, write, now);  // the others learn it by the write
  }
  tell_others(proposal);
  if (decision == Decision::kCommit) {
    return store_or_close(proposal, now);
  }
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
  proposal.may_store&& has_copy ? store_(write, now) : close(proposal, now);
}

/// The write itself goes to those who are not known to have it.
void Proposals::tell_others(const Open& proposal) {
  const LookedWrite& write = proposal.write->message();
  const VoteCount& count = proposal.count;
  const bool may_commit = count.decision == Decision::kOpen || count.decision == Decision::kCommit;
  Votes votes = votes_on(write, count);
  votes.wants_answer = count.decision == Decision::kOpen;
  for (const NodeId node : proposal.voters) {
    if (node == core_.self || !core_.is_up(node) || !core_.skills_of(node).proposals) {
      continue;
    }
    if (may_commit && ((count.guards | count.declined) & voter_of(proposal.voters, node)) == 0) {
      core_.ports.send(node, Proposal{write, proposal.voters, proposal.electorate.of_old,
                                      proposal.electorate.of_new, count});
    } else {
      core_.ports.send(node, votes);
    }
  }
}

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
  remember(write.dot, {proposal.count.decision, proposal.is_guarded()});
  open_bytes_ -= kept->size_bytes();
  open_.erase(write.dot);
  for (const RangeEntry& entry : write.entries) {
    core_.guarded.remove(entry.key.hash, write.dot);
  }
  for (const RangeEntry& entry : write.entries) {
    turns_.wrote(entry.key, write.dot, now);
  }
}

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
  const LookedWrite& write = proposal.write->message();
  proposal.due_us =
      now.mono_us + (SilentPeers::kPatienceUs << std::min(proposal.reminders++, kDoublingsMax));
  for (const RangeEntry& entry : write.entries) {
    core_.guarded.mark_overdue(entry.key.hash, write.dot);
  }
  if (core_.patient_until_us(write.id) > now.mono_us) {
    return;  // it is large, and on its way
  }
  if (proposal.count.decision == Decision::kCommit) {
    // It could not be stored. Who is no guard may lack it like any other write.
    return proposal.is_guarded() ? store_or_close(proposal, now) : close(proposal, now);
  }
  VoterSet has_spoken = std::exchange(proposal.heard, 0) | proposal.self;
  for (const NodeId node : proposal.voters) {
    if (core_.cluster().find_member(node) == nullptr || !core_.skills_of(node).proposals) {
      has_spoken |= voter_of(proposal.voters, node);  // or never will
    }
  }
  const bool is_in_company =
      proposal.electorate.is_quorum(has_spoken) || KINDRED_BUG(guard_gives_up_alone);
  proposal.fruitless = is_in_company ? proposal.fruitless + 1 : 0;
  if (proposal.may_vote) {
    vote(proposal.count, proposal.electorate, proposal.self, /*has_waited=*/true);
  }
  decide(proposal.count, proposal.electorate);
  if (proposal.count.decision == Decision::kOpen && proposal.fruitless >= kFruitlessMax) {
    ++core_.metrics.transactions_given_up;
    proposal.count.decision = Decision::kGivenUp;
  }
  proposal.count.decision == Decision::kOpen ? tell_others(proposal)
                                             : act_on_decision(proposal, now);
}

}  // namespace kindred
