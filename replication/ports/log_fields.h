#pragma once

#include <algorithm>

#include "replication/ports/log_entry.h"

// The fields of a log's types in the order of their encoding. Peer messages and stored log records
// share these lists, so a change here changes both formats (docs/design/formats.md).
//
// An `Io` either reads or writes. `Io::Of<T>` is `T` for a reader and `const T` for a writer.
//   io(a, b)           visits fields, whose encoding follows from their types
//   io.wide(a, b)      visits integers that use all 64 bits, such as ids and timestamps
//   io.shared(value)   visits bytes that are not copied if they are large
//   io.check(is_valid) makes a reader fail unless the function returns true
namespace kindred::log_fields {

template <typename Io, typename T>
using Of = typename Io::template Of<T>;

template <typename Io>
void fields(Io& io, Of<Io, Dot>& dot) {
  io.wide(dot.stamp, dot.actor);
}

template <typename Io>
void fields(Io& io, Of<Io, LogPosition>& position) {
  io(position.term, position.index);
}

template <typename Io>
void fields(Io& io, Of<Io, RequestId>& id) {
  io.wide(id.source, id.sequence);
}

template <typename Io>
void fields(Io& io, Of<Io, HistoryHorizon>& horizon) {
  io.wide(horizon.requests, horizon.sets);
}

template <typename Io>
void fields(Io& io, Of<Io, LogBase>& base) {
  io(base.position, base.horizon);
}

template <typename Io>
void fields(Io& io, Of<Io, TermPromise>& promise) {
  io(promise.term, promise.epoch);
  io.wide(promise.leader);
}

template <typename Io>
void fields(Io& io, Of<Io, LoggedReply>& reply) {
  io(reply.request, reply.outcome);
  io.wide(reply.finished_below);
}

template <typename Io>
void fields(Io& io, Of<Io, KeyEffect>& change) {
  io(change.key, change.highest, change.through, change.after);
  io.shared(change.record);
  io(change.versions);
  io.shared(change.locators);
}

/// Whether the effects are sorted by key hash, with one effect for each key.
inline bool are_sorted(const std::vector<KeyEffect>& effects) {
  const auto is_misplaced = [](const KeyEffect& first, const KeyEffect& second) {
    return first.key.hash() != second.key.hash() ? first.key.hash() > second.key.hash()
                                                 : first.key.ref().key == second.key.ref().key;
  };
  return std::ranges::adjacent_find(effects, is_misplaced) == effects.end();
}

template <typename Io>
void fields(Io& io, Of<Io, TransactionId>& id) {
  io(id.home);
  io.wide(id.number);
}

template <typename Io>
void fields(Io& io, Of<Io, PrepareRecord>& record) {
  io(record.transaction, record.effects);
  io.check([&] { return are_sorted(record.effects); });
}

template <typename Io>
void fields(Io& io, Of<Io, DecisionRecord>& record) {
  io(record.transaction, record.request, record.participants);
}

template <typename Io>
void fields(Io& io, Of<Io, Fragment>& fragment) {
  io(fragment.continues, fragment.has_more);
  if (fragment.has_more) {
    io(fragment.record_bytes, fragment.offset);
    io.shared(fragment.bytes);
  }
}

/// The entry's fragment follows these fields, if it has one.
template <typename Io>
void fields(Io& io, Of<Io, LogEntry>& entry) {
  io(entry.position, entry.previous_term, entry.must_sync);
  io(entry.effects, entry.replies, entry.observed_sets);
  io.check([&] {
    return entry.position.index != 0 && entry.previous_term <= entry.position.term &&
           are_sorted(entry.effects);
  });
  io(entry.prepared, entry.resolved, entry.decisions);
}

}  // namespace kindred::log_fields
