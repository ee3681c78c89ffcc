#pragma once

#include <cstdint>
#include <string_view>
#include <utility>
#include <variant>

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

/// The visitor that writes a change into an Operation's fields. See pack_change().
class Packing {
 public:
  explicit Packing(Operation* operation) : operation_(*operation) {}

  void operator()(ConditionalSet set) const {
    name(Modification::kSet);
    operation_.value = std::move(set.value);
    operation_.expire_at_ms = set.expire_at_ms;
    flag(op_flag::kIfAbsent, set.terms.if_absent);
    flag(op_flag::kIfPresent, set.terms.if_present);
    flag(op_flag::kReturnOld, set.terms.returns_old);
    flag(op_flag::kKeepExpiry, set.terms.keeps_expiry);
  }
  void operator()(Delete removal) const {
    name(removal.returns_old ? Modification::kGetDelete : Modification::kDelete);
  }
  void operator()(Append append) const {
    name(Modification::kAppend);
    operation_.value = Value::borrowed(append.tail);
  }
  void operator()(SetRange range) const {
    name(Modification::kSetRange);
    operation_.value = Value::borrowed(range.patch);
    operation_.integer = range.offset;
  }
  void operator()(Increment increment) const {
    name(Modification::kIncrement);
    operation_.integer = increment.by;
  }
  void operator()(IncrementByFloat increment) const {
    name(Modification::kIncrementByFloat);
    operation_.value = Value::borrowed(increment.by);
  }
  void operator()(Expire expire) const {
    name(Modification::kExpire);
    operation_.expire_at_ms = expire.at_ms;
    flag(op_flag::kExpireIfNone, expire.terms.if_none);
    flag(op_flag::kExpireIfAny, expire.terms.if_any);
    flag(op_flag::kExpireIfLater, expire.terms.if_later);
    flag(op_flag::kExpireIfEarlier, expire.terms.if_earlier);
    flag(op_flag::kReturnOld, expire.returns_old);
  }
  void operator()(Persist persist) const {
    name(Modification::kPersist);
    flag(op_flag::kReturnOld, persist.returns_old);
  }
  void operator()(EditBits edit) const {
    name(Modification::kBitfield);
    operation_.value = Value::borrowed(edit.program);
  }

 private:
  void name(Modification modification) const {
    operation_.kind = OpKind::kModify;
    operation_.modification = modification;
  }
  void flag(OpFlags bit, bool is_set) const {
    if (is_set) {
      operation_.flags |= bit;
    }
  }

  Operation& operation_;
};

}  // namespace string_change

/// Encodes `change`, one of the string_change structs, into the fields of `operation`,
/// which must not hold a change yet. The operation's key, quorum and existing flags are preserved.
template <typename Change>
void pack_change(Change change, Operation* operation) {
  const string_change::Packing packing(operation);
  packing(std::move(change));
}

/// Calls `visitor` with the string_change struct stored in `operation`, or std::monostate if it
/// has none. No variant is constructed, which keeps INCR fast. Views point into the operation.
template <typename Visitor>
auto visit_change(const Operation& operation, const Visitor& visitor) {
  using namespace string_change;
  const auto has = [&operation](OpFlags bit) { return operation.has_flag(bit); };
  switch (operation.modification) {
    case Modification::kSet:
      return visitor(ConditionalSet{.value = operation.value,
                                    .expire_at_ms = operation.expire_at_ms,
                                    .terms = {.if_absent = has(op_flag::kIfAbsent),
                                              .if_present = has(op_flag::kIfPresent),
                                              .returns_old = has(op_flag::kReturnOld),
                                              .keeps_expiry = has(op_flag::kKeepExpiry)}});
    case Modification::kDelete:
      return visitor(Delete{});
    case Modification::kGetDelete:
      return visitor(Delete{.returns_old = true});
    case Modification::kAppend:
      return visitor(Append{.tail = operation.value.bytes()});
    case Modification::kSetRange:
      return visitor(SetRange{.offset = operation.integer, .patch = operation.value.bytes()});
    case Modification::kIncrement:
      return visitor(Increment{.by = operation.integer});
    case Modification::kIncrementByFloat:
      return visitor(IncrementByFloat{.by = operation.value.bytes()});
    case Modification::kExpire:
      return visitor(Expire{.at_ms = operation.expire_at_ms,
                            .terms = {.if_none = has(op_flag::kExpireIfNone),
                                      .if_any = has(op_flag::kExpireIfAny),
                                      .if_later = has(op_flag::kExpireIfLater),
                                      .if_earlier = has(op_flag::kExpireIfEarlier)},
                            .returns_old = has(op_flag::kReturnOld)});
    case Modification::kPersist:
      return visitor(Persist{.returns_old = has(op_flag::kReturnOld)});
    case Modification::kBitfield:
      return visitor(EditBits{.program = operation.value.bytes()});
    default:
      return visitor(std::monostate{});
  }
}

}  // namespace kindred::types
