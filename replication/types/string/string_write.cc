#include "replication/types/string/string_write.h"

#include <algorithm>
#include <string>
#include <utility>

#include "replication/types/floats.h"
#include "replication/types/integers.h"

namespace kindred::types {

namespace {

constexpr uint64_t kLongerThanAnyNumber = 8192;

/// Returns a mutation that sets the key to `bytes` and keeps the TTL of its previous value `old`.
Mutation write_bytes(Value bytes, const Sibling* old) {
  return {Mutation::Effect::kRegister, std::move(bytes), old != nullptr ? old->expire_at_ms : 0};
}

/// Gives an ordinary string the methods of ChunkedString that apply_edit() uses.
struct OrdinaryString {
  std::string bytes;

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

void apply_edit(StringEdit* edit, auto* string) {
  if (edit->fields.empty()) {
    const uint64_t offset = edit->appends ? string->size() : edit->offset;
    return edit->patch.empty() ? string->touch() : string->write(offset, edit->patch);
  }
  // As in Redis, the string grows to fit every write, even one that then fails with an overflow.
  const bool has_grown = edit->size != string->size();
  for (const BitfieldOp& field : edit->fields) {
    const std::string before = string->read(field.first_byte(), field.byte_count());
    std::string after = before;
    edit->field_results.push_back(run_bitfield(field.within_its_bytes(), after));
    if (field.writes()) {
      edit->are_bits_changed |= edit->field_results.back() && (has_grown || after != before);
      string->write(field.first_byte(), after);
    }
  }
}

bool allows_expiry(const ExpireConditions& terms, uint64_t current_ms, uint64_t at_ms) {
  if (current_ms == 0) {
    return !terms.if_any && !terms.if_later;
  }
  return !terms.if_none && (!terms.if_later || at_ms > current_ms) &&
         (!terms.if_earlier || at_ms < current_ms);
}

}  // namespace

int64_t increment_string(Key& key, int64_t by) {
  int64_t sum = 0;
  const auto compute = [&](const Sibling* old, const MutationLimits&) -> Mutation {
    int64_t number = 0;
    if (old != nullptr && !parse_integer(old->value.bytes(), &number)) {
      return {.code = OutcomeCode::kNotAnInteger};
    }
    if (__builtin_add_overflow(number, by, &sum)) {
      return {.code = OutcomeCode::kOverflow};
    }
    return write_bytes(Value::copied(std::to_string(sum)), old);
  };
  key.write({.compute = compute, .bytes_read = kLongerThanAnyNumber, .is_increment = true});
  return sum;
}

Value increment_string_by_float(Key& key, std::string_view by) {
  Value sum;
  const auto compute = [&](const Sibling* old, const MutationLimits&) -> Mutation {
    long double number = 0;
    long double step = 0;
    if ((old != nullptr && !parse_long_double(old->value.bytes(), &number)) ||
        !parse_long_double(by, &step)) {
      return {.code = OutcomeCode::kNotAFloat};
    }
    if (!is_finite(number + step)) {
      return {.code = OutcomeCode::kNanOrInfinity};
    }
    sum = Value::copied(format_long_double(number + step));
    return write_bytes(sum, old);
  };
  key.write({.compute = compute, .bytes_read = kLongerThanAnyNumber, .is_increment = true});
  return sum;
}

std::optional<Value> take_string(Key& key) {
  std::optional<Value> taken;
  const auto compute = [](const Sibling* old, const MutationLimits&) {
    return Mutation{old != nullptr ? Mutation::Effect::kDelete : Mutation::Effect::kNothing};
  };
  key.write({.compute = compute, .old_value = &taken});
  return taken;
}

bool StringEdit::prepare(uint64_t old_size, const MutationLimits& limits) {
  const uint64_t end =
      writes() ? std::max((appends ? old_size : offset) + patch.size(), bytes_written(fields)) : 0;
  size = std::max(old_size, end);
  return end <= std::min(limits.value_bytes_max, kChunkedBytesMax);
}

void StringEdit::apply(ChunkedString* string) {
  apply_edit(this, string);
}

bool edit_string(Key& key, StringEdit* edit) {
  const auto compute = [edit](const Sibling* old, const MutationLimits& limits) -> Mutation {
    const std::string_view before = old != nullptr ? old->value.bytes() : std::string_view();
    if (!edit->prepare(before.size(), limits)) {
      return {.code = OutcomeCode::kTooLong};
    }
    if (!edit->writes()) {
      return {};
    }
    OrdinaryString string;
    string.bytes.reserve(edit->size);
    string.bytes.append(before);
    apply_edit(edit, &string);
    return write_bytes(Value::taken(std::move(string.bytes)), old);
  };
  return key.write({.compute = compute, .bytes_read = ValueEdit::kAllBytes, .in_place = edit});
}

bool expire_key(Key& key, uint64_t at_ms, ExpireConditions terms, std::optional<Value>* old) {
  using enum Mutation::Effect;
  const auto compute = [&](const Sibling* found, const MutationLimits&) {
    return found != nullptr && allows_expiry(terms, found->expire_at_ms, at_ms)
               ? Mutation{at_ms <= key.now_ms() ? kDelete : kKeepSiblings, {}, at_ms}
               : Mutation();
  };
  return key.write({.compute = compute, .old_value = old, .changes_ttl = true});
}

bool persist_key(Key& key, std::optional<Value>* old) {
  using enum Mutation::Effect;
  const auto compute = [](const Sibling* found, const MutationLimits&) {
    return Mutation{found != nullptr && found->expire_at_ms != 0 ? kKeepSiblings : kNothing};
  };
  return key.write({.compute = compute, .old_value = old, .changes_ttl = true});
}

}  // namespace kindred::types
