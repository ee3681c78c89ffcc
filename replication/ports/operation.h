#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <variant>
#include <vector>

#include "replication/base/request_tag.h"
#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ports/blocking.h"
#include "replication/ports/key_usage.h"
#include "replication/ring/ring.h"

namespace kindred::types {
class Collection;
}  // namespace kindred::types

namespace kindred {

/// The reserved value of KeyRef::hint_for that identifies the stored record of a partition's
/// tombstone cleanup progress (RoundMark).
inline constexpr NodeId kRoundMarks = ~NodeId{0};
/// The reserved value of KeyRef::hint_for under which a partition's log is stored
/// (docs/design/leader.md).
inline constexpr NodeId kLogRecords = kRoundMarks - 1;

/// A non-owning view of a key, with its hash, hash slot and partition. protocol/record creates
/// these.
struct KeyRef {
  std::string_view key;
  uint64_t hash = 0;
  uint16_t slot = 0;
  uint16_t partition = 0;
  /// The client's database number, until the KeyRouter turns the key name into a stored key that
  /// includes the database. After that it is 0.
  uint8_t database = 0;
  /// True if the key still has to pass through the KeyRouter, because its stored key may differ
  /// from its name.
  bool is_routed = false;
  /// If this refers to a hint (a write held for an unreachable node), the id of that node. It is 0
  /// for the local replica's own record. Storage treats each hint as a separate key.
  NodeId hint_for = 0;

