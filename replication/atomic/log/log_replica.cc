#include "replication/atomic/log/log_replica.h"

#include <algorithm>
#include <utility>

#include "replication/atomic/leader_locator.h"
#include "replication/atomic/log/majority.h"
#include "replication/base/assert.h"
#include "replication/base/timing.h"

namespace kindred::atomic {

namespace {

constexpr uint64_t kElectionBackoffUs = timing::kPeerTimeoutUs * 4 / 10;
constexpr uint64_t kLeaderProbeUs = timing::kPeerTimeoutUs * 12 / 100;
constexpr uint64_t kLeaderProbeValidUs = timing::kPeerTimeoutUs * 5;
// A follower with a non-empty log searches for the leader after this long without a message. The
// shorter timeout applies while requests are waiting for the entries.
constexpr uint64_t kAwaitedEntryQuietUs = timing::kPeerTimeoutUs * 6 / 10;
constexpr uint64_t kLeftoverEntryQuietUs = timing::kPeerTimeoutUs * 6;
/// After a request has waited for an entry, a follower asks for prompt commit notices for this
/// long.
constexpr uint64_t kAwaitsCommitsUs = 1'000'000;

}  // namespace

void LogReplica::resign() {
  if (Executor* running = executor(); running != nullptr) {
    running->resign();
  }
  if (leader_) {
    context_.locator.invalidate(log_.group(), log_.promise().term);
    if (leader_->direct_writes().doubts_entries()) {
      log_.retract_from(leader_->followers().term_start() + 1);
    }
  }
  leader_.reset();
  election_.reset();
}

void LogReplica::check_role(Now now) {
  const core::ShardCore& core = context_.core;
  if (log_.drop_unclean_entries() || (leader_ && !leader_->can_continue(now)) ||
      (election_ &&
       (election_epoch_ != core.topology.epoch(log_.group()) || !log_.is_writable()))) {
    resign();
  }
}

void LogReplica::follow_term(Term term, NodeId leader) {
  if (log_.promise() != TermPromise{term, leader, context_.core.topology.epoch(log_.group())}) {
    resign();
    log_.make_promise(term, leader);
    following_ = {};
    owed_vote_.reset();
  }
}

FindLeaderReply LogReplica::own_leadership() const {
  const NodeId self = context_.core.self;
  return {leader_->executor() != nullptr ? FindLeaderReply::Status::kFound
                                         : FindLeaderReply::Status::kNoMajority,
          log_.promise().term,
          self,
          self,
          {}};
}

void LogReplica::answer_leader_requesters(FindLeaderReply reply) {
  reply.committed = log_.entries().committed();
  for (const NodeId requester : std::exchange(leader_requesters_, {})) {
    context_.network.send(requester, log_.group(), reply);
  }
}

void LogReplica::on_find_leader(NodeId from, const FindLeader& request, Now now) {
  if (request.is_transfer && request.failed_term != log_.promise().term) {
    return;
  }
  if (request.is_last_resort && !context_.core.knows_time) {
    // This node has just started and can lead once its clock is synchronised. The sender will ask
    // again.
    return;
  }
  if (std::ranges::count(leader_requesters_, from) == 0) {
    leader_requesters_.push_back(from);
  }
  if (leader_) {
    leader_->followers().contact(from);
    return answer_leader_requesters(own_leadership());
  }
  if (!log_.is_suitable_leader() && !(request.is_last_resort && log_.is_writable())) {
    return answer_leader_requesters({FindLeaderReply::Status::kDeclined, 0, 0, 0, {}});
  }
  if (election_) {
    election_->note_failed(request.failed_term);
  } else if (now.mono_us >= backoff_until_us_ || request.is_transfer) {
    election_epoch_ = context_.core.topology.epoch(log_.group());
    election_ = std::make_unique<Election>(context_, log_, request, now);
  }
}

void LogReplica::run_election(Now now) {
  const Election::Result result = election_->advance(now);
  if (result == Election::Result::kOpen) {
    return;
  }
  const std::unique_ptr<Election> election = std::move(election_);
  if (result == Election::Result::kWon) {
    leader_ = std::make_unique<Leader>(context_, log_, now);
    if (leader_->executor() != nullptr) {
      context_.locator.learn(log_.group(), log_.promise().term, context_.core.self, 0);
    }
    answer_leader_requesters(own_leadership());
  } else if (result == Election::Result::kLeaderFound) {
    answer_leader_requesters(election->found());
  } else if (result == Election::Result::kNoMajority) {
    answer_leader_requesters({FindLeaderReply::Status::kNoMajority, 0, 0, 0, {}});
  } else {
    backoff_until_us_ =
        now.mono_us + context_.core.ports.random() % (kElectionBackoffUs + log_.distance_us());
  }
}

/// Sends a heartbeat to the current leader before this replica supports `candidate`, because an
/// idle leader sends nothing by itself. Without this check, two nodes that cannot reach each other
/// would keep deposing each other. Returns true while the reply may still arrive.
bool LogReplica::probe_leader(NodeId candidate, Now now) {
  const TermPromise& promise = log_.promise();
  if (promise.epoch != context_.core.topology.epoch(log_.group()) || promise.leader == candidate ||
      promise.leader == context_.core.self || !context_.core.peers.is_reachable(promise.leader)) {
    return false;
  }
  context_.network.send(promise.leader, log_.group(), Heartbeat{});
  if (context_.core.peers.was_heard_recently(promise.leader, now)) {
    probed_us_ = 0;
  } else if (probed_us_ == 0 ||
             now.mono_us > probed_us_ + kLeaderProbeValidUs + 4 * log_.distance_us()) {
    probed_us_ = now.mono_us;
  }
  return now.mono_us <
         probed_us_ + kLeaderProbeUs + context_.core.topology.distance_us(promise.leader) * 5 / 4;
}

void LogReplica::on_vote_request(NodeId from, MessageId transfer, const VoteRequest& request,
                                 Now now) {
  VoteReply reply = answer_pre_vote(context_, log_, from, now);
  reply.term = request.term;
  const TermPromise asked{request.term, from, context_.core.topology.epoch(log_.group())};
  if (request.term == 0) {
    if (election_ && !election_->is_pre_vote() && log_.is_suitable_leader()) {
      return;  // Do not reply during this replica's own election. The sender will ask again.
    }
    if (leader_) {
      leader_->followers().contact(from);
      if (leader_->executor() == nullptr && !log_.entries().empty() &&
          log_.transactions().empty()) {
        // Do not reply while this replica leads only to finish old entries. The sender will ask
        // again.
        return;
      }
      reply.status = leader_->executor() != nullptr ? VoteReply::Status::kIsLeader : reply.status;
    } else if (probe_leader(from, now) && reply.status == VoteReply::Status::kGranted) {
      reply.status = VoteReply::Status::kHasLeader;
    }
  } else if (request.term <= log_.promise().term && asked != log_.promise()) {
    reply.status = VoteReply::Status::kSuperseded;
  } else if (log_.is_writable()) {
    grant_vote(from, request, transfer);
    contact_us_ = now.mono_us;
    return;
  }
  context_.network.send(from, log_.group(), std::move(reply));
}

/// The vote is sent later, because a replica that forgot it in a crash could vote again.
void LogReplica::grant_vote(NodeId candidate, const VoteRequest& request, MessageId transfer) {
  const TermPromise& promise = log_.promise();
  KINDRED_ASSERT(
      request.term > promise.term || (request.term == promise.term && candidate == promise.leader),
      "A replica votes for one candidate in each term.");
  follow_term(request.term, candidate);
  owed_vote_ = {request.last, transfer};
}

void LogReplica::send_vote() {
  KINDRED_ASSERT(log_.is_promise_durable(), "A vote is sent only after it is durably stored.");
  const OwedVote owed = *std::exchange(owed_vote_, std::nullopt);
  const ReplicatedLog& entries = log_.entries();
  VoteReply vote;
  vote.term = log_.promise().term;
  vote.is_recovering = log_.is_recovering();
  vote.promise = log_.promise();
  vote.committed = entries.committed();
  vote.base = entries.base();
  if (entries.last() > owed.candidate_last) {
    // The log may reach back to the last checkpoint, but the candidate usually lacks only its end.
    vote.entries =
        entries.entries_after(entries.contains(owed.candidate_last) ? owed.candidate_last.index
                                                                    : vote.base.position.index);
    vote.rounds = log_.rounds_for(vote.entries);
  }
  vote.horizon = log_.history().horizon();
  vote.replies = log_.history().replies();
  context_.network.send(log_.promise().leader, log_.group(), std::move(vote), owed.transfer);
}

void LogReplica::on_vote_reply(NodeId from, const VoteReply& reply, Now now) {
  if (election_) {
    election_->on_reply(from, reply, now);
  }
}

void LogReplica::on_append(NodeId from, const AppendRequest& request, Now now) {
  if (request.term < log_.promise().term) {
    return context_.network.send(
        from, log_.group(), AppendReply{log_.promise().term, AppendReply::Status::kSuperseded});
  }
  if (request.term == 0 || from == context_.core.self ||
      !is_chain(request.previous, request.entries, request.term) ||
      request.base.position.index > request.previous.index ||
      request.base.position.term > request.previous.term) {
    return;
  }
  follow_term(request.term, from);
  KINDRED_ASSERT(!leader_, "A leader takes no entries from others.");
  owed_vote_.reset();
  contact_us_ = now.mono_us;
  following_.probe = std::max(following_.probe, request.probe);
  std::optional<LogIndex> received;
  following_.direct_writes.acknowledge(request);
  const bool can_follow = log_.can_follow(request);
  if (can_follow && !following_.direct_writes.objects_to(request)) {
    received = log_.follow(request, now);
    following_.status = received ? AppendReply::Status::kOk : AppendReply::Status::kMismatch;
    if (const LogIndex committed = log_.entries().committed().index;
        !received && committed < request.previous.index) {
      // The leader need not resend its log from the last checkpoint.
      following_.received = std::max(following_.received, committed);
    }
  } else {
    if (!log_.is_being_emptied()) {
      // The replica does not store the new entries, but it still takes the commit index, because
      // reads may be waiting for it.
      AppendRequest decisions = request;
      decisions.entries.clear();
      log_.follow(decisions, now);
    }
    following_.status = can_follow ? AppendReply::Status::kMismatch : AppendReply::Status::kUnable;
  }
  following_.received = std::max(following_.received, received.value_or(0));
  following_.owes_reply = following_.owes_reply || request.probe != 0 || !received;
  log_.waiting_peers() = request.waiting;
  if (request.has_released) {
    log_.note_release(request.base, now);
  }
  if (request.can_execute) {
    context_.locator.learn(log_.group(), request.term, from, 0);
    answer_leader_requesters(
        {FindLeaderReply::Status::kFound, request.term, from, context_.core.self, {}});
  }
}

void LogReplica::send_progress(Now now) {
  const core::ShardCore& core = context_.core;
  const ReplicatedLog& entries = log_.entries();
  following_.received = std::min(following_.received, entries.last().index);
  const LogIndex stored = std::min(log_.stored(), following_.received);
  if (core.config.commit_notice_delay_us != 0 && entries.has_uncommitted() &&
      (log_.has_waiters() || core.key_changes.blocked_clients() != 0)) {
    following_.owes_reply |= now.mono_us >= following_.awaits_commits_until_us;
    following_.awaits_commits_until_us = now.mono_us + kAwaitsCommitsUs;
  }
  if (!std::exchange(following_.owes_reply, false) && stored <= following_.reported) {
    return;
  }
  following_.reported = stored;
  AppendReply reply{log_.promise().term,
                    following_.status,
                    log_.is_recovering(),
                    log_.is_suitable_leader(),
                    core.config.engine_can_sync,
                    following_.probe,
                    following_.received,
                    stored,
                    std::min(log_.durably_applied(), stored),
                    entries.base().position.index,
                    now.mono_us < following_.awaits_commits_until_us};
  following_.direct_writes.report(&reply, [this] { return context_.core.ports.random(); });
  context_.network.send(log_.promise().leader, log_.group(), std::move(reply));
}

void LogReplica::on_append_reply(NodeId from, const AppendReply& reply, Now now) {
  if (!leader_) {
    return;
  }
  if (reply.term > log_.promise().term) {
    resign();
  } else if (reply.term == log_.promise().term &&
             reply.status != AppendReply::Status::kSuperseded) {
    leader_->followers().on_reply(from, reply, leader_->direct_writes().on_report(from, reply, now),
                                  now);
  }
}

bool LogReplica::on_execute(NodeId from, MessageId transfer, const ExecuteRequest& request,
                            Now now) {
  if (executor() == nullptr || request.term != log_.promise().term) {
    return false;
  }
  executor()->on_request(from, transfer, request,
                         request.is_query() && leader_->is_progressing(now), now);
  return true;
}

void LogReplica::run(Now now) {
  check_role(now);
  if (election_) {
    run_election(now);
  }
  if (leader_) {
    leader_->run(now);
  } else {
    log_.apply(now);
  }
  log_.close_gap(now);
  log_.save();
  if (log_.promise().leader != context_.core.self &&
      log_.promise().epoch == context_.core.topology.epoch(log_.group())) {
    if (owed_vote_ && log_.is_promise_durable()) {
      send_vote();
    }
    send_progress(now);
  }
  if (log_.has_waiters()) {
    log_.release_waiters(context_.locator.is_leaderless(log_.group(), now), now);
  }
}

/// Checks that the group still has a leader, and triggers an election if not. Otherwise
/// leftover log entries would block reads, tombstone cleanup and bootstraps forever.
void LogReplica::watch_leader(Now now) {
  if (log_.entries().has_uncommitted() || log_.has_waiters()) {
    context_.locator.route(log_.group(), now);
  }
  if (now.mono_us > contact_us_ + 2 * log_.distance_us() +
                        (log_.has_waiters() ? kAwaitedEntryQuietUs : kLeftoverEntryQuietUs)) {
    contact_us_ = now.mono_us;
    context_.locator.verify(log_.group(), now);
  }
}

/// Returns true until the group's sources have released its partitions, and then until this replica
/// has made a promise in the epoch that ended the transfer. A restart would otherwise open a gap.
bool LogReplica::awaits_transfer() const {
  return context_.core.topology.is_served_here(log_.group()) &&
         (!log_.are_sources_released() ||
          core::Topology::number_of(log_.promise().epoch) < log_.config().adopted);
}

/// Makes sure that the logs of a transfer have leaders, and that those contact this replica.
void LogReplica::watch_transfer(Now now) {
  if (log_.are_sources_released()) {
    return context_.locator.verify(log_.group(), now);
  }
  for (const uint16_t source : log_.config().sources) {
    if (const GroupLog* log = context_.find_log(source);
        log == nullptr || log->release() == nullptr) {
      context_.locator.verify(source, now);
    }
  }
}

void LogReplica::tick(Now now) {
  log_.watch_disk(now);
  log_.watch_release(now);
  if (awaits_transfer()) {
    watch_transfer(now);
  }
  if (leader_) {
    leader_->tick(now);
  } else if ((!log_.entries().empty() || log_.awaits_gap_end()) &&
             is_majority_up(context_.core, log_.group())) {
    watch_leader(now);
  }
}

bool LogReplica::is_idle() const {
  return log_.is_idle() && !election_ && !awaits_transfer() && (!leader_ || leader_->is_idle());
}

bool LogReplica::is_busy() const {
  return election_ || owed_vote_ || awaits_transfer() || log_.has_waiters() ||
         log_.applied() < log_.entries().last().index || (leader_ && leader_->is_busy());
}

bool LogReplica::is_settled() const {
  const TermPromise& promise = log_.promise();
  return promise.term == 0 || (promise.epoch == context_.core.topology.epoch(log_.group()) &&
                               log_.entries().committed().term == promise.term);
}

core::GroupLogs::Pending LogReplica::pending(uint16_t partition, const KeyRef* key) const {
  // At the leader, a read of one key need not wait for uncommitted entries, because this leader has
  // not acknowledged them to any client. If a newer leader has committed them, a majority of other
  // replicas has them, and every quorum read includes one of those.
  const LogIndex limit = leader_ && leader_->is_established() && key != nullptr
                             ? log_.entries().committed().index
                             : UINT64_MAX;
  const auto writes = [&](std::span<const KeyEffect> effects) {
    const auto is_in_partition = [&](const KeyEffect& effect) {
      return !effect.is_lock() &&
             context_.core.topology.with_partition(effect.key.ref()).partition == partition;
    };
    if (key == nullptr) {
      return std::ranges::any_of(effects, is_in_partition);
    }
    const KeyEffect* effect = find_effect(effects, *key);
    return effect != nullptr && !effect->is_lock();
  };
  LogIndex through = 0;
  log_.for_each_unapplied([&](const LogEntry& entry) {
    if (entry.position.index <= limit && writes(entry.effects)) {
      through = entry.position.index;
    }
  });
  bool is_prepared = key != nullptr ? log_.is_suspect(*key) : log_.may_lack_stored_writes();
  log_.for_each_prepared(
      [&](const PrepareRecord& record) { is_prepared = is_prepared || writes(record.effects); });
  return {log_.group(), through, is_prepared, key != nullptr ? *key : KeyRef{}};
}

Dot LogReplica::highest_logged(const KeyRef& key) const {
  Dot highest;
  const auto raise = [&](const auto& logged) {
    if (const KeyEffect* effect = find_effect(logged.effects, key); effect != nullptr) {
      highest = std::max(highest, effect->highest);
    }
  };
  log_.for_each_unapplied(raise);
  log_.for_each_prepared(raise);
  const Executor* running = leader_ ? leader_->executor() : nullptr;
  if (const WorkingKey* used = running != nullptr ? running->working_set().find(key) : nullptr) {
    highest = std::max({highest, used->current.highest_dot(), used->prepared.value_or(Dot{})});
  }
  return highest;
}

/// A later leader needs no record, because it merges the keys of a majority.
void LogReplica::note_direct_write(const DirectWrite& write, Now now) {
  const TermPromise& promise = log_.promise();
  if (leader_) {
    leader_->direct_writes().on_stored(write, now);
    if (leader_->direct_writes().awaits_reports()) {
      context_.wake(log_.group());
    }
  } else if (promise.term != 0 && promise.leader != context_.core.self &&
             promise.epoch == context_.core.topology.epoch(log_.group()) &&
             following_.direct_writes.add(write)) {
    following_.owes_reply = true;
    context_.wake(log_.group());
  }
}

}  // namespace kindred::atomic
