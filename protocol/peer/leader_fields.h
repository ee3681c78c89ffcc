#pragma once

#include <span>

#include "replication/ports/leader_messages.h"
#include "replication/ports/log_fields.h"

// The fields of each LeaderMessageBody in the order of their encoding. Besides the calls that
// log_fields.h describes, io.choice(value, last) visits an enumeration that ranges from 0 to
// `last`.
namespace kindred::log_fields {

/// Returns true if `entries` are consecutive log entries and the first directly follows the entry
/// at `previous`.
inline bool continue_log(std::span<const SharedEntry> entries, LogPosition previous) {
  for (const SharedEntry& entry : entries) {
    if (entry->position.index != previous.index + 1 || entry->previous_term != previous.term) {
      return false;
    }
    previous = entry->position;
  }
  return true;
}

template <typename Io>
void fields(Io& io, Of<Io, PartitionRounds>& rounds) {
  io(rounds.partition, rounds.committed, rounds.clean);
}

template <typename Io>
void fields(Io& io, Of<Io, Heartbeat>& heartbeat) {
  io(heartbeat.is_reply);
}

template <typename Io>
void fields(Io& io, Of<Io, FindLeader>& request) {
  io(request.failed_term, request.is_last_resort, request.is_transfer);
}

template <typename Io>
void fields(Io& io, Of<Io, FindLeaderReply>& reply) {
  io.choice(reply.status, FindLeaderReply::Status::kNoMajority);
  io(reply.term, reply.committed);
  io.wide(reply.leader, reply.relay);
}

template <typename Io>
void fields(Io& io, Of<Io, VoteRequest>& request) {
  io(request.term, request.last);
}

template <typename Io>
void fields(Io& io, Of<Io, VoteReply>& reply) {
  io.choice(reply.status, VoteReply::Status::kUnable);
  io(reply.term, reply.is_recovering, reply.promise, reply.committed);
  io(reply.base, reply.entries, reply.horizon, reply.replies, reply.observed_sets, reply.rounds);
  io.check([&] { return continue_log(reply.entries, reply.previous()); });
}

template <typename Io>
void fields(Io& io, Of<Io, AppendRequest>& request) {
  io(request.term, request.probe, request.base, request.inherited, request.previous);
  io(request.committed, request.can_execute, request.has_released, request.rounds, request.entries);
  io.check([&] { return continue_log(request.entries, request.previous); });
}

template <typename Io>
void fields(Io& io, Of<Io, AppendReply>& reply) {
  io.choice(reply.status, AppendReply::Status::kUnable);
  io(reply.term, reply.is_recovering, reply.can_lead, reply.can_sync, reply.probe);
  io(reply.received, reply.stored, reply.applied, reply.base, reply.awaits_commits);
}

template <typename Io>
void fields(Io& io, Of<Io, TransactionStep>& step) {
  io.choice(step.kind, TransactionStep::Kind::kWound);
  io.wide(step.incarnation, step.age.began);
  io(step.age.home, step.transaction, step.number, step.now_ms, step.earliest_now_ms);
  io(step.tag, step.keys, step.effects);
}

template <typename Io>
void fields(Io& io, Of<Io, LockedKey>& key) {
  io(key.is_copied, key.fingerprint, key.expired_ms, key.context, key.above);
  io.shared(key.record);
}

template <typename Io>
void fields(Io& io, Of<Io, StepReply>& reply) {
  io.choice(reply.status, StepReply::Status::kCommitted);
  io.wide(reply.incarnation);
  io(reply.has_waited, reply.keys);
}

template <typename Io>
void fields(Io& io, Of<Io, KeyVersion>& version) {
  io(version.key, version.context);
  io.wide(version.holder);
}

template <typename Io>
void fields(Io& io, Of<Io, ChangeSummary>& summary) {
  io(summary.node, summary.actor, summary.count, summary.ages);
}

template <typename Io>
void fields(Io& io, Of<Io, SiteView>& view) {
  io(view.client.node, view.client.down, view.keys, view.changes);
}

template <typename Io>
void fields(Io& io, Of<Io, VersionQuery>& query) {
  io.choice(query.kind, VersionQuery::Kind::kAwait);
  io.wide(query.id);
  io(query.home, query.keys);
}

template <typename Io>
void fields(Io& io, Of<Io, VersionReply>& reply) {
  io.wide(reply.id);
  io(reply.is_serving, reply.term, reply.contexts, reply.changes);
}

template <typename Io>
void fields(Io& io, Of<Io, ExecuteRequest>& request) {
  io.choice(request.purpose, ExecuteRequest::Purpose::kRepeatSet);
  io.wide(request.requester, request.leader, request.after, request.finished_below);
  io(request.term, request.id, request.attempt, request.is_in_doubt, request.interruptions);
  io(request.grouping, request.replicas, request.synced, request.dot, request.step, request.site);
  /// The operation must be the last field, because its value extends to the end of the message.
  io(request.operation);
  io.check([&] {
    return request.step == nullptr || request.step->kind != TransactionStep::Kind::kRun ||
           request.operation != nullptr;
  });
}

template <typename Io>
void fields(Io& io, Of<Io, ExecuteReply>& reply) {
  io.choice(reply.status, ExecuteReply::Status::kInterrupted);
  io.wide(reply.requester);
  io(reply.id, reply.attempt, reply.interruptions, reply.step, reply.versions, reply.outcome);
  io.check(
      [&] { return (reply.status == ExecuteReply::Status::kDone) == (reply.outcome != nullptr); });
}

template <typename Io>
void fields(Io& /*io*/, Of<Io, EpochMismatch>& /*message*/) {}

}  // namespace kindred::log_fields
