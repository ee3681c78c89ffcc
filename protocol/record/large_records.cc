#include "protocol/record/large_records.h"

#include <algorithm>
#include <string>

#include "protocol/record/record.h"
#include "protocol/record/state_bytes.h"

namespace kindred {

const Value* LargeRecords::holder_of(std::string_view bytes) const {
  for (const CheckedRecord& checked : checked_) {
    if (checked.record.contains(bytes)) {
      return &checked.record;
    }
  }
  const auto found = std::find_if(unchecked_.begin(), unchecked_.end(),
                                  [bytes](const Value& value) { return value.contains(bytes); });
  return found == unchecked_.end() ? nullptr : &*found;
}

Value LargeRecords::share(std::string_view bytes) const {
  const Value* holder = bytes.empty() ? nullptr : holder_of(bytes);
  return holder != nullptr ? holder->slice(bytes) : Value::copied(bytes);
}

// The last value must be the very bytes that end the record, or that these were copied from.
std::string_view LargeRecords::find(const KeyRef& key, const State& state) const {
  const std::string head = record_head(state);
  if (head.empty()) {
    return {};
  }
  const std::string_view value = state.siblings.back().value.bytes();
  const char* const end = value.data() + value.size();
  for (const CheckedRecord& checked : checked_) {
    const std::string_view record = checked.record.bytes();
    if ((record.data() + record.size() == end || checked.source_end == end) &&
        checked.key_hash == key.hash &&
        record.size() == kRecordChecksumBytes + head.size() + value.size() &&
        record.substr(kRecordChecksumBytes).starts_with(head)) {
      return record;
    }
  }
  return {};
}

std::string_view LargeRecords::encode(const KeyRef& key, const State& state) {
  if (const std::string_view known = find(key, state); !known.empty()) {
    return known;
  }
  checked_.push_back({key.hash, encode_large_record(key, state)});
  return checked_.back().record.bytes();
}

bool LargeRecords::decode(const KeyRef& key, std::string_view record, State* state) {
  const Value* holder = record.size() < kLargeValueBytes ? nullptr : holder_of(record);
  if (holder == nullptr) {
    return decode_record(key, record, state);
  }
  const bool is_checked = std::any_of(checked_.begin(), checked_.end(), [&](const auto& checked) {
    return checked.key_hash == key.hash && checked.record.bytes().data() == record.data() &&
           checked.record.size() == record.size();
  });
  if (!is_checked) {
    if (!has_right_checksum(key, record)) {
      return false;
    }
    checked_.push_back({key.hash, holder->slice(record)});
  }
  if (!load_state(record.substr(kRecordChecksumBytes), state)) {
    return false;
  }
  share_strings(state);
  return true;
}

// Not elements: a collection is kept for long, and one of them would keep a full record alive.
void LargeRecords::share_strings(State* state) const {
  for (Sibling& sibling : state->siblings) {
    if (sibling.type != kTypeString || sibling.value.size() < kLargeValueBytes) {
      continue;
    }
    if (const Value* holder = holder_of(sibling.value.bytes()); holder != nullptr) {
      sibling.value = holder->slice(sibling.value.bytes());
    }
  }
}

}  // namespace kindred
