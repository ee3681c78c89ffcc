#pragma once

#include "replication/base/fields.h"
#include "replication/ports/key_holder.h"
#include "replication/ports/operation.h"
#include "replication/ports/site_messages.h"
#include "replication/ring/slot.h"

// The fields of requests and their results, for peer messages and for the replies in a log.
namespace kindred::codec {

/// The most replicas that an Outcome can report on.
inline constexpr size_t kReplicaReportsMax = 256;

/// Visits a value that `make` creates from the input's bytes.
void value_field(auto& io, Of<Value> auto& value, Value (*make)(std::string_view)) {
  std::string_view bytes = value.bytes();
  io(bytes);
  if constexpr (kIsReader<decltype(io)>) {
    value = make(bytes);
  }
}

void fields(auto& io, Of<Value> auto& value) {
  value_field(io, value, &Value::copied);
}

void fields(auto& io, Of<Dot> auto& dot) {
  io(dot.stamp, dot.actor);
}

/// A peer message has only the name, from which its reader computes the rest.
void fields(auto& io, Of<KeyRef> auto& key) {
  io(key.hash, key.slot, key.key);
  io.check(key.slot < kSlotCount);
}

void fields(auto& io, Of<KeyHolder> auto& holder) {
  KeyRef key = holder.ref();
  io(key);
  if constexpr (kIsReader<decltype(io)>) {
    holder.assign(key);
  }
}

void fields(auto& io, Of<CausalContext::Entry> auto& entry) {
  io(entry.actor, entry.stamp);
}

void fields(auto& io, Of<CausalContext> auto& context) {
  if constexpr (kIsReader<decltype(io)>) {
    context.clear();
    for (size_t left = io.stream.count(sizeof(Dot)); left > 0; --left) {
      CausalContext::Entry entry;
      io(entry);
      io.check(context.append_entry(entry));
    }
    for (size_t left = io.stream.count(sizeof(Dot)); left > 0; --left) {
      Dot dot;
      io(dot);
      io.check(context.append_dot(dot));
    }
  } else {
    io.list(context.vector(), kNoLimit);
    io.list(context.dots(), kNoLimit);
  }
}

/// Visits a dot that is usually zero, and then takes only one byte.
void floor_field(auto& io, Of<Dot> auto& floor) {
  bool is_set = !floor.is_zero();
  io(is_set);
  if (is_set) {
    io(floor);
    io.check(floor.stamp != 0 && floor.actor != 0);
  } else if constexpr (kIsReader<decltype(io)>) {
    floor = Dot{};
  }
}

void fields(auto& io, Of<ClientContext> auto& context) {
  io(context.covered);
  floor_field(io, context.floor);
}

/// A peer message uses the encoding of a stored record instead, which is validated more strictly.
void fields(auto& io, Of<State> auto& state) {
  io(state.context);
  floor_field(io, state.floor);
  io.list(state.siblings, kNoLimit, [&io](auto& sibling) {
    io(sibling.dot, sibling.type, sibling.is_register, sibling.value);
    io.varint(sibling.expire_at_ms, sibling.ttl_stamp);
  });
}

void fields(auto& io, Of<KeyVersion> auto& version) {
  io(version.key, version.context, version.holder);
}

/// The key and the value that a Reader returns point into its input.
void fields(auto& io, Of<Operation> auto& operation) {
  auto& quorum = operation.quorum;
  io.choice(operation.kind, OpKind::kWaitForReplicas);
  io.choice(operation.modification, Modification::kTidyCounters);
  io(operation.tag, quorum.r, quorum.w, quorum.dw, quorum.pr, quorum.pw);
  io.varint(operation.flags, quorum.timeout_ms, operation.expire_at_ms);
  io.varint(operation.replicas_wanted, operation.expected_digest);
  io.varint(operation.forwarded_ms);
  if (operation.modification == Modification::kRemoveExpiredFields) {
    io(operation.expired_by_ms);
  }
  io(operation.database, operation.context, operation.key);
  io.check(operation.database <= Operation::kUnselected);
  value_field(io, operation.value, &Value::borrowed);
}

/// The value that a Reader returns points into its input.
void fields(auto& io, Of<Outcome> auto& outcome) {
  io.choice(outcome.code, OutcomeCode::kDamaged);
  io.choice(outcome.unmet, QuorumPart::kDurable);
  bool unused = false;  // Part of the stored format.
  io.flags(outcome.strict, outcome.has_value, outcome.applied, outcome.is_answered, unused,
           outcome.is_abridged, outcome.is_waiting);
  io.check(!unused);
  io(outcome.needed, outcome.seen, outcome.effects, outcome.dot, outcome.context, outcome.state);
  io.varint(outcome.events, outcome.integer, outcome.epoch, outcome.read_ms, outcome.memory_bytes);
  io(outcome.detail);
  io.list(outcome.replicas, kReplicaReportsMax, [&io](auto& report) {
    io(report.node, report.state);
    io.flags(report.up, report.answered, report.is_bootstrapped);
  });
  value_field(io, outcome.value, &Value::borrowed);
}

}  // namespace kindred::codec
