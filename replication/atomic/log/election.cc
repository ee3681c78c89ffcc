#include "replication/atomic/log/election.h"

#include <algorithm>

#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kVoteResendUs = timing::kPeerTimeoutUs * 6 / 10;
/// The low bits of a term number encode the candidate's position in the group's replica list.
/// Of two simultaneous candidates, the earlier one in the list thus gets the higher term.
constexpr Term kTermRanks = 64;

}  // namespace

VoteReply answer_pre_vote(const LogContext& context, const GroupLog& log, NodeId candidate,
                          Now now) {
  VoteReply reply;
  reply.promise = log.promise();
  reply.committed = log.entries().committed();
  reply.is_recovering = log.is_recovering();
  if (!log.is_writable()) {
    reply.status = VoteReply::Status::kUnable;
  } else if (reply.promise.epoch == context.core.topology.epoch(log.group()) &&
             reply.promise.leader != candidate &&
             context.core.peers.was_heard_recently(reply.promise.leader, now)) {
    reply.status = VoteReply::Status::kHasLeader;
  }
  return reply;
}

Election::Election(LogContext& context, GroupLog& log, const FindLeader& request, Now now)
    : context_(context),
      log_(log),
      failed_term_(request.failed_term),
      latest_(log.promise()),
      began_us_(now.mono_us) {
  if (request.is_transfer) {
    begin_vote(now);
  } else {
    send_requests(now);
  }
}

void Election::send_requests(Now now) {
  resend_at_us_ = now.mono_us + kVoteResendUs + log_.distance_us();
  for (const NodeId node : context_.core.topology.write_targets(log_.group())) {
    if (!transfers_.contains(node)) {
      transfers_[node] = context_.make_token(core::IdKind::kLog, log_.group());
    }
    if (!is_granted_by(node) && !is_receiving_vote(node, now)) {
      context_.network.send(node, log_.group(), VoteRequest{term_, log_.entries().last()},
                            transfers_[node]);
    }
  }
}

bool Election::is_receiving_vote(NodeId node, Now now) const {
  return context_.core.peers.is_progressing(transfers_.at(node), now);
}

void Election::on_reply(NodeId from, const VoteReply& reply, Now now) {
  if (reply.term != term_ ||
      (!is_pre_vote() && !is_chain(reply.previous(), reply.entries, term_ - 1))) {
    return;
  }
  if (reply.previous() != reply.base.position && !log_.entries().contains(reply.previous())) {
    return;  // The entries continue a log that this replica does not have.
  }
  replies_.insert_or_assign(from, reply);
  if (is_pre_vote()) {
    latest_ = reply.promise.term > latest_.term ? reply.promise : latest_;
    log_.learn_commit(reply.committed, now);
  }
}

Election::Result Election::advance(Now now) {
  Result result = is_pre_vote() ? count_pre_votes(now) : Result::kOpen;
  if (!is_pre_vote()) {
    result = count_votes(now);
  }
  if (result != Result::kOpen) {
    return result;
  }
  const auto is_arriving = [&](const auto& one) { return is_receiving_vote(one.first, now); };
  if (now.mono_us > context_.core.peers.timeout_start_us(log_.group(), began_us_) +
                        2 * context_.request_timeout_us() &&
      std::ranges::none_of(transfers_, is_arriving)) {
    return Result::kLost;
  }
  if (now.mono_us >= resend_at_us_) {
    send_requests(now);
  }
  return Result::kOpen;
}

/// Returns true if `node` supports this candidate. A pre-vote refusal that names a current leader
/// also counts as support if that supposed leader has replied without claiming to lead.
bool Election::is_granted_by(NodeId node) const {
  const auto reply = replies_.find(node);
  return reply != replies_.end() &&
         (reply->second.status == VoteReply::Status::kGranted ||
          (is_pre_vote() && reply->second.status == VoteReply::Status::kHasLeader &&
           replies_.contains(reply->second.promise.leader)));
}

bool Election::has_majority() const {
  return Majority(context_.core, log_.group()).is_met([this](NodeId node) {
    return is_granted_by(node) ? support_of(true, replies_.at(node).is_recovering) : Support::kNo;
  });
}

/// Returns true if a replica that is up has not replied yet. It may only be slow, so the election
/// can still succeed.
bool Election::awaits_any() {
  return std::ranges::any_of(context_.core.topology.write_targets(log_.group()),
                             [this](NodeId node) { return !replies_.contains(node); });
}

Election::Result Election::report_leader(NodeId relay, const TermPromise& promise) {
  found_ = {FindLeaderReply::Status::kFound, promise.term, promise.leader, relay,
            log_.entries().committed()};
  return Result::kLeaderFound;
}

