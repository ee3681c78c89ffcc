#pragma once

#include <span>

#include "protocol/record/large_records.h"
#include "replication/atomic/log/log_record.h"
#include "replication/ports/leader_messages.h"
#include "replication/ports/log_fields.h"

// The fields of each LeaderMessageBody. A decoded body stays valid after the input is released:
// small values are copied, and large ones keep a reference to the buffer in which they arrived.
namespace kindred::codec {

/// Visits the bytes into which the leader has encoded an entry.
void entry_field(auto& io, Of<SharedEntry> auto& entry) {
  const auto visit = [&io](auto& encoded) {
    io.stream.shared(encoded.fields);
    io.list(encoded.large_values, kNoLimit, [&io](auto& value) {
      io.stream.shared(value);
      io.check(value.size() >= kLargeValueBytes);
    });
  };
  if constexpr (kIsReader<decltype(io)>) {
    EncodedEntry encoded;
    visit(encoded);
    entry = atomic::decode_entry(std::move(encoded));
    io.check(entry != nullptr);
  } else {
    visit(entry->encoded);
  }
}

void entries_field(auto& io, Of<std::vector<SharedEntry>> auto& entries) {
  io.list(entries, kNoLimit, [&io](auto& entry) { entry_field(io, entry); });
}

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

void fields(auto& io, Of<PartitionRounds> auto& rounds) {
  io.varint(rounds.partition, rounds.committed, rounds.clean);
}

void fields(auto& io, Of<Heartbeat> auto& heartbeat) {
  io(heartbeat.is_reply);
}

void fields(auto& io, Of<FindLeader> auto& request) {
  io.varint(request.failed_term);
  io.flags(request.is_last_resort, request.is_transfer);
}

void fields(auto& io, Of<FindLeaderReply> auto& reply) {
  io.choice(reply.status, FindLeaderReply::Status::kNoMajority);
  io.varint(reply.term);
  io(reply.committed, reply.leader, reply.relay);
}

void fields(auto& io, Of<VoteRequest> auto& request) {
  io.varint(request.term);
  io(request.last);
}

void fields(auto& io, Of<VoteReply> auto& reply) {
  io.choice(reply.status, VoteReply::Status::kUnable);
  io.varint(reply.term);
  io(reply.is_recovering, reply.promise, reply.committed, reply.base);
  io(reply.horizon, reply.replies, reply.rounds);
  entries_field(io, reply.entries);
  io.check([&] { return continue_log(reply.entries, reply.previous()); });
}

void fields(auto& io, Of<DirectWrite> auto& write) {
  io(write.key_hash, write.dot);
}

void fields(auto& io, Of<DirectWriteMark> auto& mark) {
  io(mark.list);
  io.varint(mark.count);
}

void fields(auto& io, Of<AppendRequest> auto& request) {
  io.varint(request.term, request.probe, request.committed);
  io.flags(request.can_execute, request.has_released, request.is_checked);
  io(request.base, request.inherited, request.previous, request.rounds, request.direct_marks);
  io(request.waiting);
  entries_field(io, request.entries);
  io.check([&] { return continue_log(request.entries, request.previous); });
}

void fields(auto& io, Of<AppendReply> auto& reply) {
  io.choice(reply.status, AppendReply::Status::kUnable);
  io.flags(reply.is_recovering, reply.can_lead, reply.can_sync, reply.awaits_commits);
  io.varint(reply.term, reply.probe, reply.received, reply.stored, reply.applied, reply.base);
  io(reply.direct_writes, reply.direct_end);
}

void fields(auto& io, Of<TransactionStep> auto& step) {
  io.choice(step.kind, TransactionStep::Kind::kEndWait);
  io.varint(step.number, step.now_ms);
  io(step.incarnation, step.age.began, step.age.home, step.transaction, step.tag);
  io(step.keys, step.effects, step.blocked);
  io.check(step.kind < TransactionStep::Kind::kCall || step.blocked.has_value());
}

void fields(auto& io, Of<LockedKey> auto& key) {
  io.varint(key.fingerprint, key.expires_ms);
  io(key.is_copied, key.context, key.above);
  io.stream.shared(key.record);
}

void fields(auto& io, Of<StepReply> auto& reply) {
  io.choice(reply.status, StepReply::Status::kCommitted);
  io(reply.incarnation, reply.has_waited, reply.keys);
}

void fields(auto& io, Of<ChangeSummary> auto& summary) {
  io.varint(summary.node, summary.actor, summary.count);
  io(summary.ages);
}

void fields(auto& io, Of<SiteView> auto& view) {
  io(view.client.node, view.client.down, view.keys, view.changes);
}

void fields(auto& io, Of<VersionQuery> auto& query) {
  io.choice(query.kind, VersionQuery::Kind::kAwait);
  io(query.id, query.home, query.keys);
}

void fields(auto& io, Of<VersionReply> auto& reply) {
  io.varint(reply.term);
  io(reply.id, reply.is_serving, reply.contexts, reply.changes);
}

void fields(auto& io, Of<ExecuteRequest> auto& request) {
  io.varint(request.term, request.attempt, request.grouping);
  io(request.requester, request.leader, request.id, request.after, request.finished_below);
  io(request.is_in_doubt, request.interruptions, request.replicas, request.synced);
  io(request.is_conditional, request.step, request.site, request.blocking);
  if constexpr (kIsReader<decltype(io)>) {
    std::optional<Operation> operation;
    io(operation);
    request.operation = operation ? std::make_shared<OwnedOperation>(*operation) : nullptr;
  } else {
    io.optional(request.operation, [&io](const OwnedOperation& owned) { io(owned.operation); });
  }
  io.check(request.step == nullptr || request.step->kind != TransactionStep::Kind::kRun ||
           request.operation != nullptr);
}

void fields(auto& io, Of<ExecuteReply> auto& reply) {
  io.choice(reply.status, ExecuteReply::Status::kParked);
  io.varint(reply.attempt);
  io(reply.requester, reply.id, reply.interruptions, reply.step, reply.versions);
  io.optional(reply.outcome, [&io](auto& outcome) {
    io(outcome);
    io.check(outcome.replicas.empty() && outcome.code != OutcomeCode::kKeyMigrating);
    if constexpr (kIsReader<decltype(io)>) {
      record::share_strings(&outcome.state);
      outcome.state.own();
      outcome.value.own();
    }
  });
  io.check((reply.status == ExecuteReply::Status::kDone) == (reply.outcome != nullptr));
}

void fields(auto& io, Of<ResendWaits> auto& message) {
  io.varint(message.term);
  io(message.is_reply);
}

void fields(auto& io, Of<Receipts> auto& receipts) {
  io(receipts.requests, receipts.is_reply);
}

void fields(auto& /*io*/, Of<EpochMismatch> auto& /*message*/) {}

}  // namespace kindred::codec
