#pragma once

#include <cstdint>
#include <string_view>
#include <utility>

#include "replication/ports/operation.h"

namespace kindred::types {

/// Typed forms of the read-modify-write operations on strings, and of deletes and TTL changes on
/// any key. Command handlers build them and mutate() executes them. This file maps them to the
/// fields of an Operation. String views do not own their bytes.
namespace string_change {

struct SetConditions {
  bool if_absent = false;     // NX
  bool if_present = false;    // XX
  bool returns_old = false;   // GET
  bool keeps_expiry = false;  // KEEPTTL

  friend bool operator==(const SetConditions&, const SetConditions&) = default;
};

/// SET with options, SETNX and GETSET.
struct ConditionalSet {
  Value value = {};
  uint64_t expire_at_ms = 0;  // The expiry time on the cluster clock, or 0 for none.
  SetConditions terms = {};
};

/// The arguments of DEL, UNLINK and GETDEL.
struct Delete {
  bool returns_old = false;
};

struct Append {
  std::string_view tail;
};

struct SetRange {
  int64_t offset = 0;
  std::string_view patch;
};

/// The arguments of INCR, DECR, INCRBY and DECRBY.
struct Increment {
  int64_t by = 0;
};

struct IncrementByFloat {
  std::string_view by;  // The increment as the client's original text.
};

/// The conditions of EXPIRE. As in Redis, a key without a TTL counts as having an infinite one.
struct ExpireConditions {
  bool if_none = false;     // NX
  bool if_any = false;      // XX
  bool if_later = false;    // GT
  bool if_earlier = false;  // LT

  friend bool operator==(const ExpireConditions&, const ExpireConditions&) = default;
};

/// The arguments of EXPIRE and its variants, and of GETEX with an expiry time.
struct Expire {
  uint64_t at_ms = 0;  // The expiry time on the cluster clock. A past time deletes the key.
  ExpireConditions terms = {};
  bool returns_old = false;
};

/// The arguments of PERSIST and of GETEX with the PERSIST option.
struct Persist {
  bool returns_old = false;
};

/// The arguments of SETBIT and BITFIELD.
struct EditBits {
  std::string_view program;  // The output of encode_bitfield().
};

inline void start_change(Modification modification, Operation* operation,
                         std::string_view value = {}) {
  operation->kind = OpKind::kModify;
  operation->modification = modification;
  operation->value = Value::borrowed(value);
}

constexpr OpFlags flag_if(bool is_set, OpFlags bit) {
  return is_set ? bit : 0;
}

}  // namespace string_change

// These encode a change into the fields of `operation`, which must not hold a change yet. The
// operation's key, quorum and existing flags are preserved.

inline void pack_change(string_change::ConditionalSet set, Operation* operation) {
  using string_change::flag_if;
  string_change::start_change(Modification::kSet, operation);
  operation->value = std::move(set.value);
  operation->expire_at_ms = set.expire_at_ms;
  operation->flags |= flag_if(set.terms.if_absent, op_flag::kIfAbsent) |
                      flag_if(set.terms.if_present, op_flag::kIfPresent) |
                      flag_if(set.terms.returns_old, op_flag::kReturnOld) |
                      flag_if(set.terms.keeps_expiry, op_flag::kKeepExpiry);
}
inline void pack_change(string_change::Delete removal, Operation* operation) {
  string_change::start_change(
      removal.returns_old ? Modification::kGetDelete : Modification::kDelete, operation);
}
inline void pack_change(string_change::Append append, Operation* operation) {
  string_change::start_change(Modification::kAppend, operation, append.tail);
}
inline void pack_change(string_change::SetRange range, Operation* operation) {
  string_change::start_change(Modification::kSetRange, operation, range.patch);
  operation->operand = range.offset;
}
inline void pack_change(string_change::Increment increment, Operation* operation) {
  string_change::start_change(Modification::kIncrement, operation);
  operation->operand = increment.by;
}
inline void pack_change(string_change::IncrementByFloat increment, Operation* operation) {
  string_change::start_change(Modification::kIncrementByFloat, operation, increment.by);
}
inline void pack_change(string_change::Expire expire, Operation* operation) {
  using string_change::flag_if;
  string_change::start_change(Modification::kExpire, operation);
  operation->expire_at_ms = expire.at_ms;
  operation->flags |= flag_if(expire.terms.if_none, op_flag::kExpireIfNone) |
                      flag_if(expire.terms.if_any, op_flag::kExpireIfAny) |
                      flag_if(expire.terms.if_later, op_flag::kExpireIfLater) |
                      flag_if(expire.terms.if_earlier, op_flag::kExpireIfEarlier) |
                      flag_if(expire.returns_old, op_flag::kReturnOld);
}
inline void pack_change(string_change::Persist persist, Operation* operation) {
  string_change::start_change(Modification::kPersist, operation);
  operation->flags |= string_change::flag_if(persist.returns_old, op_flag::kReturnOld);
}
inline void pack_change(string_change::EditBits edit, Operation* operation) {
  string_change::start_change(Modification::kBitfield, operation, edit.program);
}

}  // namespace kindred::types
