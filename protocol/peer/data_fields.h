#pragma once

#include <algorithm>

#include "protocol/peer/leader_fields.h"
#include "protocol/peer/message_bytes.h"
#include "replication/base/assert.h"
#include "replication/entropy/tree.h"

// The fields of each Message. A Message owns nothing, so the Reader's stream supplies the objects
// and lists that it points to (see MessageStorage).
namespace kindred::codec {

template <typename Pointer>
void pointee_field(auto& io, Pointer& pointer) {
  if constexpr (kIsReader<decltype(io)>) {
    auto& stored = std::get<std::remove_cvref_t<decltype(*pointer)>>(io.stream.storage);
    io(stored);
    pointer = &stored;
  } else {
    KINDRED_ASSERT(pointer != nullptr, "A message has all the parts that its fields announce.");
    io(*pointer);
  }
}

/// Visits a last field that the Reader skips if it only looks for the message's destination.
void costly_field(auto& io, auto& pointer) {
  if constexpr (kIsReader<decltype(io)>) {
    if (io.stream.is_skimming) {
      io.stream.rest();
      return;
    }
  }
  pointee_field(io, pointer);
}

template <typename Span>
void span_field(auto& io, Span& elements, size_t count_max, const auto& visit) {
  if constexpr (kIsReader<decltype(io)>) {
    auto& stored = std::get<std::vector<typename Span::value_type>>(io.stream.storage);
    io.list(stored, count_max, visit);
    elements = stored;
  } else {
    io.list(elements, count_max, visit);
  }
}

/// The Reader accepts an index that could exist in any cluster configuration. A keyspace with its
/// own replica count adds partitions, and the sender may learn of them before this node does.
void partition_field(auto& io, Of<uint16_t> auto& partition) {
  io(partition);
  if constexpr (kIsReader<decltype(io)>) {
    const uint32_t per_layer = io.stream.partitions.slot_partitions();
    io.check(partition < per_layer * layers_max(per_layer));
  }
}

/// `clean` is encoded as its distance from `committed`, which is usually 0 and then takes one byte.
void fields(auto& io, Of<Rounds> auto& rounds) {
  Stamp ahead = rounds.clean - rounds.committed;
  io.varint(rounds.committed, ahead);
  if constexpr (kIsReader<decltype(io)>) {
    rounds.clean = rounds.committed + ahead;
    io.check(rounds.clean >= rounds.committed);
  } else {
    KINDRED_ASSERT(rounds.clean >= rounds.committed,
                   "The clean round is never behind the committed round.");
  }
}

void fields(auto& io, Of<RelayRoute> auto& route) {
  io(route.ticket, route.origin);
  span_field(io, route.targets, peer::kRelayTargetsMax, [&](auto& target) { io(target); });
  io.check((route.origin == 0) != route.targets.empty());
}

void fields(auto& io, Of<RelayReceipt> auto& message) {
  io(message.id, message.relay);
}

void fields(auto& io, Of<Replicate> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  io(message.rounds);
  io.choice(message.durability, Durability::kSynced);
  // A hint is a write to be held for an unreachable replica, whose node id follows the flags.
  NodeId hint_for = message.key.hint_for;
  bool is_hint = hint_for != 0;
  bool is_delta = message.delta.is_set();
  bool is_relayed = message.route != nullptr;
  bool is_direct = !message.direct.is_zero();
  io.flags(message.is_repair, is_hint, is_delta, is_relayed, is_direct);
  if (is_direct) {
    io(message.direct);
  }
  if (is_relayed) {
    pointee_field(io, message.route);
  }
  if (is_hint) {
    io(hint_for);
    io.check(hint_for != 0 && hint_for < kLogRecords);
  }
  if (is_delta) {
    io(message.delta.through.stamp, message.delta.through.actor, message.delta.after);
    io(message.delta.locators);
    io.check(message.delta.through.actor != 0 && message.delta.after < message.delta.through.stamp);
  }
  io(message.key);
  if constexpr (kIsReader<decltype(io)>) {
    message.key.hint_for = hint_for;
  }
  io.rest(message.record);
}

void fields(auto& io, Of<ReplicateAck> auto& message) {
  io(message.id);
  io.choice(message.status, AckStatus::kUnclean);
  io.choice(message.durability, Durability::kSynced);
  io.varint(message.round, message.term);
  io(message.highest);
}

void fields(auto& io, Of<Fetch> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  io.flags(message.full_state, message.from_hints, message.unless_large, message.is_leaderless,
           message.is_local, message.only_syncs);
  io(message.key);
}

void fields(auto& io, Of<FetchReply> auto& message) {
  io(message.id, message.rounds);
  io.choice(message.status, FetchStatus::kNoHint);
  io.flags(message.has_record, message.is_undecided, message.has_hints, message.is_for_sync);
  io(message.digest);
  if (message.has_record) {
    io.rest(message.record);
  }
}

void fields(auto& io, Of<Forward> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  io.flags(message.as_fallback, message.is_local);
  pointee_field(io, message.operation);
}

void fields(auto& io, Of<ForwardReply> auto& message) {
  io(message.id);
  io.choice(message.status, ForwardStatus::kBehind);
  if (message.status == ForwardStatus::kDone) {
    costly_field(io, message.outcome);
    io.check(message.outcome == nullptr || message.outcome->code != OutcomeCode::kKeyMigrating);
  }
}

void fields(auto& io, Of<FetchRange> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  partition_field(io, message.partition);
  io(message.from_slot, message.from_hash, message.last_slot, message.last_hash);
  io(message.entries_max, message.bytes_max);
  io.flags(message.values_wanted, message.is_local, message.digests_only);
  io.rest(message.after_key);
  io.check(message.from_slot < kSlotCount && message.last_slot < kSlotCount);
}

void fields(auto& io, Of<FetchRangeReply> auto& message) {
  io(message.id, message.rounds);
  io.choice(message.status, FetchStatus::kNoHint);
  partition_field(io, message.partition);
  io.flags(message.done, message.digests_only);
  io(message.log);
  span_field(io, message.entries, peer::kRangeEntriesMax, [&](auto& entry) {
    message.digests_only ? io(entry.key, entry.full_digest) : io(entry.key, entry.record);
  });
}

void fields(auto& io, Of<TreeFetch> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  partition_field(io, message.partition);
  io(message.flush_stamp, message.level);
  // Each node is encoded as the number of nodes that were skipped since the previous one.
  uint64_t next = 0;
  span_field(io, message.nodes, peer::kTreeNodesMax, [&](auto& node) {
    uint64_t skipped = node - next;
    io.varint(skipped);
    if constexpr (kIsReader<decltype(io)>) {
      io.check(skipped < (uint64_t{1} << 32) - next);
      node = static_cast<uint32_t>(next + skipped);
    } else {
      KINDRED_ASSERT(node >= next, "Merkle tree nodes are requested in ascending order.");
    }
    next += skipped + 1;
  });
  io.flags(message.is_probe);
  io.check(message.level <= entropy::MerkleTree::kLevelMax &&
           (message.nodes.empty() || message.nodes.back() < uint64_t{1} << message.level));
}

void fields(auto& io, Of<TreeReply> auto& message) {
  io(message.id);
  io.choice(message.status, FetchStatus::kNoHint);
  io(message.leaf_level, message.should_postpone);
  io.varint(message.keys);
  span_field(io, message.hashes, peer::kTreeNodesMax, [&io](auto& hash) { io(hash); });
  io.check(message.leaf_level <= entropy::MerkleTree::kLevelMax);
}

void fields(auto& io, Of<RoundCall> auto& message) {
  io(message.id);
  io.choice(message.part, RoundStep::kConfirm);
  io.varint(message.epoch, message.config_version);
  partition_field(io, message.partition);
  io.varint(message.round, message.base);
  span_field(io, message.in_use, peer::kRoundActorsMax, [&io](auto& actor) { io(actor); });
  span_field(io, message.items, peer::kReapItemsMax, [&](auto& item) {
    io(item.key, item.digest);
    io.flags(item.is_drop);
    // Several partitions can share a slot, and which one holds the key depends on the cluster
    // configuration. The handler checks that both nodes use the same one.
    if constexpr (kIsReader<decltype(io)>) {
      const KeyPartitions& partitions = io.stream.partitions;
      io.check(partitions.first_layer(item.key.partition) ==
               message.partition % partitions.slot_partitions());
    }
  });
  io.check(std::ranges::is_sorted(message.in_use));
}

void fields(auto& io, Of<RoundReply> auto& message) {
  io(message.id);
  io.choice(message.status, RoundStatus::kFailed);
  io(message.rounds, message.actor);
  io.rest(message.agreed);
  io.check(message.agreed.size() <= peer::kReapItemsMax);
}

void fields(auto& io, Of<LeaderMessage> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  io(message.rounds);
  partition_field(io, message.partition);
  bool is_relayed = message.route != nullptr;
  io.flags(is_relayed);
  if (is_relayed) {
    pointee_field(io, message.route);
  }
  costly_field(io, message.body);
}

void fields(auto& io, Of<Await> auto& message) {
  io(message.id);
  io.choice(message.part, AwaitStatus::kEnd);
  io.varint(message.seen);
  io(message.key);
}

void fields(auto& io, Of<AccessReport> auto& message) {
  partition_field(io, message.partition);
  span_field(io, message.uses, kReportedUsesMax, [&io](auto& use) {
    io(use.key_hash);
    io.choice(use.kind, KeyUse::Kind::kSetFrequency);
    io(use.amount);
  });
}

void fields(auto& io, Of<Wake> auto& message) {
  io(message.id);
}

void fields(auto& io, Of<DifferenceFetch> auto& message) {
  io(message.id);
  io.varint(message.epoch);
  io.choice(message.part, DifferenceStep::kList);
  io(message.page);
  io.varint(message.dead_up_to);
  io(message.key, message.known);
  io.rest(message.query);
}

void fields(auto& io, Of<DifferenceReply> auto& message) {
  io(message.id, message.rounds);
  io.choice(message.status, FetchStatus::kInProgress);
  io(message.page, message.type, message.digest, message.verdicts, message.has_gaps,
     message.next_key);
  io.rest(message.record);
}

void fields(auto& io, Of<ScrubRequest> auto& message) {
  io(message.id);
  partition_field(io, message.partition);
}

void fields(auto& io, Of<ScrubReply> auto& message) {
  io(message.id);
  io.flags(message.is_done, message.ok);
  io.varint(message.keys_repaired, message.keys_damaged);
}

}  // namespace kindred::codec
