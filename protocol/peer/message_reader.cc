#include "protocol/peer/message_reader.h"

#include <algorithm>

#include "protocol/peer/message_bytes.h"
#include "protocol/peer/message_fields.h"
#include "protocol/record/client_context.h"
#include "protocol/record/key.h"
#include "protocol/record/state_bytes.h"
#include "replication/ring/slot.h"

namespace kindred {

namespace {

// Contexts between nodes are as long as they are: limits bind clients only. The input bounds them.
constexpr size_t kNoLimit = SIZE_MAX;
constexpr size_t kRetainedEntries = 4096;

uint8_t read_flags(ByteReader& reader, uint8_t all) {
  const uint8_t flags = reader.u8();
  if ((flags & ~all) != 0) {
    reader.fail();
  }
  return flags;
}

bool read_sized_state(ByteReader& reader, State* state) {
  const std::string_view bytes = reader.raw(reader.u32());
  if (bytes.empty()) {
    *state = State{};
    return reader.ok();
  }
  return load_state(bytes, state);
}

bool read_report(ByteReader& reader, ReplicaReport* report) {
  report->node = reader.u64();
  const uint8_t flags = read_flags(reader, report_flag::kAll);
  report->up = (flags & report_flag::kUp) != 0;
  report->answered = (flags & report_flag::kAnswered) != 0;
  report->whole = (flags & report_flag::kWhole) != 0;
  return read_sized_state(reader, &report->state);
}

}  // namespace

void MessageReader::start(const Frame& frame) {
  payload_ = ByteReader(frame.payload);
  messages_left_ = frame.header.message_count;
  failed_ = false;
  if (entries_.capacity() > kRetainedEntries) {
    std::vector<RangeEntry>().swap(entries_);
  }
}

[[gnu::noinline, gnu::flatten]] const Message* MessageReader::next() {
  for (; messages_left_ > 0; --messages_left_) {
    const uint8_t kind = payload_.u8();
    const std::string_view body = payload_.raw(payload_.u32());
    if (!payload_.ok()) {
      return fail();
    }
    is_known_ = true;
    if (read_body(kind, body)) {
      --messages_left_;
      return &message_;
    }
    if (is_known_) {
      return fail();
    }
    ++skipped_count_;
  }
  return payload_.complete() ? nullptr : fail();
}

const Message* MessageReader::fail() {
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

[[gnu::noinline]] bool MessageReader::read_rare_body(uint8_t kind, std::string_view bytes) {
  ByteReader body(bytes);
  switch (static_cast<MessageKind>(kind)) {
    case MessageKind::kPassOn:
      return read_pass_on(body);
    case MessageKind::kPassOnReply:
      return read_pass_on_reply(body);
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
    case MessageKind::kLook:
      return read_look(body, LoanPart::kNone);
    case MessageKind::kLoanAsk:
      return read_look(body, LoanPart::kAsk);
    case MessageKind::kLoanEnd:
      return read_look(body, LoanPart::kEnd);
    case MessageKind::kLookReply:
      return read_look_reply(body);
    case MessageKind::kLookedWrite:
      return read_looked_write(body, message_.emplace<LookedWrite>());
    case MessageKind::kAgreedWrite:
      message_.emplace<LookedWrite>().is_agreed = true;
      return read_looked_write(body, std::get<LookedWrite>(message_));
    case MessageKind::kOffer:
      message_.emplace<LookedWrite>().is_offer = true;
      return read_looked_write(body, std::get<LookedWrite>(message_));
    case MessageKind::kProposal:
      return read_proposal(body);
    case MessageKind::kVotes:
      return read_votes(body);
    case MessageKind::kAwait:
      return read_await(body);
    case MessageKind::kWake:
      message_.emplace<Wake>().id = body.u64();
      return body.complete();
    default:
      is_known_ = false;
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
  const uint8_t flags = read_flags(body, replicate_flag::kAll);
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
  message.status = read_enum(body, AckStatus::kStored, AckStatus::kOutrun);
  message.durability = read_durability(body);
  message.round = body.varint();
  message.highest = load_dot(body);
  return body.complete();
}

bool MessageReader::read_fetch(ByteReader& body) {
  auto& message = message_.emplace<Fetch>();
  message.id = body.u64();
  message.epoch = body.varint();
  const uint8_t flags = read_flags(body, fetch_flag::kAll);
  message.full_state = (flags & fetch_flag::kFullState) != 0;
  message.from_hints = (flags & fetch_flag::kFromHints) != 0;
  message.unless_large = (flags & fetch_flag::kUnlessLarge) != 0;
  message.ended_ms = (flags & fetch_flag::kTellsEnd) != 0 ? body.u64() : 0;
  message.key = key_of(body.rest());
  return body.complete();
}

bool MessageReader::read_fetch_reply(ByteReader& body) {
  auto& message = message_.emplace<FetchReply>();
  message.id = body.u64();
  message.rounds = read_rounds(body);
  message.status = read_fetch_status(body);
  message.has_record = body.boolean();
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

bool MessageReader::read_pass_on(ByteReader& body) {
  auto& message = message_.emplace<PassOn>();
  message.id = body.u64();
  message.epoch = body.varint();
  message.as_fallback = body.boolean();
  message.operation = &operation_;
  operation_.kind = read_enum(body, OpKind::kRead, OpKind::kSpread);
  operation_.modification = read_enum(body, Modification::kNone, Modification::kCarry);
  operation_.flags = body.u16();
  operation_.quorum.r = body.u8();
  operation_.quorum.w = body.u8();
  operation_.quorum.dw = body.u8();
  operation_.quorum.pr = body.u8();
  operation_.quorum.pw = body.u8();
  operation_.quorum.timeout_ms = body.u32();
  operation_.expire_at_ms = body.u64();
  operation_.integer = static_cast<int64_t>(body.u64());
  if (!load_client_context(body, kNoLimit, &operation_.context)) {
    return false;
  }
  operation_.key = key_of(body.sized());
  operation_.value = Value::borrowed(body.rest());
  return body.complete();
}

bool MessageReader::read_pass_on_reply(ByteReader& body) {
  auto& message = message_.emplace<PassOnReply>();
  message.id = body.u64();
  message.status = read_enum(body, PassOnStatus::kDone, PassOnStatus::kQueued);
  if (!body.ok()) {
    return false;
  }
  if (message.status != PassOnStatus::kDone) {
    return body.complete();
  }
  message.outcome = &outcome_;
  return read_outcome(body) && body.complete();
}

bool MessageReader::read_outcome(ByteReader& body) {
  outcome_.code = read_enum(body, OutcomeCode::kOk, OutcomeCode::kMembersTooOld);
  outcome_.needed = body.u8();
  if (outcome_.needed == 1 && outcome_.code == OutcomeCode::kTooLong) {
    outcome_.code = OutcomeCode::kRecordTooLarge;
    outcome_.needed = 0;
  } else if (outcome_.needed == 1 && outcome_.code == OutcomeCode::kStorageFull) {
    outcome_.code = OutcomeCode::kNoRoomForRecord;
    outcome_.needed = 0;
  }
  outcome_.seen = body.u8();
  outcome_.unmet = read_enum(body, QuorumPart::kCopies, QuorumPart::kDurable);
  const uint8_t flags = body.u8();
  outcome_.effects = flags >> effect::kShift;
  outcome_.strict = (flags & outcome_flag::kStrict) != 0;
  outcome_.has_value = (flags & outcome_flag::kHasValue) != 0;
  outcome_.applied = (flags & outcome_flag::kApplied) != 0;
  outcome_.is_answered = (flags & outcome_flag::kAnswered) != 0;
  outcome_.integer = static_cast<int64_t>(body.u64());
  outcome_.dot = load_dot(body);
  outcome_.epoch = body.u64();
  outcome_.replicas.clear();
  if (!load_client_context(body, kNoLimit, &outcome_.context)) {
    return false;
  }
  outcome_.value = Value::borrowed(body.sized());
  if (!read_sized_state(body, &outcome_.state)) {
    return false;
  }
  const size_t report_count = body.count(/*element_bytes_min=*/13, kReplicaReportsMax);
  for (size_t i = 0; i < report_count; ++i) {
    if (!read_report(body, &outcome_.replicas.emplace_back())) {
      return false;
    }
  }
  return body.ok();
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
  message.entries = read_entries(body, kRangeEntriesMax);
  ceilings_.clear();
  while (body.ok() && body.remaining() > 0) {
    ceilings_.push_back({body.u64(), body.u64()});
  }
  message.ceilings = ceilings_;
  return body.complete() && is_partition(message.partition);
}

std::span<const RangeEntry> MessageReader::read_entries(ByteReader& body, size_t count_max) {
  entries_.clear();
  const size_t entry_count = body.count(/*element_bytes_min=*/2, count_max);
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
    // Of which layer they are is told by the epoch.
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

bool MessageReader::read_look(ByteReader& body, LoanPart loan) {
  auto& message = message_.emplace<Look>();
  message.loan = loan;
  message.id = body.u64();
  message.epoch = body.varint();
  message.dot = load_dot(body);
  looked_.clear();
  const size_t key_count =
      body.count(/*element_bytes_min=*/9, loan == LoanPart::kNone ? kLookedKeysMax : 1);
  for (size_t i = 0; i < key_count && body.ok(); ++i) {
    const std::string_view key = body.sized();
    looked_.push_back({key_of(key), body.u64()});
  }
  message.keys = looked_;
  const bool has_gap = body.remaining() > 0;
  message.gap = has_gap ? body.varint() : 0;
  return body.complete() && !looked_.empty() && !message.dot.is_zero() &&
         has_gap == (message.gap != 0) && message.gap < message.dot.stamp;
}

bool MessageReader::read_look_reply(ByteReader& body) {
  auto& message = message_.emplace<LookReply>();
  message.id = body.u64();
  message.rounds = read_rounds(body);
  message.status = read_fetch_status(body);
  message.is_told = body.boolean();
  message.higher = load_dot(body);
  held_.clear();
  const size_t key_count = body.count(/*element_bytes_min=*/1, kLookedKeysMax);
  for (size_t i = 0; i < key_count && body.ok(); ++i) {
    LookReply::Held& held = held_.emplace_back();
    held.is_same = body.boolean();
    held.record = held.is_same ? std::string_view() : body.sized();
  }
  message.held = held_;
  return body.complete();
}

namespace {

/// Whoever stores them takes each for a key of its own.
bool are_different_keys(std::span<const RangeEntry> entries) {
  if (entries.size() < 2) [[likely]] {
    return true;
  }
  std::vector<std::string_view> keys;
  keys.reserve(entries.size());
  for (const RangeEntry& entry : entries) {
    keys.push_back(entry.key.key);
  }
  std::sort(keys.begin(), keys.end());
  return std::adjacent_find(keys.begin(), keys.end()) == keys.end();
}

VoteCount read_vote_count(ByteReader& body) {
  VoteCount count;
  for (VoterSet* voters : {&count.guards, &count.declined, &count.ayes, &count.noes}) {
    *voters = body.varint();
  }
  count.decision = read_enum(body, Decision::kOpen, Decision::kGivenUp);
  return count;
}

}  // namespace

bool MessageReader::read_proposal(ByteReader& body) {
  auto& message = message_.emplace<Proposal>();
  const MessageId id = body.u64();
  voters_.resize(body.count(sizeof(NodeId), kVotersMax));
  for (NodeId& voter : voters_) {
    voter = body.u64();
  }
  message.voters = voters_;
  for (VoterQuorum* quorum : {&message.of_old, &message.of_new}) {
    quorum->voters = body.varint();
    quorum->needed = body.u8();
  }
  message.count = read_vote_count(body);
  return read_looked_write(body, message) && message.id == id;
}

bool MessageReader::read_votes(ByteReader& body) {
  auto& message = message_.emplace<Votes>();
  message.id = body.u64();
  message.partition = body.u16();
  message.dot = load_dot(body);
  message.count = read_vote_count(body);
  message.wants_answer = body.boolean();
  return body.complete() && is_partition(message.partition);
}

bool MessageReader::read_looked_write(ByteReader& body, LookedWrite& message) {
  message.id = body.u64();
  message.epoch = body.varint();
  message.rounds = read_rounds(body);
  message.dot = load_dot(body);
  message.durability = read_durability(body);
  message.entries = read_entries(body, kLookedKeysMax);
  follows_.clear();
  const bool has_changes = body.ok() && body.remaining() > 0;
  for (size_t i = 0; has_changes && i < message.entries.size(); ++i) {
    follows_.push_back(body.varint());
  }
  message.follows = follows_;
  bases_.clear();
  while (body.ok() && body.remaining() > 0) {
    const uint64_t entry = body.varint();
    if (entry >= follows_.size()) {
      return false;
    }
    bases_.push_back({static_cast<uint32_t>(entry), load_dot(body)});
  }
  message.bases = bases_;
  const bool any_change =
      std::any_of(follows_.begin(), follows_.end(), [](Stamp stamp) { return stamp != 0; });
  return body.complete() && !message.entries.empty() && !message.dot.is_zero() &&
         has_changes == any_change && are_different_keys(message.entries);
}

}  // namespace kindred
