#pragma once

#include <algorithm>

#include "protocol/peer/message_bytes.h"
#include "protocol/peer/message_fields.h"
#include "replication/entropy/tree.h"
#include "replication/ring/slot.h"

namespace kindred::peer {

// The fields of each Message in the order of their encoding. The same description is used to
// measure, write and read a message. `io` provides these calls:
//
//   fixed, varint   Integers, either little-endian in the width of their type or variable-length.
//   choice          A one-byte enumeration, given with its last valid value.
//   flags           Booleans packed into one byte, lowest bit first.
//   sized, key      Bytes or a key name with a length prefix.
//   rest            Bytes or a key name that extend to the end of the message.
//   payload         Like rest, but a large value is not copied. sized_payload adds a length.
//   list            A count, followed by the elements.
//   field           A structure that has its own encoding.
//   check           A condition that the reader requires. The writer ignores it.

/// The kind of each alternative of Message, in the order of the variant.
inline constexpr MessageKind kMessageKinds[] = {MessageKind::kReplicate,
                                                MessageKind::kReplicateAck,
                                                MessageKind::kFetch,
                                                MessageKind::kFetchReply,
                                                MessageKind::kForward,
                                                MessageKind::kForwardReply,
                                                MessageKind::kFetchRange,
                                                MessageKind::kFetchRangeReply,
                                                MessageKind::kTreeFetch,
                                                MessageKind::kTreeReply,
                                                MessageKind::kKeyDigestsFetch,
                                                MessageKind::kKeyDigestsReply,
                                                MessageKind::kRoundCall,
                                                MessageKind::kRoundReply,
                                                MessageKind::kLeader,
                                                MessageKind::kAwait,
                                                MessageKind::kWake,
                                                MessageKind::kDifferenceFetch,
                                                MessageKind::kDifferenceReply,
                                                MessageKind::kRelayReceipt,
                                                MessageKind::kAccessReport,
                                                MessageKind::kScrubRequest,
                                                MessageKind::kScrubReply};
static_assert(std::size(kMessageKinds) == std::variant_size_v<Message>);

struct ListShape {
  size_t count_max = 0;
  size_t element_bytes_min = 1;  // The encoded size of an element whose strings are empty.
};

void data_fields(auto& io, MaybeConst<RelayRoute> auto& route) {
  io.fixed(route.ticket, route.origin);
  io.list(route.targets, {.count_max = kRelayTargetsMax, .element_bytes_min = sizeof(NodeId)},
          [&](auto& target) { io.fixed(target); });
  io.check((route.origin == 0) != route.targets.empty());
}

void data_fields(auto& io, MaybeConst<RelayReceipt> auto& message) {
  io.fixed(message.id, message.relay);
}

void data_fields(auto& io, MaybeConst<Replicate> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.field(message.rounds);
  io.choice(message.durability, Durability::kSynced);
  // A hint is a write to be held for an unreachable replica, whose node id follows the flags.
  NodeId hint_for = message.key.hint_for;
  bool is_hint = hint_for != 0;
  bool is_delta = message.delta.is_set();
  bool is_relayed = message.route != nullptr;
  io.flags(message.is_repair, is_hint, is_delta, is_relayed);
  if (is_relayed) {
    io.field(message.route);
  }
  if (is_hint) {
    io.fixed(hint_for);
    io.check(hint_for != 0);
  }
  if (is_delta) {
    io.fixed(message.delta.through.stamp, message.delta.through.actor, message.delta.after);
    io.sized(message.delta.locators);
    io.check(message.delta.through.actor != 0 && message.delta.after < message.delta.through.stamp);
  }
  io.key(message.key, hint_for);
  io.payload(message.record);
}

void data_fields(auto& io, MaybeConst<ReplicateAck> auto& message) {
  io.fixed(message.id);
  io.choice(message.status, AckStatus::kUnclean);
  io.choice(message.durability, Durability::kSynced);
  io.varint(message.round, message.term);
  io.flags(message.is_leader);
  io.field(message.highest);
}

void data_fields(auto& io, MaybeConst<Fetch> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.flags(message.full_state, message.from_hints, message.unless_large, message.is_leaderless,
           message.is_local);
  io.rest(message.key);
}

void data_fields(auto& io, MaybeConst<FetchReply> auto& message) {
  io.fixed(message.id);
  io.field(message.rounds);
  io.choice(message.status, FetchStatus::kNoHint);
  io.flags(message.has_record);
  io.flags(message.is_undecided, message.has_hints);
  io.fixed(message.digest);
  if (message.has_record) {
    io.payload(message.record);
  }
}

void data_fields(auto& io, MaybeConst<Forward> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.flags(message.as_fallback, message.is_local);
  io.field(message.operation);
}

void data_fields(auto& io, MaybeConst<ForwardReply> auto& message) {
  io.fixed(message.id);
  io.choice(message.status, ForwardStatus::kBehind);
  if (message.status == ForwardStatus::kDone) {
    io.field(message.outcome);
  }
}

void data_fields(auto& io, MaybeConst<FetchRange> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.partition(message.partition);
  io.fixed(message.from_slot, message.from_hash, message.last_slot, message.last_hash);
  io.fixed(message.entries_max, message.bytes_max);
  io.flags(message.values_wanted, message.is_local);
  io.rest(message.after_key);
  io.check(message.from_slot < kSlotCount && message.last_slot < kSlotCount);
}

void data_fields(auto& io, MaybeConst<FetchRangeReply> auto& message) {
  io.fixed(message.id);
  io.field(message.rounds);
  io.choice(message.status, FetchStatus::kNoHint);
  io.partition(message.partition);
  io.flags(message.done);
  io.varint(message.log.term, message.log.index);
  io.list(message.entries, {.count_max = kRangeEntriesMax, .element_bytes_min = 2},
          [&io](auto& entry) {
            io.key(entry.key);
            io.sized_payload(entry.record);
          });
}

void data_fields(auto& io, MaybeConst<TreeFetch> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.partition(message.partition);
  io.fixed(message.flush_stamp, message.level);
  io.tree_nodes(message.nodes);
  io.flags(message.is_probe);
  io.check(message.level <= entropy::MerkleTree::kLevelMax &&
           (message.nodes.empty() || message.nodes.back() < uint64_t{1} << message.level));
}

void data_fields(auto& io, MaybeConst<TreeReply> auto& message) {
  io.fixed(message.id);
  io.choice(message.status, FetchStatus::kNoHint);
  io.fixed(message.leaf_level);
  io.varint(message.keys);
  io.list(message.hashes, {.count_max = kTreeNodesMax, .element_bytes_min = 8},
          [&io](auto& hash) { io.fixed(hash); });
  io.check(message.leaf_level <= entropy::MerkleTree::kLevelMax);
}

void data_fields(auto& io, MaybeConst<KeyDigestsFetch> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.partition(message.partition);
  io.fixed(message.flush_stamp, message.from_slot, message.from_hash);
  io.fixed(message.last_slot, message.last_hash, message.entries_max);
  io.rest(message.after_key);
  io.check(message.from_slot < kSlotCount && message.last_slot < kSlotCount);
}

void data_fields(auto& io, MaybeConst<KeyDigestsReply> auto& message) {
  io.fixed(message.id);
  io.choice(message.status, FetchStatus::kNoHint);
  io.flags(message.done);
  io.list(message.entries, {.count_max = kKeyDigestsMax, .element_bytes_min = 9},
          [&io](auto& entry) {
            io.key(entry.key);
            io.fixed(entry.digest);
          });
}

void data_fields(auto& io, MaybeConst<RoundCall> auto& message) {
  io.fixed(message.id);
  io.choice(message.part, RoundStep::kAsk);
  io.varint(message.epoch, message.config_version);
  io.partition(message.partition);
  io.varint(message.round, message.base);
  io.list(message.in_use, {.count_max = kRoundActorsMax, .element_bytes_min = 8},
          [&io](auto& actor) { io.fixed(actor); });
  io.list(message.items, {.count_max = kReapItemsMax, .element_bytes_min = 10}, [&](auto& item) {
    io.key(item.key);
    io.fixed(item.digest);
    io.flags(item.is_drop);
    io.check_slot(item.key, message.partition);
  });
  io.check(std::ranges::is_sorted(message.in_use));
}

void data_fields(auto& io, MaybeConst<RoundReply> auto& message) {
  io.fixed(message.id);
  io.choice(message.status, RoundStatus::kFailed);
  io.field(message.rounds);
  io.fixed(message.actor);
  io.rest(message.agreed);
  io.check(message.agreed.size() <= kReapItemsMax);
}

void data_fields(auto& io, MaybeConst<LeaderMessage> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.field(message.rounds);
  io.partition(message.partition);
  bool is_relayed = message.route != nullptr;
  io.flags(is_relayed);
  if (is_relayed) {
    io.field(message.route);
  }
  io.leader_body(message.body);
}

void data_fields(auto& io, MaybeConst<Await> auto& message) {
  io.fixed(message.id);
  io.choice(message.part, AwaitStatus::kEnd);
  io.fixed(message.type);
  io.flags(message.takes);
  io.varint(message.since, message.seen);
  io.rest(message.key);
}

void data_fields(auto& io, MaybeConst<AccessReport> auto& message) {
  io.partition(message.partition);
  io.list(message.uses, {.count_max = kReportedUsesMax, .element_bytes_min = 13}, [&io](auto& use) {
    io.fixed(use.key_hash);
    io.choice(use.kind, KeyUse::Kind::kSetFrequency);
    io.fixed(use.amount);
  });
}

void data_fields(auto& io, MaybeConst<Wake> auto& message) {
  io.fixed(message.id);
}

void data_fields(auto& io, MaybeConst<DifferenceFetch> auto& message) {
  io.fixed(message.id);
  io.varint(message.epoch);
  io.choice(message.part, DifferenceStep::kList);
  io.fixed(message.page);
  io.varint(message.dead_up_to);
  io.key(message.key);
  io.sized(message.known);
  io.rest(message.query);
}

void data_fields(auto& io, MaybeConst<DifferenceReply> auto& message) {
  io.fixed(message.id);
  io.field(message.rounds);
  io.choice(message.status, FetchStatus::kDamaged);
  io.fixed(message.page, message.type, message.digest);
  io.sized(message.verdicts);
  io.payload(message.record);
}

void data_fields(auto& io, MaybeConst<ScrubRequest> auto& message) {
  io.fixed(message.id);
  io.partition(message.partition);
}

void data_fields(auto& io, MaybeConst<ScrubReply> auto& message) {
  io.fixed(message.id);
  io.flags(message.is_done, message.ok);
  io.varint(message.keys_repaired);
  io.varint(message.keys_damaged);
}

}  // namespace kindred::peer