Election::Result Election::count_pre_votes(Now now) {
  const NodeId self = context_.core.self;
  replies_.insert_or_assign(self, answer_pre_vote(context_, log_, self, now));
  for (const auto& [node, reply] : replies_) {
    if (reply.status == VoteReply::Status::kIsLeader && reply.promise.term == latest_.term) {
      return report_leader(self, reply.promise);
    }
  }
  // An idle leader sends nothing, so the other voters cannot vouch for it. It gets time to reply,
  // unless the requester has already found it unusable.
  const bool awaits_leader =
      latest_.term != 0 && latest_.epoch == context_.core.topology.epoch(log_.group()) &&
      !replies_.contains(latest_.leader) && context_.core.peers.watch(latest_.leader);
  if (has_majority() && (!awaits_leader || failed_term_ >= latest_.term)) {
    begin_vote(now);
    return Result::kOpen;
  }
  for (const auto& [node, reply] : replies_) {
    if (reply.status == VoteReply::Status::kHasLeader && !is_granted_by(node)) {
      // This voter recently heard from a leader, which may have died since. Keep asking the voter,
      // and report that leader only if the voter still hears from it after a full timeout.
      resend_at_us_ =
          std::min(resend_at_us_, now.mono_us + (kVoteResendUs + log_.distance_us()) / 4);
      return !awaits_leader &&
                     now.mono_us > began_us_ + timing::kPeerTimeoutUs + 4 * log_.distance_us()
                 ? report_leader(node, reply.promise)
                 : Result::kOpen;
    }
  }
  return awaits_leader || awaits_any() ? Result::kOpen : Result::kNoMajority;
}

void Election::begin_vote(Now now) {
  const std::vector<NodeId> holders = context_.core.topology.holders(log_.group());
  const auto rank =
      static_cast<Term>(std::ranges::find(holders, context_.core.self) - holders.begin());
  // The last entry's term exceeds the accepted term only if the stored log was damaged.
  const Term above = std::max({latest_.term, log_.promise().term, log_.entries().last().term});
  term_ = (above / kTermRanks + 2) * kTermRanks - 1 - std::min(rank, kTermRanks - 1);
  KINDRED_ASSERT(term_ > log_.promise().term, "A candidate has not voted in its term before.");
  log_.make_promise(term_, context_.core.self);
  log_.save();
  replies_.clear();
  send_requests(now);
}

Election::Result Election::count_votes(Now now) {
  if (!log_.is_promise_durable()) {
    return Result::kOpen;
  }
  replies_[context_.core.self].is_recovering = log_.is_recovering();
  if (has_majority()) {
    adopt_votes(now);
    return Result::kWon;
  }
  const bool is_superseded = std::ranges::any_of(replies_, [](const auto& one) {
    return one.second.status == VoteReply::Status::kSuperseded;
  });
  return is_superseded || !awaits_any() ? Result::kLost : Result::kOpen;
}

/// The voters include a replica of every majority, so the most recent of their logs holds every
/// committed entry, and together they remember every executed request.
void Election::adopt_votes(Now now) {
  KINDRED_ASSERT(log_.promise().term == term_ && log_.promise().leader == context_.core.self,
                 "A candidate withdraws when it accepts another leader.");
  const VoteReply* latest = nullptr;
  LogPosition latest_last = log_.entries().last();
  for (const auto& [node, vote] : replies_) {
    if (vote.status != VoteReply::Status::kGranted) {
      continue;
    }
    log_.history().add(vote.replies, now);
    log_.history().forget(vote.horizon);
    const LogPosition last =
        vote.entries.empty() ? vote.base.position : vote.entries.back()->position;
    if (last > latest_last) {
      latest = &vote;
      latest_last = last;
    }
  }
  if (latest != nullptr) {
    log_.follow({term_, 0, latest->base, latest_last, latest->previous(), latest->committed.index,
                 latest->entries},
                now);
  }
  const bool remembers = Majority(context_.core, log_.group()).is_met([this](NodeId node) {
    return support_of(is_granted_by(node) && !replies_.at(node).is_recovering);
  });
  if (!remembers) {
    // The election needed votes from replicas that have lost data, so the record of executed
    // requests may be incomplete. Treat all earlier requests as forgotten, so that none of them is
    // executed twice.
    const Stamp present = stamp_at_ms(now.cluster_ms + 2ULL * context_.core.clock_error_ms());
    log_.history().forget(present);
    log_.lose_replies_through(present);
  }
}

}  // namespace kindred::atomic
