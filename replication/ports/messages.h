#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <variant>

#include "replication/ports/leader_messages.h"
#include "replication/ports/operation.h"

namespace kindred {

/// Names a request at the node that sent it; the reply carries it back. Zero is never used.
using MessageId = uint64_t;

/// How safely a copy holds a write. Ordered: each includes the ones before it.
enum class Durability : uint8_t {
  kMemory = 0,  // in the node's memory
  kLogged = 1,  // written to the engine's log, not synced
  kSynced = 2,
};

/// Peer messages. Views and pointers in them are good only during the call that hands them over
/// (send, receive). A record is a State in its canonical encoding (protocol/record).

/// The state of a partition's owners that a node goes by: the epoch in which they or their move's
/// phase last changed, generation first. Requests carry their sender's; a receiver that goes by
/// another one does nothing with them (docs/design/ring-changes.md).
using Epoch = uint64_t;

/// Numbers an agreement of a partition's owners to reap; 0: none yet. A higher one came later.
using Round = uint64_t;

/// Where the sender of states stands with their partition's rounds (docs/design/reaping.md).
struct Rounds {
  Round committed = 0;  // the last one that the sender knows to be agreed
  Round clean = 0;      // the states show nothing that a round up to this one reaped

  friend bool operator==(const Rounds&, const Rounds&) = default;
};

/// Stands in place of the record of a large collection: whoever wants it asks for what differs
/// (DifferenceFetch). It is no record, so decoding it fails.
inline constexpr std::string_view kRecordLeftOut = "\x03";

/// "Merge this state into your copy and say when you hold it."
struct Replicate {
  MessageId id = 0;
  Epoch epoch = 0;
  Rounds rounds;
  KeyRef key;  // hint_for: to be kept as a hint
  std::string_view record;
  Durability durability = Durability::kMemory;
  bool is_repair = false;  // read repair, fill: wants no answer where id is 0
};

enum class AckStatus : uint8_t {
  kStored = 0,
  kFilling,   // stored, but the copy does not count
  kNotOwner,  // not stored: the sender's ring is not ours
  kFailed,    // not stored: the engine refused
  kRefused,   // not stored: record damaged, or a write at or below the flush stamp
  kOverloaded,
  kStale,    // not stored: the sender goes by an earlier epoch than this node
  kBehind,   // not stored: by a later one
  kUnclean,  // not stored: the state may show what has been reaped since
};

struct ReplicateAck {
  MessageId id = 0;
  AckStatus status = AckStatus::kStored;
  Durability durability = Durability::kMemory;
  Dot highest;             // the highest dot that the copy held before, including unapplied entries
  Round round = 0;         // kUnclean: the last one that the copy knows to be agreed
  Term term = 0;           // the replica's term when it merged the write
  bool is_leader = false;  // the replica was the established leader of that term
};

/// Asks for a key's digest, or its full state.
struct Fetch {
  MessageId id = 0;
  Epoch epoch = 0;
  KeyRef key;
  bool full_state = false;
  bool from_hints = false;     // of the receiver's hints, as a fallback; not of its copy
  bool unless_large = false;   // beside full_state: kRecordLeftOut will do
  bool is_undecided = false;   // set by the receiver for its FetchReply; never sent
  bool is_leaderless = false;  // the read has fallen back, and waits for no prepared transaction
};

enum class FetchStatus : uint8_t {
  kOk = 0,
  kFilling,
  kNotOwner,
  kFailed,
  kOverloaded,
  kStale,   // the sender goes by an earlier epoch than this node
  kBehind,  // by a later one
  kNoHint,  // from_hints: it holds none, so it knows nothing of the key
};

struct FetchReply {
  MessageId id = 0;
  Rounds rounds;
  FetchStatus status = FetchStatus::kOk;
  bool has_record = false;
  bool is_undecided = false;  // an entry for the key is pending, and no leader could decide it
  Digest digest = 0;
  std::string_view record;  // has_record; empty for a key never written
};

/// A key with its stored state.
struct RangeEntry {
  KeyRef key;
  std::string_view record;
  /// Not 0: the record is a Collection::outline(), and this is the key's digest. Never sent.
  Digest outlined = 0;