  /// Returns the internal key that stores the partition's tombstone cleanup progress (RoundMark).
  /// Partitions that cover the same hash slots share this key.
  static KeyRef round_mark(PartitionIndex partition, const KeyPartitions& partitions) {
    KeyRef key;
    key.slot = partitions.slots_of(partition).first;
    key.partition = static_cast<uint16_t>(partitions.first_layer(partition));
    key.hint_for = kRoundMarks;
    return key;
  }
  /// Returns the internal key of a log record. `number` must be unique across all partitions that
  /// cover the same hash slots.
  static KeyRef log_record(PartitionIndex partition, const KeyPartitions& partitions,
                           uint64_t number) {
    KeyRef key = round_mark(partition, partitions);
    key.hash = number;
    key.hint_for = kLogRecords;
    return key;
  }
  /// Returns true if the key names a log record or tombstone cleanup metadata rather than client
  /// data.
  bool is_internal() const { return hint_for >= kLogRecords; }
};

enum class OpKind : uint8_t {
  kRead = 1,   // A quorum read, such as GET or DGET.
  kReadLocal,  // DGET ... LOCAL, which reads only this node's replica.
  kPut,        // DPUT, which writes a version with a causal context.
  kRemove,     // DDEL, which removes the versions that a causal context covers.
  kSet,        // A plain SET, which is a last-write-wins write by default.
  kModify,     // An atomic command, which the partition's leader executes.
  kExplain,    // DEXPLAIN, which reports the state on every replica.
  /// WAIT, which sends the current state to all replicas and counts their acknowledgements.
  kWaitForReplicas,
};

/// Returns true for quorum reads, which are safe to run on more than one node.
inline bool is_read(OpKind kind) {
  return kind == OpKind::kRead || kind == OpKind::kExplain;
}

constexpr bool is_write(OpKind kind) {
  return kind == OpKind::kSet || kind == OpKind::kPut || kind == OpKind::kRemove ||
         kind == OpKind::kModify;
}

/// The kinds of atomic command.
enum class Modification : uint8_t {
  kNone = 0,
  /// A SET that reads the key first, because of its options or because counters merge. It is not a
  /// types::Command, so that its value is never copied.
  kSet,
  kDelete,  // DEL and UNLINK, and the deletions of commands such as RENAME.
  /// Like kCommand, for a write to a string or a key's TTL, which may rewrite the whole value.
  kValueCommand,
  /// A script, EXEC or multi-key command. ShardPorts::make_procedure() decodes the operation's
  /// value.
  kProcedure,
  kCommand,  // A write to a collection. The operation's value is an encoded types::Command.
  /// Used with kPut to migrate a key. The operation's value is the record from the key's old
  /// location.
  kMigrate,
  /// Stores a large string in chunks, without changing what clients see. It has no arguments.
  kSplitString,
  /// Deletes a key to free memory, provided that it still has the operation's `expected_digest`.
  /// With op_flag::kMergeable it needs no leader.
  kEvict,
  /// Removes some of the hash fields that expired by the operation's `expired_by_ms`. Nodes send it
  /// by themselves.
  kRemoveExpiredFields,
  /// Folds a key's counters as the operation's value, a types::CounterFold, allows. The outcome's
  /// value is the cursor at which to go on, if any. Without a value, it instead gives a string's
  /// TTL to the increments that have none. Nodes send it by themselves.
  kTidyCounters,
};

using OpFlags = uint32_t;

/// Bits of Operation::flags.
namespace op_flag {
inline constexpr OpFlags kIfAbsent = 1U << 0;    // The NX option of SET.
inline constexpr OpFlags kIfPresent = 1U << 1;   // The XX option of SET.
inline constexpr OpFlags kReturnOld = 1U << 2;   // The GET option of SET.
inline constexpr OpFlags kKeepExpiry = 1U << 3;  // The KEEPTTL option of SET and DPUT.
// Makes a read return all concurrent versions of the key, as DGET does, without applying the
// conflict resolver.
inline constexpr OpFlags kWantState = 1U << 8;
// With kWantState, also returns the conflict resolver's result, if any, in Outcome::value. COPY
// uses this.
inline constexpr OpFlags kWantResolved = 1U << 9;
// Lets a read of a large collection return only a VersionFingerprint. WATCH uses it together with
// kWantState and kWithoutValues.
inline constexpr OpFlags kWantFingerprint = 1U << 10;
// Makes a read run the types::Command in Operation::value, and return its
// reply instead of the key's values.
inline constexpr OpFlags kWantAnswer = 1U << 11;
// With kWantAnswer, says that the command returns the entire value.
inline constexpr OpFlags kWantContents = 1U << 12;
// Makes kRemoveExpiredFields only announce the expiry, and keep the fields' versions.
inline constexpr OpFlags kOnlyRetire = 1U << 13;
// Makes a read return the state without its values, which is enough for EXISTS and TTL.
inline constexpr OpFlags kWithoutValues = 1U << 14;
// Marks a command or procedure that consists of reads and mergeable writes of the operation's key,
// so that it needs no leader.
inline constexpr OpFlags kMergeable = 1U << 16;
// Marks such an operation if it begins by adding data, so that it needs none of the key's existing
// data.
inline constexpr OpFlags kAddsFirst = 1U << 17;
// Makes WAIT cover all earlier writes of the key's partition.
inline constexpr OpFlags kWholePartition = 1U << 19;
// With kWholePartition, says that fewer than W replicas may hold those writes.
inline constexpr OpFlags kAwaitsHints = 1U << 20;
// Makes a read return a KeyUsage in Outcome::detail, if accesses are tracked.
inline constexpr OpFlags kWantUsage = 1U << 21;
// Marks a read, collection write or procedure that stands for DGET, DPUT or DDEL. See
// Operation::is_versioned().
inline constexpr OpFlags kVersioned = 1U << 22;
// Makes a write fill in Outcome::effects.
inline constexpr OpFlags kWantEffects = 1U << 23;
// Lets a read run behind the barrier of a flush or swap, where it finds the data from before that.
inline constexpr OpFlags kBeforeFlush = 1U << 24;
// Makes a read return what shows whether the key was written before a later read: the state's
// context, and a ReapedHistory in Outcome::detail.
inline constexpr OpFlags kWantHistory = 1U << 30;
}  // namespace op_flag

/// The bits of Outcome::effects. They report side effects that keyspace events need but the reply
/// does not show.
namespace effect {
inline constexpr uint8_t kCreated = 1;  // The write created the key.
inline constexpr uint8_t kRemoved = 2;  // The write removed the key.
}  // namespace effect

/// The quorum that a request asks for. kAsConfigured selects the configured value, capped at the
/// number of replicas. A number given in the command is not capped.
struct QuorumSpec {
  static constexpr uint8_t kAsConfigured = 0xff;
  uint8_t r = kAsConfigured;
  uint8_t w = kAsConfigured;
  uint8_t dw = kAsConfigured;
  uint8_t pr = 0;
  uint8_t pw = 0;
  /// If true, the numbers count all replicas, whatever the key's quorum scope. Only the client's
  /// node reads this field, so it is never transmitted.
  bool is_global = false;
  uint32_t timeout_ms = 0;  // The request's timeout, or 0 to use `request-timeout-ms`.

  bool as_configured() const {
    return r == kAsConfigured && w == kAsConfigured && dw == kAsConfigured && pr == 0 && pw == 0;
  }
};

class PipelineStatus;

/// Makes a request take effect after the earlier strict requests of its connection, on all keys.
/// Only the client's node reads it, so it is never transmitted.
struct PipelineLink {
  /// Null if the request is not strict. It must stay valid until the request is answered.
  PipelineStatus* status = nullptr;
  bool writes = false;  // If true, a failure of the request also stops the later ones.
};

/// One request on one key. It wraps the type-specific requests of replication/types. The key and
/// any borrowed value must remain valid until submit() returns.
struct Operation {
  static constexpr uint16_t kUnselected = 256;

