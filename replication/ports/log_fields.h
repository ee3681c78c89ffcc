#pragma once

#include <algorithm>

#include "replication/ports/log_entry.h"
#include "replication/ports/operation_fields.h"

// The fields of a log's types. Peer messages and stored log records share these lists, so a change
// here changes both formats. The stream's method shared() handles the values that must not be
// copied if they are large.
namespace kindred::codec {

void fields(auto& io, Of<LogPosition> auto& position) {
  io.varint(position.term, position.index);
}

void fields(auto& io, Of<RequestId> auto& id) {
  io(id.source, id.sequence);
}

void fields(auto& io, Of<LogBase> auto& base) {
  io(base.position, base.horizon);
}

void fields(auto& io, Of<TermPromise> auto& promise) {
  io.varint(promise.term, promise.epoch);
  io(promise.leader);
}

void fields(auto& io, Of<LoggedReply> auto& reply) {
  io(reply.request, reply.outcome, reply.finished_below);
}

void fields(auto& io, Of<KeyEffect> auto& effect) {
  io(effect.key, effect.highest, effect.through);
  io.varint(effect.after);
  io.stream.shared(effect.record);
  io.varint(effect.versions);
  io.stream.shared(effect.locators);
}

void fields(auto& io, Of<TransactionId> auto& id) {
  io(id.home, id.number);
}

void fields(auto& io, Of<PrepareRecord> auto& record) {
  io(record.transaction, record.effects);
  io.check([&] { return are_sorted(record.effects); });
}

void fields(auto& io, Of<DecisionRecord> auto& record) {
  io(record.transaction, record.request, record.participants);
}

void fields(auto& io, Of<Fragment> auto& fragment) {
  io(fragment.continues, fragment.has_more);
  if (fragment.has_more) {
    io.varint(fragment.record_bytes, fragment.offset);
    io.stream.shared(fragment.bytes);
  }
}

/// The entry's fragment follows these fields, if it has one.
void fields(auto& io, Of<LogEntry> auto& entry) {
  io(entry.position);
  io.varint(entry.previous_term);
  std::vector<Dot> unused;  // Part of the stored format.
  io(entry.must_sync, entry.effects, entry.replies, unused);
  io(entry.prepared, entry.resolved, entry.decisions);
  io.check([&] {
    return entry.position.index != 0 && entry.previous_term <= entry.position.term &&
           are_sorted(entry.effects);
  });
}

}  // namespace kindred::codec