  bool is_left_out() const { return record == kRecordLeftOut; }
};

/// A message about a partition's leader or log. The receiver routes it by its partition.
struct LeaderMessage {
  MessageId id = 0;  // names the transfer if the message is large; see LargeRecordPorts::moved_us()
  Epoch epoch = 0;
  Rounds rounds;
  uint16_t partition = 0;
  const LeaderMessageBody* body = nullptr;
};

/// A request handed to a replica of its key. Never passed on again, never coordinated twice.
struct PassOn {
  MessageId id = 0;
  Epoch epoch = 0;
  const Operation* operation = nullptr;
  bool as_fallback = false;  // no whole primary is in the sender's reach
};

enum class PassOnStatus : uint8_t {
  kDone = 0,    // the outcome is the request's
  kRefused,     // nothing was done: not an owner, or not whole; try another
  kOverloaded,  // nothing was done
  kStale,       // nothing was done: the sender goes by an earlier epoch than this node
  kBehind,      // nothing was done: by a later one
};

struct PassOnReply {
  MessageId id = 0;
  PassOnStatus status = PassOnStatus::kDone;
  const Outcome* outcome = nullptr;  // kDone
};

/// Asks for the part of a partition's keys after a position (fill, SCAN).
struct FetchRange {
  MessageId id = 0;
  Epoch epoch = 0;
  uint16_t partition = 0;
  uint16_t from_slot = 0;
  uint64_t from_hash = 0;      // first hash in from_slot
  std::string_view after_key;  // strictly after this key among those of from_hash; empty: none
  uint32_t entries_max = 0;
  uint32_t bytes_max = 0;
  bool values_wanted = true;            // false: siblings come with empty values (SCAN)
  NodeId hint_for = 0;                  // hints kept for that node, not the copy; never sent
  uint16_t last_slot = kSlotCount - 1;  // no key behind this slot and hash
  uint64_t last_hash = ~uint64_t{0};
  /// A store may put kRecordLeftOut for a huge collection. Whoever asked gets its outline
  /// (RangeEntry). Never sent.
  bool takes_outlines = false;
};

struct FetchRangeReply {
  MessageId id = 0;
  Rounds rounds;
  FetchStatus status = FetchStatus::kOk;
  uint16_t partition = 0;
  bool done = false;  // nothing in the partition after the last entry
  std::span<const RangeEntry> entries;
  /// For a bootstrap: the page counts only if the requester's log has reached this position.
  LogPosition log = {};
};

/// Asks for nodes of a copy's Merkle tree (anti-entropy).
struct TreeFetch {
  MessageId id = 0;
  Epoch epoch = 0;
  uint16_t partition = 0;
  Stamp flush_stamp = 0;  // what is dead at the sender; copies compare only under the same flush
  uint8_t level = 0;
  std::span<const uint32_t> nodes;  // of that level, ascending, each once
};

struct TreeReply {
  MessageId id = 0;
  FetchStatus status = FetchStatus::kOk;
  uint8_t leaf_level = 0;
  uint64_t keys = 0;  // in the copy
  std::span<const uint64_t> hashes;
};

/// Asks which keys a copy has in a span of its stored order, and in which states.
struct KeyDigestsFetch {
  MessageId id = 0;
  Epoch epoch = 0;
  uint16_t partition = 0;
  Stamp flush_stamp = 0;
  uint16_t from_slot = 0;  // from here: as FetchRange
  uint64_t from_hash = 0;
  uint16_t last_slot = 0;
  uint64_t last_hash = 0;
  uint32_t entries_max = 0;
  std::string_view after_key;
};

struct StateDigest {
  KeyRef key;
  Digest digest = 0;  // 0: a flush made dead what is stored
};

struct KeyDigestsReply {
  MessageId id = 0;
  FetchStatus status = FetchStatus::kOk;
  bool done = false;  // nothing in the span after the last entry
  std::span<const StateDigest> entries;
};

/// What is to become of a key where it still is as the digest says.
struct ReapItem {
  KeyRef key;
  Digest digest = 0;
  bool is_drop = false;  // the key goes; else its context loses actors of the past
};

enum class RoundPart : uint8_t {
  kPrepare = 0,  // to the owners: hold the items as they are now, safely, and say which
  kBar,          // to all members: have no hint that is not clean for the round, and take none in
  kCommit,       // to the owners: it is agreed
  kAsk,          // to an owner: where does the partition stand?
};

/// Asks something of a reap round.
struct RoundCall {
  MessageId id = 0;
  RoundPart part = RoundPart::kPrepare;
  Epoch epoch = 0;
  uint64_t document = 0;  // the version that the caller goes by
  uint16_t partition = 0;
  Round round = 0;
  Round base = 0;                   // agreed before it
  std::span<const ActorId> in_use;  // kCommit: the owners' actors, ascending
  std::span<const ReapItem> items;  // kPrepare, kCommit
};

enum class RoundStatus : uint8_t {
  kOk = 0,
  kNotNow,   // not whole, in transition, or by another document
  kHints,    // kBar: it has hints of the partition, or a copy to hand over
  kUnequal,  // kPrepare: it holds no item as it was told
  kFailed,   // the engine refused
};

struct RoundReply {
  MessageId id = 0;
  RoundStatus status = RoundStatus::kOk;
  Rounds rounds;
  ActorId actor = 0;        // kPrepare: the copy's
  std::string_view agreed;  // kPrepare: a byte an item, 1 where it is as told
};

/// What is said of a client that waits for a key.
enum class AwaitPart : uint8_t {
  kBegin = 0,  // it tried, and there was nothing for it
  kStill,      // some time later: it waits as before
  kEnd,        // it waits no more
};

/// "A client of mine waits until this key holds something for it" (docs/design/waiting.md). What
/// comes is Wakes, any number of them: each says no more than that it is worth a try.
struct Await {
  MessageId id = 0;  // names the wait at its node; the top byte is the worker's that has the client
  AwaitPart part = AwaitPart::kBegin;
  uint8_t type = 0;    // of the elements that it wants
  bool takes = true;   // them: one is for one client; else it reads them, as all others may
  uint64_t since = 0;  // grows with the cluster clock: who came first is served first
  Stamp seen = 0;      // it wants those that were written after it
  KeyRef key;
};

struct Wake {
  MessageId id = 0;  // the wait's
};

enum class DifferencePart : uint8_t {
  kPage = 0,  // answer the question, by the snapshot that the first page of this id took
  kEnd,       // that snapshot is not needed any more. Not answered
  kInvite,    // catch up with the sender, and say when that is stored
};

/// Of a copy that catches up with another one's large collection
/// (docs/design/large-collections.md).
struct DifferenceFetch {
  MessageId id = 0;
  Epoch epoch = 0;
  KeyRef key;
  DifferencePart part = DifferencePart::kPage;
  uint32_t page = 0;
  Stamp dead_up_to = 0;            // by a flush; copies compare only under the same
  std::string_view known = {};     // the record of the asker's head
  std::string_view question = {};  // DifferenceWalk
};

struct DifferenceReply {
  MessageId id = 0;
  Rounds rounds = {};
  FetchStatus status = FetchStatus::kOk;  // to kInvite, kFilling: it is still at it
  uint32_t page = 0;
  uint8_t type = kTypeString;      // of the collection; kTypeString: none, the record is all
  Digest digest = 0;               // of the snapshot
  std::string_view verdicts = {};  // DifferencePage
  std::string_view record = {};
};

using Message =
    std::variant<Replicate, ReplicateAck, Fetch, FetchReply, PassOn, PassOnReply, FetchRange,
                 FetchRangeReply, TreeFetch, TreeReply, KeyDigestsFetch, KeyDigestsReply, RoundCall,
                 RoundReply, LeaderMessage, Await, Wake, DifferenceFetch, DifferenceReply>;

/// std::visit(), which jumps through a table of functions. The messages of plain reads and writes
/// are nearly all, and go straight to `visitor`.
template <typename Visitor>
decltype(auto) visit_message(Visitor visitor, const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message)) {
    return visitor(*write);
  }
  if (const auto* ack = std::get_if<ReplicateAck>(&message)) {
    return visitor(*ack);
  }
  if (const auto* fetch = std::get_if<Fetch>(&message)) {
    return visitor(*fetch);
  }
  if (const auto* reply = std::get_if<FetchReply>(&message)) {
    return visitor(*reply);
  }
  return std::visit(visitor, message);
}

}  // namespace kindred
