#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <variant>

#include "replication/pages/page_storage.h"
#include "replication/ports/key_usage.h"
#include "replication/ports/leader_messages.h"
#include "replication/ports/operation.h"

namespace kindred {

// The messages between nodes. Their views and pointers are valid only during the send or receive
// call. A record is a State in its canonical encoding (protocol/record).

/// Identifies a request at the node that sent it, and is echoed in the reply. Zero is never a valid
/// id.
using MessageId = uint64_t;

/// How durably a replica holds a write. Each level includes the previous ones.
enum class Durability : uint8_t {
  kMemory = 0,  // The write is only in the node's memory.
  kLogged = 1,  // The write is in the storage engine's log, but not synced to disk.
  kSynced = 2,
};

/// The version of the cluster configuration in which a partition's replicas, or the phase of its
/// move, last changed. Each request carries its sender's epoch, and a receiver in a different epoch
/// refuses it (docs/design/membership.md).
using Epoch = uint64_t;

/// Identifies a reap round, in which a partition's replicas agree to remove tombstones. Later
/// rounds have higher numbers, and 0 means that there has been none.
using Round = uint64_t;

/// The tombstone cleanup rounds that a message's data is up to date with. Receivers check them so
/// that deleted data cannot return after its tombstones are removed (docs/design/repair.md).
struct Rounds {
  Round committed = 0;  // The last tombstone cleanup round that the sender knows to be committed.
  /// The message contains no deleted data whose tombstones were removed in this cleanup round or an
  /// earlier one.
  Round clean = 0;

  friend bool operator==(const Rounds&, const Rounds&) = default;
};

/// A marker that is sent instead of a large collection's encoded state, and is not itself a valid
/// record. The receiver fetches the elements that it lacks with DifferenceFetch.
inline constexpr std::string_view kRecordOmitted = "\x03";

/// Describes a record that holds only the changed elements of a collection.
struct DeltaHeader {
  Dot through = {};  // The last write in the delta, or zero if the record is not such a delta.
  Stamp after = 0;   // The timestamp of the same writer's previous write to the key, or 0.
  std::string_view locators = {};  // See Collection::join().

  bool is_set() const { return !through.is_zero(); }
};

/// Marks a message that one node of a remote site passes on to others (core::SiteRelay).
struct RelayRoute {
  MessageId ticket = 0;  // The number by which the final recipients confirm the message.
  NodeId origin = 0;     // The node that first sent the message, or 0 on the way to the relay.
  std::span<const NodeId> targets = {};  // The nodes to which the relay must pass the message.
};

/// Confirms that messages have arrived through `relay`.
struct RelayReceipt {
  MessageId id = 0;  // The highest RelayRoute::ticket among them.
  NodeId relay = 0;
};

/// Asks a node to merge a state into its replica and to acknowledge once the result is stored.
struct Replicate {
  MessageId id = 0;
  Epoch epoch = 0;
  Rounds rounds;
  KeyRef key;  // If `key.hint_for` is set, the receiver stores the state as a hint for that node.
  std::string_view record;
  Durability durability = Durability::kMemory;
  /// True for a repair rather than a new write. No acknowledgement is sent if `id` is 0.
  bool is_repair = false;
  DeltaHeader delta = {};             // A node that stores the record as a hint ignores this.
  const RelayRoute* route = nullptr;  // Null if the message is sent directly.
  /// The id of a new write that the group's leader must see once a majority has it, or zero.
  Dot direct = {};
};

enum class AckStatus : uint8_t {
  kStored = 0,
  /// The write is stored, but the replica is bootstrapping and does not count towards the quorum.
  kBootstrapping,
  kNotOwner,  // The receiver has no usable replica of the partition.
  kFailed,    // The storage engine refused the write.
  kRefused,   // The record is corrupt, or the write is older than the last flush.
  kOverloaded,
  kStale,   // The write was refused because the sender's cluster configuration is outdated.
  kBehind,  // The write was refused because the receiver's cluster configuration is outdated.
  /// The write was refused because it may contain deleted data whose tombstones have since been
  /// removed.
  kUnclean,
};

struct ReplicateAck {
  MessageId id = 0;
  AckStatus status = AckStatus::kStored;
  Durability durability = Durability::kMemory;
  /// The id of the key's newest version at this replica before the write, including versions in
  /// unapplied log entries.
  Dot highest = {};
  /// With kUnclean, the last tombstone cleanup round that the replica knows to be committed.
  Round round = 0;
  /// The latest election term that the replica had accepted when it merged the write.
  Term term = 0;
};

/// Asks for a key's digest, or its full state.
struct Fetch {
  MessageId id = 0;
  Epoch epoch = 0;
  KeyRef key;
  bool full_state = false;
  /// If true, the receiver reads the hints (writes held for unreachable replicas) that it has for
  /// the key.
  bool from_hints = false;
  /// If true, the receiver reads nothing. It replies when its earlier writes to the key's partition
  /// are as durable as it is configured to make them.
  bool only_syncs = false;
  /// If true, the receiver may send kRecordOmitted instead of a large collection's full state.
  bool unless_large = false;
  /// The receiver sets this locally if it stops waiting for a pending log entry on the key, and
  /// copies it to FetchReply::is_undecided. It is never transmitted.
  bool is_undecided = false;
  /// True if the read is proceeding without a leader and must not wait for prepared transactions.
  bool is_leaderless = false;
  /// True if the read has the local quorum scope and must not wait for the log at all.
  bool is_local = false;
};

enum class FetchStatus : uint8_t {
  kOk = 0,
  kBootstrapping,
  kNotOwner,
  kFailed,
  kOverloaded,
  kStale,       // The sender has an older cluster configuration than the receiver.
  kBehind,      // The receiver has an older cluster configuration than the sender.
  kNoHint,      // The fallback node has no hint for the key.
  kDamaged,     // The key's record is corrupt. Only a DifferenceReply has this status.
  kInProgress,  // The receiver of a DifferenceStep::kInvite is still fetching the differences.
};

struct FetchReply {
  MessageId id = 0;
  Rounds rounds = {};
  FetchStatus status = FetchStatus::kOk;
  bool has_record = false;
  /// True if the key has a pending log entry that no leader could commit or discard.
  bool is_undecided = false;
  /// In the reply to a fetch from hints, true if the node still holds any hint of the partition for
  /// the requester, or may create more because it has not seen the requester come up.
  bool has_hints = false;
  Digest digest = 0;
  /// The encoded state if `has_record` is set. It is empty for a key that was never written.
  std::string_view record = {};
  bool is_for_sync = false;  // True in the reply to Fetch::only_syncs.

