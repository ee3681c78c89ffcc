#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "replication/ports/operation.h"
#include "replication/types/string/bitfield.h"
#include "replication/types/string/chunked_string.h"

namespace kindred::types {

/// An APPEND, SETRANGE, SETBIT or BITFIELD, prepared for a chunked string. It has the same results
/// as mutate() on an ordinary string. The object must not outlive the operation.
class StringEdit {
 public:
  [[nodiscard]] static bool is_edit(const Operation& operation);

  /// Prepares the edit of a string that has `size` bytes and may grow to `size_max`.
  StringEdit(const Operation& operation, uint64_t size, uint64_t size_max);

  /// Returns false if the command fails or has nothing to write.
  bool writes() const { return writes_ && code_ == OutcomeCode::kOk; }
  uint64_t size_after() const { return size_after_; }

  /// Changes the string if writes() is true, and returns the reply.
  [[nodiscard]] Outcome apply(ChunkedString* string) const;

 private:
  Outcome apply_fields(ChunkedString* string) const;

  OutcomeCode code_ = OutcomeCode::kOk;
  bool writes_ = true;
  uint64_t size_after_ = 0;
  uint64_t offset_ = 0;
  std::string_view patch_;
  std::vector<BitfieldOp> fields_;
};

}  // namespace kindred::types
