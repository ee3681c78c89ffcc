#include "protocol/peer/message_bytes.h"

#include "protocol/peer/leader_bytes.h"
#include "protocol/peer/message_fields.h"
#include "protocol/peer/operation_bytes.h"
#include "protocol/record/bytes.h"
#include "protocol/record/client_context.h"
#include "protocol/record/zero_copy_scope.h"
#include "replication/base/assert.h"

namespace kindred {

namespace {

// An upper bound on the total size of any message's fixed-size fields.
constexpr size_t kMessageFixedBytesMax = 128;
constexpr size_t kLengthBytesMax = kVarintBytesMax;

// Writes the sender's two tombstone cleanup round numbers (see `Rounds`). `clean` is stored as its
// difference from `committed`, which is usually 0 and then takes one byte.
char* store_rounds(char* to, const Rounds& rounds) {
  KINDRED_ASSERT(rounds.clean >= rounds.committed, "what is clean is so for what was agreed");
  return store_varint(store_varint(to, rounds.committed), rounds.clean - rounds.committed);
}

size_t entries_bytes(std::span<const RangeEntry> entries) {
  size_t size = 0;
  for (const RangeEntry& entry : entries) {
    size += 2 * kLengthBytesMax + entry.key.key.size() + entry.record.size();
  }
  return size;
}
char* store_entries(char* to, std::span<const RangeEntry> entries) {
  to = store_varint(to, entries.size());
  for (const RangeEntry& entry : entries) {
    to = store_sized(to, entry.key.key);
    to = store_sized_payload(to, entry.record);
  }
  return to;
}

// Each message type has three overloads: kind_of(), variable_bytes() to bound its variable-size
// fields, and store_body().

constexpr MessageKind kind_of(const Replicate&) {
  return MessageKind::kReplicate;
}
size_t variable_bytes(const Replicate& message) {
  return kLengthBytesMax + message.key.key.size() + message.record.size();
}
char* store_body(char* to, const Replicate& message) {
  const bool is_hint = message.key.hint_for != 0;
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_rounds(to, message.rounds);
  to = store_enum(to, message.durability);
  to = store_le(to, static_cast<uint8_t>((message.is_repair ? replicate_flag::kRepair : 0) |
                                         (is_hint ? replicate_flag::kHint : 0)));
  if (is_hint) {
    to = store_le(to, message.key.hint_for);
  }
  to = store_sized(to, message.key.key);
  return store_payload(to, message.record);
}

constexpr MessageKind kind_of(const ReplicateAck&) {
  return MessageKind::kReplicateAck;
}
size_t variable_bytes(const ReplicateAck&) {
  return 0;
}
char* store_body(char* to, const ReplicateAck& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.status);
  to = store_enum(to, message.durability);
  to = store_varint(to, message.round);
  to = store_varint(to, message.term);
  to = store_bool(to, message.is_leader);
  return store_dot(to, message.highest);
}

constexpr MessageKind kind_of(const Fetch&) {
  return MessageKind::kFetch;
}
size_t variable_bytes(const Fetch& message) {
  return message.key.key.size();
}
char* store_body(char* to, const Fetch& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_le(to, static_cast<uint8_t>((message.full_state ? fetch_flag::kFullState : 0) |
                                         (message.from_hints ? fetch_flag::kFromHints : 0) |
                                         (message.unless_large ? fetch_flag::kUnlessLarge : 0) |
                                         (message.is_leaderless ? fetch_flag::kLeaderless : 0)));
  return store_bytes(to, message.key.key);
}

constexpr MessageKind kind_of(const FetchReply&) {
  return MessageKind::kFetchReply;
}
size_t variable_bytes(const FetchReply& message) {
  return message.record.size();
}
char* store_body(char* to, const FetchReply& message) {
  to = store_le(to, message.id);
  to = store_rounds(to, message.rounds);
  to = store_enum(to, message.status);
  to = store_bool(to, message.has_record);
  to = store_bool(to, message.is_undecided);
  to = store_le(to, message.digest);
  return message.has_record ? store_payload(to, message.record) : to;
}

constexpr MessageKind kind_of(const LeaderMessage&) {
  return MessageKind::kLeader;
}
size_t variable_bytes(const LeaderMessage& message) {
  KINDRED_ASSERT(message.body != nullptr, "a leader message has a body");
  return leader_body_bytes_max(*message.body);
}
char* store_body(char* to, const LeaderMessage& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_rounds(to, message.rounds);
  to = store_le(to, message.partition);
  return store_leader_body(to, *message.body);
}

constexpr MessageKind kind_of(const Await&) {
  return MessageKind::kAwait;
}
size_t variable_bytes(const Await& message) {
  return message.key.key.size();
}
char* store_body(char* to, const Await& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.part);
  to = store_le(to, message.type);
  to = store_bool(to, message.takes);
  to = store_varint(to, message.since);
  to = store_varint(to, message.seen);
  return store_bytes(to, message.key.key);
}