  bool has_no_hints() const {
    return !has_hints && (status == FetchStatus::kOk || status == FetchStatus::kNoHint);
  }
};

/// A key with its stored state.
struct RangeEntry {
  KeyRef key;
  std::string_view record;
  /// If `record` is only a summary of a large collection, the digest of the full collection.
  /// Otherwise 0. It is transmitted only in a page of digests, whose entries have no records.
  Digest full_digest = 0;
  /// The size of the key if `record` is a summary or lacks its values. It is never transmitted.
  KeySize full_size = {};
  /// The pages that the stored record refers to, or 0. It is never transmitted.
  pages::FileId file = 0;
  /// The stored record, if `record` is a summary. It is never transmitted.
  std::string_view head = {};
  /// Collection::needs_folding(), if `record` is a summary. It is never transmitted.
  bool needs_folding = false;

  bool is_omitted() const { return record == kRecordOmitted; }
};

/// A message about a partition's leader or log. The receiver routes it by its partition.
struct LeaderMessage {
  /// Identifies the transfer of a large message; see LargeRecordPorts::progress_us().
  MessageId id = 0;
  Epoch epoch = 0;
  Rounds rounds;
  uint16_t partition = 0;
  const LeaderMessageBody* body = nullptr;
  const RelayRoute* route = nullptr;  // Null if the message is sent directly.
};

/// A client request that is forwarded to another node for coordination. The receiver runs or
/// refuses it, and never forwards it to another coordinator.
struct Forward {
  MessageId id = 0;
  Epoch epoch = 0;
  const Operation* operation = nullptr;
  bool as_fallback = false;  // True if the sender cannot reach a fully bootstrapped replica.
  bool is_local = false;     // True if only the replicas in the receiver's site count.
};

enum class ForwardStatus : uint8_t {
  kDone = 0,  // The request ran, and the reply holds its outcome.
  kRefused,   // The receiver cannot coordinate the request, so the sender should try another node.
  kOverloaded,  // The request did not run because the receiver is overloaded.
  kStale,       // The request did not run because the sender's configuration is older.
  /// The request did not run because the receiver's configuration is older, or because it is
  /// repairing the key. A later attempt may succeed.
  kBehind,
};

struct ForwardReply {
  MessageId id = 0;
  ForwardStatus status = ForwardStatus::kDone;
  const Outcome* outcome = nullptr;  // Set if the status is kDone.
};

/// Asks for a page of a partition's keys, for a bootstrap, an exchange or SCAN.
struct FetchRange {
  MessageId id = 0;
  Epoch epoch = 0;
  uint16_t partition = 0;
  uint16_t from_slot = 0;
  uint64_t from_hash = 0;  // The first key hash to return within `from_slot`.
  /// If not empty, the page starts strictly after this key among the keys with hash `from_hash`.
  std::string_view after_key;
  uint32_t entries_max = 0;
  uint32_t bytes_max = 0;
  bool values_wanted = true;  // If false, siblings are returned with empty values, as SCAN needs.
  /// If not 0, the request reads the hints held for the node with this id, instead of the local
  /// replica. It is never transmitted.
  NodeId hint_for = 0;
  /// `last_slot` and `last_hash` are the inclusive end of the range.
  uint16_t last_slot = kSlotCount - 1;
  uint64_t last_hash = ~uint64_t{0};
  /// True for a SCAN with the local quorum scope, which must not wait for the log.
  bool is_local = false;
  /// If true, the reply has each key's digest instead of its record, and does not wait for the log.
  /// The digest is 0 if FLUSHALL or FLUSHDB has made the stored record obsolete.
  bool digests_only = false;
};

struct FetchRangeReply {
  MessageId id = 0;
  Rounds rounds = {};
  FetchStatus status = FetchStatus::kOk;
  uint16_t partition = 0;
  bool done = false;  // True if the partition has no keys after the last entry.
  std::span<const RangeEntry> entries = {};
  /// The last committed entry in the sender's log. A bootstrapping replica may rely on this page
  /// only once its own log has caught up to that entry.
  LogPosition log = {};
  bool digests_only = false;  // See FetchRange.
};

/// Asks for node hashes from a replica's Merkle tree during anti-entropy.
struct TreeFetch {
  MessageId id = 0;
  Epoch epoch = 0;
  uint16_t partition = 0;
  /// The timestamp of the last FLUSHALL or FLUSHDB that the sender knows of. Replicas compare trees
  /// only if they agree on it.
  Stamp flush_stamp = 0;
  uint8_t level = 0;
  /// The indexes of the requested tree nodes at `level`, in strictly ascending order.
  std::span<const uint32_t> nodes;
  /// If true, the request asks only whether the sender should postpone an exchange between sites.
  bool is_probe = false;
};

struct TreeReply {
  MessageId id = 0;
  FetchStatus status = FetchStatus::kOk;
  uint8_t leaf_level = 0;
  uint64_t keys = 0;  // The number of keys in the replica.
  std::span<const uint64_t> hashes;
  bool should_postpone = false;  // This is all that the reply to a probe says.
};

/// A key that a tombstone cleanup round will erase or compact, provided that its state still
/// matches `digest`.
struct ReapItem {
  KeyRef key;
  Digest digest = 0;
  /// If true, the key is erased. Otherwise only obsolete writer ids are removed from its version
  /// vector.
  bool is_drop = false;
};

enum class RoundStep : uint8_t {
  /// Asks each replica which of the listed keys it stores durably with the given digest.
  kPrepare = 0,
  /// Asks each node to confirm that it holds no hints (undelivered writes) from before this round,
  /// and will accept none. They could bring deleted data back.
  kFenceHints,
  kCommit,  // Tells each replica that the round is committed.
  kAsk,     // Asks a replica for the number of the partition's latest cleanup round.
  /// Commits the round at a replica that voted Vote::kAbsent, and asks it to vote again.
  kConfirm,
};

/// A replica's vote on one key of a reap round.
enum class Vote : char {
  kNo = 0,
  kStored,  // The replica's state of the key matches the digest.
  kAbsent,  // The replica has missed the key altogether, and has no room for it.
};

/// A request in a reap round, the protocol in which a partition's replicas agree to remove
/// tombstones (docs/design/repair.md).
struct RoundCall {
  MessageId id = 0;
  RoundStep part = RoundStep::kPrepare;
  Epoch epoch = 0;
  uint64_t config_version = 0;  // The sender's version of the cluster configuration.
  uint16_t partition = 0;
  Round round = 0;
  Round base = 0;  // The last round that was committed before `round`.
  /// For kCommit, the writer ids that the replicas still use, in ascending order.
  std::span<const ActorId> in_use;
  std::span<const ReapItem> items;  // The keys to clean up.
};

enum class RoundStatus : uint8_t {
  kOk = 0,
  kNotNow,   // The replica is bootstrapping or moving, or has a different cluster configuration.
  kHints,    // The node still has hints for the partition or a replica to hand off.
  kUnequal,  // None of the items matches the replica's state.
  kFailed,   // The storage engine reported an error.
};

struct RoundReply {
  MessageId id = 0;
  RoundStatus status = RoundStatus::kOk;
  Rounds rounds;
  ActorId actor = 0;  // In a reply to kPrepare, the replica's current writer id.
  /// In a reply to kPrepare or kConfirm, a Vote for each element of RoundCall::items. In a reply to
  /// kFenceHints, Vote::kNo stands for a key that a client watches.
  std::string_view agreed;
};

/// The status of a client that is blocked on a key.
enum class AwaitStatus : uint8_t {
  kBegin = 0,  // The client found nothing and has started to wait.
  kRenew,      // The client is still waiting. This is sent periodically.
  kEnd,        // The client has stopped waiting.
};

/// Tells a replica that a client is blocked in XREAD (docs/design/blocking.md). The replica
/// responds with any number of Wake messages, each of which only means that the client should
/// retry.
struct Await {
  /// Identifies the wait on the client's node. The top byte is the index of the client's worker.
  MessageId id = 0;
  AwaitStatus part = AwaitStatus::kBegin;
  Stamp seen = 0;  // The client wants only entries that were written after this timestamp.
  KeyRef key;
  /// If `stop` is set, the client instead ends the wait of its request with this Blocking::ticket
  /// on the partition of `key`. These two fields are never transmitted.
  WaitStop stop = WaitStop::kNone;
  uint64_t ticket = 0;
};

struct Wake {
  MessageId id = 0;  // The Await::id of the client to wake.
};

enum class DifferenceStep : uint8_t {
  kPage = 0,  // Asks for a page of differences. All pages come from one snapshot of the collection.
  kEnd,       // Releases the snapshot. There is no reply.
  /// Asks the receiver to fetch the sender's differences and to reply once they are stored.
  kInvite,
  /// Asks for the readable elements in a range of primary keys, to replace a damaged page. The
  /// query holds the two bounds, or nothing if only the version metadata is wanted.
  kList,
};

/// A request from a replica that is synchronising a large collection with the receiver
/// (docs/design/types.md).
struct DifferenceFetch {
  MessageId id = 0;
  Epoch epoch = 0;
  KeyRef key;
  DifferenceStep part = DifferenceStep::kPage;
  uint32_t page = 0;
  /// The timestamp of the last flush of the key's database. Replicas compare collections only if
  /// they agree on it.
  Stamp dead_up_to = 0;
  /// The requester's encoded version metadata for the key, which tells the receiver which writes it
  /// has seen.
  std::string_view known = {};
  /// The encoded description of the parts of the collection to compare next (see DifferenceWalk).
  std::string_view query = {};
};

struct DifferenceReply {
  MessageId id = 0;
  Rounds rounds = {};
  FetchStatus status = FetchStatus::kOk;
  uint32_t page = 0;
  /// The collection's type, or kTypeString if the key is not a large collection and `record` is its
  /// full state.
  uint8_t type = kTypeString;
  Digest digest = 0;               // The digest of the snapshot.
  std::string_view verdicts = {};  // The encoded comparison results (see DifferencePage).
  std::string_view record = {};
  bool has_gaps = false;           // After kList, true if part of the range is damaged.
  std::string_view next_key = {};  // After kList, the key at which to continue.
};

/// Tells a replica which of a partition's keys the sender's clients have just used
/// (docs/design/storage.md). There is no reply.
struct AccessReport {
  MessageId id = 0;  // It is unused and never transmitted.
  uint16_t partition = 0;
  std::span<const KeyUse> uses = {};
};

/// Asks a replica to verify its stored data and repair any damage (docs/design/storage.md). The
/// sender repeats the request until the replica has finished.
struct ScrubRequest {
  MessageId id = 0;
  uint16_t partition = 0;
};

struct ScrubReply {
  MessageId id = 0;
  bool is_done = false;  // The other fields are set only if this is true.
  bool ok = false;       // True if all data was read.
  uint64_t keys_repaired = 0;
  uint64_t keys_damaged = 0;  // The keys that are still damaged.
};

/// The order is part of the peer protocol, so a new message goes last.
using Message = std::variant<Replicate, ReplicateAck, Fetch, FetchReply, Forward, ForwardReply,
                             FetchRange, FetchRangeReply, TreeFetch, TreeReply, RoundCall,
                             RoundReply, LeaderMessage, Await, Wake, DifferenceFetch,
                             DifferenceReply, RelayReceipt, AccessReport, ScrubRequest, ScrubReply>;

/// Returns the route of a relayed message, or null.
inline const RelayRoute* route_of(const Message& message) {
  if (const auto* write = std::get_if<Replicate>(&message)) {
    return write->route;
  }
  const auto* led = std::get_if<LeaderMessage>(&message);
  return led != nullptr ? led->route : nullptr;
}

/// Returns the node that first sent a message, if a relay has passed it on, and otherwise 0.
inline NodeId relayed_for(const Message& message) {
  const RelayRoute* route = route_of(message);
  return route != nullptr ? route->origin : 0;
}

}  // namespace kindred
