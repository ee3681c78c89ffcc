#pragma once

#include <cstdint>
#include <memory>
#include <string_view>
#include <vector>

#include "replication/causal/state.h"
#include "replication/causal/write.h"
#include "replication/keyspace/key_partitions.h"
#include "replication/ring/ring.h"

namespace kindred {

class Collection;

/// The reserved KeyRef::hint_for of a partition's round mark: where its reaping stands at this
/// node.
inline constexpr NodeId kRoundMarks = ~NodeId{0};
/// The reserved KeyRef::hint_for of the records of a partition's log (docs/design/leader.md).
inline constexpr NodeId kLogRecords = kRoundMarks - 1;

/// A key with what is derived from it (protocol/record makes these). Views somebody's bytes.
struct KeyRef {
  std::string_view key;
  uint64_t hash = 0;
  uint16_t slot = 0;
  uint16_t partition = 0;
  /// Above the KeyRouter, where `key` is a name: the number of its database. Below, where it is a
  /// full key: 0.
  uint8_t database = 0;
  bool is_routed = false;  // above the KeyRouter: the name may not be the full key
  /// 0: the node's copy of the key. Else the hint of it that is kept for that node, which to the
  /// store is another key.
  NodeId hint_for = 0;

  /// What the round marks of a partition, and of those with the same slots in other layers, are
  /// stored under, which no client's key is.
  static KeyRef round_mark(PartitionIndex partition, const KeyPartitions& partitions) {
    KeyRef key;
    key.slot = partitions.slots_of(partition).first;
    key.partition = static_cast<uint16_t>(partitions.first_layer(partition));
    key.hint_for = kRoundMarks;
    return key;
  }
  /// The key of a record of the partition's log. Records, also of different layers, differ by
  /// `number`.
  static KeyRef log_record(PartitionIndex partition, const KeyPartitions& partitions,
                           uint64_t number) {
    KeyRef key = round_mark(partition, partitions);
    key.hash = number;
    key.hint_for = kLogRecords;
    return key;
  }
  /// Whether it names one of these two, and no key of a client.
  bool is_internal() const { return hint_for >= kLogRecords; }
};

enum class OpKind : uint8_t {
  kRead = 1,   // DGET, GET and all that only look: a quorum read
  kReadLocal,  // DGET ... LOCAL: this node's copy alone
  kPut,        // DPUT
  kRemove,     // DDEL
  kSet,        // plain SET: a register write, no read
  kModify,     // an atomic command, which the partition's leader executes
  kExplain,    // DEXPLAIN: every replica's state
  kSpread,     // WAIT: push the current state to all primaries and count their copies
};

/// Whether it asks a quorum and writes nothing: it may run at two nodes.
inline bool is_read(OpKind kind) {
  return kind == OpKind::kRead || kind == OpKind::kExplain;
}

constexpr bool is_write(OpKind kind) {
  return kind == OpKind::kSet || kind == OpKind::kPut || kind == OpKind::kRemove ||
         kind == OpKind::kModify;
}

/// Those of strings are packed and unpacked by types/string_change.h.
enum class Modification : uint8_t {
  kNone = 0,
  kSet,               // SET with NX, XX, GET, KEEPTTL; SETNX, GETSET
  kDelete,            // DEL, UNLINK
  kGetDelete,         // GETDEL
  kAppend,            // APPEND
  kSetRange,          // SETRANGE
  kIncrement,         // INCR, DECR, INCRBY, DECRBY
  kIncrementByFloat,  // INCRBYFLOAT
  kExpire,            // EXPIRE family, GETEX with a time; keeps every sibling
  kPersist,           // PERSIST, GETEX PERSIST
  kBitfield,          // SETBIT, BITFIELD; value: what encode_bitfield() made, as is the outcome's
  kProcedure,  // a script, EXEC or multi-key command; value: for ShardPorts::make_procedure()
  kElements,   // on a hash or set; value: what encode_request() made
  kCarry,  // of a kPut: merges what the key was at its old place (Regrouping); value: that record
};

/// Bits of Operation::flags.
namespace op_flag {
inline constexpr uint16_t kIfAbsent = 1;           // NX
inline constexpr uint16_t kIfPresent = 2;          // XX
inline constexpr uint16_t kReturnOld = 4;          // GET: the outcome's value is the old one
inline constexpr uint16_t kKeepExpiry = 8;         // KEEPTTL
inline constexpr uint16_t kExpireIfNone = 16;      // EXPIRE NX
inline constexpr uint16_t kExpireIfAny = 32;       // EXPIRE XX
inline constexpr uint16_t kExpireIfLater = 64;     // EXPIRE GT
inline constexpr uint16_t kExpireIfEarlier = 128;  // EXPIRE LT
// kRead: the outcome's state is wanted as it is (DGET), not what a resolver makes of it.
inline constexpr uint16_t kWantState = 256;
// Beside kWantState: what a resolver makes of it in the outcome's value, if it makes one (COPY).
inline constexpr uint16_t kWantResolved = 512;
// With kWantState and kWithoutValues (WATCH): for a large collection the outcome may be
// `is_answered`, with the key's witness() in `integer`. Only reads have this flag, so it shares a
// write's bit.
inline constexpr uint16_t kWantFingerprint = 8;
// kRead: the value holds a question (encode_question()), and the answer is wanted, not the state's
// values.
inline constexpr uint16_t kWantAnswer = 1024;
// kRead: the outcome's state is wanted without its values (EXISTS, TTL).
inline constexpr uint16_t kWithoutValues = 2048;
// kModify that takes elements: where others have waited for the key it finds nothing.
inline constexpr uint16_t kBehindOthers = 4096;
// Of a write: Outcome::effects is wanted.
inline constexpr uint16_t kWantEffects = 32768;
}  // namespace op_flag

/// Bits of Outcome::effects: what a write did that its reply does not show, for keyspace events.
namespace effect {
inline constexpr uint8_t kCreated = 1;    // the key was not there
inline constexpr uint8_t kRemoved = 2;    // it is not there any more
inline constexpr uint8_t kOnTheSide = 4;  // XADD trimmed; a read or a claim made its consumer
inline constexpr uint8_t kUnchanged = 8;  // bits were set to what they were
inline constexpr unsigned kShift = 4;     // where they stand among an outcome's flags on the wire
}  // namespace effect

/// Quorum of one request. kAsConfigured: the directive, capped at the number of members; a number
/// given on the command is not capped.
struct QuorumSpec {
  static constexpr uint8_t kAsConfigured = 0xff;
  uint8_t r = kAsConfigured;
  uint8_t w = kAsConfigured;
  uint8_t dw = kAsConfigured;
  uint8_t pr = 0;
  uint8_t pw = 0;
  uint32_t timeout_ms = 0;  // 0: request-timeout-ms