constexpr MessageKind kind_of(const Wake&) {
  return MessageKind::kWake;
}
size_t variable_bytes(const Wake&) {
  return 0;
}
char* store_body(char* to, const Wake& message) {
  return store_le(to, message.id);
}

constexpr MessageKind kind_of(const Forward&) {
  return MessageKind::kForward;
}
size_t variable_bytes(const Forward& message) {
  KINDRED_ASSERT(message.operation != nullptr, "a passed-on request has its operation");
  return operation_bytes_max(*message.operation);
}
char* store_body(char* to, const Forward& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_bool(to, message.as_fallback);
  return store_operation(to, *message.operation);
}

constexpr MessageKind kind_of(const ForwardReply&) {
  return MessageKind::kForwardReply;
}
size_t variable_bytes(const ForwardReply& message) {
  if (message.status != ForwardStatus::kDone) {
    return 0;
  }
  KINDRED_ASSERT(message.outcome != nullptr, "a request that was done has an outcome");
  return outcome_bytes_max(*message.outcome);
}
char* store_body(char* to, const ForwardReply& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.status);
  return message.status == ForwardStatus::kDone ? store_outcome(to, *message.outcome) : to;
}

constexpr MessageKind kind_of(const FetchRange&) {
  return MessageKind::kFetchRange;
}
size_t variable_bytes(const FetchRange& message) {
  return message.after_key.size();
}
char* store_body(char* to, const FetchRange& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_le(to, message.partition);
  to = store_le(to, message.from_slot);
  to = store_le(to, message.from_hash);
  to = store_le(to, message.last_slot);
  to = store_le(to, message.last_hash);
  to = store_le(to, message.entries_max);
  to = store_le(to, message.bytes_max);
  to = store_bool(to, message.values_wanted);
  return store_bytes(to, message.after_key);
}

constexpr MessageKind kind_of(const FetchRangeReply&) {
  return MessageKind::kFetchRangeReply;
}
size_t variable_bytes(const FetchRangeReply& message) {
  return kLengthBytesMax + entries_bytes(message.entries);
}
char* store_body(char* to, const FetchRangeReply& message) {
  to = store_le(to, message.id);
  to = store_rounds(to, message.rounds);
  to = store_enum(to, message.status);
  to = store_le(to, message.partition);
  to = store_bool(to, message.done);
  to = store_varint(to, message.log.term);
  to = store_varint(to, message.log.index);
  return store_entries(to, message.entries);
}

constexpr MessageKind kind_of(const TreeFetch&) {
  return MessageKind::kTreeFetch;
}
size_t variable_bytes(const TreeFetch& message) {
  return kLengthBytesMax * (message.nodes.size() + 1);
}
// The Merkle tree node indexes are delta-encoded.
char* store_body(char* to, const TreeFetch& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_le(to, message.partition);
  to = store_le(to, message.flush_stamp);
  to = store_le(to, message.level);
  to = store_varint(to, message.nodes.size());
  uint64_t next = 0;
  for (const uint32_t node : message.nodes) {
    KINDRED_ASSERT(node >= next, "nodes are asked for in ascending order");
    to = store_varint(to, node - next);
    next = uint64_t{node} + 1;
  }
  return to;
}

constexpr MessageKind kind_of(const TreeReply&) {
  return MessageKind::kTreeReply;
}
size_t variable_bytes(const TreeReply& message) {
  return kLengthBytesMax + sizeof(uint64_t) * message.hashes.size();
}
char* store_body(char* to, const TreeReply& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.status);
  to = store_le(to, message.leaf_level);
  to = store_varint(to, message.keys);
  to = store_varint(to, message.hashes.size());
  for (const uint64_t hash : message.hashes) {
    to = store_le(to, hash);
  }
  return to;
}

