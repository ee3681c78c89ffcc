#include "replication/types/mutation.h"

#include <algorithm>
#include <utility>

#include "replication/types/floats.h"
#include "replication/types/integers.h"
#include "replication/types/string/chunks.h"

namespace kindred::types {

namespace {

Mutation refuse(OutcomeCode code) {
  Mutation result;
  result.outcome.code = code;
  return result;
}

Mutation write_string_value(Value value, uint64_t expire_at_ms) {
  Mutation result;
  result.effect = Mutation::Effect::kRegister;
  result.value = std::move(value);
  result.expire_at_ms = expire_at_ms;
  result.outcome.applied = true;
  return result;
}

/// Returns a mutation that sets the key to `bytes` and keeps the TTL of its previous value `old`.
Mutation write_bytes(std::string&& bytes, const Sibling* old) {
  return write_string_value(Value::taken(std::move(bytes)), old != nullptr ? old->expire_at_ms : 0);
}

/// Evaluates NX, XX, GT and LT. As in Redis, a key without a TTL counts as having an infinite one.
bool expiry_allowed(const Operation& expire, uint64_t current) {
  if (expire.has_flag(current != 0 ? op_flag::kExpireIfNone : op_flag::kExpireIfAny)) {
    return false;
  }
  if (expire.has_flag(op_flag::kExpireIfLater) &&
      (current == 0 || expire.expire_at_ms <= current)) {
    return false;
  }
  return !expire.has_flag(op_flag::kExpireIfEarlier) || current == 0 ||
         expire.expire_at_ms < current;
}

/// Builds the result of DEL, EXPIRE or PERSIST. `applies` says whether conditions such as NX hold.
Mutation delete_or_expire(bool applies, Mutation::Effect change, uint64_t at_ms = 0) {
  Mutation result;
  if (applies) {
    result.effect = change;
    result.expire_at_ms = at_ms;
    result.outcome.applied = true;
    result.outcome.integer = 1;
  }
  return result;
}

Mutation set_conditionally(const Operation& set, const Sibling* old, uint64_t now_ms) {
  if (set.has_flag(old != nullptr ? op_flag::kIfAbsent : op_flag::kIfPresent)) {
    return {};
  }
  const bool keep = set.has_flag(op_flag::kKeepExpiry) && old != nullptr;
  Mutation result = write_string_value(set.value, keep ? old->expire_at_ms : set.expire_at_ms);
  if (set.expire_at_ms != 0 && set.expire_at_ms <= now_ms && !keep) {
    result.effect = old != nullptr ? Mutation::Effect::kDelete : Mutation::Effect::kNothing;
  }
  return result;
}

Mutation edit_string(const Operation& operation, const Sibling* old, const MutationLimits& limits) {
  const std::string_view before = old != nullptr ? old->value.bytes() : std::string_view();
  const StringEdit edit(operation, before.size(), limits.value_bytes_max);
  std::string bytes;
  if (edit.writes()) {
    bytes.reserve(edit.size_after());
    bytes.append(before);
  }
  Outcome outcome = edit.apply(&bytes);
  Mutation result = outcome.applied ? write_bytes(std::move(bytes), old) : Mutation();
  result.outcome = std::move(outcome);
  return result;
}

Mutation increment(int64_t by, const Sibling* old) {
  int64_t number = 0;
  if (old != nullptr && !parse_integer(old->value.bytes(), &number)) {
    return refuse(OutcomeCode::kNotAnInteger);
  }
  int64_t sum = 0;
  if (__builtin_add_overflow(number, by, &sum)) {
    return refuse(OutcomeCode::kOverflow);
  }
  Mutation result = write_bytes(std::to_string(sum), old);
  result.outcome.integer = sum;
  return result;
}

Mutation increment_by_float(std::string_view text, const Sibling* old) {
  long double number = 0;
  long double by = 0;
  if ((old != nullptr && !parse_long_double(old->value.bytes(), &number)) ||
      !parse_long_double(text, &by)) {
    return refuse(OutcomeCode::kNotAFloat);
  }
  const long double sum = number + by;
  if (!is_finite(sum)) {
    return refuse(OutcomeCode::kNanOrInfinity);
  }
  Mutation result = write_bytes(format_long_double(sum), old);
  result.outcome.value = result.value;
  result.outcome.has_value = true;
  return result;
}

/// Executes each kind of string change for mutate(), which has already checked the key's type.
Mutation change_string(const Operation& operation, const Sibling* old, uint64_t now_ms,
                       const MutationLimits& limits) {
  using Effect = Mutation::Effect;
  switch (operation.modification) {
    case Modification::kSet:
      return set_conditionally(operation, old, now_ms);
    case Modification::kDelete:
    case Modification::kGetDelete:
      return delete_or_expire(old != nullptr, Effect::kDelete);
    case Modification::kAppend:
    case Modification::kSetRange:
    case Modification::kBitfield:
      return edit_string(operation, old, limits);
    case Modification::kIncrement:
      return increment(operation.operand, old);
    case Modification::kIncrementByFloat:
      return increment_by_float(operation.value.bytes(), old);
    case Modification::kExpire:
      return delete_or_expire(
          old != nullptr && expiry_allowed(operation, old->expire_at_ms),
          operation.expire_at_ms <= now_ms ? Effect::kDelete : Effect::kKeepSiblings,
          operation.expire_at_ms);
    case Modification::kPersist:
      return delete_or_expire(old != nullptr && old->expire_at_ms != 0, Effect::kKeepSiblings);
    default:
      return refuse(OutcomeCode::kStorageFailed);
  }
}

/// Gives an ordinary string the methods of ChunkedString that StringEdit uses.
struct OrdinaryString {
  std::string& bytes;

