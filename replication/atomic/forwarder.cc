#include "replication/atomic/forwarder.h"

#include <algorithm>
#include <set>
#include <utility>

#include "replication/atomic/log/majority.h"
#include "replication/base/timing.h"
#include "replication/ports/pipeline_status.h"

namespace kindred::atomic {

namespace {

/// Returns the interval at which the leader is asked for a request's status. At least one query
/// must fall in the second half of the request timeout, because only then does a report of progress
/// extend the deadline. A distant leader normally replies within two round trips.
uint64_t status_poll_us(const core::ShardCore& core) {
  return std::min(timing::kPeerTimeoutUs, uint64_t{core.config.request_timeout_ms} * 1000 / 5) +
         core.topology.farthest_us() * 5 / 2;
}

}  // namespace

void note_interruption(core::ShardCore& core, ExecuteRequest& request, AttemptStart start,
                       Now now) {
  // A move or a flush ends several terms in quick succession. No request is the cause of that, so
  // only a long attempt is charged, during which its leader may have failed as well.
  if (start.epoch == core.topology.cluster().epoch ||
      now.mono_us > start.mono_us + core.topology.request_timeout_us()) {
    request.interruptions += request.is_exhausted() ? 0 : 1;
  }
  core.metrics.leader_reexecutions += request.is_exhausted() ? 0 : 1;
}

bool Forwarder::Request::is_in_doubt() const {
  return (message.is_in_doubt || sent_by) && message.step == nullptr;
}

void Forwarder::Request::abandon_attempt() {
  message.is_in_doubt = message.is_in_doubt || sent_by;
  begun_in = sent_by ? sent_by.term : begun_in;
  sent_by = {};
}

MessageId Forwarder::transfer_of(const Request& request) const {
  return core::counted_id(core_.config.shard_index, core::IdKind::kForward,
                          request.message.id.sequence);
}

Stamp Forwarder::submit(Submission submission, Now now) {
  if (source_ == 0) {
    source_ = core_.ports.random();
  }
  last_sequence_ = std::max(last_sequence_ + 1, stamp_at_ms(now.cluster_ms));
  if (submission.message.step == nullptr) {
    submission.message.grouping = core_.topology.log_groups().epoch;
  }
  submission.message.requester = core_.self;
  submission.message.id = {source_, last_sequence_};
  const uint16_t group = submission.group;
  Queue& queue = queues_[group];
  if (const auto before = queue.find(submission.message.after); before != queue.end()) {
    submission.message.is_conditional =
        before->second.link().writes || before->second.message.is_conditional;
  }
  Request& request =
      queue.emplace_hint(queue.end(), last_sequence_, Request{std::move(submission)})->second;
  request.submitted_us = request.progress_us = now.mono_us;
  if (request.message.blocking.ticket != 0) {
    waits_[request.message.blocking.ticket] = {group, last_sequence_};
  }
  if (const LeaderLocator::Route route = locator_.route(group, now); route) {
    send(group, queue, request, route, now);
  }
  return last_sequence_;
}

void Forwarder::set_site(uint16_t group, Stamp sequence, std::shared_ptr<const SiteView> view,
                         Now now) {
  const auto found = queues_.find(group);
  if (found == queues_.end() || !found->second.contains(sequence)) {
    return;
  }
  if (view == nullptr) {
    return finish(group, sequence, Result::kExpired, nullptr, now);
  }
  Queue& queue = found->second;
  auto next = queue.find(sequence);
  next->second.message.site = std::move(view);
  next->second.awaits_site = false;
  // The requests that follow may have been waiting only for this one. review() finds any others.
  const LeaderLocator::Route route = locator_.route(group, now);
  for (; route && next != queue.end() && !next->second.awaits_site &&
         next->second.message.attempt == 0;
       ++next) {
    send(group, queue, next->second, route, now);
  }
}

void Forwarder::stop_wait(uint64_t ticket, WaitStop stop, Now now) {
  const auto found = waits_.find(ticket);
  if (found == waits_.end()) {
    return;
  }
  const auto [group, sequence] = found->second;
  Request& request = queues_.at(group).at(sequence);
  if (stop > request.message.blocking.stop) {
    request.message.blocking.stop = stop;
    if (request.sent_by) {
      poll(group, request, now);
    }
  }
}

bool Forwarder::has_displaced_waits() const {
  return !displaced_.empty() || std::ranges::any_of(waits_, [this](const auto& wait) {
    const ExecuteRequest& message = queues_.at(wait.second.first).at(wait.second.second).message;
    return message.blocking.has_waited && message.grouping != core_.topology.log_groups().epoch;
  });
}

/// Sends the request to the leader. To preserve order, it does nothing if the preceding request is
/// still pending and has not been sent along the same route.
void Forwarder::send(uint16_t group, Queue& queue, Request& request,
                     const LeaderLocator::Route& route, Now now) {
  if (request.awaits_site || (request.stays_here && route.leader != core_.self)) {
    return;
  }
  ExecuteRequest& message = request.message;
  if (const auto predecessor = queue.find(message.after); predecessor == queue.end()) {
    if (std::exchange(message.after, 0) != 0 && request.awaits_predecessor) {
      // Restart the timeout. The leader had rejected this request as out of order, so no progress
      // reports extended its deadline while it waited.
      request.deadline_us = std::max(request.deadline_us, core_.peers.deadline_after(now.mono_us));
    }
  } else if (predecessor->second.sent_by != route) {
    return;
  }
  request.abandon_attempt();
  if (request.begun_in != route.term && std::exchange(request.begun_in, 0) != 0 &&
      message.step == nullptr) {
    note_interruption(core_, message, request.latest_attempt, now);
  }
  request.latest_attempt = {core_.topology.cluster().epoch, now.mono_us};
  core_.metrics.leader_retries += message.is_in_doubt ? 1 : 0;
  core_.metrics.forwarded_requests += route.leader != core_.self ? 1 : 0;
  message.term = route.term;
  message.leader = route.leader;
  message.finished_below = queue.begin()->first;
  ++message.attempt;
  request.late_reply = nullptr;
  request.sent_by = route;
  // A retry has less time left in which a report of progress can extend its deadline.
  request.poll_at_us = now.mono_us + status_poll_us(core_) / (message.attempt > 1 ? 2 : 1);
  request.is_poll_unanswered = request.awaits_predecessor = false;
  network_.send(route.next_hop, group, message, transfer_of(request));
}

void Forwarder::poll(uint16_t group, Request& request, Now now) {
  if (std::exchange(request.is_poll_unanswered, true)) {
    locator_.verify(group, now);
  }
  request.poll_at_us = now.mono_us + status_poll_us(core_);
  ExecuteRequest query = request.message;
  query.operation = nullptr;
  query.step = nullptr;
  query.site = nullptr;
  network_.send(request.sent_by.next_hop, group, std::move(query), transfer_of(request));
}

/// Extends the request's deadline while a large message is making progress. The next status query
/// is postponed too, because it would overtake that message.
void Forwarder::extend_for_transfer(Request& request, Now now) const {
  // While nodes handle very large records, it takes longer to detect a dead leader. Extend
  // the deadline so that the request can still be retried afterwards.
  const uint64_t limit_ms =
      stamp_unix_ms(request.message.id.sequence) + timing::kExtensionUsMax / 1000;
  if (const uint64_t busy_until_us = core_.peers.extended_deadline_us(kVeryLargeProgressId);
      busy_until_us != 0 && now.cluster_ms < limit_ms) {
    request.deadline_us =
        std::max(request.deadline_us, busy_until_us + 3 * core::Peers::kLargeWorkTimeoutUs);
  }
  if (const uint64_t until_us = core_.peers.extended_deadline_us(transfer_of(request));
      until_us > now.mono_us) {
    request.poll_at_us = until_us;
    request.deadline_us = std::max(request.deadline_us, core_.peers.deadline_after(until_us));
  }
}

/// Extends the deadline while a replica is busy, unless the client has chosen how long to wait.
void Forwarder::extend_while_busy(uint16_t group, Request& request) const {
  const auto& asked = request.message.operation;
  const uint64_t start_us = core_.peers.timeout_start_us(group, request.progress_us);
  if (start_us > request.progress_us &&
      (asked == nullptr || asked->operation.quorum.timeout_ms == 0)) {
    request.deadline_us = std::max(request.deadline_us, core_.peers.deadline_after(start_us));
  }
}

void Forwarder::on_reply(uint16_t group, const ExecuteReply& reply, Now now) {
  using Status = ExecuteReply::Status;
  const auto queue = queues_.find(group);
  if (queue == queues_.end() || reply.id.source != source_) {
    return;
  }
  const auto found = queue->second.find(reply.id.sequence);
  if (found == queue->second.end()) {
    return;
  }
  Request& request = found->second;
  // A reply to an earlier attempt cannot end the request. An attempt that wrote nothing is not
  // logged, so the latest attempt may execute again with a different result.
  if (reply.attempt != request.message.attempt) {
    if (reply.attempt + 1 == request.message.attempt && reply.status == Status::kDone) {
      request.late_reply = std::make_unique<ExecuteReply>(reply);
    }
    return;
  }
  request.message.interruptions = std::max(request.message.interruptions, reply.interruptions);
  // Extend the deadline only after half of the timeout has passed, so that a request still fails on
  // time if its leader loses the majority early on.
  const auto note_progress = [&] {
    if (now.mono_us - request.submitted_us > core_.topology.request_timeout_us() / 2) {
      request.progress_us = now.mono_us;
      request.deadline_us = std::max(request.deadline_us, core_.peers.deadline_after(now.mono_us));
    }
  };
  switch (reply.status) {
    case Status::kDone:
      if (reply.outcome->code == OutcomeCode::kNotAReplica) {
        // No attempt was executed before the groups changed.
        return finish(group, reply.id.sequence, Result::kRegrouped, nullptr, now);
      }
      core_.clock.observe(now.cluster_ms, reply.outcome->dot.stamp);
      return finish(group, reply.id.sequence, Result::kDone, &reply, now);
    case Status::kUnknown:
      if (const auto late = std::move(request.late_reply); late != nullptr) {
        late->attempt = reply.attempt;  // It is the last attempt that was executed.
        return on_reply(group, *late, now);
      }
      return finish(group, reply.id.sequence, Result::kUnknown, nullptr, now);
    case Status::kInProgress:
      request.is_poll_unanswered = false;
      return note_progress();
    case Status::kParked:
      request.is_poll_unanswered = false;
      request.message.blocking.has_waited = true;
      displaced_.erase(request.message.blocking.ticket);
      request.deadline_us = core_.peers.deadline_after(now.mono_us + parking_us(core_));
      if (request.message.blocking.stop == WaitStop::kNone) {
        request.poll_at_us =
            std::max(request.poll_at_us,
                     request.latest_attempt.mono_us + parking_us(core_) + status_poll_us(core_));
      }
      return core_.ports.wake(request.client);
    case Status::kOutOfOrder:
      request.awaits_predecessor = true;
      request.sent_by = {};
      return;
    case Status::kMissing:
      return request.abandon_attempt();
    case Status::kInterrupted:
      request.begun_in = request.message.term;
      note_progress();  // The election must not use up the time that the next attempt needs.
      [[fallthrough]];
    case Status::kRefused:
      request.sent_by = {};
      [[fallthrough]];
    case Status::kDeposed:
      request.abandon_attempt();
      return locator_.invalidate(group, request.message.term);
  }
}

Forwarder::Queue::iterator Forwarder::successor_of(Queue& queue, Stamp sequence) {
  return std::find_if(queue.upper_bound(sequence), queue.end(),
                      [sequence](const auto& one) { return one.second.message.after == sequence; });
}

/// If the request ends before the one that it follows, the next request follows that earlier one
/// instead, so that the remaining requests stay in order.
Forwarder::Queue::node_type Forwarder::unlink(Queue& queue, Queue::iterator request) {
  if (const ExecuteRequest& message = request->second.message; queue.contains(message.after)) {
    if (const auto successor = successor_of(queue, request->first); successor != queue.end()) {
      successor->second.message.after = message.after;
      successor->second.message.is_conditional = message.is_conditional;
    }
  }
  waits_.erase(request->second.message.blocking.ticket);
  return queue.extract(request);
}

/// Ends a request, and with it the successors that must not be executed without it. If they stayed,
/// a retry would no longer name their predecessor.
void Forwarder::finish(uint16_t group, Stamp sequence, Result result, const ExecuteReply* reply,
                       Now now) {
  const auto found = queues_.find(group);
  if (found == queues_.end() || !found->second.contains(sequence)) {
    return;  // It has ended with its predecessor.
  }
  Queue& queue = found->second;
  const auto request = queue.find(sequence);
  const OutcomeCode code = result == Result::kDone ? reply->outcome->code : OutcomeCode::kOk;
  const bool is_unknown = result == Result::kUnknown || code == OutcomeCode::kNoQuorumWrite;
  const bool stops =
      is_unknown ? request->second.link().writes : result != Result::kDone || stops_pipeline(code);
  std::vector<std::pair<Queue::iterator, Result>> stopped;
  for (auto next = stops ? successor_of(queue, sequence) : queue.end();
       next != queue.end() && next->second.message.is_conditional;
       next = successor_of(queue, next->first)) {
    if (!is_unknown) {
      // No leader executes these, whether or not it has received them.
      stopped.emplace_back(next, result == Result::kRegrouped ? result : Result::kReturned);
    } else if (next->second.link().status != nullptr) {
      stopped.emplace_back(next, next->second.is_in_doubt() ? Result::kUnknown : Result::kReturned);
    }
  }
  const Queue::node_type ended = unlink(queue, request);
  std::vector<std::pair<Callback, Result>> callbacks;
  for (const auto& [successor, its_result] : stopped) {
    callbacks.emplace_back(std::move(unlink(queue, successor).mapped().then), its_result);
  }
  if (queue.empty()) {
    queues_.erase(found);
  }
  const Blocking& blocking = ended.mapped().message.blocking;
  if (!displaced_.empty()) {
    displaced_.erase(blocking.ticket);
  }
  if (result == Result::kRegrouped && blocking.has_waited) {
    displaced_[blocking.ticket] = now.mono_us + timing::kPeerTimeoutUs;
    // The client's next request knows whether it still waits, unlike a repetition of this one.
    ExecuteReply nothing;
    nothing.outcome = std::make_shared<const Outcome>();
    ended.mapped().then(Result::kDone, &nothing, now);
  } else {
    ended.mapped().then(result, reply, now);
  }
  for (const auto& [then, its_result] : callbacks) {
    then(its_result, nullptr, now);
  }
}

void Forwarder::end_failed_requests(uint16_t group, Now now) {
  const bool is_leaderless = locator_.is_leaderless(group, now);
  const bool cannot_elect = !is_majority_up(core_, group);
  const membership::LogGroups& groups = core_.topology.log_groups();
  const bool has_log = groups.has_log(group);
  Queue& queue = queues_.at(group);
  std::map<Stamp, Result> ended;
  for (auto& [sequence, request] : queue) {
    if (now.mono_us >= std::min(request.poll_at_us, request.deadline_us)) {
      extend_for_transfer(request, now);
      extend_while_busy(group, request);
    }
    const Stamp after = request.message.after;
    // A node that cannot vote sends a new request to another replica, or reports its own error.
    const bool is_rerouted = !core_.storage.accepts_writes();
    // Decide whether to hand the request back for execution without a leader. To preserve order, it
    // is handed back together with the preceding request, and never before it.
    const bool falls_back =
        (ended.contains(after) && ended.at(after) == Result::kReturned) ||
        (is_leaderless && !queue.contains(after) && (request.may_fall_back || is_rerouted));
    // When the groups change, a request in doubt stays for as long as the log exists, because only
    // its leader knows whether the request was executed. Steps are addressed to the log itself.
    const uint64_t grouping = request.message.grouping;
    if (!has_log || groups.log(group).since > grouping ||
        (grouping != groups.epoch && request.message.step == nullptr && !request.is_in_doubt())) {
      ended[sequence] = request.is_in_doubt() ? Result::kUnknown : Result::kRegrouped;
    } else if (request.message.blocking.ticket != 0 && request.is_in_doubt()) {
      // Only a leader can tell whether an element was popped, so wait for one however long it
      // takes.
      continue;
    } else if (cannot_elect || (falls_back && !request.is_in_doubt())) {
      ended[sequence] = request.is_in_doubt() ? Result::kUnknown : Result::kReturned;
    } else if (now.mono_us >= request.deadline_us) {
      ended[sequence] = request.is_in_doubt() ? Result::kUnknown : Result::kExpired;
    }
  }
  for (const auto& [sequence, result] : ended) {
    finish(group, sequence, result, nullptr, now);
  }
}

void Forwarder::review(uint16_t group, Now now) {
  if (queues_.contains(group)) {
    end_failed_requests(group, now);
  }
  const auto found = queues_.find(group);
  const auto route = found == queues_.end() ? LeaderLocator::Route{} : locator_.route(group, now);
  if (!route) {
    return;
  }
  Queue& queue = found->second;
  std::set<Stamp> resent;
  for (auto& [sequence, request] : queue) {
    const Stamp after = request.message.after;
    if (request.sent_by == route) {
      if (now.mono_us >= request.poll_at_us) {
        poll(group, request, now);
      }
    } else if (request.awaits_predecessor && queue.contains(after) && !resent.contains(after)) {
      request.deadline_us = std::max(request.deadline_us, queue.at(after).deadline_us);
    } else {
      send(group, queue, request, route, now);
      resent.insert(sequence);
    }
  }
}

void Forwarder::tick(Now now) {
  // Many blocking requests are expensive to go through. A new leader causes a review at once.
  constexpr size_t kWaitsPerTickMax = 64;
  std::erase_if(displaced_, [&](const auto& client) {
    return now.mono_us >= client.second && !waits_.contains(client.first);
  });
  if (waits_.size() > kWaitsPerTickMax && now.mono_us < review_at_us_) {
    for (const auto& [group, queue] : queues_) {
      static_cast<void>(locator_.route(group, now));
    }
    return;
  }
  review_at_us_ = now.mono_us + timing::kUrgentResendUs;
  for (auto next = queues_.begin(); next != queues_.end();) {
    const uint16_t group = next->first;
    review(group, now);
    next = queues_.upper_bound(group);
  }
}

void StepRouter::send(uint16_t from, uint16_t to, TransactionStep step, ExecuteRequest request,
                      Callback then) {
  const membership::LogGroups& groups = core_.topology.log_groups();
  request.step = std::make_shared<const TransactionStep>(std::move(step));
  request.grouping = groups.epoch;
  if (groups.has_log(to)) {
    mail_.push_back({to, from, ++last_call_, std::move(request)});
  } else {
    // A log ends only after it has resolved its prepared transactions and delivered its decisions.
    // So it has committed any transaction that this group has decided, on an unknown number of
    // replicas, and any transaction that this group still asks about was aborted.
    ExecuteReply ended;
    ended.outcome = std::make_shared<const Outcome>(failure(OutcomeCode::kNoQuorumWrite));
    ended.step = std::make_shared<const StepReply>(
        StepReply{.status = StepReply::Status::kAborted, .keys = {}});
    mail_.push_back({from, to, ++last_call_, std::move(ended)});
  }
  if (then) {
    calls_.emplace(last_call_, std::move(then));
  }
}

void StepRouter::run(Now now) {
  for (StepMail& mail : std::exchange(mail_, {})) {
    const auto* reply = std::get_if<ExecuteReply>(&mail.content);
    if (core_.topology.has_cluster() && !core_.topology.is_mine(mail.to)) {
      core_.ports.post(std::move(mail));
    } else if (reply == nullptr) {
      forward(mail, now);
    } else if (const auto call = calls_.extract(mail.call); !call.empty()) {
      call.mapped()(*reply, now);
    }
  }
}

void StepRouter::forward(StepMail& mail, Now now) {
  Forwarder::Submission submission;
  submission.then = [this, to = mail.from, from = mail.to, call = mail.call](
                        Forwarder::Result result, const ExecuteReply* reply, Now) {
    ExecuteReply failed;
    failed.status = result == Forwarder::Result::kReturned ? ExecuteReply::Status::kRefused
                                                           : ExecuteReply::Status::kUnknown;
    mail_.push_back({to, from, call, reply != nullptr ? *reply : failed});
  };
  // This shard has not yet received the cluster configuration that contains the group.
  if (mail.to >= core_.replicas.size()) {
    return submission.then(Forwarder::Result::kExpired, nullptr, now);
  }
  submission.group = mail.to;
  submission.message = std::get<ExecuteRequest>(std::move(mail.content));
  submission.deadline_us = core_.peers.deadline_after(now.mono_us + 1);
  submission.may_fall_back = true;
  forwarder_.submit(std::move(submission), now);
}

}  // namespace kindred::atomic
