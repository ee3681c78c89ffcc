#include "protocol/peer/message_reader.h"

#include <algorithm>

#include "protocol/peer/leader_bytes.h"
#include "protocol/peer/message_bytes.h"
#include "protocol/peer/message_fields.h"
#include "protocol/peer/operation_bytes.h"
#include "protocol/record/client_context.h"
#include "protocol/record/key.h"
#include "replication/ring/slot.h"

namespace kindred {

namespace {

constexpr size_t kRetainedEntries = 4096;

}  // namespace

void MessageReader::start(const Frame& frame) {
  payload_ = ByteReader(frame.payload);
  messages_left_ = frame.header.message_count;
  failed_ = false;
  if (entries_.capacity() > kRetainedEntries) {
    std::vector<RangeEntry>().swap(entries_);
  }
}

const Message* MessageReader::next() {
  if (messages_left_ == 0) {
    release();
    return payload_.complete() ? nullptr : fail();
  }
  --messages_left_;
  const uint8_t kind = payload_.u8();
  const std::string_view body = payload_.raw(payload_.u32());
  return payload_.ok() && read_body(kind, body) ? &message_ : fail();
}

void MessageReader::release() {
  leader_body_.emplace<Heartbeat>();
}

const Message* MessageReader::fail() {
  release();
  failed_ = true;
  messages_left_ = 0;
  return nullptr;
}

bool MessageReader::read_body(uint8_t kind, std::string_view bytes) {
  ByteReader body(bytes);
  switch (static_cast<MessageKind>(kind)) {
    case MessageKind::kReplicate:
      return read_replicate(body);
    case MessageKind::kReplicateAck:
      return read_replicate_ack(body);
    case MessageKind::kFetch:
      return read_fetch(body);
    case MessageKind::kFetchReply:
      return read_fetch_reply(body);
    default:
      return read_rare_body(kind, bytes);
  }
}

bool MessageReader::read_rare_body(uint8_t kind, std::string_view bytes) {
  ByteReader body(bytes);
  switch (static_cast<MessageKind>(kind)) {
    case MessageKind::kForward:
      return read_forward(body);
    case MessageKind::kForwardReply:
      return read_forward_reply(body);
    case MessageKind::kFetchRange:
      return read_fetch_range(body);
    case MessageKind::kFetchRangeReply:
      return read_fetch_range_reply(body);
    case MessageKind::kTreeFetch:
      return read_tree_fetch(body);
    case MessageKind::kTreeReply:
      return read_tree_reply(body);
    case MessageKind::kKeyDigestsFetch:
      return read_key_digests_fetch(body);
    case MessageKind::kKeyDigestsReply:
      return read_key_digests_reply(body);
    case MessageKind::kDifferenceFetch:
      return read_difference_fetch(body);
    case MessageKind::kDifferenceReply:
      return read_difference_reply(body);
    case MessageKind::kRoundCall:
      return read_round_call(body);
    case MessageKind::kRoundReply:
      return read_round_reply(body);
    case MessageKind::kLeader:
      return read_leader_message(body);
    case MessageKind::kAwait:
      return read_await(body);
    case MessageKind::kWake:
      message_.emplace<Wake>().id = body.u64();
      return body.complete();
    default:
      return false;
  }
}

KeyRef MessageReader::key_of(std::string_view key) const {
  return make_key(key, partitions_);
}

bool MessageReader::read_replicate(ByteReader& body) {
  auto& message = message_.emplace<Replicate>();
  message.id = body.u64();
  message.epoch = body.varint();
  message.rounds = read_rounds(body);
  message.durability = read_durability(body);
  const uint8_t flags = read_flag_byte(body, replicate_flag::kAll);
  message.is_repair = (flags & replicate_flag::kRepair) != 0;
  const bool is_hint = (flags & replicate_flag::kHint) != 0;
  const NodeId hint_for = is_hint ? body.u64() : 0;
  message.key = key_of(body.sized());
  message.key.hint_for = hint_for;
  message.record = body.rest();
  return body.complete() && is_hint == (hint_for != 0);
}

bool MessageReader::read_replicate_ack(ByteReader& body) {
  auto& message = message_.emplace<ReplicateAck>();
  message.id = body.u64();
  message.status = read_enum(body, AckStatus::kStored, AckStatus::kUnclean);
  message.durability = read_durability(body);
  message.round = body.varint();
  message.term = body.varint();
  message.is_leader = body.boolean();
  message.highest = load_dot(body);
  return body.complete();
}

bool MessageReader::read_fetch(ByteReader& body) {
  auto& message = message_.emplace<Fetch>();
  message.id = body.u64();
  message.epoch = body.varint();
  const uint8_t flags = read_flag_byte(body, fetch_flag::kAll);
  message.full_state = (flags & fetch_flag::kFullState) != 0;
  message.from_hints = (flags & fetch_flag::kFromHints) != 0;
  message.unless_large = (flags & fetch_flag::kUnlessLarge) != 0;
  message.is_leaderless = (flags & fetch_flag::kLeaderless) != 0;
  message.key = key_of(body.rest());
  return body.complete();
}

bool MessageReader::read_fetch_reply(ByteReader& body) {
  auto& message = message_.emplace<FetchReply>();
  message.id = body.u64();
  message.rounds = read_rounds(body);
  message.status = read_fetch_status(body);
  message.has_record = body.boolean();
  message.is_undecided = body.boolean();
  message.digest = body.u64();
  message.record = message.has_record ? body.rest() : std::string_view();
  return body.complete();
}

bool MessageReader::read_await(ByteReader& body) {
  auto& message = message_.emplace<Await>();
  message.id = body.u64();
  message.part = read_enum(body, AwaitPart::kBegin, AwaitPart::kEnd);
  message.type = body.u8();
  message.takes = body.boolean();
  message.since = body.varint();
  message.seen = body.varint();
  message.key = key_of(body.rest());
  return body.complete();
}

bool MessageReader::read_forward(ByteReader& body) {
  auto& message = message_.emplace<Forward>();
  message.id = body.u64();
  message.epoch = body.varint();
  message.as_fallback = body.boolean();
  message.operation = &operation_;
  return load_operation(body, partitions_, &operation_);
}

bool MessageReader::read_forward_reply(ByteReader& body) {
  auto& message = message_.emplace<ForwardReply>();
  message.id = body.u64();
  message.status = read_enum(body, ForwardStatus::kDone, ForwardStatus::kBehind);
  if (!body.ok()) {
    return false;
  }
  if (message.status != ForwardStatus::kDone) {
    return body.complete();
  }
  message.outcome = &outcome_;
  return load_outcome(body, &outcome_) && body.complete();
}

bool MessageReader::read_fetch_range(ByteReader& body) {
  auto& message = message_.emplace<FetchRange>();
  message.id = body.u64();
  message.epoch = body.varint();
  message.partition = body.u16();
  message.from_slot = body.u16();
  message.from_hash = body.u64();
  message.last_slot = body.u16();
  message.last_hash = body.u64();
  message.entries_max = body.u32();
  message.bytes_max = body.u32();
  message.values_wanted = body.boolean();
  message.after_key = body.rest();
  return body.complete() && is_partition(message.partition) && message.from_slot < kSlotCount &&
         message.last_slot < kSlotCount;
}

bool MessageReader::read_fetch_range_reply(ByteReader& body) {
  auto& message = message_.emplace<FetchRangeReply>();
  message.id = body.u64();
  message.rounds = read_rounds(body);
  message.status = read_fetch_status(body);
  message.partition = body.u16();
  message.done = body.boolean();
  message.log.term = body.varint();
  message.log.index = body.varint();
  message.entries = read_entries(body);
  return body.complete() && is_partition(message.partition);
}

std::span<const RangeEntry> MessageReader::read_entries(ByteReader& body) {
  entries_.clear();
  const size_t entry_count = body.count(/*element_bytes_min=*/2, kRangeEntriesMax);
  for (size_t i = 0; i < entry_count && body.ok(); ++i) {
    const std::string_view key = body.sized();
    entries_.push_back({key_of(key), body.sized()});
  }
  return entries_;
}

bool MessageReader::read_round_call(ByteReader& body) {
  auto& message = message_.emplace<RoundCall>();
  message.id = body.u64();
  message.part = read_enum(body, RoundPart::kPrepare, RoundPart::kAsk);
  message.epoch = body.varint();
  message.document = body.varint();
  message.partition = body.u16();
  message.round = body.varint();
  message.base = body.varint();
  actors_.resize(body.count(sizeof(ActorId), kRoundActorsMax));
  for (ActorId& actor : actors_) {
    actor = body.u64();
  }
  items_.clear();
  const size_t item_count = body.count(/*element_bytes_min=*/10, kReapItemsMax);
  for (size_t i = 0; i < item_count && body.ok(); ++i) {
    ReapItem& item = items_.emplace_back();
    item.key = key_of(body.sized());
    item.digest = body.u64();
    item.is_drop = body.boolean();
    // Check only that the key's hash slot belongs to the message's partition. Several partitions
    // can share a slot, and which one holds the key depends on the cluster configuration. The
    // message handler checks that both nodes use the same configuration.
    if (body.ok() && partitions_.first_layer(item.key.partition) !=
                         message.partition % partitions_.slot_partitions()) {
      return false;
    }
  }
  message.in_use = actors_;
  message.items = items_;
  return body.complete() && is_partition(message.partition) &&
         std::is_sorted(actors_.begin(), actors_.end());
}

bool MessageReader::read_round_reply(ByteReader& body) {
  auto& message = message_.emplace<RoundReply>();
  message.id = body.u64();
  message.status = read_enum(body, RoundStatus::kOk, RoundStatus::kFailed);
  message.rounds = read_rounds(body);
  message.actor = body.u64();
  message.agreed = body.rest();
  return body.complete() && message.agreed.size() <= kReapItemsMax;
}

bool MessageReader::read_leader_message(ByteReader& body) {
  auto& message = message_.emplace<LeaderMessage>();
  message.id = body.u64();
  message.epoch = body.varint();
  message.rounds = read_rounds(body);
  message.partition = body.u16();
  message.body = &leader_body_;
  return is_partition(message.partition) &&
         load_leader_body(body, partitions_, message.partition, &leader_body_);
}

}  // namespace kindred