  uint64_t size() const { return bytes.size(); }
  std::string read(uint64_t offset, uint64_t count) const {
    std::string part = bytes.substr(std::min(offset, size()), count);
    part.resize(count, '\0');
    return part;
  }
  void write(uint64_t offset, std::string_view part) {
    bytes.resize(std::max(size(), offset), '\0');
    bytes.replace(offset, part.size(), part);
  }
  void touch() {}
};

const Sibling* last_alive(const State& state, uint64_t now_ms) {
  const ExpiryTimes expiry(state);
  for (size_t i = state.siblings.size(); i > 0; --i) {
    if (expiry.is_alive(state.siblings[i - 1], now_ms)) {
      return &state.siblings[i - 1];
    }
  }
  return nullptr;
}

}  // namespace

const Sibling* winner(const State& state, uint64_t now_ms) {
  if (state.siblings.empty()) {
    return nullptr;
  }
  const Sibling& last = state.siblings.back();
  return last.type == kTypeString && !last.expired(now_ms) ? &last : last_alive(state, now_ms);
}

uint64_t kept_expiry_ms(const State& state, const Keyspace* keyspace, uint64_t now_ms) {
  // A sibling may lack the TTL only because its side of a network partition did not know it.
  const ExpiryTimes expiry(state);
  for (auto one = state.siblings.rbegin(); one != state.siblings.rend(); ++one) {
    if (expiry.is_alive(*one, now_ms) && expiry.key_expiry_ms(*one) != 0) {
      return expiry.key_expiry_ms(*one);
    }
  }
  return !state.has_live_sibling(now_ms) && keyspace != nullptr && keyspace->ttl_ms != 0
             ? now_ms + keyspace->ttl_ms
             : 0;
}

bool needs_old_value(const Operation& operation) {
  const Modification kind = operation.modification;
  return kind == Modification::kSet || kind == Modification::kExpire ||
                 kind == Modification::kPersist
             ? operation.has_flag(op_flag::kReturnOld)
             : kind != Modification::kDelete;
}

Mutation mutate(const Operation& operation, const Sibling* old, uint64_t now_ms,
                const MutationLimits& limits) {
  if (old != nullptr && old->type != kTypeString && needs_old_value(operation)) {
    return refuse(OutcomeCode::kWrongType);
  }
  Mutation result = change_string(operation, old, now_ms, limits);
  if (old != nullptr && (operation.has_flag(op_flag::kReturnOld) ||
                         operation.modification == Modification::kGetDelete)) {
    result.outcome.has_value = true;
    result.outcome.value = old->value;
    result.outcome.value.own();
  }
  return result;
}

Outcome sibling_error(OutcomeCode code, size_t allowed, size_t found) {
  Outcome outcome = failure(code);
  outcome.needed = static_cast<uint8_t>(std::min<size_t>(allowed, UINT8_MAX));
  outcome.seen = static_cast<uint8_t>(std::min<size_t>(found, UINT8_MAX));
  return outcome;
}

bool StringEdit::is_edit(const Operation& operation) {
  return operation.modification == Modification::kAppend ||
         operation.modification == Modification::kSetRange ||
         operation.modification == Modification::kBitfield;
}

StringEdit::StringEdit(const Operation& operation, uint64_t size, uint64_t size_max) {
  if (operation.modification == Modification::kBitfield) {
    const bool is_valid =
        decode_bitfield(operation.value.bytes(), &fields_) && bytes_written(fields_) > 0;
    code_ = is_valid ? OutcomeCode::kOk : OutcomeCode::kStorageFailed;
  } else if (operation.modification == Modification::kSetRange) {
    code_ = operation.operand < 0 ? OutcomeCode::kBadOffset : OutcomeCode::kOk;
    offset_ = static_cast<uint64_t>(operation.operand);
    patch_ = operation.value.bytes();
    writes_ = !patch_.empty();
  } else {
    offset_ = size;
    patch_ = operation.value.bytes();
  }
  const uint64_t end = writes() ? std::max(offset_ + patch_.size(), bytes_written(fields_)) : 0;
  if (end > std::min(size_max, kChunkedBytesMax)) {
    code_ = OutcomeCode::kTooLong;
  }
  size_after_ = std::max(size, end);
}

template <typename String>
Outcome StringEdit::apply_to(String& string) const {
  Outcome outcome = failure(code_);
  outcome.applied = writes();
  if (code_ != OutcomeCode::kOk) {
    return outcome;
  }
  if (fields_.empty()) {
    if (writes_) {
      patch_.empty() ? string.touch() : string.write(offset_, patch_);
    }
    outcome.integer = static_cast<int64_t>(size_after_);
    return outcome;
  }
  // As in Redis, the string grows to fit every write, even one that then fails with an overflow.
  bool is_changed = size_after_ != string.size();
  std::vector<BitfieldResult> results;
  for (const BitfieldOp& field : fields_) {
    const std::string before = string.read(field.first_byte(), field.byte_count());
    std::string after = before;
    results.push_back(run_bitfield(field.within_its_bytes(), after));
    is_changed = is_changed || after != before;
    if (field.writes()) {
      string.write(field.first_byte(), after);
    }
  }
  outcome.has_value = true;
  outcome.value = Value::copied(encode_results(results));
  outcome.effects = is_changed ? 0 : effect::kUnchanged;
  return outcome;
}

Outcome StringEdit::apply(ChunkedString* string) const {
  return apply_to(*string);
}

Outcome StringEdit::apply(std::string* string) const {
  OrdinaryString ordinary{*string};
  return apply_to(ordinary);
}

}  // namespace kindred::types