constexpr MessageKind kind_of(const KeyDigestsFetch&) {
  return MessageKind::kKeyDigestsFetch;
}
size_t variable_bytes(const KeyDigestsFetch& message) {
  return message.after_key.size();
}
char* store_body(char* to, const KeyDigestsFetch& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_le(to, message.partition);
  to = store_le(to, message.flush_stamp);
  to = store_le(to, message.from_slot);
  to = store_le(to, message.from_hash);
  to = store_le(to, message.last_slot);
  to = store_le(to, message.last_hash);
  to = store_le(to, message.entries_max);
  return store_bytes(to, message.after_key);
}

constexpr MessageKind kind_of(const KeyDigestsReply&) {
  return MessageKind::kKeyDigestsReply;
}
size_t variable_bytes(const KeyDigestsReply& message) {
  size_t size = kLengthBytesMax;
  for (const StateDigest& entry : message.entries) {
    size += kLengthBytesMax + entry.key.key.size() + sizeof(Digest);
  }
  return size;
}
char* store_body(char* to, const KeyDigestsReply& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.status);
  to = store_bool(to, message.done);
  to = store_varint(to, message.entries.size());
  for (const StateDigest& entry : message.entries) {
    to = store_sized(to, entry.key.key);
    to = store_le(to, entry.digest);
  }
  return to;
}

constexpr MessageKind kind_of(const DifferenceFetch&) {
  return MessageKind::kDifferenceFetch;
}
size_t variable_bytes(const DifferenceFetch& message) {
  return message.key.key.size() + message.known.size() + message.question.size();
}
char* store_body(char* to, const DifferenceFetch& message) {
  to = store_le(to, message.id);
  to = store_varint(to, message.epoch);
  to = store_enum(to, message.part);
  to = store_le(to, message.page);
  to = store_varint(to, message.dead_up_to);
  to = store_sized(to, message.key.key);
  to = store_sized(to, message.known);
  return store_bytes(to, message.question);
}

constexpr MessageKind kind_of(const DifferenceReply&) {
  return MessageKind::kDifferenceReply;
}
size_t variable_bytes(const DifferenceReply& message) {
  return message.verdicts.size() + message.record.size();
}
char* store_body(char* to, const DifferenceReply& message) {
  to = store_le(to, message.id);
  to = store_rounds(to, message.rounds);
  to = store_enum(to, message.status);
  to = store_le(to, message.page);
  to = store_le(to, message.type);
  to = store_le(to, message.digest);
  to = store_sized(to, message.verdicts);
  return store_payload(to, message.record);
}

constexpr MessageKind kind_of(const RoundCall&) {
  return MessageKind::kRoundCall;
}
size_t variable_bytes(const RoundCall& message) {
  size_t size = 2 * kLengthBytesMax + sizeof(ActorId) * message.in_use.size();
  for (const ReapItem& item : message.items) {
    size += kLengthBytesMax + item.key.key.size() + sizeof(Digest) + 1;
  }
  return size;
}
char* store_body(char* to, const RoundCall& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.part);
  to = store_varint(to, message.epoch);
  to = store_varint(to, message.document);
  to = store_le(to, message.partition);
  to = store_varint(to, message.round);
  to = store_varint(to, message.base);
  to = store_varint(to, message.in_use.size());
  for (const ActorId actor : message.in_use) {
    to = store_le(to, actor);
  }
  to = store_varint(to, message.items.size());
  for (const ReapItem& item : message.items) {
    to = store_sized(to, item.key.key);
    to = store_le(to, item.digest);
    to = store_bool(to, item.is_drop);
  }
  return to;
}

constexpr MessageKind kind_of(const RoundReply&) {
  return MessageKind::kRoundReply;
}
size_t variable_bytes(const RoundReply& message) {
  return message.agreed.size();
}
char* store_body(char* to, const RoundReply& message) {
  to = store_le(to, message.id);
  to = store_enum(to, message.status);
  to = store_rounds(to, message.rounds);
  to = store_le(to, message.actor);
  return store_bytes(to, message.agreed);
}

}  // namespace

size_t message_bytes_max(const Message& message) {
  return kMessageHeaderBytes + kMessageFixedBytesMax +
         visit_message([](const auto& typed) { return variable_bytes(typed); }, message);
}

char* store_message(char* to, const Message& message) {
  return visit_message(
      [to](const auto& typed) {
        char* const body = to + kMessageHeaderBytes;
        char* const end = store_body(body, typed);
        store_le(store_enum(to, kind_of(typed)), static_cast<uint32_t>(end - body));
        return end;
      },
      message);
}

}  // namespace kindred
