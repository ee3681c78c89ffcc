#include "replication/types/string/string_edit.h"

#include <algorithm>

#include "replication/types/outcomes.h"
#include "replication/types/string/string_change.h"

namespace kindred::types {

bool StringEdit::is_edit(const Operation& operation) {
  return operation.modification == Modification::kAppend ||
         operation.modification == Modification::kSetRange ||
         operation.modification == Modification::kBitfield;
}

StringEdit::StringEdit(const Operation& operation, uint64_t size, uint64_t size_max) {
  visit_change(operation, [&]<typename Change>(const Change& change) {
    if constexpr (std::is_same_v<Change, string_change::Append>) {
      offset_ = size;
      patch_ = change.tail;
    } else if constexpr (std::is_same_v<Change, string_change::SetRange>) {
      code_ = change.offset < 0 ? OutcomeCode::kBadOffset : OutcomeCode::kOk;
      offset_ = static_cast<uint64_t>(change.offset);
      patch_ = change.patch;
      writes_ = !patch_.empty();
    } else if constexpr (std::is_same_v<Change, string_change::EditBits>) {
      const bool is_valid = decode_bitfield(change.program, &fields_) && bytes_written(fields_) > 0;
      code_ = is_valid ? OutcomeCode::kOk : OutcomeCode::kStorageFailed;
    }
  });
  const uint64_t end = writes() ? std::max(offset_ + patch_.size(), bytes_written(fields_)) : 0;
  if (end > std::min(size_max, kChunkedBytesMax)) {
    code_ = OutcomeCode::kTooLong;
  }
  size_after_ = std::max(size, end);
}

Outcome StringEdit::apply(ChunkedString* string) const {
  if (code_ != OutcomeCode::kOk) {
    return failure(code_);
  }
  if (!fields_.empty()) {
    return apply_fields(string);
  }
  if (writes_) {
    patch_.empty() ? string->touch() : string->write(offset_, patch_);
  }
  return write_outcome(size_after_, writes_);
}

Outcome StringEdit::apply_fields(ChunkedString* string) const {
  bool is_changed = size_after_ != string->size();
  std::vector<BitfieldResult> results;
  for (const BitfieldOp& field : fields_) {
    const std::string before = string->read(field.first_byte(), field.byte_count());
    std::string after = before;
    const BitfieldOp local = field.within_its_bytes();
    results.push_back(run_bitfield({&local, 1}, &after).front());
    is_changed = is_changed || after != before;
    if (field.writes()) {
      string->write(field.first_byte(), after);
    }
  }
  Outcome outcome;
  outcome.has_value = true;
  outcome.value = Value::copied(encode_results(results));
  outcome.applied = true;
  outcome.effects = is_changed ? 0 : effect::kUnchanged;
  return outcome;
}

}  // namespace kindred::types