  OpKind kind = OpKind::kRead;
  Modification modification = Modification::kNone;
  OpFlags flags = 0;
  RequestTag tag = current_request();
  KeyRef key;
  /// The number by which the client has selected the key's database. If SWAPDB gives it to another
  /// database before the request takes effect, the request uses that one.
  uint16_t database = kUnselected;
  Value value;
  /// The expiry time in Unix milliseconds on the cluster clock, or 0 for none.
  uint64_t expire_at_ms = 0;
  uint64_t expired_by_ms = 0;   // It is read and transmitted only for kRemoveExpiredFields.
  int64_t replicas_wanted = 0;  // How many other replicas a WAIT waits for.
  Digest expected_digest = 0;   // An eviction applies only if the key still has this digest.
  uint64_t forwarded_ms = 0;    // The cluster time at which a read was forwarded, or 0.
  Blocking blocking;            // It is transmitted only as part of an ExecuteRequest.
  QuorumSpec quorum;
  /// The versions that DPUT or DDEL replaces, or the versions whose replication WAIT waits for.
  ClientContext context;
  PipelineLink pipeline;

  bool has_flag(OpFlags flag) const { return (flags & flag) != 0; }

  /// Returns true if the client deals with conflicts itself. Such a request is sloppy by default,
  /// and treats a key as missing if no reachable node has data for it.
  bool is_versioned() const {
    return has_flag(op_flag::kVersioned) || kind == OpKind::kRemove ||
           (kind == OpKind::kPut && modification != Modification::kMigrate);
  }
};

/// The numbers are stored in the partitions' logs and must not change. The numbers 6 and 17 are
/// unused.
enum class OutcomeCode : uint8_t {
  kOk = 0,
  kNoReplicas,     // Too few nodes are up. Nothing was applied.
  kNoQuorumWrite,  // The write missed its quorum, and may or may not take effect.
  kNoQuorumRead,
  kOverloaded,          // The node is overloaded. Nothing was applied.
  kNotAReplica,         // A local read reached a node that has no replica of the key.
  kQuorumTooLarge = 7,  // The command asked for a quorum larger than the replication factor.
  kTooManySiblings,     // The key would exceed `max-siblings`. Nothing was applied.
  /// The request requires a sync to disk (DW), which the storage engine does not support. Nothing
  /// was applied.
  kCannotSync,
  kStorageFailed,  // This node's storage engine failed. Nothing was applied on this node.
  kWrongType,
  kNotAnInteger,
  kNotAFloat,
  kOverflow,       // An increment or decrement would overflow.
  kNanOrInfinity,  // INCRBYFLOAT would produce NaN or infinity.
  kTooLong,        // The value would exceed `proto-max-bulk-len`.
  /// The command needs a single value, but the key has concurrent versions that the conflict
  /// resolver could not merge.
  kConflict = 18,
  kStorageFull,  // This node's disk is full and no other node took over. Nothing was applied.
  /// This node's disk is read-only and no other node took over. Nothing was applied.
  kStorageReadOnly,
  kTooManyElements,  // The collection would exceed kElementsMax elements. Nothing was applied.
  kBusyScript,       // A script has been running for too long. Nothing was applied.
  kBusyFunction,     // A function has been running for too long. Nothing was applied.
  /// A migration or SWAPDB is moving the key to another partition. Nothing was applied.
  kKeyMigrating,
  kRecordTooLarge,    // The record would exceed kRecordBytesMax. Nothing was applied.
  kNoSpaceForRecord,  // The record would fill the coordinator's disk. Nothing was applied.
  /// The key is locked by a prepared transaction that has lost its coordinator. Nothing was
  /// applied.
  kKeyInDoubt,
  kLocksLost,        // A transaction lost its locks in every attempt. Nothing was applied.
  kRequestTooLarge,  // The request would exceed `request-memory-limit`. Nothing was applied.
  /// Leader changes interrupted every execution that a request is allowed. Nothing was applied.
  kInterrupted,
  kDamaged,  // No replica has a readable copy of the data. Nothing was applied.
};

/// The three counts that a quorum can require: responses from any nodes (R or W), responses from
/// the key's own replicas (PR or PW), and writes synced to disk (DW).
enum class QuorumPart : uint8_t { kResponses = 0, kPrimaries, kDurable };

/// One replica's answer as DEXPLAIN shows it.
struct ReplicaReport {
  NodeId node = 0;
  bool up = false;
  bool answered = false;
  bool is_bootstrapped = false;
  State state;  // The replica's state, which owns its values.
};

/// The detail of a read of a large collection with op_flag::kWantFingerprint.
struct VersionFingerprint {
  uint64_t hash = 0;
  static void fields(auto& io, auto& self) { io(self.hash); }
};

/// The detail of a DGET that has left out elements of a large collection.
struct ElementCount {
  uint64_t total = 0;
  static void fields(auto& io, auto& self) { io.varint(self.total); }
};

/// Keeps the numbers of the later kinds of detail, which are stored in logs.
struct UnusedDetail {
  static void fields(auto& /*io*/, auto& /*self*/) {}
};

/// The detail of Modification::kRemoveExpiredFields.
struct FieldRemoval {
  bool has_expired = false;  // True if fields have expired that no earlier request found.
  bool is_emptied = false;   // True if those were the last fields.
  bool may_have_more = false;
  static void fields(auto& io, auto& self) {
    io.flags(self.has_expired, self.is_emptied, self.may_have_more);
  }
};

/// The detail of a read with op_flag::kWantHistory.
struct ReapedHistory {
  Stamp up_to = 0;  // Writes up to this timestamp may have left no trace in the key's state.
  static void fields(auto& io, auto& self) { io(self.up_to); }
};

/// The result of a request. It owns its values.
struct Outcome {
  OutcomeCode code = OutcomeCode::kOk;
  /// The two numbers in an error message: the bound that the request has missed, which is the
  /// quorum `unmet` or a limit on siblings, and the actual count.
  uint8_t needed = 0;
  uint8_t seen = 0;
  QuorumPart unmet = QuorumPart::kResponses;
  /// True if the request did not have to count fallback nodes in place of replicas, or to proceed
  /// without the partition's leader.
  bool strict = true;
  /// With kNoReplicas, true if enough nodes are up for a sloppy quorum. It is never transmitted.
  bool has_sloppy_quorum = false;
  /// True if the request did not run, because an earlier write of its pipeline has failed. It is
  /// never transmitted.
  bool follows_failure = false;
  bool has_value = false;  // False if `value` is nil or a types::Command's RESP reply.
  bool applied = false;    // True if the write took effect. SETNX reports this as 1 or 0.
  /// True if `value` holds the reply to a read with kWantAnswer.
  bool is_answered = false;
  /// True if a read with kWantState has left out elements of a large collection or string.
  bool is_abridged = false;
  /// A blocking Procedure sets this if it has found nothing. In a reply, it means that the leader
  /// keeps the client's place for its next request.
  bool is_waiting = false;
  uint8_t effects = 0;  // The write's side effects, if kWantEffects was set.
  /// With kWantEffects, the keyspace events that a types::Command has reported, one bit for each.
  uint64_t events = 0;
  int64_t integer = 0;  // The integer reply to a command such as DEL, INCR or WAIT.
  /// The result that only one kind of request has. These share their space, as outcomes are many.
  std::variant<std::monostate, VersionFingerprint, ElementCount, KeyUsage, UnusedDetail,
               FieldRemoval, ReapedHistory>
      detail;
  /// The memory that the write of a types::Command takes besides its arguments.
  uint64_t memory_bytes = 0;
  Dot dot;  // The id of the version that was written, or zero if nothing was written.
  /// The string result, such as the old value for GETDEL, or a types::Command's RESP reply.
  Value value;
  uint64_t epoch = 0;
  /// The cluster time at which a read took effect, against which the TTLs in `state` must be
  /// checked. A later time could show a key as expired that the next command still finds. It is 0
  /// within a procedure, which has one time for all its commands.
  uint64_t read_ms = 0;
  /// The merged state that a read found, including expired siblings. Without kWantState, the
  /// conflict resolver may have reduced it to one sibling.
  State state;
  ClientContext context;  // The causal context that DPUT or DDEL returns to the client.
  std::vector<ReplicaReport> replicas;  // The state of each replica, for DEXPLAIN.

  /// Returns the detail, or default values if the outcome has none of this type.
  template <typename Detail>
  Detail detail_as() const {
    const Detail* found = std::get_if<Detail>(&detail);
    return found != nullptr ? *found : Detail{};
  }
};

/// Returns an outcome with the given error code.
inline Outcome failure(OutcomeCode code) {
  Outcome outcome;
  outcome.code = code;
  return outcome;
}

}  // namespace kindred