  bool as_configured() const {
    return r == kAsConfigured && w == kAsConfigured && dw == kAsConfigured && pr == 0 && pw == 0;
  }
};

/// One request on one key: the envelope in which a typed request of replication/types travels. Its
/// views (key, borrowed values) must hold until submit() returns.
struct Operation {
  OpKind kind = OpKind::kRead;
  Modification modification = Modification::kNone;
  uint16_t flags = 0;
  KeyRef key;
  Value value;
  uint64_t expire_at_ms = 0;  // cluster clock, absolute; 0: none
  int64_t integer = 0;        // for the accessors below, types/string_change.h and codecs alone
  QuorumSpec quorum;
  ClientContext context;  // kPut, kRemove; kSpread: single dots, the writes to be counted

  bool has_flag(uint16_t flag) const { return (flags & flag) != 0; }

  /// Of a kSpread: how many other copies it waits for.
  int64_t copies_wanted() const { return integer; }
  void set_copies_wanted(int64_t copies) { integer = copies; }

  /// Of a read, which has no expiry: when it was passed on, by the cluster clock; 0: it was not.
  uint64_t passed_on_ms() const { return expire_at_ms; }
  void set_passed_on_ms(uint64_t at_ms) { expire_at_ms = at_ms; }

  /// Await::since of the client that has waited for the elements which this takes; 0: none has.
  /// It is kept in `integer`, negated.
  uint64_t turn() const {
    const bool may_take =
        modification == Modification::kElements || modification == Modification::kProcedure;
    return may_take && integer < 0 ? 0 - static_cast<uint64_t>(integer) : 0;
  }
  void set_turn(uint64_t turn) { integer = static_cast<int64_t>(0 - turn); }
};

enum class OutcomeCode : uint8_t {
  kOk = 0,
  kNoReplicas,     // too few nodes are up; nothing was applied anywhere
  kNoQuorumWrite,  // outcome unknown
  kNoQuorumRead,
  kOverloaded,       // nothing applied
  kNotAReplica,      // kReadLocal at a node without a copy
  kNotWhole,         // kReadLocal at a filling copy is answered; this is for pass-on refusals only
  kQuorumTooLarge,   // a number on the command is above N
  kTooManySiblings,  // max-siblings; nothing applied
  kCannotSync,       // DW asked of an engine that cannot sync; nothing applied
  kStorageFailed,    // this node's engine refused; nothing applied here
  kWrongType,
  kNotAnInteger,
  kNotAFloat,
  kOverflow,       // increment or decrement would overflow
  kNanOrInfinity,  // INCRBYFLOAT
  kTooLong,        // value would exceed proto-max-bulk-len
  kBadOffset,
  kConflict,  // siblings that the keyspace's resolver makes no value of, and the value was needed
  kStorageFull,  // this node's engine has no space, and no other node took over; nothing applied
  kStorageReadOnly,  // the same where its device lets nothing be written
  kTooManyElements,  // a collection would have more than kElementsMax; nothing applied
  kBusyScript,       // a script has blocked the partition for too long; nothing applied
  kBusyFunction,     // the same for a function
  kKeyMoves,  // it has not reached its new place (Regrouping); nothing applied. Never between nodes
  kRecordTooLarge,   // above kRecordBytesMax; nothing applied
  kNoRoomForRecord,  // the coordinator's disk is not full, but would be; nothing applied
  kKeyInDoubt,  // a prepared transaction has locked a key and lost its coordinator; nothing applied
  kLocksLost,   // a transaction lost its locks in every attempt; nothing applied
};

/// The parts of a quorum: any copies, primaries, synced copies.
enum class QuorumPart : uint8_t { kCopies = 0, kPrimaries, kDurable };  // R or W, PR or PW, DW

/// One replica's answer as DEXPLAIN shows it.
struct ReplicaReport {
  NodeId node = 0;
  bool up = false;
  bool answered = false;
  bool whole = false;
  State state;  // values owned
};

/// What a request came to. Values are owned.
struct Outcome {
  OutcomeCode code = OutcomeCode::kOk;
  uint8_t needed = 0;  // for quorum errors: how many of which were needed and seen
  uint8_t seen = 0;
  QuorumPart unmet = QuorumPart::kCopies;
  bool strict = true;        // the quorum was met by primaries alone
  bool has_value = false;    // value is meaningful (else nil)
  bool applied = false;      // a modification changed something (SET NX, EXPIRE: 1 or 0)
  bool is_answered = false;  // kWantAnswer: `integer` or `value` is the answer
  uint8_t effects = 0;       // kWantEffects
  int64_t integer = 0;       // DEL count, INCR result, APPEND length, copies (kSpread)
  Dot dot;                   // the write's own dot, zero where nothing was written
  Value value;  // the old value (kReturnOld, GETDEL), INCRBYFLOAT's result, see kWantResolved
  uint64_t epoch = 0;
  State state;  // reads: the merged state, expired siblings still in it; unless kWantState: with
                // one sibling where a resolver made one of those alive
  ClientContext context;                // kPut, kRemove
  std::vector<ReplicaReport> replicas;  // kExplain
};

/// An outcome that is an error.
inline Outcome failure(OutcomeCode code) {
  Outcome outcome;
  outcome.code = code;
  return outcome;
}

}  // namespace kindred
